#!/usr/bin/env python3
"""Groups, named policies, service accounts and logins: one user in S3, Swift, SMB, the console and the CLI."""

import contextlib
import http.client
import json
import os
import pathlib
import subprocess
import sys
import unittest
import urllib.parse
import zipfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import node as nodes  # noqa: E402
from cairntest import smb, suite, tenants  # noqa: E402
from cairntest.admin_api import AdminApi  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402
from cairntest.tenants import User, answer, policy, statement  # noqa: E402


def cli_as(node, token, *arguments, lines=()):
    env = dict(os.environ, CAIRN_ENDPOINT=node.endpoint("admin"), CAIRN_TOKEN=token)
    return subprocess.run([nodes.bin_folder() / "cairn", *arguments], input="".join(line + "\n" for line in lines),
                          env=env, capture_output=True, text=True, timeout=90, check=False)


def log_in(node, name, password=smb.PASSWORD):
    return cli_as(node, "", "login", name, lines=[password])


class ConsoleSession:
    def __init__(self, node, credentials):
        self.node, self.headers = node, {}
        response, body = self.send("POST", "/console/session", json.dumps(credentials))
        self.info = json.loads(body)
        self.headers = {"X-Cairn-CSRF": self.info["csrf_token"], "Cookie": response.headers["Set-Cookie"].split(";")[0]}

    def send(self, method, path, body=None):
        with contextlib.closing(http.client.HTTPConnection(self.node.endpoint("admin"), timeout=90)) as connection:
            connection.request(method, path, body, self.headers)
            response = connection.getresponse()
            return response, response.read()

    def status(self, path):
        return self.send("GET", path)[0].status


