#!/usr/bin/env python3
"""Any step of a start or stop may take any time. tests/cluster/test_slow_start.py has the long cases."""

import contextlib
import os
import pathlib
import socket
import sys
import time
import unittest
import urllib.parse
from unittest import mock

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import node as nodes  # noqa: E402
from cairntest import slow_start, suite  # noqa: E402
from cairntest.cluster import Member, eventually  # noqa: E402


class SlowStart(unittest.TestCase):
    @unittest.skipUnless(os.geteuid() == 0, "ptrace may need root")
    def test_groups_call_a_reactor_that_has_not_opened_its_devices(self):
        with slow_start.coded_node() as node:
            node.kill()
            slow_start.start_with_hung_thread(node, "cairn-1")
            slow_start.check_object(node)

    def test_a_slow_upload_keeps_no_gateway_of_a_stopping_node_open(self):
        def is_closed(service):
            host, _, port = node.endpoint(service).rpartition(":")
            with socket.socket() as probe:
                return probe.connect_ex((host, int(port))) != 0
        with Member("512MiB", {"stop.timeout": "120s"}) as node, socket.create_connection(node.address) as upload:
            node.s3().create_bucket("data")
            url = urllib.parse.urlsplit(node.s3().presigned("PUT", "data", "slow"))
            upload.sendall(f"PUT {url.path}?{url.query} HTTP/1.1\r\nHost: {node.endpoint()}\r\n"
                           "Expect: 100-continue\r\nContent-Length: 1\r\n\r\n".encode())
            self.assertIn(b" 100 ", upload.recv(4096))
            node.process.terminate()
            eventually(lambda: all(map(is_closed, ("s3", "nfs", "iscsi", "nvmf"))), "the gateways close")
            self.assertIn("it is stopping", node.cli("health").stdout)
            upload.sendall(b"x")
            self.assertIn(b" 200 ", upload.recv(4096))
            self.assertEqual(node.process.wait(nodes.STOP_SECONDS), 0)
            node.process = None

    def test_the_port_of_a_killed_node_is_released_late(self):
        def takes_port():
            with contextlib.suppress(OSError):
                return holder.enter_context(socket.create_server(node.address))
        with Member("512MiB") as node, contextlib.ExitStack() as holder:
            node.kill()
            eventually(takes_port, "the kernel releases the port")
            with slow_start.in_background(node.start):
                time.sleep(slow_start.STALL_SECONDS)
                holder.close()
            self.assertTrue(node.alive())

    def test_systemd_hears_of_each_phase(self):
        node = Member("256MiB")
        self.addCleanup(node.close)
        node.settings["device.path"] = f"{node.folder}/a,{node.folder}/b"
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
            manager.bind(f"\0{node.folder.name}")
            manager.settimeout(60)
            with mock.patch.dict(os.environ, NOTIFY_SOCKET=f"@{node.folder.name}"), \
                    slow_start.in_background(node.start):
                heard = list(iter(lambda: manager.recv(4096).decode(), "STATUS=serving"))
        for phase in ("formatting", "recovering shards"):
            self.assertIn(f"STATUS={phase}: 0 of 2 devices done, waiting for {node.folder}/a, {node.folder}/b", heard)

    def test_a_stop_signal_ends_a_step_that_blocks(self):
        with Member("512MiB") as node:
            slow_start.store_object(node)
            node.stop()
            for name in ("node.json", "clock"):
                with self.assertRaisesRegex(nodes.NodeError, "ended with 0"), slow_start.held_at_file(node, name):
                    node.process.terminate()
                    eventually(lambda: node.process is None, "the node exits", 30)
            slow_start.check_object(node.start())


if __name__ == "__main__":
    suite.main()
