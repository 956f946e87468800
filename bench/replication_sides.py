"""What bench/replication.py measures: a cluster of Cairn and one of Ceph, each with written volumes."""

import concurrent.futures
import contextlib
import dataclasses
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import bluestore
import lib
import storage
from storage import KIB, MIB

sys.path.insert(0, str(lib.ROOT / "tests/lib"))
from cairntest import cluster as clusters  # noqa: E402
from cairntest import nvme  # noqa: E402

Figures = dict[str, float]
CHUNK, PAGE = 4 * MIB, 4 * KIB
ANA_OPTIMIZED = 1
NQN = "nqn.2026-12.io.cairn:default"
TRACEPOINTS = {"raw_syscalls:sys_enter": "system_calls",
               "syscalls:sys_enter_sendto": "sends", "syscalls:sys_enter_sendmsg": "sends",
               "syscalls:sys_enter_recvfrom": "receives", "syscalls:sys_enter_recvmsg": "receives"}
COUNTED = {"calls": "srpc_server_calls_total",
           "journal_writes": "engine_batches_total", "checkpoints": "engine_checkpoints_total",
           "read": "engine_device_read_bytes_total", "written": "engine_device_written_bytes_total"}


def has_loop_devices() -> bool:
    with fast_devices(1, 1) as devices:
        if not devices:
            print("  no right to make loop devices: nothing to measure on")
        return bool(devices)


def resident_mib(pids: Sequence[int]) -> float:
    sizes = (re.findall(r"^VmRSS:\s+(\d+)", pathlib.Path(f"/proc/{pid}/status").read_text(), re.M) for pid in pids)
    return sum(int(size[0]) for size in sizes) / 1024


def with_servers(pids: Sequence[int], measure: Callable[[], tuple[Figures, float]]) -> Figures:
    """`measure` gives its figures and how many operations it made."""
    before = sum(map(lib.cpu_seconds, pids))
    figures, operations = measure()
    spent = max(sum(map(lib.cpu_seconds, pids)) - before, 0.01)
    return figures | {"server_cpu_us": spent * 1e6 / operations, "per_cpu_second": operations / spent,
                      "operations": operations}


@contextlib.contextmanager
def system_calls(pids: Sequence[int]) -> Iterator[Figures]:
    """Has their numbers when the block has ended; stays empty where perf can't count them."""
    counted: Figures = {}
    if not lib.have("perf"):
        yield counted
        return
    command = ["perf", "stat", "-x,", "-e", ",".join(TRACEPOINTS), "-p", ",".join(map(str, pids)),
               "sh", "-c", "echo; cat"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          text=True) as perf:
        assert perf.stdout is not None
        perf.stdout.readline()
        yield counted
        for count, event in re.findall(r"^(\d+),,([\w:]+)", perf.communicate()[1], re.M):
            counted[TRACEPOINTS[event]] = counted.get(TRACEPOINTS[event], 0) + int(count)


@dataclasses.dataclass(frozen=True)
class Volumes:
    count: int = 1  # Each has a host of its own.
    spread: int = 1  # Only every so many pages one is used.
    width: str | None = None


