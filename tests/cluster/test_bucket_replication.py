#!/usr/bin/env python3
"""Bucket replication to a second Cairn and to MinIO, and the way back into a new cluster."""

import datetime
import json
import os
import pathlib
import sys
import tarfile
import time
import unittest

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import minio, node as nodes, suite, tenants  # noqa: E402
from cairntest.admin_api import AdminApi  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402

MIB = 1 << 20
BUCKET = "photos"
OWNER = "cairn-replication/owner"
UNTIL = datetime.datetime(2100, 1, 1, tzinfo=datetime.timezone.utc)


def root_of(node):
    return tenants.User(node.endpoint(), "admin", node.access_key, node.secret_key)


def boto(user):
    return boto3.client("s3", endpoint_url=f"http://{user.netloc}", region_name="us-east-1",
                        aws_access_key_id=user.access_key, aws_secret_access_key=user.secret_key,
                        config=Config(s3={"addressing_style": "path"}, proxies={}))


def rules(remote="far", **more):
    return {"Role": "arn:aws:iam::123456789012:role/unused", "Rules": [{
        "ID": "all", "Priority": 1, "Filter": {"Prefix": ""}, "Status": "Enabled",
        "Destination": {"Bucket": f"arn:aws:s3:::{remote}"}, "DeleteMarkerReplication": {"Status": "Enabled"}, **more}]}


def contents(user):
    """All that a pull must restore."""
    found = []
    for key, version, is_marker in user.versions(BUCKET):
        if is_marker:
            found.append((key, "marker"))
            continue
        named = [("versionId", version)]
        got = user.get(BUCKET, key, query=named)
        headers = {name.lower(): value for name, value in got.headers.items()
                   if name.lower() not in ("date", "x-amz-request-id", "x-amz-id-2", "x-amz-replication-status")}
        documents = [user.get(BUCKET, key, query=[*named, (name, "")]).body for name in ("tagging", "acl")]
        found.append((key, version, tenants.content_md5(got.body), headers, documents))
    return found


