#!/usr/bin/env python3
"""What test_nfs.py runs inside a guest."""

import os
import pathlib
import re
import subprocess

from initiator import TREE, arguments, ask_host, cairn, end_of, run, sh, until

ARGS = arguments(__doc__)
FIRST, SECOND = pathlib.Path("/tmp/first"), pathlib.Path("/tmp/second")


def mount():
    """With the command that `cairn fs create` prints, but for the address by which the guest knows the host."""
    printed = re.search(r"mount -t nfs .*", cairn("fs create projects"))[0].replace("127.0.0.1", ARGS.address)
    cairn("fs allow projects 127.0.0.0/8 --no-root-squash")
    for directory, port in ((FIRST, ARGS.port), (SECOND, ARGS.other_port)):
        directory.mkdir()
        sh(printed.replace(f"port={ARGS.port}", f"port={port}").replace("nolock", "nolock,nosharecache")
           .replace("DIR", str(directory)))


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
    names = ("dentry", "dir", "link", "symlink", "rename", "hdd", "seek", "chmod", "chown", "utime", "fstat")
    for name in names:
        sh(f"stress-ng --temp-path {FIRST} --verify --timeout 2 --hdd-bytes 8m --dentries 64 --dir-dirs 64 --{name} 1")


def each_node_dies():
    """Under verified writes and renames, which get no error. The first node is the one that the client talks to."""
    for node in range(3):
        load = subprocess.Popen(
            f"fio --name=check --filename={FIRST}/disk --direct=1 --ioengine=libaio --verify=crc32c --verify_fatal=1 "
            f"--iodepth=8 --rw=randwrite --bsrange=1k-64k --size=9m --rate=,600k --randseed={node + 1} "
            "--verify_state_save=0", shell=True, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        until(lambda: (FIRST / "disk").exists() and (FIRST / "disk").stat().st_blocks > 0, "the first writes")
        ask_host(f"crash_node {node}")
        (FIRST / "0").mkdir()
        count = 0
        while load.poll() is None:
            os.rename(FIRST / str(count), FIRST / str(count + 1))
            count += 1
        end_of(load)
        (FIRST / str(count)).rmdir()
        (FIRST / "disk").unlink()


mount()
run((source_tree, snapshot, stressors, each_node_dies), ARGS.checks)
