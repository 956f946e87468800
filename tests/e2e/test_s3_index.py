#!/usr/bin/env python3
"""A bucket's pool, and an index that splits while S3 and Swift clients use it."""

import concurrent.futures
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import payload, suite, tenants  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402

RANGE_OBJECTS = 32


def location(constraint):
    return (f"<CreateBucketConfiguration><LocationConstraint>{constraint}</LocationConstraint>"
            "</CreateBucketConfiguration>").encode()


def body_of(key):
    return payload.make(key, 40_000 if key.endswith("7") else 100)


class Index(tenants.TenantTest):
    settings = {"s3.index_range_objects": RANGE_OBJECTS, "s3.lifecycle_interval": "200ms"}

    def show(self):
        return tenants.answer(self.node, "bucket", "show", self.bucket)

    def create_all(self, keys):
        """Returns those that this client has created."""
        client, created = self.owner.at(self.node), []
        self.addCleanup(client.drop)
        for key in keys:
            status = client.request("PUT", self.bucket, key, headers={"if-none-match": "*"}, body=body_of(key)).status
            self.assertIn(status, (200, 412))
            self.assertEqual(client.get(self.bucket, key).body, body_of(key))
            created += [key] if status == 200 else []
        return created

    def race_for(self, keys):
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            first, second = pool.map(self.create_all, (keys, keys))
        self.assertEqual(sorted(first + second), sorted(keys))

    def test_an_index_splits_under_load_and_through_a_crash(self):
        keys = [f"{i * 7 % 5}/{i:03}" for i in range(300)]
        upload = self.owner.ok("POST", self.bucket, "z", query=[("uploads", "")]).xml.findtext("UploadId")
        part = self.owner.put(self.bucket, "z", body_of("z"), query=[("partNumber", "1"), ("uploadId", upload)])
        self.race_for(keys[:150])
        eventually(lambda: self.show()["index_ranges"] > 1, "the index has begun to split")
        self.crash()
        self.race_for(keys[150:])
        self.owner.complete(self.bucket, "z", upload, [(1, part.etag)])
        keys = sorted([*keys, "z"])
        eventually(lambda: self.show()["index_ranges"] >= len(keys) / RANGE_OBJECTS, "no range is too large")

        self.assertEqual(list(self.far.list_keys(self.bucket, max_keys=45)), keys)
        folders = self.far.list_page(self.bucket, delimiter="/").iterfind("CommonPrefixes/Prefix")
        self.assertEqual([folder.text for folder in folders], ["0/", "1/", "2/", "3/", "4/"])
        backwards = self.far.swift()("GET", f"/{self.bucket}?reverse=true")
        self.assertEqual(backwards.body.decode().split(), keys[::-1])
        self.assertEqual(backwards.headers["x-container-object-count"], str(len(keys)))
        self.assertRegex(self.node.cli("bucket", "show", self.bucket).stdout, r"index +\d+ key ranges")
        self.assertEqual(tenants.answer(self.node, "check", "lost")["lost"], 0)

        for key in keys:
            self.assertEqual(self.far.get(self.bucket, key).body, body_of(key))
            self.far.delete(self.bucket, key)
        self.far.ok("DELETE", self.bucket)

    def test_a_bucket_names_its_pool(self):
        self.assertEqual(self.show()["pool"], "default")
        self.owner.ok("PUT", "by-location", body=location("eu-west-1:default"))
        tenants.answer(self.node, "bucket", "create", "by-option", "--pool", "default")
        listed = tenants.answer(self.node, "bucket", "list")["buckets"]
        self.assertEqual({bucket["pool"] for bucket in listed}, {"default"})
        swift = self.owner.swift()
        self.assertEqual(swift("PUT", "/by-policy", {"x-storage-policy": "Default"}).status, 201)
        self.assertEqual(swift("HEAD", "/by-policy").headers["x-storage-policy"], "default")

        refused = self.owner.request("PUT", "nowhere", body=location(":gold"))
        self.assertEqual((refused.status, refused.code), (400, "InvalidLocationConstraint"))
        self.assertIn("no pool 'gold'; choose one of: default",
                      self.node.cli("bucket", "create", "nowhere", "--pool", "gold").stderr)


if __name__ == "__main__":
    suite.main()
