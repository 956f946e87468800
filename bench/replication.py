"""Three replicas over loopback TCP: Cairn by NVMe/TCP beside its last release and Ceph by librbd, on loop devices.

The devices are sparse and of 16 GiB, so that each program lays them out as it does a real disk, and the volume is eight
times a node's cache. Large writes would fill all that memory, so they use small devices with the same number of shards.

CPU is that of all server processes, etcd and Ceph's monitor included; the client's is given apart. Both clients sleep
while they wait. The sides take turns within each case. Writes are durable on a quorum (Cairn) or on all replicas (Ceph)
when they are answered. Cairn is also held against a single node of its own, and at depth 1 against a bare program
(bare_replication_main.cc)."""

import contextlib
from collections.abc import Callable
from typing import Any

import bluestore
import lib
import replication_placement
import storage
from replication_placement import RELEASE
from replication_sides import Cairn, Ceph, Figures, Volumes, fast_devices, has_loop_devices, resident_mib
from storage import KIB, MIB

from cairntest import release  # replication_sides has put it on the path

Case = dict[str, Any]
Side = Callable[[str, int, int, float], Figures]
LARGE_DEVICE_MIB, SPAN_MIB = 16 * 1024, 1024
JOURNALS_MIB = LARGE_DEVICE_MIB // 16 * 9 // 8  # Journals take at most a sixteenth, and fill unevenly.
SMALL_DEVICE_MIB, SMALL_CEPH_DEVICE_MIB, SMALL_SPAN_MIB = 1024, 1536, 256
WORKLOADS = (("write", 4 * KIB, 1), ("write", 4 * KIB, 32), ("read", 4 * KIB, 1), ("read", 4 * KIB, 32),
             ("read", MIB, 8))
COUNTS = (("messages", "1/op", "messages"), ("system calls", "1/op", "system_calls"),
          ("sends", "1/op", "sends"), ("receives", "1/op", "receives"), ("device bytes", "KiB/op", "device_kib"))
WRITE_COUNTS = (("journal writes", "1/op", "journal_writes"), ("checkpoints", "1/op", "checkpoints"))
METRICS = (("", "op/s", "higher", "iops"), (", p50", "us", "lower", "p50_us"), (", p99", "us", "lower", "p99_us"),
           (" per CPU second", "op/s", "higher", "per_cpu_second"),
           (", CPU of the servers", "us/op", "lower", "server_cpu_us"),
           (", CPU of the client", "us/op", "lower", "client_cpu_us"))
SECONDS, IDLE_SECONDS = 2.0, 20.0
WIDE = Volumes(width="all")


def case(*arguments: Any) -> Case:
    made: Case = lib.make_case(*arguments)
    print(lib.row(made), flush=True)
    return made


def seconds_of(ctx: lib.Context, op: str, size: int, depth: int) -> float:
    """Small writes under load take longer, so that each run includes checkpoints."""
    if ctx.quick:
        return 0.2
    return 2.5 * SECONDS if (op, size) == ("write", 4 * KIB) and depth > 1 else SECONDS


def take_turns(ctx: lib.Context, sides: dict[str, Side], op: str, size: int, depth: int) -> dict[str, list[Figures]]:
    found: dict[str, list[Figures]] = {name: [] for name in sides}
    for turn in range(0 if ctx.quick else -1, ctx.runs):  # The first turn warms up.
        # In both orders, since a side's write-back goes on into the next one's run.
        for name in sorted(sides, reverse=turn % 2 == 1):
            figures = sides[name](op, size, depth, seconds_of(ctx, op, size, depth))
            if turn >= 0:
                found[name].append(figures)
    return found


def workload_cases(ctx: lib.Context, cairn: Cairn, released: Cairn | None, others: dict[str, Side],
                   workload: tuple[str, int, int], where: str = "") -> list[Case]:
    found = take_turns(ctx, {"ours": cairn.run, **({RELEASE: released.run} if released else {}), **others}, *workload)
    op, size, depth = workload
    ours, title = found.pop("ours"), f"{op} {storage.size_name(size)} depth {depth}{where}"
    cases = [case(f"{title}{suffix}" + ("" if peer in (Ceph.NAME, RELEASE) else f", beside {peer}"), unit, better,
                  [run[key] for run in ours], [run[key] for run in theirs], peer)
             for peer, theirs in found.items() for suffix, unit, better, key in METRICS if key in theirs[0]]
    counts = cairn.counts(*workload, seconds_of(ctx, *workload))
    before = released.counts(*workload, seconds_of(ctx, *workload)) if released else {}
    return cases + [case(f"{title}, {name}", unit, "lower", [counts[key]], [before[key]] if key in before else None,
                         RELEASE if released else "", "of all nodes")
                    for name, unit, key in COUNTS + (WRITE_COUNTS if op == "write" else ()) if key in counts]


def pause_cases(cairn: Cairn, ceph: Ceph | None) -> list[Case]:
    cases = []
    for silently, how in ((False, "is killed"), (True, "falls silent")):
        ours = [cairn.pauses(number, silently) for number in range(3)]
        theirs = ceph.pauses(0, silently) if ceph else None
        for leads, role in ((True, "leader"), (False, "follower")):
            cases.append(case(f"pause in writes, a {role} {how}", "s", "lower", [max(one[leads] for one in ours)],
                              [theirs[leads]] if theirs else None, Ceph.NAME if theirs else "",
                              "ours: the worst of the three nodes"))
    return cases


