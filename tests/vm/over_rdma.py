"""NVMe over RDMA: the guest's kernel, and a node in the same guest, since soft-RoCE doesn't reach the host. One device talks to
itself, so each of two is a path."""

import functools
import json
import pathlib
import re
import sys

from initiator import end_of, files_survive, fio, sh, size_of, snapshot_while_mounted, survives, until, verified_writes, writing

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import node  # noqa: E402

MODULES = ["rdma_rxe", "nvme_rdma", "dummy", "loop"]
ADDRESSES = ["10.9.0.1", "10.9.1.1"]
SUBSYSTEM = "nqn.2026-12.io.cairn:default"
SETTINGS = {"device.path": "/dev/loop0", "device.size": "auto", "reactors": 2, "memory.arena": "128MiB", "listen.nvmf": "0.0.0.0",
            "volumes.open_networks": "10.9.0.0/16"}


def queue_pairs():
    said = sh("rdma res show")
    return [int(re.search(rf"rxe{path}: .*\bqp (\d+)", said)[1]) for path in range(len(ADDRESSES))]


def cairn(served, command):
    done = served.cli(*command.split())
    assert done.returncode == 0, done.stderr


def find_disk(namespace):
    return next(pathlib.Path("/dev").glob(f"nvme*n{namespace}"), None)


def connect(at, queues):
    """The new controller's folder."""
    controllers = pathlib.Path("/sys/class/nvme")
    before = set(controllers.iterdir())
    sh(f"nvme connect {at} -n {SUBSYSTEM} -i {queues} --reconnect-delay=1 --keep-alive-tmo=5 --ctrl-loss-tmo=600")
    new, = set(controllers.iterdir()) - before
    return new


def file_systems(served, disk):
    files_survive(disk, "ext4 -q")
    files_survive(disk, "xfs -q -f")
    snapshot_while_mounted(disk, "one", lambda: find_disk(2), "nouuid", functools.partial(cairn, served))
    cairn(served, "volume remove clone --yes")


def resize(served, disk):
    """What is new can be used."""
    before = size_of(disk)
    cairn(served, f"volume resize one {2 * before}")
    until(lambda: size_of(disk) == 2 * before, "the new size")
    end_of(fio(disk, f"--rw=randwrite --bsrange=512-128k --size=6m --offset={before}"))


def node_goes_away(served, disk):
    survives(writing(disk, "--size=8m --rate=2m"), lambda: (served.kill(), served.start()))


def two_paths(disk, controllers):
    """The load uses both when the link of the second goes down."""
    sh("echo round-robin | tee /sys/class/nvme-subsystem/*/iopolicy")
    counters = until(lambda: next(controllers[1].glob("nvme*n1/stat"), None), "a second path")
    load = fio(disk, "--rw=randwrite --bs=16k --size=6m --rate=2m")
    until(lambda: int(counters.read_text().split()[4]) > 0, "writes by the second path")
    sh("ip link set rd1 down")
    until(lambda: [(each / "state").read_text().strip() for each in controllers] == ["live", "connecting"], "the end of a path")
    end_of(load)


def over_rdma():
    for path, address in enumerate(ADDRESSES):
        sh(f"ip link add rd{path} type dummy && ip addr add {address}/24 dev rd{path} && ip link set rd{path} up")
        sh(f"rdma link add rxe{path} type rxe netdev rd{path}")
    sh("truncate -s 1G /tmp/disk && losetup /dev/loop0 /tmp/disk")
    idle = queue_pairs()
    with node.Node(settings=SETTINGS) as served:
        port = served.ready["endpoints"]["nvmf"].rpartition(":")[2]
        served.settings["ports.nvmf"] = port
        cairn(served, "volume create one 512MiB")
        at, other = (f"-t rdma -a {address} -s {port}" for address in ADDRESSES)
        records = json.loads(sh(f"nvme discover {at} -o json 2>/dev/null"))["records"]
        assert [record["trtype"] for record in records if record["subnqn"].endswith(":default")] == ["rdma"], records
        first = connect(at, 2)
        disk = until(lambda: find_disk(1), "the disk")
        file_systems(served, disk)
        verified_writes(disk, "--size=4m")
        resize(served, disk)
        node_goes_away(served, disk)
        two_paths(disk, [first, connect(other, 1)])
        sh("nvme disconnect-all")
        until(lambda: served.metric("nvmf_rdma_queue_pairs") == 0, "the end of all queues")
    until(lambda: queue_pairs() == idle, "the end of all queue pairs")
