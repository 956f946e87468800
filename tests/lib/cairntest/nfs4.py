"""An NFSv4 client that sends exactly what a test says. An operation is its bytes and a reader of its result."""

import collections
import itertools

from cairntest import nfs
from cairntest.nfs import NfsError, hyper, opaque, words

STATUS = {**nfs.STATUS, 6: "NXIO", 10004: "NOTSUPP", 10008: "DELAY", 10010: "DENIED", 10011: "EXPIRED",
          10012: "LOCKED", 10013: "GRACE", 10015: "SHARE_DENIED", 10021: "MINOR_VERS_MISMATCH", 10022: "STALE_CLIENTID",
          10024: "OLD_STATEID", 10025: "BAD_STATEID", 10029: "SYMLINK", 10033: "NO_GRACE", 10034: "RECLAIM_BAD",
          10036: "BADXDR", 10037: "LOCKS_HELD", 10038: "OPENMODE", 10039: "BADOWNER", 10041: "BADNAME",
          10052: "BADSESSION", 10063: "SEQ_MISORDERED", 10068: "RETRY_UNCACHED_REP", 10076: "SEQ_FALSE_RETRY",
          10087: "DELEG_REVOKED", 10095: "NOXATTR", 10096: "XATTR2BIG"}
READ, WRITE, BOTH = 1, 2, 3
ANONYMOUS, TO_END = bytes(16), (1 << 64) - 1
Op = collections.namedtuple("Op", "data read", defaults=[lambda reply: None])
File = collections.namedtuple("File", "handle state")
_owners = itertools.count()


def _skip_change(reply):
    reply.take(">I2Q")


def _skip_bitmap(reply):
    reply.take(f">{reply.word()}I")


def _state(reply):
    return reply.take(">16s")[0]


def _mode(mode):
    return words(2, 0, 1 << 1) + opaque(words(mode))


def putfh(handle):
    return Op(words(22) + opaque(handle))


def lookup(name):
    return Op(words(15) + opaque(name))


PUTROOTFH, SAVEFH, GETFH = Op(words(24)), Op(words(32)), Op(words(10), nfs.Reader.opaque)
SIZE = Op(words(9, 1, 1 << 4), lambda reply: (_skip_bitmap(reply), reply.take(">IQ")[1])[1])


def mkdir(name):
    return Op(words(6, 2) + opaque(name) + _mode(0o755), lambda reply: (_skip_change(reply), _skip_bitmap(reply)))


def remove(name):
    return Op(words(28) + opaque(name), _skip_change)


def rename(name, to_name):
    return Op(words(29) + opaque(name) + opaque(to_name), lambda reply: reply.take(">I2QI2Q"))


def set_owner(text):
    return Op(words(34) + ANONYMOUS + words(2, 0, 1 << 4) + opaque(opaque(text)), _skip_bitmap)


def open_file(name=None, access=BOTH, deny=0, owner="opener", create=None):
    """Without a name it reclaims the current file. `create`: 0 is unchecked, 1 is guarded."""
    def read(reply):
        state = _state(reply)
        _skip_change(reply)
        reply.word()
        _skip_bitmap(reply)
        reply.word()
        return state
    how = words(0) if create is None else words(1, create) + _mode(0o666)
    claim = words(1, 0) if name is None else words(0) + opaque(name)
    return Op(words(18, 0, access, deny) + hyper(0) + opaque(owner) + how + claim, read)


def close(state):
    return Op(words(4, 0) + state, _state)


def lock(open_state, offset, length, owner="locker", shared=False, reclaim=False):
    locker = words(1, 0) + open_state + words(0) + hyper(0) + opaque(owner)
    return Op(words(12, 1 if shared else 2, reclaim) + hyper(offset) + hyper(length) + locker, _state)


def unlock(state, offset, length):
    return Op(words(14, 2, 0) + state + hyper(offset) + hyper(length), _state)


def test_lock(offset, length):
    return Op(words(13, 2) + hyper(offset) + hyper(length) + hyper(0) + opaque("tester"))


def read(state, offset=0, count=1 << 20):
    return Op(words(25) + state + hyper(offset) + words(count), lambda reply: (reply.word(), reply.opaque())[1])


def write(state, offset, data):
    return Op(words(38) + state + hyper(offset) + words(nfs.FILE_SYNC) + opaque(data),
              lambda reply: reply.take(">2IQ")[0])


