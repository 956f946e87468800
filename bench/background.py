"""A client's p99 beside a rebuild, a backup and a restore, on four nodes with TLS, beside the last release.

The client writes 4 KiB at depth 1, from a second before the work. It never pauses, which would let the work speed up.
The work is the drain of a node that follows the volume, a full backup of it to a fifth node, and its restore."""

import concurrent.futures
import contextlib
import pathlib
import time
from collections.abc import Callable
from typing import Any

import lib
from replication import SMALL_SPAN_MIB, Case, case
from replication_placement import RELEASE
from replication_sides import Cairn, Figures, fast_devices, has_loop_devices
from storage import KIB, MIB

from cairntest import cluster as clusters  # replication_sides has put it on the path
from cairntest import offsite, release, tenants

TURNS, DEVICE_MIB = 7, 1536
LEAD_SECONDS, SECONDS = 1, 4
DELETE_SECONDS = 3  # so that the deletes do not delay the next turn
WORK = ("a rebuild", "a backup", "a restore")


class Side:
    def __init__(self, ctx: lib.Context, stack: contextlib.ExitStack, name: str, program: str | None) -> None:
        *devices, fourth = stack.enter_context(fast_devices(4, DEVICE_MIB))
        self.cairn = Cairn(ctx, devices, stack, 16 if ctx.quick else SMALL_SPAN_MIB, program=program)
        self.cairn.cluster.add({"device.path": fourth})
        self.node, self.name, self.turn = self.cairn.cluster.nodes[0], name, 0
        self.settle()
        self.cairn.wait_for_first_tries()

    def settle(self) -> None:
        self.cairn.cluster.wait_healthy()
        clusters.eventually(lambda: self.node.health()["settled"], "the cluster has settled")

    def p99_us(self, seconds: float) -> float:
        return self.cairn.run("write", 4 * KIB, 1, seconds)["p99_us"]

    def beside(self, work: Callable[[], object]) -> float:
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            client = pool.submit(self.p99_us, LEAD_SECONDS + SECONDS)
            time.sleep(LEAD_SECONDS)
            work()
            return client.result()

    def find_follower(self) -> Any:
        """Of the volume: its journal grows with the client's writes."""
        leader = self.cairn.preferred_path(1)
        others = [node for node in self.cairn.cluster.nodes if node.endpoint("nvmf") != leader]

        def journaled(node: Any) -> float:
            return float(node.metric("engine_written_bytes_total", kind="journal"))
        before = {node.id: journaled(node) for node in others}
        self.p99_us(0.2)
        return max(others, key=lambda node: journaled(node) - before[node.id])

    def beside_rebuild(self) -> float:
        follower = self.find_follower()
        before = self.fetched()
        found = self.beside(lambda: self.node.answer("node", "drain", follower.id))
        if self.fetched() - before < self.cairn.span_mib * MIB:
            raise SystemExit("bench: the drain has not rebuilt the volume")
        self.node.answer("node", "drain", follower.id, "--stop")
        self.settle()
        return found

    def fetched(self) -> float:
        return self.cairn.total("replica_fetched_bytes_total")

    def one_turn(self, s3: Any, scratch: pathlib.Path) -> Figures:
        self.turn += 1
        remote = f"{self.name}-{self.turn}"
        s3.create_bucket(remote)
        offsite.register(self.node, remote, s3, remote, scratch / "backup-key")
        made: dict[str, str] = {}

        def back_up() -> None:
            made.update(self.node.answer("backup", "create", "--volume", "bench0", "--remote", remote))

        def restore() -> None:
            self.node.answer("backup", "restore", made["id"], "--remote", remote, "--as", "restored")
        found = {"rest": self.p99_us(2),
                 "a rebuild": self.beside_rebuild(),
                 "a backup": self.beside(back_up), "a restore": self.beside(restore)}
        self.node.answer("volume", "remove", "restored")
        for snapshot in self.node.answer("snapshot", "list")["snapshots"]:
            name = f"bench0@{snapshot['name']}"
            self.node.answer("snapshot", "label", name, "--remove", f"cairn/hold.{remote}")
            self.node.answer("snapshot", "remove", name)
        time.sleep(0 if self.cairn.ctx.quick else DELETE_SECONDS)
        print(f"  turn {self.turn}, {self.name}: {found}", flush=True)
        return found


def run(ctx: lib.Context) -> list[Case]:
    if not has_loop_devices():
        return []
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(clusters.Member("8GiB", scratch=ctx.scratch))
        s3 = tenants.User.create(server, "receiver")
        sides = [Side(ctx, stack, "ours", None)]
        if not ctx.quick:
            sides.append(Side(ctx, stack, "release", release.cairnd()))
        count = 1 if ctx.quick else TURNS
        turns = [{side.name: side.one_turn(s3, ctx.scratch) for side in sides} for _ in range(count)]

    def column(side: str, work: str) -> list[float]:
        return [turn[side][work] for turn in turns if side in turn]
    return [case(f"p99 beside {work}{suffix}", "us", "lower", column("ours", work), theirs, peer)
            for work in WORK
            for suffix, theirs, peer in (("", column("release", work), RELEASE),
                                         (" / rest", column("ours", "rest"), "at rest"))]
