"""One bucket of ten million small objects against one of a million: the server's CPU time for a PUT, a GET and a
listing page, and its resident memory. CAIRN_BENCH_OBJECTS sets the larger number. Half of the keys are written in
ascending order, and half in random order."""

import contextlib
import json
import os
import random
import time
from collections.abc import Sequence
from typing import Any

import lib
import replication_sides
import s3_servers
from s3_servers import BUCKET, Server

PAGE = 1000
OBJECT_BYTES = 64
SLICE = 250_000
PEER = "a tenth of the objects"
PUT, GET, LIST = "CPU time of a PUT", "CPU time of a GET", "CPU time of a listing page"


def key_of(number: int) -> str:
    """The odd multiplier maps different numbers to different keys."""
    return f"a{number:012}" if number % 2 == 0 else f"r{number * 0x9E3779B97F4A7C15 % 2**64:016x}"


class Bucket:
    """A node with one bucket of `objects` objects, whose index has split as far as it needs to."""

    def __init__(self, ctx: lib.Context, stack: contextlib.ExitStack, objects: int, range_objects: int) -> None:
        self.node = s3_servers.start_node(ctx, stack, {
            "reactors": 1, "memory.arena": "256MiB", "store.cache": "64MiB", "s3.index_range_objects": range_objects,
            "device.size": f"{4 + objects // 1_000_000}GiB"})
        self.node.s3().ok("PUT", BUCKET, query=[("policy", "")], body=s3_servers.policy_for("*"))
        self.server = Server(ctx, self.node.s3(), [self.node.process.pid])
        self.random = random.Random(1)
        self.objects = 0
        before = self.cpu_seconds()
        while self.objects < objects:
            self.put(min(SLICE, objects - self.objects))
            print(f"  stored {self.objects:,} of {objects:,} objects", flush=True)
        self.wait_for_splits(1 if ctx.quick else 10)
        self.fill_microseconds = (self.cpu_seconds() - before) * 1e6 / objects
        self.copies = self.node.metric("object_index_moved_total") / objects

    def cpu_seconds(self) -> float:
        return float(lib.cpu_seconds(self.node.process.pid))

    def wait_for_splits(self, quiet_seconds: float) -> None:
        moved = None
        while moved != (moved := self.node.metric("object_index_moved_total")):
            time.sleep(quiet_seconds)

    def send(self, method: str, numbers: Sequence[int]) -> float:
        """Anonymously, because signing takes longer than serving. Returns microseconds of CPU time per request."""
        requests = [f"{method} /{BUCKET}/{key_of(number)}" for number in numbers]
        return 1e6 / self.server.load(requests, OBJECT_BYTES, 0)["per_cpu_second"]

    def put(self, count: int) -> float:
        self.objects += count
        return self.send("PUT", range(self.objects - count, self.objects))

    def list_pages(self, pages: int) -> float:
        before = self.cpu_seconds()
        for _ in range(pages):
            # Every ascending key is followed by all random ones, and so by a full page.
            start = key_of(self.random.randrange(0, self.objects, 2))
            body = self.server.client.ok("GET", BUCKET, query=[("list-type", "2"), ("start-after", start)]).body
            if body.count(b"<Contents>") != PAGE:
                raise SystemExit(f"bench: a listing page has {body.count(b'<Contents>')} keys, not {PAGE}")
        return (self.cpu_seconds() - before) * 1e6 / pages

    def measure(self, requests: int) -> dict[str, float]:
        # The last run's PUTs may have started a split, whose CPU time would count as the GETs'.
        self.wait_for_splits(requests / 10_000)
        return {GET: self.send("GET", [self.random.randrange(self.objects) for _ in range(requests)]),
                LIST: self.list_pages(max(requests // 100, 10)), PUT: self.put(requests)}

    def ranges(self) -> int:
        return int(json.loads(self.node.cli("--json", "bucket", "show", BUCKET).stdout)["index_ranges"])


def run(ctx: lib.Context) -> list[dict[str, Any]]:
    objects = int(os.environ.get("CAIRN_BENCH_OBJECTS", 20 * PAGE if ctx.quick else 10_000_000))
    if objects < 20 * PAGE:
        raise SystemExit(f"bench: CAIRN_BENCH_OBJECTS must be at least {20 * PAGE}, for full listing pages")
    # The default limit at ten million; smaller runs get as many ranges.
    range_objects, requests = min(objects // 20, 500_000), min(objects // 100, 20_000)
    with contextlib.ExitStack() as stack:
        small, large = (Bucket(ctx, stack, count, range_objects) for count in (objects // 10, objects))
        cases: list[dict[str, Any]] = ctx.compare_many([(case, "us", "lower") for case in (PUT, GET, LIST)],
                                                       lambda: large.measure(requests),
                                                       lambda: small.measure(requests), PEER)
        memory = [replication_sides.resident_mib(side.server.pids) for side in (large, small)]
        for case, unit, ours, theirs in (
                ("a PUT while filling, with splits", "us", large.fill_microseconds, small.fill_microseconds),
                ("copies of each record by splits", "copies", large.copies, small.copies),
                ("index ranges", "ranges", large.ranges(), small.ranges()),
                ("resident memory", "MiB", *memory)):
            cases.append(lib.make_case(case, unit, "lower", [ours], [theirs], PEER))
            print(lib.row(cases[-1]), flush=True)
    return cases
