#!/usr/bin/env python3
"""What test_csi.py runs inside a guest, which is two nodes of Kubernetes at once: csi_guest.py [CHECK...]"""

import concurrent.futures
import contextlib
import ctypes
import errno
import json
import mmap
import os
import pathlib
import shutil
import subprocess
import sys

import kubelet
from cairntest.csi import MIB, ROX, RWOP, RWX, CsiError, fails, mounted, raw
from initiator import Diary, ask_host, cairn, run, sh, size_of, until
from kubelet import FOLDER, Attachment, live_paths

DATA = os.urandom(MIB)
BROKEN_MKFS = FOLDER / "bin/mkfs.ext4"


def write(path, data=DATA, offset=0):
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_SYNC)
    try:
        assert os.pwrite(descriptor, data, offset) == len(data)
    finally:
        os.close(descriptor)


def read(path, offset=0):
    with open(path, "rb") as file:
        file.seek(offset)
        return file.read(len(DATA))


def write_error(path, data=DATA):
    try:
        write(path, data)
    except OSError as error:
        return error.errno
    raise AssertionError(f"{path} can be written")


def total_bytes(attachment):
    return attachment.stats().usage[0].total


def device_of(path):
    return sh(f"findmnt -n -o SOURCE {path}").strip()


def is_fenced(attachment):
    condition = attachment.stats().volume_condition
    return condition.abnormal and "detached" in condition.message


def a_volume_moves_while_a_storage_node_dies():
    volume = CONTROLLER.create("database", 64 * MIB)
    with Attachment(CONTROLLER, A, volume) as old:
        until(lambda: live_paths(old.context) == 3, "all paths")
        write(old.path / "data")
        diary = Diary(old.path / "diary")
        diary.start()
        until(lambda: diary.durable > 3, "the first lines")
        A.crash_and_restart()
        old.stage()
        old.publish()

        # It is the volume manager, and the controller's first endpoint.
        ask_host("kill 0")
        until(lambda: live_paths(old.context) == 2, "the loss of a path")
        assert total_bytes(old) < 64 * MIB
        old.expand(128 * MIB)
        assert total_bytes(old) > 100 * MIB and not old.stats().volume_condition.abnormal
        lines = diary.durable
        until(lambda: diary.durable > lines + 3, "lines after the failure")
        diary.end()
        assert diary.begun == diary.durable

        # The old node is taken for dead, and keeps its mount.
        fails("FAILED_PRECONDITION", CONTROLLER.publish, volume, B.id)
        old.detach()
        assert write_error(old.path / "data", bytes(MIB)) in (errno.EIO, errno.EROFS)
        until(lambda: is_fenced(old), "the old node reports the fence")
        fails("FAILED_PRECONDITION", old.publish, "another")
        with Attachment(CONTROLLER, B, volume) as new:
            assert read(new.path / "data") == DATA and total_bytes(new) > 100 * MIB
            assert (new.path / "diary").read_text().split() == [str(n + 1) for n in range(diary.durable)]
            write(new.path / "more")
            assert live_paths(new.context) == 2
            ask_host("start 0")
            until(lambda: live_paths(new.context) == live_paths(old.context) == 3, "the third path of both nodes")

        # The fenced mounts give way when the volume returns.
        old.attach()
        old.stage()
        assert read(old.publish() / "more") == DATA
    CONTROLLER.delete(volume)


def a_snapshot_is_restored_beside_its_source():
    xfs = mounted(fs_type="xfs", flags=["noatime"])
    volume = CONTROLLER.create("source", 320 * MIB, xfs, blockSize="4096")
    with Attachment(CONTROLLER, A, volume, xfs) as source:
        write(source.path / "data")
        snapshot = CONTROLLER.snapshot("monday", volume).snapshot_id
        write(source.path / "later")
        with Attachment(CONTROLLER, A, CONTROLLER.create("restored", 640 * MIB, snapshot=snapshot)) as restored:
            assert os.listdir(restored.path) == ["data"] and read(restored.path / "data") == DATA
            assert total_bytes(restored) > 500 * MIB
        for path in (source.staging, source.path):
            assert "_netdev" in sh(f"findmnt --mtab -n -o OPTIONS --mountpoint '{path.resolve()}'")
        assert os.statvfs(source.path).f_flag & os.ST_NOATIME
        assert write_error(source.publish("reader", readonly=True) / "data") == errno.EROFS
        fails("ALREADY_EXISTS", source.publish, "reader")
        source.unpublish("reader")
        fails("ALREADY_EXISTS", source.stage, mounted(fs_type="ext4"))
        fails("ALREADY_EXISTS", source.stage, raw())
    source.attach()
    fails("FAILED_PRECONDITION.*holds xfs", source.stage, mounted(fs_type="ext4"))
    source.unstage()


