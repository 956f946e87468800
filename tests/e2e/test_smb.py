#!/usr/bin/env python3
"""SMB on one node, with smbclient: shares, users, and the life of Samba's processes."""

import errno
import os
import pathlib
import re
import signal
import socket
import struct
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import cluster, files, payload, smb, suite, tenants  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.cluster import FULL, eventually  # noqa: E402


@unittest.skipUnless(smb.can_serve(), "Samba needs root and /dev/fuse")
class Shares(files.FileTest, smb.Assertions):
    settings = {"reactors": 1, "mode": "economy"}

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.uid = smb.add_user(cls.node, "alice")["uid"]
        smb.add_user(cls.node, "bob")

    def cairn(self, *arguments):
        return tenants.answer(self.node, *arguments)

    def refusal(self, *arguments):
        done = self.node.cli(*arguments)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        return done.stderr

    def settle(self):
        eventually(lambda: smb.state(self.node) == "serving", "Samba serves")

    def share(self, *options):
        self.cairn("share", "create", self.name, "--fs", self.name, "--user", "alice", *options)
        self.settle()

    def client(self, commands, *options, **more):
        return smb.smbclient(self.node, self.name, commands, *options, **more)

    def session(self, user="alice", **more):
        return self.enterContext(smb.Client(self.node, self.name, user, **more))

    def test_files_streams_and_previous_versions(self):
        self.share("--user", "bob")
        data = payload.make(1, 5 << 20)
        (self.tmp / "old").write_bytes(data)
        (self.tmp / "new").write_bytes(b"new")
        self.client(f"lcd {self.tmp}; mkdir d; put old d/f; put new d/f:note; put new top", "-m", "SMB2_10")
        handle = self.nfs.lookup(self.nfs.lookup(self.root, "d"), "f")
        self.assertTrue(self.nfs.read(handle, 4 << 20, 4096) == data[4 << 20:][:4096])
        self.fs("snapshot", "create", f"{self.name}@monday")
        # Until then, smbclient 4.22 reports an error for the empty list.
        eventually(lambda: "@GMT-" in self.client("allinfo d/f", check=False), "it is offered")
        version = re.search(r"@GMT-[-.\d]+", self.client("allinfo d/f"))[0]
        self.client(f"lcd {self.tmp}; get d/f:note note; put new d/f; get {version}/d/f back; rm top",
                    "--client-protection=sign", user="bob")
        self.assertEqual((self.tmp / "note").read_bytes(), b"new")
        self.assertTrue((self.tmp / "back").read_bytes() == data)
        self.assertIn("has the share", self.refusal("fs", "remove", self.name, "--force", "--yes"))

    def test_small_files_and_listings_take_few_requests(self):
        self.share()
        count = 200
        for number in range(count):
            (self.tmp / f"f{number}").write_bytes(payload.make(number, 3000))

        def cost(metric, commands):
            before = self.node.metric(metric)
            said = self.client(commands)
            return self.node.metric(metric) - before, said
        # A mount that loses its core between the parts of a file takes a commit more, so the best tenth counts.
        tenths = [cost("file_batches_total", f"lcd {self.tmp}; prompt; mput f*{digit}")[0] for digit in range(10)]
        self.assertLessEqual(min(tenths), 2.2 * count / 10, tenths)
        self.client("setmode f7 +h")
        self.crash()
        self.settle()
        requests, listing = cost("file_requests_total", "ls")
        self.assertLessEqual(requests, 0.1 * count)
        attributes = dict(re.findall(r"^  (f\d+) +(\w+) +3000 ", listing, re.M))
        self.assertEqual(attributes, {f"f{number}": "AH" if number == 7 else "A" for number in range(count)})

    def test_what_a_client_has_flushed_or_closed_survives_a_crash(self):
        self.share()
        client, data = self.session(), payload.make(1, 5000)
        handles = {name: client.open(name) for name in ("through", "flushed", "closed", "read")}
        for name, handle in handles.items():
            client.write(handle, 0, data, write_through=name == "through")
        client.flush(handles["flushed"])
        client.close(handles["closed"])
        self.assertEqual(self.nfs.read(self.nfs.lookup(self.root, "read"), 0, 5000), data)
        client.close(client.open("hidden"))
        hidden = client.open("hidden", smb.READ_ATTRIBUTES | smb.WRITE_ATTRIBUTES)
        client.set_info(hidden, 4, struct.pack("<32xI4x", 0x22))  # FileBasicInformation
        client.close(hidden)
        self.crash()
        self.settle()
        self.assertRegex(self.client("ls hidden"), r"hidden +AH ")
        client = self.session()
        for name in handles:
            self.assertEqual(client.read(client.open(name), 0, 5000), data, name)

    def test_an_orderly_stop_stores_what_is_buffered(self):
        self.share()
        client = self.session()
        client.write(client.open("f"), 0, b"never flushed")
        self.node.restart()
        self.nfs = self.connect()
        self.assertEqual(self.nfs.read(self.nfs.lookup(self.root, "f"), 0, 100), b"never flushed")

    def test_a_full_quota_fails_the_close(self):
        self.share()
        self.fs("quota", self.name, "--size", "1MiB")
        (self.tmp / "large").write_bytes(payload.make(1, 3 << 20))
        self.assertIn("NT_STATUS_DISK_FULL", self.client(f"lcd {self.tmp}; put large", check=False))

    def test_a_full_quota_never_leaves_a_flush_without_a_response(self):
        self.share()
        data = payload.make(1, 60_000)

        def overfill(client, write_through):
            handle = client.open("f")
            for number in range(25):
                client.write(handle, number * len(data), data, write_through=write_through)
            client.flush(handle)

        client = self.session(timeout=30)
        self.fs("quota", self.name, "--size", "1MiB")
        # The mount has seldom seen the quota by now.
        with self.assertRaises((ConnectionError, smb.SmbError)):
            overfill(client, False)
        time.sleep(3)
        for write_through in (False, True):
            self.assert_status("DISK_FULL", overfill, self.session(timeout=30), write_through)

    def test_access_ends_with_its_reason(self):
        # To Samba, this name could be everybody's SID, and the password has all that means something in its files.
        user, password = "S-1-1-0", "%U [global]\t\\ #;: é😀 "
        smb.add_user(self.node, user, password)
        self.share("--user", user)
        self.assert_status("ACCESS_DENIED", self.session, "bob")
        self.assert_status("LOGON_FAILURE", self.session, user)
        own, other = self.session(user, password=password), self.session()
        kept = other.open("f")
        self.cairn("share", "allow", self.name, "bob", "--read-only")
        self.settle()
        reader = self.session("bob")
        self.assert_status("ACCESS_DENIED", reader.open, "f")
        reader.open("f", smb.READ)
        self.cairn("user", "disable", user)
        self.cairn("share", "revoke", self.name, "bob")
        self.settle()
        for client in (own, reader):
            eventually(client.is_disconnected, "it is disconnected")
        self.assert_status("ACCESS_DENIED", reader.connect, self.name)
        self.assert_status("LOGON_FAILURE", self.session, user, password=password)
        other.write(kept, 0, b"undisturbed")
        self.cairn("user", "enable", user)
        self.settle()
        self.assertRaises(ConnectionError, own.connect, self.name)
        self.session(user, password=password)
        self.cairn("user", "remove", user)
        smb.add_user(self.node, user)
        self.settle()
        self.assert_status("ACCESS_DENIED", self.session, user)
        self.assertEqual([one["user"] for one in self.cairn("share", "show", self.name)["users"]], ["alice"])
        self.assertNotIn("[global]", self.node.log())

    def test_a_share_for_smb_only_with_encryption(self):
        self.share("--profile", "smb-only", "--encrypt")
        self.assert_status("ACCESS_DENIED", self.session)  # SMB 2.1 can't encrypt.
        self.client("mkdir d")
        with files.mounted(self.node, self.name) as (top, _):
            self.assertEqual((top / "d").stat().st_uid, self.uid)
            with self.assertRaises(OSError) as caught:
                (top / "f").touch()
            self.assertEqual(caught.exception.errno, errno.EROFS)
            self.assertIn("same profile", self.refusal("share", "create", "second", "--fs", self.name))
            self.cairn("share", "remove", self.name)
            (top / "f").touch()

    @unittest.skipUnless(FULL, "waits for a stopped supervisor")
    def test_a_mount_stops_buffering_when_its_profile_changes_at_once(self):
        def processes(word):
            return {pid: words for pid, words in smb.descendants(self.node.process.pid).items() if word in words}

        def buffers():
            return {"--write-back" in words for words in processes(self.name).values()}
        self.share()
        self.assertEqual(buffers(), {True})
        supervisor = max(processes("smb"))
        os.kill(supervisor, signal.SIGSTOP)  # It misses the time without a share.
        try:
            self.cairn("share", "remove", self.name)
            self.cairn("share", "create", self.name, "--fs", self.name, "--user", "alice", "--profile", "smb-only")
        finally:
            os.kill(supervisor, signal.SIGCONT)
        eventually(lambda: buffers() == {False}, "the mount is replaced")
        self.settle()
        self.client("mkdir d")

    def test_bad_requests(self):
        for name in ("global", "Homes", "a]b", "a%U", "a\nb", "IPC$", "", "x" * 64):
            self.assertIn("name", self.refusal("share", "create", name, "--fs", self.name))
        self.assertIn("no file system", self.refusal("share", "create", "a", "--fs", "none"))
        self.assertIn("nobody", self.refusal("share", "create", "a", "--fs", self.name, "--user", "nobody"))
        self.assertIn("profile", self.refusal("share", "create", "a", "--fs", self.name, "--profile", "fast"))
        self.assertIn("no share", self.refusal("share", "show", "a"))
        self.cairn("user", "create", "Alice")
        self.assertIn("ignores case", self.refusal("share", "create", "a", "--fs", self.name, "--user", "Alice"))
        for password, options in (("", ()), ("x" * 257, ()), ("x", ("--uid", 0)), ("x", ("--uid", self.uid))):
            self.assertRaises(suite.ProgramFailed, smb.set_password, self.node, "bob", password, *options)

    def test_no_process_outlives_the_node_or_the_last_share(self):
        accounts = pathlib.Path("/etc/passwd").read_text()
        self.share()

        def assert_all_end(end):
            self.session().open("f", share=0)
            processes = smb.descendants(self.node.process.pid)
            self.assertIn("/usr/sbin/smbd", [words[0] for words in processes.values()])
            end()
            eventually(lambda: all(map(smb.has_ended, processes)), "Samba and its mounts have ended")

        def remove_all():
            for share in self.cairn("share", "list")["shares"]:
                self.cairn("share", "remove", share["name"])

        def kill(word):
            os.kill(min(pid for pid, words in smb.descendants(self.node.process.pid).items() if word in words),
                    signal.SIGKILL)
        ends = [self.crash]
        if FULL:
            ends += [self.node.restart, lambda: kill("/usr/sbin/smbd"), lambda: kill("mount")]
        for end in ends:
            assert_all_end(end)
            eventually(lambda: "blocks" in self.client("ls", check=False), "Samba serves again")
            self.settle()
        assert_all_end(remove_all)
        self.assertEqual(smb.state(self.node), "idle")
        self.assertEqual(pathlib.Path("/etc/passwd").read_text(), accounts)
        self.assertNotIn("/run/cairn/files", pathlib.Path("/proc/mounts").read_text())


