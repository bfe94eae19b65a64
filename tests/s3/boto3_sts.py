"""boto3 as the user ann, from its standard variables. sts.test.mjs also passes a key for the bucket `lake`."""

import io
import json
import os
import sys
import time
import unittest

import boto3
import urllib3
from botocore.config import Config
from botocore.exceptions import ClientError

KEY_ID, SECRET = sys.argv[1:]
HTTP = urllib3.PoolManager(retries=False)
CATALOG = boto3.client("sts", "us-east-1", aws_access_key_id=KEY_ID, aws_secret_access_key=SECRET)
ROLE = {"RoleArn": os.environ["AWS_ROLE_ARN"], "RoleSessionName": "table"}


def allow(actions, resource, **more):
    names = [f"s3:{name}" for name in actions.split()]
    return {"Effect": "Allow", "Action": names, "Resource": f"arn:aws:s3:::{resource}", **more}


class Sts(unittest.TestCase):
    def denied(self, call, **arguments):
        self.assertRaisesRegex(ClientError, "AccessDenied", call, **arguments)

    def test_a_user_uploads_in_parts_within_rules_and_quota(self):
        s3, body, copy = boto3.client("s3"), os.urandom(9_000_000), io.BytesIO()
        s3.upload_fileobj(io.BytesIO(body), "app", "users/ann/large")
        s3.download_fileobj("app", "users/ann/large", copy)
        self.assertTrue(copy.getvalue() == body)
        self.denied(s3.put_object, Bucket="app", Key="users/bob/cat")
        with self.assertRaisesRegex(ClientError, "QuotaExceeded"):
            s3.upload_fileobj(io.BytesIO(body), "app", "users/ann/more")
        self.assertNotIn("Uploads", s3.list_multipart_uploads(Bucket="app", Prefix="users/ann/"))

    def test_a_user_presigns_urls_and_forms(self):
        for version in ("s3", "s3v4"):
            s3 = boto3.client("s3", config=Config(signature_version=version))
            for user, statuses in (("ann", [200, 204, 200]), ("bob", [403] * 3)):
                name = {"Bucket": "app", "Key": f"users/{user}/{version}"}
                form = s3.generate_presigned_post(**name)
                replies = [
                    HTTP.request("PUT", s3.generate_presigned_url("put_object", name), body=b"put"),
                    HTTP.request("POST", form["url"], fields={**form["fields"], "file": ("cat", b"posted")}),
                    HTTP.request("GET", s3.generate_presigned_url("get_object", name)),
                ]
                with self.subTest(**name):
                    self.assertEqual([each.status for each in replies], statuses, [each.data for each in replies])
                    self.assertEqual(replies[2].data == b"posted", user == "ann")

    def test_a_catalog_gives_out_one_table(self):
        statements = [
            allow("GetObject GetObjectVersion PutObject DeleteObject", "lake/sales/*"),
            allow("ListBucket", "lake", Condition={"StringLike": {"s3:prefix": "sales/*"}}),
            allow("GetBucketLocation", "lake"),
            # The key itself has no right here.
            allow("*", "app/*"),
        ]
        policy = json.dumps({"Version": "2012-10-17", "Statement": statements})
        given = CATALOG.assume_role(**ROLE, Policy=policy, DurationSeconds=900, ExternalId="lake")["Credentials"]
        self.assertTrue(0 < given["Expiration"].timestamp() - time.time() <= 900)
        s3 = boto3.Session(given["AccessKeyId"], given["SecretAccessKey"], given["SessionToken"]).client("s3")
        s3.get_bucket_location(Bucket="lake")
        s3.upload_fileobj(io.BytesIO(bytes(9_000_000)), "lake", "sales/data")
        self.assertEqual(s3.get_object(Bucket="lake", Key="sales/data", Range="bytes=-4")["Body"].read(), bytes(4))
        self.assertEqual(s3.list_objects_v2(Bucket="lake", Prefix="sales/")["KeyCount"], 1)
        self.denied(s3.list_objects_v2, Bucket="lake", Prefix="sales")
        self.denied(s3.copy_object, Bucket="lake", Key="sales/copy", CopySource="lake/wages/data")
        self.denied(s3.put_object, Bucket="lake", Key="wages/data")
        self.denied(s3.put_object, Bucket="app", Key="sales/data")
        reply = s3.delete_objects(Bucket="lake", Delete={"Objects": [{"Key": "sales/data"}, {"Key": "wages/data"}]})
        self.assertEqual([each["Key"] for each in reply["Errors"]], ["wages/data"])

    def test_managed_policies_are_refused(self):
        with self.assertRaisesRegex(ClientError, "ValidationError.*PolicyArns"):
            CATALOG.assume_role(**ROLE, PolicyArns=[{"arn": "arn:aws:iam::aws:policy/ReadOnlyAccess"}])


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
