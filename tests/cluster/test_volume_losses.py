#!/usr/bin/env python3
"""Corrupt files and volumes are named, and a failover doesn't hide a guest from a destructive command."""

import contextlib
import os
import pathlib
import socket
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import files, health, iscsi, suite, vhost  # noqa: E402
from cairntest.cluster import Cluster, eventually  # noqa: E402
from cairntest.coded import MIB, Disks  # noqa: E402

PAGE = 4096


def create_volume_on_second_disk(node):
    node.answer("device", "set", node.disks[0], "--class", "one")
    node.answer("pool", "set", "default", "--class", "one")
    node.disks.append(node.new_disk())
    node.answer("device", "add", node.disks[1])
    node.answer("device", "set", node.disks[1], "--class", "two")
    node.answer("pool", "create", "fast", "--class", "two")
    node.answer("volume", "create", "v", "8MiB", "--pool", "fast")


def accepts_connections(endpoint):
    host, port = endpoint.rsplit(":", 1)
    with socket.socket() as probe:
        return probe.connect_ex((host, int(port))) == 0


def lose_first_disk(node):
    """It has the catalog, whose copy lacks what has changed since the last clean stop."""
    node.restart_without(0)
    node.answer("pool", "set", "default", "--class", "any")
    node.answer("device", "remove", node.disks[0], "--lost")


