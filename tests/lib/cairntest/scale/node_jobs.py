"""What grows with a node's groups, chunks, shards and reactors."""

import concurrent.futures
import os
import re
from collections.abc import Iterator

from cairntest import coded, suite
from cairntest.scale.rig import CHUNK, GIB, KIB, MIB, TB, Count, Rig, Volume, at_rest, replicate_across_disks


def absent_disk(rig: Rig) -> Iterator[Count]:
    settings = {"reactors": 2, "memory.arena": "192MiB", "cluster.groups": 128}
    node = rig.enter_context(coded.Disks(3, 2048, settings, command=rig.command))
    replicate_across_disks(node)
    buckets = [f"bucket{number}" for number in range(32)]
    for bucket in buckets:
        node.s3().create_bucket(bucket)

    def overwrite(bucket: str) -> None:
        client = node.s3()
        for _ in range(300):
            client.put(bucket, "key", os.urandom(16 * KIB))

    before = node.restart_without(2).heap_and_arena()
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(overwrite, buckets))
    yield Count("memory growth without one disk", "MiB", (node.heap_and_arena() - before) / MIB, 192)


def snapshot_removal(rig: Rig) -> Iterator[Count]:
    size, node = 16 * GIB, rig.node(1, TB)
    volume = rig.volume(node, "data", size)
    volume.write_all(range(0, size, CHUNK))
    node.answer("snapshot", "create", "data@oldest")
    volume.write_all([0])
    before = at_rest(lambda: node.metric("engine_batches_total"))
    node.answer("snapshot", "remove", "data@oldest")
    commits = at_rest(lambda: node.metric("engine_batches_total")) - before
    yield Count("snapshot removal, for each chunk", "commits", commits * CHUNK / size, 1 / 8)


def metrics(rig: Rig) -> Iterator[Count]:
    node = rig.node(24, 1536 * MIB, reactors=16)
    series = re.findall(r"(?m)^\w", node.metrics_text())
    yield Count("metrics of 24 devices, 16 reactors", "series", len(series), 20_000)


def connections(rig: Rig) -> Iterator[Count]:
    """With enough groups and clients that each reactor calls each other one."""
    def count(reactors: int) -> int:
        with rig.cluster(reactors, {"cluster.groups": 128}) as cluster:
            cluster.nodes[0].answer("volume", "create", "data", "1GiB", *([] if rig.command else ["--width", "all"]))
            for host in range(12 * reactors):
                with Volume(cluster.nodes[host % 3], "data", host) as volume:
                    volume.read_all(range(0, 512 * MIB, CHUNK))
                    volume.write_all(range(host * 64 * KIB, 512 * MIB, 2 * CHUNK))
            return sum(len(suite.run(["ss", "-Htn", "state", "established", "src", node.endpoint("srpc")])
                           .stdout.splitlines()) for node in cluster.nodes)

    # Up to 36 for each reactor: 6 ordered pairs of nodes, 3 kinds of traffic, direct and relayed. Managers add a few.
    # Connections are opened on demand, so the ratio of two counts would vary with the placement.
    for reactors in (4, 8, 16):
        yield Count(f"connections, 3 nodes of {reactors} reactors", "sockets", count(reactors), 45 * reactors)
