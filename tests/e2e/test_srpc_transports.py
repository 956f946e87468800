#!/usr/bin/env python3
"""By which way a node's SRPC is reached: its own reactors by reference, this machine by shared memory, all others over TCP or TLS."""

import json
import pathlib
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import node as nodes, suite  # noqa: E402
from cairntest import payload, srpc  # noqa: E402

MIB = 1 << 20
COPIED = "mem_payload_bytes_copied_total"
HOPS = "reactor_cross_thread_hops_total"


class Transports(unittest.TestCase):
    def setUp(self):
        if nodes.external():
            self.skipTest("needs a cairnd of its own")

    def start(self, **settings):
        node = nodes.Node(device_size="512MiB", settings={"reactors": 2, **settings})
        self.addCleanup(node.close)
        return node.start()

    def ping(self, node, *arguments):
        return srpc.run("srpc-ping", node.endpoint("srpc"), "-c", 1, "--json", *arguments)

    def assert_transport(self, node, name, *arguments):
        done = self.ping(node, *arguments)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(json.loads(done.stdout)["transport"], name)

    def test_reactors_of_a_node_need_no_socket(self):
        node = self.start()
        client = node.s3()
        client.create_bucket("bucket")
        body = payload.make(1, 4 * MIB)
        client.put("bucket", "warm", body)
        client.get("bucket", "warm")
        before = node.metrics()
        for number in range(16):
            client.put("bucket", f"{number}", body)
            self.assertEqual(client.get("bucket", f"{number}").body, body)
        after = node.metrics()
        # Half of it is with the other reactor, which takes it out of the memory into which this one has received it, and
        # gives what it reads out of its own.
        self.assertGreater(after[HOPS], before[HOPS])
        self.assertEqual(after[COPIED] - before[COPIED], 0, "payload bytes were copied")

    def test_this_machine_is_reached_by_shared_memory(self):
        node = self.start()
        for group in (0, 1):
            self.assert_transport(node, "shm", "--poll-group", group)
            self.assert_transport(node, "tcp", "--transport", "tcp", "--poll-group", group)

    def test_shared_memory_can_be_off(self):
        node = self.start(**{"srpc.shared_memory": "off"})
        self.assert_transport(node, "tcp")
        self.assertNotEqual(self.ping(node, "--transport", "shm").returncode, 0)

    def test_tls(self):
        node = self.start(**{"srpc.keys": "required", "srpc.tls": "required"})
        client = node.s3()
        client.create_bucket("bucket")
        client.put("bucket", "k", payload.make(2, 300_000))
        key = ("--key-file", node.data / "cluster_key", "--transport", "tcp")
        self.assert_transport(node, "tls", *key, "--tls")
        refused = self.ping(node, *key)
        self.assertEqual(refused.returncode, 1)
        self.assertIn("--tls", refused.stderr + refused.stdout)

    def test_tls_needs_keys(self):
        node = nodes.Node(device_size="512MiB", settings={"srpc.tls": "allowed"})
        self.addCleanup(node.close)
        done = subprocess.run(node.arguments(), capture_output=True, text=True, check=False, timeout=60)
        self.assertEqual(done.returncode, 1)
        self.assertIn("set srpc.keys=required", done.stderr)


if __name__ == "__main__":
    suite.main()
