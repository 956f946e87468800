#!/usr/bin/env python3
"""The commands of docs/operating/disaster-recovery.md: three nodes are backed up under load and destroyed, and one new
node restores them."""

import concurrent.futures
import contextlib
import hashlib
import os
import pathlib
import random
import stat
import struct
import sys
import tempfile
import threading
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import cluster, files, guide, nvme, offsite, smb, suite, tenants  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.admin_api import AdminApi  # noqa: E402

PAGE, MIB = 4096, 1 << 20
VOLUME_BYTES = 64 * MIB
NAMESPACES = {"data": 3, "log": 7}
# u::rwx, u:1234:r--, g::r-x, m::r-x, o::---
ACL = struct.pack("<I" + "HHi" * 5, 2, 1, 7, -1, 2, 4, 1234, 4, 5, -1, 16, 5, -1, 32, 0, -1)


def digest(data):
    return hashlib.sha256(data).hexdigest()


def connect(node, volume, host=1):
    return nvme.Host(node.endpoint("nvmf"), "nqn.2026-12.io.cairn:db", NAMESPACES[volume], host)


def create_volumes(node):
    node.answer("target", "create", "db")
    node.answer("target", "allow", "db", nvme.host_nqn(1))
    for name, number in NAMESPACES.items():
        AdminApi(node).ok("POST", "/v1/volumes",
                          {"name": name, "bytes": VOLUME_BYTES, "target": None, "labels": {"team": "db"}})
        node.answer("target", "attach", "db", name, "--number", str(number))
    node.answer("volume", "limit", "log", "--iops", "50000")
    with connect(node, "data") as disk:
        for offset in range(MIB, 41 * MIB, MIB):  # more than one pack
            disk.write(offset, os.urandom(MIB))


def create_files(root):
    (root / "busy").mkdir()
    (root / "a/b/empty").mkdir(parents=True)
    for size in (0, 1, PAGE + 1, 65536, 9 * MIB + 3):
        (root / f"a/{size}").write_bytes(os.urandom(size))
    (root / os.fsdecode(b"not utf-8 \xff\n")).write_text("text " * 50_000)
    with open(root / "sparse", "wb") as sparse:
        sparse.seek(20 * MIB + 5)
        sparse.write(b"between holes")
        sparse.truncate(30 * MIB)
    os.link(root / "a/1", root / "a/b/link")
    os.symlink("../nowhere", root / "a/symlink")
    os.mkfifo(root / "fifo")
    os.mknod(root / "device", stat.S_IFCHR | 0o600, os.makedev(1, 3))
    os.chown(root / "a/1", 1234, 5678)
    os.chmod(root / "a/1", 0o6751)
    os.utime(root / "a/1", ns=(1_000_000_001, 2_000_000_002))
    os.setxattr(root / "a/0", "user.large", os.urandom(20_000))
    os.setxattr(root / "a/65536", "system.posix_acl_access", ACL)
    os.setxattr(root / "a/b", "system.posix_acl_default", ACL)


def create_objects(node):
    """The bucket's owner, and a user who may read some of it."""
    owner, reader = tenants.User.create(node, "owner"), tenants.User.create(node, "reader")
    node.answer("kms", "create", "vault")
    owner.create_bucket("photos")
    owner.put("photos", "shared/a", b"before versioning", {"content-type": "text/x-test", "x-amz-meta-camera": "one"})
    owner.set_versioning("photos")
    owner.configure("photos", "policy",
                    tenants.policy(tenants.statement("Allow", "s3:GetObject", "photos/shared/*", reader.name)))
    owner.configure("photos", "lifecycle", "<LifecycleConfiguration><Rule><ID>tmp</ID><Prefix>tmp/</Prefix><Status>"
                    "Enabled</Status><Expiration><Days>9</Days></Expiration></Rule></LifecycleConfiguration>")
    owner.put("photos", "shared/a", b"second", {"x-amz-tagging": "k=v"})
    owner.put("photos", "public", b"for all", {"x-amz-acl": "public-read"})
    owner.put("photos", "secret", os.urandom(100_000),
              {"x-amz-server-side-encryption": "aws:kms", "x-amz-server-side-encryption-aws-kms-key-id": "vault"})
    owner.multipart("photos", "parts", [os.urandom(5 * MIB), b"end"])
    owner.put("photos", "gone", b"deleted")
    owner.delete("photos", "gone")
    return owner, reader


