#!/usr/bin/env python3
"""NFSv3 with libnfs, and with a client that sends what real ones don't."""

import concurrent.futures
import pathlib
import socket
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import files, nfs, payload, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.cluster import eventually, free_ports  # noqa: E402
from cairntest.nfs import hyper, opaque, words  # noqa: E402

MIB = 1 << 20


class Libnfs(files.FileTest):
    def url(self, path=""):
        host, _, port = self.node.endpoint("nfs").rpartition(":")
        return f"nfs://{host}/{self.name}/{path}?nfsport={port}&mountport={port}"

    def test_files_of_all_sizes_come_back_after_a_crash(self):
        sizes = (1, 4096, 16384, 16385, MIB + 1, 9 * MIB + 123)
        for size in sizes:
            (self.tmp / "in").write_bytes(payload.make(size, size))
            suite.run([suite.need("nfs-cp"), self.tmp / "in", self.url(f"f{size}")])
        self.crash()
        listing = suite.run(["nfs-ls", self.url()]).stdout
        self.assertEqual({line.split()[-1]: int(line.split()[-2]) for line in listing.splitlines()},
                         {f"f{size}": size for size in sizes})
        for size in sizes:
            suite.run(["nfs-cp", self.url(f"f{size}"), self.tmp / str(size)])
            self.assertTrue((self.tmp / str(size)).read_bytes() == payload.make(size, size), size)

    def test_aligned_data_is_not_copied(self):
        handle, data = self.nfs.create(self.root, "f"), payload.make(1, MIB)
        before = self.node.metric("mem_payload_bytes_copied_total")
        for offset in (0, 3 * MIB + 65536):
            self.nfs.write(handle, offset, data)
            self.assertTrue(self.nfs.read(handle, offset) == data)
        self.assertEqual(self.node.metric("mem_payload_bytes_copied_total"), before)

    def test_a_large_read_tries_a_zero_copy_send(self):
        handle, data = self.nfs.create(self.root, "f"), payload.make(1, MIB)
        self.nfs.write(handle, 0, data)
        self.assertTrue(self.nfs.read(handle, 0) == data)
        eventually(lambda: self.node.metric("mem_zero_copy_sent_bytes_total") > 0, "the send is counted")

    def test_a_listing_has_each_lasting_name_once(self):
        names = [f"name-{i:04}" for i in range(1200)]
        self.nfs.create_all(self.root, names)
        seen, removed, cookie, done, calls = [], set(), 0, False, 0
        while not done:
            entries, done = self.nfs.readdir(self.root, cookie, 2048 if calls % 2 else 512, plus=calls % 2 == 1)
            seen += [entry.name.decode() for entry in entries]
            cookie, calls = entries[-1].cookie if entries else cookie, calls + 1
            if calls == 20:
                removed = set(names[::2])
                self.nfs.remove_all(self.root, removed)
                self.nfs.create_all(self.root, [f"new-{i}" for i in range(50)])
                for name in (names[1], names[-1]):  # Replaced, but there all the time.
                    self.nfs.create(self.root, "temporary")
                    self.nfs.rename(self.root, "temporary", self.root, name)
                self.crash()
        self.assertEqual(len(seen), len(set(seen)))
        self.assertLessEqual(set(names) - removed, set(seen))
        self.assert_fails("TOOSMALL", self.nfs.readdir, self.root, 0, 100)

    def test_listings_and_lookups_in_flight_together_agree_on_who_a_file_is(self):
        composed, decomposed = "\u00e9", "e\u0301"
        self.nfs.create_all(self.root, [composed, decomposed])
        known = self.nfs.getattr(self.root)

        def identities(client):
            found = set()
            for _ in range(30):
                found |= {(one.attributes.fsid, one.attributes.fileid, one.attributes.type)
                          for one in client.readdir(self.root, plus=True)[0]}
                self.assertEqual(client.getattr(self.root), known)
            return frozenset(found)
        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            (seen,) = set(pool.map(identities, [self.connect(source=f"127.0.0.{host}") for host in range(1, 17)]))
        self.assertEqual([fsid for fsid, _, _ in seen], [known.fsid] * 3)

    def test_a_retransmission_happens_once_even_after_a_crash(self):
        made = self.nfs.create(self.root, "a", xid=1 << 30)
        self.nfs.rename(self.root, "a", self.root, "b", xid=2 << 30)
        self.nfs.create(self.root, "c")
        self.nfs.remove(self.root, "c", xid=3 << 30)
        self.nfs.create(self.root, "c")
        self.crash()
        self.assertEqual(self.nfs.create(self.root, "a", xid=1 << 30), made)
        self.nfs.rename(self.root, "a", self.root, "b", xid=2 << 30)
        self.nfs.remove(self.root, "c", xid=3 << 30)
        self.assertEqual(self.nfs.names(self.root), ["b", "c"])
        self.assert_fails("EXIST", self.nfs.create, self.root, "b", xid=1 << 30)

    def test_a_late_copy_of_a_refused_request_has_no_effect(self):
        self.nfs.create(self.root, "a")
        self.assert_fails("EXIST", self.nfs.create, self.root, "a", xid=1 << 30)
        self.assert_fails("NOENT", self.nfs.remove, self.root, "b", xid=2 << 30)
        self.nfs.rename(self.root, "a", self.root, "b")
        self.crash()
        self.assert_fails("EXIST", self.nfs.create, self.root, "a", xid=1 << 30)
        self.assert_fails("NOENT", self.nfs.remove, self.root, "b", xid=2 << 30)
        self.assertEqual(self.nfs.names(self.root), ["b"])

    def test_a_late_copy_of_a_write_undoes_nothing(self):
        handle = self.nfs.create(self.root, "f")
        for offset in (0, MIB):
            old = self.nfs.write_arguments(handle, offset, b"old")
            self.nfs.call(nfs.WRITE, old, xid=1 << 30)
            self.nfs.write(handle, offset, b"new")
            self.connect().call(nfs.WRITE, old, xid=1 << 30)
            self.assertEqual(self.nfs.read(handle, offset, 3), b"new")

    def test_an_exclusive_create_knows_its_verifier(self):
        made = self.nfs.create(self.root, "a", verifier=7)
        self.assertEqual(self.nfs.create(self.root, "a", verifier=7), made)
        self.assert_fails("EXIST", self.nfs.create, self.root, "a", verifier=8)

    def test_an_overwrite_changes_the_times_also_if_they_were_not_stored(self):
        handle = self.nfs.create(self.root, "f")
        self.nfs.write(handle, 0, bytes(65536))
        self.nfs.write(handle, 0, b"first")
        cached = self.nfs.getattr(handle)
        self.nfs.write(handle, 0, b"later")
        self.crash()
        self.assertEqual(self.nfs.read(handle, 0, 5), b"later")
        self.assertGreater(self.nfs.getattr(handle).mtime, cached.mtime)


