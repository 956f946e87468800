#!/usr/bin/env python3
"""What test_csi.py runs inside a guest, on a cluster whose pool becomes full."""

import contextlib
import os
import pathlib
import sys
import uuid

import kubelet
from cairntest.csi import MIB, ROX, CsiError, fails, mounted, raw
from initiator import ask_host, cairn, run, sh, until
from kubelet import Attachment

NAMES = [f"directory{number}/file" for number in range(20)]


def write_durably(root):
    """The new directories are only in the journal, and belong to blocks that the volume has never written."""
    for name in NAMES:
        (root / name).parent.mkdir()
        (root / name).write_text(name)
    sh(f"cd {root} && sync . * */*")


def is_intact(root):
    return [(root / name).read_text() for name in NAMES] == NAMES


def disk_of(attachment):
    volume = uuid.UUID(attachment.volume.split("/")[2])
    for path in pathlib.Path("/sys/block").glob("nvme?n*/uuid"):
        with contextlib.suppress(OSError):  # It is being removed.
            if uuid.UUID(path.read_text().strip()) == volume:
                return f"/dev/{path.parent.name}"
    return None


def can_stage(attachment):
    try:
        attachment.stage()
    except CsiError as error:
        assert "UNAVAILABLE" in str(error), error
        return False
    return True


def fill_pool(filler):
    ask_host("fill full")
    until(lambda: "full" in cairn("bucket list"), "the pool is full")
    # Refused objects leave gaps, which would be enough for a few blocks.
    for offset in ("0", "256M"):
        sh(f"dd if=/dev/urandom of={filler.path} bs=16K seek={offset} oflag=direct,seek_bytes", False)


def a_full_pool_hides_no_abort_and_freezes_nothing():
    xfs = mounted(fs_type="xfs")
    grown = Attachment(CONTROLLER, A, CONTROLLER.create("grown", 1024 * MIB, xfs), xfs).__enter__()
    aborted = Attachment(CONTROLLER, A, CONTROLLER.create("aborted", 2048 * MIB)).__enter__()
    filler = Attachment(CONTROLLER, B, CONTROLLER.create("filler", 512 * MIB, raw()), raw()).__enter__()
    sh(f"touch {grown.path}/empty; sync")
    assert not aborted.stats().volume_condition.abnormal
    fill_pool(filler)
    sh(f"cd {aborted.path} && mkdir $(seq 8) && sync .", False)
    assert "Aborting journal" in sh("dmesg")
    assert "aborted its journal" in aborted.stats().volume_condition.message
    sh(f"cd {grown.path} && mkdir 1 2 3 && sync 1", False)
    fails("No space left", grown.expand, 2048 * MIB)
    sh(f"rm {grown.path}/empty")


def ext4_grows_only_when_its_pool_has_room():
    online, offline = (Attachment(CONTROLLER, A, CONTROLLER.create(name, 1024 * MIB)).__enter__() for name in "ab")
    for disk in (online, offline):
        write_durably(disk.path)
    # A failed background write would leave a journal that needs a manual repair, whatever the expansion does.
    sh(f"mount -o remount,noinit_itable {online.staging} && fsfreeze -f {online.path} && fsfreeze -u {online.path}")
    offline.__exit__(None)
    CONTROLLER.expand(offline.volume, 40960 * MIB)
    filler = Attachment(CONTROLLER, B, CONTROLLER.create("filler", 512 * MIB, raw()), raw()).__enter__()
    fill_pool(filler)
    for _ in range(2):
        fails("free space in its pool", online.expand, 40960 * MIB)
    offline.attach()
    with contextlib.suppress(CsiError):  # Mounting writes too.
        offline.stage()
    ask_host("empty filler")

    def has_grown(disk):
        # Other writes in the full pool may have left errors, which only a new mount repairs.
        disk.unstage()
        with contextlib.suppress(CsiError):
            disk.stage()
            return os.statvfs(disk.staging).f_blocks * 4096 > 30000 * MIB
        return False
    online.unpublish()
    for disk in (online, offline):
        until(lambda: has_grown(disk), "it grows")
        assert is_intact(disk.publish()) and not disk.stats().volume_condition.abnormal


def the_journal_outlasts_a_full_pool():
    sh("echo 0 >/proc/sys/vm/dirty_writeback_centisecs")
    old = [Attachment(CONTROLLER, A, CONTROLLER.create(name, 2048 * MIB)).__enter__() for name in ("moved", "read")]
    sh("sync")
    for fenced in old:
        write_durably(fenced.path)
        fenced.detach()
        until(lambda: disk_of(fenced) is None, "the fenced disk is gone")
    filler = Attachment(CONTROLLER, B, CONTROLLER.create("filler", 512 * MIB, raw()), raw()).__enter__()
    fill_pool(filler)

    moved, reader = Attachment(CONTROLLER, B, old[0].volume), Attachment(CONTROLLER, B, old[1].volume, mounted(ROX))
    moved.attach()
    fails("UNAVAILABLE.*free space", moved.stage)
    ask_host("empty filler")
    until(lambda: can_stage(moved), "the journal is replayed")
    assert is_intact(moved.publish())

    reader.attach()
    disk = until(lambda: disk_of(reader), "the second disk")
    # As an unmount can leave it when its writes fail.
    sh(f"debugfs -w -R 'feature -needs_recovery' {disk}")
    fails("FAILED_PRECONDITION.*a mount would lose.*e2fsck", reader.stage)
    sh(f"e2fsck -fy {disk}", False)
    reader.stage()
    assert is_intact(reader.publish())


kubelet.prepare_guest()
with kubelet.controller() as CONTROLLER, kubelet.node_service("a") as A, kubelet.node_service("b") as B:
    run((the_journal_outlasts_a_full_pool, a_full_pool_hides_no_abort_and_freezes_nothing,
         ext4_grows_only_when_its_pool_has_room), sys.argv[1:])
