#!/usr/bin/env python3
"""What Swift clients rely on to store large objects: /info tells the truth, and ETags follow Swift's rules."""

import hashlib
import hmac
import io
import json
import pathlib
import sys
import tarfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import suite, tenants  # noqa: E402

FAR_FUTURE = 4_000_000_000


def md5(text):
    return hashlib.md5(text.encode()).hexdigest()


def etag_of_segments(contents):
    return md5("".join(map(md5, contents)))


class Capabilities(tenants.TenantTest):
    def setUp(self):
        super().setUp()
        self.swift = self.far.swift()
        self.info = json.loads(self.anonymous.unsigned("GET", "/info").body)

    def send(self, status, method, path="", headers=None, body=b""):
        """`path` is in the test's container."""
        response = self.swift(method, f"/{self.bucket}{path}", headers, body)
        self.assertEqual(response.status, status, f"{method} {path}: {response}")
        return response

    def put_segments(self, contents):
        for number, content in enumerate(contents, 1):
            self.send(201, "PUT", f"/x/{number:04}", body=content.encode())

    def put_manifest(self, status, numbers, headers=None):
        manifest = json.dumps([{"path": f"/{self.bucket}/x/{number:04}"} for number in numbers])
        return self.send(status, "PUT", "/static?multipart-manifest=put", headers, manifest.encode())

    # -- One use of each feature that /info may name.

    def use_swift(self, limits):
        for extra, status in ((0, 201), (1, 400)):
            self.send(status, "PUT", "/" + "n" * (limits["max_object_name_length"] + extra))
            self.send(status, "PUT", "/meta", {"x-object-meta-a": "v" * (limits["max_meta_value_length"] + extra)})
            self.send(status, "PUT", "/meta", {f"x-object-meta-{n}": "v"
                                               for n in range(limits["max_meta_count"] + extra)})
        self.send(200, "GET", f"?limit={limits['container_listing_limit']}")
        self.send(412, "GET", f"?limit={limits['container_listing_limit'] + 1}")

    def use_slo(self, limits):
        self.put_segments(["a" * limits["min_segment_size"]])
        self.put_manifest(201, [1] * limits["max_manifest_segments"])
        self.put_manifest(413, [1] * (limits["max_manifest_segments"] + 1))

    def use_dlo(self, _):
        self.send(201, "PUT", "/dynamic", {"x-object-manifest": f"{self.bucket}/object"})
        self.assertEqual(self.send(200, "GET", "/dynamic").body, b"content")

    def use_symlink(self, _):
        self.send(201, "PUT", "/link", {"x-symlink-target": f"{self.bucket}/object"})
        self.assertEqual(self.send(200, "GET", "/link").body, b"content")

    def use_tempurl(self, offered):
        self.send(204, "POST", "", {"x-container-meta-temp-url-key": "secret"})
        path = f"{self.swift.account}/{self.bucket}/temporary"

        def status(method, digest):
            signature = hmac.new(b"secret", f"{method}\n{FAR_FUTURE}\n{path}".encode(), digest).hexdigest()
            return self.anonymous.unsigned(
                method, f"{path}?temp_url_sig={signature}&temp_url_expires={FAR_FUTURE}").status
        for digest in offered["allowed_digests"]:
            for method in offered["methods"]:
                self.send(201, "PUT", "/temporary")
                self.assertIn(status(method, digest), (200, 201, 202, 204), (method, digest))
        self.assertEqual(status("PUT", "md5"), 401)

    def use_formpost(self, offered):
        self.send(204, "POST", "", {"x-container-meta-temp-url-key": "secret"})
        for digest in offered["allowed_digests"]:
            path = f"{self.swift.account}/{self.bucket}/{digest}-"
            signature = hmac.new(b"secret", f"{path}\n\n100\n1\n{FAR_FUTURE}".encode(), digest).hexdigest()
            fields = {"max_file_size": 100, "max_file_count": 1, "expires": FAR_FUTURE, "signature": signature}
            self.assert_code(self.anonymous.post_form(path[1:], tenants.form_body(fields, b"posted")), 201)
            self.assertEqual(self.send(200, "GET", f"/{digest}-upload.bin").body, b"posted")

    def use_bulk_delete(self, _):
        self.swift("POST", "?bulk-delete", {"content-type": "text/plain"}, f"/{self.bucket}/object\n".encode())
        self.send(404, "GET", "/object")

    def use_bulk_upload(self, offered):
        for kind in ("tar", "tar.gz", "tar.bz2"):
            archive = io.BytesIO()
            with tarfile.open(fileobj=archive, mode="w:" + kind[4:]) as tar:
                tar.addfile(tarfile.TarInfo(kind))
            self.swift("PUT", f"/{self.bucket}?extract-archive={kind}", body=archive.getvalue())
            self.send(200 if kind in offered["formats"] else 404, "GET", f"/{kind}")

    def use_versioned_writes(self, offered):
        for flag in offered["allowed_flags"]:
            self.swift("PUT", f"/{self.bucket}-{flag}")
            self.send(204, "POST", "", {flag: f"{self.bucket}-{flag}"})
            self.send(201, "PUT", "/object", body=b"newer")
            self.assertEqual(len(list(self.owner.list_keys(f"{self.bucket}-{flag}"))), 1)

    def use_object_versioning(self, _):
        self.send(204, "POST", "", {"x-versions-enabled": "true"})
        version = self.send(201, "PUT", "/object", body=b"older").headers["x-object-version-id"]
        self.send(201, "PUT", "/object", body=b"newer")
        self.assertEqual(self.send(200, "GET", f"/object?version-id={version}").body, b"older")

    def use_container_quotas(self, _):
        self.send(204, "POST", "", {"x-container-meta-quota-count": "1"})
        self.send(413, "PUT", "/second")

    def use_account_quotas(self, _):
        user = self.new_user()
        limited = self.admin.swift()
        limited.account = user.swift().account
        self.assert_code(limited("POST", "", {"x-account-meta-quota-bytes": "5"}), 204)
        self.assert_code(user.swift()("PUT", "/limited"), 201)
        self.assert_code(user.swift()("PUT", "/limited/object", body=b"too long"), 413)

    def use_staticweb(self, _):
        self.send(204, "POST", "", {"x-container-read": ".r:*", "x-container-meta-web-index": "object"})
        self.assertEqual(self.anonymous.unsigned("GET", f"{self.swift.account}/{self.bucket}/").body, b"content")

    def use_tempauth(self, _):
        user = self.new_user()
        guest = user.swift()
        guest.account = self.swift.account
        self.assert_code(guest("GET", f"/{self.bucket}/object"), 403)
        self.assert_code(self.swift("POST", "", {"x-account-access-control": json.dumps({"read-only": [user.name]})}),
                         204)
        self.assertEqual(guest("GET", f"/{self.bucket}/object").body, b"content")

    def test_every_feature_that_info_names_works(self):
        for feature, offered in self.info.items():
            with self.subTest(feature):
                self.bucket = feature.replace("_", "-")
                self.send(201, "PUT")
                self.send(201, "PUT", "/object", body=b"content")
                getattr(self, f"use_{feature}")(offered)

    def test_info_needs_no_token_and_omits_what_is_off(self):
        self.assertRegex(self.info["swift"]["version"], r"^\d+\.\d+")
        self.assertLessEqual({"slo", "tempurl", "bulk_delete"}, self.info.keys())
        self.assertFalse({"keystoneauth", "domain_remap", "container_sync"} & self.info.keys())
        head = self.anonymous.unsigned("HEAD", "/info")
        self.assertEqual((head.status, head.headers.get_content_type()), (200, "application/json"))
        refused = self.swift("POST", f"/{self.bucket}", {"x-container-sync-to": "//realm/cluster/account/container"})
        self.assertIn(refused.status, (400, 501), refused)

    def test_a_dynamic_large_object_has_the_etag_of_its_current_segments(self):
        self.put_segments("abc")
        self.assertEqual(self.send(201, "PUT", "/dynamic", {"x-object-manifest": f"{self.bucket}/x/"}).etag, md5(""))
        etag = f'"{etag_of_segments("abc")}"'
        for method, body in (("HEAD", b""), ("GET", b"abc")):
            got = self.send(200, method, "/dynamic")
            self.assertEqual((got.body, got.headers["etag"], got.headers["content-length"]), (body, etag, "3"))
        manifest = self.send(200, "GET", "/dynamic?multipart-manifest=get")
        self.assertEqual((manifest.body, manifest.etag), (b"", md5("")))
        self.assertEqual(self.send(206, "GET", "/dynamic", {"range": "bytes=1-2"}).body, b"bc")
        self.send(304, "GET", "/dynamic", {"if-none-match": etag})
        self.put_segments("abcd")
        grown = self.send(200, "GET", "/dynamic", {"if-none-match": etag})
        self.assertEqual((grown.body, grown.etag), (b"abcd", etag_of_segments("abcd")))
        self.assertEqual(self.owner.get(self.bucket, "dynamic").body, b"abcd")

    def test_a_static_large_object_is_verified_against_the_etags_of_its_segments(self):
        self.put_segments("abc")
        self.put_manifest(422, [1, 2, 3], {"etag": md5("abc")})
        self.send(404, "HEAD", "/static")
        self.put_manifest(201, [1, 2, 3], {"etag": etag_of_segments("abc")})
        got = self.send(200, "GET", "/static")
        self.assertEqual((got.body, got.headers["etag"]), (b"abc", f'"{etag_of_segments("abc")}"'))
        manifest = json.loads(self.send(200, "GET", "/static?multipart-manifest=get").body)
        self.assertEqual([segment["hash"] for segment in manifest], [md5(content) for content in "abc"])
        self.assertEqual(self.owner.get(self.bucket, "static", {"range": "bytes=1-2"}).body, b"bc")


if __name__ == "__main__":
    suite.main()