def a_raw_volume_is_expanded_and_protected():
    volume = CONTROLLER.create("raw", 16 * MIB, raw(RWOP))
    with Attachment(CONTROLLER, A, volume, raw(RWOP)) as disk:
        write(disk.path, offset=8 * MIB)
        disk.expand(32 * MIB)
        assert total_bytes(disk) == size_of(disk.path) == 32 * MIB
        fails("FAILED_PRECONDITION.*one pod", disk.publish, "second")
        disk.capability = raw()
        fails("FAILED_PRECONDITION.*read-only for one pod", disk.publish, "second", readonly=True)
        disk.unpublish()
        # By the path of a pod that has gone.
        disk.expand(48 * MIB)
        disk.publish(readonly=True)
        assert write_error(disk.path) in (errno.EPERM, errno.EACCES, errno.EROFS)
        assert read(disk.path, 8 * MIB) == DATA
        disk.detach()
        until(lambda: is_fenced(disk), "the node reports the fence")
    # Both its ends are blank.
    as_files = Attachment(CONTROLLER, A, volume)
    as_files.attach()
    fails("FAILED_PRECONDITION.*may hold data", as_files.stage)
    as_files.unstage()


def only_its_own_unfinished_format_is_overwritten():
    volume = CONTROLLER.create("unknown", 32 * MIB)
    with Attachment(CONTROLLER, A, volume, raw()) as disk:
        write(disk.path, b"no known signature")
    disk.capability = mounted()
    disk.attach()
    fails("FAILED_PRECONDITION.*may hold data", disk.stage)
    disk.unstage()

    failed = Attachment(CONTROLLER, B, CONTROLLER.create("failed", 32 * MIB))
    failed.attach()
    BROKEN_MKFS.write_text('#!/bin/sh\nrm "$0"\nfor device; do :; done\nseq 99999 >"$device"\nexit 1\n')
    BROKEN_MKFS.chmod(0o755)
    fails("INTERNAL: mkfs.ext4 exited with 1", failed.stage)
    failed.detach()
    with failed:
        write(failed.path / "data")

    # As if the driver had been killed along with mkfs.
    no_discard = BROKEN_MKFS.with_name("blkdiscard")
    no_discard.symlink_to("/bin/false")
    interrupted = Attachment(CONTROLLER, B, CONTROLLER.create("interrupted", 32 * MIB))
    interrupted.attach()
    BROKEN_MKFS.write_text('#!/bin/sh\nfor device; do :; done\necho half >"$device"\necho killed >&2\nexit 1\n')
    BROKEN_MKFS.chmod(0o755)
    fails("INTERNAL: mkfs.ext4 exited with 1: killed", interrupted.stage)
    moved = Attachment(CONTROLLER, B, CONTROLLER.create("moved", 32 * MIB))
    moved.attach()
    fails("INTERNAL: mkfs.ext4 exited with 1: killed", moved.stage)
    BROKEN_MKFS.unlink()
    with interrupted:
        write(interrupted.path / "data")
    # A kubelet does not unstage after such an error, and another node may have used the volume meanwhile.
    moved.detach()
    moved.attach()
    fails("FAILED_PRECONDITION.*may hold data", moved.stage)
    moved.unstage()

    xfs = mounted(fs_type="xfs")
    unfinished = Attachment(CONTROLLER, B, CONTROLLER.create("unfinished", 320 * MIB, xfs), xfs)
    unfinished.attach()
    broken = BROKEN_MKFS.with_name("mkfs.xfs")
    # It leaves sb_inprogress set, as mkfs.xfs does when it is killed.
    broken.write_text('#!/bin/sh\nrm "$0"\nmkfs.xfs "$@"\nfor device; do :; done\n'
                      'printf "\\001" | dd of="$device" bs=1 seek=126 conv=notrunc,fsync\nexit 1\n')
    broken.chmod(0o755)
    fails("INTERNAL: mkfs.xfs exited with 1", unfinished.stage)
    with unfinished:
        write(unfinished.path / "data")
    no_discard.unlink()


