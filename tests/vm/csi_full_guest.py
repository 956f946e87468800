#!/usr/bin/env python3
"""What test_csi.py runs inside a guest, on a cluster whose pool becomes full."""

import contextlib
import pathlib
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


def the_journal_outlasts_a_full_pool():
    sh("echo 0 >/proc/sys/vm/dirty_writeback_centisecs")
    old = [Attachment(CONTROLLER, A, CONTROLLER.create(name, 2048 * MIB)).__enter__() for name in ("moved", "read")]
    sh("sync")
    for fenced in old:
        write_durably(fenced.path)
        fenced.detach()
        until(lambda: disk_of(fenced) is None, "the fenced disk is gone")
    filler = Attachment(CONTROLLER, B, CONTROLLER.create("filler", 512 * MIB, raw()), raw()).__enter__()
    ask_host("fill full")
    until(lambda: "full" in cairn("bucket list"), "the pool is full")

    moved, reader = Attachment(CONTROLLER, B, old[0].volume), Attachment(CONTROLLER, B, old[1].volume, mounted(ROX))
    moved.attach()
    # Refused objects leave gaps, which would be enough for the replay.
    for offset in ("0", "256M"):
        sh(f"dd if=/dev/urandom of={filler.path} bs=16K seek={offset} oflag=direct,seek_bytes", False)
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
    run((the_journal_outlasts_a_full_pool,), [])
