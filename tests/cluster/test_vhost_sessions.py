#!/usr/bin/env python3
"""The session of `cairn volume serve` through outages, a takeover, and the upgrade from an earlier format."""

import os
import pathlib
import re
import signal
import struct
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import release, suite, vhost  # noqa: E402
from cairntest.cluster import Cluster, Member, eventually  # noqa: E402

A, B, C = (letter * 4096 for letter in (b"a", b"b", b"c"))
# Longer than every timeout after which a gateway fails a request.
OUTAGE_SECONDS = 33


class VhostSessionTest(vhost.VhostMixin, suite.unittest.TestCase):
    def start_node(self, **more):
        first = Member(**more)
        self.cluster = Cluster(3, first=first)
        self.addCleanup(self.cluster.__exit__, None)
        self.members = self.cluster.nodes
        first.start().answer("volume", "create", "v", "64MiB")
        return first

    def assert_outlasts(self, disk, victims, data):
        for victim in victims:
            victim.kill()
        heads = [disk.hold_write(0, data), disk.submit(vhost.READ, 8 << 20, length=512)]
        time.sleep(OUTAGE_SECONDS)
        for victim in victims:
            victim.start()
        self.assertEqual([disk.wait(head)[0] for head in heads], [vhost.OK] * 2)
        self.assertEqual(disk.read(0, 4096), data)

    def assert_replaced_for_good(self, old, disk):
        old.process.send_signal(signal.SIGSTOP)
        try:
            new, other = self.serve("v")
            stale = disk.submit(vhost.WRITE, 0, A)
            other.write(0, C)
            new.stop()
        finally:
            old.process.send_signal(signal.SIGCONT)
        self.assertEqual(disk.wait(stale)[0], vhost.IO_ERROR)
        old.wait_for_log("all requests fail from now on")
        new.start()
        self.assertEqual(other.connect().read(0, 4096), C)
        return new, other

    def test_a_single_node_that_becomes_a_cluster(self):
        first = self.start_node()
        daemon, disk = self.assert_replaced_for_good(*self.serve("v"))
        self.assert_outlasts(disk, [first], A)
        self.cluster.start()
        self.assertEqual(disk.read(0, 4096), A)
        self.assert_refused(self.launch("v"), 5, "stop that one, or pass --read-only")
        self.assert_outlasts(disk, self.members[:2], B)
        self.cluster.wait_healthy()
        daemon, disk = self.assert_replaced_for_good(daemon, disk)
        self.assert_stops_in_an_outage(daemon, disk)

    def assert_stops_in_an_outage(self, daemon, disk):
        for member in self.members:
            member.pause()
        head = disk.hold_write(0, B)
        daemon.stop()
        for member in self.members:
            member.resume()
        daemon.start()
        self.assertEqual(disk.connect().wait(head)[0], vhost.OK)
        self.assertEqual(disk.read(0, 4096), B)

    def test_a_guest_is_refused_only_after_another_guest(self):
        self.start_node()
        daemon, disk = self.serve("v")
        disk.write(0, A)
        daemon.stop()
        os.unlink(daemon.path + ".lock")
        self.launch("v").wait_ready().stop()
        daemon.start()
        disk.connect().write(0, B)
        new, _ = self.assert_replaced_for_good(daemon, disk)
        for one in (new, daemon):
            one.stop()
        daemon.start()
        self.assertEqual(disk.connect().status(vhost.WRITE, 0, A), vhost.IO_ERROR)

    def replace_a_guest_and_recover_from(self, stale):
        self.cluster.start()
        self.cluster.wait_healthy()
        old, replaced = self.serve("v")
        replaced.write(0, A)
        old.stop()
        stale.stop()
        new, current = self.serve("v")
        current.write(0, B)
        for member in self.members[1:]:
            member.kill()
        stale.start()
        eventually(lambda: '"may_fence_guests": true' in stale.cli("--json", "cluster", "recover").stdout, "a plan", 60)
        eventually(lambda: "vhost guests may lose" in stale.cli("cluster", "recover").stdout, "the warning")
        eventually(lambda: "recently preempted" in stale.cli("cluster", "recover").stdout, "the warning about hosts")
        eventually(lambda: "Recovered" in stale.cli("cluster", "recover", "--yes").stdout, "the recovery", 60)
        return old, replaced, new, current

    def assert_a_recovery_refuses_all_guests(self, stale):
        old, replaced, new, current = self.replace_a_guest_and_recover_from(stale)
        self.assertEqual(current.status(vhost.WRITE, 0, C), vhost.IO_ERROR)
        new.stop()
        old.start()
        self.assertEqual(replaced.connect().status(vhost.WRITE, 0, A), vhost.IO_ERROR)
        old.stop()
        self.serve("v")[1].write(0, C)

    def test_all_earlier_guests_are_refused_after_a_recovery_from_a_stale_node(self):
        self.assert_a_recovery_refuses_all_guests(self.start_node())

    def test_daemons_of_both_releases_take_turns_on_a_node_of_the_previous_one(self):
        self.start_node(command=[release.cairnd()])
        daemon, disk = self.serve("v")
        current = daemon.command
        earlier = [release.cairnd(), "serve", "--json", *current[current.index("v"):]]
        for command in (earlier, current, earlier, current):
            daemon.stop()
            daemon.command = command
            daemon.start()
            disk.connect().write(0, A)

    def test_a_burst_of_requests_leaves_in_one_send(self):
        self.start_node(settings={"reactors": 2, "memory.arena": "192MiB"})
        daemon, disk = self.serve("v")
        disk.write(0, A * 32)

        def busiest_connection():
            """Its bytes and segments. On the loopback interface, a small send is one segment."""
            listing = suite.run([suite.need("ss"), "-tinpO"]).stdout
            found = re.findall(rf"pid={daemon.process.pid},.* bytes_sent:(\d+).* data_segs_out:(\d+)", listing)
            return max(tuple(map(int, one)) for one in found)

        def segments_of_burst(kind, **request):
            disk.ask(vhost.SET_ENABLE, bytes(8))
            heads = [disk.submit(kind, number * 4096, **request) for number in range(6)]
            before = busiest_connection()[1]
            disk.ask(vhost.SET_ENABLE, struct.pack("<II", 0, 1))
            self.assertEqual({disk.wait(head)[0] for head in heads}, {vhost.OK})
            return busiest_connection()[1] - before

        # A keepalive may fall into a burst.
        self.assertEqual(min(segments_of_burst(vhost.WRITE, data=B) for _ in range(5)), 1)
        self.assertEqual(min(segments_of_burst(vhost.READ, length=4096) for _ in range(5)), 1)

    def test_a_node_that_requires_tls(self):
        self.start_node(settings={"srpc.tls": "required", "srpc.keys": "required"})
        self.assert_stops_in_an_outage(*self.serve("v"))


if __name__ == "__main__":
    suite.main()
