"""Uploads a file with tuspy in odd chunks, stops halfway, and lets a new uploader finish at another node."""

import json
import sys

from tusclient.client import TusClient

CHUNK_BYTES = 300_007

first_url, second_url, token, path, metadata = sys.argv[1:]
client = TusClient(f"{first_url}/_tus", headers={"authorization": f"Bearer {token}"})

first = client.uploader(path, chunk_size=CHUNK_BYTES, metadata=json.loads(metadata))
first.upload(stop_at=first.get_file_size() // 2)

second = client.uploader(path, chunk_size=CHUNK_BYTES, url=first.url.replace(first_url, second_url))
print(second.offset)
second.upload()