class ToAnyServer:
    """`self.far` owns the bucket "copy" of the remote."""

    maxDiff = None

    def setUp(self):
        self.node = self.new_node()
        self.near, self.far = root_of(self.node), self.start_remote()
        self.far.ok("PUT", "copy", headers={"x-amz-bucket-object-lock-enabled": "true"})
        self.register(self.node)

    def replicas(self):
        return [version for version in self.far.versions("copy") if not version[0].endswith(OWNER)]

    def replica_keys(self):
        return [key for key in self.far.list_keys("copy") if not key.endswith(OWNER)]

    def new_node(self):
        return self.enterContext(nodes.make(device_size="1GiB"))

    def register(self, node):
        AdminApi(node).ok("POST", "/v1/remotes", {"name": "far", "url": f"http://{self.far.netloc}/copy",
                                                  "access_key": self.far.access_key, "secret_key": self.far.secret_key})

    def command(self, verb, *more):
        return tenants.answer(self.node, "replication", verb, BUCKET, *more)

    def enable(self):
        self.near.create_bucket(BUCKET)
        self.command("enable", "--remote", "far", "--wait")

    def status_of(self, key):
        return self.near.head(BUCKET, key).headers["x-amz-replication-status"]

    def test_a_new_cluster_pulls_everything_back(self):
        near, client = self.near, boto(self.near)
        near.create_bucket(BUCKET)
        near.put(BUCKET, "old", b"from before versioning")
        self.command("enable", "--remote", "far", "--wait")
        client.put_object_lock_configuration(Bucket=BUCKET, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled"})
        for key in ("old", "gone", "back", "a b+ü/%41&<", "tagged", "shared"):
            near.put(BUCKET, key, key.encode(), {"content-type": "text/x-test", "x-amz-meta-camera": "one"})
        near.delete(BUCKET, "gone")
        near.delete(BUCKET, "back")
        near.put(BUCKET, "back", b"again")
        near.put(BUCKET, "empty")
        near.put(BUCKET, "wordy", b"x", {"x-amz-meta-long": "m" * 2000})
        near.put(BUCKET, "secret", os.urandom(100_000), {"x-amz-server-side-encryption": "AES256"})
        near.put(BUCKET, "large", os.urandom(33 * MIB))
        near.multipart(BUCKET, "parts", [os.urandom(5 * MIB + 1), os.urandom(6 * MIB), b"end"])
        for number in range(300):
            near.put(BUCKET, f"many/{number}", b"%d" % number)
        self.command("status", "--wait")
        client.put_object_tagging(Bucket=BUCKET, Key="tagged", Tagging={"TagSet": [{"Key": "k", "Value": "v w"}]})
        client.put_object_retention(Bucket=BUCKET, Key="tagged",
                                    Retention={"Mode": "COMPLIANCE", "RetainUntilDate": UNTIL})
        client.put_object_legal_hold(Bucket=BUCKET, Key="tagged", LegalHold={"Status": "ON"})
        client.put_object_acl(Bucket=BUCKET, Key="shared", ACL="public-read")
        self.node.kill()
        self.node.start()
        self.near = root_of(self.node)
        self.command("status", "--wait")

        self.assertEqual(self.status_of("tagged"), "COMPLETED")
        self.assertEqual(list(self.far.list_keys("copy", prefix="gone")), [])
        self.assertEqual(self.far.head("copy", "parts").etag, self.near.head(BUCKET, "parts").etag)
        self.assertEqual(self.far.head("copy", "secret").headers["x-amz-server-side-encryption"], "AES256")
        self.assertEqual(tenants.User(self.far.netloc).request("GET", "copy", "shared").status, 403)
        before = contents(self.near)
        self.node.kill()

        self.node = self.new_node()
        self.register(self.node)
        self.command("pull", "--remote", "far", "--no-wait")
        self.node.restart()
        self.assertEqual(self.command("pull", "--remote", "far")["pull"]["versions"], len(before))
        self.assertEqual(contents(root_of(self.node)), before)
        anonymous = tenants.User(self.node.endpoint())
        self.assertEqual(anonymous.request("GET", BUCKET, "shared").status, 403)
        boto(root_of(self.node)).delete_public_access_block(Bucket=BUCKET)
        self.assertEqual(anonymous.request("GET", BUCKET, "shared").status, 200)
        replicas = self.replicas()
        self.command("enable", "--remote", "far", "--wait")
        self.assertEqual(self.replicas(), replicas)

    def test_an_owner_replicates_only_where_the_administrator_allows(self):
        owner = tenants.User.create(self.node, "owner")
        client = boto(owner)
        owner.create_bucket(BUCKET)
        with self.assertRaisesRegex(ClientError, "InvalidRequest.*Versioning must be 'Enabled' on the bucket"):
            client.put_bucket_replication(Bucket=BUCKET, ReplicationConfiguration=rules())
        owner.set_versioning(BUCKET)
        with self.assertRaisesRegex(ClientError, "AccessDenied.*cairn replication allow"):
            client.put_bucket_replication(Bucket=BUCKET, ReplicationConfiguration=rules())
        with self.assertRaisesRegex(ClientError, "InvalidRequest.*cairn remote create"):
            boto(self.near).put_bucket_replication(Bucket=BUCKET, ReplicationConfiguration=rules("unknown"))
        self.command("allow", "--remote", "far")
        wanted = rules("copy", Filter={"Prefix": "sent/"})
        client.put_bucket_replication(Bucket=BUCKET, ReplicationConfiguration=wanted)
        self.assertEqual(client.get_bucket_replication(Bucket=BUCKET)["ReplicationConfiguration"], wanted)
        swift = owner.swift()
        self.assertEqual(swift("PUT", f"/{BUCKET}/sent/swift", body=b"data").status, 201)
        owner.put(BUCKET, "stays", b"x")
        self.command("status", "--wait")
        self.assertEqual(swift("POST", f"/{BUCKET}/sent/swift", {"x-object-meta-colour": "red"}).status, 202)
        self.assertFalse(self.command("status", "--wait")["covers_all"])
        self.assertEqual(self.replica_keys(), ["sent/swift"])
        self.assertEqual(self.far.head("copy", "sent/swift").headers["x-amz-meta-colour"], "red")
        client.delete_bucket_replication(Bucket=BUCKET)
        with self.assertRaisesRegex(ClientError, "ReplicationConfigurationNotFoundError"):
            client.get_bucket_replication(Bucket=BUCKET)

    def test_failures_are_named_and_a_resync_replaces_what_the_remote_lost(self):
        self.enable()
        self.near.put(BUCKET, "key", b"data")
        made = boto(self.near).put_object(Bucket=BUCKET, Key="private", Body=b"x", SSECustomerAlgorithm="AES256",
                                          SSECustomerKey="k" * 32)
        done = self.node.cli("replication", "retry", BUCKET, "--wait")
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stdout, "private: .*SSE-C")
        listed, = AdminApi(self.node).ok("GET", "/v1/replication")["buckets"]
        self.assertEqual((listed["pending"], listed["failed"]), (0, 1))
        self.near.ok("DELETE", BUCKET, "private", query=[("versionId", made["VersionId"])])
        (key, version, _), = self.replicas()
        self.far.ok("DELETE", "copy", key, query=[("versionId", version)])
        self.command("resync", "--wait")
        self.assertEqual(self.far.get("copy", "key").body, b"data")

    def test_disabling_is_refused_while_lifecycle_rules_could_expire_unsent_versions(self):
        self.enable()
        client = boto(self.near)
        client.put_bucket_lifecycle_configuration(Bucket=BUCKET, LifecycleConfiguration={"Rules": [
            {"ID": "old", "Filter": {}, "Status": "Enabled", "NoncurrentVersionExpiration": {"NoncurrentDays": 1}}]})
        self.near.put(BUCKET, "cairn-backup/never-sent", b"x")
        self.assertIn("--force", self.node.cli("replication", "disable", BUCKET).stderr)
        self.assertTrue(self.command("status")["configured"])
        self.assertFalse(self.command("disable", "--force")["configured"])

    def test_failing_back_merges_both_sites(self):
        """The steps of the guide, after clients have used the remote and the source has kept unsent writes."""
        self.enable()
        client, far = boto(self.near), boto(self.far)
        for key in ("both", "tagged", "deleted-there"):
            self.near.put(BUCKET, key, b"before")
        self.command("status", "--wait")
        self.far.ok("PUT", "spare", headers={"x-amz-bucket-object-lock-enabled": "true"})
        AdminApi(self.node).ok("POST", "/v1/remotes", {
            "name": "spare", "url": f"http://{self.far.netloc}/spare",
            "access_key": self.far.access_key, "secret_key": self.far.secret_key})
        self.assertIn("has rules for", self.node.cli("replication", "allow", BUCKET, "--remote", "spare").stderr)
        self.command("enable", "--remote", "spare", "--wait")
        for key in ("both", "only-here"):
            self.near.put(BUCKET, key, b"here")
        self.command("status", "--wait")
        self.command("disable")
        time.sleep(1.1)  # Listings have whole seconds.
        tags = [{"Key": "edited", "Value": "there"}]
        far.put_object_tagging(Bucket="copy", Key="tagged", Tagging={"TagSet": tags})
        self.far.put("copy", "both", b"there")
        self.far.put("copy", "held", b"there")
        far.put_object_legal_hold(Bucket="copy", Key="held", LegalHold={"Status": "ON"})
        self.far.delete("copy", "deleted-there")

        self.near.create_bucket("photos-new")
        for remote in ("far", "spare"):
            tenants.answer(self.node, "replication", "pull", "photos-new", "--remote", remote)
        self.assertEqual({key: self.near.get("photos-new", key).body for key in self.near.list_keys("photos-new")},
                         {"both": b"there", "held": b"there", "only-here": b"here", "tagged": b"before"})
        self.assertEqual([self.near.get("photos-new", key, query=[("versionId", version)]).body
                          for key, version, _ in self.near.versions("photos-new") if key == "both"],
                         [b"there", b"here", b"before"])
        self.assertEqual(client.get_object_tagging(Bucket="photos-new", Key="tagged")["TagSet"], tags)
        self.assertEqual(client.get_object_legal_hold(Bucket="photos-new", Key="held")["LegalHold"]["Status"], "ON")

    def test_a_pull_gets_what_a_running_one_has_missed(self):
        self.far.put("copy", "a", b"old")
        self.far.put("copy", "z", bytes(MIB))
        api = AdminApi(self.node)
        api.ok("POST", "/v1/remotes/far/update", {"rate_limit_bytes_per_second": 200_000})
        self.command("pull", "--remote", "far", "--no-wait")
        eventually(lambda: self.near.request("GET", BUCKET, "a").status == 200, "the pull has passed the key")
        self.far.put("copy", "a", b"new")
        self.command("pull", "--remote", "far")
        self.assertEqual(self.near.get(BUCKET, "a").body, b"new")

    def test_a_remote_in_use_keeps_its_place(self):
        self.enable()
        self.near.put(BUCKET, "key", b"data")
        self.command("status", "--wait")
        api, moved = AdminApi(self.node), {"url": f"http://{self.far.netloc}/copy/new"}
        self.assertIn("cairn replication disable", str(api.call("POST", "/v1/remotes/far/update", moved).body))
        nested = {**moved, "name": "nested", "key": "ab" * 32,
                  "access_key": self.far.access_key, "secret_key": self.far.secret_key}
        self.assertIn("among the replicas", str(api.call("POST", "/v1/remotes", nested).body))
        self.command("disable")
        api.ok("POST", "/v1/remotes/far/update", moved)
        self.assertEqual(self.node.cli("replication", "pull", "empty", "--remote", "far").returncode, 1)
        self.command("enable", "--remote", "far", "--wait")
        self.assertEqual(self.far.get("copy", "new/key").body, b"data")
        printed = self.node.cli("replication", "enable", BUCKET, "--remote", "far").stdout
        self.assertIn("once the configuration is backed up", printed)


