#!/usr/bin/env python3
"""What the guides prescribe in their prose, and optional parameters that common clients send."""

import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import suite, tenants  # noqa: E402

SSE = "x-amz-server-side-encryption"
KEY_ID = f"{SSE}-aws-kms-key-id"


class Recipes(tenants.TenantTest):
    def copy_onto_itself(self, headers=None, version=None):
        source = f"{self.bucket}/k" + (f"?versionId={version}" if version else "")
        return self.owner.request("PUT", self.bucket, "k", headers={"x-amz-copy-source": source, **(headers or {})})

    def encrypt_by_default(self, rule):
        self.owner.configure(self.bucket, "encryption", (
            f"<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>{rule}"
            "</ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"))

    def test_a_copy_onto_itself_encrypts_an_object_or_changes_its_key(self):
        self.owner.put(self.bucket, "k", b"x", {"x-amz-meta-a": "b"})
        self.assertEqual(self.copy_onto_itself().code, "InvalidRequest")
        self.encrypt_by_default("<SSEAlgorithm>AES256</SSEAlgorithm>")
        self.assertEqual(self.copy_onto_itself().headers[SSE], "AES256")
        tenants.answer(self.node, "kms", "create", "next")
        self.copy_onto_itself({SSE: "aws:kms", KEY_ID: "next"})
        read = self.owner.get(self.bucket, "k")
        self.assertEqual((read.body, read.headers[KEY_ID], read.headers["x-amz-meta-a"]), (b"x", "next", "b"))

    def test_kms_without_a_key_id_uses_the_buckets_key_or_the_default_one(self):
        self.assertIn(b"default", self.owner.request("PUT", self.bucket, "k", headers={SSE: "aws:kms"}).body)
        for name in ("default", "own"):
            tenants.answer(self.node, "kms", "create", name)
        self.assertEqual(self.owner.put(self.bucket, "k", b"x", {SSE: "aws:kms"}).headers[KEY_ID], "default")
        self.encrypt_by_default("<SSEAlgorithm>aws:kms</SSEAlgorithm><KMSMasterKeyID>own</KMSMasterKeyID>")
        self.assertEqual(self.owner.put(self.bucket, "k", b"x", {SSE: "aws:kms"}).headers[KEY_ID], "own")

    def test_a_delete_is_undone_and_old_versions_are_restored(self):
        self.owner.put(self.bucket, "k", b"first")
        self.owner.set_versioning(self.bucket)
        second = self.owner.put(self.bucket, "k", b"second").headers["x-amz-version-id"]
        marker = self.owner.delete(self.bucket, "k").headers["x-amz-version-id"]
        self.owner.ok("DELETE", self.bucket, "k", [("versionId", marker)])
        self.assertEqual(self.owner.get(self.bucket, "k").body, b"second")
        for version, content in (("null", b"first"), (second, b"second")):
            self.copy_onto_itself(version=version)
            self.assertEqual(self.owner.get(self.bucket, "k").body, content)

    def test_a_session_takes_labels_but_no_restriction_that_it_would_ignore(self):
        labels = {"ExternalId": "warehouse", "SourceIdentity": "me", "Tags.member.1.Key": "a",
                  "Tags.member.1.Value": "b", "TransitiveTagKeys.member.1": "a", "PolicyArns": ""}
        self.owner.session(**labels).put(self.bucket, "k")
        for name in ("PolicyArns.member.1.arn", "SerialNumber"):
            self.assertEqual(self.owner.assume_role(**{name: "x"}).status, 501)

    def test_parts_and_completions_may_repeat_the_uploads_headers(self):
        self.owner.ok("PUT", "locked", headers={"x-amz-bucket-object-lock-enabled": "true"})
        headers = {"x-amz-acl": "public-read", "x-amz-tagging": "a=b", "x-amz-object-lock-mode": "GOVERNANCE",
                   "x-amz-object-lock-retain-until-date": "2100-01-01T00:00:00Z"}
        upload = self.owner.ok("POST", "locked", "k", [("uploads", "")], headers).xml.findtext("UploadId")

        def part(changed):
            return self.owner.request("PUT", "locked", "k", [("partNumber", "1"), ("uploadId", upload)],
                                      {**headers, **changed, **tenants.content_md5(b"x")}, b"x")
        for name, value in zip(headers, ("public-read-write", "a=c", "COMPLIANCE", "2101-01-01T00:00:00Z")):
            self.assertEqual(part({name: value}).status, 501, name)
        self.owner.put(self.bucket, "source", b"x")
        for tags, status in (("a=b", 200), ("a=c", 501)):
            copy = self.owner.request("PUT", "locked", "k", [("partNumber", "2"), ("uploadId", upload)],
                                      {**headers, "x-amz-tagging": tags, "x-amz-copy-source": f"{self.bucket}/source"})
            self.assertEqual(copy.status, status)
        self.owner.complete("locked", "k", upload, [(1, part({}).etag)], headers)
        self.assertEqual(self.anonymous.get("locked", "k").body, b"x")

    def test_a_presigned_upload_may_have_more_headers_in_its_query(self):
        query = [("Content-Disposition", "inline"), ("Content-Language", "de"), ("response-content-type", "a/b")]
        self.assertEqual(self.owner.unsigned("PUT", self.owner.presigned("PUT", self.bucket, "k", query)).status, 200)
        headers = self.owner.head(self.bucket, "k").headers
        self.assertEqual((headers["content-disposition"], headers["content-language"]), ("inline", "de"))


if __name__ == "__main__":
    suite.main()
