#!/usr/bin/env python3
"""A cluster as one member of a domain of Samba's Active Directory, with smbclient and Kerberos."""

import json
import pathlib
import re
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import directories, health, network, nfs, nfs4, smb, suite  # noqa: E402
from cairntest.admin_api import AdminApi  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402
from cairntest.directories import PASSWORD, Person, cairn  # noqa: E402

JOIN = ("domain", "join", "corp", "--user=Administrator")
LISTED = "blocks of size"


class Domain(unittest.TestCase, smb.Assertions):
    @classmethod
    def setUpClass(cls):
        folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        folder.chmod(0o755)
        cls.dc = cls.enterClassContext(directories.DomainController(folder))
        for user in ("alice", "bob", "leaver"):
            cls.dc.tool("user", "create", user, PASSWORD)
        for group, members in (("team", "alice,leaver"), ("staff", "team")):
            cls.dc.tool("group", "add", group)
            cls.dc.tool("group", "addmembers", group, members)

    def join(self, name):
        self.name = name
        self.cluster = self.enterContext(network.NetworkCluster(3, settings={"reactors": 1}))
        node = self.cluster.nodes[0]
        self.dc.add_to(node)
        cairn(node, *JOIN, "--name", name)
        node.answer("fs", "create", "projects")
        smb.add_user(node, "local")
        node.answer("share", "create", "projects", "--fs", "projects", "--user", "local")
        node.answer("share", "allow", "projects", "--group", "staff@corp")
        self.assert_member(self.dc.kinit("alice"))
        return node

    def with_tickets(self, node, tickets, commands="ls"):
        """smbclient's output. It has no password with which to fall back to NTLM."""
        host, _, port = node.endpoint("smb").rpartition(":")
        return suite.run([suite.need("smbclient"), *smb.client_options(node), "--realm=CORP.TEST", "-N", "-I", host,
                          "-p", port, "--use-kerberos=required", f"//{self.name}.corp.test/projects", "-c",
                          commands], env={**self.dc.kerberos, "KRB5CCNAME": str(tickets)}, check=False).stdout

    def assert_member(self, tickets):
        for node in self.cluster.nodes:
            self.wait_for_text(lambda: cairn(node, "domain", "test", check=False).stdout, '"serving"')
            self.wait_for_text(lambda: self.with_tickets(node, tickets), LISTED)

    def wait_for_text(self, produce, text):
        try:
            eventually(lambda: text in produce(), text, 300, 1)
        except AssertionError:
            self.assertIn(text, produce())

    def test_users_get_shares_through_groups_and_lose_everything_when_disabled(self):
        node = self.join("files")
        self.assertIn("ACCESS_DENIED", self.with_tickets(node, self.dc.kinit("bob")))
        rid = int(re.search(r"objectSid: \S+-(\d+)", self.dc.tool("user", "show", "bob"))[1])
        share = AdminApi(node).ok("POST", "/v1/shares/projects/allow", {"user": "bob@corp"})
        self.assertEqual((share["users"][0]["uid"], share["users"][0]["in_domain"]), (1_000_000 + rid, True))
        self.assertIn(LISTED, smb.smbclient(node, "projects", "mkdir his; ls", user="CORP\\bob", password=PASSWORD))
        self.assertIn("LOGON_FAILURE", smb.smbclient(node, "projects", "ls", user="CORP\\bob", check=False))
        self.assertIn("Domain_Users@corp", node.answer("user", "show", "bob@corp")["groups"])
        self.assertEqual(directories.log_in(node, "bob@corp", "").status, 401)
        self.assertEqual(directories.assume_role(node, "bob", "").status, 403)
        self.assertIn("LOGON_FAILURE", smb.smbclient(node, "projects", "ls", user="CORP\\bob%", check=False))

        other = self.cluster.nodes[1]
        directories.let_group_read(node, "staff@corp")
        leaver, tickets = Person(other, "leaver@corp"), self.dc.kinit("leaver")
        session = self.enterContext(smb.Client(other, "projects", "leaver@corp.test", PASSWORD))
        self.assertIn("his", self.with_tickets(other, tickets))
        self.assertEqual(leaver.access(), [True] * 4)
        self.dc.tool("user", "disable", "leaver")
        eventually(lambda: not any(leaver.access()) and session.is_disconnected(), "the user is locked out", 300, 1)
        self.assertIn("session setup failed", self.with_tickets(other, tickets))
        self.assertEqual(directories.log_in(other, "leaver@corp").status, 401)
        self.assertEqual(directories.assume_role(other, "leaver").status, 403)

    def test_nfs_gives_a_user_the_groups_of_the_domain(self):
        node = self.join("groups")

        def id_of(kind, name):
            return 1_000_000 + int(re.search(r"objectSid: \S+-(\d+)", self.dc.tool(kind, "show", name))[1])

        def connect(uid):
            return self.enterContext(nfs.Client(node.endpoint("nfs"), uid, uid, source=""))
        root = connect(0)
        node.answer("fs", "allow", "projects", root.socket.getsockname()[0], "--server-groups", "--no-root-squash",
                    "--any-port")
        handle = root.create(root.mount("/projects"), "plans", 0o640)
        root.setattr(handle, gid=id_of("group", "staff"))
        self.assertEqual([nfs4.status_of(connect(id_of("user", user)).read, handle) for user in ("alice", "bob")],
                         ["OK", "ACCES"])

    def test_the_join_survives_a_restart_of_all_nodes_during_an_outage(self):
        self.join("restarted")
        self.dc.stop()
        try:
            for node in self.cluster.nodes:
                node.kill()
            for node in self.cluster.nodes:
                node.start()
            for node in self.cluster.nodes:
                for user in ("local", "RESTARTED\\local"):
                    self.wait_for_text(lambda: smb.smbclient(node, "projects", "ls", user=user, check=False), LISTED)
            health.wait_for(node, "smb_domain_failed")
        finally:
            self.dc.start()
        self.assert_member(self.dc.kinit("alice"))

    def test_the_password_changes_without_a_restart_and_after_an_outage(self):
        node = self.join("rotated")
        tickets = self.dc.kinit("alice")
        self.assertIn(LISTED, self.with_tickets(node, tickets))
        session = self.enterContext(smb.Client(node, "projects", "alice@corp.test", PASSWORD))

        def rotates():
            done = node.cli("--json", "cluster", "rotate-keys", "--keep-s3", timeout=600)
            self.assertTrue(done.stdout, done.stderr)
            for member in self.cluster.nodes:
                member.ready = json.loads(member.ready_path.read_text())
            return "the computer account's password" in json.loads(done.stdout)["replaced"]

        def changed():
            return node.answer("domain", "show")["password_changed_unix_ns"]

        self.assertTrue(rotates())
        self.assert_member(tickets)
        self.assert_member(self.dc.kinit("alice"))
        before = changed()
        self.dc.stop()
        try:
            self.assertFalse(rotates())
            health.wait_for(node, "rotation_unfinished")
        finally:
            self.dc.start()
        eventually(lambda: changed() > before, "the change is finished", 300, 1)
        self.assert_member(self.dc.kinit("alice"))
        self.assertFalse(session.is_disconnected())
        self.assertTrue(rotates())
        eventually(lambda: "rotation_unfinished" not in health.problems(node), "the warning ends")

    def test_joining_again_and_leaving(self):
        node = self.join("again")
        tickets = self.dc.kinit("alice")
        self.assertIn(LISTED, self.with_tickets(node, tickets))
        self.assertIn("step 'login'", cairn(node, *JOIN, password="wrong", check=False).stdout)
        self.assertIn("domain leave", cairn(node, *JOIN, "--first-id=2000000", check=False).stdout)
        self.assertIn("domain leave", node.cli("ldap", "remove", "corp").stderr)
        cairn(node, *JOIN)
        self.wait_for_text(lambda: self.with_tickets(node, tickets), "session setup failed")
        self.assert_member(self.dc.kinit("alice"))
        self.assertEqual(AdminApi(node).ok("GET", "/v1/domain")["workgroup"], "CORP")
        self.assertNotIn(PASSWORD, node.log())

        node.answer("domain", "leave")
        self.wait_for_text(lambda: smb.smbclient(node, "projects", "ls", user="local", check=False), LISTED)
        self.assertNotIn(LISTED, self.with_tickets(node, tickets))
        self.assertIn("--replace", cairn(node, *JOIN, "--name=again", check=False).stdout)
        self.assertIn("choose another name", cairn(node, *JOIN, "--name=dc", "--replace", check=False).stdout)


if __name__ == "__main__":
    directories.enter_own_mounts()
    network.enter_own_network()
    suite.main()
