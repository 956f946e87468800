"""Part of the benchmark erasure: Cairn and MinIO, each on six devices, of which they lose the first two."""

import contextlib
import os
import pathlib
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from typing import Protocol

import lib
from s3_servers import BUCKET, Server
from storage import MIB

sys.path.insert(0, str(lib.ROOT / "tests/lib"))
from cairntest import coded, minio  # noqa: E402
from cairntest import s3 as clients  # noqa: E402
from cairntest.cluster import Member  # noqa: E402

DISKS, LOST = 6, 2
MAX_REACTORS = 64


class Side(Protocol):
    def server(self) -> Server:
        """For loads, until the next restart."""

    def lose_two_disks(self) -> None:
        """With a restart, which also empties the server's own caches."""

    def rebuild(self) -> tuple[float, float]:
        """Onto empty disks. Returns the seconds, and the CPU seconds."""


def wait_until(condition: Callable[[], object], what: str, pause: float = 0.02) -> None:
    deadline = time.monotonic() + 600
    while not condition():
        if time.monotonic() > deadline:
            raise RuntimeError(f"waited in vain until {what}")
        time.sleep(pause)


def blank(device: pathlib.Path) -> None:
    with open(device, "r+b") as out:
        out.write(bytes(4 * MIB))
        os.fsync(out.fileno())


class CairnSide:
    def __init__(self, ctx: lib.Context, devices: Sequence[pathlib.Path], stack: contextlib.ExitStack) -> None:
        os.environ["CAIRN_BIN"], os.environ["CAIRN_TEST_TMP"] = str(ctx.build), str(ctx.scratch)
        self.ctx, self.devices = ctx, devices
        for device in devices:
            blank(device)
        self.node = Member()
        # MinIO uses every core, and Cairn's default leaves one free.
        self.node.settings = {"ports.base": 0, "device.path": ",".join(map(str, devices)),
                              "reactors": min(len(os.sched_getaffinity(0)), MAX_REACTORS)}
        stack.callback(self.node.close)
        self.node.start().answer("pool", "create", "coded", "--erasure", "4+2", "--default-for-buckets")
        del self.node.settings["device.path"]
        coded.settle(self.node)
        self.node.s3().create_bucket(BUCKET)

    def server(self) -> Server:
        return Server(self.ctx, self.node.s3(), [self.node.process.pid])

    def await_deletes(self, live_bytes: int) -> None:
        """Of overwritten objects, which would otherwise be rebuilt too."""
        while self.node.answer("pool", "show", "coded")["stored_bytes"] > live_bytes:
            time.sleep(0.5)

    def lose_two_disks(self) -> None:
        self.node.stop()
        for device in self.devices[:LOST]:
            blank(device)
        self.node.start()

    def rebuild(self) -> tuple[float, float]:
        lost = [disk["id"] for disk in self.node.answer("device", "list")["devices"] if disk["state"] == "missing"]
        for device in self.devices[:LOST]:
            self.node.answer("device", "add", str(device))
        began, cpu_before = time.monotonic(), lib.cpu_seconds(self.node.process.pid)
        for disk in lost:
            self.node.answer("device", "remove", disk)
        wait_until(lambda: self.node.health()["healthy"], "Cairn is healthy", 0.07)
        spent = time.monotonic() - began, lib.cpu_seconds(self.node.process.pid) - cpu_before
        coded.settle(self.node)
        return spent


class MinioSide:
    @staticmethod
    def install() -> pathlib.Path:
        return minio.programs() / "minio"

    def __init__(self, ctx: lib.Context, devices: Sequence[pathlib.Path], stack: contextlib.ExitStack) -> None:
        self.ctx, self.devices, self.program = ctx, devices, self.install()
        version = subprocess.run([self.program, "--version"], capture_output=True, text=True, check=True).stdout
        self.name = f"MinIO {version.split()[2]}"
        self.drives = [ctx.scratch / f"drive{number}" for number in range(len(devices))]
        self.log = ctx.scratch / "minio.log"
        self.process: subprocess.Popen[bytes] | None = None
        stack.callback(self.close)
        for number in range(len(devices)):
            self.format(number)
        self.start()
        self.client.create_bucket(BUCKET)

    def format(self, number: int) -> None:
        device, drive = self.devices[number], self.drives[number]
        options = "nodiscard,lazy_itable_init=0,lazy_journal_init=0"
        subprocess.run(["mkfs.ext4", "-qF", "-E", options, device], check=True)
        if drive.is_file():
            drive.unlink()
        drive.mkdir(exist_ok=True)
        subprocess.run(["mount", "-o", "noatime", device, drive], check=True)

    def start(self) -> None:
        port = lib.free_port()
        environment = {"HOME": str(self.ctx.scratch), "MINIO_UPDATE": "off", "MINIO_BROWSER": "off",
                       "MINIO_ROOT_USER": minio.ROOT_USER, "MINIO_ROOT_PASSWORD": minio.ROOT_SECRET,
                       "MINIO_STORAGE_CLASS_STANDARD": f"EC:{LOST}", "MINIO_CI_CD": "on"}
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen([self.program, "server", "--address", f"127.0.0.1:{port}", *self.drives],
                                            env=environment, stdout=log, stderr=log)
        self.client = clients.Client(f"127.0.0.1:{port}", minio.ROOT_USER, minio.ROOT_SECRET)
        lib.wait_port(port, 120)
        wait_until(lambda: self.client.request("GET").status == 200, "MinIO serves")

    def stop(self) -> None:
        if self.process:
            self.process.terminate()
            self.process.wait()

    def close(self) -> None:
        self.stop()
        for drive in filter(os.path.ismount, self.drives):
            subprocess.run(["umount", drive], check=True)

    def server(self) -> Server:
        assert self.process
        return Server(self.ctx, self.client, [self.process.pid])

    def lose_two_disks(self) -> None:
        self.stop()
        for drive in self.drives[:LOST]:
            subprocess.run(["umount", drive], check=True)
            drive.rmdir()
            drive.touch()  # It would heal into an empty folder at once.
        self.start()

    def rebuild(self) -> tuple[float, float]:
        """From when it says that it heals, since it takes up to ten seconds to notice a new disk."""
        self.stop()
        for number in range(LOST):
            self.format(number)
        self.start()
        assert self.process
        new = self.drives[:LOST]
        wait_until(lambda: "Healing drive" in self.log.read_text(), "MinIO begins to heal")
        began, cpu_before = time.monotonic(), lib.cpu_seconds(self.process.pid)
        objects = len(os.listdir(self.drives[-1] / BUCKET))
        wait_until(lambda: all(len(list(one.glob(f"{BUCKET}/*"))) == objects for one in new), "MinIO has healed")
        spent = time.monotonic() - began, lib.cpu_seconds(self.process.pid) - cpu_before
        wait_until(lambda: self.log.read_text().count("is finished") >= LOST, "MinIO rests")
        return spent
