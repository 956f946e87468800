#!/usr/bin/env python3
"""A snapshot is copied into a new file system, in parts that are interrupted, repeated and overlapped."""

import concurrent.futures
import os
import pathlib
import random
import stat
import struct
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import files, nfs, suite  # noqa: E402
from cairntest.admin_api import AdminApi  # noqa: E402

MIB = 1 << 20
# The owner, user 7, the group, the mask and others.
ACL = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in (
    (1, 7, -1), (2, 5, 7), (4, 5, -1), (16, 5, -1), (32, 0, -1)))


def populate(root):
    data = random.Random(1).randbytes(5 * MIB)
    (root / "a/b/c").mkdir(parents=True)
    (root / "empty").mkdir()
    for number in range(70):
        (root / f"a/small {number}").write_bytes(data[number:number * 500])
    (root / "a/b/c/large").write_bytes(data)
    (root / "a/b/after").write_bytes(data[:MIB])
    with open(root / "sparse", "wb") as sparse:
        for offset in (MIB, 9 * MIB - 5):
            sparse.seek(offset)
            sparse.write(b"between holes")
        sparse.truncate(20 * MIB)
    for name in ("first", "a/b/c/second"):
        os.link(root / "a/b/after", root / name)
    os.symlink("nowhere", root / "a/link")
    os.chown(root / "a/link", 5, 6, follow_symlinks=False)
    os.mkfifo(root / "fifo")
    os.setxattr(root / "first", "user.note", b"\0binary")
    os.setxattr(root / "sparse", "system.posix_acl_access", ACL)
    os.setxattr(root / "a", "system.posix_acl_default", ACL)
    for name, mode in (("first", 0o6751), ("a/b", 0o3770), (".", 0o751)):
        os.chown(root / name, 1234, 4321)
        os.chmod(root / name, mode)
    os.utime(root / "a/b/c", ns=(1, 2))
    os.sync()


def describe(root):
    found, first_names = {}, {}
    for path in sorted([root, *root.rglob("*")]):
        name, info = str(path.relative_to(root)), path.lstat()
        xattrs = {one: os.getxattr(path, one, follow_symlinks=False)
                  for one in os.listxattr(path, follow_symlinks=False)}
        content = os.readlink(path) if path.is_symlink() else stat.S_ISREG(info.st_mode) and hash(path.read_bytes())
        found[name] = (info.st_mode, info.st_uid, info.st_gid, info.st_size, info.st_mtime_ns, info.st_nlink,
                       first_names.setdefault(info.st_ino, name), xattrs, content)
    return found


