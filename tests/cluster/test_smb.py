#!/usr/bin/env python3
"""SMB on the three machines of a cluster: share modes and locks hold between them, also after one has died."""

import pathlib
import sys
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import health, network, payload, smb, suite  # noqa: E402
from cairntest.cluster import Cluster, eventually  # noqa: E402

RESUME_SECONDS = 30


def leader_of(cluster):
    """CTDB's leader is the node that holds the cluster lock."""
    holders = [node for node in cluster.nodes
               if node.alive() and any("smb-lock" in words for words in smb.descendants(node.process.pid).values())]
    return holders[0] if len(holders) == 1 else None


class SmbCluster(unittest.TestCase, smb.Assertions):
    def serve(self, cluster):
        cluster.nodes[-1].answer("fs", "create", "projects")
        smb.add_user(cluster.nodes[0], "alice")
        cluster.nodes[-1].answer("share", "create", "projects", "--fs", "projects", "--user", "alice")
        self.settle(cluster)

    def settle(self, cluster):
        for node in cluster.nodes:
            eventually(lambda: smb.state(node) == "serving", "Samba serves on each node", 180)

    def session(self, node):
        return self.enterContext(smb.Client(node, "projects"))

    def assert_one_server(self, nodes, name):
        first, *others = map(self.session, nodes)
        handle = first.open(name, share=smb.SHARE_READ)
        first.write(handle, 0, b"shared")
        first.lock(handle, 100, 10)
        for other in others:
            self.assert_status("SHARING_VIOLATION", other.open, name)
            reader = other.open(name, smb.READ)
            self.assertEqual(other.read(reader, 0, 10), b"shared")
            self.assert_status("LOCK_NOT_GRANTED", other.lock, reader, 105, 1)

    def take_over(self, client, name):
        def reopen():
            try:
                return client.open(name)
            except smb.SmbError as error:
                self.assertEqual(error.args[0], "SHARING_VIOLATION")
        return eventually(reopen, "the lost node's share modes are gone")

    def lose(self, cluster, victim, name):
        """As by a power cut: its peers get no reset."""
        survivors = [node for node in cluster.nodes if node is not victim]
        client, undisturbed = self.session(victim), self.session(survivors[0])
        kept = undisturbed.open(f"{name}-kept", share=0)
        copied = {f"{name}-{number}": payload.make(number, 60000) for number in range(50)}
        for number, (path, data) in enumerate(copied.items()):
            handle = client.open(path, share=0)
            client.write(handle, 0, data, write_through=number % 3 == 0)
            if number % 3 > 0:
                (client.flush if number % 3 == 1 else client.close)(handle)
        cluster.cut(victim)
        victim.kill()
        began = time.monotonic()
        successor = self.session(survivors[1])
        successor.write(self.take_over(successor, f"{name}-0"), 60000, b"more")
        pause = time.monotonic() - began
        print(f"{name}: writes resumed after {pause:.1f} s")
        self.assertLess(pause, RESUME_SECONDS)
        for path, data in copied.items():
            self.assertTrue(successor.read(successor.open(path), 0, 60000) == data, path)
        undisturbed.write(kept, 0, b"still open")
        self.assert_status("SHARING_VIOLATION", successor.open, f"{name}-kept")
        self.assert_one_server(survivors, f"{name}-without")
        cluster.reconnect(victim)
        victim.start()
        cluster.wait_healthy()
        self.settle(cluster)
        self.assert_one_server([victim, *survivors], f"{name}-back")

    def test_nodes_die(self):
        with network.NetworkCluster(3, settings={"reactors": 1}) as cluster:
            self.serve(cluster)
            self.assert_one_server(cluster.nodes, "first")
            self.lose(cluster, eventually(lambda: leader_of(cluster), "CTDB has a leader"), "leader")
            leader = eventually(lambda: leader_of(cluster), "CTDB has a leader")
            self.lose(cluster, next(node for node in cluster.nodes if node is not leader), "follower")
            cluster.nodes[0].answer("user", "disable", "alice")
            for node in cluster.nodes:
                eventually(lambda: "LOGON_FAILURE" in smb.smbclient(node, "projects", "ls", check=False), "a refusal")

    def test_a_node_that_was_cut_off_writes_no_more_through_old_handles(self):
        with network.NetworkCluster(3, settings={"reactors": 1}) as cluster, ThreadPoolExecutor() as pool:
            self.serve(cluster)
            victim, other, _ = cluster.nodes
            client = self.session(victim)
            old = client.open("f", share=0)
            cluster.cut(victim)
            late = pool.submit(lambda: (client.write(old, 0, b"old"), client.flush(old)))
            successor = self.session(other)
            new = self.take_over(successor, "f")
            successor.write(new, 0, b"new")
            cluster.reconnect(victim)
            self.assertRaises((smb.SmbError, ConnectionError), late.result)
            self.assertEqual(successor.read(new, 0, 3), b"new")
            eventually(client.is_disconnected, "its clients must open their files again")
            eventually(lambda: "blocks of size" in smb.smbclient(victim, "projects", "ls", check=False), "it serves")
            self.assert_one_server(cluster.nodes, "back")
            self.assertEqual(successor.read(new, 0, 3), b"new")

    def partition(self, cluster, victim, name, **rules):
        survivors = [node for node in cluster.nodes if node is not victim]
        client, undisturbed = self.session(victim), [self.session(node) for node in survivors]
        old = client.open(name, share=0)
        kept = [one.open(f"{name}-kept-{number}", share=0) for number, one in enumerate(undisturbed)]
        victim.machine.drop(**rules)
        began = time.monotonic()
        new = self.take_over(undisturbed[0], name)
        undisturbed[0].write(new, 0, b"new")
        print(f"{name}: writes resumed after {time.monotonic() - began:.1f} s")
        self.assertRaises((smb.SmbError, ConnectionError), client.write, old, 0, b"old")
        self.assertEqual(undisturbed[0].read(new, 0, 3), b"new")
        health.wait_for(survivors[1], "smb_failed", f"link between {victim.machine.address} and")
        self.assert_one_server(survivors, f"{name}-without")
        victim.machine.drop()
        self.settle(cluster)
        cluster.wait_healthy()
        self.assert_one_server(cluster.nodes, f"{name}-back")
        for one, handle in zip(undisturbed, kept):
            one.write(handle, 0, b"still open")

    def test_one_end_of_a_broken_link_of_ctdb_stops_samba(self):
        with network.NetworkCluster(3, settings={"reactors": 1, "ports.ctdb": 4379}) as cluster:
            self.serve(cluster)
            leader = eventually(lambda: leader_of(cluster), "CTDB has a leader")
            self.partition(cluster, leader, "leader-inbound", incoming="tcp dport 4379")
            leader = eventually(lambda: leader_of(cluster), "CTDB has a leader")
            follower = next(node for node in cluster.nodes if node is not leader)
            self.partition(cluster, follower, "follower-outbound", outgoing="tcp dport 4379")
            first = cluster.nodes[0].machine.address
            self.partition(cluster, cluster.nodes[2], "one-link", incoming=f"ip saddr {first} tcp dport 4379")

    def test_a_node_with_a_share_grows_into_a_cluster_on_loopback(self):
        cluster = Cluster(3)
        cluster.add()
        self.addCleanup(cluster.nodes[0].close)
        self.serve(cluster)
        with cluster:
            self.settle(cluster)
            self.assert_one_server(cluster.nodes, "grown")


if __name__ == "__main__":
    network.enter_own_network()
    suite.main()
