#!/usr/bin/env python3
"""Brings about each bad day of docs/runbooks, runs every code block of its page, and checks the outcome.
test_runbooks_data.py has the days on which the cluster itself works, or is gone."""

import concurrent.futures
import itertools
import pathlib
import shutil
import sys
import threading
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
import test_runbooks_data  # noqa: E402, F401
from cairntest import health, payload, pools, release, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.cluster import Cluster, Member, eventually  # noqa: E402
from cairntest.runbook import BLOCK, RunbookTest  # noqa: E402


def join_token(printed):
    return max(printed.split(), key=len)


class AllRunbooks(unittest.TestCase):
    def test_each_has_a_test(self):
        self.assertEqual({page.stem for page in (nodes.ROOT / "docs/runbooks").glob("*.md")},
                         {test.runbook for test in RunbookTest.__subclasses__()})


class FailedDisk(RunbookTest):
    runbook = "failed-disk"

    def test_a_dead_disk_and_then_a_working_one(self):
        node = self.form()[1]
        dead = node.answer("device", "add", str(node.folder / "second"))["id"][:8]
        eventually(lambda: node.answer("device", "list")["devices"][1]["groups"], "the device is used")
        self.cluster.wait_healthy()
        node.stop()
        (node.folder / "second").unlink()
        node.start()
        health.wait_for(self.node, "device_failed", dead)
        self.assertRegex(self.follow("1. Find the disk"), f"{dead}.*missing")
        self.follow("2. Add a new disk", NEW_DISK_PATH=node.folder / "third", NODE_ID=node.id[:8])
        drain = self.page.take("3. Remove the old disk")
        removal, = self.page.left["3. Remove the old disk"]
        self.follow("3. Remove the old disk", DEVICE_ID=dead)
        self.assert_healthy(self.follow("4. Wait for the rebuild"))

        self.page.left["3. Remove the old disk"] = [drain + removal]
        self.follow("3. Remove the old disk", DEVICE_ID=node.answer("device", "list")["devices"][0]["id"][:8])
        self.assertEqual([device["path"] for device in node.answer("device", "list")["devices"]],
                         [str(node.folder / "third")])
        self.assert_objects(node.s3())
        self.assert_finished()


class FailedNode(RunbookTest):
    runbook = "failed-node"

    def test_a_crash_a_lost_system_disk_and_a_lost_machine(self):
        node = self.form()[2]
        identity = node.id
        node.kill()
        health.wait_for(self.node, "node_down")
        self.assertRegex(self.follow("A node has failed"), f"{identity[:8]}.*(suspect|down)")
        self.follow("If the machine works", node)
        self.assertEqual(self.take_requests(), ["systemctl restart cairn"])
        node.start()
        self.cluster.wait_healthy()

        node.kill()
        node.settings["device.path"] = (node.data / "device0").rename(node.folder / "disk")
        node.token = None
        shutil.rmtree(node.data)
        self.follow("If only its data disks are left", node)
        self.assertEqual(self.take_requests(), ["systemctl enable --now cairn"])
        self.assertEqual(node.start().id, identity)
        self.cluster.wait_healthy()

        node.kill()
        eventually(lambda: self.cluster.listed()[identity]["state"] == "down", "the death is noticed")
        self.cluster.token = join_token(self.follow("If the node is lost", NODE_ID=identity[:8]))
        self.cluster.add()
        self.assert_healthy(self.follow("Wait for the data"))
        self.assertNotIn(identity, self.cluster.listed())
        self.assert_finished()


class LostQuorum(RunbookTest):
    runbook = "lost-quorum"

    def test_two_of_three_nodes_are_lost(self):
        _, *lost = self.form()
        self.create_volume("vm1")
        self.create_client_key("host", "vm1")
        self.cluster.wait_healthy()
        for node in lost:
            node.kill()
        health.wait_for(self.node, "groups_unavailable")
        self.assertIn(lost[0].id[:8], self.follow("1. Bring back what you can", exit_code=1))
        self.follow("2. Recover from what is left", exit_code=1)
        self.follow("2. Recover from what is left")
        self.assertIn("vm1", self.follow("3. Find the damage", exit_code=1))
        self.follow("3. Find the damage", VOLUME="vm1")
        self.assertRegex(self.follow("3. Find the damage", CLIENT_KEY="host"), "host.*suspended")
        self.cluster.token = join_token(self.follow("4. Restore the redundancy"))
        for _ in lost:
            self.cluster.add()
        self.assert_healthy(self.follow("4. Restore the redundancy"))
        self.assert_volume("vm1")
        self.connect_with("host")
        self.assert_finished()


