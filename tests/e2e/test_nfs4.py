#!/usr/bin/env python3
"""NFSv4.1 and 4.2: sessions, opens, locks and their recovery. The kernel's client is tested in tests/vm."""

import fcntl
import os
import pathlib
import random
import signal
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import files, nfs, nfs4, payload, suite  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402
from cairntest.nfs import opaque, words  # noqa: E402
from cairntest.nfs4 import ANONYMOUS, READ, TO_END, WRITE, status_of  # noqa: E402

MIB = 1 << 20


class Nfs4Test(files.FileTest):
    settings = {"reactors": 2}

    def client(self, **who):
        return self.enterContext(nfs4.Client(self.node.endpoint("nfs"), **who)).begin()

    def setUp(self):
        super().setUp()
        self.a = self.client()

    def come_back(self, client):
        """After a restart, up to where it reclaims."""
        client.connect(self.node.endpoint("nfs"))
        self.assert_fails("BADSESSION", client.run)
        client.begin(reclaims=True)


class Sessions(Nfs4Test):
    def test_the_root_lists_what_is_exported_and_handles_are_those_of_version_3(self):
        self.fs("create", "hidden")
        self.fs("revoke", "hidden", "127.0.0.0/8")
        names = [name for _, name in self.a.run(nfs4.PUTROOTFH, nfs4.readdir())[-1][0]]
        self.assertIn(self.name, names)
        self.assertNotIn("hidden", names)
        self.assert_fails("ACCES", self.a.find, "hidden")
        self.assert_fails("NOENT", self.a.find, "absent")
        self.assertEqual(self.a.find(self.name), self.root)
        self.assert_fails("STALE", self.a.on, self.root[:-1] + bytes([self.root[-1] ^ 1]), nfs4.SIZE)

    def test_a_changed_export_applies_to_open_files(self):
        file = self.a.open(self.root, "f", create=0)
        self.fs("allow", self.name, "127.0.0.0/8", "--read-only")
        self.assert_fails("ROFS", self.a.fill, file, 0, b"x")
        self.assert_fails("ROFS", self.a.open, self.root, "f")
        file = self.a.open(self.root, "f", access=READ, create=0)
        self.fs("revoke", self.name, "127.0.0.0/8")
        self.assert_fails("ACCES", self.a.content, file)

    def test_a_session_goes_on_over_any_connection_of_its_host_only(self):
        for host in range(1, 5):
            client = self.client(source=f"127.0.0.{host}")
            for _ in range(6):
                client.connect(self.node.endpoint("nfs"))
                client.run()
        for host in range(5, 9):
            client.who = {"source": f"127.0.0.{host}"}
            client.connect(self.node.endpoint("nfs"))
            self.assert_fails("BADSESSION", client.run)

    def test_a_call_that_is_sent_again_has_no_second_effect(self):
        for step in (1, 0):
            self.a.on(self.root, nfs4.mkdir("cached"), cache=True, step=step)
        self.assert_fails("SEQ_FALSE_RETRY", self.a.on, self.root, nfs4.mkdir("other"), step=0)
        self.a.on(self.root, nfs4.mkdir("uncached"))
        self.assert_fails("RETRY_UNCACHED_REP", self.a.on, self.root, nfs4.mkdir("uncached"), step=0)
        self.a.on(self.root, nfs4.mkdir("uncached"))
        self.assert_fails("EXIST", self.a.on, self.root, nfs4.mkdir("uncached"))
        self.assert_fails("SEQ_MISORDERED", self.a.run, step=2)

    def test_a_change_whose_reply_was_lost_in_a_crash_succeeds_in_the_next_session(self):
        changes = ([nfs4.mkdir("d")], [nfs4.open_file("f", create=1)], [nfs4.SAVEFH, nfs4.rename("old", "new")],
                   [nfs4.remove("gone")])
        self.nfs.create_all(self.root, ["old", "gone"])
        clients = [self.client() for _ in changes]
        for client, change in zip(clients, changes):
            client.on(self.root, *change)
        self.crash()
        for client, change in zip(clients, changes):
            client.connect(self.node.endpoint("nfs"))
            self.assert_fails("BADSESSION", client.on, self.root, *change, step=0)
            client.begin().on(self.root, *change)
            self.assertIn(status_of(client.on, self.root, *change), ("EXIST", "NOENT"))
        self.assertEqual(self.nfs.names(self.root), ["d", "f", "new"])

    def test_aligned_data_is_not_copied(self):
        file, data = self.a.open(self.root, "f", create=0), payload.make(1, MIB)
        before = self.node.metric("mem_payload_bytes_copied_total")
        self.assertEqual(self.a.on(file.handle, nfs4.write(file.state, MIB, data), nfs4.SIZE), 2 * MIB)
        _, read, size = self.a.run(nfs4.putfh(file.handle), nfs4.read(file.state, MIB), nfs4.SIZE)
        self.assertTrue((read, size) == (data, 2 * MIB))
        self.assertEqual(self.node.metric("mem_payload_bytes_copied_total"), before)

    def test_a_frozen_node_runs_no_call_that_has_waited(self):
        self.nfs.create(self.root, "f")
        call = self.nfs.message(nfs.REMOVE, opaque(self.root) + opaque("f"))
        self.node.process.send_signal(signal.SIGSTOP)
        try:
            self.node.wait_until_stopped()
            clients = (self.nfs, self.connect())
            for client in clients:
                client.send(call)
            time.sleep(3.5)
        finally:
            self.node.process.send_signal(signal.SIGCONT)
        for client in clients:
            self.assertRaises(ConnectionError, client.receive)
        self.assertEqual(self.connect().names(self.root), ["f"])

    def test_an_open_names_the_type_of_what_is_no_file(self):
        self.nfs.call(nfs.MKNOD, opaque(self.root) + opaque("fifo") + words(7) + nfs.changes(0o666))
        self.nfs.mkdir(self.root, "directory")
        for _ in range(2):
            for create in (None, 0):
                self.assert_fails("SYMLINK", self.a.open, self.root, "fifo", create=create)
                self.assert_fails("ISDIR", self.a.open, self.root, "directory", create=create)
            self.fs("allow", self.name, "127.0.0.0/8", "--read-only")

    def test_bad_calls_get_their_errors(self):
        self.assert_fails("MINOR_VERS_MISMATCH", self.a.compound, nfs4.PUTROOTFH, minor=0)
        self.assert_fails("BADXDR", self.a.run, nfs4.Op(words(22, 100)))
        self.assert_fails("NOTSUPP", self.a.run, nfs4.Op(words(19, 0)))
        self.assert_fails("BADNAME", self.a.on, self.root, nfs4.lookup(".."))
        self.assert_fails("NAMETOOLONG", self.a.on, self.root, nfs4.mkdir("n" * 20_000))
        self.assert_fails("BADOWNER", self.a.on, self.root, nfs4.set_owner("ann@example.org"))
        self.assert_fails("RPC 4", self.a.call_compound, opaque("tag"))
        self.a.run()

    def test_a_listing_has_each_lasting_name_once(self):
        names = [f"name-{i:04}" for i in range(600)]
        self.nfs.create_all(self.root, names)
        seen, done = [(0, "")], False
        while not done:
            entries, done = self.a.on(self.root, nfs4.readdir(seen[-1][0], 512))
            if len(seen) < 100 <= len(seen) + len(entries):
                self.nfs.remove_all(self.root, names[::2])
            seen += entries
        self.assertEqual([name for _, name in seen if name in names[1::2]], names[1::2])


