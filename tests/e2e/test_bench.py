#!/usr/bin/env python3
"""cairn-bench against a node, and against targets that are none."""

import contextlib
import json
import pathlib
import socket
import struct
import sys
import threading

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import node as nodes  # noqa: E402
from cairntest import nvme, srpc  # noqa: E402

MIB = 1 << 20
IC_RESP = struct.pack("<BBBBI4xI", 1, 0, 128, 0, 128, MIB).ljust(128, b"\0")


class OfSeveralReactors(srpc.ProgramTest):
    program = "cairn-bench"

    def test_with_a_queue_for_each_nothing_crosses_threads(self):
        node = nodes.Node(device_size="4GiB", settings={"reactors": 4}).start()
        self.addCleanup(node.close)
        # Of more stripes than one answer tells of.
        self.assertEqual(node.cli("volume", "create", "vol1", "40GiB").returncode, 0)

        def own_and_other(*arguments):
            before = node.metrics()
            done = self.run_program("nvme", node.endpoint("nvmf"), "--seconds", "0.1", "--queues", "4", "--depth", "32", *arguments)
            self.assertEqual(done.returncode, 0, done.stderr)
            after = node.metrics()
            return [after[name] > before[name] for name in ("client_own_chunks_total", "client_other_chunks_total")]

        self.assertTrue(own_and_other()[1])
        # By chance four queues would reach four reactors once in ten times.
        for _ in range(4):
            self.assertEqual(own_and_other("--near"), [True, False])
        self.assertEqual(own_and_other("--near", "--op", "write", "--overwrite", "--span", "128MiB"), [True, False])


