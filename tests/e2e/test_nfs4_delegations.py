#!/usr/bin/env python3
"""NFSv4.1's read delegations: grants, recalls, revocation and reclaim. The kernel's client is tested in tests/vm."""

import collections
import concurrent.futures
import pathlib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import files, nfs, nfs4, nlm, suite  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402
from cairntest.nfs import hyper, opaque, words  # noqa: E402
from cairntest.nfs4 import READ, WRITE, Op, status_of  # noqa: E402

WANT_READ, WANT_WRITE, WANT_NONE = 0x100, 0x200, 0x400
BY_HANDLE, RECLAIM, UNDER_DELEGATION = words(4), words(1, 1), words(5)
PATH_DOWN, REVOKED, FAULT = 0x201, 0x40, 0x400
BAD_HANDLE, SEQ_MISORDERED = 10001, 10063
Opened = collections.namedtuple("Opened", "state delegation recalled why_none", defaults=[None] * 3)


def read_opened(reply):
    state = reply.take(">16s24x")[0]
    reply.take(f">{reply.word()}I")
    kind = reply.word()
    return Opened(state, *reply.take(">16sI")) if kind == 1 else Opened(state, why_none=reply.word() if kind else None)


class Holder(nfs4.Client):
    """Its back channel is a second connection."""

    back, callbacks = None, 0

    def bind(self, connection):
        connection.compound(Op(words(41) + self.session + words(2, 0)))
        self.run(Op(words(40, 1 << 30, 1, 0)))
        self.back = connection

    def open_handle(self, handle, access=READ | WANT_READ, claim=BY_HANDLE):
        arguments = words(18, 0, access, 0) + hyper(0) + opaque("holder") + words(0) + claim
        return self.on(handle, Op(arguments, read_opened))

    def await_recall(self, status=0, sequence_status=0):
        """Its stateid and its file handle."""
        call = nfs.Reader(self.back.stream.read(nfs.Reader(self.back.stream.read(4)).word() & ~(1 << 31)))
        xid, program, session, sequence, state = call.take(">I8xI44x16sI20x16s4x")
        self.callbacks += 1
        assert (program, session, sequence) == (1 << 30, self.session, self.callbacks)
        results = (words(sequence_status, 0, 1, 11, sequence_status) if sequence_status
                   else words(status, 0, 2, 11, 0) + session + words(sequence, 0, 0, 0, 4, status))
        self.back.send(words(xid, 1, 0, 0, 0, 0) + results)
        return state, call.opaque()

    def give_back(self, handle, delegation):
        self.on(handle, Op(words(8) + delegation))

    def flags(self):
        self.run()
        return self.status_flags


class DelegationTest(files.FileTest):
    def connection(self, kind=nfs4.Client):
        return self.enterContext(kind(self.node.endpoint("nfs")))

    def setUp(self):
        super().setUp()
        self.threads = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        self.a, self.b = self.connection(Holder).begin(), self.connection().begin()
        self.a.bind(self.connection())

    def delegated(self, name):
        """A new file that A has closed again, and its delegation."""
        handle = self.nfs.create(self.root, name)
        opened = eventually(lambda: (one := self.a.open_handle(handle)).delegation and one, "a delegation")
        self.a.on(handle, nfs4.close(opened.state))
        return handle, opened.delegation


