"""The NFS servers that bench/file.py compares, and how their CPU time is counted."""

import contextlib
import os
import pathlib
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from typing import Any

import lib
from storage import MIB

sys.path.insert(0, str(lib.ROOT / "tests/lib"))
from cairntest import cluster as clusters  # noqa: E402

Figures = dict[str, float]
FILE_SYSTEM = "bench"
SPAN = 64 * MIB  # Both sides' caches hold it.
# No peer discards. A discard would free the device's memory, and the next write would pay for allocating it again.
NODE_DEFAULTS = {"reactors": 1, "memory.arena": "auto", "store.cache": "auto", "mode": "automatic",
                 "engine.discard": "off"}


def cpu_seconds(pids: Sequence[int]) -> float:
    """By each process's CPU clock, which unlike /proc/PID/stat doesn't count in steps of 10 ms."""
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)


def cpu_seconds_at_rest(pids: Sequence[int]) -> float:
    """Waits for what a load has left to the background, such as write-back and compaction."""
    step, idle_share, give_up = 0.05, 0.03, time.monotonic() + 30
    spent = cpu_seconds(pids)
    while True:
        time.sleep(step)
        before, spent = spent, cpu_seconds(pids)
        if spent - before < step * idle_share or time.monotonic() > give_up:
            return spent


class NfsServer:
    """`inside` is put before the client's command."""

    def __init__(self, ctx: lib.Context, address: str, path: object, pids: Callable[[], list[int]],
                 inside: Sequence[str] = ()) -> None:
        self.ctx, self.pids, self.directory = ctx, pids, "load"
        self.command = [*inside, ctx.program("cairn-bench"), "nfs", address, "--export", path, "--json"]

    def load(self, op: str, depth: int, *options: object, span: int = SPAN) -> Figures:
        figures: Figures = self.ctx.json(*self.command, "--keep", self.directory, "--span", span, "--op", op,
                                         "--depth", depth, *options, timeout=1800)["runs"][0]
        return figures

    def warm_up(self, op: str, operations: int, *options: object) -> None:
        """At least so many operations in order, however slow the machine is."""
        seconds = 0.1
        while self.load(op, 16, "--sequential", "--sleep", "--seconds", seconds, *options)["operations"] < operations:
            seconds *= 3

    def measure(self, op: str, depth: int, *options: object) -> Figures:
        """The files must exist already, or making them is counted too. A listing counts entries, not calls."""
        before = cpu_seconds(self.pids())
        run = self.load(op, depth, "--sleep", *options)
        spent = cpu_seconds_at_rest(self.pids()) - before
        count = run.get("entries", run["operations"])
        return run | {"rate": run.get("entries_per_second", run["per_second"]), "per_cpu_second": count / spent,
                      "server_cpu_us": spent * 1e6 / count}


class Cairn(NfsServer):
    """A node for each device, with one reactor, and a file system."""

    def __init__(self, ctx: lib.Context, devices: Sequence[pathlib.Path], stack: contextlib.ExitStack,
                 settings: dict[str, object] | None = None) -> None:
        os.environ["CAIRN_BIN"], os.environ["CAIRN_TEST_TMP"] = str(ctx.build), str(ctx.scratch)
        defaults = NODE_DEFAULTS | (lib.AS_BETWEEN_MACHINES if len(devices) > 1 else {})
        self.cluster = clusters.Cluster(1, settings=defaults | (settings or {}), replicas=len(devices))
        stack.callback(self.cluster.__exit__, None)
        self.node = self.cluster.add({"device.path": devices[0]})
        if len(devices) > 1:
            self.cluster.start()
            for device in devices[1:]:
                self.cluster.add({"device.path": device})
            self.wait_for_leaders()
        self.node.answer("fs", "create", FILE_SYSTEM)
        super().__init__(ctx, self.node.endpoint("nfs"), f"/{FILE_SYSTEM}", lambda: [self.node.process.pid])

    def wait_for_leaders(self) -> None:
        self.cluster.wait_healthy()
        clusters.eventually(lambda: all(node["leaders"] for node in self.cluster.listed().values()), "each node leads")

    def through(self, node: Any) -> NfsServer:
        return NfsServer(self.ctx, node.endpoint("nfs"), f"/{FILE_SYSTEM}", lambda: [node.process.pid])


