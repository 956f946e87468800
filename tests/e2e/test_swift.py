#!/usr/bin/env python3
"""Swift with its real clients, `swift` and rclone; objects that cross between Swift and S3; malformed requests."""

import base64
import concurrent.futures
import hashlib
import hmac
import json
import pathlib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import payload, suite, swift  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402

MIB = 1 << 20
JSON = {"Accept": "application/json"}


class Swift(suite.NodeTest):
    settings = {"reactors": 1}

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.ann = swift.User(cls.node, "ann")
        cls.anonymous = swift.Client(cls.node, "ann")
        cls.s3 = cls.ann.s3  # so each test's bucket is one of her containers

    def swift(self, *arguments):
        return suite.run([suite.need("swift"), "--auth", f"{self.node.url}/auth/v1.0", "--retries", "0",
                          "--user", f"ann:{self.ann.access_key}", f"--key={self.ann.secret_key}", *arguments],
                         env=self.client_env(), cwd=self.tmp).stdout

    def rclone(self, *arguments):
        config = self.tmp / "rclone.conf"
        config.write_text(f"[cairn]\ntype = swift\nauth = {self.node.url}/auth/v1.0\nchunk_size = 1M\n"
                          f"user = ann:{self.ann.access_key}\nkey = {self.ann.secret_key}\n")
        return suite.run([suite.need("rclone"), "--config", config, "--retries", "1", "--low-level-retries", "1",
                          *arguments], env=self.client_env()).stdout

    def test_the_storage_url_has_the_scheme_that_the_first_of_several_proxies_saw(self):
        granted = swift.authenticate(self.node, "ann", self.ann.access_key, self.ann.secret_key,
                                     {"X-Forwarded-Proto": "https, http"})
        self.assertEqual(granted.headers["X-Storage-Url"], f"https://{self.node.endpoint()}/v1/AUTH_ann")

    def test_swift_cli_with_large_objects(self):
        data = payload.make("large", 2 * MIB + 5)
        for kind in ("static", "dynamic"):
            (self.tmp / kind).write_bytes(data)
        self.swift("upload", "--segment-size", MIB, "--use-slo", self.bucket, "static")
        self.swift("upload", "--segment-size", MIB, self.bucket, "dynamic")
        self.assertEqual(len(self.ann.names(f"{self.bucket}_segments")), 6)
        self.swift("download", "--output-dir", "back", self.bucket)
        for kind in ("static", "dynamic"):
            self.assertEqual((self.tmp / "back" / kind).read_bytes(), data, kind)
            self.assertEqual(self.s3.get(self.bucket, kind).body, data, kind)
            across = self.s3.get(self.bucket, kind, {"range": f"bytes={MIB - 2}-{MIB + 1}"})
            self.assertEqual(across.body, data[MIB - 2:MIB + 2], kind)
        self.swift("delete", self.bucket, "static", "dynamic")
        self.assertEqual(self.ann.names(self.bucket) + self.ann.names(f"{self.bucket}_segments"), [])

    def test_a_copy_onto_itself_does_not_undo_a_concurrent_write(self):
        path = f"{self.bucket}/object"
        s3_copy = {"x-amz-copy-source": path, "x-amz-metadata-directive": "REPLACE"}
        of_null = {**s3_copy, "x-amz-copy-source": f"{path}?versionId=null"}
        self.s3.ok("PUT", self.bucket, query=[("versioning", "")],
                   body=b"<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>")
        for name, request in (("S3", lambda: self.s3.request("PUT", self.bucket, "object", headers=s3_copy)),
                              ("null", lambda: self.s3.request("PUT", self.bucket, "object", headers=of_null)),
                              ("COPY", lambda: self.ann.request("COPY", path, {"Destination": path})),
                              ("POST", lambda: self.ann.request("POST", path, {"X-Object-Meta-A": "b"}))):
            with self.subTest(name), concurrent.futures.ThreadPoolExecutor() as pool:
                self.ann.ok("PUT", path, body=bytes(24 * MIB))
                response = pool.submit(request)
                time.sleep(0.02)  # Every order of the two requests has the same result.
                self.s3.put(self.bucket, "object", b"new")
                self.assertIn(response.result().status, (200, 201, 202, 503))
                self.assertLess(request().status, 300)
                self.assertEqual(self.s3.get(self.bucket, "object").body[:9], b"new")

    def archive_by(self, header):
        archive = f"{self.bucket}-old"
        self.ann.ok("PUT", archive)
        self.ann.ok("POST", self.bucket, {header: archive})
        return archive

    def test_an_archive_misses_no_concurrent_write(self):
        archive, path = self.archive_by("X-History-Location"), f"{self.bucket}/object"
        for method in ("PUT", "DELETE"):
            with self.subTest(method), concurrent.futures.ThreadPoolExecutor() as pool:
                self.ann.ok("PUT", path, body=bytes(24 * MIB))
                response = pool.submit(self.ann.request, method, path)
                time.sleep(0.02)  # Every order of the two requests has the same result.
                self.s3.put(self.bucket, "object", method.encode())
                self.assertIn(response.result().status, (201, 204, 503))
                kept = [entry["hash"] for entry in self.ann.listing(archive) + self.ann.listing(self.bucket)]
                self.assertIn(hashlib.md5(method.encode()).hexdigest(), kept)

    def test_a_refused_delete_leaves_the_archive_alone(self):
        path = f"{self.bucket}/object"
        self.ann.ok("PUT", path, body=b"old")
        for header in ("X-Versions-Location", "X-History-Location"):
            archive = self.archive_by(header)
            self.ann.ok("PUT", path, body=b"new")
            before = self.ann.names(archive)
            self.assertEqual(self.ann.request("DELETE", path, {"X-If-Delete-At": "1"}).status, 412)
            self.assertEqual((self.ann.ok("GET", path).body, self.ann.names(archive)), (b"new", before))
        self.archive_by("X-Versions-Location")
        for body in (b"new", b"old"):
            self.ann.ok("DELETE", path)
            self.assertEqual(self.ann.ok("GET", path).body, body)

    def test_a_refused_delete_leaves_the_segments_alone(self):
        segment, path = f"{self.bucket}/segment", "held/large"
        self.s3.ok("PUT", "held", headers={"x-amz-bucket-object-lock-enabled": "true"})
        self.ann.ok("PUT", segment, {"X-Delete-At": "9000000000"}, b"data")
        self.ann.ok("PUT", path, body=json.dumps([{"path": segment}]).encode(), query="multipart-manifest=put")
        hold = self.s3.request("PUT", "held", "large", query=[("legal-hold", "")],
                               body=b"<LegalHold><Status>ON</Status></LegalHold>")
        self.assertEqual(hold.status, 400, "a lock would not protect the segments")
        for headers in ({"If-Match": "other"}, {"X-If-Delete-At": "9000000000"}):
            self.ann.request("DELETE", path, headers, query="multipart-manifest=delete")
            self.assertEqual(self.ann.names(self.bucket), ["segment"], headers)

    def test_a_restore_does_not_undo_a_concurrent_write(self):
        self.archive_by("X-Versions-Location")
        path = f"{self.bucket}/object"
        self.ann.ok("PUT", path, body=bytes(24 * MIB))
        self.ann.ok("PUT", path, body=b"second")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            response = pool.submit(self.ann.at("ann").request, "DELETE", path)
            time.sleep(0.02)  # No order of the two requests leaves the first version, unless the PUT is refused.
            written = self.ann.request("PUT", path, body=b"third")
            self.assertIn(response.result().status, (204, 503))
        if written.status != 503:
            self.assertIn(self.ann.ok("GET", path).body[:9], (b"second", b"third"))

    def test_a_restore_skips_expired_copies_and_keeps_tags(self):
        archive, path = self.archive_by("X-Versions-Location"), f"{self.bucket}/object"
        self.s3.put(self.bucket, "object", b"first", {"x-amz-tagging": "colour=red"})
        self.ann.ok("COPY", path, {"Destination": path})
        for body in (b"second", b"third"):
            self.ann.ok("PUT", path, body=body)
        newest = f"{archive}/{self.ann.names(archive)[-1]}"
        self.ann.ok("POST", newest, {"X-Delete-After": "1"})
        eventually(lambda: self.ann.request("HEAD", newest).status == 404, "the copy expires")
        self.ann.ok("DELETE", path)
        self.assertEqual(self.ann.ok("GET", path).body, b"first")
        self.assertIn(b"colour", self.s3.get(self.bucket, "object", query=[("tagging", "")]).body)

    def test_an_archive_refuses_an_object_with_a_customers_key(self):
        key, stem = b"k" * 32, "x-amz-server-side-encryption-customer"
        keyed = {f"{stem}-algorithm": "AES256", f"{stem}-key": base64.b64encode(key).decode(),
                 f"{stem}-key-md5": base64.b64encode(hashlib.md5(key).digest()).decode()}
        self.s3.put(self.bucket, "k", b"current", keyed)
        for header in ("X-History-Location", "X-Versions-Location"):
            archive = self.archive_by(header)
            self.s3.put(archive, "001k/1", b"archived", keyed)
            for method in ("PUT", "DELETE"):
                self.assertEqual(self.ann.request(method, f"{self.bucket}/k").status, 400)
            self.assertEqual(self.ann.names(archive), ["001k/1"])
        self.assertEqual(self.s3.get(self.bucket, "k", keyed).body, b"current")

    def test_a_copy_onto_itself_stays_encrypted(self):
        path, header = f"{self.bucket}/object", "x-amz-server-side-encryption"
        self.s3.put(self.bucket, "object", b"secret", {header: "AES256"})
        self.ann.ok("COPY", path, {"Destination": path})
        read = self.s3.get(self.bucket, "object")
        self.assertEqual((read.body, read.headers.get(header)), (b"secret", "AES256"))

    def test_a_dynamic_large_object_does_not_have_the_parts_of_its_manifest(self):
        self.s3.multipart(self.bucket, "large", [b"x"])
        self.ann.ok("PUT", f"{self.bucket}/segments/1", body=b"segment")
        self.ann.ok("POST", f"{self.bucket}/large", {"X-Object-Manifest": f"{self.bucket}/segments/"})
        self.assertEqual(self.s3.get(self.bucket, "large", query=[("partNumber", "1")]).body, b"segment")

    def test_a_refused_restore_leaves_the_object_alone(self):
        archive, path = self.archive_by("X-Versions-Location"), f"{self.bucket}/object"
        for body in (b"old", b"new"):
            self.ann.ok("PUT", path, body=body)
        self.deny_deletes(archive)
        self.assertEqual(self.ann.request("DELETE", path).status, 403)
        self.assertEqual(self.ann.ok("GET", path).body, b"new")

    def deny_deletes(self, bucket):
        deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:DeleteObject", "Resource": f"arn:aws:s3:::{bucket}/*"}
        self.s3.ok("PUT", bucket, query=[("policy", "")],
                   body=json.dumps({"Version": "2012-10-17", "Statement": [deny]}).encode())

    def put_large(self, segments, headers=None):
        for segment in set(segments):
            self.ann.ok("PUT", segment.partition("/")[0])
            self.ann.ok("PUT", segment, body=b"x")
        manifest = json.dumps([{"path": segment} for segment in segments]).encode()
        self.ann.ok("PUT", f"{self.bucket}/large", headers, manifest, "multipart-manifest=put")

    def delete_large(self, headers=None):
        """Returns the status codes of the report's errors."""
        response = self.ann.ok("DELETE", f"{self.bucket}/large", JSON | (headers or {}),
                               query="multipart-manifest=delete")
        return [int(status[:3]) for _, status in json.loads(response.body)["Errors"]]

    def test_a_manifest_delete_that_an_archive_or_a_segment_refuses_removes_nothing(self):
        def expect(status):
            self.assertEqual(self.delete_large(), [status])
            self.assertEqual(self.ann.ok("GET", f"{self.bucket}/large").body, b"xx")
        self.put_large([f"{self.bucket}-a/1", f"{self.bucket}-b/2"])
        archive = self.archive_by("X-History-Location")
        self.ann.ok("POST", archive, {"X-Container-Meta-Quota-Bytes": "1"})
        expect(413)
        self.ann.ok("DELETE", archive)
        expect(412)
        self.ann.ok("PUT", archive)
        self.ann.ok("POST", f"{self.bucket}-b", {"X-History-Location": "missing"})
        expect(412)
        self.deny_deletes(f"{self.bucket}-b")
        expect(403)

    def test_a_manifest_delete_has_no_condition_for_segments(self):
        self.put_large([f"{self.bucket}/segment"], {"X-Delete-At": "9000000000"})
        self.assertEqual(self.delete_large({"X-If-Delete-At": "9000000000"}), [])
        self.assertEqual(self.ann.names(self.bucket), [])

    def test_a_manifest_delete_spares_other_versions_of_its_segments(self):
        self.archive_by("X-Versions-Location")
        repeated, replaced = f"{self.bucket}/repeated", f"{self.bucket}/replaced"
        self.ann.ok("PUT", repeated, body=b"older")
        self.put_large([repeated, repeated, replaced])
        self.ann.ok("PUT", replaced, body=b"newer")
        self.assertEqual(self.delete_large(), [])
        self.assertEqual([self.ann.ok("GET", path).body for path in (repeated, replaced)], [b"older", b"newer"])

    def test_swift_cli_with_temporary_urls_and_acls(self):
        path = f"{self.bucket}/report"
        self.ann.ok("PUT", path, body=b"figures")
        self.ann.ok("PUT", f"{self.bucket}/other")
        self.ann.ok("POST", self.bucket, {"X-Container-Meta-Temp-Url-Key": "sesame"})
        query = self.swift("tempurl", "GET", 600, f"{self.ann.root}/{path}", "sesame").strip().partition("?")[2]
        self.assertEqual(self.anonymous.ok("GET", path, query=query).body, b"figures")
        self.assertEqual(self.anonymous.request("DELETE", path, query=query).status, 401)
        self.assertEqual(self.anonymous.request("GET", f"{self.bucket}/other", query=query).status, 401)
        self.assertEqual(self.anonymous.request("GET", path).status, 401)

        self.swift("post", "--read-acl", ".r:*", "--meta", "Temp-Url-Key:changed", self.bucket)
        self.assertEqual(self.anonymous.request("GET", path, query=query).status, 401)
        self.assertEqual(self.anonymous.ok("GET", path).body, b"figures")
        self.assertEqual(self.anonymous.request("GET", self.bucket).status, 401)

    def test_rclone_syncs_checks_and_purges(self):
        source = self.tmp / "source"
        sizes = {"plain": 100, "empty": 0, "with space": 5000, "plus+and%25": 4096, "deep/ünï/語": 70000,
                 "segmented": 2 * MIB + 5}
        for name, size in sizes.items():
            (source / name).parent.mkdir(parents=True, exist_ok=True)
            payload.write_file(source / name, name, size)
        remote = f"cairn:{self.bucket}"
        self.rclone("sync", source, remote)
        self.assertEqual(list(self.s3.list_keys(self.bucket)), sorted(sizes))
        self.assertIn("0 differences found", self.rclone("check", "--download", source, remote))
        self.assertNotIn("Copied", self.rclone("sync", "-v", source, remote))
        self.rclone("purge", remote)
        self.assertEqual(self.ann.request("HEAD", self.bucket).status, 404)

    def test_rclone_moves_an_object_that_s3_uploaded_in_parts(self):
        self.s3.multipart(self.bucket, "a", [b"part"])
        self.rclone("moveto", "--disable", "copy", f"cairn:{self.bucket}/a", f"cairn:{self.bucket}/b")
        self.assertEqual((self.ann.names(self.bucket), self.s3.get(self.bucket, "b").body), (["b"], b"part"))

    def test_s3_reads_what_swift_wrote(self):
        data = payload.make("from swift", 300_000)
        self.ann.ok("PUT", f"{self.bucket}/a b/ü", {"Content-Type": "text/x-a", "X-Object-Meta-Colour": "red"}, data)
        self.ann.ok("PUT", f"{self.bucket}/link", {"X-Symlink-Target": f"{self.bucket}/a%20b/%C3%BC"})
        for key in ("a b/ü", "link"):
            read = self.s3.get(self.bucket, key)
            self.assertEqual((read.body, read.etag), (data, hashlib.md5(data).hexdigest()))
            self.assertEqual((read.headers["content-type"], read.headers["x-amz-meta-colour"]), ("text/x-a", "red"))

    def test_swift_reads_what_s3_wrote(self):
        self.s3.put(self.bucket, "whole", b"bytes", {"content-type": "text/x-b", "x-amz-meta-colour": "blue"})
        read = self.ann.ok("GET", f"{self.bucket}/whole")
        self.assertEqual((read.body, read.headers["Content-Type"], read.headers["X-Object-Meta-Colour"]),
                         (b"bytes", "text/x-b", "blue"))
        parts = [payload.make("part", 5 * MIB), b"tail"]
        self.s3.multipart(self.bucket, "parts", parts)
        # The client compares ETags with the MD5 of what it downloads, and a multipart upload's ETag isn't that.
        self.swift("download", self.bucket, "parts")
        self.assertEqual((self.tmp / "parts").read_bytes(), b"".join(parts))

    def test_both_protocols_see_the_same_versions(self):
        self.ann.ok("POST", self.bucket, {"X-Versions-Enabled": "true"})
        first = self.ann.ok("PUT", f"{self.bucket}/o", body=b"one").headers["X-Object-Version-Id"]
        second = self.s3.put(self.bucket, "o", b"two").headers["x-amz-version-id"]
        self.assertEqual([entry["version_id"] for entry in self.ann.listing(self.bucket, "versions")], [second, first])
        self.assertEqual(self.s3.get(self.bucket, "o", query=[("versionId", first)]).body, b"one")

    def test_disabling_versions_keeps_the_one_from_before_them(self):
        path = f"{self.bucket}/o"
        self.ann.ok("PUT", path, body=b"before")
        self.ann.ok("POST", self.bucket, {"X-Versions-Enabled": "true"})
        self.ann.ok("PUT", path, body=b"during")
        self.ann.ok("POST", self.bucket, {"X-Versions-Enabled": "false"})
        for method in ("PUT", "DELETE", "PUT"):
            self.ann.ok(method, path)
            self.assertEqual(self.ann.request("GET", path, query="version-id=null").body, b"before")
        count = len(self.ann.listing(self.bucket, "versions"))
        self.assertEqual(self.ann.request("DELETE", path, query="version-id=null").status, 204)
        for _ in range(2):
            self.ann.ok("PUT", path)
            self.assertEqual(len(self.ann.listing(self.bucket, "versions")), count)

    def test_two_accounts_have_containers_of_one_name(self):
        bob = swift.User(self.node, "bob")
        self.assertEqual(bob.request("PUT", self.bucket).status, 201)
        bob.ok("PUT", f"{self.bucket}/his")
        self.assertEqual((bob.names(), bob.names(self.bucket)), ([self.bucket], ["his"]))
        self.assertEqual(self.ann.names(self.bucket), [])

    def test_an_expired_object_is_gone_for_both_protocols(self):
        self.ann.ok("PUT", f"{self.bucket}/later", {"X-Delete-After": "3600"}, b"x")
        self.ann.ok("PUT", f"{self.bucket}/soon", {"X-Delete-After": "1"}, b"x")
        time.sleep(1)
        self.assertEqual(self.ann.request("GET", f"{self.bucket}/soon").status, 404)
        self.assertEqual(self.s3.head(self.bucket, "soon").status, 404)
        self.assertIn("X-Delete-At", self.ann.ok("HEAD", f"{self.bucket}/later").headers)

    def test_a_token_ends_with_its_key(self):
        carl = swift.User(self.node, "carl")
        self.assertEqual(swift.authenticate(self.node, "carl", carl.access_key, "wrong").status, 401)
        self.assertEqual(swift.authenticate(self.node, "ann", carl.access_key, carl.secret_key).status, 401)
        renamed = swift.Client(self.node, "ann", carl.token.replace(carl.access_key, self.ann.access_key))
        self.assertEqual(renamed.request("HEAD").status, 401)
        carl.ok("HEAD")
        self.assertEqual(self.node.cli("key", "delete", carl.access_key).returncode, 0)
        self.assertEqual(carl.request("HEAD").status, 401)

    def test_etags_of_large_objects(self):
        def etag(data):
            return hashlib.md5(b"".join(hashlib.md5(bytes([byte])).hexdigest().encode() for byte in data)).hexdigest()

        for name in "abc":
            self.ann.ok("PUT", f"{self.bucket}/parts/{name}", body=name.encode())
        path = f"{self.bucket}/whole"
        created = self.ann.ok("PUT", path, {"X-Object-Manifest": f"{self.bucket}/parts/"})
        self.assertEqual(created.etag, hashlib.md5(b"").hexdigest())
        read = self.ann.ok("GET", path)
        self.assertEqual((read.body, read.headers["Etag"]), (b"abc", f'"{etag(b"abc")}"'))
        self.assertEqual(self.ann.ok("GET", path, query="multipart-manifest=get").body, b"")
        self.assertEqual(self.ann.request("GET", path, {"If-None-Match": read.headers["Etag"]}).status, 304)
        self.ann.ok("PUT", f"{self.bucket}/parts/d", body=b"d")
        self.assertEqual(self.ann.ok("GET", path, {"If-None-Match": read.headers["Etag"]}).body, b"abcd")

        manifest = json.dumps([{"path": f"{self.bucket}/parts/{name}"} for name in "ba"]).encode()
        for claimed, status in ((b"ab", 422), (b"ba", 201)):
            response = self.ann.request("PUT", path, {"Etag": etag(claimed)}, manifest, "multipart-manifest=put")
            self.assertEqual(response.status, status)
        self.assertEqual(self.ann.ok("HEAD", path).etag, etag(b"ba"))

    def test_info_is_public_and_what_it_leaves_out_is_refused(self):
        info = json.loads(self.s3.send("GET", "/info", {"Host": self.node.endpoint()}).body)
        self.assertLessEqual({"swift", "slo", "tempurl", "formpost", "bulk_delete", "symlink"}, info.keys())
        self.assertFalse({"container_sync", "keystoneauth", "domain_remap"} & info.keys())
        self.assertEqual(self.ann.request("POST", self.bucket, {"X-Container-Sync-To": "//a/b/c/d"}).status, 501)
        self.assertEqual(self.ann.request("PUT", "other", {"X-Storage-Policy": "gold"}).status, 400)
        self.assertEqual(self.ann.request("PUT", f"{self.bucket}/o", query="tagging").status, 400)
        longest = "n" * info["swift"]["max_object_name_length"]
        self.ann.ok("PUT", f"{self.bucket}/{longest}")
        self.assertEqual(self.ann.request("PUT", f"{self.bucket}/{longest}n").status, 400)

    def test_a_temporary_url_reaches_only_the_current_version(self):
        self.ann.ok("POST", self.bucket, {"X-Versions-Enabled": "true", "X-Container-Meta-Temp-Url-Key": "sesame"})
        path, expires = f"{self.bucket}/o", int(time.time()) + 600
        old = self.ann.ok("PUT", path, body=b"withdrawn").headers["X-Object-Version-Id"]
        self.ann.ok("PUT", path, body=b"current")

        def send(method):
            signature = hmac.digest(b"sesame", f"{method}\n{expires}\n{self.ann.root}/{path}".encode(), "sha256").hex()
            query = f"temp_url_sig={signature}&temp_url_expires={expires}&version-id={old}"
            return self.anonymous.request(method, path, query=query)

        self.assertEqual(send("GET").body, b"current")
        self.assertEqual(send("DELETE").status, 400)
        self.assertEqual(len(self.ann.listing(self.bucket, "versions")), 2)

    def test_container_quotas(self):
        self.ann.ok("POST", self.bucket, {"X-Container-Meta-Quota-Bytes": "10", "X-Container-Meta-Quota-Count": "2"})
        self.ann.ok("PUT", f"{self.bucket}/a", body=b"12345678")
        self.assertEqual(self.ann.request("PUT", f"{self.bucket}/b", body=b"123").status, 413)
        self.ann.ok("PUT", f"{self.bucket}/b", body=b"1")
        self.assertEqual(self.ann.request("PUT", f"{self.bucket}/c").status, 413)
        self.assertEqual(self.ann.names(self.bucket), ["a", "b"])

    def test_a_bad_manifest_changes_nothing(self):
        path, segment = f"{self.bucket}/large", {"path": f"/{self.bucket}/segment"}
        self.ann.ok("PUT", f"{self.bucket}/segment", body=b"12345")
        self.ann.ok("PUT", path, body=b"before")
        manifests = [
            (400, "[{"), (400, "[" * 10_000), (400, segment), (400, []), (400, [{"data": "eA=="}]),
            (400, [segment, {"data": "?"}]), (400, [{"path": f"/{self.bucket}/missing"}]), (400, [{"path": path}]),
            (400, [{**segment, "etag": "0" * 32}]), (400, [{**segment, "size_bytes": 4}]),
            (400, [{**segment, "range": "5-6"}]), (400, [{**segment, "colour": "red"}]),
            (413, [segment] * 1001), (413, json.dumps([segment]) + " " * 2 * MIB),
        ]
        for status, manifest in manifests:
            text = manifest if isinstance(manifest, str) else json.dumps(manifest)
            response = self.ann.request("PUT", path, body=text.encode(), query="multipart-manifest=put")
            self.assertEqual(response.status, status, text[:100])
        self.assertEqual(self.ann.ok("GET", path).body, b"before")

    def extract(self, kind, archive):
        return json.loads(self.ann.ok("PUT", self.bucket, JSON, archive, f"extract-archive={kind}").body)

    def test_archive_upload_and_bulk_delete(self):
        files = {"small": b"1", "folder/" + "long" * 50: payload.make("tar", 200_000), "ü": b""}
        for kind, mode in (("tar", "w"), ("tar.gz", "w:gz")):
            report = self.extract(kind, swift.tar(files, mode))
            self.assertEqual((report["Number Files Created"], report["Errors"]), (3, []))
            self.assertEqual({key: self.s3.get(self.bucket, key).body for key in files}, files)
            lines = "\n".join(f"{self.bucket}/{key}" for key in [*files, "missing"]).encode()
            report = json.loads(self.ann.ok("POST", "", JSON, lines, "bulk-delete").body)
            self.assertEqual((report["Number Deleted"], report["Number Not Found"]), (3, 1))
            self.assertEqual(self.ann.names(self.bucket), [])

    def test_a_bad_archive_changes_nothing(self):
        self.ann.ok("PUT", f"{self.bucket}/file", body=b"before")
        files = {"file": payload.make("cut", 100_000)}
        plain, packed = swift.tar(files), swift.tar(files, "w:gz")
        for kind, archive in (("tar", b"x" * 1024), ("tar", plain[:50_000]), ("tar", b"g" + plain[1:]),
                              ("tar.gz", plain), ("tar.gz", packed[:50_000])):
            report = self.extract(kind, archive)
            self.assertEqual((report["Response Status"], report["Number Files Created"]), ("400 Bad Request", 0))
        self.assertEqual(self.ann.request("PUT", self.bucket, query="extract-archive=tar.bz2").status, 400)
        self.assertEqual(self.ann.names(self.bucket), ["file"])
        self.assertEqual(self.ann.ok("GET", f"{self.bucket}/file").body, b"before")

    def test_a_form_uploads_and_a_bad_one_changes_nothing(self):
        self.ann.ok("POST", self.bucket, {"X-Container-Meta-Temp-Url-Key": "sesame"})
        prefix = f"{self.bucket}/in/"
        path, files = f"{self.ann.root}/{prefix}", {"a": b"first" * 20}
        good = swift.signed_form("sesame", path, files)
        forms = {
            "another key": (401, swift.signed_form("barley", path, files)),
            "another path": (401, swift.signed_form("sesame", path + "x", files)),
            "expired": (401, swift.signed_form("sesame", path, files, seconds=-1)),
            "edited": (401, good.replace(b"\r\n1000\r\n", b"\r\n9000\r\n")),
            "too large": (413, swift.signed_form("sesame", path, files, max_file_size=99)),
            "too many": (400, swift.signed_form("sesame", path, files, max_file_count=0)),
            "no file": (400, swift.signed_form("sesame", path, {})),
            "truncated": (400, good[:-50]),
        }
        for name, (status, body) in forms.items():
            self.assertEqual(self.anonymous.request("POST", prefix, swift.FORM_TYPE, body).status, status, name)
        self.assertEqual(self.ann.names(self.bucket), [])
        self.anonymous.ok("POST", prefix, swift.FORM_TYPE, good)
        self.assertEqual(self.s3.get(self.bucket, "in/a").body, files["a"])


if __name__ == "__main__":
    suite.main()
