#!/usr/bin/env python3
"""Responses have the headers and members that caches, SDKs and Terraform read."""

import base64
import email.utils
import pathlib
import sys
import zlib

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import suite, tenants  # noqa: E402

WITH_CHECKSUM = {"x-amz-checksum-mode": "ENABLED"}
MINIMUM = "x-amz-transition-default-minimum-object-size"
ABORT_RULE = ("<LifecycleConfiguration><Rule><ID>tidy</ID><Status>Enabled</Status>"
              "<Filter><Prefix>tmp/</Prefix></Filter>"
              "<AbortIncompleteMultipartUpload><DaysAfterInitiation>2</DaysAfterInitiation>"
              "</AbortIncompleteMultipartUpload></Rule></LifecycleConfiguration>")


def crc32_of(data):
    return base64.b64encode(zlib.crc32(data).to_bytes(4, "big")).decode()


class Responses(tenants.TenantTest):
    device_size = "256MiB"

    def test_a_304_renews_a_cache(self):
        self.s3.set_versioning(self.bucket)
        stored = {"cache-control": "max-age=60", "expires": "Tue, 01 Jan 2030 00:00:00 GMT"}
        put = self.s3.put(self.bucket, "k", b"x", stored)
        expected = {**stored, "x-amz-version-id": put.headers["x-amz-version-id"]}
        for method in ("GET", "HEAD"):
            for query, changed in (([], {}), ([("response-cache-control", "no-cache")], {"cache-control": "no-cache"})):
                reply = self.s3.request(method, self.bucket, "k", query, {"if-none-match": put.headers["etag"]})
                self.assertEqual(reply.status, 304)
                self.assertEqual({name: reply.headers.get(name) for name in expected}, {**expected, **changed})
        reply = self.s3.swift()("GET", f"/{self.bucket}/k", {"if-none-match": put.etag})
        self.assertEqual((reply.status, {name: reply.headers.get(name) for name in stored}), (304, stored))

    def test_the_end_of_an_empty_object_is_all_of_it(self):
        self.s3.put(self.bucket, "k", b"")
        tail = {"range": "bytes=-512"}
        for reply in (self.s3.get(self.bucket, "k", tail), self.s3.swift()("GET", f"/{self.bucket}/k", tail)):
            self.assertEqual((reply.status, reply.body, reply.headers.get("content-range")), (200, b"", None))

    def checksum_of(self, method, query=(), **headers):
        reply = self.s3.ok(method, self.bucket, "k", query=query, headers={**WITH_CHECKSUM, **headers})
        return reply.headers.get("x-amz-checksum-crc32"), reply.headers.get("x-amz-checksum-type")

    def test_a_part_comes_with_its_own_checksum(self):
        parts = [bytes(5 << 20), b"tail"]
        for kind in ("COMPOSITE", "FULL_OBJECT"):
            self.s3.multipart(self.bucket, "k", parts,
                              {"x-amz-checksum-algorithm": "CRC32", "x-amz-checksum-type": kind})
            for method in ("GET", "HEAD"):
                for number, part in enumerate(parts, 1):
                    self.assertEqual(self.checksum_of(method, [("partNumber", str(number))]), (crc32_of(part), kind))

    def test_only_a_selection_of_all_bytes_has_the_object_s_checksum(self):
        self.s3.put(self.bucket, "k", b"whole", {"x-amz-checksum-crc32": crc32_of(b"whole")})
        whole = (crc32_of(b"whole"), "FULL_OBJECT")
        self.assertEqual(self.checksum_of("GET", [("partNumber", "1")]), whole)
        self.assertEqual(self.checksum_of("GET", range="bytes=0-99"), whole)
        self.assertEqual(self.checksum_of("GET", range="bytes=0-3"), (None, None))

    def test_lifecycle_reads_back_with_its_minimum_size(self):
        for sent, expected in ((None, "all_storage_classes_128K"), ("varies_by_storage_class",) * 2,
                               ("all_storage_classes_128K",) * 2):
            put = self.s3.configure(self.bucket, "lifecycle", ABORT_RULE, headers={MINIMUM: sent} if sent else {})
            got = self.far.ok("GET", self.bucket, query=[("lifecycle", "")])
            self.assertEqual((put.headers.get(MINIMUM), got.headers.get(MINIMUM)), (expected, expected))
        self.assert_code(self.s3.try_configure(self.bucket, "lifecycle", ABORT_RULE, headers={MINIMUM: "1M"}), 400)

    def test_an_upload_tells_when_it_is_aborted_and_its_checksum(self):
        self.s3.configure(self.bucket, "lifecycle", ABORT_RULE)
        made = self.s3.ok("POST", self.bucket, "tmp/k", query=[("uploads", "")],
                          headers={"x-amz-checksum-algorithm": "SHA1"})
        parts = self.s3.ok("GET", self.bucket, "tmp/k", query=[("uploadId", made.xml.findtext("UploadId"))])
        for reply in (made, parts):
            due, now = (email.utils.parsedate_to_datetime(reply.headers[name]) for name in ("x-amz-abort-date", "date"))
            self.assertEqual((reply.headers["x-amz-abort-rule-id"], due.hour), ("tidy", 0))
            self.assertAlmostEqual((due - now).total_seconds() / 86400, 2.5, delta=0.6)
        listed = self.s3.ok("GET", self.bucket, query=[("uploads", "")]).xml.find("Upload")
        self.assertEqual((listed.findtext("ChecksumAlgorithm"), listed.findtext("ChecksumType")), ("SHA1", "COMPOSITE"))
        self.assertNotIn("x-amz-abort-date", self.s3.ok("POST", self.bucket, "kept", query=[("uploads", "")]).headers)

    def test_buckets_are_listed_by_region(self):
        for region, expected in (("us-east-1", ["us-east-1"]), ("eu-west-1", [])):
            page = self.s3.ok("GET", query=[("bucket-region", region), ("prefix", self.bucket)]).xml
            self.assertEqual([bucket.findtext("BucketRegion") for bucket in page.iter("Bucket")], expected)

    def test_a_bucket_is_created_with_its_tags(self):
        document = "<CreateBucketConfiguration><Tags>{}</Tags></CreateBucketConfiguration>"
        tag = "<Tag><Key>team</Key><Value>web</Value></Tag>"
        self.assert_code(self.s3.request("PUT", "tagged", body=document.format(tag * 2).encode()), 400, "InvalidTag")
        self.s3.ok("PUT", "tagged", body=document.format(tag).encode())
        shown = self.far.ok("GET", "tagged", query=[("tagging", "")]).xml
        self.assertEqual([(each.findtext("Key"), each.findtext("Value")) for each in shown.iter("Tag")],
                         [("team", "web")])


if __name__ == "__main__":
    suite.main()
