"""The mounts that bench/file_tree.py compares. Leaving one's `with` unmounts it, and all changes are then durable."""

import contextlib
import os
import pathlib
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence

import bluestore
import lib
from file_sides import FILE_SYSTEM, Cairn

sys.path.insert(0, str(lib.ROOT / "tests/lib"))
from cairntest import cluster as clusters  # noqa: E402
from cairntest import mounts  # noqa: E402

Mounted = contextlib.AbstractContextManager[pathlib.Path]


@contextlib.contextmanager
def fuse_mount(ctx: lib.Context, *command: object) -> Iterator[pathlib.Path]:
    """The command gets the directory as its last word, and ends when it has stored everything."""
    directory, log = pathlib.Path(tempfile.mkdtemp(dir=ctx.scratch)), ctx.scratch / "mount.log"
    with open(log, "wb") as out, subprocess.Popen([*map(str, command), directory], stdout=out, stderr=out) as process:
        try:
            clusters.eventually(lambda: process.poll() is not None or os.path.ismount(directory), "it is mounted")
            if process.poll() is None:
                yield directory
                mounts.unmount(directory)  # It is busy while ceph-fuse remounts it to drop the kernel's names.
        except BaseException:
            process.kill()
            subprocess.run(["umount", "--force", "--lazy", directory], check=False)
            raise
    if process.returncode != 0:
        raise SystemExit(f"bench: {command[0]} ended with {process.returncode}:\n{log.read_text()[-2000:]}")


def cairn_mount(cairn: Cairn, *options: str) -> Mounted:
    return fuse_mount(cairn.ctx, cairn.ctx.program("cairn"), "--data", cairn.node.data, "fs", "mount", "--foreground",
                      *options, FILE_SYSTEM)


@contextlib.contextmanager
def ext4_mount(ctx: lib.Context, device: pathlib.Path) -> Iterator[pathlib.Path]:
    directory = pathlib.Path(tempfile.mkdtemp(dir=ctx.scratch))
    subprocess.run(["mount", "-o", "noatime", device, directory], check=True)
    try:
        yield directory
    finally:
        subprocess.run(["umount", directory], check=True)


class CephFs:
    """An OSD for each device, as many replicas of data and metadata, and one MDS, with Ceph's defaults."""

    def __init__(self, ctx: lib.Context, devices: Sequence[pathlib.Path], stack: contextlib.ExitStack) -> None:
        self.ctx = ctx
        self.ceph = stack.enter_context(bluestore.Cluster(ctx.scratch / "ceph", *devices, settings=""))
        self.ceph.tool("ceph", "osd", "pool", "create", "metadata", 16, 16)
        self.ceph.tool("ceph", "fs", "new", FILE_SYSTEM, "metadata", bluestore.POOL)
        self.ceph.spawn("ceph-mds", "a")
        clusters.eventually(lambda: "up:active" in self.ceph.tool("ceph", "mds", "stat"), "the MDS is active")
        self.name = f"CephFS {self.ceph.tool('ceph-fuse', '--version').split()[2]}, ceph-fuse"

    @staticmethod
    def installed() -> bool:
        return bool(bluestore.installed() and lib.have("ceph-mds") and lib.have("ceph-fuse"))

    def mount(self) -> Mounted:
        return fuse_mount(self.ctx, "ceph-fuse", "-c", self.ceph.config, "-f")

    def pids(self) -> list[int]:
        return [process.pid for process in self.ceph.processes]