class ToCairn(ToAnyServer, unittest.TestCase):
    def start_remote(self):
        self.far_node = self.new_node()
        return tenants.User.create(self.far_node, "receiver")

    def test_replicas_keep_their_ids_and_times_and_wait_out_a_full_remote(self):
        self.enable()
        tenants.answer(self.far_node, "bucket", "quota", "copy", "--size", "1MiB")
        self.near.put(BUCKET, "key", os.urandom(2 * MIB))
        self.near.delete(BUCKET, "key")
        self.near.put(BUCKET, "key", b"new", {"x-amz-meta-a": "b"})
        deadline = time.monotonic() + 60
        while "quota" not in self.command("status")["last_error"]:
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.5)
        self.assertEqual(self.status_of("key"), "PENDING")
        tenants.answer(self.far_node, "bucket", "quota", "copy", "--size", "1GiB")
        self.command("status", "--wait")
        self.assertEqual(self.replicas(), self.near.versions(BUCKET))
        self.assertEqual(self.far.ok("GET", "copy", query=[("versions", "")]).body.count(b"<CairnReceived>"), 3)
        replica = boto(self.far).head_object(Bucket="copy", Key="key")
        original = boto(self.near).head_object(Bucket=BUCKET, Key="key")
        self.assertEqual((replica["ReplicationStatus"], replica["Metadata"], replica["LastModified"]),
                         ("REPLICA", {"a": "b"}, original["LastModified"]))

    def suspend(self):
        self.command("disable")
        self.near.set_versioning(BUCKET, "Suspended")

    def test_a_version_fails_below_a_null_delete_marker(self):
        self.enable()
        self.near.put(BUCKET, "key", b"kept")
        self.command("status", "--wait")
        self.suspend()
        self.near.delete(BUCKET, "key")
        self.command("enable", "--remote", "far", "--wait")
        self.near.ok("DELETE", BUCKET, "key", [("versionId", "null")])
        self.command("resync")
        self.assertIn("hides it at the remote", self.node.cli("replication", "status", BUCKET, "--wait").stdout)

    def test_a_key_with_two_null_versions_replicates_after_a_pull(self):
        self.near.create_bucket(BUCKET)
        self.near.put(BUCKET, "key", b"one")
        self.command("enable", "--remote", "far", "--wait")
        self.suspend()
        self.near.put(BUCKET, "key", b"two")
        self.command("enable", "--remote", "far", "--wait")
        self.node.stop()
        self.node = self.new_node()
        self.register(self.node)
        self.command("pull", "--remote", "far")
        self.command("enable", "--remote", "far", "--wait")
        root_of(self.node).put(BUCKET, "key", b"three")
        self.command("status", "--wait")
        self.assertEqual(self.far.get("copy", "key").body, b"three")

    def test_a_bucket_is_not_its_own_copy(self):
        self.near.create_bucket(BUCKET)
        self.near.set_versioning(BUCKET)
        AdminApi(self.node).ok("POST", "/v1/remotes", {
            "name": "self", "url": f"http://{self.near.netloc}/{BUCKET}",
            "access_key": self.near.access_key, "secret_key": self.near.secret_key})
        self.command("enable", "--remote", "self")
        self.near.put(BUCKET, "key", b"x")
        done = self.node.cli("replication", "status", BUCKET, "--wait")
        self.assertEqual(done.returncode, 1)
        self.assertIn("can't replicate to itself", done.stdout)

    def test_making_a_replica_needs_its_own_right(self):
        writer = tenants.User.create(self.far_node, "writer")
        self.far.configure("copy", "policy", tenants.policy(
            tenants.statement("Allow", ["s3:PutObject", "s3:DeleteObject"], "copy/*", writer.name)))
        for method in ("PUT", "DELETE"):
            writer.ok(method, "copy", "key")
            statuses = [user.request(method, "copy", "key", headers={"x-cairn-replica": "malformed"}).status
                        for user in (writer, self.far)]
            self.assertEqual(statuses, [403, 400])


