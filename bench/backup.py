"""Backups and restores of a volume and of files, beside restic with the same data, cores and MinIO.
docs/internals/benchmarks.md describes the method."""

import concurrent.futures
import contextlib
import os
import pathlib
import random
import shutil
import sys
import time
import unittest
from collections.abc import Callable
from typing import Any

import lib
from storage import KIB, MIB

sys.path.insert(0, str(lib.ROOT / "tests/lib"))
from cairntest import cluster, files, minio, nvme, offsite, suite  # noqa: E402

PAGE = 4 * KIB
VOLUME_MIB, CHANGED_PAGES = 512, 100
FILES, FILE_BYTES = 2000, 32 * KIB
RUNS = 3
Figures = dict[tuple[str, str], float]  # by case and unit


def content(size: int) -> bytes:
    """It compresses to half, and has no duplicate pages."""
    return b"".join(os.urandom(PAGE // 2) + bytes(PAGE // 2) for _ in range(size // PAGE))


class Volume:
    """The same data in Cairn and at `path`."""

    name, option = "volume", "--volume"

    def __init__(self, node: cluster.Member, quick: bool) -> None:
        self.node, self.path = node, node.folder / "volume.raw"
        with open(self.path, "wb") as image:
            image.writelines(content(MIB) for _ in range(16 if quick else VOLUME_MIB))
        node.answer("volume", "import", self.name, str(self.path))

    def change(self) -> None:
        with (nvme.Host(self.node.endpoint("nvmf"), "nqn.2026-12.io.cairn:default", 1, 1) as disk,
              open(self.path, "r+b") as image):
            for offset in random.sample(range(0, self.path.stat().st_size, PAGE), CHANGED_PAGES):
                page = content(PAGE)
                disk.write(offset, page)
                os.pwrite(image.fileno(), page, offset)

    def check(self, restored: str) -> None:
        image = self.node.folder / "restored.raw"
        self.node.answer("volume", "export", restored, str(image))
        suite.run(["cmp", self.path, image])
        image.unlink()


class Tree:
    name, option = "files", "--fs"

    def __init__(self, node: cluster.Member, quick: bool) -> None:
        self.node, self.path = node, node.folder / "files"
        self.numbers = range(100 if quick else FILES)
        node.answer("fs", "create", self.name)
        self.write(self.numbers)

    def write(self, numbers: range) -> None:
        with files.mounted(self.node, self.name) as (mount, _):
            for number in numbers:
                data = content(FILE_BYTES)
                for root in (mount, self.path):
                    directory = root / str(number // 100)
                    directory.mkdir(parents=True, exist_ok=True)
                    (directory / str(number)).write_bytes(data)

    def change(self) -> None:
        self.write(self.numbers[::100])

    def check(self, restored: str) -> None:
        with files.mounted(self.node, restored) as (mount, _):
            suite.run(["diff", "-r", self.path, mount])


class Cairn:
    """Each instance has a new repository."""

    def __init__(self, source: Volume | Tree, server: minio.Minio, name: str) -> None:
        self.source, self.node, self.bucket = source, source.node, f"cairn-{name}"
        server.root.create_bucket(self.bucket)
        offsite.register(self.node, self.bucket, server.root, self.bucket, self.node.folder / "key")

    def back_up(self) -> None:
        self.backup = self.node.answer("backup", "create", self.source.option, self.source.name,
                                       "--remote", self.bucket)["id"]

    def restore(self) -> None:
        self.node.answer("backup", "restore", self.backup, "--remote", self.bucket, "--as", self.bucket)

    def check(self) -> None:
        self.source.check(self.bucket)

    def cpu_seconds(self) -> float:
        return children_cpu_seconds() + lib.cpu_seconds(self.node.process.pid)


class Restic:
    def __init__(self, source: Volume | Tree, server: minio.Minio, name: str) -> None:
        self.path, self.bucket = source.path, f"restic-{name}"
        self.target: pathlib.Path = source.node.folder / self.bucket
        self.env = {"PATH": os.environ["PATH"], "HOME": str(source.node.folder), "RESTIC_PASSWORD": "bench",
                    "RESTIC_REPOSITORY": f"s3:http://{server.endpoint}/{self.bucket}",
                    "AWS_ACCESS_KEY_ID": minio.ROOT_USER, "AWS_SECRET_ACCESS_KEY": minio.ROOT_SECRET}
        self.restic("init", "--repository-version", "2")

    def restic(self, *arguments: str) -> None:
        suite.run(["restic", "--quiet", *arguments], env=self.env, cwd=self.path.parent)

    def back_up(self) -> None:
        self.restic("backup", self.path.name)

    def restore(self) -> None:
        self.restic("restore", "latest", "--target", str(self.target))
        suite.run(["sync", "--file-system", self.target])  # Cairn's restore is durable too.

    def check(self) -> None:
        suite.run(["diff", "-r", self.path, self.target / self.path.name])
        shutil.rmtree(self.target)

    def cpu_seconds(self) -> float:
        return children_cpu_seconds()


def children_cpu_seconds() -> float:
    times = os.times()
    return times.children_user + times.children_system


class Comparison:
    """One run, on a new node and a new MinIO."""

    def __init__(self, ctx: lib.Context, node: cluster.Member, server: minio.Minio) -> None:
        self.ctx, self.node, self.server = ctx, node, server
        self.figures: dict[type, Figures] = {Cairn: {}, Restic: {}}

    def sides(self, source: Volume | Tree, name: str) -> list[Cairn | Restic]:
        return [Cairn(source, self.server, name), Restic(source, self.server, name)]

    def stored_bytes(self, bucket: str) -> int:
        s3 = self.server.root
        return sum(int(s3.head(bucket, key).headers["content-length"]) for key in s3.list_keys(bucket))

    def settle(self) -> None:
        """No step pays for the writes of an earlier one."""
        self.node.answer("checkpoint")
        suite.run(["sync", "--file-system", self.node.folder])

    def measure(self, side: Cairn | Restic, case: str, step: Callable[[], None]) -> None:
        self.settle()
        cpu, began = side.cpu_seconds(), time.monotonic()
        step()
        self.figures[type(side)] |= {(case, "s"): time.monotonic() - began,
                                     (f"{case}, CPU", "s"): side.cpu_seconds() - cpu}

    def measure_backup(self, side: Cairn | Restic, case: str) -> None:
        before = self.stored_bytes(side.bucket)
        self.measure(side, case, side.back_up)
        self.figures[type(side)][f"{case}, stored", "MiB"] = (self.stored_bytes(side.bucket) - before) / MIB

    def transfers(self, source: Volume | Tree) -> None:
        sides = self.sides(source, source.name)
        for side in sides:
            self.measure_backup(side, f"{source.name}, first backup")
        source.change()
        for side in sides:
            self.measure_backup(side, f"{source.name}, incremental")
        for side in sides:
            self.measure(side, f"{source.name}, restore", side.restore)
            side.check()

    def client_p99_us(self, seconds: float) -> float:
        return self.ctx.json(self.ctx.program("cairn-bench"), "nvme", self.node.endpoint("nvmf"), "--depth", 1,
                             "--sleep", "--seconds", max(seconds, 0.05), "--json", timeout=120)["runs"][0]["p99_us"]

    def latency(self, volume: Volume) -> None:
        """Apart from the transfers, whose CPU time must not include a client's requests."""
        for side in self.sides(volume, "latency"):
            figures = self.figures[type(side)]
            for case, step in (("first backup", side.back_up), ("restore", side.restore)):
                seconds = min(0.8 * figures[f"volume, {case}", "s"], 4)
                self.settle()
                at_rest = self.client_p99_us(min(seconds, 2))
                with concurrent.futures.ThreadPoolExecutor(1) as pool:
                    running = pool.submit(step)
                    during = self.client_p99_us(seconds)
                    running.result()
                figures[f"client p99, {case}", "us"] = during
                figures[f"client p99, {case} / rest", "times"] = during / at_rest


def run_once(ctx: lib.Context) -> dict[type, Figures]:
    # In the economy mode an idle reactor sleeps, so that CPU time is work.
    settings = {"mode": "economy", "reactors": None, "memory.arena": None, "store.cache": None, "engine.cache": 0}
    with (cluster.Member("1GiB" if ctx.quick else "4GiB", settings, scratch=ctx.scratch) as node,
          minio.Minio(node.folder / "minio") as server):
        comparison, volume = Comparison(ctx, node, server), Volume(node, ctx.quick)
        comparison.transfers(volume)
        comparison.latency(volume)
        if os.geteuid() == 0 and os.path.exists("/dev/fuse"):
            comparison.transfers(Tree(node, ctx.quick))
        else:
            print("  the comparison of files needs root and /dev/fuse", file=sys.stderr)
        return comparison.figures


def install_peers() -> None:
    with contextlib.suppress(unittest.SkipTest):  # run() reports it.
        minio.programs()


def run(ctx: lib.Context) -> list[dict[str, Any]]:
    peer = " ".join(suite.run([suite.need("restic"), "version"]).stdout.split()[:2])
    try:
        runs = [run_once(ctx) for _ in range(min(ctx.runs, RUNS))]
    except unittest.SkipTest as missing:
        print(f"  MinIO {missing}", file=sys.stderr)
        return []
    cases = [lib.make_case(case, unit, "lower", [one[Cairn][case, unit] for one in runs],
                           [one[Restic][case, unit] for one in runs], peer) for case, unit in runs[0][Cairn]]
    print(*map(lib.row, cases), sep="\n", flush=True)
    return cases