class Data(Nfs4Test):
    def test_one_compound_may_have_several_writes_and_reads(self):
        file = self.a.open(self.root, "f", create=0)
        for size in (3, 70_001):
            first, second = payload.make(1, size), payload.make(2, size)
            results = self.a.run(nfs4.putfh(file.handle), nfs4.write(file.state, 0, first),
                                 nfs4.write(file.state, size, second), nfs4.read(file.state, size - 3, 3),
                                 nfs4.read(file.state, size, 3), nfs4.SIZE)
            self.assertEqual(results[1:], [size, size, first[-3:], second[:3], 2 * size])
            self.assertTrue(self.a.content(file) == first + second)

    def test_holes_are_made_and_found(self):
        file = self.a.open(self.root, "f", create=0)
        far = 3 << 30
        for offset in (MIB, far):
            self.a.fill(file, offset, b"x" * MIB)
        self.a.on(file.handle, nfs4.deallocate(file.state, MIB + 65536, 65536))
        for offset, hole, found in ((0, False, MIB), (0, True, 0), (MIB + 5, False, MIB + 5), (MIB, True, MIB + 65536),
                                    (MIB + 65536, False, MIB + 131072), (2 * MIB, False, far), (far, True, far + MIB)):
            self.assertEqual(self.a.on(file.handle, nfs4.seek(file.state, offset, hole)), found)
        self.assert_fails("NXIO", self.a.on, file.handle, nfs4.seek(file.state, far + MIB, False))
        self.assertEqual(self.a.on(file.handle, nfs4.read(file.state, MIB + 65535, 2)), b"x\0")

    def clone(self, source, target, *numbers):
        self.a.run(nfs4.putfh(source.handle), nfs4.SAVEFH, nfs4.putfh(target.handle),
                   nfs4.clone(source.state, target.state, *numbers))

    def test_a_clone_shares_data_and_outlives_its_source(self):
        source, copy = (self.a.open(self.root, name, create=0) for name in ("source", "copy"))
        data = payload.make(1, 9 * MIB + 5)
        self.a.fill(source, 0, data)
        before = self.node.metric("mem_payload_bytes_copied_total")
        self.clone(source, copy, 0, 0, 0)
        self.assertLessEqual(self.node.metric("mem_payload_bytes_copied_total"), before + 4096)  # the last page
        self.a.fill(source, MIB, b"changed")
        self.a.fill(copy, 5 * MIB, b"own")
        self.assertEqual(self.a.on(source.handle, nfs4.read(source.state, 5 * MIB, 3)), data[5 * MIB:][:3])
        self.a.on(source.handle, nfs4.close(source.state))
        self.nfs.remove(self.root, "source")
        self.crash()
        self.a = self.client()
        expected = data[:5 * MIB] + b"own" + data[5 * MIB + 3:]
        self.assertTrue(self.a.content(nfs4.File(copy.handle, ANONYMOUS)) == expected)

    def test_clones_of_any_range_match_a_model(self):
        dice = random.Random(1)
        handles = [self.a.open(self.root, str(number), create=0) for number in range(2)]
        models = [bytearray(), bytearray()]

        def put(model, offset, data):
            model.extend(bytes(max(0, offset - len(model))))
            model[offset:offset + len(data)] = data

        def place():
            return dice.choice((0, 4 * MIB, 8 * MIB)) + dice.choice((0, 0, 0, 100, 70_000))
        for turn in range(16):
            source, target = dice.sample((0, 1), 2)
            offset, data = place(), payload.make(turn, dice.choice((10, 100_000)))
            self.a.fill(handles[source], offset, data)
            put(models[source], offset, data)
            begin, to = min(place(), offset), place()
            length = min(dice.choice((0, 4 * MIB, 5000)), len(models[source]) - begin)
            self.clone(handles[source], handles[target], begin, to, length)
            put(models[target], to, models[source][begin:begin + length if length else None])
            self.assertTrue(self.a.content(handles[target]) == models[target], turn)
            del models[target][10 * MIB:]
            self.nfs.setattr(handles[target].handle, size=len(models[target]))
        self.assert_fails("INVAL", self.clone, handles[0], handles[0], 0, 1, 2)
        self.assert_fails("INVAL", self.clone, handles[0], handles[1], 0, 0, 11 * MIB)

    def test_extended_attributes_have_up_to_64_kib(self):
        file, value = self.a.open(self.root, "f", create=0), payload.make(1, 65536)
        self.assertTrue(self.a.on(file.handle, nfs4.setxattr("big", value), nfs4.getxattr("big")) == value)
        self.assert_fails("XATTR2BIG", self.a.on, file.handle, nfs4.setxattr("big", value + b"x"))
        self.assert_fails("NOXATTR", self.a.on, file.handle, nfs4.getxattr("other"))