class Access(files.FileTest):
    def test_exports_decide_at_once_and_by_the_smallest_network(self):
        other = self.connect(source="127.0.0.2")
        handle = other.create(self.root, "f")
        self.fs("allow", self.name, " 127.0.0.0/30 ", "--read-only")
        self.assert_fails("ROFS", other.write, handle, 0, b"x")
        self.fs("allow", self.name, "127.0.0.2", "--read-write")
        other.write(handle, 0, b"x")
        self.fs("allow", self.name, "127.0.0.2", "--privileged-ports")
        self.assert_fails("ACCES", other.read, handle)
        self.assertIn("--privileged-ports", self.node.log_tail())
        for network in ("127.0.0.2", "127.0.0.0/30"):
            self.assertIn("would get more access", self.node.cli("fs", "revoke", self.name, network).stderr)
        self.assert_fails("ACCES", other.read, handle)
        for network in ("127.0.0.0/8", "127.0.0.0/30", "127.0.0.2"):
            self.fs("revoke", self.name, network)
        self.assert_fails("ACCES", self.nfs.read, handle)
        self.assert_fails("ACCES", self.nfs.mount, "/" + self.name)
        self.assertNotIn(self.name.encode(), self.exports())

    def test_a_new_export_trusts_only_root_of_other_machines(self):
        self.fs("allow", self.name, "10.1.0.0/16", "--server-groups")
        self.fs("allow", self.name, "10.2.0.0/16", "--any-port")
        exports = self.fs("allow", self.name, "10.1.7.0/24", "--read-only")["exports"]
        self.assertEqual({rule["network"]: (rule["privileged_ports"], rule["server_groups"]) for rule in exports
                          if rule["network"].startswith("10.")},
                         {"10.1.0.0/16": (True, True), "10.1.7.0/24": (True, True), "10.2.0.0/16": (False, False)})

    def exports(self):
        self.nfs.send(self.nfs.message(5, program=nfs.MOUNT))
        return self.nfs.receive().data

    def test_root_is_squashed_unless_it_is_trusted(self):
        root, secret = self.connect(uid=0, gid=0), self.nfs.create(self.root, "secret", 0o600)
        self.assertEqual(root.getattr(root.create(self.root, "f"))[3:5], (65534, 65534))
        self.assert_fails("ACCES", root.read, secret)
        self.assert_fails("PERM", root.remove, self.root, "secret")
        self.fs("allow", self.name, "127.0.0.0/8", "--no-root-squash")
        root.setattr(secret, uid=5)
        self.assertEqual(root.read(secret), b"")
        self.assertIn(self.name.encode(), self.exports())

    def test_modes_are_enforced(self):
        stranger, colleague = self.connect(uid=2000, gid=2000), self.connect(uid=3000, gid=3000, groups=[1000])
        folder = self.nfs.mkdir(self.root, "d", 0o2770)
        handle = colleague.create(folder, "f", 0o4660)
        self.assertEqual(self.nfs.getattr(handle).gid, 1000)
        self.assert_fails("ACCES", stranger.lookup, folder, "f")
        self.assert_fails("ACCES", stranger.readdir, folder)
        self.assert_fails("ACCES", stranger.write, handle, 0, b"x")
        self.assert_fails("ACCES", stranger.setattr, handle, size=0)
        self.assert_fails("PERM", self.nfs.setattr, handle, mode=0o777)
        self.assert_fails("PERM", self.nfs.setattr, handle, mtime=1)
        self.assert_fails("PERM", colleague.setattr, handle, uid=1000)
        self.nfs.write(handle, 0, b"x")
        self.assertEqual(self.nfs.getattr(handle).mode, 0o660)

    def test_handles_cannot_be_made_up(self):
        first, second = (self.nfs.create(self.root, name) for name in "ab")
        self.fs("create", self.name + "2")
        elsewhere = self.nfs.mount(f"/{self.name}2")
        self.assert_fails("STALE", self.nfs.getattr, first[:32] + second[32:])
        self.assert_fails("STALE", self.nfs.getattr, self.root[:16] + elsewhere[16:32] + self.root[32:])
        self.assert_fails("STALE", self.nfs.getattr, first[:16] + bytes(28))
        self.assert_fails("BADHANDLE", self.nfs.getattr, first[:-4])
        self.assert_fails("XDEV", self.nfs.rename, self.root, "a", elsewhere, "a")
        self.assertEqual(self.nfs.lookup(self.root, "..", ".."), self.root)
        self.assertEqual(self.nfs.mount(f"//{self.name}/../"), self.root)


