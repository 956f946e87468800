#!/usr/bin/env python3
"""Three and five nodes in network namespaces, with one and two reactors, under checked S3 and block load with snapshots
and reservations, while each in turn fails in every way. CAIRN_ROLLING_RESTARTS: how many restarts (15)."""

import contextlib
import os
import pathlib
import signal
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import iscsi, network, nvme, payload, suite  # noqa: E402
from cairntest.checked_load import BUCKET, CheckedLoad  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402
from cairntest.shape import ONE_DEVICE  # noqa: E402

MIB = 1 << 20
PAUSE_SECONDS = 20
CUT_SECONDS = 10


def codes(node):
    return {problem["code"] for problem in node.health()["problems"]}


class ThreeNodes(unittest.TestCase):
    count = 3

    @contextlib.contextmanager
    def loaded(self, **settings):
        with network.NetworkCluster(self.count, settings=settings) as cluster, CheckedLoad(cluster) as load:
            yield cluster, load
            cluster.wait_healthy()
            load.wait_for_progress()

    def each_node(self, harm, repair, seconds=0):
        with self.loaded() as (cluster, load):
            for node in cluster.nodes:
                harm(cluster, node)
                until = time.monotonic() + seconds
                load.wait_for_progress()
                time.sleep(max(0, until - time.monotonic()))
                repair(cluster, node)
                cluster.wait_healthy()

    def test_each_is_killed(self):
        self.each_node(lambda _, node: node.kill(), lambda _, node: node.start())

    def test_each_is_paused(self):
        self.each_node(lambda _, node: node.pause(), lambda _, node: node.resume(), PAUSE_SECONDS)

    def test_each_is_cut_off(self):
        self.each_node(network.NetworkCluster.cut, network.NetworkCluster.reconnect, CUT_SECONDS)

    def test_each_is_cut_one_way(self):
        def cut(cluster, node):
            deaf = cluster.nodes.index(node) % 2 == 0
            cluster.cut(node, incoming=deaf, outgoing=not deaf)
        self.each_node(cut, network.NetworkCluster.reconnect, CUT_SECONDS)

    def test_each_can_call_but_not_be_called(self):
        def close_port(cluster, node):
            node.machine.drop(incoming=f"ip saddr {cluster.PEERS} iifname eth0 tcp dport 9002")
        self.each_node(close_port, network.NetworkCluster.reconnect, CUT_SECONDS)

    def test_all_are_killed_at_once(self):
        with self.loaded() as (cluster, load):
            for _ in range(3):
                for node in cluster.nodes:
                    node.process.kill()
                for node in cluster.nodes:
                    node.kill()
                for node in cluster.nodes:
                    node.start()
                load.wait_for_progress()

    def test_without_a_quorum_clients_get_errors_and_nothing_is_rebuilt(self):
        with self.loaded(**{"cluster.rebuild_after": "5s"}) as (cluster, load):
            survivor, *others = cluster.nodes
            survivor.s3().put(BUCKET, "probe", b"old")
            for node in others:
                node.kill()
            epoch = survivor.health()["epoch"]  # The balancer may change it while there is a quorum.
            eventually(lambda: {"groups_unavailable", "rebuild_paused"} <= codes(survivor), "the alarm")
            for method in ("GET", "PUT"):
                self.assertEqual(survivor.s3(120).request(method, BUCKET, "probe").status, 503)
            self.assertEqual(survivor.health()["epoch"], epoch)
            for node in others:
                node.start()

    def test_etcd_is_stopped_and_nodes_restart_meanwhile(self):
        with self.loaded() as (cluster, load):
            for node in cluster.nodes:
                os.kill(node.etcd_pids()[0], signal.SIGSTOP)
            eventually(lambda: "etcd_unavailable" in codes(cluster.any()), "etcd is missed")
            for node in cluster.nodes:
                node.kill()
                load.wait_for_progress()
                node.settings["cluster.etcd"] = "/bin/false"
                node.start()
                cluster.wait_healthy()
            self.assertIn("etcd_unavailable", codes(cluster.any()))
            for node in cluster.nodes:
                del node.settings["cluster.etcd"]
                node.restart()
            eventually(lambda: not codes(cluster.any()), "etcd is back")

    def test_rolling_restarts_with_packet_loss(self):
        with self.loaded() as (cluster, load):
            for node in cluster.nodes:
                node.machine.drop(incoming=f"ip saddr {cluster.PEERS} iifname eth0 numgen random mod 100 < 5")
            for turn in range(int(os.environ.get("CAIRN_ROLLING_RESTARTS", 15))):
                cluster.nodes[turn % self.count].restart()
                load.wait_for_progress(1)
            for node in cluster.nodes:
                cluster.reconnect(node)


class FiveNodes(ThreeNodes):
    count = 5


