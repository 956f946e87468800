#!/usr/bin/env python3
"""ACLs through Linux's NFS client, and sparse files and autofs with FUSE, under Debian's own kernel."""

import os
import pathlib
import sys
import tempfile
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import guest, node, suite, syscalls  # noqa: E402
from cairntest.syscalls import ACCESS_ACL, DEFAULT_ACL, acl, as_user, outcome  # noqa: E402

HERE = pathlib.Path(__file__).resolve()


class InGuest(syscalls.MountTest):
    device_size = "256MiB"

    def mount_nfs(self, version):
        folder, port = self.enterContext(tempfile.TemporaryDirectory()), self.node.endpoint("nfs").rpartition(":")[2]
        options = f"vers={version},proto=tcp,port={port}"
        options += f",mountproto=tcp,mountport={port},nolock" if version == "3" else ""
        suite.run(["mount", "-t", "nfs", "-o", options, f"127.0.0.1:/{self.name}", folder])
        self.addCleanup(suite.run, ["umount", folder])
        return pathlib.Path(folder)

    def test_acls(self):
        top, users = self.mount(), {1000: 7, 1001: 6, 1002: 0}
        (top / "d").mkdir()
        os.setxattr(top / "d", ACCESS_ACL, acl(0o755, {1000: 7}))
        os.setxattr(top / "d", DEFAULT_ACL, acl(0o755, users))
        for version, mask in (("fuse", 6), ("3", 6), ("4.1", 4), ("4.2", 6)):
            mount = top if version == "fuse" else self.mount_nfs(version)
            for exclusive in (False, True):
                name = f"{version}-{exclusive}"
                with as_user(1000, 1000):
                    (mount / name).touch(exist_ok=not exclusive)
                    (mount / "d" / name).touch(exist_ok=not exclusive)
                self.assertEqual((top / name).stat().st_mode & 0o777, 0o644, name)
                self.assertEqual(os.getxattr(top / "d" / name, ACCESS_ACL), acl(0o654, users, mask=mask), name)
                with as_user(1001, 1001):
                    self.assertEqual(outcome((mount / "d" / name).write_text, "a"), 1 if mask == 6 else "EACCES", name)
                with as_user(1002, 1002):
                    self.assertEqual(outcome((mount / "d" / name).read_text), "EACCES", name)

    def test_nfs3_sets_acls(self):
        self.fs("allow", self.name, "127.0.0.0/8", "--no-root-squash")
        top, mount = self.mount(), self.mount_nfs("3")
        (mount / "d").mkdir()
        for kind, count in ((DEFAULT_ACL, 0), (ACCESS_ACL, 1), (DEFAULT_ACL, 507), (ACCESS_ACL, 507)):
            wanted = acl(0o750, dict.fromkeys(range(count), 5))
            os.setxattr(mount / "d", kind, wanted)
            self.assertEqual([os.getxattr(one / "d", kind) for one in (top, mount)], [wanted] * 2)
        for kind in (ACCESS_ACL, DEFAULT_ACL):
            os.removexattr(mount / "d", kind)
        self.assertEqual(os.listxattr(top / "d"), [])

    def test_an_open_directory_sees_another_mounts_acl(self):
        top, other = self.mount(), self.mount()
        (other / "d").mkdir()
        directory = os.open(top / "d", os.O_RDONLY)
        self.addCleanup(os.close, directory)
        # The pause outlasts the kernel's attributes, but not their lease.
        for user, pause in ((1, 0), (2, 0), (3, 2), (4, 0)):
            time.sleep(pause)
            os.setxattr(other / "d", ACCESS_ACL, acl(0o750, {user: 5}))
            if user == 2:
                os.stat(directory)
            self.assertEqual(os.getxattr(directory, ACCESS_ACL), acl(0o750, {user: 5}), user)

    def test_nfs4_sets_acls(self):
        self.fs("allow", self.name, "127.0.0.0/8", "--no-root-squash")
        top, setfacl = self.mount(), suite.need("nfs4_setfacl")
        for version in ("4.1", "4.2"):
            path = self.mount_nfs(version) / version
            path.mkdir(0o750)
            suite.run([setfacl, "-a", "A:fdg:500:RWX", path])
            self.assertIn("A:fdig:500:rwaDxtcy", suite.run([suite.need("nfs4_getfacl"), path]).stdout)
            self.assertNotEqual(suite.run([setfacl, "-a", "A:f:1000:R", path], check=False).returncode, 0)
            for kind in (ACCESS_ACL, DEFAULT_ACL):
                self.assertEqual(os.getxattr(top / version, kind), acl(0o750, groups={500: 7}))
            with as_user(1000, 500):
                (path / "f").touch()
            with as_user(1001, 501):
                self.assertEqual(outcome(os.listdir, path), "EACCES")


class Host(unittest.TestCase):
    def check(self, *arguments):
        command = ["env", f"CAIRN_BIN={node.bin_folder()}", sys.executable, *arguments]
        status, output = guest.Guest(modules=["fuse", "nfsv3", "nfsv4", "autofs4"]).run(command, 1500)
        self.assertEqual(status, 0, output)
        self.assertNotIn("skipped", output)

    def test_acls(self):
        self.check(HERE, "InGuest")

    def test_an_automounter(self):
        self.check(HERE.parent.parent / "cluster/test_fstab.py", "-k", "automounter")

    def test_seeks_and_copies(self):
        self.check(HERE.parent.parent / "cluster/test_file_calls.py", "-k", "seek", "-k", "exchange")


def load_tests(loader, *_):
    return loader.loadTestsFromTestCase(Host)


if __name__ == "__main__":
    suite.main()
