"""What the history of metrics and an open console cost a cluster of three, beside one that has neither.

A thread sends the requests of two tabs, the overview and the performance page, since a browser would run on another
machine. The two clusters take turns at 4 KiB writes. Their rates differ more by chance than by the console, so its CPU
time is also measured at rest, and held against what the servers use under the load."""

import contextlib
import pathlib
import statistics
import threading
import time
from collections.abc import Iterator
from typing import Any

import lib
import replication
from replication_sides import Cairn, fast_devices, resident_mib
from storage import KIB

from cairntest.admin_api import AdminApi  # replication_sides has put it on the path

PEER = "no history, no console"
# Paths, and the pause after each response. Each tab polls the health.
POLLS = (("health", 1), ("health", 1), ("cluster/status", 30), ("history?range=live", 2), ("history?range=hour", 20),
         ("history?range=day", 120), ("history?range=month", 600),
         ("activity/busiest-volumes", 2), ("activity/busiest-buckets", 2), ("volumes/bench0/latency", 2))
TURNS_PER_RUN, REST_SECONDS = 4, 30


@contextlib.contextmanager
def open_console(cairn: Cairn) -> Iterator[None]:
    api = AdminApi(cairn.cluster.nodes[0])
    closed = threading.Event()
    failures = set()

    def poll(path: str, pause: float) -> None:
        while not closed.is_set():
            if (status := api.send("GET", f"/v1/{path}").status) != 200:
                failures.add(f"{status} for {path}")
            closed.wait(pause)
    threads = [threading.Thread(target=poll, args=one) for one in POLLS]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        closed.set()
        for thread in threads:
            thread.join()
    if failures:
        raise SystemExit(f"bench: the console's requests got {', '.join(sorted(failures))}")


def exact_cpu_seconds(cairn: Cairn) -> float:
    """Clock ticks are too coarse for processes at rest."""
    total = 0
    for pid in cairn.pids():
        for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # The thread has ended.
                total += int((task / "schedstat").read_text().split()[0])
    return total / 1e9


def cores_at_rest(sides: list[Cairn], seconds: float) -> list[float]:
    before = [exact_cpu_seconds(side) for side in sides]
    time.sleep(seconds)
    return [(exact_cpu_seconds(side) - start) / seconds for side, start in zip(sides, before)]


def run(ctx: lib.Context) -> list[dict[str, Any]]:
    with contextlib.ExitStack() as stack:
        def cluster(history: str) -> Cairn:
            devices = stack.enter_context(fast_devices(3, replication.SMALL_DEVICE_MIB))
            return Cairn(ctx, devices, stack, replication.SMALL_SPAN_MIB, {"admin.history": history})
        sides = [cluster("on"), cluster("off")]
        stack.enter_context(open_console(sides[0]))
        runs: list[list[dict[str, float]]] = [[], []]
        for turn in range(0 if ctx.quick else -1, 1 if ctx.quick else ctx.runs * TURNS_PER_RUN):  # -1 warms up.
            for at in (0, 1) if turn % 2 == 0 else (1, 0):
                figures = sides[at].run("write", 4 * KIB, 32, 0.2 if ctx.quick else 4)
                if turn >= 0:
                    runs[at].append(figures)
        memory = [resident_mib([node.process.pid for node in side.cluster.nodes]) / 3 for side in sides]
        time.sleep(0 if ctx.quick else 40)  # Until the writes are checkpointed.
        ours, theirs = cores_at_rest(sides, 1 if ctx.quick else REST_SECONDS)
    busy_cores = statistics.median(one["iops"] / one["per_cpu_second"] for one in runs[1])
    title = "write 4 KiB depth 32"
    return [replication.case(title + suffix, "op/s", "higher", *([one[key] for one in side] for side in runs), PEER)
            for suffix, key in (("", "iops"), (" per CPU second", "per_cpu_second"))] + [
        replication.case("CPU of the cluster at rest", "% core", "lower", [ours * 100], [theirs * 100], PEER),
        replication.case("the difference, of the CPU under load", "%", "lower", [(ours - theirs) / busy_cores * 100]),
        replication.case("memory of a node", "MiB", "lower", memory[:1], memory[1:], PEER, "resident, after the loads")]
