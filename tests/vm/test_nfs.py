#!/usr/bin/env python3
"""Linux's own NFS client on the floating addresses of three nodes, which die in turn."""

import os
import pathlib
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "lib"))
from cairntest import guest, network, nfs, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402

ADDRESSES = [f"{network.SUBNET}.{host}" for host in (101, 102)]
# Without an rpcbind, each node serves port 111 itself.
SETTINGS = {"listen.nfs": "0.0.0.0", "nfs.rpcbind_socket": "/nonexistent"}
# The nodes call the guest back, so it is on their bridge.
CARD = ["-netdev", "tap,id=lan,ifname=guest,script=no,downscript=no", "-device", "virtio-net-pci,netdev=lan,romfile="]


class NfsTest(suite.unittest.TestCase):
    def holder(self):
        return next((node for node in self.cluster.nodes if ADDRESSES[0] in node.machine.addresses()), None)

    def power_off(self, which):
        """The node that has the first address, or another one. It comes back when the rest has recovered."""
        self.cluster.wait_healthy()
        holder = eventually(self.holder, "a node has the address")
        node = holder if which == "holder" else [one for one in self.cluster.nodes if one is not holder][int(which)]
        node.machine.drop("meta l4proto tcp", "meta l4proto tcp")
        node.kill()
        self.cluster.any().s3().request("GET")  # It waits for a leader, if the node was one.
        eventually(lambda: self.holder() not in (None, node), "a live node has the address")
        node.machine.drop()
        node.start()
        with nfs.Client(f"{node.machine.address}:9005", source=f"{network.SUBNET}.254") as client:
            client.create(client.mount("/projects"), "failovers", verifier=1)  # The guest waits for the first.

    def run_guest(self, version, delegations="requested"):
        for program in ("mount.nfs", "rpcbind", "fio", "dbench", "stress-ng", "git"):
            suite.need(program)
        settings = {**SETTINGS, "nfs.delegations": delegations}
        self.cluster = self.enterContext(network.NetworkCluster(3, settings=settings))
        first = self.cluster.nodes[0]
        for address in ADDRESSES:
            first.answer("address", "add", address)
        machine = guest.Guest(modules=["nfsv3", "nfsv4"], qemu=CARD)
        self.addCleanup(machine.close)
        machine.start(["env", f"CAIRN_ENDPOINT=http://{first.endpoint('admin')}", f"CAIRN_BIN={nodes.bin_folder()}",
                       f"CAIRN_TOKEN={first.ready['admin_token']}", sys.executable, HERE / "nfs_guest.py", version,
                       *ADDRESSES, *os.environ.get("CAIRN_CHECKS", "").split()])
        said = []
        for line in machine.output:
            said.append(line.decode(errors="replace"))
            print(said[-1], end="", flush=True)
            if said[-1].startswith("@host "):
                self.power_off(said[-1].split()[-1])
        self.assertEqual(machine.wait(60)[0], 0, "".join(said))
        self.assertEqual(said[-1], "all is well\n")
        self.assertTrue(all(node.alive() for node in self.cluster.nodes))

    def test_version_3(self):
        self.run_guest("3")

    def test_locks_of_a_machine_that_mounts_its_own_node(self):
        suite.need("rpcbind")
        command = ["env", f"CAIRN_BIN={nodes.bin_folder()}", sys.executable, HERE / "nfs_own_node_guest.py"]
        status, output = guest.Guest(modules=["nfsv3"]).run(command, seconds=900)
        print(output)
        self.assertEqual(status, 0)

    def test_version_41(self):
        self.run_guest("4.1", delegations="on")

    def test_version_42(self):
        self.run_guest("4.2")


if __name__ == "__main__":
    network.enter_own_network()
    suite.run(["ip", "tuntap", "add", "guest", "mode", "tap"])
    suite.run(["ip", "link", "set", "guest", "master", "switch", "up"])
    suite.main()