def describe_files(root):
    found, first_names = {}, {}
    for path in [root, *sorted(root.rglob("*"))]:
        name, info = str(path.relative_to(root)), path.lstat()
        entry = found[name] = {field: getattr(info, f"st_{field}") for field in
                               ("mode", "uid", "gid", "size", "nlink", "rdev", "atime_ns", "mtime_ns", "ctime_ns")}
        entry["same_as"] = first_names.setdefault(info.st_ino, name)
        if path.is_symlink():
            entry["target"] = os.readlink(path)
            continue
        entry["xattrs"] = {key: digest(os.getxattr(path, key)) for key in os.listxattr(path)}
        if path.is_file():
            entry["content"] = digest(path.read_bytes())
    return found


def describe_bucket(owner):
    found = [owner.ok("GET", "photos", query=[(name, "")]).body for name in ("policy", "lifecycle", "acl")]
    for key, version, is_marker in owner.versions("photos"):
        if is_marker:
            found.append((key, "marker"))
            continue
        query = [("versionId", version)]
        got = owner.get("photos", key, query=query)
        headers = {name: value for name, value in got.headers.items()
                   if name.lower() not in ("date", "x-amz-request-id", "x-amz-id-2", "x-amz-replication-status")}
        documents = [owner.get("photos", key, query=[*query, (name, "")]).body for name in ("tagging", "acl")]
        found.append((key, digest(got.body), headers, documents))
    return found


def describe_settings(api):
    wanted = {"volumes/log": ("bytes", "block_bytes", "limits"), "targets/db": ("nqn", "iqn", "hosts"),
              "file-systems/projects": ("quota", "exports"), "shares/projects": ("file_system", "profile", "users")}
    found = {(path, name): api.ok("GET", f"/v1/{path}")[name] for path, names in wanted.items() for name in names}
    # The narrowest network decides, whatever the order.
    found["file-systems/projects", "exports"].sort(key=lambda export: export["network"])
    return found


class Load:
    """Each round writes its number to the volume `log` and then to `data`, and changes files and objects."""

    def __init__(self, node, root, owner):
        self.node, self.root, self.owner = node, root, owner
        self.rounds, self.stop = 0, threading.Event()

    @contextlib.contextmanager
    def running(self):
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            self.writer = pool.submit(self.write)
            try:
                yield self
            finally:
                self.stop.set()
                self.writer.result()

    def advance(self):
        """Waits for more rounds, and returns the last that is acknowledged."""
        wanted = self.rounds + 20
        cluster.eventually(lambda: self.rounds >= wanted or self.writer.done(), "the clients make progress")
        return self.rounds

    def write(self):
        with connect(self.node, "log") as log, connect(self.node, "data") as data:
            while not self.stop.wait(0.01):
                number = self.rounds + 1
                for disk in (log, data):
                    disk.write(random.randrange(PAGE, VOLUME_BYTES, PAGE), os.urandom(PAGE))
                    disk.write(0, number.to_bytes(PAGE, "little"))
                (self.root / "busy/new").write_bytes(os.urandom(random.randrange(100_000)))
                (self.root / "busy/new").rename(self.root / f"busy/{number % 30}")
                if number % 10 == 0:
                    self.owner.put("photos", f"busy/{number % 70}", os.urandom(30_000))
                self.rounds = number


