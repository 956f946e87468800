"""`cairn volume serve`, and a vhost-user front end with a virtio-blk driver, which can also break the rules."""

import json
import mmap
import os
import select
import socket
import struct
import subprocess
import tempfile

from cairntest import node as nodes
from cairntest.cluster import eventually

SECONDS = 120
GET_FEATURES, SET_FEATURES, SET_MEM_TABLE, SET_LOG_BASE = 1, 2, 5, 6
SET_NUM, SET_ADDR, SET_BASE, GET_BASE, SET_KICK, SET_CALL, SET_ERR = range(8, 15)
GET_PROTOCOL, SET_PROTOCOL, SET_ENABLE, SET_CHANNEL, GET_CONFIG, GET_INFLIGHT, SET_INFLIGHT = 15, 16, 18, 21, 24, 31, 32
PAGE = 4096
READ_ONLY, LOG_ALL, EVENT_INDEX = 1 << 5, 1 << 26, 1 << 29
NEXT, WRITABLE, INDIRECT = 1, 2, 4
READ, WRITE, FLUSH, GET_ID, DISCARD, ZEROES = 0, 1, 4, 8, 11, 13
OK, IO_ERROR, UNSUPPORTED = range(3)
# The guest's memory: two adjacent regions, which the front end has at USER.
QUEUE_SIZE, AVAILABLE, USED, BUFFERS, BORDER, MEMORY, USER = 128, 0x1000, 0x2000, 0x4000, 1 << 20, 64 << 20, 1 << 40


class Daemon:
    def __init__(self, members, volume, path, *options, as_json=True, key_file=None, migration=True):
        self.path, self.process, self.ready = str(path), None, None
        self.errors = tempfile.TemporaryFile("a+")
        self.command = [nodes.bin_folder() / "cairn", *(["--json"] if as_json else []), "volume", "serve",
                        *(["--migration"] if migration else []), volume,
                        "--socket", path, "--key-file", key_file or members[0].data / "cluster_key", *options]
        for member in members:
            self.command += ["--node", member.endpoint("srpc")]

    def launch(self):
        self.process = subprocess.Popen(self.command, stdout=subprocess.PIPE, stderr=self.errors, text=True)
        return self

    def wait_ready(self):
        line = is_readable(self.process.stdout) and self.process.stdout.readline()
        assert line, self.log()
        self.ready = json.loads(line)
        return self

    def start(self):
        return self.launch().wait_ready()

    def log(self):
        return os.pread(self.errors.fileno(), 1 << 20, 0).decode()

    def wait_for_log(self, text):
        eventually(lambda: text in self.log(), f"the daemon logs '{text}'")

    def kill(self):
        self.process.kill()
        self.process.communicate()

    def stop(self):
        """The rest of its output."""
        self.process.terminate()
        output, _ = self.process.communicate(timeout=SECONDS)
        assert self.process.returncode == 0, self.log()
        return output

    def close(self):
        try:
            if not self.process.stdout.closed:
                self.stop()
        finally:
            self.process.kill()
            self.errors.close()


def is_readable(what, seconds=SECONDS):
    return bool(select.select([what], [], [], seconds)[0])


def descriptors(*entries):
    """Of (address, length, flags, next)."""
    return b"".join(struct.pack("<QIHH", *entry) for entry in entries)


