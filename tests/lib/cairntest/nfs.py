"""An NFSv3 client that sends exactly what a test says, for what real clients can't be made to do."""

import collections
import itertools
import socket
import struct

NFS, MOUNT = 100003, 100005
(NULL, GETATTR, SETATTR, LOOKUP, ACCESS, READLINK, READ, WRITE, CREATE, MKDIR, SYMLINK, MKNOD, REMOVE, RMDIR, RENAME,
 LINK, READDIR, READDIRPLUS, FSSTAT, FSINFO, PATHCONF, COMMIT) = range(22)
UNSTABLE, DATA_SYNC, FILE_SYNC = range(3)
STATUS = {1: "PERM", 2: "NOENT", 5: "IO", 13: "ACCES", 17: "EXIST", 18: "XDEV", 20: "NOTDIR", 21: "ISDIR", 22: "INVAL",
          27: "FBIG", 28: "NOSPC", 30: "ROFS", 63: "NAMETOOLONG", 66: "NOTEMPTY", 69: "DQUOT", 70: "STALE",
          10001: "BADHANDLE", 10002: "NOT_SYNC", 10005: "TOOSMALL", 10008: "JUKEBOX"}
Attributes = collections.namedtuple(
    "Attributes", "type mode links uid gid size used major minor fsid fileid atime mtime ctime")
Entry = collections.namedtuple("Entry", "fileid name cookie attributes handle")
_xids = itertools.count(1)


class NfsError(Exception):
    """Its argument is the status's name, or "RPC n" for an RPC accept status, or "DENIED"."""


def words(*values):
    return struct.pack(f">{len(values)}I", *values)


def hyper(value):
    return struct.pack(">Q", value)


def opaque(data):
    data = data.encode() if isinstance(data, str) else data
    return words(len(data)) + data + bytes(-len(data) % 4)


def changes(mode=None, uid=None, gid=None, size=None, mtime=None):
    """sattr3; `mtime` is in seconds."""
    ids = b"".join(words(0) if value is None else words(1, value) for value in (mode, uid, gid))
    return (ids + (words(0) if size is None else words(1) + hyper(size)) + words(0)
            + (words(0) if mtime is None else words(2, mtime, 0)))


class Reader:
    def __init__(self, data):
        self.data, self.at = data, 0

    def take(self, layout):
        values = struct.unpack_from(layout, self.data, self.at)
        self.at += struct.calcsize(layout)
        return values

    def word(self):
        return self.take(">I")[0]

    def opaque(self):
        size = self.word()
        return self.take(f">{size}s{-size % 4}x")[0]

    def attributes(self):
        return Attributes(*self.take(">5I2Q2I5Q"))

    def optional_attributes(self):
        return self.attributes() if self.word() else None

    def attributes_after(self):
        """Of wcc_data."""
        if self.word():
            self.take(">3Q")
        return self.optional_attributes()


