#!/usr/bin/env python3
"""POSIX ACLs through FUSE and NFS, against the kernel's own in a tmpfs."""

import os
import pathlib
import random
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import nfs, nfs4, suite, syscalls  # noqa: E402
from cairntest.nfs import opaque, words  # noqa: E402
from cairntest.nfs4 import status_of  # noqa: E402
from cairntest.syscalls import ACCESS_ACL, DEFAULT_ACL, acl, as_user, outcome  # noqa: E402

USERS = [{"uid": 1000, "gid": 100}, {"uid": 1001, "gid": 101, "groups": (100,)},
         {"uid": 1002, "gid": 102, "groups": (101,)}, {"uid": 1003, "gid": 103}]
READ, SEARCH, MODIFY, EXECUTE = 1, 2, 4, 32


def permissions(path):
    found = path.stat()
    acls = [outcome(os.getxattr, path, name) for name in (ACCESS_ACL, DEFAULT_ACL)]
    return oct(found.st_mode), found.st_uid, found.st_gid, acls, sorted(os.listxattr(path))


def rights(path):
    """As NFS's ACCESS has them, for an open file, so that the directories above it don't count."""
    needs = {READ: 4, SEARCH: 1, MODIFY: 3} if os.path.isdir(path) else {READ: 4, EXECUTE: 1, MODIFY: 2}
    return sum(right for right, mode in needs.items() if os.access(path, mode))


def draw_acl(rng):
    def named(first):
        return {first + rng.randrange(4): rng.randrange(8) for _ in range(rng.randrange(3))}
    return acl(rng.randrange(0o1000) | 0o100, named(1000), named(100), rng.choice((None, rng.randrange(8))))


