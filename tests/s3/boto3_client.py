"""boto3 with its default settings. boto3.test.mjs passes the key, the CA and the nodes' URLs."""

import hashlib
import io
import os
import sys
import unittest

import boto3
import urllib3
from botocore.config import Config
from botocore.exceptions import ClientError

KEY_ID, SECRET, CA, *ENDPOINTS = sys.argv[1:]
MIB = 1 << 20


def client(endpoint, config=None):
    return boto3.client(
        "s3", endpoint_url=endpoint, aws_access_key_id=KEY_ID, aws_secret_access_key=SECRET, verify=CA, config=config
    )


class Boto3(unittest.TestCase):
    def setUp(self):
        self.s3, self.reader = client(ENDPOINTS[0]), client(ENDPOINTS[1])
        self.bucket = f"boto3-{os.urandom(4).hex()}"
        self.name = {"Bucket": self.bucket, "Key": "a b+ü"}
        self.s3.create_bucket(Bucket=self.bucket)

    def read(self, **options):
        return self.reader.get_object(**self.name | options)["Body"].read()

    def test_checksums_are_stored_and_sent_as_trailers_over_https(self):
        sent = []
        self.s3.meta.events.register("before-send.s3.PutObject", lambda request, **_: sent.append(request.headers))
        for size in (0, 5, 2 * MIB + 1):
            body = os.urandom(size)
            put = self.s3.put_object(**self.name, Body=body, ContentType="image/png", Metadata={"a": "b"})
            head = self.reader.head_object(**self.name, ChecksumMode="ENABLED")
            self.assertEqual(head["ETag"], f'"{hashlib.md5(body).hexdigest()}"')
            self.assertEqual(head["ChecksumCRC32"], put["ChecksumCRC32"])
            self.assertEqual((head["ContentType"], head["Metadata"]), ("image/png", {"a": "b"}))
            self.assertNotIn("ContentEncoding", head)
            self.assertEqual(self.read(), body)
        self.assertEqual("X-Amz-Trailer" in sent[-1], ENDPOINTS[0].startswith("https:"))

    def test_managed_upload_copy_and_download(self):
        body, downloaded = os.urandom(9 * MIB), io.BytesIO()
        self.s3.upload_fileobj(io.BytesIO(body), **self.name)
        self.s3.copy(self.name, self.bucket, "copy")
        self.reader.download_fileobj(self.bucket, "copy", downloaded)
        self.assertEqual(downloaded.getvalue(), body)
        self.assertRegex(self.reader.head_object(**self.name)["ETag"], '-2"$')
        self.assertEqual(self.read(Range="bytes=-7"), body[-7:])

    def test_paginate_then_delete_everything(self):
        keys = sorted(["a b", "a+b", "a%20b", "dir/", "dir//x", "<&>", "日本"])
        for key in keys:
            self.s3.put_object(Bucket=self.bucket, Key=key)
        for call in ("list_objects", "list_objects_v2", "list_object_versions"):
            pages = self.reader.get_paginator(call).paginate(Bucket=self.bucket, PaginationConfig={"PageSize": 2})
            self.assertEqual(list(pages.search("(Contents || Versions)[].Key")), keys, call)
        with self.assertRaisesRegex(ClientError, "BucketNotEmpty"):
            self.s3.delete_bucket(Bucket=self.bucket)
        self.s3.delete_objects(Bucket=self.bucket, Delete={"Objects": [{"Key": key} for key in keys]})
        self.s3.delete_bucket(Bucket=self.bucket)
        with self.assertRaisesRegex(ClientError, "NoSuchBucket"):
            self.read()

    def test_a_refused_put_leaves_the_client_usable(self):
        etag = self.s3.put_object(**self.name, Body=b"first", IfNoneMatch="*")["ETag"]
        with self.assertRaisesRegex(ClientError, "PreconditionFailed"):
            self.s3.put_object(**self.name, Body=bytes(2 * MIB), IfNoneMatch="*")
        self.s3.put_object(**self.name, Body=b"second", IfMatch=etag)
        self.assertEqual(self.read(), b"second")

    def test_presigning_with_version_4(self):
        self.check_presigning(client(ENDPOINTS[2], Config(signature_version="s3v4")))

    def test_presigning_by_default(self):
        self.check_presigning(client(ENDPOINTS[2]))

    def check_presigning(self, signer):
        form = signer.generate_presigned_post(**self.name)
        with urllib3.PoolManager(ca_certs=CA) as http:
            posted = http.request("POST", form["url"], fields=form["fields"] | {"file": ("cat.txt", b"meow")})
            self.assertEqual(posted.status, 204, posted.data)
            self.assertEqual(http.request("GET", signer.generate_presigned_url("get_object", self.name)).data, b"meow")


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