def start_process(stack: contextlib.ExitStack, command: Sequence[object], log: pathlib.Path,
                  ready: Callable[[int], object]) -> int:
    """Runs until the stack is closed. Returns its process id, once `ready` says so of it."""
    with open(log, "ab") as out:
        process = stack.enter_context(subprocess.Popen([str(word) for word in command], stdin=subprocess.DEVNULL,
                                                       stdout=out, stderr=out, start_new_session=True))
    stack.callback(process.terminate)
    clusters.eventually(lambda: process.poll() is not None or ready(process.pid), f"the process of {log.name} is ready")
    if process.poll() is not None:
        raise SystemExit(f"bench: the process of {log.name} ended:\n{log.read_text(errors='replace')[-2000:]}")
    return process.pid


def listens(pid: int, port: int) -> bool:
    """In the network namespace of that process."""
    sockets = [line.split() for line in pathlib.Path(f"/proc/{pid}/net/tcp").read_text().splitlines()]
    return any(fields[1].endswith(f":{port:04X}") and fields[3] == "0A" for fields in sockets)


def make_ext4(device: pathlib.Path) -> None:
    subprocess.run(["mkfs.ext4", "-q", "-F", "-b", "4096", "-E", "nodiscard,lazy_itable_init=0,lazy_journal_init=0",
                    device], check=True)


class Ext4:
    """A new ext4 in network and mount namespaces with their own rpcbind, so that the machine's servers stay untouched.

    The peers don't flush a directory after changing it. With `dirsync` ext4 does, so their creates are durable too."""

    SETUP = """
        ip link set lo up
        ip route replace local 127.0.0.1 dev lo proto kernel scope host src 127.0.0.1 table local congctl cubic
        mount -t tmpfs none /run
        mkdir /run/rpcbind
        [ ! -d /var/lib/nfs ] || mount -t tmpfs none /var/lib/nfs
        mount -o dirsync,noatime "$0" "$1"
        chmod 1777 "$1"
        exec rpcbind -f
    """

    def __init__(self, ctx: lib.Context, device: pathlib.Path, stack: contextlib.ExitStack) -> None:
        self.path = ctx.scratch / "ext4"
        self.path.mkdir()
        make_ext4(device)

        def ready(pid: int) -> bool:
            return pathlib.Path(f"/proc/{pid}/comm").read_text() == "rpcbind\n" and listens(pid, 111)
        holder = start_process(stack, ["unshare", "--net", "--mount", "sh", "-ec", self.SETUP, device, self.path],
                               ctx.scratch / "rpcbind.log", ready)
        self.inside = ["nsenter", "--target", str(holder), "--net", "--mount"]
        self.journal_pid = int(pathlib.Path(f"/sys/fs/ext4/{device.name}/journal_task").read_text())


class Ganesha(NfsServer):
    """Its defaults, but for what it needs to serve only NFSv3. Its network has no interface but loopback."""

    PORT, MOUNT_PORT = 2049, 2050
    CONFIG = """
        NFS_CORE_PARAM {{ NFS_Port = {port}; MNT_Port = {mount_port}; Protocols = 3;
                          Enable_NLM = false; Enable_RQUOTA = false; Enable_UDP = false; }}
        NFSv4 {{ Graceless = true; }}
        EXPORT {{ Export_Id = 1; Path = "{path}"; Protocols = 3; Transports = TCP; Access_Type = RW;
                  Squash = No_Root_Squash; SecType = sys; FSAL {{ Name = VFS; }} }}
    """

    def __init__(self, ctx: lib.Context, ext4: Ext4, stack: contextlib.ExitStack) -> None:
        folder = ctx.scratch / "ganesha"
        folder.mkdir()
        config, log = folder / "ganesha.conf", folder / "ganesha.log"
        config.write_text(self.CONFIG.format(port=self.PORT, mount_port=self.MOUNT_PORT, path=ext4.path))
        pid = start_process(stack, [*ext4.inside, "ganesha.nfsd", "-F", "-f", config, "-L", log, "-p", folder / "pid"],
                            log, lambda _: "NFS SERVER INITIALIZED" in log.read_text(errors="replace"))
        version = subprocess.run(["ganesha.nfsd", "-v"], capture_output=True, text=True, check=False).stdout
        self.name = "nfs-ganesha " + version.partition("\n")[0].rpartition("V")[2]
        super().__init__(ctx, "127.0.0.1", ext4.path, lambda: [pid, ext4.journal_pid], ext4.inside)
