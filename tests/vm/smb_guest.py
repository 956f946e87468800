#!/usr/bin/env python3
"""What test_smb.py runs inside a guest."""

import os
import pathlib
import re

from initiator import TREE, arguments, cairn, run, sh

ARGS = arguments(__doc__)
SHARED, SECOND, CACHED = pathlib.Path("/tmp/shared"), pathlib.Path("/tmp/second"), pathlib.Path("/tmp/cached")


def mount():
    """With the command that `cairn share show` prints, but for the address by which the guest knows the host."""
    os.environ["PASSWD"] = "correct horse"
    printed = re.search(r"mount -t cifs .*", cairn("share show shared"))[0].replace("127.0.0.1", ARGS.address)
    for directory, share, more in ((SHARED, "shared", ""), (SECOND, "shared", "nosharesock,vers=2.1,sign,"),
                                   (CACHED, "cached", "seal,")):
        directory.mkdir()
        command = printed.replace("-o ", f"-o {more}").replace("/shared DIR", f"/{share} {directory}")
        # The kernel loads its ciphers during the first attempt, which can take longer than it waits.
        sh(f"{command} || {command}")


def source_tree():
    tree = f"{TREE}/detail/meta"  # Each file takes dozens of requests, and a guest makes few in a second.
    for first, second in ((SHARED, SECOND), (CACHED, CACHED)):
        sh(f"tar -C {tree} -cf - . | (mkdir {first}/tree && tar -C {first}/tree -xf -)")
        sh(f"echo 1 > /proc/sys/vm/drop_caches && diff -r {tree} {second}/tree")


def repository():
    git = "git -c user.name=a -c user.email=a@example.org"
    sh(f"cd {SHARED}/tree && {git} init -q --template= && {git} add . && {git} commit -qm all")
    sh(f"cd {CACHED} && {git} clone -q --template= --no-local {SECOND}/tree clone && cd clone && {git} fsck --strict")


def verified_writes():
    for top in (SHARED, CACHED):
        sh(f"fio --name=check --filename={top}/disk --direct=1 --ioengine=libaio --verify=crc32c --verify_fatal=1 "
           "--iodepth=8 --rw=randwrite --bsrange=1k-64k --size=5m --verify_state_save=0")


def stressors():
    sh(f"dbench -D {SHARED} -t 5 2")
    # Its stressor of links makes 25,000 requests, whatever its timeout, which takes a guest minutes.
    sh(f"cd {SHARED} && echo one > linked && ln linked hard && rm linked && grep -x one {SECOND}/hard")
    for name in ("dentry", "dir", "rename", "hdd", "seek", "utime", "fstat"):
        sh(f"stress-ng --temp-path {SHARED} --verify --timeout 2 --hdd-bytes 4m --dentries 16 --dir-dirs 64 --{name} 1")


mount()
run((source_tree, repository, verified_writes, stressors), ARGS.checks)
