"""An NVMe/TCP host that is just enough to share a disk with others, one command at a time. Its methods are those of iscsi.Initiator.

    with Host(node.endpoint("nvmf"), "nqn.2026-12.io.cairn:default", namespace=1, number=1) as disk:
        disk.write(4096, bytes(512))
"""

import collections
import contextlib
import socket
import struct

BLOCK, IN_CAPSULE = 512, 16384
CAPSULE, RESPONSE, H2C_DATA, C2H_DATA, R2T = 4, 5, 6, 7, 9
FLUSH, WRITE, READ, COMPARE, REGISTER, REPORT, ACQUIRE, FABRICS = 0x00, 0x01, 0x02, 0x05, 0x0D, 0x0E, 0x11, 0x7F
GET_LOG, IDENTIFY, SET_FEATURES, EVENT_REQUEST = 0x02, 0x06, 0x09, 0x0C
WRITE_EXCLUSIVE_REGISTRANTS = 3
ANA_LOG, OPTIMIZED, NON_OPTIMIZED, INACCESSIBLE = 0x0C, 1, 2, 3
DISCOVERY, DISCOVERY_LOG = "nqn.2014-08.org.nvmexpress.discovery", 0x70

DiscoveryEntry = collections.namedtuple("DiscoveryEntry", "transport family subtype port_id controller flags service nqn address")


class NvmeError(Exception):
    def __init__(self, field):
        super().__init__(f"status {field >> 1:#x}")
        self.status = field >> 1 & 0x7FF
        self.is_conflict, self.is_miscompare = self.status == 0x83, self.status == 0x285
        self.is_passing = field >> 15 == 0  # without "do not retry"