class ToMinio(ToAnyServer, unittest.TestCase):
    def start_remote(self):
        self.minio = self.enterContext(minio.Minio(self.node.folder / "minio"))
        return self.minio.root

    def use_erasure_sets(self, count):
        self.minio = self.enterContext(minio.Minio(self.node.folder / "sets", erasure_sets=count))
        self.far = self.minio.root
        self.far.ok("PUT", "copy", headers={"x-amz-bucket-object-lock-enabled": "true"})
        AdminApi(self.node).ok("POST", "/v1/remotes/far/update", {"url": f"http://{self.far.netloc}/copy"})

    def test_a_copy_that_only_listings_show_blocks_no_later_write(self):
        self.use_erasure_sets(1)
        self.enable()
        self.near.put(BUCKET, "key", os.urandom(MIB))
        self.command("status", "--wait")
        for drive in (1, 2):
            (self.minio.folder / f"data{drive}/copy/key/xl.meta").unlink()
        self.assertEqual(self.node.cli("replication", "pull", "check", "--remote", "far").returncode, 1)
        self.near.put(BUCKET, "key", b"new")
        self.command("status", "--wait")
        self.assertEqual(self.far.get("copy", "key").body, b"new")

    def test_names_that_mean_more_to_minio_return_intact_or_fail(self):
        self.enable()
        archive = tarfile.TarInfo("member").tobuf() + bytes(1024)
        self.near.put(BUCKET, "archive", archive, {"x-amz-meta-snowball-auto-extract": "true"})
        self.command("status", "--wait")
        self.near.put(BUCKET, ".system-d26a9498-cb7c-4a87-a44a-8ae204f5ba6c/system.xml", b"mine")
        self.assertIn("Veeam", self.node.cli("replication", "status", BUCKET, "--wait").stdout)
        self.assertEqual(self.replica_keys(), ["archive"])
        tenants.answer(self.node, "replication", "pull", "again", "--remote", "far")
        got = self.near.get("again", "archive")
        self.assertEqual((got.body, got.headers["x-amz-meta-snowball-auto-extract"]), (archive, "true"))

    def test_a_pull_makes_the_source_replace_a_corrupt_replica(self):
        self.enable()
        data = os.urandom(2 * MIB)
        self.near.put(BUCKET, "key", data)
        self.command("status", "--wait")
        part, = self.minio.folder.glob("data/copy/key/*/part.1")
        with part.open("r+b") as file:
            file.seek(MIB + 1000)
            file.write(bytes(100))
        self.assertEqual(self.node.cli("replication", "pull", "check", "--remote", "far").returncode, 1)
        self.command("status", "--wait")
        tenants.answer(self.node, "replication", "pull", "again", "--remote", "far")
        self.assertEqual(self.near.get("again", "key").body, data)

    def test_a_pull_passes_folders_with_similar_names(self):
        keys = [f"a/{folder}/{number:04}" for folder, count in (("img.old", 100), ("img", 1000))
                for number in range(count)] + ["a/img0", "a/img0.b/c", "a/z", "a0", "b/"]
        for key in keys:
            self.far.put("copy", key)
        self.assertEqual(self.command("pull", "--remote", "far")["pull"]["versions"], len(keys))
        self.assertEqual(list(self.near.list_keys(BUCKET)), keys)

    def test_keys_that_a_pull_would_miss_fail(self):
        self.enable()
        for keys in (("a", "c/d", "e/", "e/f", "g", "g/"), ("a/b", "a/x/", "a/y/z", "c", "g/h")):
            for key in keys:
                self.near.put(BUCKET, key)
            self.node.cli("replication", "status", BUCKET, "--wait")
        self.near.delete(BUCKET, "c")
        self.node.cli("replication", "status", BUCKET, "--wait")
        self.assertEqual([failure["key"] for failure in self.command("status")["failures"]],
                         ["a/b", "a/x/", "a/y/z", "c", "g/h"])
        self.assertEqual(self.replica_keys(), ["a", "c/d", "e/", "e/f", "g", "g/"])

    def test_keys_fail_below_an_object_that_hides_only_its_own_erasure_set(self):
        self.use_erasure_sets(2)
        self.enable()
        self.near.put(BUCKET, "logs")
        self.command("status", "--wait")
        for number in range(20):
            self.near.put(BUCKET, f"logs/2027/{number}")
        self.node.cli("replication", "status", BUCKET, "--wait")
        self.near.delete(BUCKET, "logs")
        self.node.cli("replication", "retry", BUCKET, "--wait")
        self.assertEqual(self.command("status")["failed"], 20)
        self.assertEqual(self.far.request("HEAD", "copy", "logs").status, 404)

    def test_a_pull_fails_if_an_unversioned_object_hides_a_part_of_the_prefix(self):
        self.far = self.enterContext(minio.Minio(self.node.folder / "sets", erasure_sets=2)).root
        self.far.create_bucket("copy")
        self.far.put("copy", "photos")
        self.far.set_versioning("copy")
        for number in range(20):
            self.far.put("copy", f"photos/{number}")
        AdminApi(self.node).ok("POST", "/v1/remotes/far/update", {"url": f"http://{self.far.netloc}/copy/photos"})
        done = self.node.cli("replication", "pull", BUCKET, "--remote", "far")
        self.assertEqual(done.returncode, 1)
        self.assertIn("name of the prefix", done.stdout)

    def test_an_object_fails_that_would_hide_keys_behind_a_folder_object(self):
        self.enable()
        for key in ("docs/2026/", "docs/2026/a"):
            self.near.put(BUCKET, key)
        self.command("status", "--wait")
        self.node.restart()  # It forgets what kind of server the remote is.
        self.near = root_of(self.node)
        self.near.put(BUCKET, "docs")
        self.node.cli("replication", "status", BUCKET, "--wait")
        self.assertEqual(self.replica_keys(), ["docs/2026/", "docs/2026/a"])

    def test_an_object_with_the_name_of_the_remotes_prefix_is_reported(self):
        api = AdminApi(self.node)
        (self.minio.folder / "policy.json").write_text(tenants.policy(
            tenants.statement("Allow", "s3:*", "copy/photos/*"),
            tenants.statement("Allow", ["s3:GetBucketVersioning", "s3:GetBucketObjectLockConfiguration"], "copy"),
            tenants.statement("Allow", ["s3:ListBucket", "s3:ListBucketVersions"], "copy",
                              Condition={"StringLike": {"s3:prefix": "photos/*"}})))
        self.minio.mc("admin", "user", "add", "old", "limited", "limited-secret")
        self.minio.mc("admin", "policy", "create", "old", "prefix", "policy.json")
        self.minio.mc("admin", "policy", "attach", "old", "prefix", "--user", "limited")
        api.ok("POST", "/v1/remotes/far/update", {"url": f"http://{self.far.netloc}/copy/photos",
                                                  "access_key": "limited", "secret_key": "limited-secret"})
        self.enable()
        self.near.put(BUCKET, "a/before")
        self.command("status", "--wait")
        self.far.put("copy", "photos")
        self.far.delete("copy", "photos")
        self.node.restart()  # It would check the prefix again only after some seconds.
        self.near = root_of(self.node)
        self.near.put(BUCKET, "a/after")
        self.assertIn("name of the prefix", self.node.cli("replication", "status", BUCKET, "--wait").stdout)
        self.assertEqual(self.status_of("a/after"), "FAILED")
        self.command("disable")
        api.ok("POST", "/v1/remotes/far/update", {"access_key": self.far.access_key, "secret_key": self.far.secret_key})
        self.assertIn("name of the prefix", self.node.cli("replication", "enable", BUCKET, "--remote", "far").stderr)
        self.assertIn("name of the prefix", self.node.cli("replication", "pull", "back", "--remote", "far").stdout)

    def test_of_an_object_and_a_key_below_it_that_are_sent_together_one_fails(self):
        self.near.create_bucket(BUCKET)
        self.near.put(BUCKET, "report", os.urandom(20 * MIB))
        self.near.put(BUCKET, "report/notes", b"x")
        self.node.cli("replication", "enable", BUCKET, "--remote", "far", "--wait")
        listed, = self.replica_keys()
        self.assertEqual([key for key in ("report", "report/notes") if self.status_of(key) != "FAILED"], [listed])


