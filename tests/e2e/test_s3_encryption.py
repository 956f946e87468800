#!/usr/bin/env python3
"""SSE-C, SSE-S3 and SSE-KMS: clients get their bytes back, and no file of a node has them."""

import base64
import hashlib
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import payload, sparse, suite, tenants  # noqa: E402
from cairntest.shape import SHAPE  # noqa: E402

MIB = 1 << 20
SSE = "x-amz-server-side-encryption"
KEY_ID = f"{SSE}-aws-kms-key-id"
ARCHIVE_ARN = "arn:aws:kms:us-east-1:111122223333:key/archive"
CUSTOMER_KEY = payload.make("customer", 32)


def customer_headers(key, stem=SSE):
    return {f"{stem}-customer-algorithm": "AES256", f"{stem}-customer-key": base64.b64encode(key).decode(),
            f"{stem}-customer-key-md5": base64.b64encode(hashlib.md5(key).digest()).decode()}


CUSTOMER = customer_headers(CUSTOMER_KEY)
# For each mode: the headers that create an object, and those of every other request for it.
MODES = {"customer": (CUSTOMER, CUSTOMER), "managed": ({SSE: "AES256"}, {}),
         "named": ({SSE: "aws:kms", f"{SSE}-aws-kms-key-id": "archive"}, {})}