class OfANode(srpc.ProgramTest):
    program = "cairn-bench"

    @classmethod
    def setUpClass(cls):
        cls.node = nodes.Node(device_size="1GiB").start()
        cls.addClassCleanup(cls.node.close)
        made = cls.node.cli("volume", "create", "vol1", "64MiB")
        assert made.returncode == 0, made.stderr

    def bench(self, *arguments):
        return self.run_program("nvme", self.node.endpoint("nvmf"), "--seconds", "0.1", *arguments)

    def test_what_it_measures_has_happened(self):
        before = self.node.metrics(command="write")["nvmf_commands_total"]
        done = self.bench("--op", "write,read", "--overwrite", "--size", "8KiB", "--depth", "1,8", "--json")
        self.assertEqual(done.returncode, 0, done.stderr)
        said = json.loads(done.stdout)
        self.assertEqual((said["volume_bytes"], said["block_bytes"]), (64 * MIB, 512))
        self.assertEqual([(r["operation"], r["depth"]) for r in said["runs"]], [("write", 1), ("write", 8), ("read", 1), ("read", 8)])
        writes = sum(r["operations"] for r in said["runs"] if r["operation"] == "write")
        self.assertGreater(writes, 0)
        self.assertEqual(self.node.metrics(command="write")["nvmf_commands_total"] - before, writes)

    def test_writes_whose_data_the_target_asks_for(self):
        """More than it takes in one PDU."""
        before = self.node.metrics()["nvmf_bytes_written_total"]
        done = self.bench("--op", "write", "--overwrite", "--size", "4MiB", "--depth", "2", "--json")
        self.assertEqual(done.returncode, 0, done.stderr)
        written = json.loads(done.stdout)["runs"][0]["operations"] * 4 * MIB
        self.assertEqual(self.node.metrics()["nvmf_bytes_written_total"] - before, written)

    def test_one_pass_with_a_stride(self):
        def pages(host):
            return [host.read(offset, 4096) for offset in (0, 4096, 63 * MIB)]
        with nvme.Host(self.node.endpoint("nvmf"), "nqn.2026-12.io.cairn:default", 1, 1) as host:
            before = pages(host)
            done = self.bench("--op", "write", "--overwrite", "--depth", "8", "--stride", "3MiB", "--one-pass",
                              "--seed", "77", "--json")
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertEqual([old != new for old, new in zip(before, pages(host))], [True, False, True])
        self.assertEqual(json.loads(done.stdout)["runs"][0]["operations"], 22)
        self.assert_fails(self.bench("--stride", "6KiB"), 2, "multiple of --size")

    def test_beside_a_local_disk(self):
        disk = self.node.folder / "disk"
        disk.write_bytes(b"\x11" * (4 * MIB))
        done = self.bench("--against-local", str(disk), "--depth", "1")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertRegex(done.stdout, rf"the target adds -?[\d.]+ us to reads of 4KiB over {disk}")
        self.assertEqual(disk.read_bytes(), b"\x11" * (4 * MIB))
        done = self.bench("--against-local", str(disk), "--depth", "1", "--op", "write", "--overwrite")
        self.assertRegex(done.stdout, rf"the target adds -?[\d.]+ us to writes of 4KiB over {disk}")

    def test_nothing_is_overwritten_by_accident(self):
        self.assert_fails(self.bench("--op", "write"), 2, "--overwrite")

    def test_errors_say_what_to_do(self):
        self.assert_fails(self.bench("--nqn", "nqn.none"), 3, "no such subsystem", "--nqn")
        self.assert_fails(self.bench("--host-nqn", ""), 3, "rejects the host NQN", "--host-nqn")
        self.assert_fails(self.bench("--namespace", "7"), 3, "--namespace")
        self.assert_fails(self.bench("--size", "700"), 1, "multiple of the block size (512)")
        address, holder = srpc.unused_address()
        with holder:
            self.assert_fails(self.run_program("nvme", address), 3, "refused")

    def test_the_limits_of_the_target_are_named_before_anything_is_measured(self):
        for arguments, said in ((("--depth", "1,128"), ("at most 127", "--queues 2")),
                                (("--depth", "255", "--queues", "2"), ("at most 127", "--queues 3")),
                                (("--depth", "128", "--queues", "2", "--near"), ("at most 127", "without --near")),
                                (("--size", "8MiB"), ("at most 4MiB", "--size 4MiB"))):
            with self.subTest(arguments=arguments):
                done = self.bench(*arguments)
                self.assert_fails(done, 1, *said)
                self.assertEqual(done.stdout, "")
        for arguments in (("--depth", "127"), ("--depth", "254", "--queues", "2")):
            done = self.bench(*arguments)
            self.assertEqual(done.returncode, 0, done.stderr)

    def test_help(self):
        self.assert_help_teaches("nvme", "replication", "nfs")


class OfNoTarget(srpc.ProgramTest):
    program = "cairn-bench"

    def test_what_makes_no_sense_is_refused(self):
        for name, answer, expected in (
            ("HTTP", b"HTTP/1.1 400 Bad Request\r\n\r\n" + bytes(100), "unexpected PDU"),
            ("a length of 4 GiB", struct.pack("<BBBBI", 1, 0, 128, 0, 0xFFFFFFFF) + bytes(120), "unexpected PDU"),
            ("a length of 0", struct.pack("<BBBBI", 1, 0, 128, 0, 0) + bytes(120), "unexpected PDU"),
            ("data that nobody asked for", IC_RESP + struct.pack("<BBBBI", 7, 4, 24, 24, 8000) + bytes(8000), "unexpected PDU"),
            ("no room for data", IC_RESP[:12] + bytes(116), "maximum data PDU size"),
            ("half a PDU", IC_RESP[:64], "closed"),
        ):
            with self.subTest(name), socket.create_server(("127.0.0.1", 0)) as server:
                def serve(server=server, answer=answer):
                    connection, _ = server.accept()
                    with connection, contextlib.suppress(ConnectionResetError):
                        connection.sendall(answer)
                        connection.shutdown(socket.SHUT_WR)
                        while connection.recv(4096):
                            pass
                thread = threading.Thread(target=serve)
                thread.start()
                self.assert_fails(self.run_program("nvme", "127.0.0.1:%d" % server.getsockname()[1]), 3, expected)
                thread.join()


if __name__ == "__main__":
    srpc.main()