class State(Nfs4Test):
    def test_deny_modes_bind_other_opens_and_all_io(self):
        file, b = self.a.open(self.root, "f", create=0, deny=WRITE), self.client()
        self.assert_fails("SHARE_DENIED", b.open, self.root, "f", access=WRITE)
        self.assert_fails("SHARE_DENIED", self.a.open, self.root, "f", access=WRITE, owner="another")
        self.assert_fails("SHARE_DENIED", b.open, self.root, "f", access=READ, deny=READ)
        reader = b.open(self.root, "f", access=READ)
        self.assert_fails("OPENMODE", b.fill, reader, 0, b"x")
        self.assert_fails("LOCKED", b.fill, nfs4.File(file.handle, ANONYMOUS), 0, b"x")
        self.assert_fails("ACCES", self.nfs.write, file.handle, 0, b"x")
        self.assert_fails("ACCES", self.nfs.setattr, file.handle, size=0)
        self.a.fill(file, 0, b"own")
        self.assertEqual(b.content(reader), b"own")
        self.a.on(file.handle, nfs4.close(file.state))
        self.assert_fails("BAD_STATEID", self.a.content, file)
        b.fill(b.open(self.root, "f", access=WRITE), 0, b"x")

    def test_an_open_file_outlives_its_name_and_a_crash(self):
        file = self.a.open(self.root, "f", create=0)
        self.a.fill(file, 0, b"kept")
        self.nfs.remove(self.root, "f")
        self.crash()
        self.come_back(self.a)
        file = self.a.reclaim(file)
        self.a.end_reclaim()
        self.assertEqual(self.a.content(file), b"kept")
        self.a.on(file.handle, nfs4.close(file.state))
        eventually(lambda: self.usage()["bytes"] == 0, "its space is free")

    def test_locks_outlive_a_crash_and_are_reclaimed(self):
        file, b = self.a.open(self.root, "f", create=0), self.client()
        for offset in (0, 10, 100):
            self.a.lock(file, offset, 10)
        self.crash()
        c = self.client()
        theirs = c.open(self.root, "f")  # No grace period holds it up.
        self.assert_fails("DENIED", c.lock, theirs, 5, 1)
        c.lock(theirs, 50, 1)
        self.come_back(b)
        self.assert_fails("RECLAIM_BAD", b.reclaim, file)
        self.come_back(self.a)
        self.assert_fails("GRACE", self.a.open, self.root, "f")
        file = self.a.reclaim(file)
        self.assert_fails("RECLAIM_BAD", self.a.lock, file, 0, 21, reclaim=True)
        held = self.a.lock(file, 0, 20, reclaim=True)
        self.a.end_reclaim()
        self.assert_fails("NO_GRACE", self.a.lock, file, 100, 10, reclaim=True)
        c.lock(theirs, 100, 10)  # It was not reclaimed.
        self.assert_fails("DENIED", c.lock, theirs, 19, 1)
        self.a.on(file.handle, nfs4.unlock(held, 0, TO_END))
        c.lock(theirs, 19, 1)

    def test_a_downgrade_whose_reply_was_lost_is_reclaimed_as_it_is_stored(self):
        file = self.a.open(self.root, "f", create=0)
        self.a.lock(file, 0, 20)
        self.a.lock(file, 0, 10, shared=True)
        self.crash()
        b = self.client()
        theirs = b.open(self.root, "f")
        b.lock(theirs, 0, 5, shared=True)
        self.come_back(self.a)
        self.a.lock(self.a.reclaim(file), 0, 20, reclaim=True)
        self.a.end_reclaim()
        self.assert_fails("DENIED", b.lock, theirs, 9, 1)
        self.assert_fails("DENIED", b.lock, theirs, 10, 1, shared=True)

    def test_a_deny_mode_means_a_grace_period_for_its_file_system_only(self):
        self.fs("create", "unrelated")
        file = self.a.open(self.root, "f", create=0, deny=WRITE)
        self.crash()
        b = self.client()
        b.open(b.find("unrelated"), "f", create=0)
        self.assert_fails("GRACE", b.open, self.root, "f")
        self.come_back(self.a)
        self.a.reclaim(file, deny=WRITE)
        self.a.end_reclaim()
        self.assert_fails("SHARE_DENIED", b.open, self.root, "f")
        b.open(self.root, "g", create=0)

    def test_a_client_that_restarts_loses_its_locks(self):
        self.a.lock(self.a.open(self.root, "f", create=0), 0, 1)
        b = self.client(owner=self.a.owner, boot=2)
        self.assert_fails("BADSESSION", self.a.run)
        b.lock(b.open(self.root, "f"), 0, 1)

    @unittest.skipUnless(os.geteuid() == 0 and os.path.exists("/dev/fuse"), "needs root and /dev/fuse")
    def test_locks_and_extended_attributes_are_those_of_fuse(self):
        with files.mounted(self.node, self.name) as (top, _), open(top / "f", "w+b") as local:
            os.chmod(top / "f", 0o666)
            os.setxattr(top / "f", "user.colour", b"green")
            fcntl.lockf(local, fcntl.LOCK_EX, 100, 200)
            client = self.client()
            file = client.open(self.root, "f")
            self.assertEqual(client.on(file.handle, nfs4.getxattr("colour")), b"green")
            self.assert_fails("DENIED", client.on, file.handle, nfs4.test_lock(250, 10))
            client.lock(file, 0, 100)
            with self.assertRaises(BlockingIOError):
                fcntl.lockf(local, fcntl.LOCK_SH | fcntl.LOCK_NB, 1, 50)
            client.on(file.handle, nfs4.close(file.state))
            fcntl.lockf(local, fcntl.LOCK_SH | fcntl.LOCK_NB, 1, 50)


