"""Part of the benchmark replication: what a 4 KiB write at depth 32 costs three nodes, by the volume's placement.

The devices are sparse and of 1 TiB, since a volume's default width depends on their size."""

import contextlib
import dataclasses
from typing import Any

import lib
from replication_sides import Cairn, Figures, Volumes, fast_devices
from storage import KIB

from cairntest import release  # replication_sides has put it on the path

RELEASE = f"release {release.COMMIT}"
DEVICE_MIB, DATA_MIB = 1024 * 1024, 512
JOURNALS_MIB = 320
ROWS = (("per CPU second", "op/s", "higher", "per_cpu_second"), ("SRPC calls", "1/op", "lower", "calls"),
        ("journal writes", "1/op", "lower", "journal_writes"), ("device bytes", "KiB/op", "lower", "device_kib"),
        ("sends", "1/op", "lower", "sends"), ("system calls", "1/op", "lower", "system_calls"))


@dataclasses.dataclass(frozen=True)
class Layout:
    name: str
    volumes: Volumes = Volumes()
    reactors: int = 1


LAYOUTS = (Layout("one host"), Layout("three hosts", Volumes(count=3)), Layout("four reactors", reactors=4),
           Layout("100 GiB", Volumes(spread=100 * 1024 // DATA_MIB)), Layout("width all", Volumes(width="all")))


def start(ctx: lib.Context, stack: contextlib.ExitStack, layout: Layout, program: str | None = None) -> Cairn:
    devices = stack.enter_context(fast_devices(3, DEVICE_MIB, sparse=True))
    volumes = dataclasses.replace(layout.volumes, width=None) if program else layout.volumes
    side = Cairn(ctx, devices, stack, (24 if ctx.quick else DATA_MIB) // volumes.count, {"reactors": layout.reactors},
                 program, volumes)
    if not ctx.quick:
        side.fill_journals(JOURNALS_MIB)
    return side


def compare(ctx: lib.Context, layout: Layout) -> list[dict[str, Any]]:
    load = ("write", 4 * KIB, 32, 0.2 if ctx.quick else 5)
    runs: list[list[Figures]] = [[], []]
    with contextlib.ExitStack() as stack:
        sides = [start(ctx, stack, layout)]
        if not ctx.quick:
            sides.append(start(ctx, stack, layout, release.cairnd()))
        for turn in range(ctx.runs):
            # In both orders, since a side's write-back goes on into the next one's run.
            for at in sorted(range(len(sides)), reverse=turn % 2 == 1):
                runs[at].append(sides[at].run(*load))
        for side, found in zip(sides, runs):
            found.append(side.counts(*load))
    cases = []
    for name, unit, better, key in ROWS:
        ours, theirs = ([one[key] for one in found if key in one] for found in runs)
        if ours:
            cases.append(lib.make_case(f"{layout.name}, {name}", unit, better, ours, theirs, RELEASE))
            print(lib.row(cases[-1]), flush=True)
    return cases


def run(ctx: lib.Context) -> list[dict[str, Any]]:
    with fast_devices(1, 1) as devices:
        if not devices:
            print("  no right to make loop devices: nothing to measure on")
            return []
    return [case for layout in LAYOUTS for case in compare(ctx, layout)]
