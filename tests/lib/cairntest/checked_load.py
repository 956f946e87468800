"""Clients that keep a cluster busy through all its nodes and check every answer, while a test breaks things.

    with CheckedLoad(cluster) as load:
        cluster.nodes[0].kill()
        load.wait_for_progress()

A request may fail; a wrong answer fails the test. Each request goes to a node chosen at random, so a write through one
node is read through another, also through one that is cut off.
"""

import collections
import http.client
import json
import random
import struct
import subprocess
import threading
import time

from cairntest import iscsi, nvme, payload
from cairntest.cluster import eventually

BUCKET = "checked"
# Longer than a gateway may keep a host's command without contact to the cluster.
TIMEOUT = 8
SLOTS, SLOT_STRIDE = 12, (3 << 20) + 8192
FAILURES = (OSError, struct.error, http.client.HTTPException, iscsi.ScsiError, nvme.NvmeError,
            subprocess.TimeoutExpired)


class Unavailable(OSError):
    """The request failed, and may or may not take effect."""


def require(condition, what):
    if not condition:
        raise AssertionError(what)


class Worker(threading.Thread):
    pause = 0.02

    def __init__(self, cluster, name):
        super().__init__(name=name, daemon=True)
        self.cluster, self.rng = cluster, random.Random(name)
        self.stopping = threading.Event()
        self.done = self.failed = 0
        self.violation = self.last_failure = None

    def pick(self):
        """Also nodes that are paused or cut off, but those seldom: each try there takes a timeout."""
        nodes = [node for node in self.cluster.nodes if node.ready and node.alive()]
        if not nodes:
            raise Unavailable("no node runs")
        return self.rng.choices(nodes, [1 if node.paused or node.cut_off else 30 for node in nodes])[0]

    def run(self):
        while not self.stopping.wait(self.pause):
            try:
                self.step()
                self.done += 1
            except FAILURES as failure:
                self.failed += 1
                self.last_failure = failure
                time.sleep(0.1)
            except Exception as violation:
                self.violation = violation
                return

    def verify(self):
        """At the end, when all nodes are well."""

    def close(self):
        pass


class Objects(Worker):
    """Owns some keys. A write without an answer may take effect at any later time, but only once."""

    SIZES = (100, 9000, 70_000, 300_000)

    def __init__(self, cluster, name):
        super().__init__(cluster, name)
        self.current = {f"{name}/{number}": None for number in range(6)}
        self.pending = {key: [] for key in self.current}
        self.version = 0

    def body(self, key, version):
        return struct.pack("<Q", version) + payload.make(f"{key} {version}", self.SIZES[version % len(self.SIZES)])

    def request(self, node, method, key, body=b""):
        client = node.s3(timeout=TIMEOUT)
        try:
            reply = client.request(method, BUCKET, key, body=body)
        finally:
            client.drop()
        if reply.status >= 500:
            raise Unavailable(str(reply))
        require(reply.status in (200, 204) or reply.code == "NoSuchKey", f"{method} {key}: {reply}")
        return reply

    def read(self, node, key):
        reply = self.request(node, "GET", key)
        seen = None if reply.status == 404 else struct.unpack_from("<Q", reply.body)[0]
        require(seen is None or reply.body == self.body(key, seen), f"{key}: version {seen} has wrong bytes")
        if seen != self.current[key]:
            require(seen in self.pending[key], f"{key}: read version {seen} through {node.endpoint()}, but "
                    f"{self.current[key]} was acknowledged, and {self.pending[key]} had no answer")
            self.pending[key].remove(seen)
            self.current[key] = seen

    def step(self):
        key, node = self.rng.choice(list(self.current)), self.pick()
        self.version += 1
        state = None if self.rng.random() < 0.15 else self.version
        self.pending[key].append(state)
        self.request(node, "DELETE" if state is None else "PUT", key, b"" if state is None else self.body(key, state))
        self.pending[key].pop()
        self.current[key] = state
        self.read(self.pick(), self.rng.choice([key, *self.current]))

    def verify(self):
        for node in self.cluster.nodes:
            for key in self.current if node.serving() else ():
                self.read(node, key)


