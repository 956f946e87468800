#!/usr/bin/env python3
"""What test_cluster_rdma.py runs inside a guest: three nodes that reach each other through one soft-RoCE device.
The argument names the check; CAIRN_BIN names the folder with the programs."""

import collections
import json
import os
import pathlib
import random
import subprocess
import sys
import time

from initiator import sh

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import cluster, node, nvme, s3, vhost  # noqa: E402

ADDRESS = "10.9.0.1"
MIB = 1 << 20
# Each object goes to a group by its random id, so several are needed to reach the leaders of all reactors.
OBJECTS, OBJECT_BYTES = 16, MIB // 4
TOTAL = OBJECTS * OBJECT_BYTES
SETTINGS = {"cluster.groups": 6, "memory.arena": "64MiB", "store.cache": "8MiB", "mode": "economy"}
LONG = 150
BEGAN = time.monotonic()


def say(text):
    print(f"{time.monotonic() - BEGAN:5.0f} s  {text}", flush=True)


def make_device():
    sh(f"ip link add rd0 type dummy && ip addr add {ADDRESS}/24 dev rd0 && ip link set rd0 up")
    sh("rdma link add rxe0 type rxe netdev rd0")


def make_disks():
    """Sparse, since files are in the guest's memory and a node allocates a device file whole."""
    disks = [f"/dev/loop{number}" for number in range(3)]
    for number, disk in enumerate(disks):
        sh(f"truncate -s 1G /tmp/disk{number} && losetup {disk} /tmp/disk{number}")
    return disks


class RdmaCluster(cluster.Cluster):
    """The first node has two reactors, so that some payload reaches its leader on loan from the other reactor."""

    def __init__(self):
        super().__init__(3, "auto", {**SETTINGS, "cluster.address": ADDRESS})
        self.disks = make_disks()

    def make_node(self, settings=None):
        say(f"node {len(self.nodes) + 1} starts")
        return super().make_node({"device.path": self.disks[len(self.nodes)], "reactors": 1 if self.nodes else 2})

    def wait_healthy(self, seconds=LONG):
        return super().wait_healthy(seconds)


def retried(request):
    """A request may fail during an election."""
    until = time.monotonic() + LONG
    while True:
        try:
            return request()
        except (s3.S3Error, OSError) as error:
            if time.monotonic() > until:
                raise
            say(f"again, after: {str(error)[:200]}")
            time.sleep(1)


def counters(member):
    return collections.Counter({
        **member.metrics(),
        "appended": member.metric("srpc_server_request_bytes_total", method="raft_append"),
        "over_tcp": member.metric("srpc_upgradable_connections", transport="tcp")})


def write_over_rdma(members, objects):
    """What the counters of each node grew by while `objects` were written. A connection begins over TCP and is upgraded
    a moment later, so only a round counts in which no connection was new."""
    client = members[0].s3(LONG)
    for _ in range(8):
        before = [counters(member) for member in members]
        for key, body in objects.items():
            retried(lambda: client.put("bucket", key, body))
        # A write is acknowledged by a quorum; the third replica may still be fetching it.
        members[0].answer("health", "--wait", f"{LONG}s", timeout=2 * LONG)
        grown = [counters(member) - old for member, old in zip(members, before)]
        over_tcp = sum(old["over_tcp"] for old in before)
        new = sum(each["srpc_server_connections_accepted_total"] for each in grown)
        say(f"wrote {TOTAL} bytes; {over_tcp:.0f} connections were over TCP before, {new:.0f} are new")
        if over_tcp == new == 0:
            return grown
    raise AssertionError("the connections between the nodes do not stay on RDMA")


def count_small_writes(members):
    """Each hop of a 4 KiB write is one round trip: two SENDs in a row, and the response."""
    writes = 100
    members[0].answer("volume", "create", "small", "16MiB", timeout=2 * LONG)
    with nvme.Host(members[0].endpoint("nvmf"), "nqn.2026-12.io.cairn:default", 1, 1, LONG) as host:
        host.write(0, bytes(4096))
        time.sleep(2)  # The new connection is upgraded.
        before = sum(map(counters, members), collections.Counter())
        for number in range(writes):
            host.write(number * 4096, os.urandom(4096))
            time.sleep(0.01)  # Quicker writes reach the third replica in batches, which are large enough for READs.
        grown = sum(map(counters, members), collections.Counter()) - before
    sends, reads, calls = (grown[f"srpc_{name}_total"] for name in ("rdma_sends", "rdma_reads", "server_calls"))
    say(f"{writes} writes of 4 KiB: {calls:.0f} calls, {sends:.0f} SENDs, {reads:.0f} READs")
    assert grown["srpc_rdma_send_bytes_total"] >= 2 * writes * 4096, "the payload travels in SENDs"
    assert reads == 0 and sends < 3.2 * calls


