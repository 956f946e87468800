#!/usr/bin/env python3
"""What an NVMe host is told while gateways come and go, also when the node's word of it doesn't reach one of the others (P12)."""

import os
import pathlib
import random
import re
import sys
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / "lib"), str(HERE.parent / "crash"), str(HERE)]
from cairntest import multipath, nvme, path_relay, suite  # noqa: E402
from test_gateways import Gateways  # noqa: E402
from volume_looper import Admin  # noqa: E402

NQN = "nqn.2026-12.io.cairn:default"
GATEWAYS, NAMESPACES = 4, 64
ROUNDS = int(os.environ.get("CAIRN_GATEWAY_ROUNDS", "7"))
# Ends what hangs. ANATT is the host's to watch.
HANG_SECONDS = 60
# A gateway that hears nothing for 4.5 s lets its hosts go (docs/design/volumes.md).
SILENT = ("swallow", "isolate")


class Paths(Gateways):
    def setUp(self):
        self.relays = {}
        self.start(GATEWAYS, {"srpc.shared_memory": "off"})
        self.admin = Admin(self.node)
        for number in range(NAMESPACES):
            self.assertIsNotNone(self.admin.call("POST", "volumes", name=f"vm{number}", bytes=1 << 20))
        everybody = [self.node, *self.gateways]
        self.host = multipath.Multipath([one.endpoint("nvmf") for one in everybody], NQN)
        self.addCleanup(self.host.close)
        self.paths = dict(zip(everybody, self.host.paths))

    def prepare(self, gateway):
        self.relays[gateway] = relay = path_relay.PathRelay(self.node.endpoint("srpc"))
        self.addCleanup(relay.close)
        gateway.settings["gateway.node"] = relay.endpoint

    def until(self, what, condition):
        def holds():
            self.host.check()
            for one in self.paths:
                if one.process is not None and not one.alive():
                    self.fail(f"a gateway has ended by itself:\n{one.log_tail()}")
            return condition()
        self.wait_for(what, holds, HANG_SECONDS)

    def agreed(self, without=None):
        """All that run serve, and the host knows of each path what the node does."""
        serving = {one["nvmf"]: {group: nvme.OPTIMIZED if group in one["path_groups"] else nvme.NON_OPTIMIZED for group in multipath.GROUPS}
                   for one in self.admin.call("GET", "gateways")["gateways"] if one["state"] == "serving"}
        return serving == {path.endpoint: path.states for one, path in self.paths.items() if one.alive() and one is not without}

    def settle(self, without=None):
        self.until("the node's paths at the host", lambda: self.agreed(without))
        passes = self.host.passes
        self.until("a write to each namespace", lambda: self.host.passes >= passes + 2)

    def spoiled(self, change, victim, deaf, fault):
        """`change` makes `victim` go or come, and the message that tells `deaf` just that fails."""
        relay, address, comes = self.relays[deaf], victim.endpoint("nvmf").encode(), not victim.alive()
        logged, connects, began = len(deaf.log()), self.paths[deaf].connects, time.monotonic()
        relay.arm(fault, lambda paths: (address in paths) == comes)
        change()
        self.until("the fault", lambda: relay.hit)
        if fault == "isolate":
            self.until("an inaccessible path", lambda: set(self.paths[deaf].states.values()) == {nvme.INACCESSIBLE})
            self.settle(without=deaf)
            relay.heal()
        self.until("the paths once more", lambda: relay.told_again)
        self.settle()
        said = re.findall(r"lost the connection to the node at \S+: (.*)", deaf.log()[logged:])
        # After a cut SRPC may repeat the call by itself.
        self.assertTrue(said or fault == "cut", f"{fault}: the gateway hasn't noticed")
        print(f"{fault} at {'failback' if comes else 'failover'}: over in {time.monotonic() - began:.1f} s, "
              f"{self.paths[deaf].connects - connects} reconnects, {said}")

    def round(self, how, victim, deaf, fault, at_failback):
        kept = [path for one, path in self.paths.items() if one is not victim and not (one is deaf and fault in SILENT)]
        connects, events = [path.connects for path in kept], sum(path.events for path in kept)
        leave = (lambda: self.assertEqual(victim.stop(), 0)) if how == "stop" else victim.kill
        for change, is_failback in ((leave, False), (victim.start, True)):
            if fault and is_failback == at_failback:
                self.spoiled(change, victim, deaf, fault)
                continue
            change()
            # One that restarts is back before the node misses it.
            if how != "restart" or is_failback:
                self.settle()
        self.assertEqual([path.connects for path in kept], connects, f"{how}, {fault}: another path was lost\n{self.node.log_tail()}")
        self.until("an event", lambda: sum(path.events for path in kept) > events)
        self.assertEqual(len(set(self.best().values())), len(self.paths), "each is the best for something again")

    def test_a_change_of_paths_fails(self):
        self.until("all paths", self.agreed)
        self.assertEqual({len(path.groups) for path in self.host.paths}, {NAMESPACES})
        self.host.start_load()
        chance = random.Random(12)
        # Five rounds with a fault; a long run has each once more, in the other half of a round.
        faults = [(fault, number % 2 == 1) for number, fault in enumerate(path_relay.FAULTS * 2)]
        for number in range(ROUNDS):
            how = ("kill", "stop", "restart")[number % 3]
            fault = faults.pop(0) if faults and how != "restart" else (None, False)
            self.round(how, *chance.sample(self.gateways, 2), *fault)
        self.assertLessEqual(len(faults), len(path_relay.FAULTS), "too few rounds for all faults")
        self.host.stop_load()
        for path in self.host.paths:
            for (path.host.namespace, at), data in self.host.written.items():
                self.assertEqual(path.host.read(at, len(data)), data)
        self.host.check()
        print(f"{ROUNDS} rounds, {self.host.passes * NAMESPACES} writes, {self.host.repeats} commands repeated, "
              f"{sum(path.events for path in self.host.paths)} events; "
              f"at most {self.host.unsettled_seconds_max:.1f} s without exactly one optimized path")


if __name__ == "__main__":
    suite.main()
