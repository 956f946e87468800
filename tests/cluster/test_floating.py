#!/usr/bin/env python3
"""Floating addresses on three machines, and NFSv4 clients that follow them."""

import contextlib
import json
import pathlib
import socket
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import network, nfs4, suite  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402
from cairntest.network import SUBNET  # noqa: E402
from cairntest.nfs4 import status_of  # noqa: E402

ADDRESSES = [f"{SUBNET}.{host}" for host in (101, 102, 103)]
CLIENT = f"{SUBNET}.254"


class Floating(unittest.TestCase):
    def start(self, listen="0.0.0.0"):
        self.cluster = self.enterContext(network.NetworkCluster(3, settings={"listen.nfs": listen}))
        self.first = self.cluster.nodes[0]
        self.first.answer("fs", "create", "shared")

    def holders(self, address):
        return [node for node in self.cluster.nodes if address in node.machine.addresses()]

    def wait_for_holder(self, address, other_than=None):
        def sole_holder():
            holders = self.holders(address)
            return len(holders) == 1 and holders[0] is not other_than and holders[0]
        return eventually(sole_holder, f"one node has {address}")

    def wait_until_spread(self):
        eventually(lambda: sorted(node.id for address in ADDRESSES for node in self.holders(address))
                   == sorted(node.id for node in self.cluster.nodes), "each node has one address")

    def client(self, address):
        return self.enterContext(nfs4.Client(f"{address}:9005", source=CLIENT)).begin()

    def follow(self, client, file, address):
        """The client sends nothing until it has been told that its connection is gone."""
        with self.assertRaises(ConnectionError):
            client.receive()
        self.wait_for_holder(address)
        client.connect(f"{address}:9005")
        self.assertEqual(status_of(client.run), "BADSESSION")
        server = client.server
        client.begin(reclaims=True)
        self.assertEqual(client.server, server)
        file = client.reclaim(file)
        client.lock(file, 0, 10, reclaim=True)
        client.end_reclaim()
        return file

    @contextlib.contextmanager
    def power_off(self, node):
        node.machine.drop("meta l4proto tcp", "meta l4proto tcp")
        node.kill()
        yield
        node.machine.drop()
        node.start()

    @contextlib.contextmanager
    def freeze(self, node):
        node.pause()
        yield
        node.resume()

    @contextlib.contextmanager
    def cut_off(self, node):
        self.cluster.cut(node)
        yield
        self.cluster.reconnect(node)

    @contextlib.contextmanager
    def stop(self, node):
        node.stop()
        self.assertEqual(set(node.machine.addresses()) & set(ADDRESSES), set())
        yield
        node.start()

    def test_a_client_keeps_its_lock_whatever_happens_to_its_node(self):
        self.start()
        self.first.answer("fs", "allow", "shared", f"{SUBNET}.0/24", "--any-port")
        address = ADDRESSES[0]
        self.first.answer("address", "add", address)
        self.wait_for_holder(address)
        client = self.client(address)
        file = client.open(client.find("shared"), "f", create=0)
        client.lock(file, 0, 10)
        for fault in (self.power_off, self.freeze, self.cut_off, self.stop):
            with self.subTest(fault.__name__):
                client.fill(file, 0, fault.__name__.encode())
                eventually(lambda: self.first.answer("address", "list")["addresses"][0]["connections"] == 1,
                           "the connection is noted")
                holder = self.wait_for_holder(address)
                with fault(holder):
                    self.wait_for_holder(address, other_than=holder)
                    with nfs4.Client(f"{self.cluster.any().machine.address}:9005", source=CLIENT) as rival:
                        theirs = rival.begin().open(rival.find("shared"), "f")
                        self.assertEqual(status_of(rival.lock, theirs, 5, 1), "DENIED")
                        file = self.follow(client, file, address)
                        self.assertEqual(status_of(rival.lock, theirs, 5, 1), "DENIED")
                    self.assertTrue(client.content(file).startswith(fault.__name__.encode()))
                self.cluster.wait_healthy()

    def test_addresses_are_spread_again_when_a_node_returns(self):
        self.start()
        for address in ADDRESSES:
            self.first.answer("address", "add", address)
        self.wait_until_spread()
        last = self.cluster.nodes[2]
        with self.power_off(last):
            for address in ADDRESSES:
                self.wait_for_holder(address, other_than=last)
        self.wait_until_spread()
        eventually(lambda: {one["node"] for one in last.answer("address", "list")["addresses"]}
                   == {node.id for node in self.cluster.nodes}, "the list shows it")
        last.answer("address", "remove", ADDRESSES[0])
        eventually(lambda: not self.holders(ADDRESSES[0]), "it is gone")
        for typed, cause in ((ADDRESSES[1], "already"), (f"{SUBNET}.1", "address of node"), (f"{SUBNET}.255", "last"),
                             ("192.0.2.1", "no interface"), (f"{SUBNET}.104/24", "prefix"), ("fd00::1", "listen.nfs")):
            done = last.cli("--json", "address", "add", typed)
            self.assertNotEqual(done.returncode, 0)
            self.assertIn(cause, json.dumps([done.stdout, done.stderr]))

    def test_an_ipv6_address_moves_too(self):
        self.start("::")
        address = "fd77::100"
        suite.run(["ip", "address", "add", "fd77::254/64", "dev", "switch", "nodad"])
        for number, node in enumerate(self.cluster.nodes, 1):
            suite.run([*node.machine.enter, "ip", "address", "add", f"fd77::{number}/64", "dev", "eth0", "nodad"])
        self.first.answer("address", "add", address)
        holder = self.wait_for_holder(address)
        with socket.create_connection((address, 9005), 90) as idle:
            eventually(lambda: self.first.answer("address", "list")["addresses"][0]["connections"] == 1, "it is noted")
            with self.freeze(holder), self.assertRaises(ConnectionResetError):
                idle.recv(1)
        self.assertIsNot(self.wait_for_holder(address), holder)


if __name__ == "__main__":
    network.enter_own_network()
    suite.main()
