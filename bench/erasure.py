"""A 4+2 pool on six disks against MinIO with the same disks and parity: PUT, GET, GET without two disks, and their
rebuild. The disks are loop devices over memory, on which MinIO gets ext4."""

import contextlib
import functools
import sys
import unittest
from collections.abc import Sequence
from typing import Any

import lib
import replication_sides
from erasure_sides import DISKS, CairnSide, MinioSide, Side
from storage import KIB, MIB

DISK_MIB = 1024
# With the number of objects.
SIZES = {"4 KiB": (4 * KIB, 1000), "1 MiB": (MIB, 384), "64 MiB": (64 * MIB, 8)}
RUNS = 3
Figures = dict[str, float]


class Objects:
    def __init__(self, ctx: lib.Context, name: str) -> None:
        self.size, count = SIZES[name]
        self.keys = [f"{self.size}-{number}" for number in range(max(count // 16, 2) if ctx.quick else count)]
        self.name, self.seconds = name, 0.3 if ctx.quick else 2
        self.scale: float
        self.unit, self.scale = ("MB/s", self.size / 1e6) if self.size >= MIB else ("objects/s", 1)

    def rows(self, *operations: str) -> list[tuple[str, str, str]]:
        return [(f"{operation} {self.name}{suffix}", self.unit, "higher")
                for operation in operations for suffix in ("", " per CPU second")]

    def figures(self, operation: str, per_second: float, per_cpu_second: float) -> Figures:
        return {f"{operation} {self.name}": per_second * self.scale,
                f"{operation} {self.name} per CPU second": per_cpu_second * self.scale}

    def load(self, side: Side, operation: str, method: str, seconds: float) -> Figures:
        server = side.server()
        done = server.load(server.requests(method, self.keys), self.size, seconds)
        return self.figures(operation, done["requests_per_second"], done["per_cpu_second"])

    def healthy(self, side: Side) -> Figures:
        return self.load(side, "PUT", "PUT", 0) | self.load(side, "GET", "GET", self.seconds)

    def damaged(self, side: Side) -> Figures:
        side.lose_two_disks()
        degraded = self.load(side, "degraded GET", "GET", self.seconds)
        seconds, cpu_seconds = side.rebuild()
        return degraded | self.figures("rebuild", len(self.keys) / seconds, len(self.keys) / max(cpu_seconds, 0.01))


def compare(ctx: lib.Context, objects: Objects, devices: Sequence[Any]) -> list[dict[str, Any]]:
    cases: list[dict[str, Any]] = []
    with contextlib.ExitStack() as stack:
        theirs = MinioSide(ctx, devices[DISKS:], stack)
        ours = CairnSide(ctx, devices[:DISKS], stack)
        for measure, operations in ((objects.healthy, ("PUT", "GET")), (objects.damaged, ("degraded GET", "rebuild"))):
            cases += ctx.compare_many(objects.rows(*operations), functools.partial(measure, ours),
                                      functools.partial(measure, theirs), theirs.name, runs=min(ctx.runs, RUNS))
            ours.await_deletes(objects.size * len(objects.keys))
    return cases


def install_peers() -> None:
    with contextlib.suppress(unittest.SkipTest):  # run() reports it.
        MinioSide.install()


def run(ctx: lib.Context) -> list[dict[str, Any]]:
    with replication_sides.fast_devices(2 * DISKS, DISK_MIB, sparse=ctx.quick) as devices:
        if not devices:
            print("  the comparison with MinIO needs the right to make loop devices", file=sys.stderr)
            return []
        try:
            names = ["1 MiB"] if ctx.quick else list(SIZES)
            return [case for name in names for case in compare(ctx, Objects(ctx, name), devices)]
        except unittest.SkipTest as missing:
            print(f"  MinIO is missing: it {missing}", file=sys.stderr)
            return []