def replicated_write():
    make_device()
    objects = {f"object{number}": random.Random(number).randbytes(OBJECT_BYTES) for number in range(OBJECTS)}
    with RdmaCluster() as formed:
        say("the cluster is healthy")
        first, *others = formed.nodes
        retried(lambda: first.s3(LONG).ok("PUT", "bucket", statuses=(200, 409)))
        grown = write_over_rdma(formed.nodes, objects)
        names = ("appended", "srpc_rdma_read_bytes_total", "srpc_rdma_send_bytes_total",
                 "mem_payload_bytes_copied_total")
        for each in grown:
            say({name: int(each[name]) for name in names})

        assert sum(each["appended"] for each in grown) >= 2 * TOTAL, "two followers get each byte"
        # The first node is the gateway, and fetches only what it follows. The others fetch all, as leader or follower.
        assert grown[0]["srpc_rdma_read_bytes_total"] >= grown[0]["appended"], "the first node READs its appends"
        for each in grown[1:]:
            assert each["srpc_rdma_read_bytes_total"] >= max(TOTAL, each["appended"]), "the others READ every byte"
        for each in grown:
            assert each["srpc_rdma_send_bytes_total"] < OBJECT_BYTES // 2, "SENDs carry headers only"
            # The counter includes the health reports that nodes exchange, some 300 bytes a second.
            assert each["mem_payload_bytes_copied_total"] < OBJECT_BYTES // 16, "no payload is copied"

        count_small_writes(formed.nodes)
        first.kill()
        say("the first node is killed")
        for number, (key, body) in enumerate(objects.items()):
            client = others[number % 2].s3(LONG)
            assert retried(lambda: client.get("bucket", key)).body == body, key
        say("the others have all objects")


def volume_serve():
    """One node, so all that it fetches by RDMA comes from the daemon."""
    make_device()
    settings = {"memory.arena": "64MiB", "store.cache": "8MiB", "reactors": 1, "device.path": make_disks()[0],
                "listen.srpc": ADDRESS, "srpc.keys": "required", "srpc.rdma": "auto"}
    with cluster.Member(settings=settings) as member:
        member.answer("volume", "create", "v", "16MiB", timeout=2 * LONG)
        disk = vhost.FrontEnd("/tmp/v.sock")

        def fetched_by_rdma():
            before, data = member.metric("srpc_rdma_read_bytes_total"), os.urandom(OBJECT_BYTES)
            disk.write(0, data)
            assert disk.read(0, OBJECT_BYTES) == data
            return member.metric("srpc_rdma_read_bytes_total") - before

        daemon = vhost.Daemon([member], "v", disk.path, "--no-rdma").start()
        disk.connect()
        assert fetched_by_rdma() == 0 and "using RDMA device" not in daemon.log()
        daemon.close()
        daemon = vhost.Daemon([member], "v", disk.path).start()
        disk.connect()
        cluster.eventually(lambda: fetched_by_rdma() >= OBJECT_BYTES, "the node READs the payload", LONG)
        disk.start_log()
        disk.read(0, OBJECT_BYTES)
        assert disk.dirty_pages() >= set(range(vhost.BUFFERS // vhost.PAGE, disk.free // vhost.PAGE))
        assert os.fstat(disk.file).st_blocks * 512 < vhost.MEMORY // 4, "the guest's memory is not pinned"
        daemon.stop()
        say("the daemon starts without the right to lock memory")
        daemon.command = ["prlimit", "--memlock=8388608", "setpriv", "--bounding-set=-ipc_lock", *daemon.command]
        daemon.start()
        disk.connect()
        assert fetched_by_rdma() == 0 and "using TCP" in daemon.log(), daemon.log()
        daemon.close()


def bench():
    make_device()
    options = [word for disk in make_disks() for word in ("--device", disk)]
    options += [word for name, value in SETTINGS.items() for word in ("--set", f"{name}={value}")]
    done = subprocess.run([node.bin_folder() / "cairn-bench", "replication", "--address", ADDRESS, "--overwrite",
                           "--span", "4MiB", "--depth", "1,4", "--seconds", "0.1", "--svg", "/tmp/plot.svg", "--json",
                           *options], stdout=subprocess.PIPE, text=True, check=True)
    said = json.loads(done.stdout)
    curves = {(curve["transport"], curve["replicas"]): curve for curve in said["curves"]}
    say({name: [(run["operations"], run.get("rdma_bytes")) for run in curve["runs"]] for name, curve in curves.items()})
    assert set(curves) == {("tcp", 1), ("tcp", 3), ("rdma", 1), ("rdma", 3)}, said["notes"]
    for run in curves["rdma", 3]["runs"]:
        assert run["rdma_bytes"] >= 4096 * run["operations"] > 0, run
    for run in curves["tcp", 3]["runs"]:
        assert run["rdma_bytes"] == 0, run
    assert ">RDMA, 3 replicas<" in pathlib.Path("/tmp/plot.svg").read_text()


if __name__ == "__main__":
    os.environ["CAIRN_TEST_TMP"] = "/tmp"
    {"replicated_write": replicated_write, "bench": bench, "volume_serve": volume_serve}[sys.argv[1]]()
    say("all is well")
