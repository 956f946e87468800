#!/usr/bin/env python3
"""Versioning, object lock and lifecycle rules."""

import base64
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import crc32c, payload, suite, tenants  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402

BYPASS = {"x-amz-bypass-governance-retention": "true"}
# A date that has passed makes a rule due at once.
EXPIRED = "<Expiration><Date>2020-01-01T00:00:00Z</Date></Expiration>"
KEEP_ONE = ("<NoncurrentVersionExpiration><NewerNoncurrentVersions>1</NewerNoncurrentVersions>"
            "</NoncurrentVersionExpiration>")


def version_of(response):
    return response.headers["x-amz-version-id"]


def retention(mode, year):
    return f"<Retention><Mode>{mode}</Mode><RetainUntilDate>{year}-01-01T00:00:00Z</RetainUntilDate></Retention>"


def rule(action, selection="", status="Enabled"):
    return f"<Rule><Status>{status}</Status><Filter>{selection}</Filter>{action}</Rule>"


class Versions(tenants.TenantTest):
    settings = {"s3.lifecycle_interval": "1s"}

    def put(self, key, body=b"content", headers=None):
        return version_of(self.owner.put(self.bucket, key, body, {**tenants.content_md5(body), **(headers or {})}))

    def read(self, key, version):
        return self.far.request("GET", self.bucket, key, [("versionId", version)])

    def remove(self, key, version, headers=None, client=None):
        return (client or self.far).request("DELETE", self.bucket, key, [("versionId", version)], headers)

    def lock_bucket(self, default=""):
        self.owner.set_versioning(self.bucket)
        self.owner.configure(self.bucket, "object-lock", "<ObjectLockConfiguration><ObjectLockEnabled>Enabled"
                             f"</ObjectLockEnabled>{default}</ObjectLockConfiguration>")

    def put_retained(self, key, mode):
        return self.put(key, headers={"x-amz-object-lock-mode": mode,
                                      "x-amz-object-lock-retain-until-date": "2090-01-01T00:00:00Z"})

    def set_rules(self, *rules):
        self.owner.configure(self.bucket, "lifecycle",
                             f"<LifecycleConfiguration>{''.join(rules)}</LifecycleConfiguration>")

    def wait_for_versions(self, expected):
        eventually(lambda: self.far.versions(self.bucket) == expected, f"the versions are {expected}", 60)

    def test_overwrites_and_deletes_keep_the_older_versions(self):
        bodies = {"null": payload.make("null", 100_000)}
        self.owner.put(self.bucket, "key", bodies["null"])
        self.far.set_versioning(self.bucket)
        for size in (10, 2 << 20):
            body = payload.make(size, size)
            bodies[self.put("key", body)] = body
        marker = version_of(self.owner.delete(self.bucket, "key"))
        self.assert_code(self.far.request("GET", self.bucket, "key"), 404, "NoSuchKey")
        self.assertEqual(list(self.far.list_keys(self.bucket)), [])
        self.assertEqual(self.far.versions(self.bucket),
                         [("key", marker, True), *[("key", version, False) for version in reversed(bodies)]])
        self.assert_code(self.far.request("DELETE", self.bucket), 409, "BucketNotEmpty")
        self.assert_code(self.remove("key", marker), 204)
        for version in reversed(bodies):
            self.assertEqual(self.owner.get(self.bucket, "key").body, bodies[version])
            self.assert_code(self.remove("key", version), 204)
            self.assert_code(self.read("key", version), 404, "NoSuchVersion")
        self.owner.ok("DELETE", self.bucket)

    def test_a_node_restarts_with_versions_in_every_group(self):
        # So many that one is in the system group, beside the records of volumes.
        buckets = [f"{self.bucket}-{number}" for number in range(100)]
        for bucket in buckets:
            self.owner.ok("PUT", bucket, headers={"x-amz-bucket-object-lock-enabled": "true"})
            self.owner.put(bucket, "key", b"content")
        self.crash()
        self.assertEqual({len(self.owner.versions(bucket)) for bucket in buckets}, {1})

    def test_a_suspended_bucket_overwrites_only_the_null_version(self):
        self.owner.set_versioning(self.bucket)
        kept = self.put("key", b"kept")
        self.owner.set_versioning(self.bucket, "Suspended")
        for body in (b"first", b"second"):
            self.far.put(self.bucket, "key", body)
        self.assertEqual(self.owner.versions(self.bucket), [("key", "null", False), ("key", kept, False)])
        self.assertEqual([self.read("key", version).body for version in ("null", kept)], [b"second", b"kept"])

    def test_a_locked_upload_needs_an_md5_or_any_checksum(self):
        body = b"content"
        crc = {"x-amz-checksum-crc32c": base64.b64encode(crc32c.crc32c(body).to_bytes(4, "big")).decode()}
        default = "<Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule>"
        for configuration, lock, shown in (("", {"x-amz-object-lock-legal-hold": "ON"}, "legal-hold"),
                                           (default, {}, "retain-until-date")):
            self.lock_bucket(configuration)
            self.assert_code(self.far.request("PUT", self.bucket, "refused", headers=lock, body=body), 400,
                             "InvalidRequest")
            for check in (tenants.content_md5(body), crc):
                self.far.put(self.bucket, "key", body, {**lock, **check})
                self.assertIn(f"x-amz-object-lock-{shown}", self.owner.head(self.bucket, "key").headers)
        self.assertEqual(list(self.owner.list_keys(self.bucket)), ["key"])

    def test_a_locked_bucket_cannot_suspend_versioning(self):
        self.lock_bucket()
        suspend = "<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>"
        self.assert_code(self.far.try_configure(self.bucket, "versioning", suspend), 409, "InvalidBucketState")

    def test_compliance_retention_can_only_be_extended(self):
        self.lock_bucket()
        version = self.put_retained("key", "COMPLIANCE")
        for client in (self.far, self.admin):
            for weaker in (retention("COMPLIANCE", 2080), retention("GOVERNANCE", 2095), "<Retention/>"):
                self.assert_code(client.try_configure(self.bucket, "retention", weaker, "key", headers=BYPASS), 403,
                                 "AccessDenied")
            self.assert_code(self.remove("key", version, BYPASS, client), 403, "AccessDenied")
        self.far.configure(self.bucket, "retention", retention("COMPLIANCE", 2095), key="key")
        self.put("key", b"newer")
        self.owner.delete(self.bucket, "key")
        self.crash()
        self.assert_code(self.remove("key", version, BYPASS), 403, "AccessDenied")
        kept = self.read("key", version)
        self.assertEqual((kept.body, kept.headers["x-amz-object-lock-retain-until-date"][:4]), (b"content", "2095"))

    def test_governance_retention_yields_to_the_bypass_header(self):
        self.lock_bucket()
        version, shorter = self.put_retained("key", "GOVERNANCE"), retention("GOVERNANCE", 2080)
        self.assert_code(self.far.try_configure(self.bucket, "retention", shorter, "key"), 403, "AccessDenied")
        self.assert_code(self.far.try_configure(self.bucket, "retention", shorter, "key", headers=BYPASS), 200)
        self.assert_code(self.remove("key", version), 403, "AccessDenied")
        self.assert_code(self.remove("key", version, BYPASS), 204)

    def test_a_legal_hold_lasts_until_it_is_lifted(self):
        self.lock_bucket()
        version = self.put("key", headers={"x-amz-object-lock-legal-hold": "ON"})
        self.assert_code(self.remove("key", version, BYPASS), 403, "AccessDenied")
        self.owner.configure(self.bucket, "legal-hold", "<LegalHold><Status>OFF</Status></LegalHold>", key="key")
        self.assert_code(self.remove("key", version), 204)

    def test_lifecycle_rules_expire_only_what_they_select(self):
        kept = ["disabled/a", "later/a", "other-tag", "small"]
        for key in (*kept, "tagged", "tmp/a"):
            tags = {"tagged": "keep=no", "other-tag": "keep=yes"}.get(key)
            self.owner.put(self.bucket, key, b"x", {"x-amz-tagging": tags} if tags else {})
        self.owner.put(self.bucket, "very-large", bytes(1001))
        self.owner.ok("POST", self.bucket, "young", query=[("uploads", "")])
        self.set_rules(rule(EXPIRED, "<Prefix>tmp/</Prefix>"), rule(EXPIRED, "<Prefix>disabled/</Prefix>", "Disabled"),
                       rule(EXPIRED, "<Tag><Key>keep</Key><Value>no</Value></Tag>"),
                       rule(EXPIRED, "<ObjectSizeGreaterThan>1000</ObjectSizeGreaterThan>"),
                       rule("<Expiration><Days>1</Days></Expiration>", "<Prefix>later/</Prefix>"),
                       rule("<AbortIncompleteMultipartUpload><DaysAfterInitiation>1</DaysAfterInitiation>"
                            "</AbortIncompleteMultipartUpload>"))
        self.wait_for_versions([(key, "null", False) for key in kept])
        self.assertIn("expiry-date=", self.far.head(self.bucket, "later/a").headers["x-amz-expiration"])
        self.assertEqual(self.far.ok("GET", self.bucket, query=[("uploads", "")]).xml.findtext("Upload/Key"), "young")

    def test_lifecycle_rules_thin_out_versions_but_spare_locked_ones(self):
        self.lock_bucket()
        locked = self.put_retained("key", "GOVERNANCE")
        newest = [self.put("key") for _ in range(4)][-2:]
        gone = self.put("sole-marker")
        self.owner.delete(self.bucket, "sole-marker")
        self.assert_code(self.remove("sole-marker", gone), 204)
        self.set_rules(rule(KEEP_ONE),
                       rule("<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>"))
        self.wait_for_versions([("key", version, False) for version in (newest[1], newest[0], locked)])


if __name__ == "__main__":
    suite.main()
