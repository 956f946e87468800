"""A volume with a clone, and a file, in one pool; and where their bytes are."""

import collections

from cairntest import iscsi, nfs, payload
from cairntest.checked_load import require
from cairntest.cluster import eventually

PIECE = iscsi.PORTION
CHUNK = 4 << 20
PIECES = 24


def used_by_class(nodes):
    """The bytes in use on the nodes' devices. A checkpoint first gives all written data its final location."""
    used = collections.Counter()
    for node in nodes:
        node.answer("checkpoint")
        for device in node.answer("device", "list")["devices"]:
            used[device["class"]] += sum(shard["used_bytes"] for shard in device["shards"])
    return used


def disk_of(node, volume, port=1):
    target = volume["targets"][0]

    def connect():
        try:
            return iscsi.Initiator(node.endpoint("iscsi"), target["iqn"], target["lun"], port=port)
        except ConnectionRefusedError:
            return None
    return eventually(connect, "the iSCSI port is open")


class Data:
    """Each piece is in a chunk of its own."""

    bytes = 2 * PIECES * PIECE

    def __init__(self, node, pool, *volume_options):
        self.name = pool
        self.volume = node.answer("volume", "create", pool, str(PIECES * CHUNK), "--pool", pool, *volume_options)
        node.answer("fs", "create", pool, "--pool", pool)
        with disk_of(node, self.volume) as disk, nfs.Client(node.endpoint("nfs")) as client:
            handle = client.create(client.mount(f"/{pool}"), "file")
            for number in range(PIECES):
                disk.write(number * CHUNK, payload.make(number, PIECE))
                client.write(handle, number * CHUNK, payload.make(number, PIECE))
        node.answer("snapshot", "create", f"{pool}@first")
        self.clone = node.answer("volume", "create", f"{pool}-clone", "--from", f"{pool}@first")
        with disk_of(node, self.clone) as disk:
            for number in range(PIECES):
                disk.write(number * CHUNK + PIECE, b"c" * 4096)

    def check(self, node):
        with disk_of(node, self.clone) as disk, nfs.Client(node.endpoint("nfs")) as client:
            handle = client.lookup(client.mount(f"/{self.name}"), "file")
            for number in range(PIECES):
                piece = payload.make(number, PIECE)
                require(disk.read(number * CHUNK, PIECE + 4096) == piece + b"c" * 4096, f"piece {number} of the clone")
                require(client.read(handle, number * CHUNK, PIECE) == piece, f"piece {number} of the file")
