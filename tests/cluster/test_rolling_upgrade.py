#!/usr/bin/env python3
"""A cluster of the previous release is upgraded node by node under load, and then takes the format step."""

import pathlib
import re
import shutil
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import coded, payload, release, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.cluster import Cluster, Member, eventually  # noqa: E402
from cairntest.strict_load import strict_load  # noqa: E402

NEW = str(nodes.bin_folder() / "cairnd")
LATEST = 5


class Restartable(Member):
    def __init__(self, program, settings=None, token=None):
        super().__init__(settings={"nfs.rpcbind_socket": "", **(settings or {})}, token=token, command=[program])

    def restart_as(self, program):
        self.generation += 1
        self._command = [program]
        self.restart()
        self.generation += 1


class OldCluster(Cluster):
    def __init__(self, program, count, replicas=3):
        super().__init__(count, replicas=replicas)
        self.program = program

    def make_node(self, settings=None):
        return Restartable(self.program, settings, self.token)


class FromThePreviousRelease(unittest.TestCase):
    format = 4

    def setUp(self):
        self.old = release.cairnd()
        self.step = {"format": LATEST, "previous_format": self.format}

    def refusal(self, node, *options):
        done = node.cli("cluster", "upgrade", *options)
        self.assertEqual(done.returncode, 5, done.stdout)
        self.assertEqual(node.answer("status")["format"], self.format)
        return done.stderr

    def old_gateway(self, node):
        gateway = Restartable(self.old, {"gateway.node": node.endpoint("srpc"), "srpc.keys": "required"})
        self.addCleanup(gateway.close)
        gateway.data.mkdir(mode=0o700)
        shutil.copy(node.data / "cluster_key", gateway.data / "cluster_key")
        return gateway.start()

    def test_three_nodes_under_load(self):
        with OldCluster(self.old, 3) as cluster, strict_load(cluster) as load:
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
                             {first.id: LATEST, second.id: LATEST, third.id: self.format})
            restart(third, NEW)
            restart(second, self.old)
            self.assertRegex(self.refusal(third), f"older release: {second.id[:8]} ")
            restart(second, NEW)

            eventually(lambda: first.health()["format"]["old_clients"], "the old gateway is noticed")
            self.assertIn("gateway processes or mounts of an older release", self.refusal(first))
            gateway.restart_as(NEW)
            eventually(lambda: first.health()["format"]["can_upgrade"], "the step is available")
            self.assertIn("cairn cluster upgrade", first.cli("health").stdout)
            self.assertEqual(third.answer("cluster", "upgrade"), self.step)
            self.assertEqual([node.answer("status")["format"] for node in cluster.nodes], [LATEST] * 3)
            self.assertEqual(first.answer("cluster", "upgrade"), {"format": LATEST, "previous_format": LATEST})
            load.wait_for_progress()
            restart(first, NEW)

            with self.assertRaisesRegex(nodes.NodeError, f"uses format {LATEST}, which this cairnd does not know"):
                with cluster.make_node():
                    pass
            self.assertEqual(gateway.stop(), 0)
        self.assertEqual(load.failures(), {})

    def test_a_new_node_joins_in_the_old_format_and_a_silent_one_stops_the_step(self):
        with OldCluster(self.old, 1, replicas=1) as cluster:
            cluster.nodes.append(Restartable(NEW, token=cluster.token))
            first, second = cluster.nodes
            second.start()
            cluster.wait_healthy()
            self.assertEqual(second.answer("status")["format"], self.format)
            first.restart_as(NEW)
            cluster.wait_healthy()
            second.kill()
            self.assertRegex(self.refusal(first), f"do not respond: {second.id[:8]} ")
            second.start()
            cluster.wait_healthy()
            self.assertEqual(first.answer("cluster", "upgrade")["previous_format"], self.format)

    def test_a_single_node_can_go_back_until_the_step(self):
        with Restartable(self.old, {"srpc.keys": "required"}) as node:
            node.s3().create_bucket("old")
            node.s3().put("old", "key", payload.make(1, 100_000))
            gateway = self.old_gateway(node)
            for program in (NEW, self.old, NEW):
                node.restart_as(program)
            eventually(lambda: node.health()["format"]["old_clients"], "the old gateway is noticed")
            self.assertIn("--force", self.refusal(node))
            self.assertEqual(node.answer("cluster", "upgrade", "--force"), self.step)
            self.assertIn(f"does not know format {LATEST}", node.cli("health").stdout)
            with self.assertRaisesRegex(nodes.NodeError, "newer (release|one)"):
                gateway.restart()
            with self.assertRaisesRegex(nodes.NodeError, "newer"):
                node.restart_as(self.old)
            node._command = [NEW]
            self.assertEqual(node.start().answer("status")["format"], LATEST)
            self.assertEqual(node.s3().get("old", "key").body, payload.make(1, 100_000))

    def test_three_nodes_go_forward_and_one_goes_back_under_load(self):
        with OldCluster(self.old, 3) as cluster, strict_load(cluster) as load:
            first, second, third = cluster.nodes
            objects = coded.new_bucket(first, "2+1").add(first.s3(), "old", 3)
            for step, (node, program) in enumerate(((first, NEW), (second, NEW), (third, NEW), (second, self.old))):
                node.restart_as(program)
                cluster.wait_healthy()
                load.wait_for_progress()
                objects.add(node.s3(), f"step{step}-", 1).check(node.s3())
        self.assertEqual(load.failures(), {})

    def test_all_released_metrics_keep_their_names_and_labels(self):
        def series(node):
            found = re.findall(r"(?m)^(\w+)(\{.*\})? ", node.metrics_text())
            return {(name, frozenset(re.findall(r'(\w+)="', labels))) for name, labels in found}

        with Restartable(self.old) as node:
            released = series(node)
            self.assertGreater(len(released), 100)
            node.restart_as(NEW)
            self.assertEqual(released - series(node), set())


if __name__ == "__main__":
    suite.main()
