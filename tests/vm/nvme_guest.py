#!/usr/bin/env python3
"""What test_nvme.py runs inside a guest: the kernel's own NVMe initiators and nvme-cli, with a node on the host; over RDMA with one
in the guest."""

import json
import pathlib
import re
import struct

from initiator import (announced, arguments, ask_host, cairn, end_of, files_survive, fio, node_is_killed, run, sh, size_of, snapshot_while_mounted,
                       survives, until, verified_writes, writing)
from over_rdma import over_rdma

ARGS = arguments(__doc__)
SUBSYSTEM = "nqn.2026-12.io.cairn:default"
FIRST, SECOND, THIRD = (f"/dev/nvme0n{number}" for number in (1, 2, 3))


def nvme(command):
    return json.loads(sh(f"nvme {command} -o json 2>/dev/null"))


def exists(disk):
    return pathlib.Path(disk).exists() and disk


class Connected:
    """To the subsystem, as nvme0; patient, as an installation would be."""

    def __init__(self, options=""):
        self.options = options

    def __enter__(self):
        sh(f"nvme connect -t tcp -a {ARGS.address} -s {ARGS.port} -n {SUBSYSTEM} -i 2 --reconnect-delay=1 "
           f"--keep-alive-tmo=5 --ctrl-loss-tmo=600 {self.options}")
        until(lambda: exists(FIRST) and exists(SECOND), "both namespaces")

    def __exit__(self, *_):
        sh("nvme disconnect-all")


def discovery():
    records = nvme(f"discover -t tcp -a {ARGS.address} -s {ARGS.port}")["records"]
    places = {record["subnqn"]: (record["traddr"].strip(), record["trsvcid"].strip()) for record in records}
    assert places.get(announced("nqn")) == (ARGS.address, ARGS.port), records


def namespaces_in_ana_log():
    """From the raw page: ana-log of nvme-cli 2.3 leaves no room for their numbers, and shows 0 for those of the last group."""
    sh("nvme get-log /dev/nvme0 --log-id=0x0c --log-len=4096 --raw-binary >/tmp/ana")
    page, at = pathlib.Path("/tmp/ana").read_bytes(), 16
    for _ in range(*struct.unpack_from("<H", page, 8)):
        count, = struct.unpack_from("<I", page, at + 4)
        yield from struct.unpack_from(f"<{count}I", page, at + 32)
        at += 32 + 4 * count


def questions():
    """Everything that nvme-cli asks."""
    with Connected():
        assert nvme("id-ctrl /dev/nvme0")["mn"].strip() == "Cairn"
        assert nvme("id-ns /dev/nvme0n1")["lbafs"][0]["ds"] == 9
        assert nvme("id-ns /dev/nvme0n2")["lbafs"][0]["ds"] == 12
        assert [each["nsid"] for each in nvme("list-ns /dev/nvme0")["nsid_list"]] == [1, 2]
        groups = nvme("ana-log /dev/nvme0")["ANA DESC LIST "]
        assert {group["state"] for group in groups} == {"optimized"}, groups
        assert sum(group["nnsids"] for group in groups) == 2, groups
        assert sorted(namespaces_in_ana_log()) == [1, 2]
        for command in ("list", "list-subsys", "smart-log /dev/nvme0", "error-log /dev/nvme0", "fw-log /dev/nvme0",
                        "effects-log /dev/nvme0 --csi=0", "ns-descs /dev/nvme0 -n 1"):
            nvme(command)
        for command in ("changed-ns-list-log /dev/nvme0", "resv-notif-log /dev/nvme0", "get-feature /dev/nvme0 -f 7",
                        "get-feature /dev/nvme0 -f 0x0b", "get-property /dev/nvme0 --offset=0", "cmdset-ind-id-ns /dev/nvme0 -n 1",
                        "nvm-id-ctrl /dev/nvme0", "nvm-id-ns /dev/nvme0 -n 1", "list-ns /dev/nvme0 --all",
                        "flush /dev/nvme0n1", "verify /dev/nvme0n1 -s 0 -c 7", "write-zeroes /dev/nvme0n1 -s 0 -c 7"):
            sh(f"nvme {command}")


