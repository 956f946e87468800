#!/usr/bin/env python3
"""What test_nfs.py runs inside a guest: nfs_guest.py VERSION ADDRESS OTHER_ADDRESS [CHECK...]"""

import errno
import fcntl
import os
import pathlib
import re
import subprocess
import sys
import time
import unittest

from initiator import TREE, ask_host, cairn, end_of, run, sh, until

VERSION, ADDRESSES, CHECKS = sys.argv[1], sys.argv[2:4], sys.argv[4:]
NETWORK = ADDRESSES[0].rpartition(".")[0] + ".0/24"
FIRST, SECOND = pathlib.Path("/tmp/first"), pathlib.Path("/tmp/second")
TRACING = pathlib.Path("/sys/kernel/tracing")


def mount():
    """With the command that `cairn fs create` prints. Each address is another server to the client."""
    sh(f"ip address add {NETWORK.replace('.0/', '.200/')} dev eth1 && ip link set eth1 up")
    if VERSION == "3":
        sh("mkdir -p /run/rpcbind && rpcbind && rpc.statd --no-notify")
    printed = re.search(r"mount -t nfs .*", cairn("fs create projects"))[0]
    cairn(f"fs allow projects {NETWORK} --no-root-squash --any-port")  # for the host's test client
    options = "3" if VERSION == "3" else f"{VERSION},nconnect=2"
    for directory, address in zip((FIRST, SECOND), ADDRESSES):
        directory.mkdir()
        sh(re.sub(r"\S+(:/\S+) DIR", rf"{address}\1 {directory}", printed.replace("vers=4.2", f"vers={options}")))


def source_tree():
    sh(f"tar -C {TREE} -cf - . | (mkdir {FIRST}/tree && tar -C {FIRST}/tree -xpf -)")
    sh(f"diff -r {TREE} {SECOND}/tree")
    sh(f"tar -C {TREE} -cf - . | tar -C {SECOND}/tree --compare -f -")
    git = "git -c user.name=a -c user.email=a@example.org"
    sh(f"cd {FIRST}/tree && {git} init -q && {git} add . && {git} commit -qm all")
    sh(f"cd {SECOND} && {git} clone -q --no-local tree clone && cd clone && {git} fsck --strict")


def snapshot():
    (FIRST / "plan").write_text("monday")
    cairn("fs snapshot create projects@monday")
    (FIRST / "plan").write_text("mistake")
    sh(f"cp {FIRST}/.snapshots/monday/plan {FIRST}/plan")
    assert (SECOND / "plan").read_text() == "monday"


def stressors():
    sh(f"dbench -D {FIRST} -t 5 2")
    # The stressors of links make 25,000 requests each, whatever their timeout, which takes a guest minutes.
    sh(f"cd {FIRST} && echo one > linked && ln linked hard && ln -s hard soft && rm linked && grep -x one soft")
    for name in ("dentry", "dir", "rename", "hdd", "seek", "chmod", "chown", "utime", "fstat"):
        sh(f"stress-ng --temp-path {FIRST} --verify --timeout 2 --hdd-bytes 8m --dentries 64 --dir-dirs 64 --{name} 1")


def is_locked(path):
    with open(path, "r+b") as file:
        try:
            fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, 5)
        except BlockingIOError:
            return True
    return False


def locks():
    with open(FIRST / "locked", "w+b") as file:
        fcntl.lockf(file, fcntl.LOCK_EX, 10)
        assert is_locked(SECOND / "locked")
        fcntl.lockf(file, fcntl.LOCK_UN, 2, 4)
        assert not is_locked(SECOND / "locked")
        os.unlink((FIRST if VERSION == "3" else SECOND) / "locked")
        os.pwrite(file.fileno(), b"still there", 0)
        os.fsync(file.fileno())
    for name in ("lockf", "flock", "locka"):
        sh(f"stress-ng --temp-path {FIRST} --verify --timeout 2 --{name} 1")


def lock_calls(name):
    """How many of that NLM procedure the kernel has sent."""
    return len(re.findall(rf"rpc_request: .* lockdv4 {name} ", (TRACING / "trace").read_text()))


def blocked_locks():
    """One is interrupted. The other is granted by a callback, and not by the client's asking again."""
    sh(f"mount -t tracefs none {TRACING} && echo 1 > {TRACING}/events/sunrpc/rpc_request/enable")
    with open(FIRST / "wanted", "w+b") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        assert sh(f"flock --timeout 2 {SECOND}/wanted true; echo $?") == "1\n"
        assert lock_calls("CANCEL") == 1
        before = lock_calls("LOCK")
        waiter = subprocess.Popen(["flock", SECOND / "wanted", "true"])
        until(lambda: "nlmclnt_block" in pathlib.Path(f"/proc/{waiter.pid}/stack").read_text(), "it is blocked")
    assert waiter.wait() == 0
    assert lock_calls("LOCK") == before + 1
    assert not is_locked(FIRST / "wanted")
    sh(f"echo 0 > {TRACING}/tracing_on")


def client_restarts():
    """sm-notify does what it does at boot, before statd runs."""
    with open(FIRST / "left", "w+b") as file:
        fcntl.lockf(file, fcntl.LOCK_EX)
        until(lambda: " confirmed" in cairn("fs nlm list projects"), "a node has asked statd")
        assert is_locked(SECOND / "left")
        sh("kill $(cat /run/rpc.statd.pid) && while rpcinfo -u 127.0.0.1 status; do sleep 0.1; done")
        sh("sm-notify -f -d && rpc.statd --no-notify")
        assert not is_locked(SECOND / "left")