class FullPool(RunbookTest):
    runbook = "full-pool"

    def test_writes_resume_after_a_removal_and_after_a_new_disk(self):
        self.node = self.enterContext(Member("256MiB", {"device.shards": 1}))
        s3, keys, body = self.node.s3(), map(str, itertools.count()), payload.make("filler", 4 << 20)
        self.put_objects(s3)
        self.create_volume("vm1")
        self.node.answer("snapshot", "create", "vm1@old")
        with pools.disk_of(self.node, self.node.answer("volume", "create", "unused", "32MiB")) as disk:
            for offset in range(0, 32 << 20, pools.PIECE):
                disk.write(offset, body[:pools.PIECE])

        def upload():
            return s3.request("PUT", "data", next(keys), body=body).status

        eventually(lambda: upload() == 507, "the pool is full", interval=0)
        self.follow("1. See what is full")
        self.assertIn("unused", self.follow("2. Free space"))
        self.follow("2. Free space", VOLUME="vm1", SNAPSHOT="old", OLD_VOLUME="unused")
        eventually(lambda: upload() == 200, "the space returns")
        eventually(lambda: upload() == 507, "the pool is full again", interval=0)
        self.follow("3. Add space", NEW_DISK_PATH=self.node.folder / "more", NODE_ID=self.node.id[:8])
        self.assert_healthy(self.follow("4. Check"))
        self.assertEqual(upload(), 200)
        self.follow("4. Check", BUCKET="data", SIZE="10MiB")
        eventually(lambda: upload() != 200, "the quota applies")
        self.assert_volume("vm1")
        self.assert_finished()


class SlowCluster(RunbookTest):
    runbook = "slow-cluster"

    def write_until(self, stop):
        with pools.disk_of(self.node, self.node.answer("volume", "create", "noisy", "8MiB")) as disk:
            while not stop.is_set():
                disk.write(0, BLOCK)
                self.writes += 1

    def test_a_busy_volume_is_found_and_limited(self):
        node = self.form()[1]
        self.add_remote()
        self.follow("1. A faulty node, link or disk")
        self.follow("1. A faulty node, link or disk", NODE_ID=node.id[:8])
        health.wait_for(self.node, "node_maintenance")
        self.follow("1. A faulty node, link or disk")
        eventually(lambda: "node_maintenance" not in health.problems(self.node), "the maintenance ends")

        self.writes, stop = 0, threading.Event()
        writer = self.enterContext(concurrent.futures.ThreadPoolExecutor(1)).submit(self.write_until, stop)
        self.addCleanup(stop.set)
        eventually(lambda: self.writes or writer.done(), "the volume is busy")
        self.assertIn("noisy", self.follow("2. One busy client"))
        self.follow("2. One busy client", VOLUME="noisy", IOPS=10)
        self.follow("3. A rebuild or a backup", RATE="20MiB/s")
        self.follow("3. A rebuild or a backup")
        began, before = time.monotonic(), self.writes
        self.assertIn("noisy", self.follow("4. Check"))
        self.follow("4. Check")
        self.assertLess(self.writes - before, 20 * (time.monotonic() - began + 1))
        self.assertEqual(len(list(self.folder.glob("cairn-support-*.json"))), 1)
        stop.set()
        writer.result()
        self.assert_finished()


class FailedUpgrade(RunbookTest):
    runbook = "failed-upgrade"

    def test_an_upgraded_node_goes_back(self):
        node = self.form(Cluster(3, "256MiB", command=[release.cairnd()]))[2]
        release.replace(node)
        self.cluster.wait_healthy()
        node.s3().put("data", "meanwhile", BLOCK)
        node.kill()
        self.assertIn("format", self.follow("1. See where you are"))
        self.follow("2. Read the reason", node)
        self.follow("3. Go back", node, PREVIOUS_PACKAGE="old.deb")
        self.assertEqual(self.take_requests(), ["apt install --allow-downgrades ./old.deb", "systemctl restart cairn"])
        node._command = [release.cairnd()]
        node.start()
        self.assert_healthy(self.follow("3. Go back"))
        self.follow("3. Go back")
        self.assertEqual(len({one["version"] for one in self.cluster.listed().values()}), 1)
        self.assertTrue(node.s3().get("data", "meanwhile").body == BLOCK)
        self.assert_finished()


if __name__ == "__main__":
    suite.main()