class Administration(files.FileTest):
    def test_a_quota_stops_growth_and_deletes_go_on(self):
        self.fs("quota", self.name, "--size", "2MiB")
        self.assertEqual(self.fs("quota", self.name, "--files", "3")["quota"], {"bytes": 2 * MIB, "files": 3})
        big, small = self.nfs.create(self.root, "big"), self.nfs.create(self.root, "small")
        self.assert_fails("DQUOT", self.nfs.create, self.root, "third")
        for offset in (0, 1 << 40):
            self.nfs.write(big, offset, bytes(MIB))
        self.assert_fails("DQUOT", self.nfs.write, big, MIB, b"x")
        self.assert_fails("DQUOT", self.nfs.write, small, 0, b"x")
        self.nfs.write(big, 0, b"overwritten")
        self.assertEqual(self.usage(), {"bytes": 2 * MIB, "files": 3, "available_bytes": 0})
        self.nfs.remove(self.root, "big")
        eventually(lambda: self.usage()["bytes"] == 0, "the space is given back")
        self.nfs.write(small, 0, b"x")

    def test_a_snapshot_keeps_names_and_data(self):
        folder = self.nfs.mkdir(self.root, "d")
        names = [f"{i:04}" for i in range(300)]
        self.nfs.create_all(folder, names)
        handle, data = self.nfs.create(self.root, "f"), payload.make(1, MIB)
        self.nfs.write(handle, 0, data)
        self.fs("snapshot", "create", self.name + "@one")
        self.nfs.write(handle, 5, b"changed")
        self.nfs.remove_all(folder, names[::3])
        self.nfs.create_all(folder, ["new"])
        top = self.nfs.lookup(self.root, ".snapshots", "one")
        old = self.nfs.lookup(top, "f")
        self.assertTrue(self.nfs.read(old) == data)
        self.assertTrue(self.nfs.read(handle) == data[:5] + b"changed" + data[12:])
        self.assertEqual(self.nfs.names(self.nfs.lookup(top, "d")), names)
        self.assertEqual(self.nfs.names(self.root), ["d", "f"])
        self.assertNotEqual(self.nfs.getattr(old).fileid, self.nfs.getattr(handle).fileid)
        self.assert_fails("ROFS", self.nfs.write, old, 0, b"x")
        self.assert_fails("ROFS", self.nfs.remove, top, "f")
        self.fs("snapshot", "remove", self.name + "@one")
        self.assert_fails("STALE", self.nfs.read, old)

    def test_mistakes_name_their_cause(self):
        self.nfs.create(self.root, "f")
        for arguments, code, text in (
                (("create", self.name), 5, "exists already"), (("create", "a b"), 2, "letters, digits"),
                (("create", "x", "--size", "much"), 2, "--size"), (("show", "typo"), 4, "cairn fs list"),
                (("remove", self.name), 5, "--force"), (("allow", self.name, "office"), 2, "not a network"),
                (("revoke", self.name, "10.0.0.0/8"), 4, "not exported"), (("quota", self.name), 2, "--size"),
                (("snapshot", "create", self.name), 2, "@"), (("snapshot", "create", self.name + "@a/b"), 2, "letters"),
                (("allow", self.name, "10.1.0.5/16"), 2, "10.1.0.0/16 for its network"),
                (("snapshot", "remove", self.name + "@none"), 4, "no snapshot")):
            with self.subTest(arguments):
                done = self.node.cli("fs", *arguments)
                self.assertIn(text, done.stderr)
                self.assertIn(done.returncode, (code, 1) if code == 2 else (code,))
        with files.mounted(self.node, self.name):
            self.assertIn("add --yes", self.node.cli("fs", "remove", self.name, "--force").stderr)
        self.fs("remove", self.name, "--force")
        self.assert_fails("STALE", self.nfs.getattr, self.root)
        self.assert_fails("NOENT", self.nfs.mount, "/" + self.name)
        self.assertNotIn(self.name, [one["name"] for one in self.fs("list")["file_systems"]])

    def test_a_node_runs_without_nfs_if_its_port_is_taken(self):
        base = free_ports()
        self.enterContext(socket.create_server(("127.0.0.1", base + 5)))
        node = self.enterContext(nodes.Node("512MiB", {"ports.base": base}))
        self.assertNotIn("nfs", node.ready["endpoints"])
        self.assertIn("serves no NFS", node.cli("fs", "create", "local").stdout)


