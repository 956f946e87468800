#!/usr/bin/env python3
"""Nodes whose threads or disks hang at some point of a start or a stop, and starts that fail half way."""

import itertools
import pathlib
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import node as nodes  # noqa: E402
from cairntest import slow_start, stalling, suite  # noqa: E402
from cairntest.cluster import Cluster, Member, eventually  # noqa: E402


class SlowStart(unittest.TestCase):
    def check_hangs(self, node):
        for thread, delay in itertools.product(("cairn-0", "cairn-1"), (0, 0.05, 0.2)):
            # The thread outlives the signal, since it hangs before that.
            with stalling.hung_thread(node, thread):
                node.process.terminate()
                time.sleep(slow_start.STALL_SECONDS)
            self.assertEqual(node.process.wait(nodes.STOP_SECONDS), 0, node.log_tail())
            node.process = None
            slow_start.start_with_hung_thread(node, thread, delay)
            slow_start.check_object(node)

    def test_a_single_node(self):
        with slow_start.coded_node() as node:
            self.check_hangs(node)

    def test_a_member_gets_calls_and_maps_meanwhile(self):
        with Cluster(3, settings={"reactors": 2, "memory.arena": "192MiB"}) as cluster:
            first, node = cluster.nodes[0], cluster.nodes[2]
            slow_start.store_object(first)
            self.check_hangs(node)
            node.kill()
            # SRPC listens by then, and neither the control plane nor the volumes have started.
            with slow_start.held_at_file(node, "clock"):
                first.answer("pool", "create", "late", "--replicas", "2")
                first.answer("volume", "create", "v", "8MiB", "--pool", "late")
                first.cli("device", "list", "--all")
                self.assertFalse(first.health()["healthy"])
            cluster.wait_healthy()
            node.answer("volume", "show", "v")

    def test_a_disk_that_hangs_for_longer_than_a_request_may_take(self):
        disk = self.enterContext(stalling.FreezableDisk())
        with Member("512MiB", {"device.path": disk.path}) as node:
            node.answer("key", "delete", node.access_key)  # so that the next start writes
            node.stop()
            with slow_start.held_at_file(node, "clock") as release, disk.frozen():
                release()
                eventually(lambda: "waiting for a device" in node.log() or not node.alive(), "the write times out")
            slow_start.store_object(node)

    def test_a_start_that_runs_out_of_descriptors_at_any_step_ends(self):
        command = [suite.need("prlimit"), "--nofile=1024", str(nodes.bin_folder() / "cairnd")]
        with Member("512MiB", {"reactors": 2, "memory.arena": "192MiB"}, command=command) as node:
            slow_start.store_object(node)
            node.stop()
            for limit in range(12, 200):
                command[1] = f"--nofile={limit}"
                try:
                    node.start(30).kill()
                    break
                except nodes.NodeError as error:
                    self.assertIn("ended with 1 instead", str(error))
            command[1] = "--nofile=1024"
            slow_start.check_object(node.start())


if __name__ == "__main__":
    suite.main()
