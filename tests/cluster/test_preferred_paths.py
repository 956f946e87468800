#!/usr/bin/env python3
"""A host that follows ANA reaches a narrow volume on the thread that leads it, also after a failover."""

import contextlib
import json
import pathlib
import random
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import iscsi, nvme, suite  # noqa: E402
from cairntest.cluster import Cluster, eventually  # noqa: E402

NQN, IQN = "nqn.2026-12.io.cairn:default", "iqn.2026-12.io.cairn:default"
PAGE = 4096


def is_optimized(node):
    with nvme.Host(node.endpoint("nvmf"), NQN, 1, 99) as host:
        _, states, groups = host.ana_log()
        return states[groups[1]] == nvme.OPTIMIZED


def agreed_leader(cluster):
    """The node that the CLI names, if it is the only optimized path."""
    shown = cluster.any().cli("--json", "volume", "show", "v")
    gateway = json.loads(shown.stdout)["targets"][0].get("preferred_gateway") if shown.returncode == 0 else None
    if not gateway or not gateway["is_leader"]:
        return None
    with contextlib.suppress(OSError):
        optimized = [node for node in cluster.nodes if node.serving() and is_optimized(node)]
        if [node.endpoint("nvmf") for node in optimized] == [gateway["nvmf"]]:
            return optimized[0]
    return None


class PreferredPathsTest(suite.unittest.TestCase):
    def check_queues_reach_the_leader(self, node):
        with contextlib.ExitStack() as stack:
            hosts = [stack.enter_context(nvme.Host(node.endpoint("nvmf"), NQN, 1, 1))]
            # Connections go to the reactors in turn, so this one puts the next I/O queue on the other reactor.
            stack.enter_context(contextlib.closing(nvme.Queue(node.endpoint("nvmf"))))
            hosts.append(stack.enter_context(nvme.Host(node.endpoint("nvmf"), NQN, 1, 2)))
            # The kernel chooses a reactor for each of these.
            hosts += [stack.enter_context(iscsi.Initiator(node.endpoint("iscsi"), IQN, 0, port=port))
                      for port in range(1, 21)]

            def all_are_local():
                before = node.metric("client_other_chunks_total")
                for number, host in enumerate(hosts):
                    data = random.randbytes(PAGE)
                    host.write(number * PAGE, data)
                    self.assertEqual(host.read(number * PAGE, PAGE), data)
                return node.metric("client_other_chunks_total") == before

            eventually(all_are_local, "all commands on the leader's reactor")
            self.assertEqual(node.metric("nvmf_queue_moves_total"), 1)
            self.assertIn(node.metric("iscsi_session_moves_total"), range(1, 21))
            self.assertEqual(node.metric("iscsi_sessions"), 20)

    def test_paths_and_queues_follow_the_leader(self):
        with Cluster(3, settings={"reactors": 2, "memory.arena": "192MiB"}) as cluster:
            cluster.any().answer("volume", "create", "v", "64MiB", "--width", "1")
            first = eventually(lambda: agreed_leader(cluster), "the leader's path")
            self.assertIn("its node leads the volume", first.cli("volume", "show", "v").stdout)
            self.check_queues_reach_the_leader(first)
            first.kill()
            self.check_queues_reach_the_leader(eventually(lambda: agreed_leader(cluster), "the successor's path"))
            first.start()
            eventually(lambda: agreed_leader(cluster) is first, "the first leader's return")


if __name__ == "__main__":
    suite.main()
