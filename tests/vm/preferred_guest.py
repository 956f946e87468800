#!/usr/bin/env python3
"""What test_preferred_paths.py runs inside a guest: one volume by NVMe and by iSCSI, through four nodes."""

import concurrent.futures
import contextlib
import itertools
import json
import pathlib
import re
import threading
import time

from initiator import arguments, ask_host, cairn, end_of, fio, losses, run, sh, until

ARGS = arguments(__doc__)
NODES = 4
BLOCK = pathlib.Path("/sys/block")
GUIDE = pathlib.Path(__file__).resolve().parents[2] / "docs/guide/multipath.md"
MULTIPATH_CONF = re.search(r"```\n(defaults \{.*?)```", GUIDE.read_text(encoding="utf-8"), re.DOTALL)[1]


def place_of(name):
    """The volume's entry for its target, if its leader is known. The request fails while there is no manager."""
    with contextlib.suppress(AssertionError):
        volumes = json.loads(cairn("--json volume list"))["volumes"]
        place, = next(volume["targets"] for volume in volumes if volume["name"] == name)
        if place.get("preferred_gateway", {}).get("is_leader"):
            return place
    return None


def create_volume():
    """One that the first node does not lead, because the guest needs that node's admin API."""
    for number in range(16):
        name = f"v{number}"
        cairn(f"volume create {name} 64MiB --width 1")
        place = until(lambda: place_of(name), "the volume's leader")
        if place["preferred_gateway"]["number"] != 1:
            return name, place
    raise AssertionError("the first node leads all volumes")


def scsi_disks():
    return [path.name for path in pathlib.Path("/sys/class/scsi_device").glob(f"*:{PLACE['lun']}/device/block/*")]


def completed():
    """The reads and writes of each path to the volume, by the gateway's address."""
    ports = {}
    for path in BLOCK.glob(f"nvme*c*n{PLACE['namespace']}"):
        ports[path] = re.search(r"trsvcid=(\d+)", (path / "device/address").read_text())[1]
    for name in scsi_disks():
        session = re.search(r"/session(\d+)/", str((BLOCK / name).resolve()))[1]
        connection = pathlib.Path(f"/sys/class/iscsi_connection/connection{session}:0")
        ports[BLOCK / name] = (connection / "persistent_port").read_text()
    stats = {f"{ARGS.address}:{int(port)}": (path / "stat").read_text().split() for path, port in ports.items()}
    return {address: int(stat[0]) + int(stat[4]) for address, stat in stats.items()}


def followed(other_than=None):
    """The number of the preferred gateway, if both protocols send their load there and nowhere else."""
    place = place_of(VOLUME)
    if not place or place["preferred_gateway"]["number"] == other_than:
        return None
    gateway, before = place["preferred_gateway"], completed()
    time.sleep(3)
    busy = {address for address, count in completed().items() if count > before.get(address, 0) + 8}
    return busy == {gateway["nvmf"], gateway["iscsi"]} and gateway["number"]


def multipath_disk():
    holders = [holder.name for name in scsi_disks() for holder in (BLOCK / name / "holders").iterdir()]
    return len(holders) == NODES and f"/dev/{holders[0]}"


@contextlib.contextmanager
def verified_load():
    over = threading.Event()

    def passes(disk, offset):
        while not over.is_set():
            end_of(fio(disk, f"--rw=randwrite --bs=4k --offset={offset} --size=2m --rate=200k --loops=2 "
                             f"--randseed={next(SEEDS)}"))

    nvme_disk, = pathlib.Path("/dev").glob(f"nvme*n{PLACE['namespace']}")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        loads = [pool.submit(passes, nvme_disk, "0"), pool.submit(passes, multipath_disk(), "32m")]
        try:
            yield
        finally:
            over.set()
            for load in loads:
                load.result()


def connect():
    sh("mkdir -p /etc/iscsi /run/lock/iscsi /var/lib/iscsi")
    pathlib.Path("/etc/iscsi/initiatorname.iscsi").write_text("InitiatorName=iqn.1993-08.org.debian:01:guest\n")
    pathlib.Path("/etc/multipath.conf").write_text(MULTIPATH_CONF)
    sh(f"nvme connect-all -t tcp -a {ARGS.address} -s {ARGS.port} --reconnect-delay=1 --keep-alive-tmo=5 "
       "--ctrl-loss-tmo=600")
    sh("/lib/systemd/systemd-udevd --daemon >/dev/null 2>&1 && iscsid")
    sh(f"iscsiadm -m discovery -t sendtargets -p {GATEWAYS[1]['iscsi']} && iscsiadm -m node --login")
    until(lambda: len(completed()) == 2 * NODES, "all paths")
    sh("udevadm settle --timeout=240 && multipathd >/dev/null 2>&1")
    until(multipath_disk, "the multipath disk")


def failover():
    with verified_load():
        leader = until(followed, "the load at the leader")
        ask_host(f"kill {GATEWAYS[leader]['id']}")
        successor = until(lambda: followed(leader), "the load at the successor")
        ask_host(f"start {GATEWAYS[leader]['id']}")
        until(lambda: followed(successor), "the load at the node that has returned")


def rebalance():
    """A drained node stays a gateway, so only the notices can move the load."""
    with verified_load():
        leader = until(followed, "the load at the leader")
        before = losses()
        ask_host(f"drain {GATEWAYS[leader]['id']}")
        until(lambda: followed(leader), "the load at the new leader")
        assert losses() == before, sh("dmesg | tail -30")


SEEDS = itertools.count(1)
VOLUME, PLACE = create_volume()
GATEWAYS = {gateway["number"]: gateway for gateway in json.loads(cairn("--json gateway list"))["gateways"]}
run((connect, failover, rebalance), ARGS.checks)
