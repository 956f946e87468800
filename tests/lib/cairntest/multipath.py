"""An NVMe/TCP host with a controller on each gateway, and as strict as any: it uses optimized paths only, and reads the ANA log only when it
connects or an event tells it to. So an event that isn't sent leaves it with the wrong paths for good."""

import concurrent.futures
import contextlib
import random
import socket
import struct
import threading
import time

from cairntest import nvme

GROUPS, PAGE, PAGES = range(1, 17), 4096, 4
ANATT_SECONDS = 10
ANA_CHANGE = 0x0C0302  # the ANA log, information 03h, type Notice
# Advanced Command Retry Enable, as Linux sets it. Only then may a command end as "interrupted".
ACRE, INTERRUPTED = True, 0x021
LOST = (OSError, struct.error)  # the second: the stream ends within a PDU


class Path:
    def __init__(self, endpoint, subsystem):
        self.endpoint, self.subsystem = endpoint, subsystem
        self.host, self.in_use = None, threading.Lock()
        self.states, self.groups = {}, {}  # no states without a connection
        self.connects = self.events = 0

    def follow(self, stop):
        while not stop.wait(0.1):
            with contextlib.suppress(*LOST), nvme.Host(self.endpoint, self.subsystem, 1, 1) as self.host:
                self.connects += 1
                try:
                    self._listen(self.host, stop)
                finally:
                    self.states = {}
                    with self.in_use:
                        self.host = None

    def interrupt(self):
        if host := self.host:
            with contextlib.suppress(OSError):
                host.admin.socket.shutdown(socket.SHUT_RDWR)

    def _listen(self, host, stop):
        assert host.admin.call(nvme.IDENTIFY, 0, b"\1", later=4096)[342] == ANATT_SECONDS
        host.admin.call(nvme.SET_FEATURES, 0, struct.pack("<II", 0x0B, 1 << 11))  # events: ANA changes
        host.admin.call(nvme.SET_FEATURES, 0, b"\x16", struct.pack("<?511x", ACRE))
        host.admin.socket.settimeout(None)
        changes, self.states, self.groups = host.ana_log()
        while not stop.is_set():
            event = host.admin.call(nvme.EVENT_REQUEST, 0, b"")
            assert event == ANA_CHANGE, f"{self.endpoint}: event {event:#x}"
            now, states, _ = host.ana_log()
            # An event may be of a change that the last reading has seen already.
            assert now > changes or (now, states) == (changes, self.states), f"{self.endpoint}: CHGCNT {changes}, then {now}"
            self.events += 1
            changes, self.states = now, states


class Multipath:
    """Works in threads; check() raises what they have found."""

    def __init__(self, endpoints, subsystem):
        self.paths = [Path(endpoint, subsystem) for endpoint in endpoints]
        self.written = {}  # by namespace and offset
        self.passes = self.repeats = self.unsettled_seconds_max = 0
        self._stop, self._stop_load = threading.Event(), threading.Event()
        self._pool = concurrent.futures.ThreadPoolExecutor(len(self.paths) + 2)
        self._followers, self._load = [self._pool.submit(path.follow, self._stop) for path in self.paths], []

    def start_load(self):
        self._load = [self._pool.submit(self._sample), self._pool.submit(self._work)]

    def stop_load(self):
        self._stop_load.set()
        for job in self._load:
            job.result()

    def check(self):
        for job in self._followers + self._load:
            if job.done():
                job.result()

    def close(self):
        self._stop_load.set()
        self._stop.set()
        for path in self.paths:
            path.interrupt()
        self._pool.shutdown()

    def _optimized(self, group):
        return [path for path in self.paths if path.states.get(group) == nvme.OPTIMIZED]

    def _sample(self):
        since = {}
        while not self._stop_load.wait(0.02):
            now = time.monotonic()
            since = {group: since.get(group, now) for group in GROUPS if len(self._optimized(group)) != 1}
            self.unsettled_seconds_max = max(self.unsettled_seconds_max, now - min(since.values(), default=now))
            assert self.unsettled_seconds_max < ANATT_SECONDS, f"groups {list(since)} haven't exactly one optimized path within ANATT"

    def _work(self):
        chance = random.Random(12)
        while not self._stop_load.wait(0.02):
            for namespace, group in self.paths[0].groups.items():
                at, data = chance.randrange(PAGES) * PAGE, chance.randbytes(PAGE)
                found = self._command(namespace, group, nvme.Host.read, at, PAGE)
                assert found == self.written.get((namespace, at), bytes(PAGE)), f"namespace {namespace}: wrong data at {at}"
                self._command(namespace, group, nvme.Host.write, at, data)
                self.written[namespace, at] = data
            self.passes += 1

    def _command(self, namespace, group, method, *arguments):
        """Repeated when its path fails or it is interrupted; any other error is one."""
        while True:
            for path in self._optimized(group):
                with path.in_use:
                    if path.host is None:
                        continue
                    try:
                        path.host.namespace = namespace
                        return method(path.host, *arguments)
                    except nvme.NvmeError as error:
                        assert error.is_passing and (error.status >> 8 == 3 or (ACRE and error.status == INTERRUPTED)), f"{path.endpoint}: {error}"
                    except LOST:
                        path.interrupt()
                    self.repeats += 1
            assert not self._stop.wait(0.02), f"namespace {namespace} has no path"
