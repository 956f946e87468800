#!/usr/bin/env python3
"""A host that follows ANA reaches a narrow volume on the thread that leads it, also after a failover."""

import contextlib
import json
import pathlib
import random
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import checked_load, iscsi, nvme, suite  # noqa: E402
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


class Reconnecting:
    """For a checked host: it stays with one node, and often connects anew, so that its queue has to move again."""

    node = None

    def pick(self):
        return self.node

    def step(self):
        if self.done % 60 == 59:
            while self.paths:
                self.paths.popitem()[1].close()
            if self.rng.random() < 0.5:  # Connections go to the reactors in turn.
                nvme.Queue(self.node.endpoint("nvmf")).close()
        super().step()


class MovingDisk(Reconnecting, checked_load.Disk):
    pass


class MovingCounter(Reconnecting, checked_load.Counter):
    pass


def moving_hosts(cluster):
    """Each protocol gets a disk and a counter. They use clones of v, which have its leader."""
    shared, *own = (cluster.any().answer("volume", "create", name, "--from", "v") for name in "abc")
    won = {}
    return [*(MovingDisk(cluster, f"disk {number}", own[number - 1], number) for number in (1, 2)),
            *(MovingCounter(cluster, f"counter {number}", shared, number, won) for number in (3, 4))]


def wait_for_queue_moves(load, node):
    Reconnecting.node = node
    before = {name: node.metric(name) for name in ("nvmf_queue_moves_total", "iscsi_session_moves_total")}

    def have_moved():
        load.raise_violations()
        return all(node.metric(name) >= count + 2 for name, count in before.items())
    eventually(have_moved, "queues of both protocols move")
    load.wait_for_progress()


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

    def test_hosts_see_one_history_while_queues_and_groups_move(self):
        with Cluster(3, settings={"reactors": 2, "memory.arena": "192MiB"}) as cluster:
            cluster.any().answer("volume", "create", "v", "64MiB", "--width", "1")
            load = checked_load.CheckedLoad(cluster, block=False)
            load.workers += moving_hosts(cluster)
            Reconnecting.node = leader = eventually(lambda: agreed_leader(cluster), "the leader's path")
            with load:
                wait_for_queue_moves(load, leader)
                # The balancer then moves the new groups to the other shard of each node.
                leader.answer("volume", "widen", "v", "2")
                cluster.wait_healthy()
                leader = eventually(lambda: agreed_leader(cluster), "the leader's path")
                wait_for_queue_moves(load, leader)
                leader.kill()
                wait_for_queue_moves(load, eventually(lambda: agreed_leader(cluster), "the successor's path"))


if __name__ == "__main__":
    suite.main()