def a_format_never_reaches_the_next_volume():
    used = Attachment(CONTROLLER, B, CONTROLLER.create("used", 32 * MIB))
    with used:
        write(used.path / "data")
    fresh = Attachment(CONTROLLER, B, CONTROLLER.create("fresh", 32 * MIB))
    fresh.attach()
    started = FOLDER / "mkfs-started"
    BROKEN_MKFS.write_text(f'#!/bin/sh\nrm "$0"\nfor device; do :; done\necho "$device" >{started}\n'
                           f'while [ -e {started} ]; do sleep 0.2; done\nexec mkfs.ext4 -F "$@"\n')
    BROKEN_MKFS.chmod(0o755)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        staging = pool.submit(fails, "mkfs.ext4", fresh.stage)
        device = until(lambda: started.exists() and started.read_text().strip(), "mkfs starts")
        try:
            fresh.detach()
            until(lambda: not os.path.exists(device), "the disk is gone")
            used.attach()
            used.stage()
            used.unstage()
        finally:
            started.unlink()
        staging.result()
    with used:
        assert read(used.path / "data") == DATA
    fresh.unstage()


def a_volume_that_loses_its_superblock_is_not_formatted_again():
    disk = Attachment(CONTROLLER, A, CONTROLLER.create("beheaded", 32 * MIB))
    disk.attach()
    disk.stage()
    device = device_of(disk.publish())
    disk.unpublish()
    disk.unstage()
    for offset in (0, 31 * MIB):
        write(device, bytes(MIB), offset)
    disk.staging.mkdir()
    fails("FAILED_PRECONDITION.*may hold data", disk.stage)
    disk.unstage()


def unstaging_flushes_what_another_mount_holds():
    volume = CONTROLLER.create("held", 32 * MIB)
    held = FOLDER / "held"
    with Attachment(CONTROLLER, A, volume) as disk:
        sh(f"mkdir {held} && mount --bind {disk.path} {held}")
        (disk.path / "data").write_bytes(DATA)
    sh(f"umount {held}")
    with Attachment(CONTROLLER, B, volume) as disk:
        assert read(disk.path / "data") == DATA


def unstaging_flushes_the_mapped_writes_of_nfs():
    shared = mounted(RWX)
    volume = CONTROLLER.create("mapped", 8 * MIB, shared)
    libc = ctypes.CDLL(None)
    libc.mmap.restype = ctypes.c_void_p
    with Attachment(CONTROLLER, A, volume, shared) as files:
        write(files.path / "data", bytes(MIB))
        # Python's mmap would keep a descriptor, whose close flushes.
        with open(files.path / "data", "r+b") as file:
            address = libc.mmap(None, MIB, mmap.PROT_WRITE, mmap.MAP_SHARED, file.fileno(), ctypes.c_long(0))
        ctypes.memmove(address, DATA, MIB)
        assert libc.munmap(ctypes.c_void_p(address), MIB) == 0
    with Attachment(CONTROLLER, B, volume, shared) as files:
        assert read(files.path / "data") == DATA


def condition_of(disk):
    """A report may hang in the file system, and the kubelet then asks again. Later ones wait 10 s for it."""
    try:
        return disk.call("NodeGetVolumeStats", volume_path=str(disk.path), timeout=30).volume_condition.message
    except CsiError:
        return ""


def a_volume_without_a_quorum_is_abnormal():
    def fill(folder):
        for number in range(32):
            (folder / str(number)).mkdir()
            write(folder / f"{number}/file", DATA[:4096])
    cairn("pool create pairs --replicas 2")
    xfs = mounted(fs_type="xfs")
    volume = CONTROLLER.create("stalled", 320 * MIB, xfs, pool="pairs", width="all")
    with Attachment(CONTROLLER, A, volume, xfs) as disk, concurrent.futures.ThreadPoolExecutor() as pool:
        until(lambda: live_paths(disk.context) == 3, "all paths")
        # A mkdir that has to read keeps the root directory locked, which makes a report hang.
        sh("sync; for i in 1 2 3 4 5; do echo 3 > /proc/sys/vm/drop_caches; done")
        ask_host("kill 2")
        until(lambda: live_paths(disk.context) == 2, "the loss of a path")
        writes = pool.submit(fill, disk.path)
        try:
            until(lambda: "no progress" in condition_of(disk), "the condition shows the stall")
            ask_host("cut 1")
            until(lambda: "no usable path" in condition_of(disk), "the condition shows that Cairn is down")
        finally:
            ask_host("start 1")
            ask_host("start 2")
        writes.result()
        until(lambda: "no fault" in condition_of(disk) and live_paths(disk.context) == 3, "all paths")