class BlockWorker(Worker):
    """A multipath host of one volume: a connection to each node, dropped after any failure."""

    def __init__(self, cluster, name, volume, number):
        super().__init__(cluster, name)
        self.target, self.number, self.paths = volume["targets"][0], number, {}
        self.history = collections.deque(maxlen=2000)  # for the report of a violation

    def connect(self, node, target):
        if self.number % 2:
            return nvme.Host(node.endpoint("nvmf"), target["nqn"], target["namespace"], self.number, TIMEOUT)
        return iscsi.Initiator(node.endpoint("iscsi"), target["iqn"], target["lun"],
                               f"iqn.2026-12.io.cairn.tests:{self.number}", timeout=TIMEOUT)

    def call(self, method, *arguments, node=None):
        node = node or self.pick()
        if node not in self.paths:
            self.paths[node] = self.connect(node, self.target)
        began, outcome = time.time(), "ok"
        try:
            return getattr(self.paths[node], method)(*arguments)
        except BaseException as error:
            outcome = repr(error)
            # A refusal is an answer; after anything else nobody knows what the connection still holds.
            if not getattr(error, "is_conflict", False) and not getattr(error, "is_miscompare", False):
                self.paths.pop(node).close()
            raise
        finally:
            clock = time.strftime("%H:%M:", time.gmtime(began)) + f"{began % 60:06.3f}"
            self.history.append((arguments[0], f"{clock} {method} at {node.endpoint()} took "
                                               f"{time.time() - began:.3f} s: {outcome}"))

    def insist(self, method, *arguments):
        """As a host does: the same command on other paths until it succeeds."""
        while True:
            try:
                return self.call(method, *arguments)
            except FAILURES as failure:
                self.last_failure = failure
                time.sleep(0.1)

    def close(self):
        for path in self.paths.values():
            path.close()


