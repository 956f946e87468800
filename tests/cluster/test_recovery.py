#!/usr/bin/env python3
"""Nodes and devices that are lost for good, with pools of one and two replicas."""

import json
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import payload, suite  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402
from cairntest.recovery import Objects, RecoveryTest, problem, wait_for_all_groups  # noqa: E402
from cairntest.shape import ONE_DEVICE  # noqa: E402


class LostNodes(RecoveryTest):
    def test_the_first_of_two_nodes(self):
        cluster = self.cluster(2)
        first, second = cluster.nodes
        objects = Objects(first)
        wait_for_all_groups(cluster, second)
        first.stop()
        second.answer("cluster", "recover", "--yes")
        self.assert_serves(second, objects)

    def test_the_last_node_is_in_the_middle_of_its_copies(self):
        cluster = self.cluster(settings={**ONE_DEVICE, "cluster.groups": 4})  # More shards would split the groups.
        last, *lost = cluster.nodes
        objects = Objects(last)
        cluster.wait_healthy()
        last.answer("cluster", "rebuild-rate", "1MiB/s")
        last.stop()
        missed = {(objects.buckets[n % 4], f"missed {n}"): payload.make(n, 3 << 20) for n in range(12)}
        for name, body in missed.items():
            lost[0].s3().put(*name, body)
        for node in lost:
            node.stop()
        for node in (*lost, last):  # The rate applies only while the quorum does not need the last one.
            node.start()
        used = last.metric("engine_space_bytes", state="used")
        eventually(lambda: last.metric("engine_space_bytes", state="used") > used + (20 << 20), "it has copied a part")
        for node in lost:
            node.kill()
        self.assertIn("partial_copy", [part["loss"] for part in last.answer("cluster", "recover", "--yes")["losses"]])
        self.assert_serves(last, objects)
        named = {(one["bucket"], one["key"]) for one in json.loads(last.cli("check", "lost", "--json").stdout)["names"]}
        for name, body in missed.items():
            reply = last.s3().request("GET", *name)
            self.assertTrue(reply.status >= 500 if name in named else reply.status == 404 or reply.body == body, name)

    def test_dropped_nodes_that_have_run_together_stop_at_the_first_contact(self):
        cluster = self.cluster()
        last, *lost = cluster.nodes
        objects = Objects(last)
        for node in lost:
            node.kill()
        last.answer("cluster", "recover", "--yes")
        objects.write(last)
        eventually(lambda: list(cluster.listed()) == [last.id], "the lost nodes are removed")
        last.stop()
        for node in lost:
            node.start()
        last.start()
        eventually(lambda: not any(node.alive() for node in lost), "they stop")
        self.assert_serves(last, objects)


class SmallPools(RecoveryTest):
    def lose_a_device(self, replicas):
        """The last node loses the second of its devices, which holds a part of the pool `small`."""
        cluster = self.cluster()
        for node in cluster.nodes:
            device = node.answer("device", "add", str(node.folder / "second"))["id"]
            node.answer("device", "set", device, "--class", "second")
        node.answer("pool", "create", "small", "--replicas", str(replicas), "--class", "second")
        cluster.wait_healthy()
        objects = Objects(node, "small" if replicas > 1 else "default")
        node.kill()
        (node.folder / "second").unlink()
        problem(node.start(), "device_failed")
        return cluster, device, objects

    def test_a_device_with_one_of_two_replicas(self):
        cluster, device, objects = self.lose_a_device(2)
        done = cluster.any().answer("cluster", "recover", "--yes")
        self.assertEqual([(part["pool"], part["loss"]) for part in done["losses"]], [("small", "none")])
        self.assertFalse(done["may_fence_guests"])
        self.assertEqual((done["lost_nodes"], done["restarts_etcd"]), ([], False))
        cluster.nodes[-1].answer("device", "remove", device)
        cluster.wait_healthy()
        self.assert_serves(cluster.any(), objects)

    def test_a_device_with_the_only_replica(self):
        cluster, device, objects = self.lose_a_device(1)
        self.assertGreater(cluster.nodes[-1].answer("device", "remove", device, "--lost")["lost_groups"], 0)
        cluster.wait_healthy()
        self.assert_serves(cluster.any(), objects)
        self.assert_serves(cluster.any(), Objects(cluster.any(), "small"))

    def test_a_node_with_the_only_replica_and_then_the_pool_are_removed(self):
        cluster = self.cluster()
        first, _, dead = cluster.nodes
        for pool in ("scratch", "unused"):
            first.answer("pool", "create", pool, "--replicas", "1")
        first.answer("volume", "create", "tmp", "64MiB", "--pool", "scratch", "--width", "all")
        for noun in ("bucket", "fs"):
            first.answer(noun, "create", "tmp", "--pool", "scratch")
        self.assert_refused(first, ["pool", "remove", "scratch"], "bucket tmp, file system tmp, volume tmp")
        self.assert_refused(first, ["pool", "remove", "default"], "can't be removed")
        self.assert_refused(first, ["pool", "remove", "nothing"], "there is no pool")
        for noun in ("bucket", "fs"):
            first.answer(noun, "remove", "tmp")
        objects = Objects(first)
        cluster.wait_healthy()
        dead.kill()
        problem(first, "groups_unavailable")

        eventually(lambda: "down" in [node["state"] for node in first.health()["nodes"]], "it is no longer suspect")
        first.answer("pool", "remove", "unused")
        self.assertGreater(first.answer("node", "remove", dead.id, "--dead")["lost_groups"], 0)
        cluster.add()
        first.answer("volume", "remove", "--yes", "tmp")
        first.answer("pool", "remove", "scratch")
        self.assertEqual([pool["name"] for pool in first.answer("pool", "list")["pools"]], ["default"])
        self.assert_refused(first, ["bucket", "create", "late", "--pool", "scratch"], "choose one of: default\n")
        cluster.wait_healthy()
        self.assert_serves(first, objects)

        self.assertEqual(first.answer("pool", "create", "scratch", "--replicas", "2")["replicas"], 2)
        self.assert_serves(first, Objects(first, "scratch"))
        cluster.wait_healthy()


if __name__ == "__main__":
    suite.main()
