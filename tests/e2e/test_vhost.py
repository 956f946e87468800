#!/usr/bin/env python3
"""`cairn volume serve` with a front end of our own, and with cairn-bench."""

import grp
import json
import os
import pathlib
import shlex
import signal
import socket
import struct
import subprocess
import sys
import unittest.mock
import xml.etree.ElementTree

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import cluster, node, nvme, suite, vhost, volume_suite  # noqa: E402
from cairntest.vhost import BUFFERS, INDIRECT, IO_ERROR, NEXT, OK, READ, UNSUPPORTED, WRITABLE, WRITE  # noqa: E402

MIB = 1 << 20
A, B = b"a" * 4096, b"b" * 4096


def sectors(offset, length, flags=0):
    return struct.pack("<QII", offset // 512, length // 512, flags)


class VhostTest(vhost.VhostMixin, volume_suite.VolumeTest):
    def setUp(self):
        self.members = [self.node]
        self.cairn("volume", "create", "v", "16MiB")

    def tearDown(self):
        self.doCleanups()
        super().tearDown()

    def test_requests(self):
        daemon, disk = self.serve("v")
        self.assertEqual(disk.geometry(), (16 * MIB, 512))
        data = bytearray(os.urandom(5 * MIB))
        head = disk.hold_write(512, data)
        disk.share_memory()
        self.assertEqual(disk.wait(head)[0], OK)
        self.assertEqual(disk.status(vhost.DISCARD, data=sectors(1024, 8192) + sectors(MIB, MIB)), OK)
        self.assertEqual(disk.status(vhost.ZEROES, data=sectors(3 * MIB, 512) + sectors(4 * MIB, 4096, 1)), OK)
        for offset, length in ((1024, 8192), (MIB, MIB), (3 * MIB, 512), (4 * MIB, 4096)):
            data[offset - 512:offset - 512 + length] = bytes(length)
        for status, request in ((IO_ERROR, (WRITE, 16 * MIB - 512, A)), (IO_ERROR, (WRITE, 1 << 64, A)),
                                (IO_ERROR, (WRITE, 512, b"odd")), (IO_ERROR, (READ, 0, A)), (UNSUPPORTED, (99,)),
                                (UNSUPPORTED, (vhost.DISCARD, 0, sectors(0, MIB, 1))),
                                (IO_ERROR, (vhost.DISCARD, 0, sectors(0, MIB) + sectors(16 * MIB, 512)))):
            self.assertEqual(disk.status(*request), status, request[:2])
        self.assertTrue(disk.read(512, len(data)) == data)
        self.assertEqual(disk.wait(disk.submit(vhost.GET_ID, length=20)), (OK, daemon.ready["serial"].encode()))
        self.assertIn(f"by vhost-user at {daemon.path}", self.cairn("volume", "show", "v"))
        self.assertTrue(all(one["nvmf"] for one in self.json("gateway", "list")["gateways"]))

    def test_a_request_is_acknowledged_without_the_negotiation(self):
        _, disk = self.serve("v")
        disk.send(vhost.SET_PROTOCOL, bytes(8))
        disk.share_memory()
        disk.write(0, A)
        self.assertEqual(disk.read(0, len(A)), A)

    def test_snapshot_resize_rename_and_removal(self):
        self.cairn("volume", "create", "big", "8MiB", "--block", "4k", "--no-target")
        daemon, disk = self.serve("big")
        self.assertEqual(disk.geometry(), (8 * MIB, 4096))
        self.assertEqual(disk.status(WRITE, 512, A), IO_ERROR)
        disk.write(0, A)
        self.cairn("snapshot", "create", "big@one")
        disk.write(0, B)
        self.cairn("volume", "create", "clone", "--from", "big@one")
        for name, content in (("clone", A), ("clone", A), ("big", B)):
            _, reader = self.serve(name, "--read-only")
            self.assertTrue(reader.features & vhost.READ_ONLY)
            self.assertEqual(reader.status(WRITE, 0, bytes(4096)), IO_ERROR)
            self.assertEqual(reader.status(vhost.DISCARD, data=sectors(0, 4096)), IO_ERROR)
            self.assertEqual(reader.read(0, 4096), content)
        self.cairn("snapshot", "rollback", "--yes", "big@one")
        self.assertEqual(disk.read(0, 4096), A)
        self.cairn("volume", "resize", "big", "32MiB")
        self.assertTrue(vhost.is_readable(disk.channel))
        self.assertEqual(disk.channel.recv(100), struct.pack("<III", 2, 1, 0))
        self.assertEqual(disk.geometry(), (32 * MIB, 4096))
        self.cairn("volume", "rename", "big", "bigger")
        disk.write(31 * MIB, A)
        self.cairn("volume", "remove", "--yes", "bigger", "--snapshots")
        self.assertEqual(disk.status(READ, length=4096), IO_ERROR)
        daemon.wait_for_log("all requests fail from now on")

    def test_limits_and_reservations(self):
        _, disk = self.serve("v")
        self.cairn("volume", "limit", "v", "--iops", "50")
        for head in [disk.submit(WRITE, 0, A) for _ in range(20)]:
            self.assertEqual(disk.wait(head)[0], OK)
        self.assertGreater(self.json("volume", "show", "v")["activity"]["limit_waits"], 0)
        with nvme.Host(self.node.endpoint("nvmf"), "nqn.2026-12.io.cairn:default", 1, 1) as host:
            self.assertEqual(host.read(0, 4096), A)
            host.register(7)
            host.reserve(7)
            host.write(0, B)
            self.assertEqual(disk.status(WRITE, 0, A), IO_ERROR)
            self.assertEqual(disk.read(0, 4096), B)

    def test_a_successor_completes_what_was_in_flight(self):
        daemon, disk = self.serve("v")
        self.node.process.send_signal(signal.SIGSTOP)
        try:
            self.node.wait_until_stopped()
            heads = [disk.hold_write(0, A), disk.hold_write(4096, B)]
            daemon.kill()
        finally:
            self.node.process.send_signal(signal.SIGCONT)
        heads.append(disk.submit(WRITE, 8192, A))
        self.cairn("volume", "create", "other", "16MiB")
        wrong = self.launch("other", path=daemon.path).wait_ready()
        disk.connect()
        wrong.wait_for_log("using another volume")
        wrong.stop()
        self.assertFalse(os.path.exists(daemon.path))
        daemon.start()
        disk.connect()
        self.assertEqual([disk.wait(head)[0] for head in heads], [OK] * 3)
        self.assertEqual(disk.read(0, 3 * 4096), A + B + A)

    def test_a_front_end_waits_while_another_has_not_started_the_disk(self):
        daemon = self.launch("v").wait_ready()
        with socket.socket(socket.AF_UNIX) as first, socket.socket(socket.AF_UNIX) as second:
            first.connect(daemon.path)
            second.connect(daemon.path)
            second.sendall(struct.pack("<III", vhost.GET_FEATURES, 1, 0))
            self.assertFalse(vhost.is_readable(second, 0.3))
            first.close()
            self.assertTrue(vhost.is_readable(second) and second.recv(100))

    def test_the_running_guest_comes_first_after_a_restart(self):
        daemon, disk = self.serve("v")
        disk.write(0, A)
        daemon.stop()
        daemon.start()
        with socket.socket(socket.AF_UNIX) as other:
            # The daemon sees the process that has called connect().
            script = "import socket, sys; socket.socket(fileno=0).connect(sys.argv[1])"
            subprocess.run([sys.executable, "-S", "-c", script, daemon.path], stdin=other, check=True)
            disk.connect()
            disk.write(0, B)
            self.assertTrue(vhost.is_readable(other))
            self.assertEqual(other.recv(1), b"")

    def test_second_daemon_and_second_front_end(self):
        first, disk = self.serve("v")
        self.assertRaises(ConnectionError, self.attach, first)
        self.assert_refused(self.launch("v", path=first.path), 5, "another daemon serves")
        second = self.launch("v")
        second.wait_for_log(f"served for writing by the daemon at {first.path}")
        disk.write(0, A)
        first.stop()
        second.wait_for_log("to return")
        self.assertEqual(self.attach(second.wait_ready()).read(0, 4096), A)

    def test_a_replaced_guest_fails_also_after_a_reset(self):
        daemon, old = self.serve("v")
        old.write(0, A)
        daemon.stop()
        stale = old.submit(WRITE, 0, A)
        new = self.attach(daemon.start())
        new.write(0, B)
        daemon.stop()
        daemon.start()
        self.assertEqual(old.connect().wait(stale)[0], IO_ERROR)
        self.assertEqual(old.status(vhost.DISCARD, data=sectors(0, 4096)), IO_ERROR)
        self.assertEqual(old.status(READ, length=512), IO_ERROR)
        daemon.wait_for_log("another guest has used the volume")
        self.assertEqual(new.connect().read(0, 4096), B)
        new.disconnect()
        old.connect().reset()
        self.assertEqual(old.status(WRITE, 0, A), IO_ERROR)
        daemon.stop()
        for guest in (old, new):
            guest.clear()  # a reset that no daemon sees
        daemon.start()
        self.assertEqual(old.connect().status(WRITE, 0, A), IO_ERROR)
        old.geometry()
        old.reset()
        self.assertEqual(old.status(WRITE, 0, A), IO_ERROR)
        self.assertEqual(new.connect().read(0, 4096), B)
        new.disconnect()
        old.clear()
        old.connect(plugs_in=True).write(0, A)

    def test_a_guest_can_not_be_saved_by_default(self):
        reader = self.launch("v", "--no-migration", "--read-only", migration=False).wait_ready()
        self.assertFalse(self.attach(reader).features & vhost.LOG_ALL)
        disk = self.attach(self.launch("v", migration=False).wait_ready())
        self.assertFalse(disk.features & vhost.LOG_ALL)
        disk.write(0, A)

    def test_a_guest_migrates_and_comes_back(self):
        first, source = self.serve("v")
        second = self.launch("v", "--incoming").wait_ready()
        for daemon, data in ((second, A), (first, B)):
            self.assertTrue(source.features & vhost.LOG_ALL)
            source.start_log()
            source.write(0, data)
            self.assertEqual(source.dirty_pages() - {vhost.USED // vhost.PAGE}, {BUFFERS // vhost.PAGE + 1})
            source.stop()
            copy = self.copy_of(source, daemon).connect(plugs_in=True)
            self.assertEqual(copy.read(0, 4096), data)
            self.assertNotIn("to return", daemon.log())
            self.assertEqual(source.start().status(WRITE, 0, A), IO_ERROR)
            source.disconnect()
            source = copy

    def test_a_daemon_on_standby_follows_the_size(self):
        daemon = self.launch("v", "--incoming").wait_ready()
        disk = self.attach(daemon, starts=False)  # A QEMU that awaits its guest has not started the disk.
        self.cairn("volume", "resize", "v", "32MiB")
        cluster.eventually(lambda: disk.geometry() == (32 * MIB, 512), "the new size", vhost.SECONDS)
        self.cairn("volume", "rename", "v", "w")
        self.cairn("volume", "resize", "w", "64MiB")
        cluster.eventually(lambda: disk.geometry() == (64 * MIB, 512), "the size after a rename", vhost.SECONDS)
        self.assertNotIn("now has the volume", daemon.log())

    def test_a_malformed_descriptor_stops_the_device_until_a_reset(self):
        daemon, disk = self.serve("v")
        _, neighbour = self.serve("v", "--read-only")
        header, status = (BUFFERS, 16, NEXT, 1), (BUFFERS, 1, WRITABLE, 0)
        chains = [[(BUFFERS, 16, NEXT, 0)], [(BUFFERS, 16, NEXT, 128)], [(BUFFERS, 16, 0, 0)], [status],
                  [(vhost.MEMORY - 8, 16, NEXT, 1), status], [((1 << 64) - 8, 16, NEXT, 1), status],
                  [(BUFFERS, 1, WRITABLE | NEXT, 1), (BUFFERS, 16, 0, 0)],
                  [(0, 16, INDIRECT, 0)], [(16, 0, INDIRECT, 0)], [(16, 33, INDIRECT, 0), header, status]]
        for chain, offer in [(one, (0,)) for one in chains] + [([header, status], one) for one in ((999,), (0, 500))]:
            with self.subTest(chain=chain, offer=offer):
                disk.memory[:16 * len(chain)] = vhost.descriptors(*chain)
                disk.offer(*offer)
                self.assertTrue(vhost.is_readable(disk.error))
                os.eventfd_read(disk.error)
                neighbour.read(0, 512)
                disk.reset()
                disk.write(0, A)
        self.assertIn("until the guest resets it: a descriptor chain loops", daemon.log())

    def test_a_malformed_message_ends_the_connection(self):
        _, disk = self.serve("v")
        beyond_file = struct.pack("<IIQQQQ", 1, 0, 0, vhost.MEMORY, 0, 4096)
        for message in ((999,), (vhost.GET_FEATURES, b"", (), 2), (vhost.SET_FEATURES, bytes(4000)),
                        (vhost.SET_FEATURES, b"x"), (vhost.SET_FEATURES, struct.pack("<Q", 1 << 34)),
                        (vhost.SET_NUM, struct.pack("<II", 256, 8)), (vhost.SET_KICK, bytes(8)),
                        (vhost.SET_KICK, bytes(8), [disk.file]), (vhost.GET_FEATURES, b"", [disk.file] * 9),
                        (vhost.SET_MEM_TABLE, beyond_file), (vhost.SET_MEM_TABLE, beyond_file, [disk.file]),
                        (vhost.GET_CONFIG, struct.pack("<III", 0xffffffff, 2, 0)),
                        (vhost.SET_LOG_BASE, bytes(16)), (vhost.SET_LOG_BASE, bytes(16), [disk.file]),
                        (vhost.SET_INFLIGHT, *disk.inflight)):
            with self.subTest(message=str(message)[:80]):
                disk.send(*message)
                self.assertTrue(disk.is_disconnected())
                disk.connect().write(0, A)

    def test_shrunk_memory_writes_no_zeroes(self):
        daemon, disk = self.serve("v")
        disk.write(0, A * 512)
        for size in (vhost.BORDER + 4096, 0):
            disk.ask(vhost.SET_ENABLE, struct.pack("<II", 0, 0))
            disk.submit(WRITE, 0, B * 512)
            os.ftruncate(disk.file, size)
            if size:
                disk.send(vhost.SET_ENABLE, struct.pack("<II", 0, 1))
            self.assertTrue(disk.is_disconnected())
            disk = self.attach(daemon)
            self.assertTrue(disk.read(0, 2 * MIB) == A * 512)
        self.assertIn("was truncated", daemon.log())

    def test_printed_lines_and_socket_mode(self):
        path = f"{self.folder()}/a,b 'c' $d&<é>\""
        daemon = self.launch("v", path=path, as_json=False)
        self.assertTrue(vhost.is_readable(daemon.process.stdout))
        text = os.read(daemon.process.stdout.fileno(), 65536).decode()
        self.assertEqual(os.stat(path).st_mode & 0o777, 0o600)
        self.assertEqual(xml.etree.ElementTree.fromstring(text[text.index("<disk"):]).find("source").get("path"), path)
        words = shlex.split(next(line for line in text.splitlines() if "-chardev" in line).rstrip("\\"))
        self.assertEqual(words[1].partition("path=")[2], path.replace(",", ",,"))
        shared = self.launch("v", "--read-only", "--group", grp.getgrgid(os.getgid()).gr_name).wait_ready()
        self.assertEqual(os.stat(shared.path).st_mode & 0o777, 0o660)

    def test_the_options_suit_the_version_of_qemu(self):
        qemu = pathlib.Path(self.folder()) / f"qemu-system-{os.uname().machine}"
        qemu.touch(0o755)
        self.enterContext(unittest.mock.patch.dict(os.environ, PATH=f"{qemu.parent}:{os.environ['PATH']}"))
        for version, options, expected in (("9.1.3", [], ",reconnect=1,"), ("10.2.0", [], ",reconnect-ms=1000,"),
                                           ("7.2.0", ["--qemu-version", "11.0"], ",reconnect-ms=1000,")):
            qemu.write_text(f"#!/bin/sh\necho 'QEMU emulator version {version} (Debian)'\n")
            self.assertIn(expected, self.launch("v", "--read-only", *options).wait_ready().ready["qemu_arguments"][1])
        self.assert_refused(self.launch("v", "--qemu-version", "new"), 2, "such as 10.2")

    def test_bad_arguments(self):
        folder = pathlib.Path(self.folder())
        (folder / "file").touch()
        with socket.create_server(str(folder / "taken"), family=socket.AF_UNIX):
            for name, code, text in (("file", 5, "not a socket"), ("taken", 5, "another program listens"),
                                     ("no/s", 1, "writable directory"), ("s" * 108, 2, "107 bytes"),
                                     ("\n", 2, "printable")):
                self.assert_refused(self.launch("v", path=folder / name), code, text)
        self.assert_refused(self.launch("v@one"), 4, "--from VOLUME@SNAPSHOT")
        self.assert_refused(self.launch("v", "--group", "no such group"), 2, "there is no group")
        self.assertIn("no volume 'w'", self.cairn("volume", "serve", "w", "--socket", folder / "s", "--key-file",
                                                  self.node.data / "cluster_key", code=4))

    def test_bench(self):
        daemon = self.launch("v").wait_ready()
        bench = [node.bin_folder() / "cairn-bench", "vhost", daemon.path, "--seconds", "0.05", "--json"]
        for options in (["--queues", "3"], ["--sleep", "--size", "1MiB", "--depth", "1,24"]):
            runs = json.loads(suite.run([*bench, "--op", "write,read", "--overwrite", *options]).stdout)["runs"]
            self.assertEqual([run["operations"] >= run["depth"] for run in runs], [True] * 4)
        self.assertIn("raise --queues", suite.run([*bench, "--depth", "300"], check=False).stdout)
        self.attach(daemon)
        self.assertIn("one front end at a time", suite.run(bench, check=False).stdout)


if __name__ == "__main__":
    suite.main()