class FrontEnd:
    """One queue. Like QEMU, it keeps the memory and the in-flight log when it connects again."""

    def __init__(self, path):
        self.path, self.socket, self.channel, self.inflight = path, None, None, None
        self.log = None
        self.file = os.memfd_create("guest")
        os.ftruncate(self.file, MEMORY)
        self.memory = mmap.mmap(self.file, MEMORY)
        self.words = memoryview(self.memory).cast("H")  # An index must be stored in one piece.
        self.kick, self.call, self.error = (os.eventfd(0, os.EFD_NONBLOCK) for _ in range(3))
        self.clear()

    def clear(self):
        self.memory[:BUFFERS] = bytes(BUFFERS)
        self.pending, self.done, self.seen, self.free = {}, {}, 0, BUFFERS
        if self.inflight:
            os.close(self.inflight[1][0])
        self.inflight = None

    def disconnect(self):
        for one in filter(None, (self.socket, self.channel)):
            one.close()

    def close(self):
        self.disconnect()
        for fd in filter(None, (self.file, self.kick, self.call, self.error, self.log)):
            os.close(fd)

    def send(self, request, payload=b"", fds=(), flags=1):
        socket.send_fds(self.socket, [struct.pack("<III", request, flags, len(payload)) + payload], fds)

    def ask(self, request, payload=b"", fds=()):
        """The reply's payload and descriptors."""
        self.send(request, payload, fds, flags=9)
        reply, received, _, _ = socket.recv_fds(self.socket, 1024, 1)
        if not reply:
            raise ConnectionResetError
        assert struct.unpack_from("<III", reply) == (request, 5, len(reply) - 12), reply
        return reply[12:], received

    def is_disconnected(self):
        try:
            return self.socket.recv(1) == b""
        except ConnectionResetError:
            return True

    def connect(self, plugs_in=False, starts=True):
        self.disconnect()
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.settimeout(SECONDS)
        self.socket.connect(self.path)
        self.features, = struct.unpack("<Q", self.ask(GET_FEATURES)[0])
        self.send(SET_PROTOCOL, self.ask(GET_PROTOCOL)[0])
        self.channel, theirs = socket.socketpair()
        with theirs:
            self.ask(SET_CHANNEL, fds=[theirs.fileno()])
        if plugs_in:
            self.geometry()
        return self.start() if starts else self

    def share_memory(self):
        regions = [struct.pack("<QQQQ", at, end - at, USER + at, at) for at, end in ((0, BORDER), (BORDER, MEMORY))]
        self.ask(SET_MEM_TABLE, struct.pack("<II", 2, 0) + b"".join(regions), [self.file] * 2)

    def start(self):
        self.send_features()
        self.get_inflight_log()
        self.ask(SET_INFLIGHT, *self.inflight)
        self.share_memory()
        self.ask(SET_NUM, struct.pack("<II", 0, QUEUE_SIZE))
        self.ask(SET_BASE, struct.pack("<II", 0, self.words[USED // 2 + 1]))
        self.send_addresses()
        for request, fd in ((SET_ERR, self.error), (SET_CALL, self.call), (SET_KICK, self.kick)):
            self.ask(request, bytes(8), [fd])
        if self.log:
            self.send_log()
        self.ask(SET_ENABLE, struct.pack("<II", 0, 1))
        return self

    def get_inflight_log(self):
        self.inflight = self.inflight or self.ask(GET_INFLIGHT, struct.pack("<QQHHI", 0, 0, 1, QUEUE_SIZE, 0))

    def save(self):
        """The state of a stopped guest."""
        return self.memory[:self.free], dict(self.pending), self.seen

    def load(self, state):
        """Like `loadvm`, it resets the stopped device first."""
        self.clear()
        memory, pending, self.seen = state
        self.pending, self.free = dict(pending), len(memory)
        self.memory[:self.free] = memory
        return self

    def send_features(self):
        self.ask(SET_FEATURES, struct.pack("<Q", self.features & ~EVENT_INDEX & ~(0 if self.log else LOG_ALL)))

    def send_addresses(self):
        self.ask(SET_ADDR, struct.pack("<IIQQQQ", 0, bool(self.log), USER, USER + USED, USER + AVAILABLE, USED))

    def send_log(self):
        self.ask(SET_LOG_BASE, struct.pack("<QQ", MEMORY // PAGE // 8, 0), [self.log])

    def start_log(self):
        self.log = os.memfd_create("log")
        os.ftruncate(self.log, MEMORY // PAGE // 8)
        self.send_log()
        self.send_features()
        self.send_addresses()

    def dirty_pages(self):
        bitmap = os.pread(self.log, MEMORY // PAGE // 8, 0)
        return {page for page in range(MEMORY // PAGE) if bitmap[page // 8] >> page % 8 & 1}

    def stop(self):
        """The index of the next available request."""
        self.ask(SET_ENABLE, bytes(8))
        return struct.unpack("<II", self.ask(GET_BASE, bytes(8))[0])[1]

    def reset(self):
        self.ask(GET_BASE, bytes(8))
        self.clear()
        self.start()

    def geometry(self):
        """The size and the block size."""
        config, _ = self.ask(GET_CONFIG, struct.pack("<III", 0, 60, 0) + bytes(60))
        sectors, block = struct.unpack_from("<Q12xI", config, 12)
        return sectors * 512, block

    def place(self, data):
        address, self.free = self.free, self.free + len(data)
        self.memory[address:self.free] = data
        return address

    def offer(self, head, count=1, kicks=True):
        index = self.words[AVAILABLE // 2 + 1]
        self.words[AVAILABLE // 2 + 2 + index % QUEUE_SIZE] = head
        self.words[AVAILABLE // 2 + 1] = (index + count) % 65536
        if kicks:
            os.eventfd_write(self.kick, 1)

    def submit(self, kind, offset=0, data=b"", length=0, kicks=True):
        """The descriptors don't end where the header or the data do."""
        head = next(one for one in range(0, QUEUE_SIZE, 4) if one not in self.pending and one not in self.done)
        if not self.pending:
            self.free = BUFFERS
        request = self.place(struct.pack("<IIQ", kind, 0, offset // 512) + data)
        reply = self.place(b"\xff" * (length + 1))
        self.memory[head * 16:head * 16 + 48] = descriptors(
            (request, 9, NEXT, head + 1), (request + 9, 7 + len(data), NEXT, head + 2),
            (reply, length + 1, WRITABLE, 0))
        self.pending[head] = (reply, reply + length)
        self.offer(head, kicks=kicks)
        return head

    def wait(self, head):
        """The status and the data. A request that completes twice raises KeyError."""
        while head not in self.done:
            assert is_readable(self.call), "no completion"
            os.eventfd_read(self.call)
            while self.seen != self.words[USED // 2 + 1]:
                one = self.words[USED // 2 + 2 + self.seen % QUEUE_SIZE * 4]
                start, end = self.pending.pop(one)
                self.done[one] = (self.memory[end], self.memory[start:end])
                self.seen = (self.seen + 1) % 65536
        return self.done.pop(head)

    def status(self, *request, **more):
        return self.wait(self.submit(*request, **more))[0]

    def hold_write(self, offset, data):
        """Returns when the daemon has fetched it, which a later flush proves."""
        head = self.submit(WRITE, offset, data)
        assert self.status(FLUSH) == OK
        return head

    def write(self, offset, data):
        assert self.status(WRITE, offset, data) == OK

    def read(self, offset, length):
        status, data = self.wait(self.submit(READ, offset, length=length))
        assert status == OK
        return data


class VhostMixin:
    """For a TestCase with `self.members`, the nodes."""

    def folder(self):
        folder = tempfile.TemporaryDirectory(prefix="vhost-")  # The path of a socket must be short.
        self.addCleanup(folder.cleanup)
        return folder.name

    def launch(self, volume, *options, path=None, **more):
        daemon = Daemon(self.members, volume, path or f"{self.folder()}/s", *options, **more).launch()
        self.addCleanup(daemon.close)
        return daemon

    def attach(self, daemon, starts=True):
        disk = FrontEnd(daemon.path)
        self.addCleanup(disk.close)
        return disk.connect(starts=starts)

    def copy_of(self, source, daemon):
        """What a migration transfers of a stopped guest. It has not connected yet."""
        copy = FrontEnd(daemon.path)
        self.addCleanup(copy.close)
        return copy.load(source.save())

    def serve(self, volume, *options):
        daemon = self.launch(volume, *options).wait_ready()
        return daemon, self.attach(daemon)

    def assert_refused(self, daemon, code, text):
        daemon.process.communicate(timeout=SECONDS)
        self.assertEqual(daemon.process.returncode, code, daemon.log())
        self.assertIn(text, json.loads(daemon.log().splitlines()[-1])["error"]["message"])