def a_node_that_is_cut_off_does_not_shrink_a_disk():
    def states():
        found = (one for path in kubelet.paths(disk.context) for one in path.glob("nvme*c*n*"))
        device = disk.path.stat().st_rdev
        number = pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/nsid").read_text()
        with contextlib.suppress(OSError):  # a path comes or goes
            return [(one / "ana_state").read_text().strip() for one in found if (one / "nsid").read_text() == number]
        return []
    other = Attachment(CONTROLLER, A, CONTROLLER.create("bystander", 8 * MIB), raw())
    with Attachment(CONTROLLER, A, CONTROLLER.create("grown", 32 * MIB), raw()) as disk:
        try:
            with other:
                until(lambda: live_paths(disk.context) == 3 and len(states()) == 3, "all paths")
                ask_host("isolate 1")
                until(lambda: "inaccessible" in states() and live_paths(disk.context) == 3, "a path without access")
                disk.expand(64 * MIB)
                for path in kubelet.paths(disk.context):
                    (path / "rescan_controller").write_text("1")
                    # A reset waits for the scan.
                    (path / "reset_controller").write_text("1")
                    assert size_of(disk.path) == 64 * MIB
                write(disk.path, DATA, 60 * MIB)
            with other:
                write(other.path)
        finally:
            ask_host("reconnect 1")
        until(lambda: len(states()) == 3 and "inaccessible" not in states(), "all paths show the volume")
        assert size_of(disk.path) == 64 * MIB and read(disk.path, 60 * MIB) == DATA


def xfs_is_thawed_only_after_an_interrupted_expansion():
    xfs = mounted(fs_type="xfs")
    with Attachment(CONTROLLER, A, CONTROLLER.create("frozen", 320 * MIB, xfs), xfs) as disk:
        sh(f"fsfreeze -f {disk.path}")
        disk.stage()
        sh(f"fsfreeze -u {disk.path}")
        os.setxattr(disk.path, "trusted.cairn.growing", b"")
        sh(f"fsfreeze -f {disk.path}")
        disk.stage()
        assert "Invalid argument" in sh(f"fsfreeze -u {disk.path}", check=False) and not os.listxattr(disk.path)
        os.setxattr(disk.path, "trusted.cairn.growing", b"")
        sh(f"fsfreeze -f {disk.path}")
        timeout = pathlib.Path("/sys/fs/xfs", device_of(disk.path)[5:], "error/metadata/EIO/retry_timeout_seconds")
        timeout.write_text("10")
        A.crash_and_restart()
        concurrent.futures.ThreadPoolExecutor().submit(write, disk.path / "data").result(120)
        disk.stage()
        assert timeout.read_text() == "-1\n"


def xfs_gets_the_backup_superblocks_that_an_expansion_has_missed():
    xfs = mounted(fs_type="xfs")
    with Attachment(CONTROLLER, A, CONTROLLER.create("outdated", 320 * MIB, xfs), xfs) as disk:
        device = device_of(disk.path)
        old, last = read(device, 80 * MIB)[:4096], 7 * 80 * MIB
        disk.expand(640 * MIB)
        sh(f"blockdev --flushbufs {device}")
        new = read(device, last)[:512]
        assert old.startswith(b"XFSB") and new.startswith(b"XFSB") and not disk.stats().volume_condition.abnormal
        write(device, old[:512], last)
        assert "unfinished" in disk.stats().volume_condition.message
        disk.stage()
        sh(f"blockdev --flushbufs {device}")
        assert read(device, last)[8:16] == new[8:16] and not disk.stats().volume_condition.abnormal