class Recalls(DelegationTest):
    def test_only_a_reader_that_asks_and_can_be_called_gets_one(self):
        self.a.give_back(*self.delegated("first"))
        file = self.nfs.create(self.root, "file")
        self.assertEqual(self.a.open_handle(file, READ)[1:], (None, None, None))
        self.assertEqual(self.a.open_handle(file, READ | WANT_NONE).why_none, 0)
        self.assertEqual(self.a.open_handle(file, READ | WANT_WRITE).why_none, 4)
        self.assertEqual(self.connection(Holder).begin().open_handle(file).why_none, 2)
        self.b.open(self.root, "file", access=WRITE)
        self.assertEqual(self.a.open_handle(file).why_none, 1)

    def test_each_conflict_waits_for_the_return(self):
        locker = self.connection(nlm.Host)
        changes = {"write": lambda file: self.nfs.write(file, 0, b"new"),
                   "chmod": lambda file: self.nfs.setattr(file, mode=0o600),
                   "remove": lambda _: self.nfs.remove(self.root, "remove"),
                   "rename": lambda _: self.nfs.rename(self.root, "rename", self.root, "other"),
                   "open": lambda _: self.b.open(self.root, "open", access=WRITE),
                   "deny": lambda _: self.b.open(self.root, "deny", access=READ, deny=READ),
                   "lock": lambda file: locker.ask(nlm.LOCK, file)}
        for name, options in (("fuse", ()), ("buffered", ("--write-back",))):
            top, _ = self.enterContext(files.mounted(self.node, self.name, *options))
            # fs.protected_regular refuses O_CREAT for another user's file in a sticky directory, even to root.
            append = ["dd", "oflag=append", "conv=notrunc,nocreat", f"of={top / name}"]
            changes[name] = lambda _, command=append: suite.run(command, input=b"new")
        for name, change in changes.items():
            with self.subTest(name):
                file, delegation = self.delegated(name)
                self.nfs.read(file)
                changed = self.threads.submit(change, file)
                self.assertEqual(self.a.await_recall(), (delegation, file))
                self.assertEqual(self.a.on(file, nfs4.read(delegation)), b"")
                self.assertFalse(changed.done())
                self.a.give_back(file, delegation)
                changed.result()
                self.assertEqual(self.a.flags(), 0)

    def test_a_local_lock_is_registered_before_another_client_gets_its_turn(self):
        file, delegation = self.delegated("file")
        locked = self.threads.submit(self.connection(nlm.Host).ask, nlm.LOCK, file)
        self.a.await_recall(BAD_HANDLE)
        self.a.await_recall()
        opened = self.a.open_handle(file, READ, UNDER_DELEGATION + delegation)
        self.a.on(file, nfs4.lock(opened.state, 0, 1, shared=True))
        self.a.give_back(file, delegation)
        self.assertEqual(locked.result(), "DENIED")

    def test_its_stateid_is_no_open(self):
        file, delegation = self.delegated("file")
        self.assert_fails("OPENMODE", self.a.on, file, nfs4.write(delegation, 0, b"x"))
        self.assert_fails("BAD_STATEID", self.a.on, file, nfs4.close(delegation))
        self.assert_fails("BAD_STATEID", self.a.on, file, nfs4.lock(delegation, 0, 1, shared=True))
        self.assert_fails("LOCKS_HELD", self.a.run, Op(words(45) + delegation))
        self.assert_fails("BAD_STATEID", self.a.give_back, file, self.a.open_handle(file).state)
        self.a.give_back(file, delegation)
        self.assert_fails("BAD_STATEID", self.a.give_back, file, delegation)

    def test_one_that_is_kept_is_revoked_alone(self):
        (file, delegation), other = self.delegated("file"), self.delegated("other")
        self.nfs.write(file, 0, b"new")
        self.assertEqual(self.a.flags(), REVOKED)
        self.assert_fails("DELEG_REVOKED", self.a.on, file, nfs4.read(delegation))
        test = Op(words(55, 2) + delegation + other[1], lambda reply: reply.take(">3I"))
        self.assertEqual(self.a.run(test), [(2, 10087, 0)])
        self.a.run(Op(words(45) + delegation))
        self.assertEqual(self.a.flags(), 0)
        self.a.give_back(*other)

    def test_a_broken_back_channel_is_reported(self):
        file, delegation = self.delegated("file")
        self.a.back.__exit__()
        eventually(lambda: self.a.flags() == PATH_DOWN, "the loss is reported")
        written = self.threads.submit(self.nfs.write, file, 0, b"new")
        self.a.bind(self.connection())
        self.a.await_recall(sequence_status=SEQ_MISORDERED)
        eventually(lambda: self.a.flags() == FAULT, "the fault is reported")
        self.a.give_back(file, delegation)
        written.result()


class LittleMemory(DelegationTest):
    settings = {"reactors": 1, "memory.arena": "96MiB"}

    def test_writes_that_wait_for_a_delegation_leave_room_for_its_return(self):
        def write(client, first):
            for number in range(first, first + 12):
                client.send(client.message(nfs.WRITE, client.write_arguments(file, number << 20, bytes(1 << 20))))
            for _ in range(12):
                client.result()

        file, delegation = self.delegated("file")
        writes = [self.threads.submit(write, self.connection(nfs.Client), first) for first in (0, 12, 24)]
        self.a.await_recall()
        time.sleep(0.5)  # for the writes to arrive
        self.a.give_back(file, delegation)
        for one in writes:
            one.result()
        self.assertEqual(self.a.flags(), 0)


class Restarts(DelegationTest):
    settings = {"nfs.lease": "10s"}

    def test_a_node_that_stops_recalls_first(self):
        file, delegation = self.delegated("file")
        stopped = self.threads.submit(self.node.stop)
        self.a.await_recall()
        self.assertIsNone(self.a.open_handle(self.nfs.create(self.root, "late")).delegation)
        try:
            self.a.give_back(file, delegation)
        finally:
            self.assertEqual(stopped.result(), 0)
            self.node.start()

    def test_after_a_crash_only_that_of_an_unchanged_file_is_reclaimed(self):
        same, early, late = (self.delegated(name)[0] for name in ("same", "early", "late"))
        for _ in range(15):  # Newer files count as changed.
            time.sleep(1)
            self.a.run()
        self.nfs.write(early, 0, b"new")  # A never hears of the revocation.
        self.crash()
        self.a.connect(self.node.endpoint("nfs"))
        self.a.begin(reclaims=True)
        self.assert_fails("RECLAIM_BAD", self.a.open_handle, early, READ, RECLAIM)
        reclaimed = {file: self.a.open_handle(file, READ, RECLAIM) for file in (same, late)}
        self.a.end_reclaim()
        self.nfs.write(late, 0, b"new")
        for file, status in ((same, "OK"), (late, "DELEG_REVOKED")):
            self.assertTrue(reclaimed[file].recalled)
            self.assertEqual(status_of(self.a.on, file, nfs4.lock(reclaimed[file].state, 0, 1, shared=True)), status)
            self.assertEqual(status_of(self.a.give_back, file, reclaimed[file].delegation), status)


if __name__ == "__main__":
    suite.main()