def calls(*names):
    """How many of these the first mount has sent."""
    counters = pathlib.Path("/proc/self/mountstats").read_text().partition(f" {FIRST} ")[2]
    return sum(int(re.search(rf"\s{name}: (\d+)", counters)[1]) for name in names)


def unstable_writes():
    """The kernel commits only what a server has called unstable. It keeps writing while each node dies."""
    before, block = calls("COMMIT"), os.urandom(200_000)
    for which in ("holder", 0, 1):
        with open(FIRST / "growing", "wb", buffering=0) as file:
            ask_host(f"power_off {which}")
            for _ in range(100):
                file.write(block)
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)  # That starts the write-back.
                time.sleep(0.15)
        assert (SECOND / "growing").read_bytes() == block * 100
    assert calls("COMMIT") > before


def delegated(name):
    """A new file, open and with a shared lock of which no node knows."""
    def is_read_locally():
        before = calls("OPEN", "OPEN_NOATTR", "GETATTR", "READ")
        assert (FIRST / name).read_text() == "old"
        return calls("OPEN", "OPEN_NOATTR", "GETATTR", "READ") == before
    (SECOND / name).write_text("old")
    until(is_read_locally, "a delegation")
    file, locks_before = open(FIRST / name, "rb", buffering=0), calls("LOCK")
    fcntl.lockf(file, fcntl.LOCK_SH)
    assert calls("LOCK") == locks_before
    return file


def delegations():
    with delegated("shared"):
        assert is_locked(SECOND / "shared")
    delegated("rewritten").close()
    (SECOND / "rewritten").write_text("new")
    assert (FIRST / "rewritten").read_text() == "new"
    with delegated("removed") as file:
        (SECOND / "removed").unlink()
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        assert file.read() == b"old"
    delegated("own").close()
    sh(f"cd {FIRST} && chmod 600 own && cat own && mv own mine && cat mine && echo more >> mine && cat mine && rm mine")
    assert calls("TEST_STATEID") == 0, "a delegation was revoked"


def delegations_in_a_failover():
    """The first mount learns of it only after one of its files has been changed."""
    with delegated("kept") as kept, delegated("changed") as changed:
        time.sleep(95)  # A file that is newer than one and a half leases counts as changed.
        sh(f"ip route add blackhole {ADDRESSES[0]}")
        ask_host("power_off holder")
        until(lambda: "failovers" in os.listdir(SECOND), "the address has moved")
        (SECOND / "changed").write_text("new")
        returns = calls("DELEGRETURN")
        sh(f"ip route delete blackhole {ADDRESSES[0]}")
        os.statvfs(FIRST)
        until(lambda: calls("DELEGRETURN") > returns, "the reclaimed delegation is returned")
        assert is_locked(SECOND / "kept") and kept.read() == b"old"
        assert sh(f"cat {FIRST}/changed") == "new"
        os.posix_fadvise(changed.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        with unittest.TestCase().assertRaises(OSError) as lost_lock:
            changed.read()
        assert lost_lock.exception.errno == errno.EIO


def version_42():
    sh(f"head -c 9000000 /dev/urandom > {FIRST}/source && cp --reflink=always {FIRST}/source {FIRST}/copy")
    sh(f"cmp {FIRST}/source {SECOND}/copy && fallocate --punch-hole -o 1M -l 1M {FIRST}/copy")
    with open(SECOND / "copy", "rb") as file:
        assert os.lseek(file.fileno(), 0, os.SEEK_HOLE) == 1 << 20
        assert os.lseek(file.fileno(), 1 << 20, os.SEEK_DATA) == 2 << 20
    os.setxattr(FIRST / "source", "user.colour", b"green" * 10_000)
    assert set(os.listxattr(SECOND / "source")) - {"system.nfs4_acl"} == {"user.colour"}
    assert os.getxattr(SECOND / "source", "user.colour") == b"green" * 10_000


def each_node_dies():
    """Under verified writes, renames and exclusive creates, which get no error, and with a lock that holds."""
    with open(FIRST / "held", "w+b", buffering=0) as held:
        fcntl.lockf(held, fcntl.LOCK_EX, 10)
        for turn, which in enumerate(("holder", 0, 1, "holder")):
            change_during(turn, f"power_off {which}")
            held.write(b"x")
            os.fsync(held.fileno())
            assert is_locked(SECOND / "held")
    assert not is_locked(SECOND / "held")


def change_during(turn, fault):
    load = subprocess.Popen(
        f"fio --name=check --filename={FIRST}/disk --direct=1 --ioengine=libaio --verify=crc32c --verify_fatal=1 "
        f"--iodepth=8 --rw=randwrite --bsrange=1k-64k --size=9m --rate=,600k --randseed={turn + 1} "
        "--verify_state_save=0", shell=True, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    until(lambda: (FIRST / "disk").exists() and (FIRST / "disk").stat().st_blocks > 0, "the first writes")
    ask_host(fault)
    while load.poll() is None:
        (FIRST / "old").mkdir()
        (FIRST / "old/file").touch(exist_ok=False)
        os.rename(FIRST / "old", FIRST / "new")
        (FIRST / "new/file").unlink()
        (FIRST / "new").rmdir()
    end_of(load)
    (FIRST / "disk").unlink()


mount()
BY_VERSION = {"3": (locks, blocked_locks, client_restarts),
              "4.1": (locks, delegations, delegations_in_a_failover),
              "4.2": (locks, version_42)}
run((source_tree, snapshot, stressors, *BY_VERSION[VERSION], each_node_dies, unstable_writes), CHECKS)
