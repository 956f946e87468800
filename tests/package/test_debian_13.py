#!/usr/bin/env python3
"""The last commit in a bare Debian 13: it builds, packages and runs there, and shares data and clusters with this
build. The system stays in CAIRN_CHROOT (trixie in the build folder) for the next run. Needs root."""

import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import iscsi, network, payload, s3, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.cluster import Cluster, Member, eventually  # noqa: E402
from cairntest.strict_load import strict_load  # noqa: E402

SYSTEM = pathlib.Path(os.environ.get("CAIRN_CHROOT", nodes.bin_folder() / "trixie")).resolve()
INSIDE = [nodes.ROOT / "scripts/in-chroot", "trixie", SYSTEM]
LIBRARIES = SYSTEM / "usr/lib/x86_64-linux-gnu"
# With its own libraries but this machine's paths, so that a Node can change between the two builds.
CAIRND_13 = [f"{LIBRARIES}/ld-linux-x86-64.so.2", "--library-path", str(LIBRARIES),
             f"{SYSTEM}/src/build/release/cairnd"]
IQN = "iqn.2026-12.io.cairn:default"


def objects(seed):
    return {f"{seed}-{size}": payload.make(f"{seed} {size}", size) for size in (0, 100, 16384, 70_000, 5 << 20)}


def prepare():
    """Everything that needs the real network. The package is built first, while the system has only its needs."""
    for old in SYSTEM.glob("src/build/*.deb"):
        old.unlink()
    suite.run([*INSIDE, "make", "deb"], timeout=7200)
    suite.run([*INSIDE, "sh", "-c", "apt-get install --yes --allow-downgrades ./build/cairn_*.deb"], timeout=900)
    suite.run([*INSIDE, "make", "setup-test", "configure"], timeout=3600)


class Debian13(unittest.TestCase):
    def store_objects(self, client, seed):
        for key, body in objects(seed).items():
            client.put("kept", key, body)
        client.drop()

    def assert_objects(self, client, seed):
        for key, body in objects(seed).items():
            self.assertEqual(client.get("kept", key).body, body, key)
        client.drop()

    def assert_uses_debian_13(self, node):
        self.assertIn(f"{LIBRARIES}/librocksdb.so", pathlib.Path(f"/proc/{node.process.pid}/maps").read_text())

    def test_the_package_has_the_version_of_the_commit(self):
        commit = suite.run(["git", "rev-parse", "HEAD"], cwd=nodes.ROOT).stdout[:8]
        version = suite.run([*INSIDE, "dpkg-query", "--show", "--showformat=${Version}", "cairn"]).stdout
        self.assertRegex(version, rf"^[\d.]+\+git\d{{14}}\.{commit}$")
        self.assertEqual(suite.run([*INSIDE, "/usr/bin/cairnd", "--version"]).stdout, f"cairnd {version}\n")

    def test_the_metadata_store_passes_its_tests_with_that_rocksdb(self):
        suite.run([*INSIDE, "cmake", "--build", "build/release", "--target", "kv_test"], timeout=1800)
        suite.run([*INSIDE, "build/release/tests/kv_test", "--gtest_brief=1"], timeout=900)

    def test_make_run_serves_a_data_directory_of_this_build(self):
        data = SYSTEM / "src/run"
        shutil.rmtree(data, ignore_errors=True)
        self.addCleanup(shutil.rmtree, data)
        with nodes.Node("1GiB") as node:
            client = node.s3()
            client.create_bucket("kept")
            self.store_objects(client, "old")
            node.stop()
            shutil.move(node.data, data)

        run = subprocess.Popen([*INSIDE, "make", "run"], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True,
                               start_new_session=True)
        self.enterContext(run)
        self.addCleanup(run.kill)
        self.assertTrue(any("Ctrl-C stops it" in line for line in run.stdout), "make run has ended")
        ready = json.loads((data / "ready.json").read_text())
        self.assert_objects(s3.Client("127.0.0.1:9000", ready["access_key"], ready["secret_key"]), "old")
        os.killpg(run.pid, signal.SIGINT)
        self.assertIn("\nstopped\n", run.stdout.read())

    def test_a_node_changes_its_system_after_crashes(self):
        node = self.enterContext(Member(settings={"reactors": 2}))
        client = node.s3()
        client.create_bucket("kept")
        node.answer("volume", "create", "disk", "1GiB")
        own, seeds = node._command, []
        for command in (CAIRND_13, own, CAIRND_13):
            # The first half is in RocksDB's files, and the second only in the journal.
            for is_written_back in (True, False):
                seeds.append(len(seeds))
                self.store_objects(client, seeds[-1])
                with iscsi.Initiator(node.endpoint("iscsi"), IQN, 0) as disk:
                    disk.write(seeds[-1] << 22, payload.make(seeds[-1], 65536))
                if is_written_back:
                    node.answer("checkpoint")
            node.kill()
            node._command = command
            node.start()
            self.assertEqual(len(list(client.list_keys("kept"))), len(seeds) * len(objects(0)))
            with iscsi.Initiator(node.endpoint("iscsi"), IQN, 0) as disk:
                for seed in seeds:
                    self.assert_objects(client, seed)
                    self.assertEqual(disk.read(seed << 22, 65536), payload.make(seed, 65536))
            self.assertEqual(node.answer("status")["health"], "ok")
        self.assert_uses_debian_13(node)

    def test_a_cluster_changes_its_system_node_by_node_under_load(self):
        with Cluster(3) as cluster, strict_load(cluster) as load:
            for node in cluster.nodes:
                node.generation += 1
                node._command = CAIRND_13
                node.settings["cluster.etcd"] = SYSTEM / "usr/bin/etcd"
                node.restart()
                node.generation += 1
                self.assert_uses_debian_13(node)
                cluster.wait_healthy()
                load.wait_for_progress()
            eventually(lambda: cluster.any().cli("cluster", "rebuild-rate", "100MB/s").returncode == 0,
                       "etcd takes a change")


if __name__ == "__main__":
    if os.environ.get("CAIRN_TEST_NETWORK") != "own":
        prepare()
    network.enter_own_network()
    suite.main()
