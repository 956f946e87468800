"""The mix of rounds, races and faults, and a cluster to run it on."""

import collections
import os
import random as randoms
import unittest

from cairntest import network, smb
from cairntest.cluster import FULL, eventually
from cairntest.coherence import faults, races, rounds
from cairntest.coherence.client import SMB, Client, History, Violation
from cairntest.coherence.model import Tree
from cairntest.coherence.smb_calls import SmbCalls

FILE_SYSTEM = "shared"
TREES = 32  # Most rest for long enough to be leased again.
ROUNDS_OF_PHASE = 16


class Run:
    """The first client is a POSIX one."""

    def __init__(self, seed, clients):
        self.seed, self.clients, self.history = seed, clients, clients[0].history
        self.random = randoms.Random(seed)
        self.trees = [Tree(f"tree{number}") for number in range(TREES)]
        for client in clients:
            client.files = collections.ChainMap(*(tree.files for tree in self.trees))

    def play(self, operations, outages=()):
        """`outages`: methods of faults.Outage with their mounts, which are spread over the run."""
        try:
            self._play(operations, list(outages))
        except Exception as error:
            raise Violation(f"the last operations:\n{self.history}\n{type(error).__name__}: {error}\n"
                            f"repeat with CAIRN_SEED={self.seed} CAIRN_OPERATIONS={operations}") from error

    def _play(self, operations, outages):
        for tree in self.trees:
            for directory in tree.directories:
                self.clients[0].expect(None, "mkdir", directory)
        # Only the calls of rounds count, since the number of the others does not follow from the seed.
        parts = len(outages) + 1
        for part in range(parts):
            done = 0
            while done * parts < operations:
                done += self.play_phase()
            if outages[part:]:
                fault, mount = outages[part]
                fault(faults.Outage(self.random, self.clients, self.trees, mount))
        self.check_everything()

    def play_phase(self):
        before = self.history.counts.total()
        for _ in range(ROUNDS_OF_PHASE):
            tree = self.random.choice(self.trees[:self.random.choice((2, TREES))])
            rounds.Round(self.random, self.clients, tree).play()
        calls = self.history.counts.total() - before
        directory = f"race{self.random.getrandbits(48)}"
        self.clients[0].expect(None, "mkdir", directory)
        self.random.choice(races.RACES)(self.random, self.clients, directory)
        return calls

    def check_everything(self):
        for client in self.clients:
            for file in list(client.handles):
                rounds.close(client, file)
        for tree in self.trees:
            for directory in tree.directories:
                self.random.choice(self.clients).expect(tree.listing(directory), "list", directory)
            for path, file in tree.files.items():
                self.clients[0].expect(bytes(file.data), "read", path, 0, len(file.data) + 1)


class CoherenceTest(unittest.TestCase):
    """Three nodes in the test's own network, with a FUSE mount on the first and an SMB client on the last."""

    def setUp(self):
        self.cluster = self.enterContext(network.NetworkCluster(3))
        first, _, last = self.cluster.nodes
        first.answer("fs", "create", FILE_SYSTEM)
        smb.add_user(first, "alice")
        # The model expects the mode 666 of every new file.
        first.answer("share", "create", FILE_SYSTEM, "--fs", FILE_SYSTEM, "--acls", "windows")
        first.answer("share", "allow", FILE_SYSTEM, "alice", "--admin")
        eventually(lambda: all(smb.state(node) == "serving" for node in self.cluster.nodes), "Samba serves", 180)
        self.history = History()
        self.fuse = self.mount("fuse", first)
        self.smb = Client("smb", SMB, self.history, SmbCalls(self.enterContext(smb.Client(last, FILE_SYSTEM))))

    def mount(self, name, node, *options):
        return self.enterContext(faults.Mount(name, self.history, node, FILE_SYSTEM, *options))

    def play(self, third_client, victim):
        seed = int(os.environ.get("CAIRN_SEED", randoms.getrandbits(32)))
        operations = int(os.environ.get("CAIRN_OPERATIONS", 100_000 if FULL else 3000))
        print(f"seed {seed}")
        outages = [(faults.Outage.freeze, victim), (faults.Outage.kill, victim), (faults.Outage.freeze, self.fuse)]
        try:
            Run(seed, [self.fuse, third_client, self.smb]).play(operations, outages)
        except Violation as violation:
            print(violation)  # unittest would wait for the cleanup, which takes minutes after a hang.
            raise AssertionError(*str(violation).splitlines()[-2:]) from violation.__cause__
        print(f"{self.history.counts.total()} operations: {dict(self.history.counts.most_common())}")
