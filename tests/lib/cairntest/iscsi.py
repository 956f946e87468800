"""An iSCSI initiator that is just enough to use a disk and to share it, one command at a time: so a test knows of each write whether it
was answered, and how.

    with Initiator(node.endpoint("iscsi"), "iqn.2026-12.io.cairn:default", lun=0) as disk:
        disk.write(4096, bytes(512))
"""

import socket
import struct
import threading

BLOCK = 512
PORTION = 65536  # one command's data, which goes with it
MOST_UNMAPPED = 256 << 30  # by one command: the block limits page says so

LOGIN, COMMAND, MANAGE, DATA_OUT = 0x43, 0x01, 0x42, 0x05
NOP_OUT = 0x40
LOGIN_RESPONSE, RESPONSE, DATA_IN, NOP_IN, MANAGED, R2T = 0x23, 0x21, 0x25, 0x20, 0x22, 0x31
ASYNC_MESSAGE, REQUESTS_LOGOUT = 0x32, 1
UNIT_ATTENTION = 6
NAA, RELATIVE_PORT, PORT_GROUP = 3, 4, 5  # kinds of designators
WRITE_EXCLUSIVE_REGISTRANTS = 5


class ScsiError(Exception):
    """The target's own words: sense key, and additional code and qualifier as one number."""

    def __init__(self, status, sense):
        self.status = status
        self.key = sense[4] & 15 if len(sense) > 4 else 0
        self.code = struct.unpack(">H", sense[14:16])[0] if len(sense) >= 16 else 0
        self.is_conflict, self.is_miscompare = status == 0x18, self.key == 0xe
        super().__init__(f"status {status:#x}, sense key {self.key:#x}, code {self.code:#06x}")

    @property
    def is_full(self):
        return (self.key, self.code) == (7, 0x2707)  # DATA PROTECT, SPACE ALLOCATION FAILED WRITE PROTECT

    @property
    def is_passing(self):
        """The same may succeed later: BUSY, TASK SET FULL, NOT READY, ABORTED COMMAND."""
        return self.status in (0x08, 0x28) or self.key in (2, 0xb)


