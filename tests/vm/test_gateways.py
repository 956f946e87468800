#!/usr/bin/env python3
"""Linux's own multipath over four gateways to the volumes of a node, which come and go (P12)."""

import pathlib
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "lib"))
import volume_node  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest import suite  # noqa: E402

GATEWAYS = 3  # and the node itself


class GatewaysTest(suite.unittest.TestCase):
    def test_kernel_multipath(self):
        for program in ("nvme", "fio"):
            suite.need(program)
        served = volume_node.VolumeNode("nvmf")
        self.addCleanup(served.close)
        gateways = []
        for _ in range(GATEWAYS):
            gateway = nodes.Node(settings={"gateway.node": served.node.endpoint("srpc"), "reactors": 1, "memory.arena": "64MiB",
                                           "volumes.public_address": volume_node.GATEWAY})
            self.addCleanup(gateway.close)
            gateway.start()
            for name, endpoint in gateway.listeners().items():
                gateway.settings[f"ports.{name}"] = endpoint.rpartition(":")[2]
            gateways.append(gateway)

        served.requests["kill_gateway"] = lambda number: gateways[int(number)].kill()
        served.requests["stop_gateway"] = lambda number: gateways[int(number)].stop()
        served.requests["start_gateway"] = lambda number: gateways[int(number)].start()
        status, said = served.run_guest(HERE / "gateways_guest.py", [], ["nvme_tcp"])
        self.assertEqual(status, 0, said)
        self.assertTrue(said.endswith("all is well\n"), said)
        self.assertTrue(all(gateway.alive() for gateway in gateways))


if __name__ == "__main__":
    suite.main()
