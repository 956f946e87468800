#!/usr/bin/env python3
"""What test_nfs.py runs inside a guest that has a node beside its rpcbind, statd and lockd, and mounts it by IPv6."""

import fcntl
import os
import pathlib
import subprocess

from initiator import cairn, run, sh, until

ADDRESSES = {"/run/first": "::1", "/run/second": "fd00::1"}
DATA = "--data /run/node/data"


def start():
    sh("ip address add fd00::1 dev lo && mkdir -p /run/rpcbind /run/node && mount -t tmpfs none /run/node && rpcbind")
    sh(f"{os.environ['CAIRN_BIN']}/cairnd {DATA} --set device.size=512MiB --set reactors=1 --set memory.arena=64MiB "
       "--set listen.nfs=:: --ready-file /run/ready > /run/log 2>&1 &")
    until(pathlib.Path("/run/ready").exists, "the node is up")
    cairn(f"{DATA} fs create projects")
    cairn(f"{DATA} fs allow projects fd00::1")
    sh("rpc.statd --no-notify")


def first_locks():
    for directory, address in ADDRESSES.items():
        sh(f"mkdir {directory} && mount -t nfs -o vers=3 [{address}]:/projects {directory} "
           f"&& flock -n {directory}/file true")


def blocked_lock():
    with open("/run/first/file", "r+b") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        waiter = subprocess.Popen(["flock", "/run/second/file", "true"])
        until(lambda: "nlmclnt_block" in pathlib.Path(f"/proc/{waiter.pid}/stack").read_text(), "it is blocked")
    assert waiter.wait() == 0


def statd_is_asked():
    until(lambda: " confirmed" in cairn(f"{DATA} fs nlm list projects"), "the node has asked statd")


run((start, first_locks, blocked_lock, statd_is_asked), ())
