#!/usr/bin/env python3
"""Gateways in processes of their own: hosts reach volumes by any of them, whatever becomes of the others."""

import json
import os
import pathlib
import random
import shutil
import signal
import sys
import threading
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / "lib"), str(HERE.parent / "crash")]
from cairntest import cluster, iscsi, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from volume_looper import BROKEN, IQN, VOLUME_BYTES, Admin, Disk  # noqa: E402

PATH_GROUPS = 16
# Within which hosts must have been told of another path.
FAILOVER_SECONDS = 10
ROUNDS = int(os.environ.get("CAIRN_GATEWAY_ROUNDS", "12"))


class RoamingDisk(Disk):
    """Its host uses one gateway, and another one when that is gone."""

    def __init__(self, number, gateways):
        super().__init__(number, "gateways")
        self.gateways, self.used = gateways, set()

    def roam(self, admin, stop):
        self.count("move")
        while not stop.is_set():
            gateway = self.host_random.choice(self.gateways)
            try:
                disk = self.connect(gateway, admin)
            except (*BROKEN, iscsi.ScsiError):
                time.sleep(0.1)
                continue
            self.used.add(gateway)
            self.count("move")
            # Until the connection breaks.
            self.host(disk, stop)


class Gateways(suite.unittest.TestCase):
    def start(self, gateways, settings=None):
        """A node, and gateways with ports that stay the same."""
        settings = settings or {}
        if "CAIRN_TEST_NODES" in os.environ:
            self.node = self.enterContext(nodes.make(settings={"reactors": 2, **settings}))
            self.gateways = self.node.others.nodes[:gateways]
            return
        self.node = nodes.Node(settings={"reactors": 2, "ports.base": cluster.free_ports(), **settings})
        self.addCleanup(self.node.close)
        self.node.start()
        self.gateways = []
        for _ in range(gateways):
            gateway = nodes.Node(settings={"gateway.node": self.node.endpoint("srpc"), "reactors": 1, "memory.arena": "64MiB",
                                           "ports.base": cluster.free_ports(), **settings})
            self.addCleanup(gateway.close)
            self.gateways.append(gateway)
        for gateway in self.gateways:
            self.prepare(gateway)
            gateway.start()

    def prepare(self, gateway):
        pass

    def listed(self):
        done = self.node.cli("--json", "gateway", "list")
        self.assertEqual(done.returncode, 0, done.stderr)
        return {gateway["number"]: gateway for gateway in json.loads(done.stdout)["gateways"]}

    def best(self):
        """Each path group has exactly one gateway that is its best, and that serves."""
        best = {}
        for number, gateway in self.listed().items():
            if gateway["path_groups"]:
                self.assertEqual(gateway["state"], "serving")
            for group in gateway["path_groups"]:
                self.assertNotIn(group, best)
                best[group] = number
        self.assertEqual(sorted(best), list(range(1, PATH_GROUPS + 1)))
        return best

    def wait_for(self, what, condition, seconds=FAILOVER_SECONDS):
        end = time.monotonic() + seconds
        while not condition():
            self.assertLess(time.monotonic(), end, f"{what}: not within {seconds} s\n{self.node.log_tail()}")
            time.sleep(0.05)

    def state(self, gateway):
        return next((one["state"] for one in self.listed().values() if one["iscsi"] == gateway.endpoint("iscsi")), "away")


class Failures(Gateways):
    def kill(self, gateway):
        gateway.kill()
        self.wait_for("the end of a killed gateway", lambda: self.state(gateway) == "away")
        gateway.start()

    def stop(self, gateway):
        self.assertEqual(gateway.stop(), 0)
        self.wait_for("the end of a stopped gateway", lambda: self.state(gateway) == "away", 2)
        gateway.start()

    def freeze(self, gateway):
        """It hears nothing of what changes, and then finds itself left out. What hosts had sent it must not be done any more."""
        gateway.process.send_signal(signal.SIGSTOP)
        try:
            self.wait_for("the end of a silent gateway", lambda: self.state(gateway) == "away")
            time.sleep(1)
        finally:
            gateway.process.send_signal(signal.SIGCONT)

    def test_gateways_come_and_go_under_load(self):
        self.start(3)
        admin, chance, stop = Admin(self.node), random.Random(17), threading.Event()
        for number in range(60):
            self.assertIsNotNone(admin.call("POST", "volumes", name=f"other{number}", bytes=VOLUME_BYTES))
        disks = [RoamingDisk(number, [*self.gateways, self.node]) for number in range(4)]
        for disk in disks:
            admin.call("POST", "volumes", name=disk.name, bytes=VOLUME_BYTES)
        threads = [threading.Thread(target=disk.roam, args=(admin, stop)) for disk in disks]
        threads += [threading.Thread(target=disk.administrate, args=(admin, stop)) for disk in disks]
        for thread in threads:
            thread.start()
        try:
            for number in range(ROUNDS):
                gateway = chance.choice(self.gateways)
                what = [self.kill, self.stop, self.kill, self.freeze][number % 4]
                what(gateway)
                self.wait_for("the gateway's return", lambda: self.state(gateway) == "serving")
                self.best()
                self.assertTrue(self.node.alive() and all(one.alive() for one in self.gateways))
        finally:
            stop.set()
            for thread in threads:
                thread.join()
        for disk in disks:
            self.assertIsNone(disk.problem)
            self.assertGreater(disk.counts["write"], 10)
            disk.check(chance.choice(self.gateways), admin)
        print({disk.name: disk.counts for disk in disks})

    def test_the_node_starts_again(self):
        self.start(1)
        admin, disk, stop = Admin(self.node), RoamingDisk(0, self.gateways), threading.Event()
        admin.call("POST", "volumes", name=disk.name, bytes=VOLUME_BYTES)
        host = threading.Thread(target=disk.roam, args=(admin, stop))
        host.start()
        try:
            for _ in range(3):
                time.sleep(1)
                self.node.kill()
                self.node.start()
                self.wait_for("the gateway's return", lambda: self.state(self.gateways[0]) == "serving")
        finally:
            stop.set()
            host.join()
        self.assertIsNone(disk.problem)
        disk.check(self.gateways[0], admin)


