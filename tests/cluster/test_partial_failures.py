#!/usr/bin/env python3
"""Faults that heartbeats miss, under checked load. Clients must be served while the fault lasts, health must name it,
and its cure must end it. The simulator's scenario `combined` checks the length of the pause."""

import contextlib
import pathlib
import shutil
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import files, health, iscsi, network, payload, stalling, suite  # noqa: E402
from cairntest.checked_load import CheckedLoad  # noqa: E402
from cairntest.cluster import Member, eventually  # noqa: E402

MIB = 1 << 20


def leads(node):
    return sum(group["role"] == "leader" for group in node.answer("status")["groups"])


class PartialFailures(unittest.TestCase):
    def form(self, disk=None, system=None, **settings):
        """The first node, which is the volume manager and the controller, is the one to fail."""
        self.cluster = network.NetworkCluster(3, "512MiB", settings)
        if system:
            self.cluster.nodes.append(first := self.cluster.make_node())
            first.data, first.settings["device.path"] = system.mount / "data", first.folder / "device"
            first.start()
        self.enterContext(self.cluster)
        self.faulty, self.second, self.third = self.cluster.nodes
        if disk:
            self.device = self.faulty.answer("device", "add", disk.path)["id"]
            eventually(lambda: self.listed_device()["groups"] > 0, "the device is used")
            self.cluster.wait_healthy()
        self.target = self.second.answer("volume", "create", "probe", "256MiB", "--width", "all")["targets"][0]
        self.second.s3().create_bucket("probe")
        self.load = self.enterContext(CheckedLoad(self.cluster))

    def listed_device(self):
        return next(one for one in self.second.answer("device", "list", "--all")["devices"] if one["id"] == self.device)

    def write_volume(self, node):
        try:
            with iscsi.Initiator(node.endpoint("iscsi"), self.target["iqn"], self.target["lun"]) as host:
                host.reservations()  # takes the unit attentions
                for offset in range(0, 256 * MIB, 4 * MIB):
                    host.write(offset, b"v" * 4096)
            return True
        except OSError:
            return False

    def assert_requests_succeed(self, *nodes):
        for node in nodes:
            s3 = node.s3()
            for number in range(32):
                body = payload.make(number, 100_000)
                s3.put("probe", str(number), body)
                self.assertEqual(s3.get("probe", str(number)).body, body)
            eventually(lambda: self.write_volume(node), "the volume takes writes")
            self.assertEqual(health.readyz(node), 200)
        self.load.wait_for_progress()

    def assert_served_by(self, *nodes):
        self.assert_requests_succeed(*nodes)
        eventually(lambda: leads(self.faulty) == 0, "the faulty node leads no group")

    def assert_recovers(self):
        self.cluster.reconnect(self.faulty)
        health.wait_until_clean(self.second)
        self.cluster.wait_healthy()
        self.assertGreater(leads(self.faulty), 0)
        self.assertEqual(health.readyz(self.faulty), 200)

    def test_a_closed_port(self):
        self.form()
        self.faulty.machine.drop(incoming=f"ip saddr {self.cluster.PEERS} iifname eth0 tcp dport 9002")
        self.assert_served_by(self.second, self.third)
        health.wait_for(self.second, "link_down", f"can't call node {self.faulty.id[:8]}")
        self.assertNotIn("--dead", self.second.cli("health").stdout)
        self.assert_recovers()

    def test_one_cut_link(self):
        self.form()
        other = self.third.machine.address
        self.faulty.machine.drop(f"ip saddr {other}", f"ip daddr {other}")
        self.assert_served_by(*self.cluster.nodes)
        for node in (self.faulty, self.second):
            health.wait_for(node, "link_down", f"node {self.faulty.id[:8]} can't call node {self.third.id[:8]}")
        self.assertEqual([node.cli("health").returncode for node in self.cluster.nodes], [1, 1, 1])
        self.assert_recovers()

    def test_a_node_whose_large_packets_are_dropped(self):
        self.form()
        self.faulty.machine.drop(incoming=f"ip saddr {self.cluster.PEERS} iifname eth0 meta length > 1200")
        self.faulty.cut_off = True
        self.assert_served_by(self.second, self.third)
        eventually(lambda: health.readyz(self.faulty) == 503, "the node is not ready")
        health.wait_for(self.second, "link_down", self.faulty.id[:8])
        self.assert_recovers()

    def test_an_isolated_node_is_not_ready(self):
        self.form()
        self.cluster.cut(self.faulty)
        eventually(lambda: health.readyz(self.faulty) == 503, "the node is not ready")
        health.wait_for(self.faulty, "node_not_serving")
        self.assert_served_by(self.second, self.third)
        self.assert_recovers()

    def cut_from_clients(self):
        """Only its SRPC port, which gateway processes and mounts use."""
        self.faulty.machine.drop(incoming=f"ip saddr {network.SUBNET}.254 tcp dport 9002")

    def assert_client_is_named(self):
        health.wait_for(self.second, "link_down", f"at {network.SUBNET}.254 can't call node {self.faulty.id[:8]}")
        self.assertEqual(self.faulty.cli("health").returncode, 1)

    def test_a_mount_that_is_cut_from_one_node(self):
        self.form()
        self.second.answer("fs", "create", "probe")
        with files.mounted(self.second, "probe") as (folder, _):
            self.cut_from_clients()
            for number in range(32):
                (folder / str(number)).write_bytes(payload.make(number, 100_000))
                self.assertEqual((folder / str(number)).read_bytes(), payload.make(number, 100_000))
            self.assert_client_is_named()
            self.assert_recovers()

    def test_a_gateway_process_that_is_cut_from_one_node(self):
        self.form()
        gateway = Member(settings={"gateway.node": self.second.endpoint("srpc"), "srpc.keys": "required"})
        gateway.data.mkdir(mode=0o700)
        shutil.copy(self.second.data / "cluster_key", gateway.data)
        with gateway:
            eventually(lambda: self.write_volume(gateway), "the gateway serves")
            self.cut_from_clients()
            eventually(lambda: self.write_volume(gateway), "the volume takes writes")
            self.assert_client_is_named()
            self.assert_recovers()

    def test_a_node_that_loses_a_fifth_of_its_packets(self):
        self.form()
        self.faulty.machine.drop(incoming=f"ip saddr {self.cluster.PEERS} iifname eth0 numgen random mod 5 0")
        self.faulty.cut_off = True
        self.assert_served_by(self.second, self.third)
        health.wait_for(self.second, "node_slow", f"node {self.faulty.id[:8]} at")
        self.assert_recovers()

    def assert_survives(self, fault):
        """For faults with which the node's admin API may hang. The cluster map must still be able to change."""
        with fault:
            self.faulty.cut_off = True
            self.assert_requests_succeed(self.second, self.third)
            self.second.answer("cluster", "rebuild-rate", "1GB/s")  # a data directory is written when the map changes
            self.second.answer("snapshot", "create", "probe@later")
            health.wait_for(self.second, "node_down", self.faulty.id[:8])
            self.second.answer("pool", "create", "later", "--replicas", "2")
            self.second.answer("bucket", "create", "later", "--pool", "later")
            for number in range(32):
                self.third.s3().put("later", str(number), bytes(100_000))
            self.assert_requests_succeed(self.second, self.third)
        self.assert_recovers()

    def test_one_of_two_reactors_hangs(self):
        self.form(reactors=2)
        self.assert_survives(stalling.hung_thread(self.faulty, "cairn-1"))

    def test_the_first_of_two_reactors_hangs(self):
        self.form(reactors=2)
        self.assert_survives(stalling.hung_thread(self.faulty, "cairn-0"))

    def test_the_disk_of_the_data_directory_hangs(self):
        system = self.enterContext(stalling.FreezableFileSystem(1024))
        self.form(system=system)
        self.assert_survives(self.stays_silent(system.frozen()))

    @contextlib.contextmanager
    def stays_silent(self, fault):
        """The node responds to pings that don't bring a new map, which must not end its outage."""
        with fault:
            yield
            eventually(lambda: any(node["silent_seconds"] > 10 for node in self.second.health()["nodes"]), "an outage")

    def test_a_slow_node(self):
        self.form()
        with stalling.stuttering(lambda: stalling.paused(self.faulty)):
            health.wait_for(self.second, "node_slow", f"node {self.faulty.id[:8]} at")
            self.assert_served_by(self.second, self.third)
        self.assert_recovers()

    def test_a_hung_disk_is_rebuilt_beside_it_and_used_again_after_a_reset(self):
        disk = self.enterContext(stalling.FreezableDisk())
        self.form(disk, **{"cluster.rebuild_after": "10s"})
        with disk.frozen():
            self.faulty.cut_off = True
            self.assert_served_by(self.second, self.third)
            health.wait_for(self.second, "device_failed", self.device[:8])
            self.assertEqual(self.listed_device()["state"], "failed")
            eventually(lambda: self.listed_device().get("groups") == 0, "its replicas are given up")
            eventually(lambda: self.second.health()["groups"]["degraded"] == 0, "the rebuild")
        self.assert_recovers()

    def test_reads_of_metadata_hang_while_writes_complete(self):
        self.form()

        def is_noticed():
            self.faulty.answer("check", "scrub", "--background")
            return "device_failed" in health.problems(self.second)
        with stalling.hung_store_reads(self.faulty):
            self.faulty.cut_off = True
            eventually(is_noticed, "the device counts as failed")
            self.assert_served_by(self.second, self.third)
        self.assert_recovers()

    def test_a_slow_disk_is_replaced(self):
        disk = self.enterContext(stalling.FreezableDisk())
        self.form(disk)
        with stalling.stuttering(disk.frozen, 0.7, 0):
            problem = health.wait_for(self.second, "device_slow", self.device[:8])
            self.assert_served_by(self.second, self.third)
            health.run_cure(self.second, problem, PATH=self.faulty.folder / "new")
            self.assert_recovers()


if __name__ == "__main__":
    network.enter_own_network()
    suite.main()