class Queue:
    def __init__(self, endpoint, timeout=60):
        host, _, port = endpoint.rpartition(":")
        self.socket = socket.create_connection((host.strip("[]"), int(port)), timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input, self.command_id = self.socket.makefile("rb"), 0
        self.send(0, bytes(120))
        self.receive()

    def close(self):
        self.input.close()
        self.socket.close()

    def send(self, kind, header, data=b"", flags=0):
        length = 8 + len(header)
        self.socket.sendall(struct.pack("<4BI", kind, flags, length, length if data else 0, length + len(data)) + header + data)

    def receive(self):
        """The PDU's type, the rest of its header, and its data."""
        kind, _, header, _, length = struct.unpack("<4BI", self.input.read(8))
        return kind, self.input.read(header - 8), self.input.read(length - header)

    def post(self, opcode, namespace, words, data=b"", later=0, fuse=0):
        """`words`: from CDW10 on. `later`: bytes that don't go with the capsule, in either direction."""
        self.command_id = (self.command_id + 1) % 0xFFFF
        self.send(CAPSULE, struct.pack("<BBHI24xI3xB24s", opcode, 0x40 | fuse, self.command_id, namespace, len(data) or later,
                                       0x01 if data else 0x5A, words), data)

    def answer(self):
        """What was read, or else the completion's result."""
        got = b""
        while (pdu := self.receive())[0] == C2H_DATA:
            got += pdu[2]
        assert pdu[0] == RESPONSE, pdu
        result, status = struct.unpack("<Q6xH", pdu[1])
        if status >> 1:
            raise NvmeError(status)
        return got or result

    def call(self, *command, **more):
        self.post(*command, **more)
        return self.answer()

    def connect(self, subsystem, number, queue_id=0, controller=0xFFFF):
        """The controller's number. An admin queue also enables it."""
        names = struct.pack("<16sH238x256s512s", bytes([number]), controller, subsystem.encode(), host_nqn(number).encode())
        controller = self.call(FABRICS, 1, struct.pack("<2xHH", queue_id, 31), names) & 0xFFFF
        if queue_id == 0:
            self.call(FABRICS, 0, struct.pack("<4xIQ", 0x14, 0x460001))  # Property Set
        return controller


def host_nqn(number):
    return f"nqn.2026-12.io.cairn.tests:{number}"


def discover(endpoint, number):
    """The log's generation and entries, read one by one, and anew if it has changed meanwhile."""
    def read(index):
        return admin.call(GET_LOG, 0, struct.pack("<BxH4xQ", DISCOVERY_LOG, 255, 1024 * index), later=1024)

    def entry(data):
        *numbers, service, nqn, address = struct.unpack_from("<3BxHH2xH20x32s192x256s256s", data)
        return DiscoveryEntry(*numbers, service.decode().rstrip(" "), nqn.decode().rstrip("\0"), address.decode().rstrip(" "))

    with contextlib.closing(Queue(endpoint)) as admin:
        admin.connect(DISCOVERY, number)
        while True:
            header = read(0)
            generation, count = struct.unpack_from("<QQ", header)
            try:
                entries = [entry(read(1 + index)) for index in range(count)]
            except NvmeError:
                if read(0) == header:
                    raise
                continue  # it has become shorter
            if read(0) == header:
                return generation, entries


def blocks(offset, length, fua=False):
    return struct.pack("<QHH", offset // BLOCK, length // BLOCK - 1, fua << 14)


class Host:
    def __init__(self, endpoint, subsystem, namespace, number, timeout=60):
        """`number`: those with the same one are the same host."""
        self.namespace, self.admin, self.io = namespace, Queue(endpoint, timeout), Queue(endpoint, timeout)
        self.io.connect(subsystem, number, 1, self.admin.connect(subsystem, number))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.io.close()
        self.admin.close()

    def read(self, offset, length):
        return self.io.call(READ, self.namespace, blocks(offset, length), later=length)

    def write(self, offset, data, fua=False):
        if len(data) <= IN_CAPSULE:
            self.io.post(WRITE, self.namespace, blocks(offset, len(data), fua), data)
        else:
            self.begin_write(offset, data, fua)()
        self.answer()

    def flush(self):
        self.io.call(FLUSH, self.namespace, b"")

    def begin_write(self, offset, data, fua=False):
        self.io.post(WRITE, self.namespace, blocks(offset, len(data), fua), later=len(data))
        kind, asked, _ = self.io.receive()
        if kind == RESPONSE:
            raise NvmeError(struct.unpack("<14xH", asked)[0])
        assert kind == R2T, kind
        return lambda: self.io.send(H2C_DATA, asked, data, flags=4)

    def answer(self):
        return self.io.answer()

    def compare_and_write(self, offset, expected, data):
        self.io.post(COMPARE, self.namespace, blocks(offset, len(data)), expected, fuse=1)
        self.io.post(WRITE, self.namespace, blocks(offset, len(data)), data, fuse=2)
        try:
            self.answer()
        except NvmeError:
            self.io.receive()  # the second fails with the first
            raise
        self.answer()

    def register(self, key):
        self.io.call(REGISTER, self.namespace, struct.pack("<I", 3 << 30), struct.pack("<QQ", 0, key))

    def reserve(self, key):
        self._acquire(0, key, 0)

    def preempt(self, key, victim, abort=False):
        self._acquire(2 if abort else 1, key, victim)

    def reservations(self):
        report = self.io.call(REPORT, self.namespace, struct.pack("<II", 255, 1), later=1024)
        generation, count = struct.unpack_from("<IxH", report)
        entries = [struct.unpack_from("<2xB5xQ", report, 64 * (number + 1)) for number in range(count)]
        return generation, {key for _, key in entries}, next((key for holds, key in entries if holds), None)

    def ana_log(self):
        """Its count of changes, {group: state} and {namespace: group}."""
        page = self.admin.call(GET_LOG, 0, struct.pack("<BxH", ANA_LOG, 1023), later=4096)
        changes, count = struct.unpack_from("<QH", page)
        states, groups, at = {}, {}, 16
        for _ in range(count):
            group, namespaces, state = struct.unpack_from("<II8xB", page, at)
            states[group] = state
            groups.update(dict.fromkeys(struct.unpack_from(f"<{namespaces}I", page, at + 32), group))
            at += 32 + 4 * namespaces
        return changes, states, groups

    def _acquire(self, action, key, victim):
        self.io.call(ACQUIRE, self.namespace, bytes([action, WRITE_EXCLUSIVE_REGISTRANTS]), struct.pack("<QQ", key, victim))
