#!/usr/bin/env python3
"""Hosts that share a disk, each by a gateway of its own and by either protocol, race for a sector (P08) and fence each other off (P13)."""

import concurrent.futures
import itertools
import json
import pathlib
import random
import sys
import threading

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import iscsi, nvme, suite  # noqa: E402
from test_gateways import Gateways  # noqa: E402

TARGET = "2026-12.io.cairn:default"
PROTOCOLS = ("iscsi", "nvmf")
REFUSED = (iscsi.ScsiError, nvme.NvmeError)
A, B = 0xAA, 0xBB  # hosts, and their keys
SECTOR = 512
BLANK, STALE = bytes(SECTOR), b"s" * SECTOR


def patiently(command, *arguments):
    """What waited while reservations changed is answered with "busy"."""
    for _ in range(1000):
        try:
            return command(*arguments)
        except REFUSED as error:
            if not error.is_passing:
                raise
    raise AssertionError("busy for ever")


class Member:
    """Of a cluster of two. Of each four sectors, one is a counter of both, and one is its own."""
    PLACES, ROUNDS = 4, 400

    def __init__(self, disk, key, rival, membership):
        self.disk, self.key, self.rival, self.membership = disk, key, rival, membership
        self.random, self.counted, self.written, self.fenced = random.Random(key), 0, {}, 0

    def run(self):
        for step in self.random.choices((self.count, self.write, self.fence), (10, 10, 1), k=self.ROUNDS):
            try:
                step(self.random.randrange(self.PLACES) * 4 * SECTOR)
            except REFUSED as error:
                if error.is_conflict:
                    with self.membership:
                        self.disk.register(self.key)
                elif not error.is_miscompare:
                    raise

    def count(self, place):
        before = patiently(self.disk.read, place, SECTOR)
        patiently(self.disk.compare_and_write, place, before, (int.from_bytes(before, "big") + 1).to_bytes(SECTOR, "big"))
        self.counted += 1

    def write(self, place):
        own, data = place + (1 + (self.key == B)) * SECTOR, self.random.randbytes(SECTOR)
        assert patiently(self.disk.read, own, SECTOR) == self.written.get(own, BLANK), "a write is lost, or a refused one was made"
        patiently(self.disk.write, own, data)
        self.written[own] = data

    def fence(self, _place):
        """The other one goes on trying, but doesn't register again before this is over."""
        with self.membership:
            self.disk.preempt(self.key, self.rival)
            seen = {self.disk.read(0, self.PLACES * 4 * SECTOR) for _ in range(10)}
            assert len(seen) == 1, "the disk has changed after the other host was fenced off"
            self.fenced += 1


def count_up(disk, times):
    """The values that it has put into the first sector, and how often another host was faster."""
    won, lost, seen = [], 0, BLANK
    while len(won) < times:
        value = int.from_bytes(seen, "big") + 1
        data = value.to_bytes(SECTOR, "big")
        try:
            patiently(disk.compare_and_write, 0, seen, data)
        except nvme.NvmeError as error:
            if not error.is_miscompare:
                raise
            lost, seen = lost + 1, patiently(disk.read, 0, SECTOR)
        else:
            won.append(value)
            seen = data
    return won, lost