def slot_data(slot, version):
    size = (512, 4096, 5120, 65536)[slot % 4]
    return struct.pack("<QQ", version, slot if version else 0) * (size // 16)


class Disk(BlockWorker):
    """Overwrites slots with ever higher versions. No attempt at an old one may land after a newer one."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.begun, self.acknowledged = [0] * SLOTS, [0] * SLOTS

    def check(self, slot, read):
        wanted = slot_data(slot, self.acknowledged[slot])
        got = read(slot * SLOT_STRIDE, len(wanted))
        if got != wanted:
            calls = [line for offset, line in self.history if offset == slot * SLOT_STRIDE]
            raise AssertionError(f"{self.name}: slot {slot} has versions {set(struct.iter_unpack('<QQ', got))}, and "
                                 f"{self.acknowledged[slot]} was acknowledged. Its last calls:\n"
                                 + "\n".join(calls[-10:]))

    def step(self):
        slot = self.rng.randrange(SLOTS)
        self.check(slot, lambda *where: self.insist("read", *where))
        # After a failure it is overwritten at once, so that an attempt which is still on its way would show.
        for _ in range(2):
            before = self.last_failure
            self.begun[slot] += 1
            self.insist("write", slot * SLOT_STRIDE, slot_data(slot, self.begun[slot]))
            self.acknowledged[slot] = self.begun[slot]
            if self.last_failure is before:
                break
        self.check(self.rng.choice([slot, self.rng.randrange(SLOTS)]), lambda *where: self.call("read", *where))

    def verify(self):
        for slot in range(SLOTS):
            self.check(slot, lambda *where: self.insist("read", *where))


class Counter(BlockWorker):
    """Several hosts count one sector up with compare-and-write. Each value is won once, and the count never falls."""

    def __init__(self, cluster, name, volume, number, won):
        super().__init__(cluster, name, volume, number)
        self.won = won

    def read(self):
        least = max(list(self.won), default=0)
        sector = self.call("read", 0, 512)
        value = struct.unpack_from("<Q", sector)[0]
        require(value >= least, f"the counter reads {value} after {least} was acknowledged")
        return value, sector

    def step(self):
        value, sector = self.read()
        try:
            self.call("compare_and_write", 0, sector, struct.pack("<Q", value + 1).ljust(512, b"\0"))
        except (iscsi.ScsiError, nvme.NvmeError) as error:
            if not error.is_miscompare:
                raise
            return
        require(self.won.setdefault(value + 1, self.name) == self.name, f"two hosts have won {value + 1}")


class Fenced(BlockWorker):
    """Has no part in the volume's reservation, so none of its writes may succeed."""

    pause = 0.1

    def step(self):
        try:
            self.call("write", 0, b"!" * 512)
        except (iscsi.ScsiError, nvme.NvmeError) as error:
            if error.is_conflict:
                return
            raise
        raise AssertionError("a host wrote to a volume that another one has reserved")


class Snapshots(BlockWorker):
    """A snapshot has what was acknowledged before it and nothing begun after it, also much later."""

    pause = 1

    def __init__(self, cluster, disk, volume):
        super().__init__(cluster, "snapshots", volume, 9)
        self.disk, self.volume, self.count = disk, volume["name"], 0
        self.taken = collections.deque()

    def cairn(self, *arguments):
        done = self.pick().cli("--json", "--timeout", f"{TIMEOUT}s", *arguments)
        if done.returncode != 0:
            raise Unavailable(done.stderr)
        return json.loads(done.stdout)

    def check(self, name, least, most):
        self.count += 1
        clone = f"clone{self.count}"
        target = self.cairn("volume", "create", clone, "--from", name, "--target", "clones")["targets"][0]
        with self.connect(self.pick(), target) as disk:
            for slot in range(SLOTS):
                got = disk.read(slot * SLOT_STRIDE, len(slot_data(slot, 0)))
                versions = {version for version, _ in struct.iter_unpack("<QQ", got)}
                require(least[slot] <= min(versions) and max(versions) <= most[slot],
                        f"{name}: slot {slot} has {versions}, not one of {least[slot]} to {most[slot]}")
        self.cairn("volume", "remove", "--yes", clone)

    def step(self):
        self.count += 1
        name, least = f"{self.volume}@s{self.count}", list(self.disk.acknowledged)
        self.cairn("snapshot", "create", name)
        self.taken.append((name, least, list(self.disk.begun)))
        if len(self.taken) > 2:
            oldest = self.taken.popleft()
            self.check(*oldest)
            self.cairn("snapshot", "remove", oldest[0])

    def verify(self):
        for snapshot in self.taken:
            self.check(*snapshot)


class CheckedLoad:
    def __init__(self, cluster, block=True):
        node = cluster.any()
        node.s3().create_bucket(BUCKET)
        self.workers = [Objects(cluster, f"objects{number}") for number in range(2)]
        if not block:
            return
        first, shared, reserved = (node.answer("volume", "create", name, "64MiB")
                                   for name in ("first", "shared", "reserved"))
        # One volume depends on every group. A release knows no width.
        second = node.answer("volume", "create", "second", "64MiB", *(["--width", "all"] if "width" in first else []))
        holder = BlockWorker(cluster, "holder", reserved, 7)
        holder.call("register", 0xA, node=node)
        holder.call("reserve", 0xA, node=node)
        holder.close()
        disk, won = Disk(cluster, "nvme disk", first, 1), {}
        self.workers += [disk, Disk(cluster, "iscsi disk", second, 2), Snapshots(cluster, disk, first),
                         Counter(cluster, "nvme counter", shared, 3, won),
                         Counter(cluster, "iscsi counter", shared, 4, won), Fenced(cluster, "fenced", reserved, 6)]

    def raise_violations(self):
        for worker in self.workers:
            if worker.violation:
                raise worker.violation

    def wait_for_progress(self, steps=3):
        """Until every client has completed requests that began from now on."""
        goals = {worker: worker.done + 1 + (1 if isinstance(worker, Snapshots) else steps) for worker in self.workers}

        def reached():
            self.raise_violations()
            return all(worker.done >= goal for worker, goal in goals.items())
        try:
            eventually(reached, "progress")
        except AssertionError as error:
            self.raise_violations()
            stuck = {worker.name: repr(worker.last_failure) for worker, goal in goals.items() if worker.done < goal}
            raise AssertionError(f"these clients make no progress: {stuck}") from error

    def failures(self):
        return {worker.name: repr(worker.last_failure) for worker in self.workers if worker.last_failure}

    def __enter__(self):
        for worker in self.workers:
            worker.start()
        self.wait_for_progress()
        return self

    def __exit__(self, kind, *_):
        for worker in self.workers:
            worker.stopping.set()
        if kind is not None:
            return
        for worker in self.workers:
            worker.join(120)
            require(not worker.is_alive(), f"{worker.name} hangs: {worker.last_failure!r}")
        self.raise_violations()
        for worker in self.workers:
            worker.verify()
            worker.close()
        print(", ".join(f"{worker.name} {worker.done} ({worker.failed} failed)" for worker in self.workers))
