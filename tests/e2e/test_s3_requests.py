#!/usr/bin/env python3
"""No part of an S3 request is ignored, and the details that clients rely on are as in AWS."""

import base64
import datetime
import email.utils
import hmac
import pathlib
import sys
import urllib.parse
import zlib

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import raw, s3, suite  # noqa: E402


def crc32_of(data):
    return base64.b64encode(zlib.crc32(data).to_bytes(4, "big")).decode()


class Requests(suite.NodeTest):
    device_size = "512MiB"

    def follow_link(self, method, key, query, body=b"", **headers):
        link = self.s3.presigned(method, self.bucket, key, query, headers=headers)
        return self.s3.send(method, link, {"host": self.s3.netloc, "content-length": str(len(body)), **headers}, body)

    def test_an_empty_expectation_is_none(self):
        self.s3.put(self.bucket, "k", b"x", {"expect": ""})
        self.assertEqual(self.s3.get(self.bucket, "k").body, b"x")

    def test_content_encodings_keep_their_spelling(self):
        self.s3.put(self.bucket, "k", b"x", {"content-encoding": "deflate, gzip"})
        self.assertEqual(self.s3.head(self.bucket, "k").headers["content-encoding"], "deflate, gzip")

    def test_a_missing_upload_is_told_before_a_malformed_etag(self):
        upload = self.s3.ok("POST", self.bucket, "k", query=[("uploads", "")]).xml.findtext("UploadId")
        self.s3.ok("PUT", self.bucket, "k", query=[("partNumber", "1"), ("uploadId", upload)], body=b"x")
        for named, status, code in (("unknown", 404, "NoSuchUpload"), (upload, 400, "InvalidPart")):
            reply = self.s3.request("POST", self.bucket, "k", [("uploadId", named)], body=s3.complete_xml([(1, "12")]))
            self.assert_code(reply, status, code)

    def test_a_write_can_exclude_etags(self):
        etag = self.s3.put(self.bucket, "k", b"first", {"if-none-match": '"any"'}).headers["etag"]
        self.assert_code(self.s3.request("PUT", self.bucket, "k", headers={"if-none-match": f'"other", {etag}'}), 412)
        self.assertEqual(self.s3.get(self.bucket, "k").body, b"first")
        self.s3.put(self.bucket, "k", b"second", {"if-none-match": '"other"'})
        self.assertEqual(self.s3.get(self.bucket, "k").body, b"second")

    def test_a_delete_can_depend_on_size_and_time(self):
        def delete(size, time):
            return self.s3.request("DELETE", self.bucket, "k",
                                   headers={"x-amz-if-match-size": size, "x-amz-if-match-last-modified-time": time})

        self.s3.ok("PUT", self.bucket, query=[("versioning", "")],
                   body=b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
        long_ago = "Sat, 01 Jan 2000 00:00:00 GMT"
        absent = delete("4", long_ago)
        self.assertEqual((absent.status, absent.headers.get("x-amz-delete-marker")), (204, None))
        self.s3.put(self.bucket, "k", b"four")
        modified = self.s3.head(self.bucket, "k").headers["last-modified"]
        wrong = (("5", modified), ("4", long_ago), ("-4", modified), ("4", "now"))
        self.assertEqual([delete(*each).status for each in wrong], [412, 412, 400, 400])
        self.assert_code(self.s3.request("PUT", self.bucket, "k", headers={"x-amz-if-match-size": "4"}), 501)
        self.assertEqual(self.s3.get(self.bucket, "k").body, b"four")
        self.assertEqual(delete("4", modified).headers["x-amz-delete-marker"], "true")
        self.assert_code(delete("4", modified), 412)

    def test_a_change_with_an_unknown_part_leaves_the_object_alone(self):
        self.s3.put(self.bucket, "k", b"kept")
        self.s3.put(self.bucket, "other", b"other")
        for method in ("PUT", "DELETE"):
            for query in ([("annotation", ""), ("annotationName", "n")], [("anythingUnknown", "")]):
                self.assert_code(self.s3.request(method, self.bucket, "k", query, body=b"new"), 501, "NotImplemented")
            condition = {"if-unmodified-since": "Sat, 01 Jan 2000 00:00:00 GMT"}
            self.assert_code(self.s3.request(method, self.bucket, "k", headers=condition), 501, "NotImplemented")
        copy = {"x-amz-copy-source": f"{self.bucket}/other"}
        for headers, body in (({"content-range": "bytes 0-2/4"}, b"new"), (copy, b"new"),
                              ({**copy, "x-amz-copy-source-range": "bytes=0-1"}, b"")):
            self.assert_code(self.s3.request("PUT", self.bucket, "k", headers=headers, body=body), 400)
        self.assert_code(self.follow_link("PUT", "k", [("x-amz-mfa", "device 123456")], b"new"), 501)
        self.assertEqual(self.s3.get(self.bucket, "k").body, b"kept")
        self.s3.put(self.bucket, "k", b"new", query=[("x-id", "PutObject"), ("x-customer", "7")])
        self.assertEqual(self.s3.get(self.bucket, "k").body, b"new")

    def test_signed_parameters_count_as_headers(self):
        self.assert_code(self.follow_link("PUT", "k", [("X-Amz-Meta-Colour", "light green")], b"body"), 200)
        self.assertEqual(self.s3.head(self.bucket, "k").headers["x-amz-meta-colour"], "light green")
        self.assert_code(self.follow_link("PUT", "copy", [("x-amz-copy-source", f"{self.bucket}/k")]), 200)
        self.assertEqual(self.s3.get(self.bucket, "copy").body, b"body")
        for parameter in (("x-amz-meta-a", "1\r\nSet-Cookie: a"), ("x-amz-meta-a\r\nb", "1")):
            self.assert_code(self.follow_link("PUT", "bad", [parameter]), 400, "InvalidArgument")
        self.assert_code(self.follow_link("PUT", "bad", [("x-amz-meta-a", "1")], **{"x-amz-meta-a": "2"}), 400)

    def test_standard_headers_in_a_signed_query(self):
        query = [("Content-Type", "image/png"), ("Cache-Control", "no-cache")]
        self.assert_code(self.follow_link("PUT", "k", query, b"body"), 200)
        headers = self.s3.head(self.bucket, "k").headers
        self.assertEqual((headers["content-type"], headers["cache-control"]), ("image/png", "no-cache"))
        self.assert_code(self.follow_link("PUT", "k", [("Content-MD5", "A" * 22 + "==")], b"body"), 400, "BadDigest")

    def test_a_presigned_checksum_is_checked_unless_it_is_that_of_no_body(self):
        def upload(checked):
            query = [("x-amz-checksum-crc32", crc32_of(checked)), ("x-amz-sdk-checksum-algorithm", "CRC32")]
            return self.follow_link("PUT", "k", query, b"body")
        self.assert_code(upload(b""), 200)
        self.assert_code(upload(b"body"), 200)
        self.assert_code(upload(b"other"), 400, "BadDigest")

    def test_a_plus_in_a_copy_source_is_a_space(self):
        for key in ("a b", "a+b"):
            self.s3.put(self.bucket, key, key.encode())
        for source, body in (("a+b", b"a b"), ("a%20b", b"a b"), ("a%2Bb", b"a+b")):
            self.s3.put(self.bucket, "copy", headers={"x-amz-copy-source": f"{self.bucket}/{source}"})
            self.assertEqual(self.s3.get(self.bucket, "copy").body, body)

    def test_an_empty_body_gets_its_100_continue(self):
        with raw.Connection(self.node.address) as connection:
            for path, status in ((f"/{self.bucket}/k", 200), ("/no-such-bucket/k", 404), (f"/{self.bucket}/l", 200)):
                headers = {"host": self.s3.netloc, "content-length": "0", "expect": "100-continue"}
                signed = self.s3.signer.headers("PUT", path, (), headers, s3.EMPTY_SHA256)
                connection.send(raw.head("PUT", path, signed))
                self.assertEqual(connection.status_line(), b"HTTP/1.1 100 Continue")
                self.assertEqual(connection.response().status, status)

    def test_listings_and_headers_agree_on_the_time(self):
        self.s3.put(self.bucket, "k", b"body")
        copied = self.s3.copy(self.bucket, "copy", self.bucket, "k").xml.findtext("LastModified")
        listed = self.s3.list_page(self.bucket).findtext("Contents/LastModified")
        header = email.utils.parsedate_to_datetime(self.s3.head(self.bucket, "copy").headers["last-modified"])
        self.assertEqual({datetime.datetime.fromisoformat(text) for text in (copied, listed)}, {header})

    def test_signature_version_2_is_verified_and_cannot_be_replayed(self):
        self.s3.put(self.bucket, "k", b"kept")
        date = email.utils.formatdate(usegmt=True)

        def sign(text):
            return base64.b64encode(hmac.digest(self.node.secret_key.encode(), text.encode(), "sha1")).decode()
        signature = urllib.parse.quote(sign(f"GET\n\n\n4000000000\n/{self.bucket}/k"), safe="")
        link = f"/{self.bucket}/k?AWSAccessKeyId={self.node.access_key}&Signature={signature}&Expires=400000000"
        self.assertEqual(self.s3.send("GET", link + "0", {"host": self.s3.netloc}).body, b"kept")
        self.assert_code(self.s3.send("GET", link + "1", {"host": self.s3.netloc}), 403, "SignatureDoesNotMatch")
        signature = sign(f"GET\n\n\n\nx-amz-date:{date}\n/{self.bucket}/k")
        headers = {"host": self.s3.netloc, "authorization": f"AWS {self.node.access_key}:{signature}"}
        self.assertEqual(self.s3.send("GET", f"/{self.bucket}/k", {**headers, "x-amz-date": date}).body, b"kept")
        moved = f"/{self.bucket}/k?x-amz-date={urllib.parse.quote(date)}"
        self.assert_code(self.s3.send("GET", moved, {**headers, "date": date}), 400, "InvalidArgument")


if __name__ == "__main__":
    suite.main()
