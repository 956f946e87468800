#!/usr/bin/env python3
"""The kernel's NVMe initiators and nvme-cli in a guest, with the volumes of a node on the host, and over RDMA of one in the guest."""

import os
import pathlib
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "lib"))
import over_rdma  # noqa: E402
import volume_node  # noqa: E402
from cairntest import suite  # noqa: E402


class NvmeTest(suite.unittest.TestCase):
    def test_kernel_initiator(self):
        for program in ("nvme", "fio", "mkfs.xfs"):
            suite.need(program)
        served = volume_node.VolumeNode("nvmf")
        self.addCleanup(served.close)
        other_host = volume_node.Overwriter(served.node)
        self.addCleanup(other_host.stop)
        served.requests.update(overwrite=other_host.start, stop_overwriting=other_host.stop)
        # CAIRN_CHECKS="resize reservations" runs only these.
        status, said = served.run_guest(HERE / "nvme_guest.py", os.environ.get("CAIRN_CHECKS", "").split(), ["nvme_tcp", *over_rdma.MODULES])
        self.assertEqual(status, 0, said)
        self.assertTrue(said.endswith("all is well\n"), said)


if __name__ == "__main__":
    suite.main()