class Malformed(files.FileTest):
    def test_calls_may_come_in_fragments_and_single_bytes(self):
        handle, data = self.nfs.create(self.root, "f"), payload.make(1, 20001)
        message = self.nfs.message(nfs.WRITE, self.nfs.write_arguments(handle, 0, data))
        stream = words(10) + message[:10] + words(0) + words(1 << 31 | len(message) - 10) + message[10:]
        message = self.nfs.message(nfs.WRITE, self.nfs.write_arguments(handle, len(data), b"end"))
        self.nfs.socket.sendall(stream)
        for byte in words(1 << 31 | len(message)) + message:
            self.nfs.socket.sendall(bytes([byte]))
        self.nfs.result()
        self.nfs.result()
        self.assertTrue(self.nfs.read(handle) == data + b"end")

    def test_wrong_calls_get_their_errors(self):
        root, call = opaque(self.root), self.nfs.call
        handle = self.nfs.create(self.root, b"\xff\x01 not UTF-8")
        self.assert_fails("RPC 1", call, 0, program=100099)
        self.assert_fails("RPC 2", call, 0, version=2)
        self.assert_fails("RPC 3", call, 22)
        self.assert_fails("RPC 4", call, nfs.LOOKUP, root + words(0xffffffff))
        self.assert_fails("RPC 4", call, nfs.WRITE, opaque(handle) + hyper(0) + words(8, 0, 8) + b"half")
        self.assert_fails("NAMETOOLONG", self.nfs.create, self.root, "x" * 256)
        for name in ("", "a/b", "a\0b"):
            self.assert_fails("INVAL", self.nfs.create, self.root, name)
        self.assert_fails("EXIST", self.nfs.mkdir, self.root, ".snapshots")
        self.assert_fails("FBIG", self.nfs.write, handle, (1 << 63) - 1, b"x")
        self.assert_fails("ISDIR", self.nfs.read, self.root)
        self.assert_fails("NOT_SYNC", call, nfs.SETATTR, opaque(handle) + nfs.changes(size=9) + words(1, 1, 1))
        self.assertEqual(self.nfs.read(handle, (1 << 64) - 1), b"")
        self.assertEqual(self.nfs.getattr(handle).size, 0)
        self.nfs.credentials = words(6) + opaque(b"")
        self.assert_fails("DENIED", self.nfs.getattr, handle)

    def test_strangers_that_stall_hold_up_no_client(self):
        handle = self.nfs.create(self.root, "f")
        # They take all slots for unadmitted connections. Any further wait for one closes their holders after a second.
        slots = 64
        for _ in range(slots):
            stranger = self.connect()
            message = stranger.message(nfs.WRITE, stranger.write_arguments(bytes(44), 0, bytes(MIB)))
            stranger.socket.sendall(words(1 << 31 | len(message)) + message[:200])
        self.nfs.write(handle, 0, bytes(MIB))
        eventually(lambda: self.node.metric("nfs_connections") == slots + 1, "all are accepted and none is closed", 20)

    def test_what_is_no_call_ends_only_its_connection(self):
        for junk in (b"GET / HTTP/1.1\r\n\r\n", words(0xffffffff), words(1 << 31 | 20000) + bytes(20000)):
            client = self.connect()
            client.socket.sendall(junk)
            self.assertRaises(ConnectionError, client.receive)
        self.assertEqual(self.nfs.names(self.root), [])


if __name__ == "__main__":
    suite.main()
