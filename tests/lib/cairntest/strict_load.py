"""Checked S3, block and NFS clients that allow no error from a running node. See Member.generation."""

import http.client
import itertools
import struct
import time

from cairntest import checked_load, nfs, payload

BROKEN_CONNECTION = (ConnectionError, http.client.HTTPException, struct.error)


class Strict:
    """A client that goes to another node when its own node restarts. Any other failure is a lost request."""

    def with_failover(self, attempt, node=None):
        while True:
            node = node or self.pick()
            generation = self.generation_of(node)
            try:
                return attempt(node)
            except ConnectionRefusedError:
                pass  # A node opens its block ports only when it knows the volumes.
            except checked_load.FAILURES as failure:
                restarted = generation % 2 or generation != node.generation
                checked_load.require(restarted and isinstance(failure, BROKEN_CONNECTION),
                                     f"{self.name} lost a request at {node.endpoint()}: {failure!r}")
            node = None
            time.sleep(0.05)

    def generation_of(self, node):
        """When the connection to it was made."""
        if node not in self.paths:
            self.made[node] = node.generation
        return self.made[node]


class Objects(Strict, checked_load.Objects):
    def generation_of(self, node):
        return node.generation

    def request(self, node, *arguments):
        return self.with_failover(lambda at: checked_load.Objects.request(self, at, *arguments), node)


class Disk(Strict, checked_load.Disk):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.made = {}

    def call(self, *arguments, node=None):
        return self.with_failover(lambda at: checked_load.Disk.call(self, *arguments, node=at), node)


class Files(Strict, checked_load.Worker):
    """Creates, writes and renames a file, and reads an earlier one."""

    def __init__(self, cluster, root):
        super().__init__(cluster, "files")
        self.root, self.paths, self.made, self.count = root, {}, {}, 0
        self.xids = itertools.count(1 << 30)

    @staticmethod
    def content(number):
        return payload.make(number, (100, 70_000)[number % 2])

    def call(self, method, *arguments, **head):
        def attempt(node):
            if node not in self.paths:
                self.paths[node] = nfs.Client(node.endpoint("nfs"))
            try:
                return getattr(self.paths[node], method)(*arguments, **head)
            except checked_load.FAILURES:
                self.paths.pop(node).__exit__()
                raise
        return self.with_failover(attempt)

    def check(self, number):
        read = self.call("read", self.call("lookup", self.root, str(number)))
        checked_load.require(read == self.content(number), f"file {number} has wrong bytes")

    def step(self):
        self.call("write", self.call("create", self.root, "new", xid=next(self.xids)), 0, self.content(self.count))
        self.call("rename", self.root, "new", self.root, str(self.count), xid=next(self.xids))
        self.count += 1
        self.check(self.rng.randrange(self.count))

    def verify(self):
        checked_load.require(self.call("names", self.root) == sorted(map(str, range(self.count))), "names differ")
        for number in range(self.count):
            self.check(number)

    def close(self):
        for client in self.paths.values():
            client.__exit__()


def strict_load(cluster):
    node = cluster.any()
    node.answer("fs", "create", "shared")
    with nfs.Client(node.endpoint("nfs")) as client:
        root = client.mount("/shared")
    first = node.answer("volume", "create", "first", "64MiB")
    # One volume depends on every group. A release knows no width.
    second = node.answer("volume", "create", "second", "64MiB", *(["--width", "all"] if "width" in first else []))
    load = checked_load.CheckedLoad(cluster, block=False)
    load.workers = [Objects(cluster, "objects"), Disk(cluster, "nvme disk", first, 1),
                    Disk(cluster, "iscsi disk", second, 2), Files(cluster, root)]
    for worker in load.workers:
        worker.pause = 0.05
    return load