class Initiator:
    def __init__(self, endpoint, target, lun, name="iqn.2026-12.io.cairn.tests:host", port=1, timeout=60,
                 exp_stat_sn=0):
        """`port`: sessions with the same name and port take each other's place.
        `exp_stat_sn`: that of the session that it resumes."""
        host, _, number = endpoint.rpartition(":")
        self.lun, self.tag, self.cmd_sn, self.stat_sn = lun, 0, 1, exp_stat_sn
        self.asked_to_log_out = False
        self._send_lock = threading.Lock()
        self.attentions = []  # the codes of all that it was told
        self.socket = socket.create_connection((host.strip("[]"), int(number)), timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        try:
            self._login(name, target, port)
        except BaseException:
            self.socket.close()
            raise

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.socket.close()

    def read(self, offset, length):
        got = self._command(struct.pack(">BxQIxx", 0x88, offset // BLOCK, length // BLOCK), 0x40, length)
        if len(got) != length:
            raise ConnectionError(f"{len(got)} of {length} bytes")
        return got

    def write(self, offset, data):
        assert len(data) <= PORTION
        self._command(struct.pack(">BxQIxx", 0x8A, offset // BLOCK, len(data) // BLOCK), 0x20, len(data), data)

    def discard(self, offset, length):
        """UNMAP, as much with each command as the target takes."""
        while length > 0:
            part = min(length, MOST_UNMAPPED)
            ranges = struct.pack(">QI4x", offset // BLOCK, part // BLOCK)
            self._command(struct.pack(">B6xHB", 0x42, 8 + len(ranges), 0), 0x20, 8 + len(ranges),
                          struct.pack(">HH4x", 6 + len(ranges), len(ranges)) + ranges)
            offset, length = offset + part, length - part

    def first_extent(self, offset):
        """GET LBA STATUS: how many bytes from there on are alike, and whether they hold data."""
        got = self._command(struct.pack(">BBQIxx", 0x9E, 0x12, offset // BLOCK, 24), 0x40, 24)
        blocks, status = struct.unpack_from(">IB", got, 16)
        return blocks * BLOCK, status == 0

    def begin_write(self, offset, data):
        """Returns when the target has asked for the data: a function that sends it. Then see answer()."""
        self._post(struct.pack(">BxQIxx", 0x8A, offset // BLOCK, len(data) // BLOCK), 0x20, len(data))
        asked, _ = self._receive()
        assert asked[0] == R2T, asked.hex()
        return lambda: self._send(struct.pack(">BB2xI16s24x", DATA_OUT, 0x80, len(data), asked[8:24]), data)

    def send_nop(self):
        """A NOP-Out that asks for no response. Any thread may send it."""
        self._send(struct.pack(">BB14xiiII16x", NOP_OUT, 0x80, -1, -1, self.cmd_sn, self.stat_sn + 1), b"")

    def compare_and_write(self, offset, expected, data):
        self._command(struct.pack(">BxQIxx", 0x89, offset // BLOCK, len(data) // BLOCK), 0x20, 2 * len(data), expected + data)

    def copy_to(self, other, length, offset=0):
        """A part of the disk to the same place of another initiator's, by EXTENDED COPY."""
        units = b"".join(struct.pack(">B3x20s4xI", 0xE4, one.designator(), BLOCK) for one in (self, other))
        segment = struct.pack(">BxHHH2xHQQ", 2, 24, 0, 1, length // BLOCK, offset // BLOCK, offset // BLOCK)
        whole = struct.pack(">2xH4xI4x", len(units), len(segment)) + units + segment
        self._command(struct.pack(">B9xI", 0x83, len(whole)), 0x20, len(whole), whole)

    def inquiry(self):
        return self._command(struct.pack(">B2xH", 0x12, 36), 0x40, 36)

    def designator(self, kind=NAA):
        """The first of its kind in the disk's device identification page, with its header."""
        rest = self._command(struct.pack(">BBBH", 0x12, 1, 0x83, 1024), 0x40, 1024)[4:]
        while rest[1] & 15 != kind:
            rest = rest[4 + rest[3]:]
        return rest[:4 + rest[3]]

    def register(self, key):
        """To be kept through a loss of power."""
        self._reserve_out(6, 0, key, 1)

    def register_on_all_ports(self, key):
        self._reserve_out(6, 0, key, 4)

    def reserve(self, key):
        """Only those write who are registered."""
        self._reserve_out(1, key, 0)

    def preempt(self, key, victim, abort=False):
        self._reserve_out(5 if abort else 4, key, victim)

    def reservations(self):
        """The generation, all keys, and that of the holder."""
        keys, held = (self._command(struct.pack(">BB5xH", 0x5E, action, 1024), 0x40, 1024) for action in (0, 1))
        return int.from_bytes(keys[:4], "big"), {key for key, in struct.iter_unpack(">Q", keys[8:])}, int.from_bytes(held[8:16], "big") or None

    def reserve_6(self):
        self._command(b"\x16", 0, 0)

    def reset(self):
        """Of the logical unit."""
        self.tag += 1
        self._send(struct.pack(">BB6xH6xIiI20x", MANAGE, 0x85, self.lun, self.tag, -1, self.cmd_sn), b"")
        header, _ = self._receive()
        assert (header[0], header[2]) == (MANAGED, 0), header.hex()

    def _reserve_out(self, action, key, other_key, flags=0):
        self._command(struct.pack(">BBB2xI", 0x5F, action, WRITE_EXCLUSIVE_REGISTRANTS, 24), 0x20, 24, struct.pack(">QQ4xB3x", key, other_key, flags))

    def _login(self, name, target, port):
        keys = {"InitiatorName": name, "TargetName": target, "SessionType": "Normal", "AuthMethod": "None", "InitialR2T": "Yes",
                "ImmediateData": "Yes", "FirstBurstLength": PORTION, "MaxRecvDataSegmentLength": 1 << 20, "HeaderDigest": "None",
                "DataDigest": "None", "ErrorRecoveryLevel": 0}
        text = b"".join(f"{key}={value}\0".encode() for key, value in keys.items())
        # From operational negotiation to the full-feature phase in one step.
        isid = struct.pack(">BHBH", 0x80, 0, 0, port)
        self._send(struct.pack(">BBBBI6sHIHHII16x", LOGIN, 0x87, 0, 0, len(text), isid, 0, 0, 0, 0, self.cmd_sn, self.stat_sn), text)
        header, text = self._receive()
        if header[0] != LOGIN_RESPONSE or header[36] != 0 or header[1] & 0x83 != 0x83:
            raise ConnectionError(f"login refused: status {header[36]:#x} {header[37]:#x}, {text}")

    def _command(self, *call):
        """Unit attentions are news about the disk, once; nothing was done."""
        while True:
            try:
                return self._try(*call)
            except ScsiError as error:
                if error.key != UNIT_ATTENTION:
                    raise
                self.attentions.append(error.code)

    def _try(self, cdb, direction, length, data=b""):
        self._post(cdb, direction, length, data)
        return self.answer()

    def _post(self, cdb, direction, length, data=b""):
        if self.asked_to_log_out:
            raise ConnectionError("the target has asked for a logout")
        self.tag += 1
        self._send(struct.pack(">BB2xI2sHIIIII16s", COMMAND, 0x81 | direction, len(data), struct.pack(">H", self.lun), 0, 0, self.tag, length,
                               self.cmd_sn, self.stat_sn + 1, cdb), data)
        self.cmd_sn += 1

    def answer(self):
        """To the last command: what it has read."""
        got = bytearray()
        while True:
            header, data = self._receive()
            if header[0] == NOP_IN:
                pong = struct.pack(">BB6x16sII16x", NOP_OUT, 0x80, header[8:24], self.cmd_sn, self.stat_sn + 1)
                self._send(pong, b"")
                continue
            # The command still runs. To repeat it on another path now could put it behind a later write.
            if (header[0], header[36]) == (ASYNC_MESSAGE, REQUESTS_LOGOUT):
                self.asked_to_log_out = True
                continue
            assert header[0] != RESPONSE or header[16:20] == struct.pack(">I", self.tag), "an answer to an earlier command"
            if header[0] == DATA_IN:
                got += data
                if header[1] & 1 == 0:
                    continue
            elif header[0] != RESPONSE:
                raise ConnectionError(f"not an answer: {header.hex()}")
            if header[3] != 0:
                raise ScsiError(header[3], data)
            return bytes(got)

    def _send(self, header, data):
        assert len(header) == 48, len(header)
        with self._send_lock:
            self.socket.sendall(header + data + bytes(-len(data) % 4))

    def _receive(self):
        header = self._exactly(48)
        length = int.from_bytes(header[5:8], "big")
        data = self._exactly(length + -length % 4)[:length]
        if header[0] != NOP_IN or header[16:20] != b"\xff" * 4:
            self.stat_sn = int.from_bytes(header[24:28], "big")
        return header, data

    def _exactly(self, length):
        data = bytearray()
        while len(data) < length:
            piece = self.socket.recv(length - len(data))
            if not piece:
                raise ConnectionError("closed by the target")
            data += piece
        return bytes(data)
