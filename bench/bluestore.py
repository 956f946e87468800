"""Ceph with one monitor, and an OSD on BlueStore and a replica for each device, to compare with. All of it in a folder, on
loopback, in processes that end with it. From Debian's packages: scripts/setup.sh --bench."""

import os
import socket
import subprocess
import time
import uuid

import lib

PROGRAMS = ("ceph", "ceph-mon", "ceph-osd", "monmaptool")
POOL = "bench"
# Nobody else is on this loopback, and there is no manager, whose numbers nobody would read.
CONFIG = """
[global]
fsid = {fsid}
mon host = {monitor}
public addr = 127.0.0.1
cluster addr = 127.0.0.1
auth cluster required = none
auth service required = none
auth client required = none
run dir = {folder}
admin socket = {folder}/$name.asok
log file = {folder}/$name.log
mon cluster log file = {folder}/cluster.log
crash dir = {folder}
mon data = {folder}/mon
osd data = {folder}/osd$id
osd objectstore = bluestore
osd crush chooseleaf type = 0
# A silent OSD is marked down on the reports of two hosts by default, and all OSDs are on this one.
mon osd reporter subtree level = osd
osd pool default size = {size}
osd pool default min size = {quorum}
mon allow pool size one = true
mon allow pool delete = true
osd pool default pg autoscale mode = off
"""
SMALL_CACHE = """
bluestore cache size = 67108864
bluestore cache autotune = false
"""


def installed():
    return all(lib.have(program) for program in PROGRAMS)


def free_ports(count):
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [s.getsockname()[1] for s in sockets]
    for s in sockets:
        s.close()
    return ports


class Cluster:
    """with Cluster(folder, device) as cluster: the pool is there, and `cluster.config` names it to clients."""

    def __init__(self, folder, *devices, settings=SMALL_CACHE):
        self.folder, self.devices, self.config = folder, devices, folder / "ceph.conf"
        self.settings = settings
        self.processes = []

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.stop()
            raise
        return self

    def __exit__(self, *_):
        self.stop()

    def tool(self, program, *args, seconds=60):
        done = subprocess.run([program, "-c", str(self.config), *map(str, args)], capture_output=True, text=True, check=False,
                              timeout=seconds)
        if done.returncode:
            raise SystemExit(f"bench: {program} {' '.join(map(str, args))} ended with {done.returncode}:\n{done.stderr[-2000:]}")
        return done.stdout

    def spawn(self, program, name):
        output = open(self.folder / f"{program}.{name}.out", "wb")
        with output:
            self.processes.append(subprocess.Popen([program, "-c", str(self.config), "-i", name, "-f"], stdout=output, stderr=output))

    def start(self):
        self.folder.mkdir()
        new, old = free_ports(2)
        monitor = f"[v2:127.0.0.1:{new},v1:127.0.0.1:{old}]"
        fsid = uuid.uuid4()
        size = len(self.devices)
        self.config.write_text(CONFIG.format(fsid=fsid, monitor=monitor, folder=self.folder, size=size, quorum=size // 2 + 1)
                               + self.settings)
        monitors = self.folder / "monmap"
        self.tool("monmaptool", "--create", "--fsid", fsid, "--addv", "a", monitor, monitors)
        self.tool("ceph-mon", "--mkfs", "-i", "a", "--monmap", monitors)
        self.spawn("ceph-mon", "a")
        for device in self.devices:
            store = uuid.uuid4()
            number = self.tool("ceph", "osd", "new", store).strip()
            data = self.folder / f"osd{number}"
            data.mkdir()
            os.symlink(device, data / "block")
            self.tool("ceph-osd", "-i", number, "--mkfs", "--osd-uuid", store)
            self.spawn("ceph-osd", number)
        self.tool("ceph", "osd", "pool", "create", POOL, 32, 32)
        self.wait_until_clean()

    def wait_until_clean(self):
        """A write is only answered when its placement group is up."""
        deadline = time.monotonic() + 60
        probe = self.folder / "probe"
        probe.write_bytes(b"x")
        while True:
            try:
                self.tool("rados", "-p", POOL, "put", "probe", probe, seconds=10)
                return
            except subprocess.TimeoutExpired:
                if time.monotonic() > deadline:
                    raise SystemExit("bench: Ceph's OSD doesn't answer; its log:\n" + self.last_words()) from None

    def last_words(self):
        log = self.folder / "osd.0.log"
        return log.read_text(errors="replace")[-2000:] if log.exists() else "(none)"

    def cpu_seconds(self):
        """Of its processes so far."""
        return sum(lib.cpu_seconds(process.pid) for process in self.processes)

    def stop(self):
        for process in reversed(self.processes):
            process.terminate()
            try:
                process.wait(timeout=30)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()
        self.processes.clear()
