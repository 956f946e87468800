#!/usr/bin/env python3
"""Live migration between two daemons, with a front end that sends QEMU's messages in QEMU's order."""

import pathlib
import signal
import socket
import struct
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import nvme, suite, vhost  # noqa: E402
from cairntest.cluster import Member, eventually  # noqa: E402
from cairntest.vhost import IO_ERROR, OK, PAGE, READ, WRITE  # noqa: E402

A, B = b"a" * PAGE, b"b" * PAGE


class VhostMigrationTest(vhost.VhostMixin, suite.unittest.TestCase):
    def setUp(self):
        self.members = [self.enterContext(Member())]
        self.members[0].answer("volume", "create", "v", "16MiB")
        self.first, self.source = self.serve("v")
        self.source.write(0, A)
        self.second = self.launch("v", "--incoming").wait_ready()

    def test_the_log_has_all_that_the_daemon_wrote(self):
        node, source = self.members[0], self.source
        node.pause()
        try:
            head = source.submit(READ, 0, length=2 * vhost.BORDER)  # in both regions, and begun before the log
            self.assertEqual(source.status(vhost.FLUSH), OK)
            source.start_log()
        finally:
            node.resume()
        source.stop()
        start, end = source.pending[head]
        self.assertEqual(source.dirty_pages(), {vhost.USED // PAGE, *range(start // PAGE, end // PAGE + 1)})
        self.assertEqual(self.copy_of(source, self.second).connect(plugs_in=True).wait(head)[1][:PAGE], A)

    def test_all_pages_are_dirty_after_a_restart_of_the_daemon(self):
        self.source.start_log()
        self.first.kill()
        self.first.start()
        self.source.connect().write(0, B)
        self.assertEqual(len(self.source.dirty_pages()), vhost.MEMORY // PAGE)

    def test_a_stop_completes_requests_that_were_never_kicked(self):
        source = self.source
        head = source.submit(WRITE, 0, B, kicks=False)
        self.assertEqual(source.stop(), 2)
        self.assertEqual(source.wait(head)[0], OK)

    @staticmethod
    def stop_with_a_full_ring(source):
        for head in range(vhost.QUEUE_SIZE):
            header = source.place(struct.pack("<IIQ16x", vhost.FLUSH, 0, 0))
            table = source.place(vhost.descriptors((header, 16, vhost.NEXT, 1), (header + 16, 1, vhost.WRITABLE, 0)))
            source.memory[16 * head:16 * head + 16] = vhost.descriptors((table, 32, vhost.INDIRECT, 0))
            source.offer(head)
        source.stop()

    def test_equal_boots_with_full_rings_can_be_told_apart(self):
        rings = set()
        for _ in range(4):  # Two are equal once in 32,767 times.
            self.source.disconnect()
            self.source = self.attach(self.first)
            self.stop_with_a_full_ring(self.source)
            end = vhost.USED + 4 + 8 * vhost.QUEUE_SIZE
            rings.add(self.source.memory[end:end + 2])
        self.assertGreater(len(rings), 1)

    def test_a_stop_overwrites_no_unread_completion(self):
        source = self.source
        self.stop_with_a_full_ring(source)
        entries = struct.iter_unpack("<II", source.memory[vhost.USED + 4:vhost.USED + 4 + 8 * vhost.QUEUE_SIZE])
        self.assertEqual(sorted(entries), [(head, 1) for head in range(vhost.QUEUE_SIZE)])
        # Each stop of such a ring still outdates the earlier copies.
        outdated = self.copy_of(source, self.launch("v", "--incoming").wait_ready())
        source.start().stop()
        self.assertNotEqual(*(guest.memory[vhost.USED:vhost.USED + 6 + 8 * vhost.QUEUE_SIZE]
                              for guest in (source, outdated)))
        self.copy_of(source, self.second).connect(plugs_in=True)
        self.second.wait_for_log("now has the volume")

    def test_daemons_restart_around_the_handover(self):
        self.source.stop()
        copy = self.copy_of(self.source, self.second)
        self.first.stop()
        self.first.start()
        self.source.connect()  # QEMU starts the queues although its guest is paused.
        copy.connect()
        for data in (B, A):  # before and after the copy has its ticket
            self.second.kill()
            self.second.start()
            copy.connect().write(0, data)
        self.assertEqual(self.source.status(WRITE, 0, B), IO_ERROR)

    def test_a_guest_migrates_to_a_replaced_daemon(self):
        self.first.process.send_signal(signal.SIGSTOP)
        try:
            new = self.attach(self.second)
            new.write(0, B)
        finally:
            self.first.process.send_signal(signal.SIGCONT)
        self.first.wait_for_log("all requests fail from now on")
        self.assertEqual(self.source.status(WRITE, 0, A), IO_ERROR)
        self.source.disconnect()
        new.stop()
        copy = self.copy_of(new, self.first).connect(plugs_in=True)
        copy.write(PAGE, B)
        copy.disconnect()
        self.assertEqual(self.source.connect().status(WRITE, 0, A), IO_ERROR)
        self.assertEqual(new.start().status(WRITE, 0, A), IO_ERROR)
        self.assertEqual(copy.connect().read(0, 2 * PAGE), B + B)

    def test_a_guest_migrates_before_its_first_read_or_write(self):
        earlier = self.source
        for here, there, asks_for_id in (self.first, self.second, True), (self.second, self.first, False):
            if not asks_for_id:
                earlier.stop()  # It leaves an offer behind.
            earlier.disconnect()
            idle = self.attach(here)
            if asks_for_id:
                self.assertEqual(idle.status(vhost.GET_ID, length=20), OK)
            idle.stop()
            copy = self.copy_of(idle, there).connect(plugs_in=True)
            copy.write(0, B)
            self.assertEqual(idle.start().status(WRITE, 0, A), IO_ERROR)
            idle.disconnect()
            self.assertEqual(earlier.connect().status(WRITE, 0, A), IO_ERROR)
            earlier.disconnect()
            self.assertEqual(copy.read(0, PAGE), B)
            earlier = copy

    def test_an_idle_guest_resumes_before_its_offer_is_stored(self):
        self.source.disconnect()
        idle = self.attach(self.first)
        self.members[0].pause()
        try:
            idle.stop()
            idle.start()
        finally:
            self.members[0].resume()
        self.assertEqual(idle.read(0, PAGE), A)

    def test_an_outdated_copy_is_refused_by_any_daemon(self):
        self.source.stop()
        copies = [self.copy_of(self.source, daemon) for daemon in (self.second, self.first)]
        copies[0].connect()  # It is paused, and has only reconnected.
        self.source.start().write(0, B)
        self.source.stop()
        self.source.disconnect()
        copies[1].connect(plugs_in=True)
        for copy, head in [(copy, copy.submit(WRITE, 0, A)) for copy in copies]:
            self.assertEqual(copy.wait(head)[0], IO_ERROR)
        self.second.wait_for_log("was not handed over")
        self.assertEqual(self.source.connect().read(0, PAGE), B)

    def test_a_saved_guest_is_restored_only_once(self):
        attempts = []  # They wait for their refusals together.
        for how in ("loadvm", "while-disconnected", "interrupted-start", "new-process"):
            self.members[0].answer("volume", "create", how, "1MiB")
            daemon, guest = self.serve(how)
            for data in (B, A):
                guest.write(0, data)
            guest.stop()
            saved = guest.save()
            guest.load(saved).start().write(0, B)
            guest.stop()
            guest.load(saved)
            if how == "interrupted-start":
                guest.get_inflight_log()
            if how == "new-process":
                guest.disconnect()
                guest = self.copy_of(guest, daemon).connect(plugs_in=True)
            elif how == "loadvm":
                guest.start()
            else:
                daemon.stop()
                daemon.start()
                guest.connect()
            attempts.append((how, daemon, guest, guest.submit(WRITE, 0, A)))
        for how, daemon, guest, head in attempts:
            with self.subTest(how):
                self.assertEqual(guest.wait(head)[0], IO_ERROR)
                daemon.wait_for_log("outdated snapshot")
                guest.reset()
                self.assertEqual(guest.status(WRITE, 0, A), IO_ERROR)
                guest.disconnect()
                self.assertEqual(self.attach(daemon).read(0, PAGE), B)

    def test_an_outdated_copy_with_idle_rings_is_refused(self):
        attempts = []  # They wait for their refusals together.
        for how in ("replaced", "saved-without-daemon", "restart-in-reset", "interrupted-start"):
            self.members[0].answer("volume", "create", how, "1MiB")
            daemon, guest = self.serve(how)
            guest.write(0, A)
            if how == "replaced":
                guest.disconnect()
                other = self.attach(daemon)
                other.write(0, B)
                other.disconnect()
                guest.connect()
            if how == "restart-in-reset":
                self.restart_during_reset(daemon, guest)
            else:
                guest.reset()
            if how != "saved-without-daemon":
                guest.stop()
            guest.disconnect()
            saved = guest.save()
            if how == "replaced":
                guest = self.copy_of(guest, daemon)
            else:
                guest.connect().write(0, B)
                guest.stop()
                guest.load(saved)
            if how == "interrupted-start":
                guest.get_inflight_log()
            attempts.append((how, guest, guest.connect(plugs_in=how == "replaced").submit(WRITE, 0, A)))
        for how, guest, head in attempts:
            self.assertEqual(guest.wait(head)[0], IO_ERROR, how)

    def restart_during_reset(self, daemon, guest):
        guest.stop()
        guest.clear()
        daemon.stop()
        daemon.start()
        guest.connect()

    def test_an_idle_guest_migrates_after_a_restart_during_its_reset(self):
        self.restart_during_reset(self.first, self.source)
        self.source.stop()
        self.copy_of(self.source, self.second).connect(plugs_in=True).write(0, B)

    def test_a_guest_migrates_while_no_driver_has_its_disk(self):
        self.source.stop()  # The firmware resets the disk.
        copy = self.attach(self.second, starts=False)
        self.source.disconnect()
        self.first.wait_for_log("may take the volume")
        copy.start().write(0, B)
        self.assertEqual(self.source.connect().status(WRITE, 0, A), IO_ERROR)
        self.source.disconnect()
        back = self.attach(self.first, starts=False)
        copy.disconnect()
        with socket.socket(socket.AF_UNIX) as before_firmware:
            before_firmware.connect(self.second.path)
        self.assertEqual(back.start().read(0, PAGE), B)

    def test_a_guest_that_arrives_after_the_source_has_left_is_refused(self):
        self.source.stop()
        self.source.disconnect()
        self.first.wait_for_log("may take the volume")
        woken = self.attach(self.second)  # It was saved while suspended, so its rings are fresh.
        self.assertEqual(woken.status(WRITE, 0, B), IO_ERROR)
        self.assertEqual(self.copy_of(self.source, self.first).connect(plugs_in=True).read(0, PAGE), A)

    def stop_source(self):
        self.source.stop()
        self.first.wait_for_log("is offered")

    def write_as_host(self, data):
        node = self.members[0]
        with nvme.Host(node.endpoint("nvmf"), "nqn.2026-12.io.cairn:default", 1, 1) as host:
            host.write(0, data)
        eventually(lambda: "a host has changed volume" in node.log(), "the offer is voided")

    def test_a_saved_guest_is_refused_after_a_host_has_written(self):
        self.stop_source()
        self.source.disconnect()
        self.write_as_host(B)
        copies = [self.copy_of(self.source, daemon).connect(plugs_in=True) for daemon in (self.first, self.second)]
        for copy, head in [(copy, copy.submit(WRITE, 0, A)) for copy in copies]:
            self.assertEqual(copy.wait(head)[0], IO_ERROR)
            copy.disconnect()
        self.assertEqual(self.attach(self.first).read(0, PAGE), B)

    def test_a_host_writes_while_the_copy_waits_for_the_volume(self):
        self.stop_source()
        self.first.process.send_signal(signal.SIGSTOP)
        try:
            copy = self.copy_of(self.source, self.second).connect(plugs_in=True)
            self.second.wait_for_log("asking for the volume")
            self.write_as_host(B)
        finally:
            self.first.process.send_signal(signal.SIGCONT)
        self.assertEqual(copy.read(0, PAGE), B)
        self.assertEqual(self.source.start().status(WRITE, 0, A), IO_ERROR)

    def test_a_guest_without_a_driver_migrates_after_a_host_has_written(self):
        self.stop_source()
        self.write_as_host(B)
        copy = self.attach(self.second, starts=False)
        self.source.disconnect()
        self.assertEqual(copy.start().read(0, PAGE), B)

    def test_a_reconnected_guest_replaces_its_voided_offer(self):
        self.stop_source()
        outdated = self.copy_of(self.source, self.launch("v", "--incoming").wait_ready())
        self.first.stop()
        self.write_as_host(B)
        self.first.start()
        self.source.connect().stop()
        self.assertEqual(outdated.connect(plugs_in=True).status(WRITE, 0, A), IO_ERROR)
        self.assertEqual(self.copy_of(self.source, self.second).connect(plugs_in=True).read(0, PAGE), B)
        self.assertEqual(self.source.start().status(WRITE, 0, A), IO_ERROR)

    def test_an_idle_copy_takes_the_volume_after_its_daemon_has_restarted(self):
        copy = self.attach(self.second, starts=False)
        self.second.stop()
        self.second.start()
        copy.connect(starts=False)
        time.sleep(3)  # Memory is being copied.
        self.stop_source()
        copy.load(self.source.save()).start()
        self.second.wait_for_log("now has the volume")
        with nvme.Host(self.members[0].endpoint("nvmf"), "nqn.2026-12.io.cairn:default", 1, 1) as host:
            host.write(0, B)
        self.assertEqual(copy.read(0, PAGE), B)
        self.assertEqual(self.source.start().status(WRITE, 0, A), IO_ERROR)

    def test_a_stop_does_not_wait_for_the_rate_limit(self):
        node, source = self.members[0], self.source
        node.answer("volume", "limit", "v", "--bandwidth", "1MiB/s")
        heads = []
        for _ in range(24):  # They take 6 minutes at that rate, and the front end gives up after 2.
            source.free = vhost.BUFFERS  # They share one buffer.
            heads.append(source.submit(READ, 0, length=15 << 20))
        self.assertEqual(source.stop(), 25)
        self.assertEqual(source.words[vhost.USED // 2 + 1], 25)
        self.assertEqual(source.memory[source.pending[heads[-1]][1]], OK)

    def test_drained_requests_are_charged_to_the_rate_limit(self):
        node, source = self.members[0], self.source
        node.answer("volume", "limit", "v", "--bandwidth", "1MiB/s")
        for length in [1 << 20] * 2 + [15 << 20] * 24:
            source.free = vhost.BUFFERS
            source.submit(READ, 0, length=length)
        source.reset()
        head = source.submit(READ, 0, length=PAGE)
        time.sleep(5)  # of the 6 minutes that are owed
        self.assertEqual(source.words[vhost.USED // 2 + 1], 0)
        node.answer("volume", "limit", "v", "--none")
        self.assertEqual(source.wait(head), (OK, A))

    def test_a_gateway_that_stops_reports_its_last_writes(self):
        gateway = self.enterContext(self.members[0].second_path())
        with nvme.Host(gateway.endpoint("nvmf"), "nqn.2026-12.io.cairn:default", 1, 1) as host:
            host.write(PAGE, B)
            self.stop_source()
            host.write(0, B)
        gateway.stop()
        self.assertIn("a host has changed volume", gateway.log())

    def test_a_paused_guest_goes_on_after_a_host_has_written(self):
        self.stop_source()
        self.write_as_host(B)
        self.assertEqual(self.source.start().read(0, PAGE), B)

    def test_a_saved_guest_is_restored_if_no_host_has_written(self):
        guest = self.source
        for daemon in self.first, self.second:
            guest.stop()
            guest.disconnect()
            guest = self.copy_of(guest, daemon).connect(plugs_in=True)
            self.assertEqual(guest.read(0, PAGE), A)

    def test_a_paused_guest_migrates_twice(self):
        self.stop_source()
        paused = self.copy_of(self.source, self.second).connect(plugs_in=True, starts=False)
        self.source.disconnect()
        self.first.wait_for_log("may take the volume")
        copy = self.copy_of(paused, self.launch("v", "--incoming").wait_ready()).connect(plugs_in=True, starts=False)
        paused.disconnect()
        self.assertEqual(copy.start().read(0, PAGE), A)

    def test_a_restarted_daemon_follows_a_rename(self):
        for change in ("rename", "v", "old"), ("create", "v", "16MiB"):
            self.members[0].answer("volume", *change)
            self.first.stop()
            self.assertEqual(self.first.start().ready["name"], "old")
            self.assertEqual(self.source.connect().read(0, PAGE), A)
        self.first.stop()
        pathlib.Path(self.first.path + ".lock").unlink()
        self.assertEqual(self.first.start().ready["name"], "v")

    def test_a_new_guest_gets_the_volume_only_when_the_other_daemon_ends(self):
        self.source.stop()
        new = self.attach(self.second)
        head = new.submit(READ, 0, length=PAGE)
        self.source.start().write(0, B)
        self.first.stop()
        self.assertEqual(new.wait(head), (OK, B))


if __name__ == "__main__":
    suite.main()