class VolumeLossTest(suite.unittest.TestCase):
    def corrupt(self, node, data):
        node.answer("checkpoint")
        node.stop()
        node.corrupt(data[:64])
        node.start()
        self.assertEqual(node.cli("check", "scrub").returncode, 1)

    def test_a_corrupt_volume_is_named_with_a_cure_that_works(self):
        data, offset = os.urandom(16 * PAGE), 5 * MIB + PAGE
        with Disks(1, 256) as node:
            node.answer("volume", "create", "intact", "8MiB")
            place = node.answer("volume", "create", "v", "8MiB")["targets"][0]

            def connect():
                return iscsi.Initiator(node.endpoint("iscsi"), place["iqn"], place["lun"])

            with connect() as disk:
                disk.write(offset - PAGE, data)
            node.answer("snapshot", "create", "v@s")
            self.corrupt(node, data[PAGE:])
            found, accepted = node.check_lost(), node.cli("volume", "accept-loss", "v")
            self.assertTrue(node.answer("volume", "accept-loss", "intact")["had_no_loss"])
            node.answer("snapshot", "remove", "v@s")
            with connect() as disk:
                disk.write(offset, bytes(PAGE))
                self.assertEqual(disk.read(offset - PAGE, len(data)), data[:PAGE] + bytes(PAGE) + data[2 * PAGE:])
            eventually(lambda: node.cli("check", "scrub").returncode == 0, "the corrupt page is gone", 30)
            self.assertEqual(found.get("corrupt_ranges"),
                             [{"volume": "v", "snapshot": name, "offset": offset, "bytes": PAGE} for name in ("", "s")])
            self.assertEqual(accepted.returncode, 1)
            self.assertIn(f"volume v: {PAGE} bytes at offset {offset} are corrupt", accepted.stdout)
            self.assertNotIn("corrupt_ranges", node.check_lost())

    @suite.unittest.skipUnless(os.access("/dev/fuse", os.W_OK), "needs FUSE")
    def test_a_corrupt_file_is_named(self):
        data = os.urandom(MIB)
        with Disks(1, 256) as node:
            node.answer("fs", "create", "home")
            with files.mounted(node, "home") as (folder, _):
                (folder / "corrupt").write_bytes(data)
                (folder / "intact").write_bytes(os.urandom(MIB))
            self.corrupt(node, data[100 * PAGE:])
            self.assertEqual(node.check_lost()["files"]["names"],
                             [{"file_system": "home", "path": "/corrupt"}])
            health.wait_for(node, "files_lost", "1 file has lost data: home:/corrupt")
            self.assertEqual(node.answer("status")["health"], "degraded")
            with files.mounted(node, "home") as (folder, _):
                (folder / "corrupt").rename(folder / "renamed")
            health.wait_for(node, "files_lost", "1 file has lost data: home:/renamed")

    @suite.unittest.skipUnless(os.access("/dev/fuse", os.W_OK), "needs FUSE")
    def test_health_names_a_lost_file_until_it_is_replaced_and_no_snapshot_has_it(self):
        with Disks(2, 256) as node:
            node.answer("fs", "create", "home")
            with files.mounted(node, "home") as (folder, _), open(folder / "wide", "wb", buffering=0) as file:
                for chunk in range(32):
                    os.pwrite(file.fileno(), b"x" * PAGE, chunk << 22)
            node.answer("fs", "snapshot", "create", "home@s")
            node.answer("fs", "snapshot", "create", "home@t")
            eventually(lambda: all(one["store"]["has_key_copy"] for one in node.answer("status")["devices"]), "copies")
            node.answer("checkpoint")
            node.restart_without(1).answer("device", "remove", node.disks[1], "--lost")
            for _ in range(2):
                self.assertFalse(node.health()["healthy"])
                health.wait_for(node, "files_lost", "home:/wide")
                node.stop()
                node.start()
            with files.mounted(node, "home") as (folder, _):
                (folder / "wide").write_bytes(b"new")
            health.wait_for(node, "files_lost", "1 file has lost data: home:/.snapshots/s/wide")
            node.answer("fs", "snapshot", "remove", "home@s")
            health.wait_for(node, "files_lost", "1 file has lost data: home:/.snapshots/t/wide")
            node.answer("fs", "snapshot", "remove", "home@t")
            health.wait_until_clean(node)

    def test_a_volume_in_an_intact_pool_is_named_when_the_catalog_is_lost(self):
        with Disks(1, 256) as node:
            create_volume_on_second_disk(node)
            node.restart()
            lose_first_disk(node)
            eventually(lambda: "volume v" in node.cli("check", "lost").stdout, "the volume is named", 30)

    def test_a_preempted_host_stays_fenced_when_the_catalog_is_lost(self):
        with Disks(1, 256) as node:
            create_volume_on_second_disk(node)
            place, = node.answer("volume", "show", "v")["targets"]

            def connect(port):
                return iscsi.Initiator(node.endpoint("iscsi"), place["iqn"], place["lun"], port=port)

            with connect(1) as victim:
                victim.register(1)
                victim.reserve(1)
            node.restart()
            with connect(2) as successor:
                successor.register(2)
                successor.preempt(2, 1)
            lose_first_disk(node)
            eventually(lambda: node.cli("volume", "show", "v").returncode == 0, "the catalog is back", 30)
            eventually(lambda: accepts_connections(node.endpoint("iscsi")), "iSCSI listens", 30)
            with connect(1) as victim, self.assertRaises(iscsi.ScsiError) as refused:
                victim.write(0, bytes(PAGE))
            self.assertTrue(refused.exception.is_conflict)

    def test_guests_are_fenced_when_the_record_of_a_takeover_is_lost(self):
        with Disks(1, 256) as node:
            create_volume_on_second_disk(node)
            replaced, successor, new = (self.enterContext(contextlib.closing(vhost.FrontEnd(str(node.folder / name))))
                                        for name in "aba")

            @contextlib.contextmanager
            def served(guest):
                with contextlib.closing(vhost.Daemon([node], "v", guest.path).launch()) as daemon:
                    daemon.wait_ready()
                    guest.connect()
                    yield

            with served(replaced):
                replaced.write(0, b"1" * PAGE)
            node.restart()
            with served(successor):
                successor.write(0, b"2" * PAGE)
            lose_first_disk(node)
            eventually(lambda: node.cli("volume", "show", "v").returncode == 0, "the catalog is back", 30)
            with served(replaced):
                self.assertEqual(replaced.status(vhost.WRITE, 0, b"1" * PAGE), vhost.IO_ERROR)
            with served(new):
                self.assertEqual(new.read(0, PAGE), b"2" * PAGE)
                new.write(0, b"3" * PAGE)

    def test_a_guests_volume_never_looks_unused_after_a_failover(self):
        with Cluster(3, "512MiB") as cluster:
            first = cluster.nodes[0]
            first.answer("volume", "create", "v", "8MiB")
            daemon = vhost.Daemon(cluster.nodes, "v", first.folder / "v.socket").launch()
            try:
                daemon.wait_ready()
                for number, victim in enumerate(cluster.nodes):
                    victim.kill()
                    volume = cluster.nodes[number - 1].answer("volume", "show", "v")
                    self.assertTrue(volume["connected"] or volume.get("connected_incomplete"))
                    victim.start()
                    cluster.wait_healthy()
            finally:
                daemon.close()


if __name__ == "__main__":
    suite.main()