def a_fence_ends_the_freeze_of_an_expansion():
    xfs, paused, tool = mounted(fs_type="xfs"), FOLDER / "paused", BROKEN_MKFS.with_name("xfs_growfs")
    script = f'{shutil.which(tool.name)} "$@"; sync; touch "{paused}"; while [ -e "{paused}" ]; do sleep 1; done'
    tool.write_text(f"#!/bin/sh\n{script}\n")
    tool.chmod(0o755)
    disk = Attachment(CONTROLLER, B, CONTROLLER.create("cut-short", 320 * MIB, xfs), xfs).__enter__()
    write(disk.path / "data")
    name = os.path.basename(device_of(disk.path))
    pool = concurrent.futures.ThreadPoolExecutor()
    expansion = pool.submit(disk.expand, 640 * MIB)
    until(paused.exists, "it has grown")
    tool.unlink()
    disk.detach()
    until(lambda: not os.path.exists(f"/dev/{name}"), "the disk is gone")
    paused.unlink()
    assert isinstance(expansion.exception(120), CsiError)
    disk.unpublish()
    disk.unstage()
    disk.attach()
    with contextlib.suppress(CsiError):  # Linux 6.1 may fail its first replay of an expansion.
        disk.stage()
    with disk:
        assert read(disk.path / "data") == DATA and not disk.stats().volume_condition.abnormal


def nothing_is_written_while_ext4_is_expanded_by_another_process():
    with Attachment(CONTROLLER, A, CONTROLLER.create("overlapped", 256 * MIB)) as disk:
        device = device_of(disk.path)

        def sectors_written():
            return [path.read_text().split()[6] for path in sorted(pathlib.Path("/sys/block").glob("nvme*/stat"))]
        CONTROLLER.expand(disk.volume, 512 * MIB)
        until(lambda: size_of(device) == 512 * MIB, "the disk has grown")
        # The freeze holds resize2fs in the kernel.
        sh(f"fsfreeze -f {disk.path}")
        with subprocess.Popen(["resize2fs", device]) as other:
            try:
                until(lambda: "mnt_want_write" in pathlib.Path(f"/proc/{other.pid}/stack").read_text(), "it waits")
                before = sectors_written()
                fails("ABORTED: .*already being expanded", disk.expand, 512 * MIB)
                assert sectors_written() == before
            finally:
                sh(f"fsfreeze -u {disk.path}")
        disk.expand(512 * MIB)
        assert other.returncode == 0 and total_bytes(disk) > 400 * MIB and os.statvfs(disk.path).f_bsize == 4096


def a_volume_gets_a_number_that_the_session_has_seen():
    """As it does after 1,024 volumes."""
    first, second, busy = (CONTROLLER.create(name, 32 * MIB) for name in ("first", "second", "busy"))
    with Attachment(CONTROLLER, A, busy) as other:
        with Attachment(CONTROLLER, A, first, raw()) as disk:
            write(disk.path)
            number = json.loads(cairn("--json volume show k8s-first"))["targets"][0]["number"]
        cairn(f"target attach k8s-node-a k8s-second --number {number} --exclusive")
        diary = Diary(other.path / "diary")
        diary.start()
        with Attachment(CONTROLLER, A, second, raw()) as disk:
            assert read(disk.path) == bytes(MIB) and live_paths(disk.context) == 3
        diary.end()
        assert diary.begun == diary.durable and A.log().count("resetting the path") == 3, A.log()


def a_file_system_is_shared_and_fenced():
    shared = mounted(RWX)
    volume = CONTROLLER.create("shared", 2 * MIB, shared)
    with Attachment(CONTROLLER, A, volume, shared) as first:
        write(first.path / "data")
        os.chown(first.path / "data", 1000, 2000)
        # One write at a time, since those in flight together can exceed the quota.
        write(first.path / "large")
        assert write_error(first.path / "more") == errno.EDQUOT and total_bytes(first) == 2 * MIB
        first.expand(16 * MIB)
        write(first.path / "large", DATA * 3)
        assert total_bytes(first) == 16 * MIB
        CONTROLLER.snapshot("tuesday", volume)
        assert read(first.path / ".snapshots/csi-tuesday/data") == DATA
        with Attachment(CONTROLLER, B, volume, shared) as second:
            assert read(second.path / "data") == DATA and (second.path / "data").stat().st_gid == 2000
            assert write_error(second.publish("reader", readonly=True) / "data") == errno.EROFS
            second.unpublish("reader")
        # Both nodes have one address, whose export stays for the first.
        write(first.path / "data")
        first.detach()
        assert write_error(first.path / "data", bytes(MIB)) in (errno.EACCES, errno.ESTALE)
        assert first.stats().volume_condition.abnormal
    with Attachment(CONTROLLER, A, volume, mounted(ROX)) as reader:
        assert read(reader.path / "data") == DATA and write_error(reader.path / "new") == errno.EROFS


