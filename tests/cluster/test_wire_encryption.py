#!/usr/bin/env python3
"""What crosses the link between two machines, read from a veth in the test's own network namespace."""

import contextlib
import os
import pathlib
import socket
import sys
import threading
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import files, network, node as nodes, release, srpc, suite, vhost  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402

MARKER = b"a secret payload"
DATA = MARKER * 4096
ETH_P_ALL, SO_RCVBUFFORCE = 3, 33


@contextlib.contextmanager
def captured(node):
    """The packets from and to the node's machine, complete when the block has ended."""
    packets, done = bytearray(), threading.Event()
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0) as tap:
        tap.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 32 << 20)
        tap.bind((node.machine.link, ETH_P_ALL))
        tap.setblocking(False)

        def read():
            is_last = False
            while not is_last:
                is_last = done.wait(0.05)
                with contextlib.suppress(BlockingIOError):
                    while True:
                        packets.extend(tap.recv(1 << 17))
        reader = threading.Thread(target=read)
        reader.start()
        try:
            yield packets
        finally:
            done.set()
            reader.join()


def write_file(path):
    with open(path, "wb", buffering=0) as file:
        file.write(DATA)
        os.fsync(file.fileno())


class ReleasedCluster(network.NetworkCluster):
    def make_node(self, settings=None):
        node = super().make_node(settings)
        node._command[-1] = release.cairnd()
        return node


class WireEncryption(vhost.VhostMixin, unittest.TestCase):
    def form(self, *init_options, settings=None, count=2):
        self.cluster = self.enterContext(
            network.NetworkCluster(count, "512MiB", settings, replicas=2, init_options=init_options))
        self.members = self.cluster.nodes

    def assert_marker(self, is_seen, node, write):
        with captured(node) as packets:
            write()
        self.assertGreater(len(packets), len(DATA))
        self.assertEqual(MARKER in packets, is_seen)

    def assert_replication(self, is_seen):
        """S3 itself is plain, but only on the first node's link."""
        first, second = self.members
        client = first.s3()
        self.addCleanup(client.drop)
        client.create_bucket("bucket")
        self.assert_marker(is_seen, second, lambda: client.put("bucket", "key", DATA))

    def assert_clients(self, is_seen):
        first = self.members[0]
        first.answer("fs", "create", "home")
        first.answer("volume", "create", "disk", "64MiB")
        with files.mounted(first, "home") as (folder, _):
            _, disk = self.serve("disk")
            for node in self.members:
                self.assert_marker(is_seen, node, lambda: write_file(folder / node.id))
                self.assert_marker(is_seen, node, lambda: disk.write(0, DATA))

    def assert_status(self, encryption, transport):
        for node in self.members:
            self.assertEqual(node.answer("status")["network_encryption"], encryption)
            eventually(lambda: [link["transport"] for link in node.answer("status")["links"]] == [transport],
                       f"the link uses {transport}")

    def test_a_new_cluster_encrypts_also_after_a_restart(self):
        self.form()
        first = self.members[0]
        self.assert_replication(is_seen=False)
        first.restart()
        self.cluster.wait_healthy()
        self.assert_status("tcp", "tls")
        self.assertIn("encrypted, so it does not use RDMA", first.cli("status").stdout)
        ping = ("srpc-ping", first.endpoint("srpc"), "-c", 1, "--key-file", first.data / "cluster_key")
        refused = srpc.run(*ping)
        self.assertIn("--tls", refused.stdout + refused.stderr)
        self.assertEqual((refused.returncode, srpc.run(*ping, "--tls").returncode), (1, 0))
        self.assert_clients(is_seen=False)

    def test_a_trusted_network_is_plain(self):
        self.form("--trusted-network")
        self.assert_status("off", "tcp")
        self.assert_replication(is_seen=True)
        self.assert_clients(is_seen=True)

    def test_the_setting_off_is_obeyed(self):
        self.form(settings={"srpc.tls": "off"})
        self.assert_status("off", "tcp")
        self.assert_replication(is_seen=True)

    def test_a_node_with_the_setting_off_joins_with_tls(self):
        self.form(count=1)
        self.cluster.add({"srpc.tls": "off"})
        self.cluster.wait_healthy()
        self.assert_replication(is_seen=False)

    def test_the_format_step_encrypts_the_running_mount_of_a_single_node(self):
        cluster = ReleasedCluster(1, "512MiB")
        self.addCleanup(cluster.__exit__, None)
        node = cluster.add()
        node.answer("fs", "create", "home")
        node.stop()
        node._command[-1] = str(nodes.bin_folder() / "cairnd")
        node.start()
        with files.mounted(node, "home") as (folder, _):
            self.assert_marker(True, node, lambda: write_file(folder / "before"))
            node.answer("cluster", "upgrade", "--force")
            self.assert_marker(False, node, lambda: write_file(folder / "after"))

    def test_a_single_node_encrypts_and_its_mount_follows_into_a_trusted_cluster(self):
        cluster = network.NetworkCluster(1, "512MiB", init_options=["--trusted-network"])
        self.addCleanup(cluster.__exit__, None)
        node = cluster.add()
        node.answer("fs", "create", "home")
        with files.mounted(node, "home") as (folder, _):
            self.assert_marker(False, node, lambda: write_file(folder / "before"))
            cluster.start()
            node.restart()
            write_file(folder / "after")


if __name__ == "__main__":
    network.enter_own_network()
    suite.main()
