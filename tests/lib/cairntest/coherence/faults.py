"""A FUSE mount with warm caches is killed or frozen, and the other clients change what it has cached."""

import contextlib
import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor

from cairntest import files
from cairntest.coherence import rounds
from cairntest.coherence.client import DATA_END, FUSE, HANG_SECONDS, Client, calls_in, require_equal, shown

CHANGES = ("write", "append", "truncate", "replace", "set_xattr", "rename", "remove", "move_directory")


class Mount(Client):
    def __init__(self, name, history, node, file_system, *options):
        super().__init__(name, FUSE, history, None)
        self.arguments = node, file_system, *options
        self.stack = contextlib.ExitStack()

    def __enter__(self):
        self.directory, self.process = self.stack.enter_context(files.mounted(*self.arguments))
        self.calls = self.stack.enter_context(calls_in(self.directory))
        return self

    def __exit__(self, kind=None, *_):
        if kind is not None:
            self.kill()
        self.stack.close()

    def signal(self, number):
        self.history.begin(self.name, (number.name,)).append(None)
        self.process.send_signal(number)

    def kill(self):
        self.process.kill()
        self.process.wait(HANG_SECONDS)


class Outage:
    """Each kind of change gets a tree of its own, so that the recall for one does not cover for another."""

    def __init__(self, random, clients, trees, mount):
        self.random, self.mount = random, mount
        self.others = [client for client in clients if client is not mount]
        # A mount that is away for long may lose its locks and removed files, and what it has buffered.
        self.close_files()
        self.rounds = [rounds.Round(random, clients, tree) for tree in random.sample(trees, len(CHANGES))]
        for one in self.rounds:
            one.create(mount)
            one.write(mount)
            mount.expect(None, "fsync", one.hold(mount))

    def warm_up(self):
        for _ in range(3):
            self.observe_at_once()

    def close_files(self):
        for file in list(self.mount.handles):
            rounds.close(self.mount, file)

    def change(self):
        for one, name in zip(self.rounds, self.random.sample(CHANGES, len(CHANGES))):
            getattr(one, name)(self.random.choice(self.others))
            one.observe(self.random.choice(self.others), 3)

    def observe_at_once(self, errors=()):
        """Each call has its own thread, so one that waits for the mount does not keep the others from the cache."""
        removed = [handle for file, handle in self.mount.handles.items() if file.links == 0]
        observations = [(expected, call) for one in self.rounds for expected, *call in one.observations(self.mount)
                        if call[0] != "read_mapped" and call[1] not in removed]
        results = self.mount.calls.call("at_once", [call for _, call in observations])
        for (expected, call), found in zip(observations, results):
            self.mount.history.begin(self.mount.name, call).append(found)
            if found not in errors:
                require_equal(found, expected, f"{self.mount.name}: {shown(call)}")

    def new_open_file(self, data):
        path = f"fault{self.random.getrandbits(32)}"
        self.mount.expect(None, "create", path, data)
        return path, self.mount.open(path)

    def freeze(self):
        # A write that the mount still buffers must not land on a later one.
        first, buffered, later = (letter * self.random.choice((100, 30_000)) for letter in (b"f", b"b", b"l"))
        path, handle = self.new_open_file(first)
        self.warm_up()
        self.mount.expect(None, "write", handle, 0, buffered)
        self.mount.signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.mount.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        with ThreadPoolExecutor() as thread:
            try:
                self.change()
                observed = thread.submit(self.observe_at_once)
                self.others[0].expect(None, "replace", path, later)
                time.sleep(1)  # The kernel answers what it can by itself. The rest is queued when the mount wakes up.
            finally:
                self.mount.signal(signal.SIGCONT)
            observed.result()
        self.observe_at_once()
        for expected, *call in ((later, "read", handle, 0, 65536), (None, "fsync", handle), (None, "close", handle)):
            if (found := self.mount.call(*call)) != "EIO" or "--write-back" not in self.mount.arguments:
                require_equal(found, expected, f"{self.mount.name}: {shown(call)}")
        self.close_files()
        for client in (*self.others, self.mount):
            client.expect(later, "read", path, 0, 65536)

    def kill(self):
        path, handle = self.new_open_file(b"x")
        self.mount.expect_raw(None, "lock", handle, "exclusive", 0, DATA_END)
        self.warm_up()
        self.mount.signal(signal.SIGKILL)
        self.mount.kill()
        self.change()
        self.observe_at_once(errors=("ENOTCONN", "ECONNABORTED"))
        self.mount.handles = {}
        with self.others[0].opened(path) as handle, self.others[0].locked(handle):
            self.others[0].expect_raw(b"x", "read", handle, 0, 1)
        self.mount.__exit__()
        self.mount.__enter__()
        self.observe_at_once()
