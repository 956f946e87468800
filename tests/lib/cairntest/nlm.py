"""A host that uses NFSv3's lock protocols, and sends exactly what a test says."""

import collections
import queue
import socket
import threading

from cairntest import nfs
from cairntest.nfs import hyper, opaque, words

PORT_MAPPER, NLM, NSM = 100000, 100021, 100024
TEST, LOCK, CANCEL, UNLOCK, GRANTED, FREE_ALL = 1, 2, 3, 4, 5, 23
MESSAGE, RESULT = 5, 10  # added to a procedure
NOTIFY = 6
CODES = ["GRANTED", "DENIED", "NOLOCKS", "BLOCKED", "GRACE", "DEADLOCK", "ROFS", "STALE", "FBIG", "FAILED"]
Callback = collections.namedtuple("Callback", "procedure source cookie rest")


class Host(nfs.Client):
    def __init__(self, endpoint, name="host", state=3, source="127.0.0.1", **who):
        super().__init__(endpoint, source=source, **who)
        self.name, self.state, self.source, self.server = name, state, source, self.socket.getpeername()

    def arguments(self, procedure, handle, offset=0, length=0, *, pid=1, shared=False, block=False, reclaim=False):
        flags = {TEST: words(not shared), UNLOCK: b""}.get(procedure, words(block, not shared))
        lock = opaque(self.name) + opaque(handle) + opaque(f"{pid}@host") + words(pid) + hyper(offset) + hyper(length)
        return opaque("cookie") + flags + lock + (words(reclaim, self.state) if procedure == LOCK else b"")

    def raw(self, procedure, arguments, program=NLM, version=4, xid=None):
        self.send(self.message(procedure, arguments, program, version, xid))
        return self.receive()

    def ask(self, procedure, *arguments, xid=None, **how):
        """The code's name. A TEST that is denied gives the lock in the way: exclusive, offset and length."""
        reply = self.raw(procedure, self.arguments(procedure, *arguments, **how), xid=xid)
        assert reply.opaque() == b"cookie"
        code = CODES[reply.word()]
        return reply.take(">I8x2Q") if (procedure, code) == (TEST, "DENIED") else code

    def datagram(self, procedure, arguments, program=NLM, version=4, port=0):
        """A call over UDP, from that port."""
        with socket.socket(type=socket.SOCK_DGRAM) as udp:
            udp.settimeout(60)
            udp.bind((self.source, port))
            udp.connect(self.server)
            udp.send(self.message(procedure, arguments, program, version))
            reply = nfs.Reader(udp.recv(9000))
        assert reply.take(">6I")[1:] == (1, 0, 0, 0, 0)
        return reply

    def notify(self, name, state, port=0):
        self.datagram(NOTIFY, opaque(name) + words(state), NSM, 1, port)


class Daemons(threading.Thread):
    """A client's rpcbind, lock manager and statd, all on port 111 of its address."""

    def __init__(self, address, state=3):
        super().__init__()
        self.state, self.state_queries, self.callbacks = state, 0, queue.Queue()
        self.runs_lockd, self.lockd_port = True, 111
        self.responses = []  # to the next grants, which are otherwise accepted; None is lost
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.bind((address, 111))

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.socket.sendto(b"", self.socket.getsockname())
        self.join()
        self.socket.close()

    def next(self):
        return self.callbacks.get(timeout=60)

    def results(self, program, procedure, call, source):
        if program == PORT_MAPPER:
            lockd_port = self.lockd_port if self.runs_lockd else 0
            return words(lockd_port if call.word() == NLM else 111)
        if program == NSM:
            self.state_queries += 1
            return words(0, self.state)
        cookie = call.opaque()
        code = self.responses.pop(0) if self.responses else "GRANTED"
        self.callbacks.put(Callback(procedure, source, cookie, call.data[call.at:]))
        return opaque(cookie) + words(CODES.index(code)) if procedure == GRANTED and code else None

    def run(self):
        while (received := self.socket.recvfrom(9000))[0]:
            call, peer = nfs.Reader(received[0]), received[1]
            xid, program, procedure = call.take(">I8xI4xI16x")
            if results := self.results(program, procedure, call, peer[0]):
                self.socket.sendto(words(xid, 1, 0, 0, 0, 0) + results, peer)