class OverTls(suite.NodeTest):
    def certificate(self, name, *more):
        suite.run([suite.need("openssl"), "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                   "-nodes", "-subj", f"/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.pem", *more],
                  cwd=self.tmp)
        return (self.tmp / f"{name}.pem").read_text()

    def setUp(self):
        super().setUp()
        authority = self.certificate("ca")
        self.certificate("far", "-CA", "ca.pem", "-CAkey", "ca.key", "-addext", "subjectAltName=IP:127.0.0.1")
        settings = {"tls.certificate": self.tmp / "far.pem", "tls.key": self.tmp / "far.key"}
        far = self.enterContext(nodes.Node("1GiB", settings))
        self.far = boto3.client("s3", endpoint_url=f"https://{far.endpoint()}", region_name="us-east-1",
                                aws_access_key_id=far.access_key, aws_secret_access_key=far.secret_key,
                                verify=str(self.tmp / "ca.pem"), config=Config(proxies={}))
        self.addCleanup(self.far.close)
        self.far.create_bucket(Bucket="copy", ObjectLockEnabledForBucket=True)
        self.remote = {"name": self.bucket, "url": f"https://{far.endpoint()}/copy/{self.bucket}",
                       "access_key": far.access_key, "secret_key": far.secret_key, "ca_certificate": authority}
        AdminApi(self.node).ok("POST", "/v1/remotes", self.remote)

    def test_only_the_remotes_own_ca_and_host_name_are_trusted(self):
        """The connection that the registered remote has left open must not be reused either."""
        url = self.remote["url"] + "-other"
        broken = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
        for change, error in (({"ca_certificate": ""}, "not trusted"),
                              ({"ca_certificate": self.certificate("other")}, "not trusted"),
                              ({"url": url.replace("127.0.0.1", "localhost")}, "not trusted"),
                              ({"ca_certificate": broken}, "load the CA certificates")):
            other = {**self.remote, "name": "other", "url": url, **change}
            reply = AdminApi(self.node).call("POST", "/v1/remotes", other)
            self.assertIn(error, str(reply.body), change)

    def test_rules_from_awscli_replicate_and_a_pull_returns(self):
        near, data = root_of(self.node), os.urandom(MIB)
        near.set_versioning(self.bucket)
        wanted = {**rules(self.bucket, Filter={"And": {"Prefix": "raw/"}}), "Role": ""}
        for program in suite.every("aws") or [suite.need("aws")]:
            aws, env = [program, "--endpoint-url", self.node.url, "s3api"], self.client_env()
            suite.run([*aws, "delete-bucket-replication", "--bucket", self.bucket], env=env)
            suite.run([*aws, "put-bucket-replication", "--bucket", self.bucket, "--token", "unused",
                       "--replication-configuration", json.dumps(wanted)], env=env)
            shown = suite.run([*aws, "get-bucket-replication", "--bucket", self.bucket], env=env)
            self.assertEqual(json.loads(shown.stdout)["ReplicationConfiguration"], wanted)
        near.put(self.bucket, "raw/key", data)
        tenants.answer(self.node, "replication", "status", self.bucket, "--wait")
        self.assertEqual(self.far.get_object(Bucket="copy", Key=f"{self.bucket}/raw/key")["Body"].read(), data)
        tenants.answer(self.node, "replication", "pull", "pulled", "--remote", self.bucket)
        self.assertEqual(near.get("pulled", "raw/key").body, data)


if __name__ == "__main__":
    suite.main()