class ShortLease(Nfs4Test):
    settings = {"nfs.lease": "5s"}

    def test_a_silent_client_loses_its_locks(self):
        file = self.a.open(self.root, "f", create=0)
        self.a.lock(file, 0, 1)
        b = self.client()
        theirs = b.open(self.root, "f")
        eventually(lambda: status_of(b.lock, theirs, 0, 1) == "OK", "the lock is free")
        self.come_back(self.a)
        self.assert_fails("RECLAIM_BAD", self.a.reclaim, file)

    def test_only_a_client_without_an_export_loses_its_locks(self):
        self.fs("allow", self.name, "127.0.0.2", "--no-root-squash")
        b = self.client(source="127.0.0.2")
        file = self.a.open(self.root, "f", create=0)
        theirs = b.open(self.root, "f")
        self.a.lock(file, 0, 1)
        b.lock(theirs, 1, 1)
        self.fs("revoke", self.name, "127.0.0.0/8")
        eventually(lambda: (status_of(self.a.run), status_of(b.lock, theirs, 0, 1))[1] == "OK", "the lock is free")
        self.fs("allow", self.name, "127.0.0.0/8", "--no-root-squash")
        self.come_back(self.a)
        self.assert_fails("RECLAIM_BAD", self.a.reclaim, file)
        c = self.client()
        self.assert_fails("DENIED", c.lock, c.open(self.root, "f"), 1, 1)


if __name__ == "__main__":
    suite.main()
