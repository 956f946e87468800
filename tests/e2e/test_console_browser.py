#!/usr/bin/env python3
"""The console in Chromium, on three nodes. The steps are in console/tests."""

import concurrent.futures
import json
import os
import pathlib
import subprocess
import sys
import unittest

import boto3

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import browser, cluster, nfs, suite, swift, tenants  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.admin_api import AdminApi  # noqa: E402
from cairntest.shape import ONE_DEVICE  # noqa: E402

VOLUMES, OBJECTS = 10_000, 1_000_000


def fill_with_volumes(node):
    api = AdminApi(node)

    def create(number):
        body = {"name": f"vm-{number:05}", "bytes": "10GiB", "target": f"rack-{number // 1000}"}
        return api.send("POST", "/v1/volumes", body).status
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        assert set(pool.map(create, range(VOLUMES))) == {201}


def fill_with_objects(node):
    """Half of them are in one folder. Anonymous requests spare the test a million signatures."""
    api = AdminApi(node)
    api.ok("POST", "/v1/buckets", {"name": "million"})
    api.ok("POST", "/v1/buckets/million/policy", {"policy": '{"Statement": {"Effect": "Allow", "Principal": "*", '
                                                  '"Action": "s3:PutObject", "Resource": "arn:aws:s3:::million/*"}}'})
    half = range(OBJECTS // 2)
    keys = [f"flat/{number:07}" for number in half] + [f"folder-{number // 1000:03}/{number}" for number in half]
    subprocess.run([nodes.bin_folder() / "bench/http_load", *map(str, node.address), "64", "0", "1"], check=True,
                   input="".join(f"PUT /million/{key}\n" for key in keys), text=True, timeout=1800)


class Browser(unittest.TestCase):
    def test_tasks(self):
        with cluster.Cluster(3) as three:
            browser.run("tasks", three.nodes)

    def test_objects(self):
        with cluster.Cluster(3) as three:
            browser.run("objects", three.nodes)

    def test_failures(self):
        with cluster.Cluster(3) as three:
            browser.run("failures", three.nodes)

    def test_phone(self):
        with cluster.Cluster(3) as three:
            browser.run("phone", three.nodes)

    def test_scale(self):
        # Slow disks would not take a million objects in time.
        with cluster.Cluster(3, "4GiB", {**ONE_DEVICE, "store.cache": "128MiB"}) as three:
            fill_with_objects(three.nodes[0])
            fill_with_volumes(three.nodes[0])
            browser.run("scale", three.nodes)


class BucketSettings(unittest.TestCase):
    def test_each_setting_and_many_objects(self):
        node = self.enterContext(nodes.Node("2GiB"))
        s3 = boto3.client("s3", "us-east-1", endpoint_url=node.url, aws_access_key_id=node.access_key,
                          aws_secret_access_key=node.secret_key)
        # The large one is restored in parts.
        earlier = {"locked": os.urandom(129 << 20), "encrypted": b"first", "suspended": b"first"}
        key, kept = "a+b ?é", {"ContentType": "text/csv", "CacheControl": "max-age=5", "Metadata": {"by": "ann"}}
        for bucket, data in earlier.items():
            s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=bucket == "locked")
            s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
            s3.put_object(Bucket=bucket, Key=key, Body=data, Tagging="team=a%20b", **kept)
            s3.put_object(Bucket=bucket, Key=key, Body=b"second")
        s3.put_object_lock_configuration(Bucket="locked", ObjectLockConfiguration={
            "ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}})
        s3.put_bucket_versioning(Bucket="suspended", VersioningConfiguration={"Status": "Suspended"})
        AdminApi(node).ok("POST", "/v1/kms/keys", {"name": "team"})
        s3.put_bucket_encryption(Bucket="encrypted", ServerSideEncryptionConfiguration={
            "Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "team"}}]})
        s3.put_bucket_policy(Bucket="encrypted", Policy=json.dumps({"Statement": {
            "Effect": "Deny", "Principal": "*", "Action": "s3:PutObject", "Resource": "arn:aws:s3:::encrypted/*",
            "Condition": {"StringNotEquals": {"s3:x-amz-server-side-encryption": "aws:kms"}}}}))
        s3.create_bucket(Bucket="swift")
        s3.put_bucket_versioning(Bucket="swift", VersioningConfiguration={"Status": "Enabled"})
        segment = earlier["locked"] + b"tail"
        s3.put_object(Bucket="swift", Key="segments/1", Body=segment)
        token = swift.authenticate(node, "admin", node.access_key, node.secret_key).headers["X-Auth-Token"]
        swift.Client(node, "admin", token).ok("PUT", "swift/manifest", {"X-Object-Manifest": "swift/segments/"},
                                              earlier["locked"])
        s3.put_object(Bucket="swift", Key="manifest", Body=b"second")

        browser.run("bucket-settings", [node])

        self.assertTrue(s3.get_object(Bucket="swift", Key="manifest")["Body"].read() == segment)

        def keys(bucket):
            return [one["Key"] for one in s3.list_objects_v2(Bucket=bucket)["Contents"]]
        for bucket, data in earlier.items():
            self.assertEqual(keys(bucket), [key, "folder/", "large", "small"])
            restored = s3.get_object(Bucket=bucket, Key=key)
            self.assertTrue(restored["Body"].read() == data, bucket)
            self.assertEqual({name: restored[name] for name in kept}, kept)
            self.assertEqual(s3.get_object_tagging(Bucket=bucket, Key=key)["TagSet"], [{"Key": "team", "Value": "a b"}])
        self.assertEqual(keys("many"), [f"n{number}" for number in range(59, 70)])


class Races(unittest.TestCase):
    def test_objects_change_behind_the_page(self):
        browser.run("object-races", [self.enterContext(nodes.Node())])


class Backups(unittest.TestCase):
    def test_on_a_phone(self):
        source, remote, empty = (self.enterContext(nodes.Node("1GiB")) for _ in range(3))
        for bucket in ("vault", "mirror"):
            AdminApi(remote).ok("POST", "/v1/buckets", {"name": bucket})
        AdminApi(remote).ok("POST", "/v1/buckets/mirror/versioning", {"versioning": "enabled"})
        api = AdminApi(source)
        api.ok("POST", "/v1/buckets", {"name": "photos"})
        tenants.User(source.endpoint(), "admin", source.access_key, source.secret_key).configure(
            "photos", "lifecycle", "<LifecycleConfiguration><Rule><Filter/><Status>Enabled</Status>"
            "<Expiration><Days>30</Days></Expiration></Rule></LifecycleConfiguration>")
        api.ok("POST", "/v1/volumes", {"name": "db", "bytes": "1GiB"})
        api.ok("POST", "/v1/file-systems", {"name": "home"})
        with nfs.Client(source.endpoint("nfs")) as client:
            directory = client.mkdir(client.mount("/home"), "a & b")
            for number in range(30):
                client.write(client.create(directory, f"file-{number:02}"), 0, b"text")

        browser.run("backups", [source, remote, empty])

        with nfs.Client(source.endpoint("nfs")) as client:
            restored = client.lookup(client.mount("/home"), "restored", "a & b")
            self.assertEqual(client.names(restored), ["file-29"])


if __name__ == "__main__":
    suite.main()
