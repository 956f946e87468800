#!/usr/bin/env python3
"""Narrow volumes are spread over the nodes, widen while in use, fail over, and can fill their pool."""

import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import iscsi, payload, pools, suite  # noqa: E402
from cairntest.cluster import Cluster, eventually  # noqa: E402
from cairntest.shape import ONE_DEVICE  # noqa: E402


def write_as_a_host(disk, offset, data):
    def attempt():
        try:
            disk.write(offset, data)
        except iscsi.ScsiError as error:
            if error.is_passing:
                return False
            raise
        return True
    eventually(attempt, "the write succeeds")


class NarrowVolumeTest(suite.unittest.TestCase):
    def test_spreading_widening_clones_and_failover(self):
        with Cluster(3) as cluster:
            node = cluster.nodes[0]
            volumes = [node.answer("volume", "create", name, "32MiB") for name in "abc"]
            self.assertEqual([volume["width"] for volume in volumes], [1, 1, 1])
            self.assertEqual(len({volume["preferred_node"] for volume in volumes}), 3)
            self.assertEqual(node.answer("volume", "create", "large", "1TiB")["width"], "all")

            old = {chunk * pools.CHUNK: payload.make(chunk, 4096) for chunk in range(8)}
            new = b"n" * 4096
            with pools.disk_of(node, volumes[0]) as disk:
                for offset, data in old.items():
                    disk.write(offset, data)
                clone = node.answer("volume", "create", "clone", "--from", "a")
                self.assertEqual(clone["groups"], volumes[0]["groups"])
                self.assertEqual(node.answer("volume", "widen", "a", "4")["width"], 4)

                def write_and_look():
                    for offset in old:
                        disk.write(offset, new)
                    return len(node.answer("volume", "show", "clone")["groups"]) >= 4
                eventually(write_and_look, "the window has four groups")
                self.assertEqual({disk.read(offset, 4096) for offset in old}, {new})
            self.assertIn("can only grow", node.cli("volume", "widen", "a", "2").stderr)
            node.answer("volume", "remove", "--yes", "a")
            node.answer("volume", "widen", "b", "2")
            cluster.wait_healthy()
            self.assertGreaterEqual(len(node.answer("volume", "show", "b")["groups"]), 2)

            def leading_node():
                return cluster.any().answer("volume", "show", "clone").get("leading_node")
            leader, listed = eventually(leading_node, "one node leads the clone"), cluster.listed()
            victim = next(one for one in cluster.nodes if listed[one.id]["name"] == leader)
            victim.kill()
            with pools.disk_of(cluster.any(), clone) as disk:
                for offset, data in old.items():
                    write_as_a_host(disk, offset + 4096, new)
                    self.assertEqual(disk.read(offset, 8192), data + new)
            shown = eventually(lambda: cluster.any().cli("volume", "show", "clone").stdout, "a manager responds")
            self.assertIn(", led by ", shown)
            self.assertNotEqual(leading_node(), leader)

            self.assertIn("waits while a replica", cluster.any().cli("volume", "widen", "clone", "8").stdout)
            victim.start()
            eventually(lambda: len(cluster.any().answer("volume", "show", "clone")["groups"]) >= 8, "it is widened")

    def test_hard_disks_get_wide_volumes(self):
        with Cluster(2, replicas=1, settings={"device.rotational": "true"}) as cluster:
            self.assertEqual(cluster.any().answer("volume", "create", "v", "32MiB")["width"], "all")

    def test_a_volume_of_width_one_fills_its_pool(self):
        # The pool must be smaller than the volume, and a shard must hold several groups of the smallest size, 64 MiB.
        with Cluster(3, replicas=1, settings={**ONE_DEVICE, "reactors": 2, "memory.arena": "192MiB"}) as cluster:
            node = cluster.nodes[0]
            available = node.answer("pool", "show", "default")["available_bytes"]
            volume = node.answer("volume", "create", "v", "4GiB", "--width", "1")
            self.assertLess(available, volume["bytes"])
            data, written = payload.make(1, iscsi.PORTION), 0
            with pools.disk_of(node, volume) as disk:
                with self.assertRaises(iscsi.ScsiError) as refused:
                    while True:
                        write_as_a_host(disk, written, data)
                        written += len(data)
                self.assertTrue(refused.exception.is_full)
                self.assertGreater(written, 0.8 * available)
                for offset in range(0, written, pools.CHUNK):
                    self.assertEqual(disk.read(offset, len(data)), data)


if __name__ == "__main__":
    suite.main()
