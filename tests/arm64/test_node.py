#!/usr/bin/env python3
"""A node on ARM64, with the clients, the data and the nodes of x86-64. Needs root."""

import contextlib
import hashlib
import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
import arm_guest  # noqa: E402
from cairntest import iscsi, network, nvme, payload, smb, suite, swift  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.cluster import Member, eventually  # noqa: E402

IQN, NQN = "iqn.2026-12.io.cairn:default", "nqn.2026-12.io.cairn:default"
LAN = f"{network.SUBNET}.0/24"
SETTINGS = {"reactors": 2, "memory.arena": "128MiB", "volumes.open_networks": LAN}
SECONDS = 900
BLOCKS = 65536


def contents(seed):
    """The names have bytes above 127, whose order and hash could depend on the sign of char."""
    return {f"{seed}-{name}": payload.make(f"{seed} {size}", size)
            for name, size in (("a", 100), ("é", 70_000), ("存", 5 << 20))}


def nfs_url(node, name):
    host, _, port = node.endpoint("nfs").rpartition(":")
    return f"nfs://{host}/files/{name}?nfsport={port}&mountport={port}"


def open_lun(node):
    """A node of a cluster opens its block ports only when it knows the volumes."""
    def connect():
        with contextlib.suppress(ConnectionRefusedError):
            return iscsi.Initiator(node.endpoint("iscsi"), IQN, 0)
    return eventually(connect, "the iSCSI port is open", SECONDS)


class SmallPages(unittest.TestCase):
    page_kib = 4

    def arm_node(self, settings, token=None):
        node = arm_guest.ArmNode(self.page_kib, settings, token)
        self.addCleanup(node.close)
        self.addCleanup(lambda: print(node.log_tail()))
        return node

    def s3(self, node):
        client = node.s3(SECONDS)
        self.addCleanup(client.drop)
        return client

    def prepare(self, node):
        self.s3(node).create_bucket("kept")
        node.answer("volume", "create", "disk", "64MiB")
        node.answer("fs", "create", "files")
        node.answer("fs", "allow", "files", LAN, "--any-port")

    def store(self, node, seed):
        for name, body in contents(seed).items():
            self.assertIn(hashlib.md5(body).hexdigest(), self.s3(node).put("kept", name, body).etag)
            (node.folder / "in").write_bytes(body)
            suite.run([suite.need("nfs-cp"), node.folder / "in", nfs_url(node, name)])
        data = payload.make(seed, BLOCKS)
        with open_lun(node) as lun, nvme.Host(node.endpoint("nvmf"), NQN, 1, 0) as namespace:
            namespace.write(seed << 22, data[:4096])
            lun.write((seed << 22) + 4096, data[4096:])

    def verify(self, node, *seeds):
        stored = {name: body for seed in seeds for name, body in contents(seed).items()}
        self.assertEqual(list(self.s3(node).list_keys("kept")), sorted(stored))
        for name, body in stored.items():
            self.assertTrue(self.s3(node).get("kept", name).body == body, name)
            (node.folder / "out").unlink(missing_ok=True)
            suite.run(["nfs-cp", nfs_url(node, name), node.folder / "out"])
            self.assertTrue((node.folder / "out").read_bytes() == body, name)
        with open_lun(node) as lun, nvme.Host(node.endpoint("nvmf"), NQN, 1, 0) as namespace:
            for seed in seeds:
                for disk in (lun, namespace):
                    self.assertTrue(disk.read(seed << 22, BLOCKS) == payload.make(seed, BLOCKS), disk)

    def check_swift_and_smb(self, node):
        body = payload.make("more", 300_000)
        user = swift.User(node, "bob")
        user.ok("PUT", "container")
        user.ok("PUT", "container/object", body=body)
        self.assertTrue(user.ok("GET", "container/object").body == body)

        node.answer("fs", "create", "shared")
        node.answer("share", "create", "shared", "--fs", "shared", "--user", "alice")
        eventually(lambda: smb.state(node) == "serving", "Samba serves", SECONDS, interval=2)
        (node.folder / "in").write_bytes(body)
        smb.smbclient(node, "shared", f"put {node.folder}/in file; get file {node.folder}/out")
        self.assertTrue((node.folder / "out").read_bytes() == body)

    def test_the_gateways_serve_the_data_of_a_crashed_x86_node(self):
        node = self.arm_node(SETTINGS)
        with Member(settings={**SETTINGS, "listen.default": f"{network.SUBNET}.254"}) as old:
            self.prepare(old)
            smb.add_user(old, "alice")
            self.store(old, 0)
            old.answer("checkpoint")
            self.store(old, 1)  # This is still in the journal.
            old.kill()
            old.data.rename(node.data)
        node.start()
        self.store(node, 2)
        node.kill()
        node.start()
        self.verify(node, 0, 1, 2)
        self.check_swift_and_smb(node)

    def test_it_joins_an_x86_cluster_and_is_part_of_its_quorum(self):
        cluster = self.enterContext(network.NetworkCluster(2))
        first, second = cluster.nodes
        node = self.arm_node({**SETTINGS, "cluster.address": arm_guest.ADDRESS}, cluster.token).start()
        cluster.wait_healthy(SECONDS)
        self.prepare(first)
        self.store(first, 0)
        self.verify(node, 0)
        self.store(node, 1)
        second.kill()
        eventually(lambda: first.cli("cluster", "rebuild-rate", "100MB/s").returncode == 0, "etcd is writable", SECONDS)
        self.store(first, 2)
        second.start()
        cluster.wait_healthy(SECONDS)
        for reader in (node, second):
            self.verify(reader, 0, 1, 2)

    def run_inside(self, file, *cases):
        status, said = arm_guest.run(self.page_kib, ["python3", "-B", nodes.ROOT / "tests/e2e" / file, *cases], 3600)
        self.assertEqual(status, 0, said)
        self.assertTrue(said.endswith("\nOK\n"), said)

    def test_vhost(self):
        self.run_inside("test_vhost.py", "VhostTest.test_requests")

    def test_fuse(self):
        self.run_inside("test_fuse_coherence.py", "TwoMounts.test_appends_that_the_kernel_splits_stay_whole",
                        "TwoMounts.test_a_failed_direct_write_keeps_what_another_mount_has_appended")


class LargePages(SmallPages):
    page_kib = 16


if __name__ == "__main__":
    network.enter_own_network()
    for command in ("tuntap add guest mode tap", "link set guest master switch up"):
        suite.run(["ip", *command.split()])
    suite.main()
