#!/usr/bin/env python3
"""What Windows and macOS need of SMB, and what SMB and a FUSE mount see of each other."""

import errno
import fcntl
import itertools
import os
import pathlib
import re
import struct
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import files, payload, smb, suite, syscalls, tenants  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402

BASIC_INFO, ALLOCATION_INFO, END_OF_FILE_INFO = 4, 19, 20


@unittest.skipUnless(smb.can_serve(), "Samba needs root and /dev/fuse")
class Clients(files.FileTest, smb.Assertions):
    settings = {"reactors": 1, "mode": "economy"}

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        for user in ("alice", "bob", "root", "carol@example.org"):
            smb.add_user(cls.node, user)

    def change(self, *arguments):
        tenants.answer(self.node, "share", *arguments)
        eventually(lambda: smb.state(self.node) == "serving", "Samba serves")

    def share(self, *options):
        self.change("create", self.name, "--fs", self.name, "--user", "alice", *options)

    def client(self, commands, *options, **more):
        return smb.smbclient(self.node, self.name, commands, *options, **more)

    def session(self, user="alice", **more):
        return self.enterContext(smb.Client(self.node, self.name, user, **more))

    def mount(self):
        return self.enterContext(files.mounted(self.node, self.name))[0]

    def copy_both_ways(self, sizes, *options):
        for size in sizes:
            (self.tmp / f"out{size}").write_bytes(payload.make(size, size))
        self.client(f"lcd {self.tmp}" + "".join(f"; put out{size} f; get f in{size}" for size in sizes), *options)
        for size in sizes:
            self.assertTrue((self.tmp / f"in{size}").read_bytes() == payload.make(size, size), (size, options))
            (self.tmp / f"in{size}").unlink()

    def test_each_dialect_and_algorithm_signs(self):
        self.share()
        cmac, gmac, hmac = "AES-128-CMAC", "AES-128-GMAC", "HMAC-SHA256"
        cases = [("SMB2_10", hmac), ("SMB3_00", cmac), ("SMB3_02", cmac), ("SMB3_11", cmac), ("SMB3_11", hmac)]
        if gmac in suite.run([suite.need("testparm"), "-sv", "/dev/null"]).stdout:  # Some builds of Samba lack it.
            cases.append(("SMB3_11", gmac))
        for dialect, algorithm in cases:
            self.copy_both_ways((0, 1, 64 << 10, 8 << 20), "--client-protection=sign", "-m", dialect,
                                f"--option=client smb3 signing algorithms={algorithm}")
        self.assertIn("negotiation failed", self.client("ls", "-m", "SMB2_02", check=False))

    def test_each_cipher_encrypts(self):
        self.share("--encrypt")
        ciphers = ("AES-128-CCM", "AES-128-GCM", "AES-256-CCM", "AES-256-GCM")
        for cipher in ciphers:
            self.copy_both_ways((1, 9 << 20), f"--option=client smb3 encryption algorithms={cipher}")
        for offer in itertools.permutations(ciphers, 2):
            self.client("ls", f"--option=client smb3 encryption algorithms={' '.join(offer)}")

    def test_characters_that_windows_reserves(self):
        self.share()
        top, client = self.mount(), self.session()
        for name in ("a\uf022b\uf027c", "space\uf028", "dot\uf029"):
            client.close(client.open(name))
        client.close(client.open("plain:stream"))
        self.assertEqual(sorted(os.listdir(top)), ["a:b|c", "dot\uf029", "plain", "space\uf028"])
        (top / "x:y?").write_bytes(b"posix")
        self.assertIn("x\uf022y\uf025", self.client("ls"))
        handle = client.open("x\uf022y\uf025", smb.READ)
        self.assertEqual(client.read(handle, 0, 10), b"posix")
        self.assertEqual(client.file_system_name(handle), "NTFS")

    def test_names_that_are_not_utf8(self):
        self.share()
        top, client = self.mount(), self.session()
        shown = {b"caf\xe9": "caf\uefe9", "\uefe9".encode(): "\uefee\uefbf\uefa9", "café".encode(): "café"}
        for stored in shown:
            (top / os.fsdecode(stored)).write_bytes(stored)
        listing = self.client("ls").split()
        for stored, name in shown.items():
            self.assertIn(name, listing)
            self.assertEqual(client.read(client.open(name, smb.READ), 0, 10), stored)
        client.close(client.open("new\uefff"))
        self.assertEqual((top / os.fsdecode(b"new\xff")).stat().st_mode & 0o777, 0o664)

    def test_file_systems_with_similar_names_share_no_share_modes(self):
        for name in ("team-a-vol2", "team-c-vol1"):  # Samba's hash of these is the same.
            tenants.answer(self.node, "fs", "create", name)
            self.change("create", name, "--fs", name, "--user", "alice")
            self.enterContext(smb.Client(self.node, name)).open("f", share=0)

    def test_saving_as_office_does(self):
        self.share("--profile", "smb-only", "--user", "bob")
        first, word, preview = self.session(), self.session("bob"), self.session()
        original = first.open("plan.docx", share=smb.SHARE_READ, lease_key=b"1" * 16)
        self.assertEqual(first.lease(), smb.LEASE_ALL)
        first.write(original, 0, b"monday")
        looking = preview.open("plan.docx", smb.READ_ATTRIBUTES, share=0)
        first.close(original)
        draft = word.open("draft.tmp", smb.READ | smb.WRITE | smb.DELETE)
        word.set_info(draft, ALLOCATION_INFO, struct.pack("<Q", 1 << 20))
        word.write(draft, 0, b"tuesday, and more")
        word.set_info(draft, END_OF_FILE_INFO, struct.pack("<Q", 7))
        word.set_info(draft, BASIC_INFO, struct.pack("<4QI4x", 0, 0, 133 * 10**15, 0, 0x20))
        preview.close(looking)
        reader = first.open("plan.docx", smb.READ, share=smb.SHARE_READ)
        self.assert_status("SHARING_VIOLATION", word.open, "plan.docx", smb.DELETE)
        first.close(reader)
        own = word.open("plan.docx", smb.READ, share=smb.SHARE_READ)
        self.assert_status("ACCESS_DENIED", word.rename, draft, "plan.docx")
        word.close(own)
        reader = first.open("plan.docx", smb.READ)
        word.rename(draft, "plan.docx")
        self.assertEqual(first.read(reader, 0, 100), b"monday")
        self.assertEqual((self.mount() / "plan.docx").read_bytes(), b"tuesday")

    def test_a_durable_handle_survives_its_connection(self):
        self.share("--profile", "smb-only", "--acls", "posix")
        with smb.Client(self.node, self.name) as lost:
            handle = lost.open("f", lease_key=b"1" * 16, durable=True)
            self.assertIn(b"DHnQ", lost.granted)
            lost.write(handle, 0, b"before")
        again = self.session(guid=lost.guid)

        def reconnect():
            try:
                return again.open("f", lease_key=b"1" * 16, reconnect=handle)
            except smb.SmbError:  # Samba has yet to notice the loss.
                return None
        self.assert_status("OBJECT_NAME_NOT_FOUND", self.session().open, "f", lease_key=b"1" * 16, reconnect=handle)
        again.write(eventually(reconnect, "the handle is back", 50), 0, b"on")

    def test_locks_hold_between_smb_and_a_mount(self):
        self.share()
        client, top = self.session(), self.mount()
        handle = client.open("f", lease_key=b"1" * 16)
        self.assertEqual(client.lease(), 0)
        client.write(handle, 0, bytes(400))
        file = self.enterContext(open(top / "f", "r+b", buffering=0))
        fcntl.lockf(file, fcntl.LOCK_EX, 100, 0)
        self.assert_status("FILE_LOCK_CONFLICT", client.write, handle, 50, b"x")
        self.assert_status("FILE_LOCK_CONFLICT", client.read, handle, 50, 1)
        self.assert_status("LOCK_NOT_GRANTED", client.lock, handle, 99, 2)
        client.lock(handle, 200, 100)
        with self.assertRaises(OSError) as caught:
            fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB, 10, 250)
        self.assertEqual(caught.exception.errno, errno.EAGAIN)
        for value in (b"a", b"b"):
            os.pwrite(file.fileno(), value, 150)
            self.assertEqual(client.read(handle, 150, 1), value)
        client.close(handle)
        fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB, 10, 250)

    def test_acls_bind_all_but_administrators(self):
        self.share("--user", "bob", "--user", "root", "--acls", "windows")
        alice = self.session()
        alice.close(alice.open("private"))
        self.session("bob").open("private")
        alice.keep_to_owner(alice.open("private", smb.FULL_CONTROL))
        self.node.restart()
        eventually(lambda: smb.state(self.node) == "serving", "Samba serves")
        self.session().open("private")
        for user in ("bob", "root"):
            self.assert_status("ACCESS_DENIED", self.session(user).open, "private")
        self.change("allow", self.name, "bob", "--admin")
        self.session("bob").open("private")

    def test_posix_acls_bind_and_are_inherited(self):
        self.share("--user", "bob")
        top, alice, bob = self.mount(), self.session(), self.session("bob")
        bob.close(bob.open("first"))
        denied = {(top / "first").stat().st_uid: 0}
        os.setxattr(top, syscalls.DEFAULT_ACL, syscalls.acl(0o770, denied))
        alice.write(alice.open("second"), 0, b"data")
        self.assertEqual(os.getxattr(top / "second", syscalls.ACCESS_ACL), syscalls.acl(0o670, denied, mask=6))
        self.assert_status("ACCESS_DENIED", bob.open, "second")
        os.removexattr(top / "second", syscalls.ACCESS_ACL)
        self.assertEqual(bob.read(bob.open("second"), 0, 4), b"data")

    def test_connections_end_with_a_role_or_a_password(self):
        self.share()
        for change in (("share", "allow", self.name, "bob"), ("share", "revoke", self.name, "bob"),
                       ("user", "password", "bob", "--remove")):
            self.change("allow", self.name, "bob", "--admin")
            client = self.session("bob")
            tenants.answer(self.node, *change)
            eventually(client.is_disconnected, f"{change} ends the connection")
        self.assert_status("LOGON_FAILURE", self.session, "bob")
        smb.set_password(self.node, "bob")

    def test_symbolic_links_stay_within_the_share(self):
        self.share()
        top = self.mount()
        (top / "file").write_text("inside")
        os.symlink("file", top / "near")
        os.symlink("/etc/passwd", top / "far")
        self.fs("snapshot", "create", f"{self.name}@monday")
        version = eventually(lambda: re.search(r"@GMT-[-.\d]+", self.client("allinfo file")), "it is offered")[0]
        self.assertIn("inside", self.client("get near -"))
        for directory in ("", f"{version}/", ".snapshots/monday/"):
            self.assertIn("NT_STATUS_", self.client(f"get {directory}far -", check=False))

    def test_users_see_their_own_shares_until_those_are_removed(self):
        self.share("--user", "carol@example.org")
        self.assertIn(f"Disk|{self.name}|", smb.smbclient(self.node, None, ""))
        self.assertNotIn(self.name, smb.smbclient(self.node, None, "", user="bob"))
        self.change("create", "later", "--fs", self.name, "--user", "alice")
        client = self.session("carol@example.org")
        self.change("remove", self.name)
        listed = smb.smbclient(self.node, None, "")
        self.assertIn("Disk|later|", listed)
        self.assertNotIn(self.name, listed)
        eventually(client.is_disconnected, "the connection ends")
        self.assert_status("BAD_NETWORK_NAME", client.connect, self.name)


if __name__ == "__main__":
    suite.main()
