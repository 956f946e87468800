#!/usr/bin/env python3
"""Two FUSE mounts and an SMB client on three nodes against a model. CAIRN_SEED and CAIRN_OPERATIONS choose the run."""

import os
import pathlib
import random
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import network, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.coherence import races, run  # noqa: E402
from cairntest.coherence.client import FUSE, Client, History, Violation, calls_in  # noqa: E402


class Mounts(run.CoherenceTest):
    def test_default(self):
        second = self.mount("second", self.cluster.nodes[1])
        self.play(second, victim=second)

    def test_write_back(self):
        second = self.mount("write-back", self.cluster.nodes[1], "--write-back")
        self.play(second, victim=second)


class Faulty:
    """Answers some calls from a cache that only its own changes clear, and skips others."""

    READS = ("read", "read_mapped", "size", "attributes", "xattr", "list")

    def __init__(self, calls, cached=(), skipped=()):
        self.calls, self.cached, self.skipped, self.cache = calls, cached, skipped, {}

    def call(self, *call):
        if call[0] not in (*self.READS, "lock"):
            self.cache.clear()
        result = None if call[0] in self.skipped else self.calls.call(*call)
        return self.cache.setdefault(call, result) if call[0] in self.cached else result


class Checker(unittest.TestCase):
    """On a local directory, with planted faults in one client."""

    def clients(self, **faults):
        self.directory = self.enterContext(tempfile.TemporaryDirectory(dir=nodes.scratch_folder()))
        history = History()
        clients = [Client(name, FUSE, history, self.enterContext(calls_in(self.directory))) for name in "abc"]
        clients[-1].calls = Faulty(clients[-1].calls, **faults)
        return clients

    def test_a_local_file_system_passes(self):
        run.Run(1, self.clients()).play(10_000)

    def test_each_stale_cache_and_lost_change_is_found(self):
        for faults in ([{"cached": [name]} for name in Faulty.READS]
                       + [{"skipped": [name]} for name in ("lock", "write_mapped", "truncate", "utime", "rename")]):
            with self.subTest(**faults), self.assertRaisesRegex(Violation, "Violation: .*\nrepeat with CAIRN_SEED=1 "):
                run.Run(1, self.clients(**faults)).play(100_000)

    def test_each_race_can_fail(self):
        for race in dict.fromkeys(races.RACES):
            skipped = {races.locked_counter: ["write"], races.exclusive_creates: ["create"], races.appends: ["append"]}
            clients = self.clients(**{"skipped": skipped[race]} if race in skipped else {"cached": Faulty.READS})
            with self.subTest(race.__name__), self.assertRaises(Violation):
                for seed in range(100):
                    os.mkdir(f"{self.directory}/{seed}")
                    race(random.Random(seed), clients, str(seed))


if __name__ == "__main__":
    network.enter_own_network()
    suite.main()
