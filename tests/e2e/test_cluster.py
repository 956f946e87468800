#!/usr/bin/env python3
"""Forming a cluster, what stands in the way of a join, and the death of each node under load."""

import http.client
import json
import os
import pathlib
import signal
import ssl
import subprocess
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import node as nodes  # noqa: E402
from cairntest import nvme, payload, suite  # noqa: E402
from cairntest.checked_load import CheckedLoad  # noqa: E402
from cairntest.cluster import Cluster, Member, eventually, free_ports  # noqa: E402
from cairntest.shape import ONE_DEVICE, SHAPE, Shape  # noqa: E402

MIB = 1 << 20


class Failover(unittest.TestCase):
    def test_a_node_with_data_grows_online_and_any_node_may_die(self):
        cluster = Cluster(3, first=Member(settings={"reactors": 2}).start())
        self.addCleanup(cluster.__exit__, None)
        first, old = cluster.nodes[0], payload.make("old", 9 * MIB)
        first.s3().create_bucket("old")
        first.s3().put("old", "key", old)
        self.assertTrue(first.answer("health")["healthy"])
        with CheckedLoad(cluster) as load:
            cluster.start()
            load.wait_for_progress()
            groups = 16 if SHAPE == Shape() else cluster.wait_healthy()["groups"]["total"]
            share = groups / 3
            eventually(lambda: all(abs(node["leaders"] - share) < 1 + 0.05 * share
                                   for node in cluster.listed().values()), "even leaders")
            self.assertEqual([(n["state"], n["replicas"], n["etcd"]) for n in cluster.listed().values()],
                             [("up", groups, True)] * 3)
            for victim in cluster.nodes:
                victim.kill()
                load.wait_for_progress()
                self.assertEqual(cluster.any().s3().get("old", "key").body, old)
                eventually(lambda: cluster.listed()[victim.id]["state"] != "up", "the death is noticed")
                health = cluster.any().cli("health")
                self.assertEqual(health.returncode, 1)
                self.assertIn(f"cairn node remove {victim.id[:8]} --dead", health.stdout)
                victim.start()
                cluster.wait_healthy()
        pool = first.answer("status")["pools"][0]
        self.assertEqual(pool["replicas"], 3)
        self.assertLess(pool["available_bytes"], pool["total_bytes"] / 3)


class DataPath(unittest.TestCase):
    def test_replication_copies_no_payload_and_changes_no_thread(self):
        """One reactor, because a host chooses its queue without regard to the reactor that has the chunk."""
        with Cluster(3, settings={"reactors": 1, **ONE_DEVICE}) as cluster:
            first = cluster.nodes[0]
            target = first.answer("volume", "create", "disk", "1GiB")["targets"][0]
            host = self.enterContext(nvme.Host(first.endpoint("nvmf"), target["nqn"], target["namespace"], 1))
            for size, count in ((4096, 400), (MIB, 48)):
                data, began = payload.make(size, size), time.monotonic()
                before = [node.metrics() for node in cluster.nodes]
                for number in range(count):
                    host.write(number % 48 * 4 * MIB, data)
                after = [node.metrics() for node in cluster.nodes]
                # Control work and checkpoints change threads some times a second, whatever the load.
                background = 20 * (time.monotonic() - began + 1)
                for now, was in zip(after, before):
                    grown = {name: value - was.get(name, 0) for name, value in now.items()}
                    self.assertLess(grown["mem_payload_bytes_copied_total"], size * count / 100, size)
                    self.assertLess(grown["reactor_cross_thread_hops_total"], background, size)


