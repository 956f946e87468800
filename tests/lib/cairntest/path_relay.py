"""Stands between a gateway and its node, and spoils one message that tells the gateway new paths.

    cut       the connection ends in the middle of it
    corrupt   a bit of the last group's gateway is wrong, as its checksum shows
    garble    the last group's gateway is no number, under a right checksum: it arrives, and can't be applied
    swallow   it never arrives, while everything else does
    isolate   from it on nothing gets through, on any connection, until heal()

Not among them: wrong paths that make sense, since a gateway trusts its node. Needs SRPC without TLS and shared memory.
"""

import contextlib
import io
import socket
import struct
import threading

from cairntest.crc32c import crc32c

FAULTS = ("cut", "corrupt", "garble", "swallow", "isolate")
HEADER = struct.Struct("<4sxBHHH2xHI28x")  # docs/srpc/wire-format.md
REPLY, GATEWAY_NEXT, APPLY = 4, 0x0603, 3  # src/block/gateways/gateway_methods.h
BUNDLE, MAX_PAD_SHIFT = 17, 4
ONLY_PATHS = b"\x42"  # a HostUpdate whose first field is the eighth


def unbundle(bundle, stream):
    """The members of the bundle with this header, as if each had been sent alone."""
    pad_shift = bundle[6] & 15
    (members_bytes,) = struct.unpack_from("<I", bundle, 40)
    stream.read(max(0, (256 << pad_shift) - HEADER.size - members_bytes))
    members, alone = io.BytesIO(stream.read(members_bytes)), b""
    while len(header := bytearray(members.read(HEADER.size))) == HEADER.size:
        *_, meta_bytes, data_bytes = HEADER.unpack(header)
        header[6], header[40:44] = bundle[6] & 0xf0 | MAX_PAD_SHIFT, bytes(4)  # That padding keeps any promise.
        header[44:] = struct.pack("<I", crc32c(bytes(header[:44])))
        prefix = bytes(header) + members.read((meta_bytes and meta_bytes + 4) + 4 * -(-data_bytes // 4096))
        if data_bytes >= 4096:
            alone += prefix.ljust(256 << MAX_PAD_SHIFT, b"\0") + stream.read(data_bytes)
        else:
            alone += prefix + members.read(data_bytes)
    return io.BytesIO(alone)


def messages(stream):
    """Of each: what stands before its data, its data, and whether that is an update to apply."""
    while len(header := stream.read(HEADER.size)) == HEADER.size:
        magic, kind, flags, method, status, meta_bytes, data_bytes = HEADER.unpack(header)
        assert magic == b"SRPC", header
        if kind == BUNDLE:
            yield from messages(unbundle(header, stream))
            continue
        prefix_bytes = HEADER.size + (meta_bytes and meta_bytes + 4) + 4 * -(-data_bytes // 4096)
        if data_bytes >= 4096:
            prefix_bytes = max(prefix_bytes, 256 << (flags & 15))
        rest = stream.read(prefix_bytes - HEADER.size)
        yield header + rest, stream.read(data_bytes), (kind, method, status, *rest[8:9]) == (REPLY, GATEWAY_NEXT, 0, APPLY)


def shut(*sockets):
    for one in sockets:
        with contextlib.suppress(OSError):
            one.shutdown(socket.SHUT_RDWR)


class PathRelay:
    def __init__(self, node_endpoint):
        host, _, port = node_endpoint.rpartition(":")
        self._node, self._listener = (host, int(port)), socket.create_server(("127.0.0.1", 0))
        self.endpoint = "127.0.0.1:%d" % self._listener.getsockname()[1]
        self.hit = self.told_again = False  # since arm(); the second: an update has followed, unharmed
        self._fault = self._wanted = None
        self._open = threading.Event()
        self.heal()
        threading.Thread(target=self._accept, daemon=True).start()

    def arm(self, fault, wanted):
        """For the next paths of whose bytes `wanted` says so."""
        self.hit = self.told_again = False
        self._wanted, self._fault = wanted, fault

    def heal(self):
        self._open.set()

    def close(self):
        self.heal()
        shut(self._listener)

    def _accept(self):
        with self._listener, contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=(self._listener.accept()[0],), daemon=True).start()

    def _serve(self, gateway):
        with contextlib.suppress(OSError), gateway, socket.create_connection(self._node) as node, node.makefile("rb") as stream:
            for one in (gateway, node):
                one.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            up = threading.Thread(target=self._to_node, args=(gateway, node), daemon=True)
            up.start()
            with contextlib.suppress(OSError):
                self._to_gateway(stream, gateway)
            self._end(gateway, node)
            up.join()

    def _end(self, *sockets):
        self._open.wait()
        shut(*sockets)

    def _to_node(self, gateway, node):
        with contextlib.suppress(OSError):
            while data := gateway.recv(65536):
                self._open.wait()
                node.sendall(data)
        self._end(gateway, node)

    def _to_gateway(self, stream, gateway):
        for prefix, data, is_update in messages(stream):
            self._open.wait()
            if self._fault and is_update and data.startswith(ONLY_PATHS) and self._wanted(data):
                fault, self._fault = self._fault, None
                self._spoil(fault, prefix, data, gateway)
            else:
                gateway.sendall(prefix + data)
                if self.hit and is_update:
                    self.told_again = True

    def _spoil(self, fault, prefix, data, gateway):
        assert fault in FAULTS and prefix[-4:] == struct.pack("<I", crc32c(data))
        self.hit = True
        if fault == "cut":
            gateway.sendall(prefix + data[:-1])
            shut(gateway)
        elif fault == "corrupt":
            gateway.sendall(prefix + data[:-1] + bytes([data[-1] ^ 1]))
        elif fault == "garble":
            data = data[:-1] + b"\x80"
            gateway.sendall(prefix[:-4] + struct.pack("<I", crc32c(data)) + data)
        elif fault == "isolate":
            self._open.clear()
