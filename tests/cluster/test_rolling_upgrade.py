#!/usr/bin/env python3
"""A cluster of the first commit with clusters is upgraded node by node under load, and then takes the format step. That
commit is built from this repository's history, once, into the build folder."""

import http.client
import itertools
import pathlib
import shutil
import struct
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import checked_load, nfs, payload, release, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.cluster import Cluster, Member, eventually  # noqa: E402

BROKEN_CONNECTION = (ConnectionError, http.client.HTTPException, struct.error)
NEW = str(nodes.bin_folder() / "cairnd")


def old() -> str:
    return release.cairnd(release.FIRST_CLUSTER_COMMIT)


class Restartable(Member):
    generation = 0  # Odd from the moment that it is told to stop until it is back.

    def __init__(self, program, settings=None, token=None):
        super().__init__(settings={"nfs.rpcbind_socket": "", **(settings or {})}, token=token, command=[program])

    def restart_as(self, program):
        self.generation += 1
        self._command = [program]
        self.restart()
        self.generation += 1


class OldCluster(Cluster):
    def make_node(self, settings=None):
        return Restartable(old(), settings, self.token)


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
    first, second = (node.answer("volume", "create", name, "64MiB") for name in ("first", "second"))
    load = checked_load.CheckedLoad(cluster, block=False)
    load.workers = [Objects(cluster, "objects"), Disk(cluster, "nvme disk", first, 1),
                    Disk(cluster, "iscsi disk", second, 2), Files(cluster, root)]
    for worker in load.workers:
        worker.pause = 0.05
    return load


class RollingUpgrade(unittest.TestCase):
    def refusal(self, node, *options):
        done = node.cli("cluster", "upgrade", *options)
        self.assertEqual(done.returncode, 5, done.stdout)
        self.assertEqual(node.answer("status")["format"], 1)
        return done.stderr

    def old_gateway(self, node):
        gateway = Restartable(old(), {"gateway.node": node.endpoint("srpc"), "srpc.keys": "required"})
        self.addCleanup(gateway.close)
        gateway.data.mkdir(mode=0o700)
        shutil.copy(node.data / "cluster_key", gateway.data / "cluster_key")
        return gateway.start()

    def test_three_nodes_under_load(self):
        with OldCluster(3) as cluster, strict_load(cluster) as load:
            def restart(node, program):
                node.restart_as(program)
                cluster.wait_healthy()
                load.wait_for_progress()
            first, second, third = cluster.nodes
            gateway = self.old_gateway(first)
            restart(first, NEW)
            restart(second, NEW)
            self.assertRegex(self.refusal(first, "--force"), f"older release: {third.id[:8]} ")
            self.assertEqual({node["id"]: node["format"] for node in first.answer("node", "list")["nodes"]},
                             {first.id: 2, second.id: 2, third.id: 1})
            restart(third, NEW)
            restart(second, old())
            self.assertRegex(self.refusal(third), f"older release: {second.id[:8]} ")
            restart(second, NEW)

            eventually(lambda: first.health()["format"]["old_clients"], "the old gateway is noticed")
            self.assertIn("gateway processes or mounts of an older release", self.refusal(first))
            gateway.restart_as(NEW)
            eventually(lambda: first.health()["format"]["can_upgrade"], "the step is available")
            self.assertIn("cairn cluster upgrade", first.cli("health").stdout)
            self.assertEqual(third.answer("cluster", "upgrade"), {"format": 2, "previous_format": 1})
            eventually(lambda: all(node.answer("status")["format"] == 2 for node in cluster.nodes), "all use it")
            self.assertEqual(first.answer("cluster", "upgrade"), {"format": 2, "previous_format": 2})
            load.wait_for_progress()
            restart(first, NEW)

            with self.assertRaisesRegex(nodes.NodeError, "the cluster uses format 2, which this cairnd does not know"):
                with cluster.make_node():
                    pass
            self.assertEqual(gateway.stop(), 0)
        self.assertEqual(load.failures(), {})

    def test_a_new_node_joins_in_the_old_format_and_a_silent_one_stops_the_step(self):
        with OldCluster(1, replicas=1) as cluster:
            cluster.nodes.append(Restartable(NEW, token=cluster.token))
            first, second = cluster.nodes
            second.start()
            cluster.wait_healthy()
            self.assertEqual(second.answer("status")["format"], 1)
            first.restart_as(NEW)
            cluster.wait_healthy()
            second.kill()
            self.assertRegex(self.refusal(first), f"do not respond: {second.id[:8]} ")
            second.start()
            cluster.wait_healthy()
            self.assertEqual(first.answer("cluster", "upgrade")["previous_format"], 1)

    def test_a_single_node_can_go_back_until_the_step(self):
        with Restartable(old(), {"srpc.keys": "required"}) as node:
            node.s3().create_bucket("old")
            node.s3().put("old", "key", payload.make(1, 100_000))
            gateway = self.old_gateway(node)
            for program in (NEW, old(), NEW):
                node.restart_as(program)
            eventually(lambda: node.health()["format"]["old_clients"], "the old gateway is noticed")
            self.assertIn("--force", self.refusal(node))
            self.assertEqual(node.answer("cluster", "upgrade", "--force"), {"format": 2, "previous_format": 1})
            self.assertIn("does not know format 2", node.cli("health").stdout)
            with self.assertRaisesRegex(nodes.NodeError, "newer release"):
                gateway.restart()
            with self.assertRaisesRegex(nodes.NodeError, "newer"):
                node.restart_as(old())
            node._command = [NEW]
            self.assertEqual(node.start().answer("status")["format"], 2)
            self.assertEqual(node.s3().get("old", "key").body, payload.make(1, 100_000))


if __name__ == "__main__":
    suite.main()
