"""A machine that loses power while clients write to the node on it, and its disk afterwards.

 host                                                  guest
 clients ── S3, iSCSI, NVMe/TCP ─────────────────────► cairnd ── ext4 with the store ── loop ┐ one emulated NVMe disk
 the log of the disk's writes ◄─────────────────────────────── the device ───────────── loop ┘ with a volatile cache

The loop devices are there for forced unit access: QEMU's NVMe disk says that it has it, and takes such writes for common ones, so that
what relies on them, the node's journal and ext4's, is damaged after a power cut through the emulator's fault. A loop device says that it
has none, and the guest's kernel flushes the disk instead."""

import collections
import contextlib
import functools
import hashlib
import http.client
import itertools
import os
import random
import socket
import struct
import subprocess
import threading
import time
import zlib

from cairntest import guest, iscsi, mounts, node, nvme, payload, s3, suite

MIB = 1 << 20
# Of the disk: where the file system with the data directory lies, and the device.
PARTITIONS = [(MIB, 127 * MIB), (128 * MIB, 320 * MIB)]
SETTINGS = {"reactors": 1, "memory.arena": "64MiB", "engine.checkpoint_interval": "1s", "store.write_buffer": "1MiB"}
BUCKET, OBJECTS, CLIENTS = "power", 12, 4
SIZES = [0, 100, 5000, 65536, 100_000, 300_000]
TARGET, VOLUME_BYTES, PAGE = "iqn.2026-12.io.cairn:default", 2 * MIB, 4096
SUBSYSTEM = "nqn.2026-12.io.cairn:default"
# A sector's history is that of one writer. So each of the two hosts has its own quarters of the volume: one with data, and a hole.
QUARTER = VOLUME_BYTES // 4
WRITE_SIZES = [iscsi.BLOCK, iscsi.BLOCK, PAGE, 65536]
# The guest is some thirty times slower than its host.
START_SECONDS = 240
IN_GUEST = """set -e
losetup --direct-io=on /dev/loop1 /dev/nvme0n1p1
losetup --direct-io=on /dev/loop2 /dev/nvme0n1p2
mkdir /tmp/disk
mount -t ext4 /dev/loop1 /tmp/disk
cat /sys/block/nvme0n1/queue/write_cache /sys/block/loop2/queue/write_cache /sys/block/loop2/queue/fua
"""