def ext4_errors_are_reported_and_repaired():
    volume = CONTROLLER.create("damaged", 32 * MIB)
    with Attachment(CONTROLLER, A, volume) as disk:
        write(disk.path / "data")
        name = os.path.basename(device_of(disk.path))
        sh(f"echo test >/sys/fs/ext4/{name}/trigger_fs_error")
        until(lambda: disk.stats().volume_condition.abnormal, "the condition shows the error")
    with disk:
        assert not disk.stats().volume_condition.abnormal and read(disk.path / "data") == DATA


def a_file_system_that_can_not_grow_is_staged():
    broken = BROKEN_MKFS.with_name("resize2fs")
    broken.symlink_to("/bin/false")
    with Attachment(CONTROLLER, B, CONTROLLER.create("stuck", 32 * MIB)) as disk:
        disk.expand(32 * MIB)
        fails("INTERNAL: resize2fs", disk.expand, 64 * MIB)
    with disk:
        assert "has only" in disk.stats().volume_condition.message
        broken.unlink()
        disk.stage()
        assert not disk.stats().volume_condition.abnormal


def deleted_files_give_their_space_back():
    def mapped_bytes():
        return json.loads(cairn("--json volume show k8s-thin"))["mapped_bytes"]
    with Attachment(CONTROLLER, A, CONTROLLER.create("thin", 512 * MIB)) as disk:
        write(disk.path / "large", DATA * 48)
        before = mapped_bytes()
        sh(f"rm {disk.path}/large && sync -f {disk.path}")
        until(lambda: mapped_bytes() < before, "the space is free")


def a_group_gets_all_files_only_of_an_unshared_volume():
    for name, capability, expected in (("own", mounted(), (2000, 2000)), ("common", mounted(RWX, "xfs"), (1000, 0))):
        with Attachment(CONTROLLER, A, CONTROLLER.create(name, 32 * MIB, capability), capability) as disk:
            write(disk.path / "data")
            (disk.path / "link").symlink_to(FOLDER / "token")
            for group in ("1000", "2000"):
                capability["mount"]["volume_mount_group"] = group
                disk.publish(group)
                disk.unpublish(group)
            assert (disk.path.stat().st_gid, (disk.path / "data").stat().st_gid) == expected
            assert (FOLDER / "token").stat().st_gid == 0


def the_first_access_mode_does_not_decide():
    for kind, file in ((mounted, "data"), (raw, "")):
        disk = Attachment(CONTROLLER, A, CONTROLLER.create(f"modes-{kind.__name__}", 8 * MIB, kind(RWX)), kind(RWX))
        disk.attach()
        disk.capability = kind(ROX)
        disk.stage()
        write(disk.publish() / file)
        disk.unpublish()
        disk.unstage()


def nothing_is_left_mounted():
    assert "kubelet" not in sh("cat /proc/mounts")


kubelet.prepare_guest()
BROKEN_MKFS.parent.mkdir()
with (kubelet.controller() as CONTROLLER, kubelet.node_service("a") as A,
      kubelet.node_service("b", "--discovery-interval=5s",
                           env={**os.environ, "PATH": f"{BROKEN_MKFS.parent}:{os.environ['PATH']}"}) as B):
    run((a_volume_moves_while_a_storage_node_dies, a_snapshot_is_restored_beside_its_source,
         a_raw_volume_is_expanded_and_protected, only_its_own_unfinished_format_is_overwritten,
         a_volume_that_loses_its_superblock_is_not_formatted_again, unstaging_flushes_what_another_mount_holds,
         a_format_never_reaches_the_next_volume,
         a_volume_gets_a_number_that_the_session_has_seen, a_file_system_is_shared_and_fenced,
         ext4_errors_are_reported_and_repaired, a_file_system_that_can_not_grow_is_staged,
         deleted_files_give_their_space_back, a_group_gets_all_files_only_of_an_unshared_volume,
         the_first_access_mode_does_not_decide, unstaging_flushes_the_mapped_writes_of_nfs,
         a_volume_without_a_quorum_is_abnormal, a_node_that_is_cut_off_does_not_shrink_a_disk,
         xfs_is_thawed_only_after_an_interrupted_expansion,
         xfs_gets_the_backup_superblocks_that_an_expansion_has_missed, a_fence_ends_the_freeze_of_an_expansion,
         nothing_is_written_while_ext4_is_expanded_by_another_process, nothing_is_left_mounted), sys.argv[1:])
