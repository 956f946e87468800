"""Holds up a node while it starts or stops."""

import concurrent.futures
import contextlib
import os
import pathlib
import time

from cairntest import coded, payload, stalling
from cairntest.cluster import eventually

BODY = payload.make(1, 1 << 20)
# Longer than a replica waits before it calls its peers for an election.
STALL_SECONDS = 3


def has_thread(node, name):
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # A thread has ended meanwhile.
        return node.process and any(comm.read_text().strip() == name
                                    for comm in pathlib.Path(f"/proc/{node.process.pid}/task").glob("*/comm"))


@contextlib.contextmanager
def in_background(step):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        future = pool.submit(step)
        yield future
        future.result()


@contextlib.contextmanager
def held_at_file(node, name):
    """Starts the node, whose read of this file of its data directory blocks. Yields a function that lets it go on."""
    path = node.data / name
    content, pipes = path.read_bytes(), []
    path.unlink()
    os.mkfifo(path)

    def is_reading():
        with contextlib.suppress(OSError):
            pipes.append(os.open(path, os.O_WRONLY | os.O_NONBLOCK))
        return pipes

    def release():
        if pipes:
            with contextlib.suppress(BrokenPipeError):
                os.write(pipes[0], content)
            os.close(pipes.pop())
    with in_background(lambda: node.start(240)):
        eventually(lambda: node.process and is_reading(), f"the node reads {name}")
        path.unlink()
        path.write_bytes(content)
        try:
            yield release
        finally:
            release()


def start_with_hung_thread(node, name, delay=0.0):
    with in_background(node.start) as started:
        while not has_thread(node, name) and not started.done():
            time.sleep(0.001)
        time.sleep(delay)
        with stalling.hung_thread(node, name):
            time.sleep(STALL_SECONDS)


def store_object(node):
    node.s3().create_bucket("bucket")
    node.s3().put("bucket", "key", BODY)


def check_object(node):
    coded.settle(node)
    assert node.s3().get("bucket", "key").body == BODY


@contextlib.contextmanager
def coded_node():
    """Its groups have replicas on both reactors."""
    with coded.Disks(4, settings={"reactors": 2, "device.shards": 2, "memory.arena": "192MiB"}) as node:
        node.answer("pool", "create", "archive", "--erasure", "2+1", "--default-for-buckets")
        coded.settle(node)
        store_object(node)
        yield node
