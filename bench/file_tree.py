"""One client unpacks, stats, reads and removes a tree of small files: through FUSE on three replicas, beside CephFS on
as many, and beside ext4 on one device. This is a part of `file`. CAIRN_TREE_FILES sets the number of files.

Each case has a new mount, so the client's caches are cold unless the case is called "repeated". Unpacking and
removing are timed until the unmount is complete. A `sync` would not do: Linux does not pass it on to ceph-fuse."""

import contextlib
import dataclasses
import functools
import io
import os
import pathlib
import random
import subprocess
import tarfile
import time
from collections.abc import Callable
from typing import Any

import lib
from file_mounts import CephFs, Mounted, cairn_mount, ext4_mount
from file_sides import Cairn, Figures, cpu_seconds_at_rest, make_ext4
from replication_sides import fast_devices
from storage import KIB

Work = Callable[[pathlib.Path], object]
FILES, QUICK_FILES, RUNS_MAX = 10_000, 40, 3
FILES_OF_DIRECTORY, DIRECTORIES_OF_DIRECTORY = 20, 8
DEVICE_MIB, OSD_MIB = 1024, 2048  # The MDS's journal alone grows to 512 MiB.
WRITE_BACK = ", write-back"


@dataclasses.dataclass(frozen=True)
class Side:
    mount: Callable[[], Mounted]
    servers: list[int]


def output_of(directory: pathlib.Path, *command: object) -> bytes:
    return subprocess.run([*map(str, command)], cwd=directory, stdout=subprocess.PIPE, check=True).stdout