class LateWrites(unittest.TestCase):
    """A host leaves writes behind at one node, which can't reach their leaders, and writes anew through another."""

    OFFSETS = range(0, 96 * MIB, 4 * MIB)

    def nvme_host(self, node, number):
        target = self.target
        return self.enterContext(nvme.Host(node.endpoint("nvmf"), target["nqn"], target["namespace"], number))

    def post_by_nvme(self, gateway):
        host = self.nvme_host(gateway, 1)
        for offset in self.OFFSETS:
            host.io.post(nvme.WRITE, host.namespace, nvme.blocks(offset, 4096), b"1" * 4096)
        return host

    def post_by_iscsi(self, gateway):
        target = self.target
        sessions = [self.enterContext(iscsi.Initiator(gateway.endpoint("iscsi"), target["iqn"], target["lun"], port=n))
                    for n in range(len(self.OFFSETS))]
        for session in sessions:
            session.reservations()  # takes the unit attentions
        for send in [session.begin_write(offset, b"1" * 4096) for session, offset in zip(sessions, self.OFFSETS)]:
            send()
        return sessions

    def check(self, post, leave):
        with network.NetworkCluster(3, settings={"reactors": 1}) as cluster:
            self.target = cluster.any().answer("volume", "create", "disk", "1GiB", "--width", "all")["targets"][0]
            eventually(lambda: min(node["leaders"] for node in cluster.listed().values()) >= 5, "even leaders")
            # The gateway keeps its lease, which comes from the leader of group 0.
            good, gateway, unreached = sorted(cluster.nodes,
                                              key=lambda node: node.answer("status")["groups"][0]["role"] != "leader")
            first, second = self.nvme_host(gateway, 1), self.nvme_host(good, 1)
            for offset in self.OFFSETS:
                first.write(offset, b"0" * 4096)
            unreached.machine.drop(incoming=f"ip saddr {gateway.machine.address} tcp dport 9002")
            leave(post(gateway), gateway)
            for offset in self.OFFSETS:
                second.write(offset, b"2" * 4096)
            cluster.reconnect(unreached)
            time.sleep(CUT_SECONDS)
            found = {offset: second.read(offset, 4096)[:1] for offset in self.OFFSETS}
            self.assertEqual(found, dict.fromkeys(self.OFFSETS, b"2"))

    def test_the_host_gives_the_path_up(self):
        def give_up(host, _):
            time.sleep(5)
            host.close()
        self.check(self.post_by_nvme, give_up)

    def test_the_gateway_is_killed(self):
        def kill(_, gateway):
            time.sleep(0.3)
            gateway.kill()
        self.check(self.post_by_nvme, kill)

    def test_the_gateway_stops_under_an_nvme_host(self):
        def stop(host, gateway):
            time.sleep(0.05)
            gateway.process.terminate()
            # Linux fails over as soon as any queue of the controller closes.
            self.assertEqual(host.admin.input.read(1), b"")
            host.close()
        self.check(self.post_by_nvme, stop)

    def test_the_gateway_stops_under_an_iscsi_host(self):
        def stop(sessions, gateway):
            gateway.process.terminate()
            for session in sessions:
                with contextlib.suppress(OSError, iscsi.ScsiError):
                    session.answer()
                session.close()
        self.check(self.post_by_iscsi, stop)


class Disks(unittest.TestCase):
    def test_a_disk_fails(self):
        with network.NetworkCluster(2, settings={"cluster.rebuild_after": "20s"}) as cluster:
            disk = cluster.nodes[0].folder / "disk"
            disk.mkdir()
            suite.run(["mount", "-t", "tmpfs", "-o", "size=600m", "tmpfs", disk])
            with open(disk / "image", "wb") as image:
                image.truncate(512 * MIB)
            device = suite.run(["losetup", "--find", "--show", disk / "image"]).stdout.strip()
            try:
                victim = cluster.add({"device.path": device, "device.size": "512MiB"})
                cluster.wait_healthy()
                with CheckedLoad(cluster) as load:
                    # The next write to a fresh place of the loop device fails.
                    with contextlib.suppress(OSError), open(disk / "filler", "wb", buffering=0) as filler:
                        while True:
                            filler.write(bytes(MIB))
                    eventually(lambda: "device_failed" in codes(cluster.any()), "the disk fails")
                    load.wait_for_progress()
                    for number in range(32):
                        victim.s3().put(BUCKET, f"late{number}", payload.make(number, 100_000))
                    cluster.add()
                    cluster.wait_healthy()
                    self.assertEqual(cluster.listed()[victim.id]["replicas"], 0)
                    load.wait_for_progress()
            finally:
                suite.run(["losetup", "--detach", device])
                suite.run(["umount", "--lazy", disk])

    def test_a_follower_is_full(self):
        with network.NetworkCluster(2) as cluster:
            # With so few chunks, chance would decide when the first of several shards is full (see test_capacity.py).
            cluster.add({**ONE_DEVICE, "device.size": "256MiB", "device.shards": 1, "reactors": 1})
            cluster.wait_healthy()
            with CheckedLoad(cluster) as load:
                s3, body, stored = cluster.any().s3(), payload.make("filler", 4 * MIB), []
                available = cluster.any().answer("status")["pools"][0]["available_bytes"]
                while (reply := s3.request("PUT", BUCKET, f"fill{len(stored)}", body=body)).status == 200:
                    stored.append(f"fill{len(stored)}")
                self.assertEqual(reply.status, 507, reply)
                self.assertAlmostEqual(len(stored) * len(body) / available, 1, delta=0.2)
                for key in stored:
                    self.assertEqual(s3.get(BUCKET, key).body, body)
                    s3.delete(BUCKET, key)
                eventually(lambda: s3.request("PUT", BUCKET, "again", body=body).status == 200, "space comes back")
                cluster.wait_healthy()
                load.wait_for_progress()


if __name__ == "__main__":
    network.enter_own_network()
    suite.main()
