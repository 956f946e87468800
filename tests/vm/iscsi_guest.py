#!/usr/bin/env python3
"""What test_iscsi.py runs inside a guest: the kernel's own iSCSI initiator, with a node on the host."""

import pathlib
import re

from initiator import (announced, arguments, ask_host, cairn, files_survive, node_is_killed, run, sh, size_of, snapshot_while_mounted, survives,
                       until, verified_writes, writing)

ARGS = arguments(__doc__)
MULTIPATH = "/dev/mapper/paths"


def disks(lun):
    """One for each path."""
    return sorted(f"/dev/{block.name}" for block in pathlib.Path("/sys/class/scsi_device").glob(f"*:{lun}/device/block/*"))


def disk(lun):
    return until(lambda: disks(lun), f"LUN {lun}")[0]


def log_in(port, options):
    record = f"iscsiadm -m node -T {TARGET} -p {ARGS.address}:{port}"
    for name, value in options.items():
        sh(f"{record} -o update -n '{name}' -v {value}")
    sh(f"{record} --login")


def discovery():
    pathlib.Path("/etc/iscsi").mkdir(exist_ok=True)
    pathlib.Path("/etc/iscsi/initiatorname.iscsi").write_text("InitiatorName=iqn.1993-08.org.debian:01:guest\n")
    sh("mkdir -p /run/lock/iscsi /var/lib/iscsi && iscsid")
    said = sh(f"iscsiadm -m discovery -t sendtargets -p {ARGS.address}:{ARGS.port}")
    assert said == f"{ARGS.address}:{ARGS.port},1 {TARGET}\n", said
    # As fast as it goes when the node is killed below.
    log_in(ARGS.port, {"node.conn[0].timeo.noop_out_interval": 2, "node.conn[0].timeo.noop_out_timeout": 5,
                       "node.conn[0].iscsi.HeaderDigest": "CRC32C", "node.session.timeo.replacement_timeout": 180})
    assert (size_of(disk(0)), size_of(disk(1))) == (1 << 30, 1 << 30)


def file_systems():
    files_survive(disk(0), "ext4 -q")
    files_survive(disk(1), "xfs -q")

    def clone():
        sh("iscsiadm -m session --rescan")
        return (disks(2) or [None])[0]
    snapshot_while_mounted(disk(1), "two", clone, "nouuid")


def random_writes():
    verified_writes(disk(0))


def resize():
    cairn("volume resize two 2GiB")

    def rescanned():
        sh("iscsiadm -m session --rescan")
        return size_of(disk(1)) == 2 << 30
    until(rescanned, "the new size")


def node_goes_away():
    node_is_killed(disk(0))


def two_paths():
    """Two sessions, put together by the kernel. The load uses both when one of them is cut."""
    sh(f"iscsiadm -m node -T {TARGET} -p {ARGS.address}:{ARGS.other_port} -o new")
    log_in(ARGS.other_port, {"node.session.timeo.replacement_timeout": 2})
    paths = until(lambda: len(disks(0)) == 2 and disks(0), "a second path")
    names = {pathlib.Path(f"/sys/block/{path[5:]}/device/wwid").read_text() for path in paths}
    assert len(names) == 1, names
    numbers = " ".join(f"{pathlib.Path(f'/sys/block/{path[5:]}/dev').read_text().strip()} 1" for path in paths)
    sh(f"echo '0 {size_of(paths[0]) // 512} multipath 1 queue_if_no_path 0 1 1 round-robin 0 2 1 {numbers}' | "
       "dmsetup create --noudevsync paths; dmsetup mknodes")

    def states():
        """A for active, F for failed."""
        return sorted(re.findall(r"\d+:\d+ ([AF])", sh("dmsetup status paths")))
    assert states() == ["A", "A"], states()
    survives(writing(MULTIPATH, "--size=16m --rate=3m"), lambda: ask_host("cut"))
    assert states() == ["A", "F"], states()
    sh("dmsetup remove --noudevsync paths")


cairn("volume create one 1GiB")
cairn("volume create two 1GiB --block 4096")
TARGET = announced("iqn")  # the target comes with its first volume
run((discovery, file_systems, random_writes, resize, node_goes_away, two_paths), ARGS.checks)