class Tree:
    """Like source code: half of the files have less than 4 KiB, and one in eight more than 16 KiB."""

    def __init__(self, archive: pathlib.Path, count: int) -> None:
        self.archive = archive
        self.files: dict[str, bytes] = {}
        chance, directories = random.Random(1), ["tree"]
        for number in range((count - 1) // FILES_OF_DIRECTORY):
            directories.append(f"{directories[number // DIRECTORIES_OF_DIRECTORY]}/d{number}")
        for number in range(count):
            size = min(1 + int(4 * KIB * chance.lognormvariate(0, 1.2)), 256 * KIB)
            self.files[f"{directories[number // FILES_OF_DIRECTORY]}/f{number}"] = chance.randbytes(size)
        with tarfile.open(archive, "w") as packed:
            for path in sorted([*directories, *self.files]):
                entry = tarfile.TarInfo(path)
                entry.size, entry.mtime = len(self.files.get(path, b"")), 1_700_000_000
                if path not in self.files:
                    entry.type, entry.mode = tarfile.DIRTYPE, 0o755
                packed.addfile(entry, io.BytesIO(self.files.get(path, b"")))
        self.synced = list(self.files.values())[::10]

    def unpack(self, top: pathlib.Path) -> None:
        output_of(top, "tar", "-xf", self.archive)

    def stat(self, top: pathlib.Path) -> bytes:
        return output_of(top, "find", "tree", "-type", "f", "-printf", r"%p %s\n")

    def read(self, top: pathlib.Path) -> bytes:
        return output_of(top, "tar", "-cf", "-", "tree")

    def remove(self, top: pathlib.Path) -> None:
        output_of(top, "rm", "-r", "tree")

    def write_with_fsync(self, top: pathlib.Path) -> None:
        (top / "tree").mkdir()
        for number, body in enumerate(self.synced):
            with open(top / "tree" / str(number), "xb", buffering=0) as file:
                file.write(body)
                os.fsync(file)

    def has_sizes(self, listed: bytes) -> bool:
        return set(listed.decode().splitlines()) == {f"{path} {len(body)}" for path, body in self.files.items()}

    def has_bodies(self, archive: bytes) -> bool:
        with tarfile.open(fileobj=io.BytesIO(archive)) as packed:
            return self.files == {entry.name: body.read() for entry in packed if (body := packed.extractfile(entry))}


def seconds_until_durable(side: Side, work: Work) -> float:
    with side.mount() as top:
        began = time.monotonic()
        work(top)
    seconds = time.monotonic() - began
    cpu_seconds_at_rest(side.servers)
    return seconds


def one_turn(side: Side, tree: Tree) -> Figures:
    """Files a second, by case."""
    count = len(tree.files)
    rates = {"tree unpack": count / seconds_until_durable(side, tree.unpack)}
    for title, work, is_right in (("tree stat", tree.stat, tree.has_sizes), ("tree read", tree.read, tree.has_bodies)):
        outputs = []
        with side.mount() as top:
            for suffix in ("", ", repeated"):
                began = time.monotonic()
                outputs.append(work(top))
                rates[title + suffix] = count / (time.monotonic() - began)
        if not all(map(is_right, outputs)):
            raise SystemExit(f"bench: {title} did not find what was unpacked")
    rates["tree remove"] = count / seconds_until_durable(side, tree.remove)
    with side.mount() as top:
        began = time.monotonic()
        tree.write_with_fsync(top)
        rates["create with fsync"] = len(tree.synced) / (time.monotonic() - began)
    seconds_until_durable(side, tree.remove)
    return rates


def cases_of(turns: dict[str, list[Figures]], ceph: str) -> list[dict[str, Any]]:
    cases = []
    for title in turns[""][0]:
        rates = {side: [turn[title] for turn in its] for side, its in turns.items()}
        for mode in ("", WRITE_BACK):
            made = lib.make_case(title + mode, "files/s", "higher", rates[mode], rates.get("ceph"), ceph)
            if ceph:
                made["note"] = f"aim: a ratio of 3; gate: above 1: {'met' if made['ratio'] > 1 else 'MISSED'}"
            cases.append(made)
        cases += [lib.make_case(f"{title}, beside {peer}", "files/s", "higher", rates[""], rates[peer], peer)
                  for peer in ("ext4", lib.TRUSTED)]
    return cases


def run(ctx: lib.Context) -> list[dict[str, Any]]:
    tree = Tree(ctx.scratch / "tree.tar", int(os.environ.get("CAIRN_TREE_FILES", QUICK_FILES if ctx.quick else FILES)))
    with fast_devices(4, DEVICE_MIB) as devices, contextlib.ExitStack() as stack:
        if not devices or not os.path.exists("/dev/fuse"):
            print("  no right to make loop devices, or no FUSE: nothing to measure on")
            return []
        cairn, ceph_name = Cairn(ctx, devices[:3], stack), ""
        nodes = [node.process.pid for node in cairn.cluster.nodes]
        trusted = Cairn(ctx, stack.enter_context(fast_devices(3, DEVICE_MIB)), stack, {**lib.ON_TRUSTED_NETWORK})
        make_ext4(devices[3])
        sides = {"": Side(functools.partial(cairn_mount, cairn), nodes),
                 WRITE_BACK: Side(functools.partial(cairn_mount, cairn, "--write-back"), nodes),
                 lib.TRUSTED: Side(functools.partial(cairn_mount, trusted),
                                   [node.process.pid for node in trusted.cluster.nodes]),
                 "ext4": Side(functools.partial(ext4_mount, ctx, devices[3]), [])}
        if CephFs.installed():
            ceph = CephFs(ctx, stack.enter_context(fast_devices(3, OSD_MIB)), stack)
            sides["ceph"], ceph_name = Side(ceph.mount, ceph.pids()), ceph.name
        else:
            print("  CephFS is missing: scripts/setup.sh --bench")
        turns: dict[str, list[Figures]] = {name: [] for name in sides}
        for _ in range(min(ctx.runs, RUNS_MAX)):
            for name, side in sides.items():
                turns[name].append(one_turn(side, tree))
    cases = cases_of(turns, ceph_name)
    for made in cases:
        print(lib.row(made), flush=True)
    return cases
