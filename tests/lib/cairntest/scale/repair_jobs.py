"""What it costs to verify and to restore redundancy."""

from collections.abc import Iterator

from cairntest import coded
from cairntest.scale.rig import CHUNK, GIB, KIB, MIB, Count, Rig, at_rest


def coded_scrub(rig: Rig) -> Iterator[Count]:
    node = rig.node(11, GIB, settings={"engine.cache": "8MiB"})
    coded.new_bucket(node, "8+3").add(node.s3(), "object", 16, 16 * MIB)
    stored = coded.raw_bytes(node)
    with node.counting_disks.measure() as used:
        node.answer("check", "scrub")
        at_rest(lambda: node.counting_disks.counts()["read_bytes"])
    yield Count("scrub of 8+3, read of the stored", "times", used["read_bytes"] / stored, 1.5)


def coded_rebuild(rig: Rig) -> Iterator[Count]:
    settings = {"reactors": 2, "memory.arena": "256MiB", "engine.cache": "4MiB", "engine.scrub_interval": 0}
    node = rig.enter_context(coded.Disks(6, 1024, settings, command=rig.command))
    node.answer("pool", "set", "default", "--replicas", "5", "--failure-domain", "device")
    objects = coded.new_bucket(node).add(node.s3(), "object", 32, 8 * MIB)
    node.answer("checkpoint")
    for _ in range(2):
        node.answer("device", "add", node.new_disk())
    coded.settle(node)
    node.kill()
    node.settings["cluster.rebuild_after"] = "10s"
    for disk in node.disks[:2]:
        node.destroy(disk)
    coded.await_tolerance(node.start(), "ec", 2)
    read = at_rest(lambda: node.metric("engine_read_bytes_total"))
    objects.check(node.s3())
    yield Count("rebuild of two disks of 4+2", "passes", read / sum(objects.sizes.values()), 1.15)


def catch_up(rig: Rig) -> Iterator[Count]:
    """The others restart meanwhile, and so forget what they have written."""
    size, cluster = 256 * MIB, rig.enter_context(rig.cluster(2))
    *others, absent = cluster.nodes
    volume = rig.volume(others[0], "data", size, filled=True)
    cluster.wait_healthy()
    absent.stop()
    volume.write_all(range(0, size, CHUNK))
    for node in others:
        node.stop()
    for node in cluster.nodes:
        node.start()
    cluster.wait_healthy()
    sent = sum(node.metric("srpc_server_reply_bytes_total") for node in others)
    yield Count("catch-up, for each missed page", "KiB", sent / KIB * CHUNK / size, 128)
