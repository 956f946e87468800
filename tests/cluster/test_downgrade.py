#!/usr/bin/env python3
"""What this build stores without waiting for the format step does no harm to a node that goes back to the release."""

import collections
import contextlib
import pathlib
import shutil
import signal
import sys
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import device_files, disk_format, nfs, payload, pools, release, store_format, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402
from cairntest.crc32c import crc32c  # noqa: E402
from test_rolling_upgrade import NEW, OldCluster, Restartable  # noqa: E402

NAMES = [f"name{number}" for number in range(20)]  # So many that each of two devices has some.
BODY = payload.make("body", 200_000)


def start_as(node, *command):
    node._command = list(command)
    node.start()


class StoredKeys(unittest.TestCase):
    """A single node with two devices. The one without the system group goes missing."""

    def setUp(self):
        self.old = release.cairnd(release.FORMAT_2_COMMIT)
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir=nodes.scratch_folder())))
        self.node = self.enterContext(
            Restartable(self.old, {"device.path": f"{self.folder}/a,{self.folder}/b", "device.size": "256MiB"}))
        status = self.node.answer("status")
        self.kept, self.missing = sorted(status["devices"], key=lambda one: one["id"] != status["groups"][0]["device"])

    def upgrade_without_a_device(self, and_the_key_copy=False):
        self.assertEqual(self.node.stop(), 0)
        if and_the_key_copy:
            shutil.rmtree(self.node.data)
        pathlib.Path(self.missing["path"]).rename(self.folder / "away")
        start_as(self.node, NEW, "--allow-missing-devices")

    def stop_and_read_keys(self):
        self.assertEqual(self.node.answer("status")["format"], 2)
        self.assertEqual(self.node.stop(), 0)
        store = self.folder / f"store{self.node.starts}"
        device_files.DeviceFiles(pathlib.Path(self.kept["path"])).extract(store)
        in_shards = (key.partition(b"/")[2] for key in store_format.dump(store))
        return [key[6:] for key in in_shards if key[:1] == b"g" and key[5:6] == b"d"]

    def stop_and_read_kinds(self):
        """Of the file systems' keys."""
        return {key[18:19] for key in self.stop_and_read_keys() if key.startswith(b"i/")}

    @contextlib.contextmanager
    def mounted(self, name):
        with nfs.Client(self.node.endpoint("nfs")) as client:
            yield client, client.mount(f"/{name}")

    def assert_files(self, file_system, bodies, *path):
        with self.mounted(file_system) as (client, root):
            directory = client.lookup(root, *path)
            self.assertEqual(client.names(directory), sorted(bodies))
            for name, body in bodies.items():
                self.assertTrue(client.read(client.lookup(directory, name)) == body, name)

    def test_the_change_of_snapshots_and_unfinished_truncations(self):
        node = self.node
        # The last three bytes of a file system's id are the group of its keys.
        groups = node.answer("status")["groups"]
        share = next(name for name in NAMES
                     if groups[int(node.answer("fs", "create", name)["id"][-6:], 16)]["device"] == self.kept["id"])
        with self.mounted(share) as (client, root):
            for name in NAMES:
                client.write(client.create(root, name), 0, BODY)

        node.restart_as(NEW)
        node.answer("fs", "snapshot", "create", f"{share}@long")
        # A chunk on the missing device can't be trimmed, so its job stays.
        self.upgrade_without_a_device()
        with self.mounted(share) as (client, root):
            for name in NAMES:
                client.setattr(client.lookup(root, name), size=100)
        self.assertLessEqual({b"S", b"t"}, self.stop_and_read_kinds())

        (self.folder / "away").rename(self.missing["path"])
        start_as(node, self.old)
        bodies = dict.fromkeys(NAMES, BODY[:100])
        self.assert_files(share, bodies)
        self.assert_files(share, dict.fromkeys(NAMES, BODY), ".snapshots", "long")
        node.answer("fs", "snapshot", "remove", f"{share}@long")
        with self.mounted(share) as (client, root):
            for grown, removed in zip(NAMES[::3], NAMES[1::3]):
                client.write(client.lookup(root, grown), 70_100, BODY)
                bodies[grown] += bytes(70_000) + BODY
                client.remove(root, removed)
                del bodies[removed]
        self.assert_files(share, bodies)
        node.answer("check", "scrub")

        # The jobs are now older than the files.
        def finish_jobs():
            self.assert_files(share, bodies)
            kinds = self.stop_and_read_kinds()
            node.start()
            return b"t" not in kinds
        node.restart_as(NEW)
        eventually(finish_jobs, "the jobs are done")
        self.assert_files(share, bodies)

    def test_the_names_of_lost_buckets(self):
        node = self.node
        for name in NAMES:
            node.s3().create_bucket(name)
            node.s3().put(name, "key", name.encode())
        self.upgrade_without_a_device(and_the_key_copy=True)
        node.answer("device", "remove", self.missing["id"], "--lost")
        lost = [name for name in NAMES if node.s3().request("GET", name, "key").status == 404]
        self.assertTrue(lost)
        self.assertCountEqual([key[7:].decode() for key in self.stop_and_read_keys() if key[:7] == b"L/lost/"], lost)

        node.settings["device.path"] = self.kept["path"]
        start_as(node, self.old)
        self.assertCountEqual([one["name"] for one in node.answer("bucket", "list")["buckets"]], {*NAMES} - {*lost})
        for name in lost:
            node.s3().create_bucket(name)
            node.s3().put(name, "key", name.encode())
        for program in (self.old, NEW):
            node.restart_as(program)
            self.assertEqual([node.s3().get(name, "key").body.decode() for name in NAMES], NAMES)
            node.answer("check", "scrub")


