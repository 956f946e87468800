"""The CPU time that one node spends on a random 4 KiB write at depth 32, over 100 GiB and over 1 GiB.

Both volumes hold the same number of pages. The gate is a ratio of at most 1.3 with all chunk maps in memory."""

import contextlib
import os
from typing import Any

import lib
from replication_sides import fast_devices
from storage import KIB, MIB

from cairntest.node import Node  # replication_sides has added its folder to the path.

PAGE = 4 * KIB
SPREAD = 100
# Sparse. Each spread page takes a 64 KiB unit, and the map cache gets at most a thousandth of the device.
DEVICE_MIB = 256 * 1024
CHECKPOINTS_PER_TURN = 12  # So that a partial one at either end hardly counts.


class SpreadVolume:
    """A node with one volume, in which every `spread`-th page is written."""

    def __init__(self, ctx: lib.Context, stack: contextlib.ExitStack, spread: int, program: str | None = None) -> None:
        self.ctx, self.spread, self.seed = ctx, spread, 0
        device, = stack.enter_context(fast_devices(1, DEVICE_MIB, sparse=True))
        settings = {"device.path": device, "reactors": 1, "engine.discard": "off"}
        self.node = stack.enter_context(Node(None, settings, command=[program] if program else None,
                                             scratch=ctx.scratch))
        created = self.node.cli("volume", "create", "bench", f"{(32 if ctx.quick else 1024) * spread}MiB")
        if created.returncode:
            raise SystemExit(f"bench: creating the volume failed: {created.stderr}")
        self.write("--one-pass")

    def write(self, *options: str) -> int:
        """Returns the number of writes."""
        self.seed += 1
        report = self.ctx.json(self.ctx.program("cairn-bench"), "nvme", self.node.endpoint("nvmf"), "--op", "write",
                               "--depth", 32, "--stride", PAGE * self.spread, "--seed", self.seed, "--sleep",
                               "--overwrite", "--json", *options, timeout=600)
        return int(report["runs"][0]["operations"])

    def cpu_us_per_write(self) -> float:
        """Of all threads, so it includes the metadata store's flushes and compactions."""
        last = self.node.metric("engine_checkpoints_total") + (0 if self.ctx.quick else CHECKPOINTS_PER_TURN)
        before, writes = lib.cpu_seconds(self.node.process.pid), 0
        while writes == 0 or self.node.metric("engine_checkpoints_total") < last:
            writes += self.write("--seconds", "1")
        return float(lib.cpu_seconds(self.node.process.pid) - before) * 1e6 / writes

    def restart_with_half_of_its_maps(self) -> None:
        self.node.settings["engine.map"] = f"{max(1, int(self.node.metric('engine_map_bytes')) // 2 // MIB)}MiB"
        self.node.stop()
        self.node.start()


def run(ctx: lib.Context) -> list[dict[str, Any]]:
    os.environ["CAIRN_BIN"] = str(ctx.build)
    with fast_devices(1, 1) as devices:
        if not devices:
            print("  no right to make loop devices: nothing to measure on")
            return []
    with contextlib.ExitStack() as stack:
        small, large = SpreadVolume(ctx, stack, 1), SpreadVolume(ctx, stack, SPREAD)
        sides = (large.cpu_us_per_write, small.cpu_us_per_write)
        cases = [ctx.compare("write over 100 GiB, CPU", "us/op", "lower", *sides, "over 1 GiB", "gate: 1.3")]
        large.restart_with_half_of_its_maps()
        cases.append(ctx.compare("the same, half of the maps cached", "us/op", "lower", *sides, "over 1 GiB"))
    return cases
