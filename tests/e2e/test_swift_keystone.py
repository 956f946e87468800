#!/usr/bin/env python3
"""Swift with tokens from a real Keystone, which runs on loopback with SQLite in a temporary directory."""

import contextlib
import grp
import json
import os
import pathlib
import pwd
import socket
import sqlite3
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import guide, health, s3, suite, swift  # noqa: E402

PASSWORD = "only for this test"
DOMAIN = {"id": "default"}


class Keystone:
    def __init__(self, folder):
        with socket.create_server(("127.0.0.1", 0)) as probe:
            port = probe.getsockname()[1]
        self.url = f"http://127.0.0.1:{port}/v3"
        self.http = s3.Client(f"127.0.0.1:{port}", "", "")
        self.log, config = folder / "keystone.log", folder / "keystone.conf"
        config.write_text(f"[database]\nconnection = sqlite:///{folder}/keystone.db\n"
                          "[identity]\npassword_hash_rounds = 4\n"
                          + "".join(f"[{section}]\nkey_repository = {folder}/keys\n"
                                    for section in ("fernet_tokens", "fernet_receipts", "credential")))
        # Keystone writes on one connection while it reads on another, which SQLite allows only in this mode.
        with contextlib.closing(sqlite3.connect(folder / "keystone.db")) as database:
            database.execute("PRAGMA journal_mode = WAL")
        owner = ["--keystone-user", pwd.getpwuid(os.getuid()).pw_name,
                 "--keystone-group", grp.getgrgid(os.getgid()).gr_name]
        for command in (["db_sync"], ["fernet_setup", *owner],
                        ["bootstrap", "--bootstrap-password", PASSWORD, "--bootstrap-public-url", self.url]):
            suite.run([suite.need("keystone-manage"), "--config-file", config, *command])
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen(
                [suite.need("keystone-wsgi-public"), "--host", "127.0.0.1", "--port", str(port)], stdout=log,
                stderr=log, env=dict(os.environ, OS_KEYSTONE_CONFIG_FILES=str(config)))
        self.admin = ""

    def wait_until_ready(self):
        deadline = time.monotonic() + 120
        while not self.admin:
            try:
                self.admin = self.token("admin", "admin")
            except ConnectionError:
                assert self.process.poll() is None and time.monotonic() < deadline, self.log.read_text()
                time.sleep(0.2)

    def stop(self):
        self.process.kill()
        self.process.wait()

    def call(self, method, path, document=None, headers=None):
        body = json.dumps(document).encode() if document else b""
        fields = {"Host": self.http.netloc, "Content-Type": "application/json", "Content-Length": str(len(body)),
                  **({"X-Auth-Token": self.admin} if self.admin else {}), **(headers or {})}
        response = self.http.send(method, f"/v3/{path}", fields, body)
        assert response.status // 100 == 2, response
        return response

    def create(self, kind, name, **more):
        """The new project's, user's or role's ID."""
        return json.loads(self.call("POST", f"{kind}s", {kind: {"name": name, **more}}).body)[kind]["id"]

    def add_user(self, name, project, role):
        user = self.create("user", name, password=PASSWORD)
        self.call("PUT", f"projects/{project}/users/{user}/roles/{role}")
        return user

    def token(self, user, project=None):
        password = {"user": {"name": user, "domain": DOMAIN, "password": PASSWORD}}
        scope = {"project": {"name": project, "domain": DOMAIN}} if project else "unscoped"
        request = {"auth": {"identity": {"methods": ["password"], "password": password}, "scope": scope}}
        return self.call("POST", "auth/tokens", request).headers["X-Subject-Token"]