@unittest.skipUnless(smb.can_serve(), "hiding files needs root")
class Lacking(unittest.TestCase):
    def assert_refused(self, node, *causes):
        tenants.answer(node, "fs", "create", "projects")
        said = node.cli("share", "create", "projects", "--fs", "projects").stderr
        for cause in causes:
            self.assertIn(cause, said)
        self.assertNotIn("smb", node.ready["endpoints"])
        self.assertEqual(tenants.answer(node, "status")["health"], "ok")

    def test_a_machine_without_samba_fuse_and_rights(self):
        hide = 'mount -t tmpfs none /usr/sbin; mount --bind -o nodev /dev/null /dev/fuse; ' \
               'exec setpriv --bounding-set -sys_admin "$@"'
        command = [suite.need("unshare"), "--mount", "sh", "-ec", hide, "sh", str(nodes.bin_folder() / "cairnd")]
        # In any shape, the default device: other disks need wipefs, which is hidden too.
        with cluster.Member(command=command, settings={"device.path": None}) as node:
            self.assert_refused(node, "apt-get install samba", "/dev/fuse", "as root")

    @unittest.skipUnless(FULL, "only in the full run")
    def test_a_port_in_use(self):
        with socket.create_server(("127.0.0.1", 0), reuse_port=True) as other:
            port = other.getsockname()[1]
            with cluster.Member(settings={"ports.smb": port}) as node:
                self.assert_refused(node, "in use")
                other.close()
                tenants.answer(node, "share", "create", "projects", "--fs", "projects")
                node.stop()
                with socket.create_server(("127.0.0.1", port)):
                    node.start()
                    eventually(lambda: smb.state(node) == "failed", "the node reports it")
                    self.assertIn("in use", tenants.answer(node, "status")["problems"][0])
                    self.assertEqual(node.health()["problems"][0]["code"], "smb_failed")
                    self.assertEqual(node.cli("health").returncode, 1)
                eventually(lambda: smb.state(node) == "serving", "Samba starts")
                self.assertEqual(node.answer("health")["problems"], [])


if __name__ == "__main__":
    suite.main()
