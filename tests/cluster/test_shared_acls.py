#!/usr/bin/env python3
"""One ACL binds NFS, SMB and FUSE, whichever of them has set it."""

import os
import pathlib
import struct
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import nfs4, smb, suite, syscalls, tenants  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402
from cairntest.nfs import opaque, words  # noqa: E402
from cairntest.nfs4 import status_of  # noqa: E402
from cairntest.syscalls import ACCESS_ACL, DEFAULT_ACL, acl, as_user, outcome  # noqa: E402

NFSACL, GETACL, SETACL = 100227, 1, 2
ALLOW, DENY, AUDIT = range(3)
INHERIT, GROUP = 3, 0x40
R, RW, RWX_DIRECTORY = 1, 7, 0x67
APPEND, CHANGE_ACL = 4, 0x60000
USERS_GID = 100


def entries(xattr, flag=0):
    found = [words(tag | flag, max(who, 0), bits) for tag, bits, who in struct.iter_unpack("<HHi", xattr[4:])]
    return words(len(found), len(found)) + b"".join(found)


def set_by_v3(client, handle, access, default=b""):
    client.call(SETACL, opaque(handle) + words(5) + entries(access) + entries(default, 0x1000), program=NFSACL)


def acl_attribute(*aces):
    values = b"".join(words(*numbers) + opaque(str(who)) for *numbers, who in aces)
    return words(1, 1 << 12) + opaque(words(len(aces)) + values)


def set_by_v4(client, handle, *aces):
    client.on(handle, nfs4.Op(words(34) + nfs4.ANONYMOUS + acl_attribute(*aces)))


def sid(text):
    authority, *parts = map(int, text.split("-")[2:])
    return struct.pack(f"<BB5xB{len(parts)}I", 1, len(parts), authority, *parts)