class Encryption(tenants.TenantTest):
    device_size = "512MiB"

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        tenants.answer(cls.node, "kms", "create", "archive")

    def test_a_customers_key_needs_tls_up_to_the_proxy(self):
        plain, secure = ({**CUSTOMER, "x-forwarded-proto": scheme} for scheme in ("http", "https"))
        self.owner.put(self.bucket, "k", b"data", secure)
        source = {"x-amz-copy-source": f"{self.bucket}/k", "x-forwarded-proto": "http",
                  **customer_headers(CUSTOMER_KEY, "x-amz-copy-source-server-side-encryption")}
        for method, headers in (("GET", plain), ("PUT", plain), ("PUT", source)):
            self.assert_code(self.owner.request(method, self.bucket, "k", headers=headers), 400, "InvalidRequest")

    def upload_parts(self, key, parts, creating, using):
        upload = self.owner.ok("POST", self.bucket, key, query=[("uploads", "")], headers=creating)
        upload_id = upload.xml.findtext("UploadId")
        etags = [self.far.put(self.bucket, key, part, using, query=[("partNumber", str(n)), ("uploadId", upload_id)])
                 .etag for n, part in enumerate(parts, 1)]
        self.owner.complete(self.bucket, key, upload_id, list(enumerate(etags, 1)))

    def assert_readable(self, key, body, using, borders=()):
        self.assertEqual(self.far.get(self.bucket, key, using).body, body, key)
        for border in (1, 16, 4096, 65536, MIB, len(body) - 1, *borders):
            for first, last in ((border - 1, border), (border, border), (border - 1, border + 70_000)):
                if 0 <= first < len(body):
                    got = self.far.get(self.bucket, key, {**using, "range": f"bytes={first}-{last}"})
                    self.assertEqual(got.body, body[first:last + 1], (key, first, last))

    def found_in_files(self, needles):
        files = [path for node in self.nodes for path in node.folder.rglob("*") if path.is_file()]
        for disks in (node.counting_disks for node in self.nodes if node.counting_disks):
            # They report no holes, so they are read in full.
            disks.set_timing(False)
            self.addCleanup(disks.set_timing, SHAPE.slow)
            files += disks.paths
        found = set()
        for path in files:
            try:
                for _, extent in sparse.written_parts(path, 64):
                    found |= {name for name, needle in needles.items() if needle in extent}
            except FileNotFoundError:  # The metadata store has replaced it.
                continue
        return found

    def test_objects_of_every_size_are_read_whole_and_by_range(self):
        for mode, (creating, using) in MODES.items():
            for size in (0, 1, 4096, 65536, 65537, MIB + 17):
                body, key = payload.make(size, size), f"{mode}-{size}"
                self.owner.put(self.bucket, key, body, {**creating, **tenants.content_md5(body)})
                self.assert_readable(key, body, using)
                shown = self.far.head(self.bucket, key, headers=using).headers
                self.assertEqual(int(shown["content-length"]), size)
                for name in creating.keys() - {f"{SSE}-customer-key"}:
                    self.assertEqual(shown[name], creating[name])

    def test_ranges_cross_the_parts_of_an_upload(self):
        parts = [payload.make("first", 5 * MIB + 3), payload.make("last", 100_001)]
        for mode, (creating, using) in MODES.items():
            self.upload_parts(mode, parts, creating, using)
            self.assert_readable(mode, b"".join(parts), using, [len(parts[0])])
            self.assertEqual(self.far.get(self.bucket, mode, using, query=[("partNumber", "2")]).body, parts[1])

    def test_a_customers_object_needs_the_customers_key(self):
        self.owner.put(self.bucket, "key", b"secret", CUSTOMER)
        for headers in ({}, customer_headers(bytes(32)), {**CUSTOMER, f"{SSE}-customer-key-md5": "AAAA"}):
            self.assert_code(self.far.request("GET", self.bucket, "key", headers=headers), 400, "InvalidArgument")
        copy = {"x-amz-copy-source": f"/{self.bucket}/key"}
        self.assert_code(self.far.request("PUT", self.bucket, "copy", headers=copy), 400, "InvalidArgument")
        self.assertEqual(list(self.owner.list_keys(self.bucket)), ["key"])

    def test_a_copy_is_encrypted_as_its_request_says(self):
        body = payload.make("copied", 200_000)
        self.owner.put(self.bucket, "customer", body, CUSTOMER)
        self.far.copy(self.bucket, "named", self.bucket, "customer", {
            **customer_headers(CUSTOMER_KEY, "x-amz-copy-source-server-side-encryption"), **MODES["named"][0]})
        self.far.copy(self.bucket, "plain", self.bucket, "named")
        for key, mode in (("named", "aws:kms"), ("plain", None)):
            got = self.owner.get(self.bucket, key)
            self.assertEqual((got.body, got.headers[SSE]), (body, mode))

    def test_an_unknown_key_name_stores_nothing(self):
        headers = {SSE: "aws:kms", f"{SSE}-aws-kms-key-id": "unknown"}
        self.assert_code(self.owner.request("PUT", self.bucket, "key", headers=headers, body=b"secret"), 400,
                         "KMS.NotFoundException")
        self.assertEqual(list(self.owner.list_keys(self.bucket)), [])

    def test_no_file_has_the_plaintext_and_a_crash_loses_no_key(self):
        bodies = {f"{mode}-{size}": payload.make(f"{mode} {size}", size)
                  for mode in ("plain", "default", *MODES) for size in (100, 300_000)}
        for key, body in bodies.items():
            if key == "default-100":
                self.owner.configure(self.bucket, "encryption", (
                    "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256"
                    "</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"))
            self.far.put(self.bucket, key, body, MODES.get(key.split("-")[0], [{}])[0])
        bodies["customer-parts"] = payload.make("parts", 300_000)
        self.upload_parts("customer-parts", [bodies["customer-parts"]], CUSTOMER, CUSTOMER)
        self.crash()
        for key, body in bodies.items():
            self.assertEqual(self.owner.get(self.bucket, key, CUSTOMER if "customer" in key else {}).body, body, key)
        needles = {key: body[20:52] for key, body in bodies.items()}
        needles.update({"the key": CUSTOMER_KEY, "the key's header": base64.b64encode(CUSTOMER_KEY)})
        # The plain objects show that the search can find something.
        self.assertEqual(self.found_in_files(needles), {"plain-100", "plain-300000"})

    def test_a_bucket_can_block_customer_keys_for_writes(self):
        self.owner.put(self.bucket, "old", b"old", CUSTOMER)
        for blocked, status in (("SSE-C", 403), ("NONE", 200)):
            self.owner.configure(self.bucket, "encryption", (
                "<ServerSideEncryptionConfiguration><Rule><BucketKeyEnabled>true</BucketKeyEnabled>"
                f"<BlockedEncryptionTypes><EncryptionType>{blocked}</EncryptionType></BlockedEncryptionTypes>"
                "</Rule></ServerSideEncryptionConfiguration>"))
            shown = self.far.ok("GET", self.bucket, query=[("encryption", "")]).xml
            self.assertEqual((shown.findtext(".//EncryptionType"), shown.findtext(".//BucketKeyEnabled")),
                             (blocked, "true"))
            self.assert_code(self.far.request("PUT", self.bucket, "new", headers=CUSTOMER), status)
            self.assert_code(self.far.request("POST", self.bucket, "new", [("uploads", "")], CUSTOMER), status)
            self.assertEqual(self.far.get(self.bucket, "old", CUSTOMER).body, b"old")

    def deny_writes(self, header, value, **more):
        self.owner.configure(self.bucket, "policy", tenants.policy(tenants.statement(
            "Deny", "s3:PutObject", f"{self.bucket}/*", "*",
            Condition={"StringNotEquals": {f"s3:{header}": value}, **more})))

    def test_parts_are_judged_by_the_headers_that_created_their_upload(self):
        for header, value, more in ((KEY_ID, ARCHIVE_ARN, {SSE: "aws:kms"}), ("x-amz-storage-class", "STANDARD", {}),
                                    ("x-amz-grant-read", "id=admin", {})):
            with self.subTest(header):
                self.deny_writes(header, value)
                self.assert_code(self.owner.request("POST", self.bucket, "k", [("uploads", "")]), 403)
                self.far.multipart(self.bucket, "k", [b"part"], {header: value, **more})
                self.assertEqual(self.owner.get(self.bucket, "k").body, b"part")

    def test_a_completion_can_be_repeated_under_a_policy_that_names_the_key(self):
        self.deny_writes(KEY_ID, ARCHIVE_ARN)
        upload = self.owner.ok("POST", self.bucket, "k", query=[("uploads", "")],
                               headers={SSE: "aws:kms", KEY_ID: ARCHIVE_ARN}).xml.findtext("UploadId")
        part = self.owner.ok("PUT", self.bucket, "k", query=[("partNumber", "1"), ("uploadId", upload)], body=b"part")
        first, again = (self.owner.complete(self.bucket, "k", upload, [(1, part.etag)]) for _ in range(2))
        self.assertEqual(again.body, first.body)

    def test_a_policy_that_begins_during_an_upload_applies_to_its_parts(self):
        upload = self.owner.ok("POST", self.bucket, "k", query=[("uploads", "")]).xml.findtext("UploadId")
        self.deny_writes(KEY_ID, ARCHIVE_ARN)
        self.assert_code(self.owner.request("PUT", self.bucket, "k", [("partNumber", "1"), ("uploadId", upload)]), 403)

    def test_a_default_key_is_shown_as_it_was_named_and_passes_its_policy(self):
        self.owner.configure(self.bucket, "encryption", (
            "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>aws:kms"
            f"</SSEAlgorithm><KMSMasterKeyID>{ARCHIVE_ARN}</KMSMasterKeyID></ApplyServerSideEncryptionByDefault>"
            "</Rule></ServerSideEncryptionConfiguration>"))
        shown = self.far.ok("GET", self.bucket, query=[("encryption", "")]).xml
        self.assertEqual(shown.findtext(".//KMSMasterKeyID"), ARCHIVE_ARN)
        self.deny_writes(KEY_ID, "archive", Null={f"s3:{KEY_ID}": "false"})
        self.assertEqual(self.far.multipart(self.bucket, "k", [b"part"]).headers[KEY_ID], ARCHIVE_ARN)
        self.assertEqual(self.far.head(self.bucket, "k").headers[KEY_ID], ARCHIVE_ARN)


if __name__ == "__main__":
    suite.main()