class Joining(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1, device_size="256MiB").__enter__()
        cls.addClassCleanup(cls.cluster.__exit__, None)
        cls.first = cls.cluster.nodes[0]

    def node(self, token=None, **settings):
        node = Member("256MiB", {name.replace("_", "."): value for name, value in settings.items()}, token)
        self.addCleanup(node.close)
        return node

    def refused(self, node, reason):
        """One line, and neither the node's directory nor the cluster has changed."""
        def files():
            return {path: path.stat().st_mtime_ns for path in node.data.rglob("*")}
        before, members = files(), list(self.cluster.listed())
        done = subprocess.run(node.arguments() + ["--set", "log.level=error"], capture_output=True, text=True,
                              timeout=120, check=False)
        self.assertEqual(done.returncode, 1, done.stderr)
        self.assertEqual(len(done.stderr.splitlines()), 1, done.stderr)
        self.assertRegex(done.stderr, reason)
        self.assertEqual((files(), list(self.cluster.listed())), (before, members))

    def test_wrong_tokens(self):
        token = self.cluster.token
        for text, reason in (("hello", "not a join token"), ("", "not a join token"), (token[:-9], "incomplete"),
                             (token[:40] + token[40].swapcase() + "x" + token[42:], "mistyped"),
                             ("@/no/such/file", "/no/such/file")):
            with self.subTest(text):
                self.refused(self.node(text), reason)

    def test_an_expired_token(self):
        issued = self.first.answer("cluster", "token", "--valid", "1")
        eventually(lambda: time.time() > issued["expires_unix_s"], "expiry")
        self.refused(self.node(issued["join_token"]), "expired .* cairn cluster token")

    def test_another_clusters_token_and_an_address_where_nobody_is(self):
        other = self.node().start()
        token = other.answer("cluster", "init")["join_token"]
        other.stop()
        self.refused(self.node(token), "can't join through any address .*refused")
        other.token = self.cluster.token
        self.refused(other, "belongs to cluster")
        # A third cluster has taken over the address.
        third = self.node(ports_base=other.settings["ports.base"]).start()
        third.answer("cluster", "init")
        self.refused(self.node(token), "not a node of the token's cluster")

    def test_a_directory_with_data(self):
        single = self.node().start()
        single.stop()
        single.token = self.cluster.token
        self.refused(single, "holds a node's data")

    def test_wrong_settings(self):
        token = self.cluster.token
        self.refused(self.node(token, cluster_address="203.0.113.9"), "not an address of this machine")
        self.refused(self.node(token, cluster_address="0.0.0.0"), "not a single IP address")
        self.refused(self.node(token, cluster_etcd="/no/etcd"), "apt-get install etcd-server")
        self.refused(self.node(token, ports_etcd=self.first.settings["ports.base"] + 7), "in use")
        self.refused(self.node(token, device_size="1000TiB", **ONE_DEVICE), "doesn't fit")

    def test_no_second_cluster(self):
        self.assertEqual(self.first.cli("cluster", "init").returncode, 5)
        single = self.node().start()
        self.assertIn("cairn cluster init", single.cli("cluster", "token").stderr)
        self.assertIn("from 1 to 7", single.cli("cluster", "init", "--replicas", "0").stderr)
        single.answer("cluster", "init")
        single.stop()
        (single.data / "cluster.json").unlink()
        with self.assertRaisesRegex(nodes.NodeError, "disagree"):
            single.start()

    def test_a_failed_init_leaves_a_single_node(self):
        single = self.node(cluster_etcd="/bin/false").start()
        self.assertIn("etcd did not start", single.cli("cluster", "init").stderr)
        self.assertFalse(single.restart().answer("health")["cluster"])
        # This one passes the check of its version, so the failure comes after the node has begun to change.
        failing = single.folder / "etcd"
        failing.write_text('#!/bin/sh\n[ "$1" = --version ] && echo etcd Version: 3.5.16\n')
        failing.chmod(0o755)
        single.settings["cluster.etcd"] = failing
        self.assertIn("etcd did not start; see", single.restart().cli("cluster", "init").stderr)
        self.assertFalse(single.restart().answer("health")["cluster"])

    def test_a_cluster_of_one_may_move(self):
        single = self.node().start()
        single.answer("cluster", "init", "--replicas", "1")
        single.settings["cluster.address"] = "127.0.0.2"
        self.assertTrue(single.restart().answer("node", "list")["nodes"][0]["address"].startswith("127.0.0.2:"))
        single.answer("cluster", "rebuild-rate", "100MB/s")

    def test_srpc_and_etcd_let_in_nobody_without_keys(self):
        ping = suite.run([nodes.bin_folder() / "srpc-ping", self.first.endpoint("srpc")], check=False)
        self.assertNotEqual(ping.returncode, 0)
        self.assertIn("key", ping.stdout)
        port = self.first.settings["ports.base"] + 7
        files = self.first.data / "etcd"

        def read(context):
            etcd = http.client.HTTPSConnection("127.0.0.1", port, context=context, timeout=30)
            self.addCleanup(etcd.close)
            etcd.request("POST", "/v3/kv/range", '{"key": "L2NhaXJuL21hcA=="}')
            return json.loads(etcd.getresponse().read())
        context = ssl.create_default_context(cafile=files / "authority.crt")
        self.assertRaises(OSError, read, context)
        context.load_cert_chain(files / "node.crt", files / "node.key")
        self.assertEqual(read(context)["count"], "1")

    def test_etcd_is_started_again_and_ends_with_its_node(self):
        single = self.node().start()
        single.answer("cluster", "init")
        old, = single.etcd_pids()
        os.kill(old, signal.SIGKILL)
        new, = eventually(lambda: set(single.etcd_pids()) - {old}, "a new etcd")
        eventually(lambda: "etcd member of node" in single.cli("health").stdout, "health tells of it")
        eventually(lambda: single.cli("cluster", "rebuild-rate", "auto").returncode == 0, "etcd answers")
        single.kill()

        def has_ended():
            try:
                return not pathlib.Path(f"/proc/{new}/cmdline").read_bytes()
            except (FileNotFoundError, ProcessLookupError):
                return True
        eventually(has_ended, "etcd ends")


class OnThisMachine(unittest.TestCase):
    def test_the_script_of_make_cluster_starts_grows_and_stops(self):
        holder = Member()
        self.addCleanup(holder.close)
        ports = free_ports(60)
        for count in (2, 3):
            command = [nodes.ROOT / "scripts/cluster", "--nodes", str(count), "--data", holder.folder, "--bin",
                       nodes.bin_folder(), "--ports", str(ports), "--", "--set", "device.size=256MiB", "--set",
                       "memory.arena=64MiB", "--set", "reactors=1"]
            with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as script:
                try:
                    self.assertTrue(any("Ctrl-C stops" in line for line in script.stdout))
                    listed = suite.run([nodes.bin_folder() / "cairn", "--data", holder.folder / "node2", "--json",
                                        "node", "list"])
                    self.assertEqual([node["state"] for node in json.loads(listed.stdout)["nodes"]], ["up"] * count)
                finally:
                    script.send_signal(signal.SIGINT)
                    script.communicate(timeout=120)
            self.assertEqual(script.returncode, 0)


if __name__ == "__main__":
    suite.main()