class FileCopyTest(files.FileTest):
    maxDiff = None

    def setUp(self):
        super().setUp()
        self.source = self.name + "@s"
        self.api = AdminApi(self.node)

    def send(self, path, body):
        return self.api.call("POST", "/v1/file-systems" + path, body)

    def new_destination(self, suffix, **quota):
        name = f"{self.name[:50]}-{suffix}"
        for network in self.api.ok("POST", "/v1/file-systems", {"name": name, **quota})["exports"]:
            self.send(f"/{name}/revoke", {"network": network["network"]})
        return name

    def part(self, name, **more):
        return self.api.ok("POST", f"/v1/file-systems/{name}/copy", {"source": self.source, **more})

    def fail_before_last_file(self, name, file_count):
        """A part that fails stores no position, as after a crash. So the next ones repeat its work."""
        self.assertEqual(self.send(f"/{name}/quota", {"files": file_count - 1}).status, 200)
        while (response := self.send(f"/{name}/copy", {"source": self.source})).status == 200:
            self.assertFalse(response.body["complete"])
        self.assertIn("exceed its quota", str(response.body))
        self.assertEqual(self.fs("show", name)["usage"]["files"], file_count - 1)
        self.send(f"/{name}/quota", {"files": 0})

    def test_the_copy_equals_the_snapshot_however_it_is_interrupted(self):
        with files.mounted(self.node, self.name) as (root, _):
            populate(root)
            self.fs("snapshot", "create", self.source)
            expected = describe(root / ".snapshots/s")
            used = self.usage()
            (root / "a/b/c/large").write_bytes(b"later")
        whole, stepped, raced, repeated = map(self.new_destination, ("whole", "stepped", "raced", "repeated"))
        while not self.part(whole)["complete"]:
            pass

        steps = 0
        while not self.part(stepped, work_ms=0)["complete"]:
            steps += 1
            if steps == 20:
                self.fail_before_last_file(stepped, used["files"])
            if steps == 50:
                self.crash()
        self.assertGreater(steps, 115)

        def race(_):
            request = {"source": self.source, "work_ms": 20}
            while not (reply := self.send(f"/{raced}/copy", request)).body.get("complete"):
                self.assertTrue(reply.status == 200 or "send this one again" in str(reply.body), reply.body)
        with concurrent.futures.ThreadPoolExecutor(3) as threads:
            list(threads.map(race, range(3)))
            list(threads.map(lambda _: self.fs("copy", self.source, repeated), range(2)))

        for name in (whole, stepped, raced, repeated):
            with self.subTest(name), files.mounted(self.node, name) as (root, _):
                self.assertEqual(describe(root), expected)
                self.assertLessEqual(self.fs("show", name)["usage"]["bytes"], used["bytes"] + MIB)

    def test_refusals(self):
        def assert_refused(name, source, pattern):
            response = self.send(f"/{name}/copy", {"source": source})
            self.assertGreaterEqual(response.status, 400)
            self.assertRegex(str(response.body), pattern)
        self.nfs.write(self.nfs.create(self.root, "file"), 0, bytes(range(256)) * 4096)
        self.fs("snapshot", "create", self.source)
        small, other = self.new_destination("small", bytes=4096), self.new_destination("other")
        assert_refused(small, self.name, "FILE_SYSTEM@SNAPSHOT")
        assert_refused(small, self.name + "@none", "has no snapshot")
        assert_refused(self.name, self.source, "cairn fs revoke")
        token = self.api.new_token("scoped", "provisioner", scope="k8s-")
        foreign = AdminApi(self.node, token).call("POST", "/v1/file-systems/k8s-a/copy", {"source": self.source})
        self.assertEqual(foreign.status, 403)
        assert_refused(small, self.source, "exceed its quota")
        self.send(f"/{small}/quota", {"bytes": 0})
        self.assertEqual(self.part(small)["bytes"], MIB)
        assert_refused(small, self.name + "@none", "is a copy of")
        for path, body in ((f"/{small}/update", {"labels": {"cairn/copy-of": None}}),
                           ("", {"name": "fake", "labels": {"cairn/copy-of": self.source}})):
            self.assertEqual(self.api.call("POST", "/v1/file-systems" + path, body).status, 400)
        for export in self.api.ok("GET", f"/v1/file-systems/{self.name}")["exports"]:
            self.fs("revoke", self.name, export["network"])
        assert_refused(self.name, self.source, "has files")
        self.assertFalse(self.part(other, work_ms=0)["complete"])
        for verb in ("remove", "create"):
            self.fs("snapshot", verb, self.source)
        assert_refused(other, self.source, "has been replaced")


class FullPool(suite.NodeTest):
    needs_process = True
    device_size = "256MiB"

    def test_a_copy_that_does_not_fit_is_removed(self):
        self.node.cli("fs", "create", "large")
        client = self.enterContext(nfs.Client(self.node.endpoint("nfs")))
        file = client.create(client.mount("/large"), "file")
        for offset in range(0, 140 * MIB, MIB):
            client.write(file, offset, b"x" * MIB)
        self.node.cli("fs", "snapshot", "create", "large@s")
        done = self.node.cli("fs", "copy", "large@s", "twin", timeout=200)
        self.assertIn("the partial copy was removed", done.stderr)
        self.assertEqual(self.node.cli("fs", "show", "twin").returncode, 4)


if __name__ == "__main__":
    suite.main()