class KeystoneTokens(suite.NodeTest):
    @classmethod
    def setUpClass(cls):
        folder = tempfile.TemporaryDirectory(prefix="keystone-")
        cls.addClassCleanup(folder.cleanup)
        keystone = cls.keystone = Keystone(pathlib.Path(folder.name))
        cls.addClassCleanup(keystone.stop)
        keystone.wait_until_ready()
        cls.settings = {"reactors": 1, "swift.keystone_url": keystone.url, "swift.keystone_owner_roles": "operator"}
        super().setUpClass()

        cls.lab, cls.shop = keystone.create("project", "lab"), keystone.create("project", "shop")
        operator, auditor = keystone.create("role", "operator"), keystone.create("role", "auditor")
        keystone.add_user("ann", cls.lab, operator)
        keystone.add_user("bob", cls.lab, auditor)
        cls.carl = keystone.add_user("carl", cls.shop, operator)
        keystone.add_user("dora", cls.shop, auditor)
        suite.need("openstack")
        recipe = guide.fill(guide.Page("swift").take("Use Keystone"), {"https://cairn.example.com:9000": cls.node.url})
        suite.run(["bash", "-ec", recipe], env={
            "PATH": os.environ["PATH"], "HOME": folder.name, "OS_AUTH_TYPE": "admin_token", "OS_ENDPOINT": keystone.url,
            "OS_TOKEN": keystone.admin, "OS_IDENTITY_API_VERSION": "3"})

    def client(self, user, project):
        """Of the account of the project "lab"."""
        return swift.Client(self.node, self.lab, self.keystone.token(user, project))

    def test_the_swift_cli_finds_cairn_in_the_catalog(self):
        (self.tmp / "file").write_bytes(b"by Keystone")
        env = self.client_env(OS_AUTH_URL=self.keystone.url, OS_IDENTITY_API_VERSION="3", OS_USERNAME="ann",
                              OS_PASSWORD=PASSWORD, OS_PROJECT_NAME="lab", OS_USER_DOMAIN_ID="default",
                              OS_PROJECT_DOMAIN_ID="default")
        suite.run([suite.need("swift"), "upload", "uploads", "file"], env=env, cwd=self.tmp)
        self.assertEqual(self.s3.get("uploads", "file").body, b"by Keystone")
        self.assertIn(self.lab, self.node.cli("user", "list").stdout)

    def test_only_owner_roles_and_acls_give_access(self):
        ann = self.client("ann", "lab")
        others = {"bob": self.client("bob", "lab"), "carl": self.client("carl", "shop"),
                  "dora": self.client("dora", "shop")}
        ann.ok("PUT", "shared")
        ann.ok("PUT", "shared/o", body=b"x")
        # A role counts only in its own project, so "auditor" doesn't let Dora in.
        for acl, readers in (("", []), ("auditor", ["bob"]), (f"{self.shop}:{self.carl}", ["carl"]),
                             (f"{self.shop}:*", ["carl", "dora"]), ("*:*", ["bob", "carl", "dora"])):
            ann.ok("POST", "shared", {"X-Container-Read": acl})
            self.assertEqual({name: client.request("GET", "shared/o").status for name, client in others.items()},
                             {name: 200 if name in readers else 403 for name in others}, acl)
        for name, client in others.items():
            self.assertEqual(client.request("PUT", "shared/o").status, 403, name)

    def test_revoked_unscoped_and_invented_tokens_are_refused(self):
        # A user of its own: Keystone may revoke the user's other tokens with this one.
        self.keystone.add_user("emil", self.lab, self.keystone.create("role", "visitor"))
        revoked = self.keystone.token("emil", "lab")
        self.keystone.call("DELETE", "auth/tokens", headers={"X-Subject-Token": revoked})
        for token in (revoked, self.keystone.token("ann"), "invented"):
            self.assertEqual(swift.Client(self.node, self.lab, token).request("HEAD").status, 401)

    def test_without_keystone_a_new_token_gets_503(self):
        # Last by its name, since it ends Keystone.
        new = self.client("ann", "lab")
        self.keystone.stop()
        self.assertEqual(new.request("HEAD").status, 503)
        health.wait_for(self.node, "keystone_unavailable")
        swift.User(self.node, "local").ok("HEAD")


if __name__ == "__main__":
    suite.main()
