#!/usr/bin/env python3
"""What keeps the cost of many groups low: idle groups send no heartbeats, and a large map travels in pieces."""

import pathlib
import shutil
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import iscsi, payload, suite  # noqa: E402
from cairntest.cluster import Cluster, Member, eventually  # noqa: E402


class Scale(unittest.TestCase):
    def wait_until_quiet(self, cluster):
        def is_quiet():
            before = sum(node.metric("raft_heartbeats_total") for node in cluster.nodes)
            time.sleep(5)  # Longer than the object store takes to poll its queues.
            return before == sum(node.metric("raft_heartbeats_total") for node in cluster.nodes)
        groups = cluster.wait_healthy()["groups"]["total"]
        eventually(is_quiet, "no heartbeats are sent")
        eventually(lambda: all(node.metric("raft_quiet_replicas") == groups for node in cluster.nodes), "all are quiet")
        self.assertTrue(cluster.any().health()["healthy"])

    def test_quiet_groups_fail_over_without_a_request(self):
        with Cluster(3, settings={"reactors": 2, "memory.arena": "160MiB"}) as cluster:
            first, second, third = cluster.nodes
            first.s3().create_bucket("quiet")
            for victim, fail, repair in ((first, first.kill, first.start), (second, second.pause, second.resume)):
                body = payload.make(victim.id, 300_000)
                third.s3().put("quiet", "key", body)
                self.wait_until_quiet(cluster)
                fail()

                def have_leaders():
                    groups = third.health()["groups"]
                    return groups["degraded"] == groups["total"] and groups["unavailable"] == 0
                eventually(have_leaders, "the others lead all groups")
                self.assertEqual(third.s3().get("quiet", "key").body, body)
                repair()
            self.wait_until_quiet(cluster)

    def test_a_gateway_process_and_a_new_node_get_a_map_that_fits_no_message(self):
        groups = 16_000
        first = Member(settings={"cluster.groups": groups, "srpc.keys": "required"}).start()
        target = first.answer("volume", "create", "disk", "64MiB")["targets"][0]
        gateway = Member(settings={"gateway.node": first.endpoint("srpc"), "srpc.keys": "required"})
        self.addCleanup(gateway.close)
        gateway.data.mkdir(mode=0o700)
        shutil.copy(first.data / "cluster_key", gateway.data / "cluster_key")
        with Cluster(1, replicas=1, first=first) as cluster:
            gateway.start()
            self.assertGreater(first.metric("srpc_server_calls_total", method="map_fetch"), 1)
            with iscsi.Initiator(gateway.endpoint("iscsi"), target["iqn"], target["lun"]) as disk:
                disk.write(0, payload.make(1, 4096))
                self.assertEqual(disk.read(0, 4096), payload.make(1, 4096))

            fetched = first.metric("srpc_server_reply_bytes_total", method="map_fetch")
            updates = gateway.metric("client_map_updates_total")
            first.answer("cluster", "rebuild-rate", "1MiB/s")
            eventually(lambda: gateway.metric("client_map_updates_total") > updates, "the gateway has the new map")
            self.assertLess(first.metric("srpc_server_reply_bytes_total", method="map_fetch") - fetched, 1000)
            self.assertEqual(gateway.stop(), 0)
            self.assertEqual(cluster.add().health()["groups"]["total"], groups)


if __name__ == "__main__":
    suite.main()
