#!/usr/bin/env python3
"""The metrics and the status agree with `cairn health`, also where there is no controller."""

import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import coded, suite  # noqa: E402
from cairntest.clocks import YEARS, SkewedMember  # noqa: E402
from cairntest.cluster import Cluster, eventually  # noqa: E402


def await_metrics(node, **raised):
    eventually(lambda: all((node.metric(f"cluster_{name}") > 0) == value for name, value in raised.items()),
               f"the metrics show {raised}")


class HealthMetrics(unittest.TestCase):
    def test_an_alarm_of_a_single_node(self):
        node = self.enterContext(SkewedMember("256MiB", {"cluster.groups": 128}))
        node.set_clock(YEARS)
        coded.await_problem(node, "clock_jumped")
        await_metrics(node, unhealthy=True, data_lost=False, groups_unavailable=False, groups_degraded=False)
        self.assertEqual(node.answer("status")["health"], "degraded")
        node.answer("clock", "accept")
        await_metrics(node, unhealthy=False)
        self.assertEqual(node.answer("status")["health"], "ok")

    def test_a_lost_device_without_redundancy(self):
        node = self.enterContext(coded.Disks(2, 256))
        node.answer("volume", "create", "disk", "1GiB")
        status = node.answer("status")
        lost = next(device for device in status["devices"] if device["id"] != status["groups"][0]["device"])
        node.stop()
        node.destroy(lost["path"])
        coded.await_problem(node.start(), "groups_unavailable")
        await_metrics(node, unhealthy=True, groups_unavailable=True)
        node.answer("device", "remove", lost["id"], "--lost")
        coded.await_problem(node, "volume_data_lost")
        await_metrics(node, unhealthy=True, groups_unavailable=False, data_lost=True)
        node.answer("volume", "accept-loss", "disk")
        await_metrics(node, unhealthy=False, data_lost=False)

    def test_a_cluster_without_a_quorum(self):
        cluster = self.enterContext(Cluster(3, "256MiB"))
        *others, last = cluster.nodes
        for node in others:
            node.kill()
        await_metrics(last, etcd_up=False, unhealthy=True, groups_unavailable=True)
        for node in others:
            node.start()
        cluster.wait_healthy()
        await_metrics(last, unhealthy=False, groups_unavailable=False)


if __name__ == "__main__":
    suite.main()
