"""An SRPC client after docs/srpc/wire-format.md, with a client key or as the node's own user."""

import hashlib
import os
import socket
import struct

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ed25519

from cairntest.crc32c import crc32c

HELLO, REQUEST, CREDIT, GOODBYE, PROOF = 1, 3, 6, 9, 11
RDMA = 4
HEADER = struct.Struct("<4sBBHHHHHIIQQI")


class Goodbye(Exception):
    pass


def checksum(data):
    return struct.pack("<I", crc32c(data)) if data else b""


class Connection:
    def __init__(self, node):
        host, _, port = node.endpoint("srpc").rpartition(":")
        self.socket = socket.create_connection((host, int(port)), timeout=120)
        self.input, self.calls = self.socket.makefile("rb"), 0

    def close(self):
        self.input.close()
        self.socket.close()

    def hello(self, key=None, signs_wrongly=False):
        hello = struct.pack("<BBHIQ16sIHH", 1, 1, 0, 10000, RDMA, os.urandom(16), 1 << 20, 4096, 0)
        if key is None:
            self.send(HELLO, hello)
        else:
            pair = bytes.fromhex(key.strip().rpartition(":")[2])
            secret = ed25519.Ed25519PrivateKey.from_private_bytes(pair[:32])
            self.public = secret.public_key().public_bytes(serialization.Encoding.Raw, serialization.PublicFormat.Raw)
            hello += struct.pack("<B7x", 2) + os.urandom(32) + self.public
            self.send(HELLO, hello)
            _, challenge = self.receive()
            bodies = b"".join(struct.pack("<I", len(body)) + body for body in (hello, challenge[:32]))
            inner = hashlib.sha256(b"srpc 1 transcript" + bodies).hexdigest().encode()
            transcript = hashlib.sha256(inner).hexdigest().encode()
            server = ed25519.Ed25519PublicKey.from_public_bytes(pair[32:])
            server.verify(challenge[32:], b"srpc 1 server signature " + transcript)
            self.send(PROOF, challenge[32:] if signs_wrongly else secret.sign(b"srpc 1 client signature " + transcript))
        self.features, = struct.unpack_from("<Q", self.receive()[1], 8)
        return self

    def send(self, kind, metadata, data=b"", method=0):
        assert len(data) < 4096
        header = HEADER.pack(b"SRPC", 1, kind, 0, method, 0, 0, len(metadata), len(data), 0, self.calls, 0, 0)
        self.socket.sendall(header + checksum(header) + metadata + checksum(metadata) + checksum(data) + data)

    def receive(self):
        """The status, and the metadata followed by the data."""
        _, _, kind, _, _, status, _, metadata_bytes, data_bytes, *_ = HEADER.unpack_from(self.input.read(48))
        assert data_bytes < 4096
        metadata = self.input.read(metadata_bytes)
        self.input.read(4 * bool(metadata_bytes) + 4 * bool(data_bytes))
        if kind == GOODBYE:
            raise Goodbye(metadata.decode())
        return self.receive() if kind == CREDIT else (status, metadata + self.input.read(data_bytes))

    def call(self, method, metadata=b"", data=b""):
        self.calls += 1
        self.send(REQUEST, metadata, data, method)
        return self.receive()