class Identity(tenants.TenantTest, smb.Assertions):
    def setUp(self):
        super().setUp()
        self.api = AdminApi(self.node)
        self.owner.put(self.bucket, "k", b"x")

    def cairn(self, *arguments):
        return answer(self.node, *arguments)

    def refusal(self, *arguments):
        done = self.node.cli(*arguments)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        return done.stderr

    def store_policy(self, verb, name, *statements):
        (self.tmp / "policy").write_text(policy(*statements))
        self.cairn("policy", verb, name, self.tmp / "policy")

    def client_of(self, key):
        return User(self.nodes[0].endpoint(), key["user"], key["access_key"], key["secret_key"])

    def rights(self, user):
        return [user.request(method, self.bucket, "k").status for method in ("GET", "PUT")]

    def person(self):
        """A user, and the admin API with its login, at another node if there is one."""
        user, api = self.new_user(), AdminApi(self.nodes[0])
        smb.set_password(self.node, user.name)
        api.token = log_in(self.node, user.name).stdout.strip()
        return user, api

    def test_groups_carry_policies_in_s3_and_swift(self):
        user = self.new_user()
        swift = user.swift()
        swift.account = self.owner.swift().account
        self.store_policy("create", "use", statement("Allow", "s3:GetObject", f"{self.bucket}/*"))
        self.store_policy("create", "frozen", statement("Deny", "s3:PutObject", "*"))
        self.cairn("group", "create", "staff", "--attach", "use")
        self.assertIn("no user 'nobody'", self.refusal("group", "add-user", "staff", user.name, "nobody"))
        self.assertEqual(self.rights(user), [403, 403])
        self.cairn("group", "add-user", "staff", user.name)
        self.assertEqual((self.rights(user), swift("GET", f"/{self.bucket}/k").status), ([200, 403], 200))
        self.store_policy("update", "use", statement("Allow", "s3:*Object", f"{self.bucket}/*"))
        self.assertEqual(self.rights(user), [200, 200])
        self.cairn("policy", "attach", "frozen", "--user", user.name)
        self.assertEqual(self.rights(user), [200, 403])

        self.assertEqual(self.api.ok("GET", "/v1/groups/staff")["users"], [user.name])
        self.assertEqual(self.api.ok("GET", "/v1/users?group=staff")["total"], 1)
        self.assertEqual(self.api.ok("GET", "/v1/policies/use")["groups"], ["staff"])
        self.assertRegex(self.node.cli("user", "show", user.name).stdout, r"groups +staff\npolicies +frozen")
        for name in ("use", "frozen"):
            self.assertIn("is attached to", self.refusal("policy", "remove", name))
        self.assertIn("not attached there", self.refusal("policy", "detach", "use", "--user", user.name))
        self.cairn("policy", "detach", "frozen", "--user", user.name)
        self.cairn("policy", "remove", "frozen")
        self.cairn("group", "remove", "staff")
        self.cairn("group", "create", "staff", "--attach", "use")
        self.assertEqual((self.rights(user), swift("GET", f"/{self.bucket}/k").status), ([403, 403], 403))

    def test_a_service_account_has_only_its_policies_and_no_login(self):
        self.store_policy("create", "read", statement("Allow", "s3:GetObject", "*"))
        self.cairn("user", "create", "robot", "--service-account", "--attach", "read")
        self.assertEqual(self.cairn("user", "show", "robot")["keys"], [])
        self.assertRegex(self.node.cli("user", "list").stdout, r"robot .* named")
        robot = self.client_of(self.cairn("key", "create", "--user", "robot"))
        self.assertEqual((self.rights(robot), robot.request("PUT", "of-robot").status), ([200, 403], 403))
        self.assertIn("always limited", self.refusal("user", "update", "robot", "--no-limited"))
        smb.set_password(self.node, "robot")
        self.assertIn("has no login", log_in(self.node, "robot").stderr)

    def test_a_removed_user_leaves_no_grant_in_a_named_policy(self):
        name = self.new_user().name
        self.store_policy("create", "become",
                          {"Effect": "Allow", "Action": "sts:AssumeRole", "Resource": f"arn:aws:iam:::role/{name}"})
        self.cairn("user", "remove", name)
        self.assertIn(f"{name}~removed", self.cairn("policy", "show", "become")["policy"])

    def test_a_role_keeps_the_denials_of_the_key_that_assumed_it(self):
        role = f"arn:aws:iam:::role/{self.owner.name}"
        allow = {"Effect": "Allow", "Action": "sts:AssumeRole", "Resource": role}
        for denials, rights in (([], [200, 200]), ([statement("Deny", "s3:PutObject", "*")], [200, 403])):
            (self.tmp / "policy").write_text(policy(allow, *denials))
            key = self.client_of(self.cairn("key", "create", "--user", "admin", "--policy", self.tmp / "policy"))
            self.assertEqual(self.rights(key.session(RoleArn=role)), rights)

    def test_enabling_a_user_revives_no_temporary_credentials(self):
        caller, other = self.new_user(), self.new_user()
        role = f"arn:aws:iam:::role/{other.name}"
        self.set_user_policy(caller, {"Effect": "Allow", "Action": "sts:AssumeRole", "Resource": role})
        for user, statuses in ((caller, [403, 403]), (other, [200, 403]), (caller, [403, 403])):
            sessions = [caller.session(), caller.session(RoleArn=role)]
            self.cairn("user", "enable", user.name)
            self.assertEqual([session.request("GET").status for session in sessions], [200, 200])
            self.cairn("user", "disable", user.name)
            self.cairn("user", "enable", user.name)
            self.assertEqual([session.request("GET").status for session in sessions], statuses)

    def test_sessions_return_neither_with_their_user_nor_with_a_namesake(self):
        for commands in (("disable", "enable"), ("remove", "create")):
            user = self.person()[0]
            swift, temporary = user.swift(), user.session()
            consoles = [ConsoleSession(self.node, {"access_key": user.access_key, "secret_key": user.secret_key}),
                        ConsoleSession(self.node, {"user": user.name, "password": smb.PASSWORD})]
            self.assertEqual([console.status("/console/s3") for console in consoles], [200, 200])
            for command in commands:
                self.cairn("user", command, user.name)
            self.assertEqual([console.status("/console/s3") for console in consoles], [401, 401])
            self.assertEqual([swift("GET", "").status, temporary.request("GET").status], [401, 403])
            if "enable" in commands:
                self.assertLess(user.swift()("GET", "").status, 300)

    def test_the_audit_log_names_who_is_behind_a_temporary_key(self):
        user = self.new_user()
        session = user.session()
        session.ok("PUT", "audited")
        session.ok("DELETE", "audited")
        origin = f"as user {user.name}, issued to access key {user.access_key}"
        lines = (f"got the temporary key {session.access_key} as user {user.name}",
                 f"created bucket audited {origin}", f"deleted bucket audited {origin}")
        eventually(lambda: all(any(line in node.log() for node in self.nodes) for line in lines), "all is logged")

    def test_the_audit_log_finds_a_console_change_by_its_key_as_typed(self):
        console = ConsoleSession(self.node, {"access_key": self.owner.access_key, "secret_key": self.owner.secret_key})
        query = urllib.parse.urlencode({"bucket": self.bucket, "key": "proj/报告.txt"})
        self.assertEqual(console.send("PUT", f"/console/s3?{query}", "x")[0].status, 200)
        entry, = eventually(lambda: self.cairn("audit", "--contains", "proj/报告")["entries"], "the entry is found")
        self.assertIn("console PUT", entry["text"])

    def test_removing_a_token_ends_those_that_it_has_created(self):
        api = AdminApi(self.node)
        for name in ("first", "second", "third"):
            api.token = api.new_token(name, "administrator")
        self.assertEqual(api.call("DELETE", "/v1/tokens/first").status, 409)
        self.assertRegex(self.node.cli("token", "remove", "first").stdout, "'second'.*\n.*'third'")
        self.assertEqual(api.call("GET", "/v1/volumes").status, 401)

    def test_a_key_needs_a_user(self):
        self.assertIn("--user", self.refusal("key", "create"))

    def test_users_manage_their_own_keys(self):
        user, api = self.person()
        made = json.loads(cli_as(self.node, api.token, "--json", "self", "key", "create", "--valid", "1h").stdout)

        def listed():
            return {key["access_key"]: key for key in api.ok("GET", "/v1/self/keys")["keys"]}
        self.assertEqual(set(listed()), {user.access_key, made["access_key"]})
        self.assertIsNone(listed()[made["access_key"]]["last_used_unix_ns"])
        self.client_of(made).ok("GET")
        eventually(lambda: listed()[made["access_key"]]["last_used_unix_ns"], "its use is noted")
        short = api.ok("POST", "/v1/self/keys", {"valid_seconds": 1})
        eventually(lambda: listed()[short["access_key"]]["expired"], "it expires")
        self.assertEqual(self.client_of(short).request("GET").code, "InvalidAccessKeyId")
        self.assertEqual(api.call("POST", "/v1/self/keys", {"user": "admin"}).status, 400)
        self.assertEqual(api.call("DELETE", f"/v1/self/keys/{self.owner.access_key}").status, 404)
        api.ok("DELETE", f"/v1/self/keys/{made['access_key']}")
        self.assertEqual(self.client_of(made).request("GET").status, 403)
        by_key = ConsoleSession(self.node, {"access_key": user.access_key, "secret_key": user.secret_key})
        self.assertEqual(by_key.status("/v1/self/keys"), 403)

    def test_a_new_password_ends_all_logins(self):
        user, api = self.person()
        self.assertEqual(api.call("POST", "/v1/self/password", {"password": "", "new_password": "x" * 8}).status, 403)
        done = cli_as(self.node, api.token, "self", "password", lines=[smb.PASSWORD, "battery staple"])
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(api.call("GET", "/v1/self").status, 401)
        self.assertEqual(log_in(self.node, user.name).returncode, 6)
        api.token = log_in(self.node, user.name, "battery staple").stdout.strip()
        self.assertEqual(api.ok("GET", "/v1/self")["user"], user.name)
        api.token = api.token.replace(user.name, self.person()[0].name)
        self.assertEqual(api.call("GET", "/v1/self").status, 401)
        self.assertNotIn("battery staple", self.node.log())

    def test_a_login_needs_no_nt_hash(self):
        user, api = self.person()
        self.assertFalse(smb.set_password(self.node, user.name, "only for logins", "--no-smb")["has_password"])
        api.token = log_in(self.node, user.name, "only for logins").stdout.strip()
        change = {"password": "only for logins", "new_password": "battery staple"}
        self.assertFalse(api.ok("POST", "/v1/self/password", change)["has_password"])
        self.assertFalse(smb.set_password(self.node, user.name)["has_password"])
        self.assertTrue(smb.set_password(self.node, user.name, smb.PASSWORD, "--smb")["has_password"])
        smb.set_password(self.node, user.name, smb.PASSWORD, "--no-smb")
        self.cairn("user", "password", user.name, "--remove")
        self.assertEqual(log_in(self.node, user.name).returncode, 6)
        self.assertFalse(smb.set_password(self.node, user.name)["has_password"])
        smb.set_password(self.node, user.name, smb.PASSWORD, "--smb")
        self.cairn("user", "password", user.name, "--remove")
        self.assertTrue(smb.set_password(self.node, user.name)["has_password"])
        self.assertEqual(self.api.call("POST", "/v1/users/admin/password", {"password": "x", "smb": False}).status, 400)

    def test_the_role_follows_the_groups_and_disabling_ends_everything(self):
        user, api = self.person()
        console = ConsoleSession(self.node, {"user": user.name, "password": smb.PASSWORD})
        swift, temporary = user.swift(), user.session()
        for method, path, _ in api.operations():
            if path.startswith("/v1/") and not path.startswith("/v1/self"):
                self.assertEqual(api.send(method, path.replace("{", "").replace("}", "")).status, 403, path)
        self.cairn("group", "create", "ops", "--role", "viewer")
        self.cairn("group", "add-user", "ops", user.name)
        listing = f"/console/s3?bucket={self.bucket}"
        self.assertEqual([console.status(path) for path in ("/v1/volumes", "/v1/tokens", listing)], [200, 403, 403])
        self.cairn("group", "update", "ops", "--role", "administrator")
        derived = AdminApi(self.nodes[0])
        derived.token = api.new_token("left-behind", "administrator")
        derived.token = derived.new_token("grandchild", "viewer")
        derived.ok("GET", "/v1/volumes")
        self.cairn("fs", "create", "kept")
        api.ok("POST", "/v1/client-keys", {"name": "laptop", "file_systems": ["kept"]})
        self.assertIn(f"login {user.name} at", self.nodes[0].log())
        self.assertEqual(console.status(listing), 200)
        self.cairn("group", "remove-user", "ops", user.name)
        self.assertEqual([console.status(path) for path in ("/console/s3", listing)], [200, 403])
        self.assertEqual(derived.call("GET", "/v1/volumes").status, 401)

        self.assertRegex(self.node.cli("user", "disable", user.name).stdout,
                         r"(?s)left-behind.*grandchild.*key 'laptop'")
        self.assertEqual([user.request("GET").status, temporary.request("GET").status, swift("GET", "").status,
                          console.status("/v1/self"), log_in(self.node, user.name).returncode], [403, 403, 401, 401, 6])
        self.cairn("user", "enable", user.name)
        self.assertEqual((user.request("GET").status, api.call("GET", "/v1/self").status), (200, 401))
        self.assertEqual(self.api.call("GET", "/v1/tokens/grandchild").status, 404)

    @unittest.skipUnless(smb.can_serve(), "Samba needs root and /dev/fuse")
    def test_a_group_carries_a_share(self):
        names = [self.person()[0].name for _ in range(3)]
        self.cairn("fs", "create", "team")
        self.cairn("share", "create", "team", "--fs", "team")
        self.addCleanup(self.cairn, "share", "remove", "team")
        self.cairn("group", "create", "team")
        self.cairn("share", "allow", "team", "--group", "team")
        self.cairn("group", "add-user", "team", *names)
        self.assertEqual(self.api.ok("GET", "/v1/shares/team")["groups"], [{"group": "team", "access": "read-write"}])
        self.cairn("share", "allow", "team", names[0], "--read-only")
        self.assertIn("would get read-write access", self.refusal("share", "revoke", "team", names[0]))
        self.cairn("share", "allow", "team", names[0])
        self.assertIn("still has read-write access", self.node.cli("share", "revoke", "team", names[0]).stdout)
        eventually(lambda: smb.state(self.node) == "serving", "Samba serves")
        for name, command, status in ((names[0], ("user", "disable", names[0]), "LOGON_FAILURE"),
                                      (names[1], ("group", "remove-user", "team", names[1]), "ACCESS_DENIED"),
                                      (names[2], ("group", "remove", "team"), "ACCESS_DENIED")):
            smb.smbclient(self.node, "team", f"mkdir {name}", user=name)
            self.cairn(*command)
            self.assert_status(status, smb.Client, self.node, "team", name)

    def test_a_migration_keeps_groups_and_joins_nobody_to_a_local_one(self):
        self.cairn("group", "create", "local", "--role", "administrator")
        files = {"users": {"mia": {"secretKey": "s" * 8, "status": "enabled"}}, "svcaccts": {}, "user_mappings": {},
                 "policies": {"all": json.loads(policy(statement("Allow", "s3:*", "*"))),
                              "no-put": json.loads(policy(statement("Deny", "s3:PutObject", "*")))},
                 "groups": {name: {"status": "enabled", "members": ["mia"]} for name in ("moved", "local")},
                 "group_mappings": {"moved": {"policy": "all"}, "local": {"policy": "no-put"}}}

        def migrate():
            with zipfile.ZipFile(self.tmp / "iam.zip", "w") as out:
                for name, content in files.items():
                    out.writestr(f"iam-assets/{name}.json", json.dumps(content))
            items = self.cairn("migrate", "minio", self.tmp / "iam.zip", "--yes")["items"]
            return {item["name"]: item["change"] for item in items}
        mia = User(self.node.endpoint(), "mia", "mia", "s" * 8)
        self.assertEqual(migrate(), {"local": "skip", "moved": "create", "mia": "create"})
        self.assertEqual((self.cairn("user", "show", "mia")["groups"], self.rights(mia)), (["moved"], [200, 403]))
        self.assertEqual(self.cairn("group", "show", "moved")["policies"], ["all"])
        self.assertEqual(migrate(), {"local": "skip", "moved": "none", "mia": "none"})
        files["groups"]["moved"]["members"] = []
        self.assertEqual((migrate()["mia"], self.rights(mia)), ("update", [403, 403]))


if __name__ == "__main__":
    suite.main()
