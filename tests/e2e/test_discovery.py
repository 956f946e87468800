#!/usr/bin/env python3
"""What NVMe hosts are told by gateways that listen on IPv4 and on IPv6 (P15)."""

import json
import pathlib
import socket
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import nvme, suite  # noqa: E402
from test_gateways import Gateways  # noqa: E402

TCP, NVM, CURRENT_DISCOVERY = 3, 2, 3
FAMILIES = {"127.0.0.1": 1, "::1": 2}
DUPRETINFO, EPCSD = 1, 2
HOST, ALLOWED = 1, (3, 7)
# Ends what hangs.
HANG_SECONDS = 60


def has_ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


def port_of(gateway):
    return gateway.endpoint("nvmf").rpartition(":")[2]


@suite.unittest.skipUnless(has_ipv6(), "this machine's loopback has no IPv6")
class Discovery(Gateways):
    def prepare(self, gateway):
        gateway.settings["listen.nvmf"] = ("0.0.0.0", "::1", "::")[self.gateways.index(gateway)]

    def cairn(self, *words):
        done = self.node.cli(*words)
        self.assertEqual(done.returncode, 0, done.stderr)

    def expect(self, address, asked, named):
        """The page's generation, once it has discovery and the host's two subsystems at each of `named`, and nothing else."""
        numbers = {one["iscsi"]: number for number, one in self.listed().items()}
        subsystems = [(CURRENT_DISCOVERY, DUPRETINFO | EPCSD, nvme.DISCOVERY),
                      *((NVM, 0, json.loads(self.node.cli("--json", "target", "show", f"t{number}").stdout)["nqn"]) for number in ALLOWED)]
        expected = [nvme.DiscoveryEntry(TCP, FAMILIES[address], subtype, numbers[one.endpoint("iscsi")], 0xFFFF, flags, port_of(one), nqn, address)
                    for one in named for subtype, flags, nqn in subsystems]
        generation, entries = nvme.discover(f"[{address}]:{port_of(asked)}", HOST)
        self.assertCountEqual(entries, expected)
        return generation

    def test_each_gateway_names_those_of_the_hosts_family(self):
        self.start(3)
        four, (any_four, six, any_six) = self.node, self.gateways
        for number in range(10):
            self.cairn("target", "create", f"t{number}")
            self.cairn("target", "admit", f"t{number}", nvme.host_nqn(HOST if number in ALLOWED else HOST + 1))
        # What DUPRETINFO promises: the same at each of them.
        self.expect("127.0.0.1", any_four, [four, any_four])
        self.expect("127.0.0.1", four, [four, any_four])
        # The last one reaches its node by IPv4, so it has no address to tell the others at which it listens.
        self.expect("::1", six, [six])
        before = self.expect("::1", any_six, [any_six, six])

        self.assertEqual(six.stop(), 0)
        self.wait_for("a page without it", lambda: len(nvme.discover(f"[::1]:{port_of(any_six)}", HOST)[1]) == 1 + len(ALLOWED), HANG_SECONDS)
        self.assertGreater(self.expect("::1", any_six, [any_six]), before)


if __name__ == "__main__":
    suite.main()
