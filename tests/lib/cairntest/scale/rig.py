"""Nodes on counting disks, and volumes to load them with."""

import contextlib
import dataclasses
import itertools
import random
import time
from collections.abc import Callable, Iterable

from cairntest import coded, nvme
from cairntest.cluster import Cluster, Member
from cairntest.shape import ONE_DEVICE

KIB, MIB, GIB, TIB, TB = 1 << 10, 1 << 20, 1 << 30, 1 << 40, 10 ** 12
PAGE, CHUNK = 4 * KIB, 4 * MIB
DEPTH = 16


@dataclasses.dataclass(frozen=True)
class Count:
    case: str
    unit: str
    value: float
    limit: float


class Volume(nvme.Host):
    """Each has its own connection."""

    def __init__(self, node: Member, name: str, host: int = 1) -> None:
        target = node.answer("volume", "show", name)["targets"][0]
        super().__init__(node.endpoint("nvmf"), target["nqn"], target["namespace"], host, timeout=180)

    def write_all(self, offsets: Iterable[int], size: int = PAGE) -> None:
        if size > nvme.IN_CAPSULE:
            for offset in offsets:
                self.write(offset, random.randbytes(size))
        else:
            self._in_batches(offsets, lambda at: self.io.post(nvme.WRITE, self.namespace, nvme.blocks(at, size),
                                                              random.randbytes(size)))

    def read_all(self, offsets: Iterable[int], size: int = PAGE, depth: int = DEPTH) -> None:
        self._in_batches(offsets, lambda at: self.io.post(nvme.READ, self.namespace, nvme.blocks(at, size), later=size),
                         depth)

    def _in_batches(self, offsets: Iterable[int], post: Callable[[int], None], depth: int = DEPTH) -> None:
        rest = iter(offsets)
        while batch := list(itertools.islice(rest, depth)):
            for offset in batch:
                post(offset)
            for _ in batch:
                self.answer()


class Rig(contextlib.ExitStack):
    def __init__(self, program: str | None = None) -> None:
        """`program`: in place of this build's cairnd."""
        super().__init__()
        self.command = [program] if program else None

    def node(self, disks: int, size: int, reactors: int = 2, settings: dict | None = None) -> Member:
        node = Member(settings={"reactors": reactors, "memory.arena": f"{max(256, 48 * reactors)}MiB",
                                "store.cache": "128MiB", "engine.scrub_interval": 0, **(settings or {})},
                      command=self.command)
        node.use_counting_disks(disks, size)
        self.push(node)
        return node.start(600)

    def cluster(self, reactors: int, settings: dict | None = None) -> Cluster:
        """To be entered by the caller."""
        machine = {**ONE_DEVICE, "reactors": reactors, "memory.arena": f"{64 * reactors}MiB"}
        return Cluster(3, "2GiB", {**machine, **(settings or {})}, command=self.command)

    def volume(self, node: Member, name: str, size: int = 0, filled: bool = False) -> Volume:
        """With a size, a new one."""
        if size:
            # The counts are for data in all groups, as a release has it.
            node.answer("volume", "create", name, str(size), *([] if self.command else ["--width", "all"]))
        volume = self.enter_context(Volume(node, name))
        if filled:
            volume.write_all(range(0, size, MIB), MIB)
        return volume


def replicate_across_disks(node: Member) -> None:
    node.answer("pool", "set", "default", "--replicas", "3", "--failure-domain", "device")
    coded.settle(node)


def scattered(size: int, piece: int, share: float = 1) -> list[int]:
    """Offsets of that share of the pieces, in an order that is the same in each run."""
    return random.Random(size).sample(range(0, size, piece), int(size // piece * share))


def at_rest(counter: Callable[[], float]) -> float:
    """Its value when background work no longer changes it."""
    while True:
        value = counter()
        time.sleep(3)
        if counter() == value:
            return value