class Cairn:
    """One node for each device, with default settings but for shared memory and discards. Hosts follow ANA.

    A discard would free the memory below a loop device, and the next write would pay for its allocation."""

    def __init__(self, ctx: lib.Context, devices: Sequence[pathlib.Path], stack: contextlib.ExitStack, span_mib: int,
                 settings: dict[str, Any] | None = None, program: str | None = None,
                 volumes: Volumes = Volumes()) -> None:
        os.environ["CAIRN_BIN"], os.environ["CAIRN_TEST_TMP"] = str(ctx.build), str(ctx.scratch)
        self.ctx, self.span_mib, self.volumes, self.runs = ctx, span_mib, volumes, 0
        defaults = {"reactors": 1, "memory.arena": "auto", "store.cache": "auto", "mode": "automatic",
                    "engine.discard": "off", "nfs.rpcbind_socket": "", **lib.AS_BETWEEN_MACHINES}
        self.cluster = clusters.Cluster(1, settings=defaults | (settings or {}), replicas=len(devices),
                                        command=[program] if program else None)
        stack.callback(self.cluster.__exit__, None)
        self.cluster.add({"device.path": devices[0]})
        if len(devices) > 1:
            self.cluster.start()
            for device in devices[1:]:
                self.cluster.add({"device.path": device})
            self.wait_for_leaders()
        self.create_volumes()

    def create_volumes(self) -> None:
        first, width = self.cluster.nodes[0], ["--width", self.volumes.width] if self.volumes.width else []
        names = [f"bench{number}" for number in range(self.volumes.count)]
        if self.volumes.spread > 1:
            for name in names:
                first.answer("volume", "create", name, f"{self.span_mib * self.volumes.spread}MiB", *width)
            self.load("--op", "write", "--depth", 32, "--one-pass")
            return
        image = self.ctx.scratch / "image"
        with open(image, "wb") as out:
            for _ in range(self.span_mib):
                out.write(os.urandom(MIB))
        for name in names:
            first.answer("volume", "import", name, str(image), "--format", "raw", *width)
        image.unlink()

    def preferred_path(self, namespace: int) -> str:
        for node in self.cluster.nodes:
            with nvme.Host(node.endpoint("nvmf"), NQN, namespace, 1) as host:
                _, states, groups = host.ana_log()
            if states[groups[namespace]] == ANA_OPTIMIZED:
                return str(node.endpoint("nvmf"))
        raise SystemExit(f"bench: namespace {namespace} has no optimized path")

    def load(self, *options: object) -> list[Figures]:
        """Runs all hosts at once."""
        def host(namespace: int) -> Figures:
            stride = ["--stride", PAGE * self.volumes.spread] if self.volumes.spread > 1 else []
            report = self.ctx.json(self.ctx.program("cairn-bench"), "nvme", self.preferred_path(namespace),
                                   "--namespace", namespace, "--sleep", "--overwrite", "--json", "--seed", self.runs,
                                   *stride, *options, timeout=600)
            return dict(report["runs"][0])
        self.runs += 1
        with concurrent.futures.ThreadPoolExecutor(self.volumes.count) as pool:
            return list(pool.map(host, range(1, self.volumes.count + 1)))

    def shards(self) -> int:
        return len(self.cluster.nodes[0].answer("status")["devices"][0]["shards"])

    def total(self, metric: str, **labels: str) -> float:
        return float(sum(node.metrics(**labels).get(metric, 0) for node in self.cluster.nodes))

    def fill_journals(self, mib: int) -> None:
        """Writes so much to each device's journals, after which the memory below them is allocated."""
        while self.total("engine_written_bytes_total", kind="journal") < mib * MIB * len(self.cluster.nodes):
            self.run("write", PAGE if self.volumes.spread > 1 else 32 * KIB, 32, 1)

    def wait_for_first_tries(self) -> None:
        """For a while after an import through another node, each write is sent twice."""
        def needs_no_retry() -> bool:
            before = self.total("client_retries_total")
            operations = self.run("write", PAGE, 1, 0.2)["operations"]
            return self.total("client_retries_total") - before < operations / 100
        clusters.eventually(needs_no_retry, "writes need no retry", interval=2)

    def counts(self, op: str, size: int, depth: int, seconds: float) -> Figures:
        """For each operation, over all nodes. A run of its own, since counting system calls slows them."""
        def totals() -> Figures:
            return {name: self.total(metric) for name, metric in COUNTED.items()}
        before = totals()
        with system_calls([node.process.pid for node in self.cluster.nodes]) as calls:
            operations = self.run(op, size, depth, seconds)["operations"]
        found = {name: value - before[name] for name, value in totals().items()}
        found["messages"] = 2 * found["calls"]  # Those that share a bundle count one by one.
        found["device_kib"] = (found.pop("read") + found.pop("written")) / KIB
        found |= calls
        return {name: value / operations for name, value in found.items()}

    def wait_for_leaders(self) -> None:
        self.cluster.wait_healthy()

        def even() -> bool:
            counts = [node["leaders"] for node in self.cluster.listed().values()]
            return bool(max(counts) - min(counts) <= 1)
        clusters.eventually(even, "leaders spread evenly")

    def pids(self) -> list[int]:
        return [pid for node in self.cluster.nodes for pid in (node.process.pid, *node.etcd_pids())]

    def run(self, op: str, size: int, depth: int, seconds: float) -> Figures:
        def measure() -> tuple[Figures, float]:
            hosts = self.load("--op", op, "--size", size, "--depth", depth, "--seconds", seconds,
                              *(["--sequential"] if size >= MIB else []))
            slowest = max(hosts, key=lambda host: host["p99_us"])
            return ({"iops": sum(host["per_second"] for host in hosts), "p50_us": slowest["p50_us"],
                     "p99_us": slowest["p99_us"], "client_cpu_us": slowest["cpu_us"]},
                    sum(host["operations"] for host in hosts))
        return with_servers(self.pids(), measure)

    def idle_percent(self, seconds: float) -> list[float]:
        """Of a core, for each cairnd."""
        pids = [node.process.pid for node in self.cluster.nodes]
        before = list(map(lib.cpu_seconds, pids))
        time.sleep(seconds)
        return [(lib.cpu_seconds(pid) - start) * 100 / seconds for pid, start in zip(pids, before)]

    def chunks_by_leader(self, victim: Any, host: Any) -> dict[bool, int]:
        """The offsets of a chunk that the victim leads, and of one that it follows."""
        found: dict[bool, int] = {}
        for offset in range(0, self.span_mib * MIB, CHUNK):
            before = victim.answer("status")["groups"]
            for _ in range(50):
                host.write(offset, bytes(4 * KIB))
            after = victim.answer("status")["groups"]
            _, group = max(zip(before, after), key=lambda pair: pair[1]["last_index"] - pair[0]["last_index"])
            found[group["role"] == "leader"] = offset
            if len(found) == 2:
                break
        return found

    def pauses(self, number: int, silently: bool) -> dict[bool, float]:
        """The longest write in seconds while a node dies, by whether it led the data. The host is at another node."""
        victim, gateway = self.cluster.nodes[number], self.cluster.nodes[(number + 1) % 3]

        def write_on(offset: int, until: float) -> float:
            longest = 0.0
            with nvme.Host(gateway.endpoint("nvmf"), NQN, 1, 2 + offset // CHUNK) as host:
                while (began := time.monotonic()) < until:
                    host.write(offset, bytes(4 * KIB))
                    longest = max(longest, time.monotonic() - began)
                    time.sleep(0.002)
            return longest
        with nvme.Host(gateway.endpoint("nvmf"), NQN, 1, 1) as probe:
            chunks = self.chunks_by_leader(victim, probe)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            writers = {leads: pool.submit(write_on, offset, time.monotonic() + 9) for leads, offset in chunks.items()}
            time.sleep(1)
            (victim.pause if silently else victim.kill)()
            found = {leads: writer.result() for leads, writer in writers.items()}
        if silently:
            victim.resume()
        else:
            victim.start()
        self.wait_for_leaders()
        return found


class Ceph:
    """An OSD for each device and as many replicas, with Ceph's defaults. fio uses librbd, without its write cache."""

    NAME = "Ceph 16.2, three OSDs"

    def __init__(self, ctx: lib.Context, devices: Sequence[pathlib.Path], stack: contextlib.ExitStack,
                 span_mib: int) -> None:
        self.fio, self.span_mib = storage.Fio(), span_mib
        cluster = bluestore.Cluster(ctx.scratch / f"ceph-{span_mib}", *devices, settings="rbd cache = false\n")
        self.ceph = stack.enter_context(cluster)
        os.environ["CEPH_CONF"] = str(self.ceph.config)
        self.ceph.tool("rbd", "create", f"{bluestore.POOL}/bench", "--size", span_mib, "--image-feature", "layering")
        self.target = ["--ioengine=rbd", "--clientname=admin", f"--pool={bluestore.POOL}", "--rbdname=bench"]
        self.fio.run("write", MIB, 8, 600, [*self.target, "--rw=write", "--time_based=0"])

    def pids(self) -> list[int]:
        return [process.pid for process in self.ceph.processes]

    def run(self, op: str, size: int, depth: int, seconds: float) -> Figures:
        def measure() -> tuple[Figures, float]:
            run = self.fio.run(op, size, depth, seconds, self.target + ([f"--rw={op}"] if size >= MIB else []))
            return ({"iops": run["iops"], "p50_us": run["p50_us"], "p99_us": run["p99_us"],
                     "client_cpu_us": run["cpu_us_per_op"]}, max(run["iops"] * seconds, 1))
        return with_servers(self.pids(), measure)

    def pauses(self, number: int, silently: bool) -> dict[bool, float]:
        image = json.loads(self.ceph.tool("rbd", "info", f"{bluestore.POOL}/bench", "--format", "json"))
        chunks: dict[bool, int] = {}
        for index in range(self.span_mib * MIB // CHUNK):
            place = self.ceph.tool("ceph", "osd", "map", bluestore.POOL, f"{image['block_name_prefix']}.{index:016x}",
                                   "--format", "json")
            chunks[json.loads(place)["acting_primary"] == number] = index * CHUNK
            if len(chunks) == 2:
                break
        victim = next(p for p in self.ceph.processes if p.args[0] == "ceph-osd" and p.args[-2] == str(number))
        with concurrent.futures.ThreadPoolExecutor() as pool:
            writers = {leads: pool.submit(self.fio.run, "write", 4 * KIB, 1, 8,
                                          [*self.target, f"--offset={offset}", f"--size={CHUNK}"])
                       for leads, offset in chunks.items()}
            time.sleep(3)
            victim.send_signal(signal.SIGSTOP if silently else signal.SIGKILL)
            found = {leads: writer.result()["max_us"] / 1e6 for leads, writer in writers.items()}
        victim.kill()
        victim.wait()
        self.ceph.processes.remove(victim)
        self.ceph.spawn("ceph-osd", str(number))

        def all_up() -> bool:
            return bool(json.loads(self.ceph.tool("ceph", "osd", "stat", "--format", "json"))["num_up_osds"] == 3)
        clusters.eventually(all_up, "the OSD is back")
        time.sleep(10)  # Without a manager nothing tells when its recovery has ended.
        return found


@contextlib.contextmanager
def fast_devices(count: int, mib: int, sparse: bool = False) -> Iterator[list[pathlib.Path]]:
    """Loop devices over memory, written once unless `sparse`; none without the right to make them."""
    with contextlib.ExitStack() as stack:
        devices = [stack.enter_context(storage.memory_device(mib)) for _ in range(count)]
        if None in devices:
            devices = []
        for device in [] if sparse else devices:
            storage.write_out(device, mib)
        yield devices