def journal_records(node):
    with contextlib.closing(disk_format.Device(node.data / "device0")) as device:
        return [record for _, record in device.shard(0).journal().records() if record.kind in ("write", "keys")]


def rewritten_records(node):
    """Those that are in the journal together with their originals."""
    records = journal_records(node)
    counts = collections.Counter((one.group, one.term, one.index) for one in records)
    return [one for one in records if counts[one.group, one.term, one.index] > 1]


class SmallCluster(OldCluster):
    def make_node(self, settings=None):
        return super().make_node({"device.size": "256MiB", "device.shards": 1, "engine.checkpoint_interval": "1h"})


class RewrittenEntries(unittest.TestCase):
    """Groups of two replicas lose one during writes, and the default pool moves the journals on."""

    WRITES = [payload.make(chunk, 65536 if chunk % 2 else 4096) for chunk in range(64)]  # in units, and inline

    def write_while_a_node_dies(self, node, victim, volume):
        disks = [self.enterContext(pools.disk_of(node, volume, 2 + chunk)) for chunk in range(len(self.WRITES))]
        for chunk, disk in enumerate(disks):
            disk.write(chunk * pools.CHUNK, b"o" * 65536)
        writers = self.enterContext(ThreadPoolExecutor(len(disks)))
        node.answer("checkpoint")
        victim.kill()
        for chunk, disk in enumerate(disks):
            writers.submit(disk.write, chunk * pools.CHUNK, self.WRITES[chunk])

    def go_back(self, after_checkpoint):
        old = release.cairnd(release.FORMAT_2_COMMIT)
        cluster = self.enterContext(SmallCluster(old, 3))
        node, other, victim = cluster.nodes
        node.answer("pool", "create", "pairs", "--replicas", "2")
        cluster.wait_healthy()
        earlier = pools.Data(node, "default")
        volume = node.answer("volume", "create", "paired", str(len(self.WRITES) * pools.CHUNK), "--pool", "pairs")
        node.s3().create_bucket("filler")
        node.restart_as(NEW)
        cluster.wait_healthy()

        self.write_while_a_node_dies(node, victim, volume)
        filler, client = {}, other.s3()

        def move_on():
            for _ in range(10):
                key = str(len(filler))
                filler[key] = payload.make(key, 48 << 10)
                client.put("filler", key, filler[key])
            return rewritten_records(node)
        rewritten = eventually(move_on, "entries are rewritten")

        # Groups rewrite at different times, and the last one keeps the originals of all in the journal.
        def freeze_without_originals():
            node.answer("checkpoint")
            node.process.send_signal(signal.SIGSTOP)
            if not rewritten_records(node):
                return True
            node.process.send_signal(signal.SIGCONT)
            move_on()
            return False
        if after_checkpoint:
            eventually(freeze_without_originals, "the originals leave the journal")
        node.kill()
        self.assertEqual(bool(rewritten_records(node)), not after_checkpoint)
        start_as(node, old)
        victim.start()
        cluster.wait_healthy()

        # The longer log of a pair wins the election, so these writes are committed. The other rewritten entries are
        # acknowledged ones, of whose commit this node has not heard.
        first_pages = {one.crcs[0] for one in rewritten if one.crcs}
        committed = {chunk for chunk, data in enumerate(self.WRITES) if crc32c(data[:4096]) in first_pages}
        with pools.disk_of(node, volume) as disk:
            for chunk, data in enumerate(self.WRITES):
                allowed = [data.ljust(65536, b"o")] + ([] if chunk in committed else [b"o" * 65536])
                self.assertTrue(disk.read(chunk * pools.CHUNK, 65536) in allowed, chunk)
        self.assertTrue({key: client.get("filler", key).body for key in filler} == filler)
        earlier.check(node)
        self.assertEqual(node.stop(), 0)
        suite.run([nodes.bin_folder() / "cairn-inspect", node.data / "device0", "check"])

    def test_with_their_originals(self):
        self.go_back(after_checkpoint=False)

    def test_after_their_originals_have_left_the_journal(self):
        self.go_back(after_checkpoint=True)


if __name__ == "__main__":
    suite.main()
