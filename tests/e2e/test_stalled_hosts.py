#!/usr/bin/env python3
"""Hosts that send no write data or read no replies ask for more than the node's memory, and stop nobody else.

No time is measured. The stalled requests complete at the end, so no timeout has made room for the others."""

import concurrent.futures
import contextlib
import os
import pathlib
import socket
import struct
import sys
import threading

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import files, iscsi, nfs, nvme, suite, tenants  # noqa: E402

MIB = 1 << 20
WRITERS, READERS, READS = 40, 8, 16
PIECE = 256 << 10
DATA = os.urandom(MIB)


def shrink_window(connection):
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 128 << 10)


@contextlib.contextmanager
def kept_alive(initiators):
    """The target expires the writes of an initiator that is silent for 7 s, because it may have failed over."""
    done = threading.Event()

    def send_nops():
        while not done.wait(1):
            for initiator in initiators:
                initiator.send_nop()

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        sender = pool.submit(send_nops)
        try:
            yield
        finally:
            done.set()
        sender.result()


class StalledHosts(files.FileTest):
    settings = {"reactors": 1, "memory.arena": "48MiB"}

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        tenants.answer(cls.node, "volume", "create", "v", "64MiB")

    def setUp(self):
        super().setUp()
        self.file = self.nfs.create(self.root, "file")
        for at in range(0, READS * MIB, MIB):
            self.nfs.write(self.file, at, DATA)
        self.disk = self.nvme(200)
        self.disk.write(0, DATA)

    def nvme(self, number):
        return self.enterContext(nvme.Host(self.node.endpoint("nvmf"), "nqn.2026-12.io.cairn:default", 1, number + 1))

    def iscsi(self, number):
        initiator = iscsi.Initiator(self.node.endpoint("iscsi"), "iqn.2026-12.io.cairn:default", 0, port=number + 1)
        self.enterContext(initiator).read(0, iscsi.BLOCK)  # takes the unit attention
        return initiator

    def check_that_others_are_served(self):
        data, initiator, client = os.urandom(MIB), self.iscsi(200), self.connect()
        self.disk.write(60 * MIB, data)
        initiator.write(60 * MIB, data[:iscsi.PORTION])
        client.write(self.file, 60 * MIB, data)
        self.node.s3().put(self.bucket, "key", data)
        for found in (self.disk.read(60 * MIB, MIB), initiator.read(60 * MIB, MIB), client.read(self.file, 60 * MIB)):
            self.assertTrue(found == data)

    def check_block_writers(self, hosts, data):
        senders = [host.begin_write(MIB + number * len(data), data) for number, host in enumerate(hosts)]
        self.check_that_others_are_served()
        for number, host in enumerate(hosts):
            senders[number]()
            host.answer()
            self.assertTrue(host.read(MIB + number * len(data), len(data)) == data)

    def test_nvme_writers(self):
        self.check_block_writers([self.nvme(number) for number in range(WRITERS)], DATA)

    def test_iscsi_writers(self):
        initiators = [self.iscsi(number) for number in range(4 * WRITERS)]
        with kept_alive(initiators):
            self.check_block_writers(initiators, DATA[:PIECE])

    def begin_nfs_write(self, client, fragments):
        call = client.message(nfs.WRITE, client.write_arguments(self.file, 20 * MIB, DATA))
        client.socket.sendall(nfs.words(1000 if fragments else 1 << 31 | len(call)) + call[:1000])
        return (nfs.words(1 << 31 | len(call) - 1000) if fragments else b"") + call[1000:]

    def test_nfs_writers(self):
        clients = [self.connect() for _ in range(WRITERS)]
        for client in clients:
            client.getattr(self.file)
        rests = [self.begin_nfs_write(client, number % 2) for number, client in enumerate(clients)]
        for number in range(70):  # No export has admitted these, so they may be closed.
            self.begin_nfs_write(self.connect(), number % 2)
        self.check_that_others_are_served()
        for client, rest in zip(clients, rests):
            client.socket.sendall(rest)
            client.result()
        self.assertTrue(self.nfs.read(self.file, 20 * MIB) == DATA)

    def test_readers(self):
        hosts = [(self.nvme(number), self.iscsi(number), self.connect()) for number in range(READERS)]
        for host, initiator, client in hosts:
            for connection in (host.io.socket, initiator.socket, client.socket):
                shrink_window(connection)
            for at in range(0, READS * MIB, MIB):
                host.io.post(nvme.READ, 1, nvme.blocks(0, MIB), later=MIB)
                initiator._post(struct.pack(">BxQIxx", 0x88, 0, MIB // iscsi.BLOCK), 0x40, MIB)
                client.send(client.message(nfs.READ, nfs.opaque(self.file) + nfs.hyper(at) + nfs.words(MIB)))
        self.check_that_others_are_served()
        for host, initiator, client in hosts:
            for _ in range(READS):
                self.assertTrue(host.answer() == initiator.answer() == client.result().data[-MIB:] == DATA)


if __name__ == "__main__":
    suite.main()
