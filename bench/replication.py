"""Three replicas over loopback TCP: Cairn by NVMe/TCP beside Ceph by librbd, both on loop devices over memory.

CPU is that of all server processes, etcd and Ceph's monitor included; the client's is given apart. Both clients sleep
while they wait. The sides take turns within each case. Writes are durable on a quorum (Cairn) or on all replicas (Ceph)
when they are answered. Cairn is also held against a single node of its own, and at depth 1 against a bare program
(bare_replication_main.cc)."""

import contextlib
import pathlib
from collections.abc import Callable
from typing import Any

import bluestore
import lib
import storage
from replication_sides import Cairn, Ceph, Figures, fast_devices, resident_mib
from storage import KIB, MIB

Case = dict[str, Any]
Side = Callable[[str, int, int, float], Figures]
DEVICE_MIB, CEPH_DEVICE_MIB = 1024, 1536
WORKLOADS = (("write", 4 * KIB, 1), ("write", 4 * KIB, 32), ("read", 4 * KIB, 1), ("read", 4 * KIB, 32),
             ("write", MIB, 8), ("read", MIB, 8))
METRICS = (("", "op/s", "higher", "iops"), (", p50", "us", "lower", "p50_us"), (", p99", "us", "lower", "p99_us"),
           (" per CPU second", "op/s", "higher", "per_cpu_second"),
           (", CPU of the servers", "us/op", "lower", "server_cpu_us"),
           (", CPU of the client", "us/op", "lower", "client_cpu_us"))
SECONDS, IDLE_SECONDS = 2.0, 20.0


def case(*arguments: Any) -> Case:
    made: Case = lib.make_case(*arguments)
    print(lib.row(made), flush=True)
    return made


def workload_cases(ctx: lib.Context, sides: dict[str, Side], op: str, size: int, depth: int) -> list[Case]:
    found: dict[str, list[Figures]] = {name: [] for name in sides}
    for turn in range(0 if ctx.quick else -1, ctx.runs):  # The first turn warms up.
        for name, side in sides.items():
            figures = side(op, size, depth, 0.2 if ctx.quick else SECONDS)
            if turn >= 0:
                found[name].append(figures)
    ours, title = found.pop("ours"), f"{op} {storage.size_name(size)} depth {depth}"
    return [case(f"{title}{suffix}" + ("" if peer == Ceph.NAME else f", beside {peer}"), unit, better,
                 [run[key] for run in ours], [run[key] for run in theirs], peer)
            for peer, theirs in found.items() for suffix, unit, better, key in METRICS if key in theirs[0]]


def pause_cases(cairn: Cairn, ceph: Ceph) -> list[Case]:
    cases = []
    for silently, how in ((False, "is killed"), (True, "falls silent")):
        ours = [cairn.pauses(number, silently) for number in range(3)]
        theirs = ceph.pauses(0, silently)
        for leads, role in ((True, "leader"), (False, "follower")):
            cases.append(case(f"pause in writes, a {role} {how}", "s", "lower", [max(one[leads] for one in ours)],
                              [theirs[leads]], Ceph.NAME, "ours: the worst of the three nodes"))
    return cases


def measure(ctx: lib.Context, stack: contextlib.ExitStack, devices: list[pathlib.Path]) -> list[Case]:
    cairn, single = Cairn(ctx, devices[:3], stack), Cairn(ctx, devices[3:4], stack)
    cases = [case("idle node", "% core", "lower", cairn.idle_percent(1 if ctx.quick else IDLE_SECONDS), None, "",
                  "without etcd")]
    bare_devices = stack.enter_context(fast_devices(3, 4))
    ceph = None
    if bluestore.installed() and not ctx.quick:
        ceph = Ceph(ctx, stack.enter_context(fast_devices(3, CEPH_DEVICE_MIB)), stack)
    elif not ctx.quick:
        print("  Ceph is missing: scripts/setup.sh --bench")

    def bare(op: str, size: int, depth: int, seconds: float) -> Figures:
        figures: Figures = ctx.json(ctx.program("bare_replication"), seconds, *bare_devices)
        return figures
    for op, size, depth in WORKLOADS:
        sides: dict[str, Side] = {"ours": cairn.run}
        if ceph:
            sides[Ceph.NAME] = ceph.run
        if (op, size) == ("write", 4 * KIB):
            sides |= {"a bare program": bare} if depth == 1 else {"a single node": single.run}
        cases += workload_cases(ctx, sides, op, size, depth)
    if ceph:
        cases.append(case("memory of the servers", "MiB", "lower", [resident_mib(cairn.pids())],
                          [resident_mib(ceph.pids())], Ceph.NAME, "resident, after all loads"))
        cases += pause_cases(cairn, ceph)
    at_rest, copying = cairn.while_a_node_joins(devices[4])
    if copying:
        cases.append(case("write 4 KiB depth 1, p99 during a rebuild", "us", "lower",
                          [run["p99_us"] for run in copying], [run["p99_us"] for run in at_rest], "at rest",
                          "a fourth node copies its share"))
    return cases


def run(ctx: lib.Context) -> list[Case]:
    with contextlib.ExitStack() as stack:
        devices = stack.enter_context(fast_devices(5, DEVICE_MIB))
        if devices:
            return measure(ctx, stack, devices)
    print("  no right to make loop devices: nothing to measure on")
    return []