def readdir(cookie=0, count=4096):
    """Its result is the cookies with their names, and whether they are the last."""
    def entries(reply):
        reply.take(">Q")
        found = []
        while reply.word():
            found.append((reply.take(">Q")[0], reply.opaque().decode()))
            _skip_bitmap(reply)
            reply.opaque()
        return found, bool(reply.word())
    return Op(words(26) + hyper(cookie) + hyper(0) + words(count, count, 1, 1 << 1), entries)


def deallocate(state, offset, length):
    return Op(words(62) + state + hyper(offset) + hyper(length))


def seek(state, offset, hole):
    return Op(words(69) + state + hyper(offset) + words(hole), lambda reply: reply.take(">IQ")[1])


def clone(source_state, state, source_offset, offset, length):
    return Op(words(71) + source_state + state + hyper(source_offset) + hyper(offset) + hyper(length))


def setxattr(name, value):
    return Op(words(73, 0) + opaque(name) + opaque(value), _skip_change)


def getxattr(name):
    return Op(words(72) + opaque(name), nfs.Reader.opaque)


class Client(nfs.Client):
    """One connection with one slot. It goes on with its session on another connection, by `connect`."""

    def __init__(self, endpoint, owner=None, boot=1, **who):
        super().__init__(endpoint, **who)
        self.owner, self.boot, self.who = owner or f"client {next(_owners)}", boot, who
        self.id = self.session = self.server = None
        self.sequence = self.creation = self.status_flags = 0

    def connect(self, endpoint):
        self.__exit__()
        super().__init__(endpoint, **self.who)

    def compound(self, *operations, minor=2):
        """The results of all operations."""
        arguments = opaque("") + words(minor, len(operations)) + b"".join(one.data for one in operations)
        reply = self.call_compound(arguments)
        reply.opaque()
        reply.word()
        return [(reply.take(">2I"), one.read(reply))[1] for one in operations]

    def call_compound(self, arguments):
        self.send(self.message(1, arguments, version=4))
        reply = self.receive()
        if status := reply.word():
            raise NfsError(STATUS.get(status, status))
        return reply

    def create_session(self):
        def read_session(reply):
            return reply.take(">16s16I")[0]
        channel = words(0, 2 << 20, 2 << 20, 4096, 16, 4, 0)
        create = Op(words(43) + hyper(self.id) + words(self.creation, 0) + channel * 2 + words(0, 0), read_session)
        self.session, self.sequence = self.compound(create)[0], 0
        self.creation += 1

    def begin(self, reclaims=False):
        """As Linux does it, it first tries the client ID that it has."""
        def read_exchange(reply):
            self.id, self.creation = reply.take(">QI2IQ")[:2]
            self.server = reply.opaque(), reply.opaque()
        if self.id is not None:
            try:
                return self.create_session() or self
            except NfsError as error:
                assert error.args == ("STALE_CLIENTID",), error
        self.compound(Op(words(42) + hyper(self.boot) + opaque(self.owner) + words(0, 0, 0), read_exchange))
        self.create_session()
        if not reclaims:
            self.end_reclaim()
        return self

    def end_reclaim(self):
        self.run(Op(words(58, 0)))

    def run(self, *operations, step=1, cache=False):
        """In the session. Step 0 sends the last call's sequence number again."""
        self.sequence += step
        head = Op(words(53) + self.session + words(self.sequence, 0, 0, cache), lambda reply: reply.take(">16s5I"))
        (*_, self.status_flags), *results = self.compound(head, *operations)
        return results

    def on(self, handle, *operations, **how):
        """The last operation's result."""
        return self.run(putfh(handle), *operations, **how)[-1]

    def find(self, *names):
        return self.run(PUTROOTFH, *map(lookup, names), GETFH)[-1]

    def open(self, directory, name, **how):
        _, state, handle = self.run(putfh(directory), open_file(name, **how), GETFH)
        return File(handle, state)

    def reclaim(self, file, **how):
        return File(file.handle, self.on(file.handle, open_file(**how)))

    def lock(self, file, offset, length, **how):
        return self.on(file.handle, lock(file.state, offset, length, **how))

    def content(self, file):
        data = b""
        while piece := self.on(file.handle, read(file.state, len(data))):
            data += piece
        return data

    def fill(self, file, offset, data):
        for at in range(0, len(data), 1 << 20):
            self.on(file.handle, write(file.state, offset + at, data[at:at + (1 << 20)]))


def status_of(call, *arguments, **more):
    try:
        call(*arguments, **more)
    except NfsError as error:
        return error.args[0]
    return "OK"
