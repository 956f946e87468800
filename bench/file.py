"""File systems by NFSv3 beside nfs-ganesha on ext4, each on a loop device over memory, with `cairn-bench nfs`.

Writes, creates and unlinks are durable on both sides when they are acknowledged, and reads come from the server's
cache. The client sleeps while it waits. CPU time runs until the server is at rest again. It is that of all threads of
the server, and for ganesha also of ext4's journal thread. The kernel's shared workers, which run the loop devices and
write pages back, count for neither side. A node in its default mode polls between requests, so at depth 1 one in
economy mode is measured too.

Large transfers by SMB are measured with smbclient, beside the same Samba on that ext4. file_tree.py has the cases
of FUSE."""

import concurrent.futures
import contextlib
import dataclasses
import functools
import itertools
import pathlib
import statistics
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import file_smb
import file_tree
import lib
import storage
from file_sides import SPAN, Cairn, Ext4, Figures, Ganesha, NfsServer, cpu_seconds_at_rest
from replication_sides import fast_devices
from storage import KIB, MIB

Case = dict[str, Any]
Turn = Callable[[], Mapping[str, Figures]]
DEVICE_MIB = 1024
ECONOMY = ", economy mode"
PAUSE_SECONDS_MAX, DIRECTORY_RATIO_MAX = 10, 1.5


@dataclasses.dataclass(frozen=True)
class Scale:
    seconds: float
    files: int  # in the directory that is listed and searched
    created: int  # in one run
    many_files: int
    failover_seconds: float


FULL = Scale(seconds=0.4, files=10_000, created=2_000, many_files=1_000_000, failover_seconds=5)
QUICK = Scale(seconds=0.05, files=200, created=50, many_files=2_000, failover_seconds=2)


def case(*arguments: Any, meets_gate: Callable[[Case], bool] | None = None) -> Case:
    made: Case = lib.make_case(*arguments)
    if meets_gate:
        made["note"] += ": met" if meets_gate(made) else ": MISSED"
    print(lib.row(made), flush=True)
    return made


def take_turns(ctx: lib.Context, sides: Mapping[str, Turn], times: int = 1) -> dict[str, dict[str, list[Figures]]]:
    """The figures of each run, by workload and side. The first turn warms up."""
    found: dict[str, dict[str, list[Figures]]] = {}
    for turn in range(0 if ctx.quick else -1, ctx.runs * times):
        for side, measure in sides.items():
            for workload, figures in measure().items():
                if turn >= 0:
                    found.setdefault(workload, {}).setdefault(side, []).append(figures)
    return found


def column(runs: Sequence[Figures], key: str) -> list[float]:
    return [figures[key] for figures in runs]


def one_turn(server: NfsServer, scale: Scale, ops: Sequence[str], size: int, depth: int) -> dict[str, Figures]:
    found = {}
    for op in ops:
        files = scale.created if op in ("create", "unlink") else scale.files
        options = ["--seconds", scale.seconds, "--files", files, *(["--size", size] if size else []),
                   *(["--sequential"] if size >= MIB else [])]
        title = f"{op} {storage.size_name(size)}" if size else op
        found[f"{title} depth {depth}"] = server.measure(op, depth, *options)
    return found


def prepare(server: NfsServer, files: int) -> None:
    server.load("lookup", 1, "--files", files, "--seconds", 0.05)
    cpu_seconds_at_rest(server.pids())


