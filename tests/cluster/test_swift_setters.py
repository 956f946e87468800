#!/usr/bin/env python3
"""TempURL keys and version locations lend only the current rights of whoever has set them."""

import hmac
import json
import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import suite, swift  # noqa: E402
from cairntest.cluster import Member  # noqa: E402
from cairntest.tenants import policy, statement  # noqa: E402

KEY, SSE = "X-Container-Meta-Temp-Url-Key", "x-amz-server-side-encryption"
EXPIRES = 9_000_000_000
TEAM = statement("Allow", "*", ["docs", "docs/*"])


class Setters(unittest.TestCase):
    def setUp(self):
        self.node = node = self.enterContext(Member("512MiB"))
        self.cairn = node.answer
        granted = swift.authenticate(node, "admin", node.access_key, node.secret_key)
        self.owner = swift.Client(node, "admin", granted.headers["X-Auth-Token"])
        for path in ("docs", "docs/k", "docs/hr", "old"):
            self.owner.ok("PUT", path)
        self.bob = swift.User(node, "bob")
        self.guest = self.bob.at("admin")
        self.allow_bob(TEAM)

    def allow_bob(self, *statements):
        path = self.node.folder / "policy"
        path.write_text(policy(*statements))
        self.cairn("user", "policy", "set", "bob", str(path))

    def link(self, secret, path="docs/k", account="admin"):
        client = swift.Client(self.node, account)
        signature = hmac.new(secret.encode(), f"GET\n{EXPIRES}\n{client.root}/{path}".encode(), "sha256").hexdigest()
        return client.request("GET", path, query=f"temp_url_sig={signature}&temp_url_expires={EXPIRES}").status

    def test_a_link_follows_its_setter(self):
        self.cairn("kms", "create", "payroll")
        self.cairn("group", "create", "accounting")
        self.cairn("kms", "restrict", "payroll", "--group", "accounting")
        self.node.s3().put("docs", "pay", b"x", {SSE: "aws:kms", f"{SSE}-aws-kms-key-id": "payroll"})
        self.guest.ok("POST", "docs", {KEY: "bob"})
        self.owner.ok("POST", "docs", {f"{KEY}-2": "owner"})
        shown = self.guest.ok("HEAD", "docs").headers
        self.assertEqual((shown.get(KEY), shown.get(f"{KEY}-2")), ("bob", None))

        self.allow_bob(TEAM, statement("Deny", "*", "docs/hr"))
        self.node.restart()
        paths = ("docs/k", "docs/hr", "docs/pay")
        self.assertEqual([self.link("bob", path) for path in paths], [200, 401, 403])
        self.cairn("--yes", "user", "remove", "bob")
        self.cairn("user", "create", "bob")
        self.allow_bob(TEAM)
        self.assertEqual(self.link("bob"), 401)
        form = swift.signed_form("bob", "/v1/AUTH_admin/docs", {"new": b"x"})
        self.assertEqual(swift.Client(self.node, "admin").request("POST", "docs", swift.FORM_TYPE, form).status, 401)
        self.assertEqual([self.link("owner", path) for path in paths], [200] * 3)

    def test_an_owners_key_outlasts_access_keys_but_no_lock_out(self):
        self.bob.ok("PUT", "own")
        self.bob.ok("PUT", "own/k")
        helper = swift.User(self.node, "bob", restricted=True)
        self.bob.ok("POST", "", {"X-Account-Meta-Temp-Url-Key": "bob",
                                 "X-Account-Access-Control": json.dumps({"admin": [f"bob:{helper.access_key}"]})})
        helper.ok("POST", "own", {KEY: "helper"})
        self.assertEqual(self.link("helper", "own/k", "bob"), 200)
        for user in (helper, self.bob):
            self.cairn("--yes", "key", "remove", user.access_key)
        self.assertEqual([self.link(secret, "own/k", "bob") for secret in ("helper", "bob")], [401, 200])
        for verb in ("disable", "enable"):
            self.cairn("user", verb, "bob")
            self.assertEqual(self.link("bob", "own/k", "bob"), 401)

    def client_with_key(self, *options):
        key = self.cairn("key", "create", "--user", "bob", *options)
        granted = swift.authenticate(self.node, "bob", key["access_key"], key["secret_key"])
        return swift.Client(self.node, "bob", granted.headers["X-Auth-Token"])

    def test_an_owners_expiring_key_counts_as_the_owner(self):
        self.bob.ok("PUT", "own", {KEY: "bob"})
        self.bob.ok("PUT", "past")
        laptop = self.client_with_key("--valid", "90d", "--access-key", "LAPTOPKEY1234", "--secret-key", "a" * 32)
        self.assertEqual(laptop.ok("HEAD", "own").headers.get(KEY), "bob")
        laptop.ok("POST", "own", {"X-Versions-Location": "past"})
        self.cairn("--yes", "key", "remove", "LAPTOPKEY1234")
        self.bob.ok("PUT", "own/k")

    def test_a_reused_access_key_id_revives_no_link(self):
        options = ("--access-key", "LAPTOPKEY1234", "--secret-key")
        self.client_with_key(*options, "a" * 32).at("admin").ok("POST", "docs", {KEY: "bob"})
        self.assertEqual((self.link("bob"), self.owner.ok("HEAD", "docs").headers.get(KEY)), (200, "bob"))
        self.cairn("--yes", "key", "remove", "LAPTOPKEY1234")
        self.client_with_key(*options, "b" * 32)
        self.assertEqual(self.link("bob"), 401)

    def test_the_keys_of_the_old_owner_end_with_its_ownership(self):
        self.owner.ok("POST", "docs", {KEY: "owner"})
        self.cairn("bucket", "owner", "docs", "admin")
        self.assertEqual(self.link("owner"), 200)
        self.cairn("bucket", "owner", "docs", "bob")
        self.assertIsNone(self.bob.ok("HEAD", "docs").headers.get(KEY))
        self.assertEqual(self.link("owner", account="bob"), 401)
        self.cairn("bucket", "owner", "docs", "admin")
        self.assertEqual(self.link("owner"), 401)

    def test_a_location_follows_its_setter(self):
        self.owner.ok("PUT", "old/001k/1", body=b"secret")
        self.guest.ok("POST", "docs", {"X-Versions-Location": "old"})
        self.assertEqual([self.guest.request(method, "docs/k").status for method in ("PUT", "DELETE")], [403, 403])
        self.assertEqual(self.owner.names("old"), ["001k/1"])
        self.allow_bob(TEAM, statement("Allow", "*", "old/*"))
        self.guest.ok("PUT", "docs/k")
        self.cairn("user", "disable", "bob")
        self.assertIn(b"Set it again", self.owner.request("PUT", "docs/k").body)
        self.owner.ok("POST", "docs", {"X-Versions-Location": "old"})
        self.owner.ok("PUT", "docs/k")
        self.assertEqual(len(self.owner.names("old")), 3)


if __name__ == "__main__":
    suite.main()
