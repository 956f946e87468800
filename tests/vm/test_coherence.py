#!/usr/bin/env python3
"""Linux's NFS client, a FUSE mount and an SMB client on three nodes against a model."""

import contextlib
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import guest, network, suite  # noqa: E402
from cairntest.coherence import run, system_calls  # noqa: E402
from cairntest.coherence.client import NFS, Client, RemoteCalls  # noqa: E402

HOST = "10.0.2.2"
# NFS promises nothing about cached names. The attributes and pages of files are cached as usual.
OPTIONS = "vers=4.2,lookupcache=none,acdirmin=0,acdirmax=0"


class KernelNfs(run.CoherenceTest):
    def test_version_42(self):
        suite.need("mount.nfs")
        node, subnet = self.cluster.nodes[1], f"{network.SUBNET}.0/24"
        node.answer("fs", "allow", run.FILE_SYSTEM, subnet, "--no-root-squash", "--any-port")  # QEMU is a NAT
        address, _, port = node.endpoint("nfs").rpartition(":")
        script = (f"ip route replace {subnet} via {HOST}; mkdir /tmp/nfs; "
                  f'mount -t nfs -o {OPTIONS},port={port} {address}:/{run.FILE_SYSTEM} /tmp/nfs; exec "$@"')
        command = ["sh", "-ec", script, "sh", sys.executable, system_calls.__file__, "/tmp/nfs", HOST]
        machine = self.enterContext(contextlib.closing(guest.Guest(cpus=1, modules=["nfsv4"])))
        self.addCleanup(lambda: print(machine.wait(120)[1]))
        calls = self.enterContext(contextlib.closing(RemoteCalls(lambda port: machine.start([*command, port]))))
        self.play(Client("nfs", NFS, self.history, calls), victim=self.fuse)


if __name__ == "__main__":
    network.enter_own_network()
    suite.main()