def beside_ganesha(ctx: lib.Context, scale: Scale, cairn: Cairn, economy: Cairn, ganesha: Ganesha) -> list[Case]:
    # Each unlink follows a create, so the directory keeps its size.
    workloads = [*(((op,), 4 * KIB, depth) for op in ("read", "write") for depth in (1, 32)),
                 (("read",), MIB, 8), (("write",), MIB, 8),
                 *((ops, 0, depth) for ops in (("create", "unlink"), ("stat",)) for depth in (1, 32)),
                 (("readdir", "readdirplus"), 0, 1)]
    for server in (cairn, economy, ganesha):
        server.warm_up("read", SPAN // MIB, "--size", MIB)
        prepare(server, scale.files)
        server.warm_up("lookup", scale.files, "--files", scale.files)
    cases = []
    for ops, size, depth in workloads:
        servers: dict[str, NfsServer] = {"": cairn, **({ECONOMY: economy} if depth == 1 else {}), "theirs": ganesha}
        turns = {side: functools.partial(one_turn, server, scale, ops, size, depth) for side, server in servers.items()}
        for title, found in take_turns(ctx, turns).items():
            theirs, unit = found.pop("theirs"), "names/s" if title.startswith("readdir") else "op/s"
            aim = "aim: 20,000" if title == "create depth 32" else ""
            for suffix, its_unit, better, key, note in (("", unit, "higher", "rate", aim),
                                                        (", p50", "us", "lower", "p50_us", ""),
                                                        (", p99", "us", "lower", "p99_us", "")):
                cases.append(case(title + suffix, its_unit, better, column(found[""], key), column(theirs, key),
                                  ganesha.name, note))
            cases += [case(f"{title} per CPU second{mode}", unit, "higher", column(ours, "per_cpu_second"),
                           column(theirs, "per_cpu_second"), ganesha.name, "aim: a ratio of 3; gate: above 1",
                           meets_gate=lambda made: made["ratio"] > 1) for mode, ours in found.items()]
    return cases


def beside_nvme(ctx: lib.Context, scale: Scale, cairn: Cairn) -> Case:
    """Both clients poll, so that their wake-ups don't hide the difference."""
    image = ctx.scratch / "image"
    storage.write_out(image, SPAN // MIB)
    cairn.node.answer("volume", "import", "bench", str(image), "--format", "raw")
    image.unlink()
    span = SPAN // 4  # The cache holds the file and the volume together.
    nvme = [ctx.program("cairn-bench"), "nvme", cairn.node.endpoint("nvmf"), "--span", span, "--depth", 1, "--seconds",
            scale.seconds, "--json"]
    ctx.json(*nvme, "--size", MIB, "--sequential", timeout=120)
    cairn.warm_up("read", SPAN // MIB, "--size", MIB)
    made: Case = ctx.compare("read 4 KiB depth 1, p50, beside NVMe/TCP", "us", "lower",
                             lambda: cairn.load("read", 1, "--seconds", scale.seconds, span=span)["p50_us"],
                             lambda: ctx.json(*nvme, timeout=120)["runs"][0]["p50_us"], "Cairn by NVMe/TCP",
                             "aim: a ratio of 1.3")
    return made


def beside_samba(ctx: lib.Context, cairn: Cairn, samba: file_smb.Samba) -> list[Case]:
    source = ctx.scratch / "large"
    storage.write_out(source, 4 if ctx.quick else SPAN // MIB)
    turns = {side: functools.partial(server.one_turn, source)
             for side, server in (("ours", file_smb.cairn_share(ctx, cairn)), ("theirs", samba))}
    return [case(title + suffix, "MB/s", "higher", column(found["ours"], key), column(found["theirs"], key),
                 samba.name, note) for title, found in take_turns(ctx, turns).items()
            for suffix, key, note in (("", "rate", "aim: a ratio of 0.7"), (" per CPU second", "per_cpu_second", ""))]


def directory_sizes(ctx: lib.Context, scale: Scale, large: Cairn, other_node: Cairn) -> list[Case]:
    """Lookups are of random names, and creates of names that the directory has never had. Small directories on another
    node show what the size of the metadata store costs. The figures are means, since a median would leave out the
    store's rare and large compactions; and a side creates for a long time before the next, so that it pays its own."""
    def lookups(server: NfsServer, files: int) -> dict[str, Figures]:
        return {"lookup": server.measure("lookup", 32, "--files", files, "--seconds", scale.seconds)}

    def creates(server: NfsServer) -> Figures:
        if server is not large:
            server.directory = f"small{next(numbers)}"
            prepare(server, scale.files)
        return server.measure("create", 32, "--files", scale.files)
    numbers = itertools.count()
    small = large.through(large.node)
    small.directory = "small"
    sides = {"large": (large, scale.many_files), "small": (small, scale.files), "other": (other_node, scale.files)}
    for server, files in sides.values():
        prepare(server, files)
    large.load("lookup", 32, "--files", scale.many_files, "--sleep", "--seconds", 10 * scale.seconds)
    results = take_turns(ctx, {side: functools.partial(lookups, *its) for side, its in sides.items()}, times=2)
    results["create"] = {side: [] for side in sides}
    for side in [*sides, *sides]:
        results["create"][side] += [creates(sides[side][0]) for _ in range(2 * ctx.runs)]
    cases = []
    for title, found in results.items():
        cost = {side: [statistics.mean(column(runs, "server_cpu_us"))] for side, runs in found.items()}
        title += f" among {scale.many_files:,} files, CPU of the server"
        cases += [case(title, "us/op", "lower", cost["large"], cost["small"], f"a directory of {scale.files:,} files",
                       f"gate: a ratio of at most {DIRECTORY_RATIO_MAX}",
                       meets_gate=lambda made: made["ratio"] <= DIRECTORY_RATIO_MAX),
                  case(f"{title}, beside another node", "us/op", "lower", cost["large"], cost["other"],
                       f"a node with only directories of {scale.files:,} files", "")]
    return cases


def failover(ctx: lib.Context, scale: Scale, cairn: Cairn) -> list[Case]:
    """Each node dies in turn, so one of them led the file system and each led some of its chunks."""
    nodes = cairn.cluster.nodes
    cairn.load("read", 1, "--seconds", 0.05)
    longest: dict[str, list[float]] = {"write": [], "read": []}
    for number, victim in enumerate(nodes[:1] if ctx.quick else nodes):
        server = cairn.through(nodes[(number + 1) % len(nodes)])
        with concurrent.futures.ThreadPoolExecutor() as pool:
            loads = {op: pool.submit(server.load, op, 4, "--sleep", "--seconds", scale.failover_seconds)
                     for op in longest}
            time.sleep(1)
            victim.kill()
            for op, load in loads.items():
                longest[op].append(load.result()["max_us"] / 1e6)
        victim.start()
        cairn.wait_for_leaders()
    return [case(f"pause in {op}s, a node is killed", "s", "lower", [max(pauses)], None, "",
                 f"the longest {op} through another node; gate: at most {PAUSE_SECONDS_MAX} s",
                 meets_gate=lambda made: made["ours"] <= PAUSE_SECONDS_MAX) for op, pauses in longest.items()]


def beside_peers(ctx: lib.Context, scale: Scale, devices: Sequence[pathlib.Path],
                 stack: contextlib.ExitStack) -> list[Case]:
    cairn, cases = Cairn(ctx, devices[:1], stack), []
    ext4 = Ext4(ctx, devices[1], stack)
    if lib.have("ganesha.nfsd"):
        with contextlib.ExitStack() as nfs:
            economy = Cairn(ctx, devices[2:], nfs, {"mode": "economy"})
            cases += beside_ganesha(ctx, scale, cairn, economy, Ganesha(ctx, ext4, nfs))
    else:
        print("  nfs-ganesha is missing: scripts/setup.sh --bench")
    cases.append(beside_nvme(ctx, scale, cairn))
    if lib.have("smbd") and lib.have("smbclient"):
        cases += beside_samba(ctx, cairn, file_smb.Samba(ctx, stack, ext4.path, [ext4.journal_pid], ext4.inside))
    else:
        print("  Samba is missing: scripts/setup.sh --bench")
    return cases


def run(ctx: lib.Context) -> list[Case]:
    scale, cases = QUICK if ctx.quick else FULL, []
    with fast_devices(3, DEVICE_MIB) as devices:
        if not devices:
            print("  no right to make loop devices: nothing to measure on")
            return []
        with contextlib.ExitStack() as stack:
            cases += beside_peers(ctx, scale, devices, stack)
    with fast_devices(2, DEVICE_MIB) as devices, contextlib.ExitStack() as stack:
        cases += directory_sizes(ctx, scale, Cairn(ctx, devices[:1], stack), Cairn(ctx, devices[1:], stack))
    with fast_devices(3, DEVICE_MIB) as devices, contextlib.ExitStack() as stack:
        cases += failover(ctx, scale, Cairn(ctx, devices, stack))
    cases += file_tree.run(ctx)
    for made in cases:
        if made["note"].endswith("MISSED") and not ctx.quick:
            print(f"  gate missed: {made['case']}")
    return cases
