"""An emulated ARM64 machine. Its root is the sysroot of `make arm64`, and it sees the source tree at the same path."""

import json
import os
import pathlib
import shutil
import tempfile
import threading

from cairntest import guest, network, suite
from cairntest import node as nodes
from cairntest.cluster import Member, eventually

BIN = nodes.ROOT / "build/arm64"
# By the page size in KiB. The first has only ARMv8.0, and no pages of 16 KiB.
PROCESSORS = {4: "cortex-a72", 16: "neoverse-n1"}
ADDRESS = f"{network.SUBNET}.50"
CARD = ["-netdev", "tap,id=lan,ifname=guest,script=no,downscript=no", "-device", "virtio-net-pci,netdev=lan,romfile="]


class ArmGuest(guest.Guest):
    root = nodes.ROOT / "build/arm64-system/root"
    busybox = root / "bin/busybox"

    def __init__(self, page_kib, disk, shares=(), qemu=()):
        """`disk` is an ext4 image, since the other file systems have no O_DIRECT."""
        if not BIN.exists():
            raise guest.GuestError(f"{BIN} is missing: run make arm64")
        super().__init__(kernel=self.root / f"kernels/{page_kib}k", memory_mib=4096, shares=[nodes.ROOT, *shares],
                         modules=["virtio_blk", "ext4", "fuse", "tcp_diag"],
                         append="console=ttyAMA0 cryptomgr.notests",
                         qemu=["-drive", f"file={disk},format=raw,if=virtio,cache=unsafe,discard=unmap", *qemu])
        self.page_kib = page_kib

    def machine(self):
        return [suite.need("qemu-system-aarch64"), "-machine", "virt", "-cpu", PROCESSORS[self.page_kib]]

    def start_with_disk_at(self, folder, command):
        script = f'test "$(getconf PAGESIZE)" = {self.page_kib << 10}; mkdir -p "$0"; mount /dev/vda "$0"; exec "$@"'
        self.start(["sh", "-ec", script, folder, *command], cwd="/")


def make_disk(path, *options):
    suite.run([suite.need("mkfs.ext4"), "-q", "-E", "lazy_journal_init", *options, path, "32G"])
    return path


def run(page_kib, command, seconds):
    """The status and the output of a command, in a guest of its own."""
    with tempfile.TemporaryDirectory(dir=nodes.scratch_folder()) as folder:
        machine = ArmGuest(page_kib, make_disk(pathlib.Path(folder) / "disk"))
        variables = [f"{name}=/scratch/" for name in ("TMPDIR", "TEST_TMPDIR", "CAIRN_TEST_TMP")]
        variables += [f"{name}={value}" for name, value in os.environ.items() if name.startswith("GTEST_")]
        machine.start_with_disk_at("/scratch", ["env", f"CAIRN_BIN={BIN}", *variables, *command])
        return machine.wait(seconds)


class ArmNode(Member):
    """A node at ADDRESS, behind the tap device `guest`. Its first start copies `data` to its disk."""

    def __init__(self, page_kib, settings, token=None):
        super().__init__(settings={**settings, "listen.default": ADDRESS}, token=token, command=[str(BIN / "cairnd")])
        self.data.mkdir(mode=0o700)
        self.disk = self.folder / "disk"
        self.guest = ArmGuest(page_kib, self.disk, [self.folder], CARD)
        self.logger = None

    def start(self, seconds=900):
        if not self.disk.exists():
            make_disk(self.disk, "-d", self.data)
        self.ready_path.unlink(missing_ok=True)
        script = (f"busybox ip addr add {ADDRESS}/24 dev eth1; busybox ip link set eth1 up; "
                  'rm -rf "$0/lost+found"; chmod 700 "$0"; exec "$@"')
        self.guest.start_with_disk_at(self.data, ["sh", "-ec", script, self.data, *self.arguments()])
        self.process = self.guest.process
        self.logger = threading.Thread(target=self._copy_log, daemon=True)
        self.logger.start()
        eventually(lambda: self.ready_path.exists() or not self.alive(), "the ARM64 node is ready", seconds)
        if not self.alive():
            raise nodes.NodeError(f"the guest has ended:\n{self.log_tail()}")
        self.ready = json.loads(self.ready_path.read_text())
        return self

    def _copy_log(self):
        with open(self.log_path, "ab", buffering=0) as log:
            shutil.copyfileobj(self.guest.output.raw, log)

    def kill(self):
        """The whole machine."""
        super().kill()
        self.logger.join()
        self.guest.close()

    def close(self):
        if self.process:
            self.kill()
        super().close()