def on_large_devices(ctx: lib.Context, stack: contextlib.ExitStack, nodes: int = 3, **options: Any) -> Cairn:
    devices = stack.enter_context(fast_devices(nodes, LARGE_DEVICE_MIB, sparse=True))
    cairn = Cairn(ctx, devices, stack, SMALL_SPAN_MIB if ctx.quick else SPAN_MIB, **options)
    if not ctx.quick:
        cairn.fill_journals(JOURNALS_MIB)
        cairn.wait_for_first_tries()
    return cairn


def has_ceph(ctx: lib.Context) -> bool:
    return bool(bluestore.installed()) and not ctx.quick


def steady_cases(ctx: lib.Context, stack: contextlib.ExitStack, shards: dict[str, int]) -> list[Case]:
    """`shards` gets the number that each program has chosen."""
    cairn, single = on_large_devices(ctx, stack), on_large_devices(ctx, stack, 1)
    shards["ours"] = cairn.shards()
    peers: dict[str, Cairn | Ceph] = {}
    released = None
    if not ctx.quick:
        peers[RELEASE] = released = on_large_devices(ctx, stack, program=release.cairnd())
        shards[RELEASE] = released.shards()
    if has_ceph(ctx):
        devices = stack.enter_context(fast_devices(3, LARGE_DEVICE_MIB, sparse=True))
        peers[Ceph.NAME] = Ceph(ctx, devices, stack, SPAN_MIB)
    bare_devices = stack.enter_context(fast_devices(3, 4))

    def bare(op: str, size: int, depth: int, seconds: float) -> Figures:
        figures: Figures = ctx.json(ctx.program("bare_replication"), seconds, *bare_devices)
        return figures
    cases = []
    for op, size, depth in WORKLOADS:
        others: dict[str, Side] = {name: peer.run for name, peer in peers.items() if peer is not released}
        if op == "write":
            others |= {"a bare program": bare} if depth == 1 else {"a single node": single.run}
        cases += workload_cases(ctx, cairn, released, others, (op, size, depth))
    return cases + [case("memory of the servers", "MiB", "lower", [resident_mib(cairn.pids())],
                         [resident_mib(peer.pids())], name, "resident, after the loads")
                    for name, peer in peers.items()]


def group_cases(ctx: lib.Context, stack: contextlib.ExitStack) -> list[Case]:
    sides: dict[str, Side] = {
        count: on_large_devices(ctx, stack, settings={"cluster.groups": count}, volumes=WIDE).run
        for count in ("256", "16")}
    found = take_turns(ctx, sides, "write", 4 * KIB, 32)
    many, few = ([run["server_cpu_us"] for run in runs] for runs in found.values())
    return [case("write 4 KiB depth 32 with 256 groups, CPU of the servers", "us/op", "lower", many, few, "16 groups")]


def trusted_network_cases(ctx: lib.Context, stack: contextlib.ExitStack) -> list[Case]:
    """Apart from the steady cases, which leave no memory for two more clusters."""
    def cluster(program: str | None = None) -> Cairn:
        return on_large_devices(ctx, stack, settings=lib.ON_TRUSTED_NETWORK, program=program)
    ours, released = cluster(), None if ctx.quick else cluster(release.cairnd())
    return [made for depth in (1, 32)
            for made in workload_cases(ctx, ours, released, {}, ("write", 4 * KIB, depth), f" on {lib.TRUSTED}")]


def small_device_cases(ctx: lib.Context, stack: contextlib.ExitStack, shards: dict[str, int]) -> list[Case]:
    def cluster(name: str, program: str | None = None) -> Cairn:
        devices = stack.enter_context(fast_devices(3, SMALL_DEVICE_MIB))
        # Wide, so that every node leads some of the data.
        return Cairn(ctx, devices, stack, SMALL_SPAN_MIB, {"device.shards": shards[name]}, program, WIDE)
    cairn = cluster("ours")
    cases = [case("idle node", "% core", "lower", cairn.idle_percent(1 if ctx.quick else IDLE_SECONDS), None, "",
                  "without etcd")]
    released = None if ctx.quick else cluster(RELEASE, release.cairnd())
    ceph = None
    if has_ceph(ctx):
        ceph = Ceph(ctx, stack.enter_context(fast_devices(3, SMALL_CEPH_DEVICE_MIB)), stack, SMALL_SPAN_MIB)
    cases += workload_cases(ctx, cairn, released, {Ceph.NAME: ceph.run} if ceph else {}, ("write", MIB, 8))
    if not ctx.quick:
        cases += pause_cases(cairn, ceph)
    return cases


def run(ctx: lib.Context) -> list[Case]:
    if not has_loop_devices():
        return []
    if not ctx.quick and not has_ceph(ctx):
        print("  Ceph is missing: scripts/setup.sh --bench")
    shards: dict[str, int] = {}
    with contextlib.ExitStack() as stack:
        cases = steady_cases(ctx, stack, shards)
    with contextlib.ExitStack() as stack:
        cases += trusted_network_cases(ctx, stack)
    with contextlib.ExitStack() as stack:
        cases += group_cases(ctx, stack)
    with contextlib.ExitStack() as stack:
        cases += small_device_cases(ctx, stack, shards)
    return cases + replication_placement.run(ctx)
