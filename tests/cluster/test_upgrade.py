#!/usr/bin/env python3
"""The migration of the stored archives: with kills, and in clusters."""

import concurrent.futures
import itertools
import pathlib
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import archives, network, release, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.archives import Archive  # noqa: E402
from cairntest.cluster import FULL, Cluster, eventually  # noqa: E402

NEW = str(nodes.bin_folder() / "cairnd")
STRIDE = 1 if FULL else 11
OLD_FORMAT = "cluster-1f4f67b-fae73c7e"  # The previous release runs it in format 1.


def start_all(members, *command):
    for node in members:
        node._command = list(command)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(nodes.Node.start, members))
    for node in members:
        node._command = [command[0]]


def check_cluster(content, *members):
    for node in members:
        eventually(node.serves_volumes, "the iSCSI port is open")
        content.check(node)


class SingleNode(unittest.TestCase):
    def survives(self, archive, step):
        """Whether the migration had fewer steps."""
        node = archive.node
        archives.killed_at(node, step)
        eventually(lambda: not node.alive() or archives.has_own_metadata(node), "the migration ends")
        survived = node.alive()
        if node.process:
            node.kill()
        archive.content.check(node.start())
        eventually(lambda: archives.has_own_metadata(node), "the migration resumes")
        node.kill()
        archive.content.check(node.start())
        return survived

    def test_killed_before_each_write(self):
        for name in archives.names("node"):
            for step in itertools.count(1, STRIDE):
                with self.subTest(name, step=step), Archive(name) as archive:
                    survived = True  # A failure ends this archive.
                    survived = self.survives(archive, step)
                if survived:
                    break
            print(f"{name}: fewer than {step} steps")
            self.assertGreater(step, 1)

    def test_the_previous_release_opens_what_was_migrated(self):
        for name in archives.names("node"):
            with self.subTest(name), Archive(name) as archive:
                archive.content.add_objects(archive.node.start(), "new")
                archive.node.kill()
                start_all(archive.nodes, release.cairnd())
                archive.content.check(archive.node)

    def test_it_becomes_a_cluster_and_is_then_lost(self):
        archive = Archive("node-1f4f67b")
        with Cluster(3, first=archive.node.start()) as cluster:
            archive.node.kill()
            check_cluster(archive.content, *cluster.nodes[1:])


class Clusters(unittest.TestCase):
    def wait_healthy(self, archive):
        archive.node.answer("health", "--wait", "150s")

    def refusal(self, node, *command):
        with self.assertRaises(nodes.NodeError) as refused:
            start_all([node], *command)
        return str(refused.exception)

    def test_each_migrates_when_asked_to(self):
        self.assertEqual(len(archives.names("cluster")), 3)
        for name in archives.names("cluster"):
            with self.subTest(name), Archive(name) as archive:
                self.assertRegex(self.refusal(archive.node, NEW), "0.4.0 .*cairn cluster upgrade.*cairnd --migrate")
                start_all(archive.nodes, NEW, "--migrate")
                self.wait_healthy(archive)
                check_cluster(archive.content, *archive.nodes)
                archive.content.complete_uploads(archive.node)
                self.assertEqual(archive.node.answer("cluster", "upgrade"), {"format": 5, "previous_format": 4})
                for node in archive.nodes:
                    eventually(lambda: archives.has_own_metadata(node), "the devices have their metadata")
                archive.node.answer("check", "scrub", "--all")
                archive.node.kill()
                check_cluster(archive.content, archive.nodes[1])

    def test_a_node_that_was_down_follows_by_itself(self):
        with Archive(OLD_FORMAT) as archive:
            *early, late = archive.nodes
            start_all(early, NEW, "--migrate")
            check_cluster(archive.content, *early)
            archive.content.add_objects(early[0], "new")
            late.start()
            self.wait_healthy(archive)
            early[0].kill()
            check_cluster(archive.content, late)

    def test_the_last_node_migrates_without_etcd_and_recovers(self):
        with Archive("cluster-8a4aacd6") as archive:
            start_all(archive.nodes[:1], NEW, "--migrate")
            archive.node.answer("cluster", "recover", "--yes")
            check_cluster(archive.content, archive.node)

    def test_a_refusal_changes_nothing_and_the_previous_release_takes_the_step(self):
        with Archive(OLD_FORMAT) as archive:
            first, *others = archive.nodes
            start_all(others, release.cairnd())
            self.assertIn(others[0].id[:8], self.refusal(first, NEW, "--migrate"))
            start_all([first], release.cairnd())
            self.wait_healthy(archive)
            self.assertEqual(first.answer("cluster", "upgrade"), {"format": 4, "previous_format": 1})
            for node in archive.nodes:
                release.replace(node)
                self.wait_healthy(archive)
            check_cluster(archive.content, *archive.nodes)

    def test_killed_before_each_write(self):
        """A node goes on from where it was killed, so each round also meets what the kills before have left."""
        for name in archives.names("cluster"):
            with self.subTest(name), Archive(name) as archive:
                for node in archive.nodes:
                    for step in itertools.count(1, STRIDE):
                        archives.killed_at(node, step, "--migrate")
                        if node.process:
                            time.sleep(1)
                            node.kill()
                            break
                start_all(archive.nodes, NEW)
                self.wait_healthy(archive)
                check_cluster(archive.content, *archive.nodes)


if __name__ == "__main__":
    network.enter_own_network()
    suite.main()
