"""boto3's `Expect: 100-continue` through a proxy. haproxy.test.mjs passes the key, the CA, the URL and a bucket."""

import io
import os
import sys
import unittest

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

KEY_ID, SECRET, CA, ENDPOINT, BUCKET = sys.argv[1:]
BODY = os.urandom(9_000_000)
# A retry would hide a failure.
CONFIG = Config(retries={"total_max_attempts": 1})


class Proxy(unittest.TestCase):
    def setUp(self):
        self.s3 = boto3.client(
            "s3",
            endpoint_url=ENDPOINT,
            aws_access_key_id=KEY_ID,
            aws_secret_access_key=SECRET,
            verify=CA,
            config=CONFIG,
        )

    def read(self, key):
        return self.s3.get_object(Bucket=BUCKET, Key=key)["Body"].read()

    def test_the_first_request_is_an_upload(self):
        # On a new TLS 1.3 connection, boto3 takes the session tickets for the start of a response. It then waits for
        # `100 Continue` without its usual limit of one second.
        self.s3.put_object(Bucket=BUCKET, Key="first", Body=BODY)
        self.assertTrue(self.read("first") == BODY)

    def test_managed_upload(self):
        self.s3.upload_fileobj(io.BytesIO(BODY), BUCKET, "managed")
        self.assertTrue(self.read("managed") == BODY)

    def test_a_refused_upload_then_a_good_one(self):
        # If boto3 is refused before it sends the body, the proxy takes the next request for that body.
        with self.assertRaisesRegex(ClientError, "NoSuchBucket"):
            self.s3.put_object(Bucket="missing", Key="refused", Body=BODY)
        for body in (b"meow", b""):
            self.s3.put_object(Bucket=BUCKET, Key="good", Body=body)
            self.assertEqual(self.read("good"), body)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