@unittest.skipUnless(smb.can_serve(), "needs root and /dev/fuse")
class Drill:
    maxDiff = None

    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir=nodes.scratch_folder())))
        self.page = guide.Page("../operating/disaster-recovery")
        self.far = self.site_type(self).s3
        offsite.create_locked_bucket(self.far, "backups")
        self.far.create_bucket("copies")
        self.far.set_versioning("copies")
        (self.folder / "secret.txt").write_text(self.far.secret_key + "\n")

    def follow(self, heading, node):
        script = guide.fill(self.page.take(heading),
                            {"https://s3.example.org": f"http://{self.far.netloc}", "KEY": self.far.access_key})
        env = {"PATH": f"{nodes.bin_folder()}:{os.environ['PATH']}", "CAIRN_TOKEN": node.ready["admin_token"],
               "CAIRN_ENDPOINT": node.endpoint("admin")}
        print(suite.run(["sh", "-exc", script], env=env, cwd=self.folder).stdout)

    def populate(self, node):
        create_volumes(node)
        self.owner, self.reader = create_objects(node)
        self.token = AdminApi(node).new_token("monitor", "viewer")
        node.answer("fs", "create", "projects", "--size", "1GiB")
        node.answer("fs", "allow", "projects", "192.0.2.0/24", "--read-only")
        smb.set_password(node, self.owner.name)
        node.answer("share", "create", "projects", "--fs", "projects", "--user", self.owner.name)

    def back_up_under_load(self, node, root):
        """The snapshot of the last backup, which is incremental."""
        with Load(node, root, self.owner).running() as load:
            load.advance()
            self.follow("Prepare", node)
            self.follow("Prepare", node)
            cluster.eventually(lambda: node.answer("schedule", "show", "hourly")["last_success_unix_ns"],
                               "the schedule's first backup succeeds")
            self.acknowledged = load.advance()
            self.follow("Check", node)
            load.advance()
        self.follow("Check", node)
        self.assert_protected(node)
        node.answer("schedule", "pause", "hourly")  # The next hour may begin.
        offsite.wait_for_jobs(node)
        return node.answer("backup", "list", "--remote", "offsite", "--volume", "data")["backups"][-1]["snapshot"]

    def assert_protected(self, node):
        states = {source["name"]: source["state"] for source in node.answer("backup", "status")["sources"]}
        self.assertEqual(states, dict.fromkeys(("data", "log", "projects", "photos", "configuration"), "ok"))

    def record(self, node, root, snapshot):
        self.settings = describe_settings(AdminApi(node))
        self.files = describe_files(root / ".snapshots" / snapshot)
        self.bucket = describe_bucket(self.owner)
        self.volumes = {}
        for name in NAMESPACES:
            node.answer("volume", "create", f"{name}-then", "--from", f"{name}@{snapshot}")
            self.volumes[name] = digest(offsite.read_volume(node, f"{name}-then"))

    def compare_data(self, node):
        rounds = {}
        for name, expected in self.volumes.items():
            with connect(node, name) as disk:
                image = b"".join(disk.read(offset, MIB) for offset in range(0, VOLUME_BYTES, MIB))
            self.assertEqual(digest(image), expected, name)
            self.assertEqual(node.answer("volume", "show", name)["labels"]["team"], "db")
            rounds[name] = int.from_bytes(image[:PAGE], "little")
        self.assertGreaterEqual(rounds["data"], self.acknowledged)
        self.assertIn(rounds["log"] - rounds["data"], (0, 1), "the volumes are from different instants")
        with files.mounted(node, "projects") as (root, _):
            self.assertEqual(describe_files(root), self.files)
            self.assertLess((root / "sparse").stat().st_blocks * 512, 5 * MIB)
        self.assertEqual(describe_bucket(self.owner.at(node)), self.bucket)

    def compare_permissions(self, node):
        viewer = AdminApi(node, self.token)
        self.assertEqual(describe_settings(viewer), self.settings)
        self.assertEqual(viewer.call("DELETE", "/v1/volumes/log").status, 403)
        self.assertRaises(nvme.NvmeError, connect, node, "data", host=2)
        for user, expected in ((self.reader, [200, 200, 403]), (tenants.User(node.endpoint()), [200, 403, 403])):
            statuses = [user.at(node).request("GET", "photos", key).status for key in ("public", "shared/a", "parts")]
            self.assertEqual(statuses, expected)

    def test_one_new_node_restores_a_destroyed_cluster(self):
        with cluster.Cluster(3) as original:
            node = original.nodes[-1]
            self.populate(node)
            with files.mounted(node, "projects") as (root, _):
                create_files(root)
                self.record(node, root, self.back_up_under_load(node, root))
            for node in original.nodes:
                node.kill()
        self.assertFalse(any(node.folder.exists() for node in original.nodes))

        stored = [self.far.versions(bucket) for bucket in ("backups", "copies")]
        with cluster.Member("2GiB") as node:
            self.follow("Restore", node)
            self.compare_data(node)
            self.compare_permissions(node)
            self.assertTrue(node.answer("schedule", "show", "hourly")["paused"])
            self.assertEqual([self.far.versions(bucket) for bucket in ("backups", "copies")], stored)
            self.follow("Return to service", node)
            self.assert_protected(node)
        self.assertEqual(self.page.left, {})


class ToCairn(Drill, unittest.TestCase):
    site_type = offsite.CairnSite


class ToMinio(Drill, unittest.TestCase):
    site_type = offsite.MinioSite


if __name__ == "__main__":
    suite.main()