def partition_table():
    """A master boot record."""
    entries = b"".join(struct.pack("<8BII", 0, 0, 0, 0, 0x83, 0, 0, 0, at // 512, size // 512) for at, size in PARTITIONS)
    return bytes(446) + entries.ljust(64, b"\0") + b"\x55\xaa"


@contextlib.contextmanager
def partitions(image, folder):
    """Mounts the image's file system at that folder and gives the block device of the other partition."""
    with contextlib.ExitStack() as undo:
        loops = []
        for at, size in PARTITIONS:
            loops.append(suite.run(["losetup", "--find", "--show", "--offset", at, "--sizelimit", size, image]).stdout.strip())
            undo.callback(suite.run, ["losetup", "--detach", loops[-1]])
        if subprocess.run(["blkid", "-p", loops[0]], stdout=subprocess.DEVNULL, check=False).returncode != 0:
            suite.run(["mkfs.ext4", "-q", "-E", "lazy_itable_init=0,lazy_journal_init=0", loops[0]])
        suite.run(["mount", "-t", "ext4", loops[0], folder])
        undo.callback(mounts.unmount, folder)
        yield loops[1]


@contextlib.contextmanager
def node_on(image, folder):
    """A node of the host's own on the image, and a client. It ends by SIGKILL: nobody needs what it would still write."""
    with partitions(image, folder) as device:
        served = node.Node(settings={**SETTINGS, "device.path": device, "device.size": "auto"})
        served.data = folder / "data"
        with served:
            client = served.s3()
            try:
                yield served, client
            finally:
                client.drop()
            served.kill()


def sectors_of(data, offset=0):
    """A checksum of each, by its number."""
    return {(offset + at) // iscsi.BLOCK: zlib.crc32(data[at:at + iscsi.BLOCK]) for at in range(0, len(data), iscsi.BLOCK)}


def read_volume(served):
    with iscsi.Initiator(served.endpoint("iscsi"), TARGET, 0) as volume:
        return sectors_of(b"".join(volume.read(at, iscsi.PORTION) for at in range(0, VOLUME_BYTES, iscsi.PORTION)))


def blank_disk(image, folder):
    """With a node's empty bucket, and a volume whose second half is a hole. The keys to the one, and the sectors of the other."""
    image.write_bytes(partition_table())
    os.truncate(image, sum(PARTITIONS[-1]))
    with node_on(image, folder) as (served, client):
        client.create_bucket(BUCKET)
        created = served.cli("volume", "create", "power", str(VOLUME_BYTES))
        assert created.returncode == 0, created.stderr
        with iscsi.Initiator(served.endpoint("iscsi"), TARGET, 0) as volume:
            for at in range(0, VOLUME_BYTES // 2, iscsi.PORTION):
                volume.write(at, payload.make(at, iscsi.PORTION))
        return (served.access_key, served.secret_key), read_volume(served)


class History:
    """What was written to each key or sector, and when, in positions of the disk's log. `before`: what was there when it began."""

    Event = collections.namedtuple("Event", "state begun acknowledged")

    def __init__(self, log, before):
        self.log, self.before, self.events = log, before, collections.defaultdict(list)

    def now(self):
        return self.log.stat().st_size

    def keys(self):
        return sorted({*self.before, *self.events})

    def possible(self, key, position):
        """After a power cut there: the last acknowledged state, and those begun since."""
        states = [self.before.get(key)]
        for event in self.events[key]:
            if event.acknowledged is not None and event.acknowledged <= position:
                states = [event.state]
            elif event.begun < position:
                states.append(event.state)
        return states

    def acknowledged(self):
        return sorted(event.acknowledged for events in self.events.values() for event in events if event.acknowledged)


class Writer(threading.Thread):
    """Writes and deletes its own keys until the node is gone."""

    def __init__(self, number, history, client, rng):
        super().__init__()
        self.keys = [f"{number}/{name}" for name in range(OBJECTS)]
        self.history, self.client, self.random = history, client, rng
        self.problem = None

    def run(self):
        while self.problem is None:
            key = self.random.choice(self.keys)
            body = payload.make(self.random.random(), self.random.choice(SIZES)) if self.random.random() < 0.8 else None
            state = None if body is None else hashlib.sha256(body).hexdigest()
            begun, acknowledged = self.history.now(), None
            try:
                reply = self.client.request("DELETE" if body is None else "PUT", BUCKET, key, body=body or b"")
                if reply.status in (200, 204):
                    acknowledged = self.history.now()
                elif reply.status not in (503, 507):
                    self.problem = f"{key}: {reply}"
            except (OSError, http.client.HTTPException):
                return
            finally:
                self.history.events[key].append(History.Event(state, begun, acknowledged))


class VolumeWriter(threading.Thread):
    """Writes sectors within pages (P14), pages and more until the node is gone, in each of its `ways`: functions by name, after which it is durable."""

    def __init__(self, number, history, volume, ways, rng):
        super().__init__()
        self.starts = [number * QUARTER, (number + 2) * QUARTER]
        self.history, self.volume, self.ways, self.random = history, volume, ways, rng
        self.problem, self.never_acknowledged = None, set(itertools.product(ways, WRITE_SIZES))

    def run(self):
        kinds = itertools.cycle(itertools.product(self.ways, WRITE_SIZES))
        with self.volume, contextlib.suppress(OSError, struct.error):  # the second: the stream ends within a PDU
            while self.problem is None:
                self.write(*next(kinds))

    def write(self, way, size):
        offset = self.random.choice(self.starts) + self.random.randrange(0, QUARTER - size + 1, min(size, PAGE))
        data = self.random.randbytes(size)
        begun, acknowledged = self.history.now(), None
        try:
            self.ways[way](offset, data)
            acknowledged = self.history.now()
            self.never_acknowledged.discard((way, size))
        except (iscsi.ScsiError, nvme.NvmeError) as error:
            if not error.is_passing:
                self.problem = f"{way}, {size} bytes at {offset}: {error}"
        finally:
            for sector, state in sectors_of(data, offset).items():
                self.history.events[sector].append(History.Event(state, begun, acknowledged))


def volume_writers(sectors, iscsi_port, nvme_port, rng):
    """Neither protocol announces a volatile cache, so a plain write must be as safe as those of hosts that make sure."""
    by_iscsi = iscsi.Initiator(f"127.0.0.1:{iscsi_port}", TARGET, 0, timeout=START_SECONDS)
    by_nvme = nvme.Host(f"127.0.0.1:{nvme_port}", SUBSYSTEM, 1, 1, timeout=START_SECONDS)

    def write_and_flush(offset, data):
        by_nvme.write(offset, data)
        by_nvme.flush()

    ways = {"NVMe": by_nvme.write, "NVMe with FUA": functools.partial(by_nvme.write, fua=True), "NVMe with Flush": write_and_flush}
    return [VolumeWriter(0, sectors, by_iscsi, {"iSCSI": by_iscsi.write}, random.Random(rng.random())),
            VolumeWriter(1, sectors, by_nvme, ways, random.Random(rng.random()))]


def answers(client):
    try:
        return client.request("HEAD", BUCKET).status == 200
    except (OSError, http.client.HTTPException):
        client.drop()
        return False


@contextlib.contextmanager
def machine_with(image, log):
    """A guest that serves from the image, and the host's ports for its S3, iSCSI and NVMe/TCP. Its end is a power cut."""
    with contextlib.ExitStack() as taken:
        ports = [taken.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(3)]
    drive = (f"driver=blklogwrites,node-name=disk,log-sector-size=512,file.driver=file,file.filename={image},"
             f"log.driver=file,log.filename={log}")
    machine = guest.Guest(modules=["ext4", "nvme", "loop"], forwards=list(zip(ports, (9000, 3260, 4420))),
                          qemu=["-blockdev", drive, "-device", "nvme,drive=disk,serial=cairn,write-cache=on"])
    settings = {**SETTINGS, "device.path": "/dev/loop2", "listen.default": "0.0.0.0", "s3.public_hosts": "127.0.0.1",
                "volumes.open_networks": "10.0.2.2/32"}
    words = " ".join(f"--set {name}={value}" for name, value in settings.items())
    machine.start(["bash", "-c", f"{IN_GUEST}exec {node.bin_folder()}/cairnd --data /tmp/disk/data {words}"])
    try:
        said = [machine.output.readline() for _ in range(3)]
        assert said == [b"write back\n", b"write back\n", b"0\n"], f"not a disk with a volatile cache: {said}"
        yield machine, *ports
    finally:
        machine.close()  # SIGKILL


def write_until_killed(image, log, keys, before, seconds, rng):
    """The histories of that machine, whose disk's writes are in the log. They and `before` are pairs: of objects, of sectors."""
    objects, sectors = (History(log, states) for states in before)
    with machine_with(image, log) as (machine, s3_port, iscsi_port, nvme_port):
        deadline = time.monotonic() + START_SECONDS
        client = s3.Client(f"127.0.0.1:{s3_port}", *keys, timeout=START_SECONDS)
        while not answers(client):
            assert time.monotonic() < deadline, "the node in the guest doesn't serve"
            assert machine.process.poll() is None, "the guest ended"
            time.sleep(0.2)
        client.drop()
        hosts = volume_writers(sectors, iscsi_port, nvme_port, rng)
        writers = [*hosts, *(Writer(n, objects, client, random.Random(rng.random())) for n in range(CLIENTS))]
        for writer in writers:
            writer.start()
        for host in hosts:
            while host.is_alive() and host.never_acknowledged:
                assert time.monotonic() < deadline, f"never acknowledged: {host.never_acknowledged}"
                time.sleep(0.1)
        time.sleep(seconds)
        for host in hosts:
            assert host.is_alive(), host.problem or f"the connection for {list(host.ways)} ended before the power did"
    for writer in writers:
        writer.join()
        assert writer.problem is None, writer.problem
    return objects, sectors
