#!/usr/bin/env python3
"""The CSI driver with Linux's NVMe and NFS clients, on a cluster of three nodes. The guest plays the kubelet."""

import os
import pathlib
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "lib"))
from cairntest import guest, network, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402

SECONDS = 1100
CARD = ["-netdev", "tap,id=lan,ifname=guest,script=no,downscript=no", "-device", "virtio-net-pci,netdev=lan,romfile="]


class CsiTest(suite.unittest.TestCase):
    def kill(self, number):
        self.cluster.wait_healthy()
        self.cut(number)

    def cut(self, number):
        self.cluster.nodes[int(number)].kill()

    def isolate(self, number):
        self.cluster.wait_healthy()
        self.cluster.cut(self.cluster.nodes[int(number)])

    def reconnect(self, number):
        self.cluster.reconnect(self.cluster.nodes[int(number)])

    def start(self, number):
        if not self.cluster.nodes[int(number)].alive():
            self.cluster.nodes[int(number)].start()

    def fill(self, bucket):
        """The bucket appears when the pool is full."""
        s3 = self.cluster.nodes[0].s3()
        s3.create_bucket("filler")
        self.filled = 0
        for body in (os.urandom(4 << 20), os.urandom(300 << 10)):
            while (status := s3.request("PUT", "filler", str(self.filled), body=body).status) == 200:
                self.filled += 1
            self.assertEqual(status, 507)
        s3.create_bucket(bucket)
        s3.drop()

    def empty(self, bucket):
        s3 = self.cluster.nodes[0].s3()
        for key in range(self.filled):
            s3.request("DELETE", bucket, str(key))
        s3.drop()

    def run_guest(self, command, kernel=guest.KERNEL, **settings):
        for program in ("mkfs.ext4", "mkfs.xfs"):
            suite.need(program)
        settings = {"listen.nfs": "0.0.0.0", "nfs.rpcbind_socket": "/nonexistent", "reactors": 1, **settings}
        self.cluster = self.enterContext(network.NetworkCluster(3, settings=settings))
        first = self.cluster.nodes[0]
        first.answer("address", "add", f"{network.SUBNET}.101")
        # The driver loads the modules that it needs.
        machine = guest.Guest(qemu=CARD, kernel=kernel)
        self.addCleanup(machine.close)
        endpoints = [f"http://{node.endpoint('admin')}" for node in self.cluster.nodes]
        machine.start(["env", f"CAIRN_ENDPOINT={endpoints[-1]}", f"CAIRN_ENDPOINTS={','.join(endpoints)}",
                       f"CAIRN_BIN={nodes.bin_folder()}", f"CAIRN_TOKEN={first.ready['admin_token']}",
                       "PYTHONFAULTHANDLER=1", f"PYTHONPATH={HERE.parent / 'lib'}",
                       "timeout", "--signal=ABRT", SECONDS, "/usr/bin/python3", *command])
        said = []
        for line in machine.output:
            said.append(line.decode(errors="replace"))
            print(said[-1], end="", flush=True)
            if said[-1].startswith("@host "):
                _, request, argument = said[-1].split()
                getattr(self, request)(argument)
        self.assertEqual(machine.wait(60)[0], 0, "\n".join(node.log_tail() for node in self.cluster.nodes))
        self.assertEqual(said[-1], "all is well\n")
        self.assertTrue(all(node.alive() for node in self.cluster.nodes))

    def test_on_a_trusted_network(self):
        self.run_guest([HERE / "csi_guest.py", *os.environ.get("CAIRN_CHECKS", "").split()])

    def test_in_a_full_pool(self):
        self.run_guest([HERE / "csi_full_guest.py", "the_journal_outlasts_a_full_pool"], **{"device.size": "512MiB"})

    def test_mounted_in_a_full_pool(self):
        check = "a_full_pool_hides_no_abort_and_freezes_nothing"
        self.run_guest([HERE / "csi_full_guest.py", check], **{"device.size": "512MiB"})

    def test_expanded_in_a_full_pool(self):
        check = "ext4_grows_only_when_its_pool_has_room"
        self.run_guest([HERE / "csi_full_guest.py", check], **{"device.size": "512MiB"})

    def test_with_an_nvme_secret(self):
        self.run_guest([HERE / "csi_auth_guest.py"], guest.NEWER_KERNEL, **{"volumes.open_networks": ""})


def main():
    network.enter_own_network()
    for command in ("tuntap add guest mode tap", "link set guest master switch up"):
        suite.run(["ip", *command.split()])
    suite.main()


if __name__ == "__main__":
    main()
