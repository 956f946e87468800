#!/usr/bin/env python3
"""What test_nvme_auth.py runs inside a guest: the kernel's NVMe/TCP initiator proves its secret to a node on the host."""

import base64
import mmap
import os
import pathlib
import re
import socket
import threading
import zlib

from initiator import arguments, cairn, run, sh, until

ARGS = arguments(__doc__)
HOST_ID = "5c1b7a52-3d0e-4c57-9a55-0f6d2b8e41aa"
HOST = f"nqn.2014-08.org.nvmexpress:uuid:{HOST_ID}"
QUEUES = 3  # with the admin queue
DISK = pathlib.Path("/dev/nvme0n1")
CONTROLLER = pathlib.Path("/sys/class/nvme/nvme0")
KERNEL_LOG = open(os.open("/dev/kmsg", os.O_RDONLY | os.O_NONBLOCK), "rb", buffering=0)


def new_secret(transformation, size):
    key = os.urandom(size)
    return f"DHHC-1:0{transformation}:{base64.b64encode(key + zlib.crc32(key).to_bytes(4, 'little')).decode()}:"


# Of the host and of the target, which has both.
OURS, THEIRS = new_secret(0, 32), new_secret(3, 64)


def admit(secret):
    cairn(f"target admit default {HOST} --secret {secret} --target-secret {THEIRS}")


def news():
    """What the kernel has said since it was last asked."""
    return b"".join(iter(lambda: KERNEL_LOG.read(8192), None)).decode(errors="replace")


def connect(secret, target_secret=None, check=True):
    """What the kernel says to it."""
    mutual = f"--dhchap-ctrl-secret={target_secret}" if target_secret else ""
    news()
    sh(f"nvme connect -t tcp -a {ARGS.address} -s {ARGS.port} -n nqn.2026-12.io.cairn:default -i {QUEUES - 1} --hostnqn={HOST} "
       f"--hostid={HOST_ID} --keep-alive-tmo=120 --dhchap-secret={secret} {mutual}", check=check)
    if check:
        until(DISK.exists, "the disk")
    return news()


def disconnect():
    (CONTROLLER / "delete_controller").write_text("1")
    until(lambda: not DISK.exists() and not CONTROLLER.exists(), "the end of the controller")


def reads_back(cpu=0):
    """Through that processor's queue. No program is started for it: here each takes longer than a proof."""
    os.sched_setaffinity(0, {cpu})
    data = os.urandom(1 << 14)
    with open(os.open(DISK, os.O_RDWR | os.O_DIRECT), "rb", buffering=0) as disk, mmap.mmap(-1, len(data)) as aligned:
        aligned[:] = data
        os.pwrite(disk.fileno(), aligned, cpu * len(data))
        aligned[:] = bytes(len(data))
        os.preadv(disk.fileno(), [aligned], cpu * len(data))
        assert aligned[:] == data
    os.sched_setaffinity(0, range(QUEUES - 1))


def proofs():
    """That the node has taken. Linux tells only of those of the admin queue."""
    with socket.create_connection((ARGS.address, os.environ["CAIRN_ENDPOINT"].rpartition(":")[2])) as admin:
        admin.sendall(b"GET /metrics HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n")
        text = admin.makefile("rb").read()
    return sum(map(int, re.findall(rb"\nnvmf_authentications_total\S* (\d+)", text)))


def one_way():
    said = connect(OURS)
    assert "authenticated with hash hmac(sha256) dhgroup ffdhe3072" in said and "controller authenticated" not in said, said
    reads_back()
    disconnect()


def refusals():
    """By the node, and of the node."""
    for secrets, complaint in (((new_secret(0, 32), None), "qid 0: authentication failed"),
                               ((OURS, new_secret(3, 64)), "controller authentication failed")):
        said = connect(*secrets, check=False)
        assert complaint in said and "new ctrl" not in said, said
        until(lambda: not CONTROLLER.exists(), "the end of the controller")


def mutual_and_anew():
    """The host gets another secret while it uses the disk, and notices nothing."""
    assert "controller authenticated" in (said := connect(OURS, THEIRS)), said
    before, renewed = proofs(), new_secret(2, 48)
    admit(renewed)
    over, errors = threading.Event(), []

    def load(cpu):
        try:
            while not over.wait(0.01):
                reads_back(cpu)
        except (AssertionError, OSError) as error:
            errors.append(error)
    loads = [threading.Thread(target=load, args=(cpu,), daemon=True) for cpu in range(QUEUES - 1)]
    for each in loads:
        each.start()
    (CONTROLLER / "dhchap_secret").write_text(renewed)
    until(lambda: errors or proofs() == before + QUEUES, "a new proof of each queue")
    over.set()
    for each in loads:
        each.join()
    said = news()
    assert not errors, (errors, said)
    assert "controller authenticated" in said and not re.search("nvme.*(failed|error|reconnect)", said, re.IGNORECASE), said
    reads_back()
    disconnect()


admit(OURS)
run((one_way, refusals, mutual_and_anew), ARGS.checks)