class Use(Gateways):
    def test_two_hosts_on_two_gateways_share_a_disk(self):
        """Neither waits for the other, and nothing is handed from one to the other (P16)."""
        self.start(2)
        admin = Admin(self.node)
        admin.call("POST", "volumes", name="shared", bytes=VOLUME_BYTES)
        best, written, stop, problems = self.best(), [0, 0], threading.Event(), []

        def write(number):
            chance = random.Random(number)
            try:
                with iscsi.Initiator(self.gateways[number].endpoint("iscsi"), IQN, 0, port=number + 1) as disk:
                    while not stop.is_set():
                        disk.write((2 * chance.randrange(1000) + number) * 4096, bytes([number + 1]) * 4096)
                        written[number] += 1
            except Exception as problem:  # noqa: BLE001: shown below
                problems.append(problem)
        threads = [threading.Thread(target=write, args=(number,)) for number in range(2)]
        for thread in threads:
            thread.start()
        try:
            time.sleep(3)
            self.wait_for("a hundred writes of each host", lambda: problems or min(written) > 100, 60)
        finally:
            stop.set()
            for thread in threads:
                thread.join()
        self.assertEqual(problems, [])
        self.assertEqual(self.best(), best)
        with iscsi.Initiator(self.node.endpoint("iscsi"), IQN, 0) as disk:
            for block in range(2000):
                self.assertIn(set(disk.read(block * 4096, 4096)), ({0}, {block % 2 + 1}))

    def test_a_disk_has_one_name_and_a_port_for_each_gateway(self):
        """By the first hosts know that paths lead to the same disk, by the second that they are different paths (P17)."""
        self.start(2)
        for name in ("one", "other"):
            Admin(self.node).call("POST", "volumes", name=name, bytes=VOLUME_BYTES)
        names = [set(), set()]
        self.assertEqual(len(self.listed()), 3)
        for number, gateway in self.listed().items():
            for lun, seen in enumerate(names):
                with iscsi.Initiator(gateway["iscsi"], IQN, lun) as disk:
                    seen.add(disk.designator(iscsi.NAA))
                    for kind in (iscsi.RELATIVE_PORT, iscsi.PORT_GROUP):
                        self.assertEqual(int.from_bytes(disk.designator(kind)[4:], "big"), number)
        self.assertEqual([len(seen) for seen in names], [1, 1])
        self.assertNotEqual(*names)

    def test_a_gateway_that_waits_for_its_node(self):
        """It may be started first, and says what it waits for."""
        self.start(1)
        gateway = self.gateways[0]
        gateway.stop()
        self.node.stop()
        starting = threading.Thread(target=gateway.start)
        starting.start()
        self.wait_for("the log", lambda: "waiting for the node at" in gateway.log())
        self.node.start()
        starting.join()
        self.wait_for("the gateway's return", lambda: self.state(gateway) == "serving")
        reply = self.node.cli("gateway", "remove", "2")
        self.assertIn("stop it first", reply.stderr)
        gateway.stop()
        self.wait_for("its end", lambda: self.state(gateway) == "away")
        self.assertEqual(self.node.cli("gateway", "remove", "2").returncode, 0)
        self.assertEqual(list(self.listed()), [1])

    def test_its_data_directory_is_no_node(self):
        self.start(0)
        self.node.stop()
        self.node.settings["gateway.node"] = "127.0.0.1:1"
        with self.assertRaisesRegex(nodes.NodeError, "a gateway needs its own"):
            self.node.start()
        del self.node.settings["gateway.node"]
        self.node.start()


class Keys(Gateways):
    """Only who has the cluster's key gets at its volumes."""

    def prepare(self, gateway):
        gateway.data.mkdir(mode=0o700)
        shutil.copy(self.node.data / "cluster_key", gateway.data)

    def test_only_who_has_the_key(self):
        self.start(1, {"srpc.keys": "required", "srpc.tls": "required"})
        gateway = self.gateways[0]
        self.assertEqual(self.state(gateway), "serving")
        gateway.stop()
        (gateway.data / "cluster_key").unlink()
        with self.assertRaisesRegex(nodes.NodeError, "give both sides the same cluster key"):
            gateway.start(seconds=8)


if __name__ == "__main__":
    suite.main()