def access():
    """A host that may not connect is told why, as is one that mistypes."""
    command = f"nvme connect -t tcp -a {ARGS.address} -s {ARGS.port} -n {SUBSYSTEM}"
    sh(command + ".not", check=False)
    assert "Connect Invalid Data Parameter, subsysnqn" in sh("dmesg"), sh("dmesg | tail -5")
    cairn("target admit default nqn.2014-08.org.nvmexpress:uuid:somebody-else")
    sh(command, check=False)
    assert "is not allowed, hostnqn" in sh("dmesg"), sh("dmesg | tail -5")
    records = nvme(f"discover -t tcp -a {ARGS.address} -s {ARGS.port}")["records"]
    assert announced("nqn") not in [record["subnqn"] for record in records], records
    cairn("target expel default nqn.2014-08.org.nvmexpress:uuid:somebody-else")
    cairn("target update default --open")
    sh(command)
    sh("nvme disconnect-all")


def file_systems():
    with Connected():
        files_survive(FIRST, "ext4 -q")
        files_survive(SECOND, "xfs -q")
        snapshot_while_mounted(SECOND, "two", lambda: exists(THIRD), "nouuid")
        cairn("volume remove clone --yes")


def random_writes():
    """Through digests; and reads that end without a completion of their own."""
    with Connected("--hdr-digest --data-digest"):
        verified_writes(FIRST, "--bsrange=512-128k")
    with Connected("--disable-sqflow"):
        end_of(fio(SECOND, "--rw=randwrite --bsrange=4k-1m --size=24m"))


def reads_of_what_changes():
    """A digest is of the bytes that were sent, though another host overwrites them meanwhile (P11)."""
    size = 2 << 20

    def changes():
        read = f"dd if={FIRST} bs=4k count=1 iflag=direct status=none | cksum"
        before = sh(read)
        until(lambda: sh(read) != before, "the other host's writes")
    known = set(sh("dmesg").splitlines())
    with Connected("--hdr-digest --data-digest"):
        ask_host(f"overwrite {size}")
        changes()
        sizes = ":".join(f"{512 << shift}/" for shift in range(12))
        end_of(fio(FIRST, f"--rw=randread --bssplit={sizes} --size={size} --io_size=48m --norandommap --randrepeat=0 --verify=0"))
        changes()
        ask_host("stop_overwriting")
        news = "\n".join(line for line in sh("dmesg").splitlines() if line not in known)
    assert "new ctrl" in news and not re.search("digest|error|reconnect", news, re.IGNORECASE), news


def resize():
    with Connected():
        before = size_of(FIRST)
        cairn(f"volume resize one {2 * before}")
        until(lambda: size_of(FIRST) == 2 * before, "the new size")
        cairn("target detach default two --yes")
        until(lambda: not exists(SECOND), "the end of a namespace")
        cairn("target attach default two --number 2")
        until(lambda: exists(SECOND), "a new namespace")
        cairn(f"volume resize one {before} --shrink --yes")
        until(lambda: size_of(FIRST) == before, "the old size")


def node_goes_away():
    with Connected():
        node_is_killed(FIRST)
        assert "Reconnecting" in sh("dmesg") or "reconnected" in sh("dmesg"), sh("dmesg | tail -30")


def two_paths():
    """The load uses both when one of them is cut."""
    with Connected():
        sh(f"nvme connect -t tcp -a {ARGS.address} -s {ARGS.other_port} -n {SUBSYSTEM} -i 1 --reconnect-delay=1")
        sh("echo round-robin > /sys/class/nvme-subsystem/nvme-subsys0/iopolicy")

        def states():
            return sorted(path["State"] for path in nvme(f"list-subsys {FIRST}")[0]["Subsystems"][0]["Paths"])
        assert states() == ["live", "live"], states()
        survives(writing(FIRST, "--size=16m --rate=3m"), lambda: ask_host("cut"))
        assert states() == ["connecting", "live"], states()


def reservations():
    device = FIRST
    with Connected():
        sh(f"nvme resv-register {device} --nrkey=0x11 --rrega=0")
        sh(f"nvme resv-acquire {device} --crkey=0x11 --rtype=1 --racqa=0")
        report = nvme(f"resv-report {device} --eds")
        assert report["rtype"] == 1 and report["regctl"] == 1, report
        assert "Conflict" in sh(f"nvme resv-register {device} --nrkey=0x12 --rrega=0 2>&1", check=False)
        sh(f"nvme resv-release {device} --crkey=0x11 --rtype=1 --rrela=0")
        sh(f"nvme resv-register {device} --crkey=0x11 --rrega=1")
        assert nvme(f"resv-report {device} --eds")["regctl"] == 0


cairn("volume create one 1GiB")
cairn("volume create two 1GiB --block 4096")
run((discovery, questions, access, file_systems, random_writes, reads_of_what_changes, resize, node_goes_away, reservations, two_paths,
     over_rdma), ARGS.checks)