class Client:
    """One connection. `source` is the address that it comes from."""

    def __init__(self, endpoint, uid=1000, gid=1000, groups=(), source="127.0.0.1"):
        host, _, port = endpoint.rpartition(":")
        self.socket = socket.create_connection((host, int(port)), 90, (source, 0))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.stream = self.socket.makefile("rb")
        self.credentials = words(1) + opaque(words(0) + opaque("test") + words(uid, gid, len(groups), *groups))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stream.close()
        self.socket.close()

    def message(self, procedure, arguments=b"", program=NFS, version=3, xid=None):
        head = words(xid or next(_xids), 0, 2, program, version, procedure)
        return head + self.credentials + words(0, 0) + arguments

    def send(self, message):
        self.socket.sendall(words(1 << 31 | len(message)) + message)

    def receive(self):
        """The results of the next reply."""
        mark = self.stream.read(4)
        if len(mark) < 4:
            raise ConnectionError("the server closed the connection")
        reply = Reader(self.stream.read(Reader(mark).word() & ~(1 << 31)))
        if reply.take(">3I")[2] != 0:
            raise NfsError("DENIED")
        if accepted := reply.take(">3I")[2]:
            raise NfsError(f"RPC {accepted}")
        return reply

    def result(self):
        """The same, behind a status that must be OK."""
        reply = self.receive()
        if status := reply.word():
            raise NfsError(STATUS.get(status, status))
        return reply

    def call(self, procedure, arguments=b"", **head):
        self.send(self.message(procedure, arguments, **head))
        return self.result()

    def mount(self, path):
        return self.call(1, opaque(path), program=MOUNT).opaque()

    def getattr(self, handle):
        return self.call(GETATTR, opaque(handle)).attributes()

    def setattr(self, handle, **wanted):
        self.call(SETATTR, opaque(handle) + changes(**wanted) + words(0))

    def lookup(self, handle, *names):
        for name in names:
            handle = self.call(LOOKUP, opaque(handle) + opaque(name)).opaque()
        return handle

    def _made(self, procedure, directory, name, rest, **head):
        reply = self.call(procedure, opaque(directory) + opaque(name) + rest, **head)
        return reply.word() and reply.opaque()

    def create(self, directory, name, mode=0o644, verifier=None, **head):
        how = words(1) + changes(mode) if verifier is None else words(2) + hyper(verifier)
        return self._made(CREATE, directory, name, how, **head)

    def mkdir(self, directory, name, mode=0o755):
        return self._made(MKDIR, directory, name, changes(mode))

    def remove(self, directory, name, **head):
        self.call(REMOVE, opaque(directory) + opaque(name), **head)

    def rename(self, directory, name, to_directory, to_name, **head):
        self.call(RENAME, opaque(directory) + opaque(name) + opaque(to_directory) + opaque(to_name), **head)

    @staticmethod
    def write_arguments(handle, offset, data, how=FILE_SYNC):
        return opaque(handle) + hyper(offset) + words(len(data), how) + opaque(data)

    def write(self, handle, offset, data):
        self.call(WRITE, self.write_arguments(handle, offset, data))

    def read(self, handle, offset=0, count=1 << 20):
        reply = self.call(READ, opaque(handle) + hyper(offset) + words(count))
        reply.optional_attributes()
        reply.take(">2I")
        return reply.opaque()

    def readdir(self, handle, cookie=0, count=4096, plus=False):
        """The entries of one reply, and whether they are the last."""
        limits = words(count, count) if plus else words(count)
        reply = self.call(READDIRPLUS if plus else READDIR, opaque(handle) + hyper(cookie) + hyper(0) + limits)
        reply.optional_attributes()
        reply.take(">Q")
        entries = []
        while reply.word():
            fileid, name, cookie = reply.take(">Q")[0], reply.opaque(), reply.take(">Q")[0]
            attributes = reply.optional_attributes() if plus else None
            entries.append(Entry(fileid, name, cookie, attributes, reply.opaque() if plus and reply.word() else None))
        return entries, bool(reply.word())

    def names(self, handle):
        entries, done = self.readdir(handle)
        while not done:
            more, done = self.readdir(handle, entries[-1].cookie)
            entries += more
        return sorted(entry.name.decode() for entry in entries if entry.name not in (b".", b".."))

    def pipeline(self, procedure, all_arguments, depth=100):
        """Calls that must all succeed, many at a time."""
        all_arguments = list(all_arguments)
        for first in range(0, len(all_arguments), depth):
            some = all_arguments[first:first + depth]
            for arguments in some:
                self.send(self.message(procedure, arguments))
            for _ in some:
                self.result()

    def create_all(self, directory, names):
        self.pipeline(CREATE, (opaque(directory) + opaque(name) + words(1) + changes(0o644) for name in names))

    def remove_all(self, directory, names):
        self.pipeline(REMOVE, (opaque(directory) + opaque(name) for name in names))