class SharedDisks(Gateways):
    def setUp(self):
        self.start(2)
        self.volumes = 0

    def connect(self, protocol, gateway, key):
        """To the newest volume."""
        if protocol == "iscsi":
            return self.enterContext(iscsi.Initiator(gateway.endpoint(protocol), f"iqn.{TARGET}", self.lun, port=key))
        return self.enterContext(nvme.Host(gateway.endpoint(protocol), f"nqn.{TARGET}", self.lun + 1, key))

    def hosts(self, *protocols):
        """A and B, with a new volume."""
        self.volumes += 1
        target, = json.loads(self.node.cli("--json", "volume", "create", f"v{self.volumes}", "8MiB").stdout)["targets"]
        self.lun = target["lun"]
        return [self.connect(*host) for host in zip(protocols, self.gateways, (A, B))]

    def cluster(self, *protocols):
        a, b = self.hosts(*protocols)
        a.register(A)
        b.register(B)
        a.reserve(A)
        return a, b

    def assert_conflict(self, command, *arguments):
        with self.assertRaises(REFUSED) as caught:
            command(*arguments)
        self.assertTrue(caught.exception.is_conflict, caught.exception)

    def assert_all_report(self, *expected):
        for protocol, gateway in itertools.product(PROTOCOLS, (self.node, *self.gateways)):
            self.assertEqual(self.connect(protocol, gateway, 1).reservations(), expected)

    def start_again(self, gateway):
        gateway.start()
        self.wait_for("the gateway's return", lambda: self.state(gateway) == "serving", 60)

    def test_reservations_outlast_gateways_and_node(self):
        for protocol in PROTOCOLS:
            with self.subTest(protocol):
                a, b = self.hosts(protocol, protocol)
                a.register(A)
                a.reserve(A)
                self.assert_conflict(b.write, 0, STALE)
                self.assert_all_report(1, {A}, A)
                self.gateways[0].kill()
                b.register(B)
                b.preempt(B, A)
                self.start_again(self.gateways[0])
                self.assert_conflict(self.connect(protocol, self.gateways[0], A).write, 0, STALE)
                self.assert_all_report(3, {B}, B)
                for one in (self.node, *self.gateways):
                    one.kill()
                self.node.start()
                for gateway in self.gateways:
                    self.start_again(gateway)
                self.assert_all_report(3, {B}, B)
                self.assert_conflict(self.connect(protocol, self.gateways[0], A).write, 0, STALE)
                self.connect(protocol, self.gateways[1], B).write(0, BLANK)

    def test_data_that_comes_after_a_preempt_is_refused(self):
        for protocols in itertools.product(PROTOCOLS, repeat=2):
            with self.subTest(protocols):
                a, b = self.cluster(*protocols)
                send_data = a.begin_write(0, STALE)
                b.preempt(B, A)
                send_data()
                self.assert_conflict(a.answer)
                self.assertEqual(b.read(0, SECTOR), BLANK)

    def test_what_was_aborted_stays_so_when_its_host_registers_again(self):
        for protocols in itertools.product(PROTOCOLS, repeat=2):
            with self.subTest(protocols):
                a, b = self.cluster(*protocols)
                send_data = a.begin_write(0, STALE)
                b.preempt(B, A, abort=True)
                a.register(A)
                send_data()
                if protocols[0] == "nvmf":
                    self.assertRaisesRegex(nvme.NvmeError, "0x401b", a.answer)
                else:
                    self.assertIn(0x2F00, a.attentions)  # COMMANDS CLEARED BY ANOTHER INITIATOR, in place of an answer
                a.write(SECTOR, BLANK)
                self.assertEqual(b.read(0, SECTOR), BLANK)

    def test_a_reset_reaches_other_gateways(self):
        a, b = self.hosts("iscsi", "iscsi")
        a.reserve_6()
        send_data = a.begin_write(0, STALE)
        self.assert_conflict(b.read, 0, SECTOR)
        b.reset()
        send_data()
        a.write(SECTOR, BLANK)
        self.assertIn(0x2903, a.attentions)
        self.assertEqual(b.read(0, SECTOR), BLANK)

    def test_sixteen_hosts_count_to_ten_thousand(self):
        self.hosts()
        ways = itertools.cycle((self.node, *self.gateways))
        disks = [self.connect("nvmf", next(ways), key) for key in range(1, 17)]
        with concurrent.futures.ThreadPoolExecutor(len(disks)) as threads:
            won, lost = zip(*threads.map(count_up, disks, itertools.repeat(625)))
        self.assertEqual({int.from_bytes(disk.read(0, SECTOR), "big") for disk in disks}, {10_000})
        self.assertEqual(sorted(itertools.chain(*won)), list(range(1, 10_001)))
        # All but one lose their first try, even if they come one after the other.
        self.assertGreater(sum(lost), len(disks), "they haven't raced")
        print(f"{sum(lost)} miscompares")

    def test_two_hosts_write_count_and_fence_at_random(self):
        for protocols in itertools.combinations_with_replacement(PROTOCOLS, 2):
            with self.subTest(protocols), concurrent.futures.ThreadPoolExecutor() as threads:
                (a, b), membership = self.cluster(*protocols), threading.Lock()
                members = Member(a, A, B, membership), Member(b, B, A, membership)
                list(threads.map(Member.run, members))
                counters = [int.from_bytes(a.read(place * 4 * SECTOR, SECTOR), "big") for place in range(Member.PLACES)]
                self.assertEqual(sum(counters), sum(member.counted for member in members))
                self.assertTrue(all(member.counted for member in members) and any(member.fenced for member in members))
                for member in members:
                    self.assertEqual({at: b.read(at, SECTOR) for at in member.written}, member.written)


if __name__ == "__main__":
    suite.main()