class SharedAcls(syscalls.MountTest):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.uids = {user: smb.add_user(cls.node, user)["uid"] for user in ("alice", "bob", "carol")}

    def cairn(self, *arguments):
        return tenants.answer(self.node, *arguments)

    def settle(self):
        eventually(lambda: smb.state(self.node) == "serving", "Samba serves")

    def share(self, *options):
        made = self.cairn("share", "create", self.name, "--fs", self.name, "--user", ",".join(self.uids), *options)
        self.settle()
        return made["acls"]

    def connect4(self, **who):
        return self.enterContext(nfs4.Client(self.node.endpoint("nfs"), **who)).begin()

    def session(self, user):
        return self.enterContext(smb.Client(self.node, self.name, user))

    def check_rights(self, path, user, expected, local_groups=()):
        """`expected` is "", "r" or "rw"."""
        who, handle = {"uid": self.uids[user], "gid": USERS_GID}, self.nfs.lookup(self.root, path.name)
        v3, v4, windows = self.connect(**who), self.connect4(**who), self.session(user)

        def by_smb(access):
            try:
                windows.close(windows.open(path.name, access))
            except smb.SmbError as error:
                self.assertEqual(error.args[0], "ACCESS_DENIED")
                return False
            return True
        found = {"smb": [by_smb(smb.READ), by_smb(smb.WRITE)],
                 "3": [status_of(*call) == "OK" for call in ((v3.read, handle), (v3.write, handle, 0, b"x"))],
                 "4": [status_of(v4.on, handle, operation) == "OK"
                       for operation in (nfs4.read(nfs4.ANONYMOUS), nfs4.write(nfs4.ANONYMOUS, 0, b"x"))]}
        with as_user(**who, groups=local_groups):
            found["fuse"] = [os.access(path, mode) for mode in (os.R_OK, os.W_OK)]
        self.assertEqual(found, dict.fromkeys(found, ["r" in expected, "w" in expected]), user)

    def test_each_protocol_sets_the_acl_of_all(self):
        self.assertEqual(self.share(), "posix")
        path, windows, owner = self.mount() / "f", self.session("alice"), self.uids["alice"]
        windows.close(windows.open("f"))
        handle, v3, v4 = self.nfs.lookup(self.root, "f"), self.connect(uid=owner), self.connect4(uid=owner)
        self.check_rights(path, "bob", "rw")
        self.assert_fails("ACCES", self.nfs.write, handle, 0, b"x")
        grants = {sid(f"S-1-22-1-{owner}"): smb.FULL_CONTROL, sid("S-1-5-21-1-2-3-4"): smb.READ}
        setters = {
            "fuse": lambda uid: os.setxattr(path, ACCESS_ACL, acl(0o600, {uid: 4})),
            "3": lambda uid: set_by_v3(v3, handle, acl(0o600, {uid: 4})),
            "4": lambda uid: set_by_v4(v4, handle, (ALLOW, 0, RW, "OWNER@"), (ALLOW, 0, R, uid)),
            "smb": lambda uid: windows.set_acl(windows.open("f", CHANGE_ACL),
                                               {**grants, sid(f"S-1-22-1-{uid}"): smb.READ})}
        for protocol, let_read in setters.items():
            for reader, other in (("bob", "carol"), ("carol", "bob")):
                with self.subTest(protocol=protocol, reader=reader):
                    let_read(self.uids[reader])
                    self.check_rights(path, reader, "r")
                    self.check_rights(path, other, "")

    def test_an_acl_names_a_group(self):
        self.share()
        group = self.cairn("group", "create", "staff", "--gid", "5000")
        for gid, complaint in (("5000", "group 'staff' has the gid"), ("100", "all SMB users")):
            self.assertIn(complaint, self.node.cli("group", "create", "other", "--gid", gid).stderr)
        path, alice = self.mount() / "f", self.session("alice")
        alice.close(alice.open("f"))
        alice.set_acl(alice.open("f", CHANGE_ACL), {sid(f"S-1-22-1-{self.uids['alice']}"): smb.FULL_CONTROL,
                                                    sid(group["sid"]): smb.READ | smb.WRITE})

        def change(*command):
            self.cairn("group", *command)
            self.fs("allow", self.name, "127.0.0.0/8", "--server-groups")  # It empties NFS's cache of groups.
            self.settle()
        for command in (("remove-user", "staff", "bob"), ("remove", "staff")):
            change("add-user", "staff", "bob")
            self.check_rights(path, "bob", "rw", [5000])
            self.check_rights(path, "carol", "")
            member = self.session("bob")
            change(*command)
            eventually(member.is_disconnected, "the former member is disconnected")
            self.check_rights(path, "bob", "")
        self.assertFalse(alice.is_disconnected())

    def test_a_windows_acl_is_enforced_or_refused(self):
        self.share()
        path, alice = self.mount() / "f", self.session("alice")
        alice.close(alice.open("f"))
        bob, everyone, handle = sid(f"S-1-22-1-{self.uids['bob']}"), sid("S-1-1-0"), alice.open("f", CHANGE_ACL)
        for acl_of_windows in (({bob: smb.READ | APPEND},), ({everyone: smb.READ}, {sid("S-1-22-2-5000"): smb.READ})):
            with self.assertRaisesRegex(smb.SmbError, "INVALID_PARAMETER"):
                alice.set_acl(handle, *acl_of_windows)
        self.assertEqual(path.stat().st_mode & 0o777, 0o664)
        for grants, denials, carol in (({everyone: smb.READ}, {bob: smb.FULL_CONTROL}, "r"), ({}, {}, ""),
                                       ({sid("S-1-5-21-1-2-3-4"): smb.READ}, {}, "")):
            alice.set_acl(handle, {everyone: smb.READ})
            alice.set_acl(handle, grants, denials)
            for user, expected in (("alice", "rw"), ("bob", ""), ("carol", carol)):
                self.check_rights(path, user, expected)

    def test_only_the_owner_sets_a_windows_acl(self):
        self.share()
        alice, bob = self.session("alice"), self.session("bob")
        alice.set_acl(alice.open("f", CHANGE_ACL), {sid("S-1-1-0"): smb.FULL_CONTROL})
        with self.assertRaisesRegex(smb.SmbError, "ACCESS_DENIED"):
            bob.set_acl(bob.open("f", CHANGE_ACL), {})

    def test_what_smb_creates_inherits_as_in_posix(self):
        self.share()
        team = self.mount() / "team"
        team.mkdir()
        os.chown(team, 0, 5000)
        team.chmod(0o2777)
        os.setxattr(team, DEFAULT_ACL, acl(0o770, {self.uids["bob"]: 7}))
        alice = self.session("alice")
        alice.close(alice.open("team\\f"))
        self.assertEqual(((team / "f").stat().st_gid, (team / "f").stat().st_mode & 0o777), (5000, 0o660))

    def test_a_file_system_keeps_its_windows_acls(self):
        for options in (("--profile", "smb-only"), ()):
            self.assertEqual(self.share(*options), "windows")
            self.cairn("share", "remove", self.name)
        create = ("share", "create", "second", "--fs", self.name, "--acls")
        self.assertIn("has Windows ACLs", self.node.cli(*create, "posix").stderr)
        os.removexattr(self.mount(), "security.NTACL")
        self.assertEqual(self.share(), "posix")
        self.assertIn("same kind of ACLs", self.node.cli(*create, "windows").stderr)

    def test_nfs3_sets_both_acls_or_neither(self):
        root = self.connect(uid=0, gid=0)
        self.fs("allow", self.name, "127.0.0.0/8", "--no-root-squash")
        handle, longest = root.mkdir(self.root, "d"), acl(0o755, dict.fromkeys(range(507), 5))
        set_by_v3(root, handle, longest, longest)
        self.assert_fails("PERM", set_by_v3, self.nfs, handle, acl(0o777))
        self.assert_fails("INVAL", set_by_v3, root, handle, acl(0o777), longest[:-8])
        self.assert_fails("NOSPC", set_by_v3, root, handle, acl(0o777, dict.fromkeys(range(508), 5)))
        self.fs("allow", self.name, "127.0.0.0/8", "--read-only")
        self.assert_fails("ROFS", set_by_v3, root, handle, acl(0o777))
        self.crash()
        reply = self.connect().call(GETACL, opaque(handle) + words(15), program=NFSACL)
        self.assertEqual(reply.optional_attributes().mode, 0o775)
        self.assertEqual(reply.data[reply.at:], words(15) + entries(longest) + entries(longest, 0x1000))

    def test_only_a_directory_keeps_its_setgid_bit(self):
        top = self.mount()
        for name, make, expected in (("d", self.nfs.mkdir, 0o2770), ("f", self.nfs.create, 0o770)):
            handle = make(self.root, name)
            os.chown(top / name, -1, 500)
            os.chmod(top / name, 0o2750)
            set_by_v3(self.nfs, handle, acl(0o750, {7: 7}))
            self.assertEqual(self.nfs.getattr(handle).mode, expected)

    def test_nfs4_refuses_what_does_not_map(self):
        path, client, handle = self.mount() / "d", self.connect4(), self.nfs.mkdir(self.root, "d")
        base = (ALLOW, 0, RWX_DIRECTORY, "OWNER@"), (ALLOW, 0, R, "EVERYONE@")
        set_by_v4(client, handle, (ALLOW, INHERIT | GROUP, RWX_DIRECTORY, 500), *base)
        for ace in ((AUDIT, 0, R, 7), (ALLOW, 1, R, 7), (ALLOW, 7, R, 7), (ALLOW, 0, 4, 7), (DENY, 0, 0x10000, 7),
                    (ALLOW, 0, R, "bob@example.org"), (DENY, GROUP, R, 500)):
            self.assertEqual(status_of(set_by_v4, client, handle, ace, *base), "INVAL", ace)
        self.assert_fails("PERM", set_by_v4, self.connect4(uid=7, gid=500), handle, *base)
        for kind in (ACCESS_ACL, DEFAULT_ACL):
            self.assertEqual(os.getxattr(path, kind), acl(0o744, groups={500: 7}))
        set_by_v4(client, handle, *base)
        self.assertEqual([outcome(os.getxattr, path, kind) for kind in (ACCESS_ACL, DEFAULT_ACL)], ["ENODATA"] * 2)
        shown = client.on(handle, nfs4.Op(words(9, 1, 1 << 12), lambda reply: reply.data[reply.at:]))
        expected = acl_attribute((ALLOW, 0, 0x1601e7, "OWNER@"), (ALLOW, 0, 0x120081, "GROUP@"),
                                 (ALLOW, 0, 0x120081, "EVERYONE@"))
        self.assertEqual(shown, expected)


if __name__ == "__main__":
    suite.main()