class Acls(syscalls.MountTest):
    def local(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        suite.run(["mount", "-t", "tmpfs", "none", folder])
        self.addCleanup(suite.run, ["umount", folder])
        return folder

    def connect4(self, **who):
        return self.enterContext(nfs4.Client(self.node.endpoint("nfs"), **who)).begin()

    def compare_rights(self, local, mounted, handle, clients):
        descriptors = [os.open(path, os.O_PATH) for path in (local, mounted)]
        for descriptor in descriptors:
            self.addCleanup(os.close, descriptor)
        wanted = words(READ | SEARCH | MODIFY | EXECUTE)
        for user, (v3, v4) in zip(USERS, clients):
            with as_user(**user):
                expected, by_fuse = (rights(f"/proc/self/fd/{descriptor}") for descriptor in descriptors)
            reply = v3.call(nfs.ACCESS, opaque(handle) + wanted)
            self.assertEqual(reply.optional_attributes().mode, local.stat().st_mode & 0o7777)
            by_v4 = v4.on(handle, nfs4.Op(words(3) + wanted, lambda result: result.take(">2I")[1]))
            self.assertEqual((by_fuse, reply.word(), by_v4), (expected,) * 3, (user, permissions(local)))

    def test_random_changes_match_the_kernel(self):
        top, other, local, rng = self.mount(), self.mount(), self.local(), random.Random(1)
        self.fs("allow", self.name, "127.0.0.0/8", "--no-root-squash")
        root, clients = self.connect(uid=0), [(self.connect(**user), self.connect4(**user)) for user in USERS]
        names = []
        for step in range(400):
            if step % 40 == 0:
                names = [pathlib.Path(str(step))]
                call, arguments, name, user = os.mkdir, [0o777], names[0], rng.choice(USERS)
            else:
                name, mode = rng.choice(names), rng.randrange(0o4000) | 0o300
                user = USERS[(local / name).stat().st_uid - 1000] if rng.random() < 0.7 else rng.choice(USERS)
                kind = rng.choice((ACCESS_ACL, DEFAULT_ACL))
                call, *arguments = rng.choice([(os.mkdir, mode), (os.mknod, mode), (pathlib.Path.touch, mode),
                                               (os.chmod, mode), (os.removexattr, kind),
                                               *[(os.setxattr, kind, draw_acl(rng))] * 3])
                if call in (os.mkdir, os.mknod, pathlib.Path.touch):
                    name /= str(step)
            with as_user(**user, umask=rng.choice((0, 0o022, 0o077))):
                self.assertEqual(outcome(call, top / name, *arguments), outcome(call, local / name, *arguments), step)
            if (local / name).exists():
                names.append(name)
                self.assertEqual(permissions(other / name), permissions(local / name), (step, call))
                self.compare_rights(local / name, other / name, root.lookup(self.root, *name.parts), clients)

    def test_a_cached_acl_does_not_return_under_a_new_name(self):
        top, other = self.mount(), self.mount()
        (top / "f").touch()
        for name in ("first", "second"):
            os.setxattr(top / "f", ACCESS_ACL, acl(0o600, {1001: 4}))
            os.link(top / "f", top / name)
            with as_user(1001, 100):
                self.assertTrue(os.access(other / "f", os.R_OK))
                time.sleep(2)  # The kernel's attributes expire, and its ACL doesn't.
            os.setxattr(top / "f", ACCESS_ACL, acl(0o600, {1001: 0}))
            time.sleep(2)  # The leader grants leases again.
            with as_user(1001, 100):
                self.assertFalse(os.access(other / name, os.R_OK))

    def test_only_a_member_of_the_group_keeps_the_set_group_id_bit(self):
        path = self.mount() / "f"
        path.touch()
        os.chown(path, 1000, 500)
        for uid, groups, mode in ((0, (), 0o2750), (1000, range(400, 501), 0o2750), (1000, (), 0o750)):
            path.chmod(0o2700)
            with as_user(uid, 100, groups):
                os.setxattr(path, ACCESS_ACL, acl(0o750))
            self.assertEqual(path.stat().st_mode & 0o7777, mode)

    def test_nfs_enforces_them_in_snapshots_and_after_a_crash(self):
        top = self.mount()
        (top / "d").mkdir()
        (top / "d/f").write_text("secret")
        os.setxattr(top / "d", ACCESS_ACL, acl(0o701, {1000: 7}))
        os.setxattr(top / "d/f", ACCESS_ACL, acl(0o606, {1000: 6, 1001: 0}))
        directory, file = self.nfs.lookup(self.root, "d"), self.nfs.lookup(self.root, "d", "f")
        self.fs("snapshot", "create", self.name + "@s")
        for uid, status in ((1000, "OK"), (1001, "ACCES")):
            v3, v4 = self.connect(uid=uid), self.connect4(uid=uid)
            for call in ((v3.read, file), (v3.write, file, 0, b"s"), (v3.create, directory, str(uid)),
                         (v3.names, directory), (v4.open, directory, "f"), (v4.on, directory, nfs4.readdir()),
                         (v4.on, file, nfs4.setxattr("a", "b"))):
                self.assertEqual(status_of(*call), status, call)
        os.removexattr(top / "d/f", ACCESS_ACL)
        self.crash()
        denied = self.connect(uid=1001)
        self.assertEqual(denied.read(file), b"secret")
        self.assert_fails("ACCES", denied.remove, directory, "f")
        self.assert_fails("ACCES", denied.read, denied.lookup(self.root, ".snapshots", "s", "d", "f"))
        with as_user(1001, 100):
            self.assertEqual(outcome((top / ".snapshots/s/d/f").read_text), "EACCES")
        self.assertEqual(outcome(os.removexattr, top / ".snapshots/s/d/f", ACCESS_ACL), "EROFS")

    def test_what_nfs_creates_inherits_them(self):
        top, client = self.mount(), self.connect4()
        mode_umask = words(3, 0, 0, 1 << 17) + opaque(words(0o777, 0o077))
        client.on(self.root, nfs4.Op(words(6, 2) + opaque("plain") + mode_umask))
        self.assertEqual((top / "plain").stat().st_mode & 0o777, 0o700)
        self.assert_fails("INVAL", client.on, self.root, nfs4.Op(words(34) + nfs4.ANONYMOUS + mode_umask))
        os.setxattr(top, DEFAULT_ACL, acl(0o750, {1001: 7}))
        client.on(self.root, nfs4.Op(words(6, 2) + opaque("d") + mode_umask))
        self.assertEqual(permissions(top / "d")[3], [acl(0o750, {1001: 7})] * 2)
        file = self.nfs.create(self.root, "f", 0o666)
        self.assertEqual(os.getxattr(top / "f", ACCESS_ACL), acl(0o650, {1001: 7}, mask=6))
        self.nfs.setattr(file, mode=0o640)
        self.assertEqual(os.getxattr(top / "f", ACCESS_ACL), acl(0o650, {1001: 7}, mask=4))

    def test_tools_copy_them(self):
        top, local = self.mount(), self.local()
        (local / "d").mkdir()
        os.setxattr(local / "d", DEFAULT_ACL, acl(0o750, {1000: 7}, {100: 5}))
        for name in ("d/inherited", "d/plain", "d/longest"):
            (local / name).touch()
        os.removexattr(local / "d/plain", ACCESS_ACL)
        os.setxattr(local / "d/longest", ACCESS_ACL, acl(0o640, dict.fromkeys(range(507), 4)))
        suite.run([suite.need("rsync"), "-aAX", f"{local}/d/", top / "synced"])
        suite.run(["cp", "-a", top / "synced", top / "copied"])
        for name in (".", "inherited", "plain", "longest"):
            self.assertEqual(permissions(top / "copied" / name), permissions(local / "d" / name))
        self.assertEqual(outcome(os.setxattr, top, ACCESS_ACL, acl(0o640, dict.fromkeys(range(508), 4))), "E2BIG")


if __name__ == "__main__":
    suite.main()
