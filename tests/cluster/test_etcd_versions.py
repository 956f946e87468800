#!/usr/bin/env python3
"""A cluster forms with each version of etcd, and is upgraded to the next one node by node.

The versions are this machine's and Debian 13's. CAIRN_ETCD_PROGRAMS names others instead: paths with colons between
them, the oldest first, and without a gap between minor versions."""

import os
import pathlib
import shutil
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import node as nodes  # noqa: E402
from cairntest import suite  # noqa: E402
from cairntest.cluster import Cluster, eventually  # noqa: E402


def etcd_of_debian_13():
    """Unpacked into the build folder once, from this machine's apt source."""
    unpacked = nodes.bin_folder() / "etcd-trixie"
    if not (unpacked / "usr/bin/etcd").exists():
        mirrors = suite.run(["apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian"]).stdout.split()
        assert mirrors, "this machine's apt lists no source of Debian: run apt-get update"
        with tempfile.TemporaryDirectory() as folder:
            pathlib.Path(folder, "sources.list").write_text(
                f"deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] {mirrors[0]} trixie main\n")
            pathlib.Path(folder, "lists/partial").mkdir(parents=True)
            apt = ["apt-get", f"-oDir::Etc::sourcelist={folder}/sources.list", "-oDir::Etc::sourceparts=-",
                   f"-oDir::State::lists={folder}/lists", "-oDir::Cache::pkgcache=", "-oDir::Cache::srcpkgcache="]
            suite.run([*apt, "update"])
            suite.run([*apt, "download", "etcd-server/trixie"], cwd=folder)
            suite.run(["dpkg-deb", "--extract", *pathlib.Path(folder).glob("*.deb"), unpacked])
    return str(unpacked / "usr/bin/etcd")


class EtcdVersions(unittest.TestCase):
    def assert_members_serve(self, cluster):
        """A change of the map needs both of the members that are left."""
        for stopped in cluster.nodes[:2]:
            cluster.wait_healthy()
            stopped.stop()
            self.rate += 1
            eventually(lambda: cluster.any().cli("cluster", "rebuild-rate", f"{self.rate}MB/s").returncode == 0,
                       "etcd takes a change")
            stopped.start()
        cluster.wait_healthy()

    def assert_runs(self, node, program):
        def runs():
            return [os.path.realpath(f"/proc/{pid}/exe") for pid in node.etcd_pids()] == [os.path.realpath(program)]
        eventually(runs, f"the node runs {program}")

    def test_form_upgrade_and_replace_a_member(self):
        given = os.environ.get("CAIRN_ETCD_PROGRAMS")
        programs = given.split(":") if given else [suite.need("etcd"), etcd_of_debian_13()]
        self.rate = 100
        for old, new in zip(programs, [*programs[1:], None]):
            with self.subTest(old=old, new=new), Cluster(3, settings={"cluster.etcd": old}) as cluster:
                # At once, while the promotions of two learners are still among the last entries of etcd's log.
                for node in cluster.nodes if new else ():
                    node.settings["cluster.etcd"] = new
                    node.restart()
                    cluster.wait_healthy()
                    self.assertNotIn("too many learner", (node.data / "etcd/etcd.log").read_text())
                self.assert_members_serve(cluster)

                cluster.nodes[2].stop()
                shutil.rmtree(cluster.nodes[2].data / "etcd")
                cluster.nodes[2].start()
                eventually(lambda: "is rejoining" in cluster.nodes[2].log(), "the member is replaced")
                self.assert_members_serve(cluster)
                for node in cluster.nodes:
                    self.assert_runs(node, new or old)


if __name__ == "__main__":
    suite.main()
