#!/usr/bin/env python3
"""All nodes get new addresses, with and without host names."""

import pathlib
import shutil
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import files, network, suite  # noqa: E402
from cairntest.cluster import Cluster, Member, eventually  # noqa: E402
from cairntest.node import NodeError, bin_folder  # noqa: E402
from cairntest.recovery import Objects, RecoveryTest, commands_in, problem  # noqa: E402


class NamedCluster(Cluster):
    """Its nodes have an /etc/hosts of their own."""

    def __init__(self, count, hosts, **more):
        super().__init__(count, **more)
        self.command = [suite.need("unshare"), "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"',
                        str(hosts), str(bin_folder() / "cairnd")]

    def make_node(self, settings=None):
        name = f"node{len(self.nodes) + 1}.test"
        return Member("256MiB", {"cluster.address": name, "listen.default": name}, self.token, command=self.command)


class NewAddresses(RecoveryTest):
    def test_the_operator_gives_them(self):
        cluster = self.cluster()
        first, second, third = cluster.nodes
        objects = Objects(first)
        for number, node in enumerate(cluster.nodes, 1):
            node.stop()
            node.settings["cluster.address"] = f"127.2.0.{number}"
        first.start()
        second.start()
        readdress = commands_in(problem(first, "address_changed")["cure"])[0][:-1]
        self.assert_refused(first, readdress, "only 1 of 3 nodes were found")
        self.assert_refused(first, [*readdress, "127.2"], "is not an IP address")
        self.assert_refused(first, [*readdress, "127.2.0.9"], "no node of this cluster responds")
        self.assertEqual(len(first.answer(*readdress, second.endpoint("srpc"))["moved"]), 2)
        self.assert_serves(second, objects)

        third.start()
        self.assertEqual(len(third.answer(*readdress, second.endpoint("srpc"))["moved"]), 1)
        cluster.wait_healthy()
        self.assertEqual(first.answer(*readdress)["moved"], [])
        first.kill()
        self.assert_serves(third, objects)
        third.answer("cluster", "rebuild-rate", "100MB/s")

    def test_a_mount_follows_a_node_that_has_moved(self):
        cluster = self.cluster()
        first, second, _ = cluster.nodes
        first.answer("fs", "create", "files")
        with files.mounted(first, "files") as (folder, _):
            second.settings["cluster.address"] = "127.2.0.2"
            second.restart()
            cluster.wait_healthy()
            for number in range(32):
                (folder / str(number)).write_bytes(bytes([number]) * 100_000)
                self.assertEqual((folder / str(number)).read_bytes(), bytes([number]) * 100_000)
            cluster.wait_healthy()

    def test_nodes_with_names_find_each_other(self):
        hosts = pathlib.Path(self.enterContext(tempfile.NamedTemporaryFile()).name)

        def move_to(subnet):
            hosts.write_text("".join(f"{subnet}.{number} node{number}.test\n" for number in range(1, 5)))
        move_to("127.1.0")
        cluster = self.cluster(kind=NamedCluster, hosts=hosts)
        first = cluster.nodes[0]
        objects = Objects(first)
        eventually(lambda: all(node["host"] for node in cluster.listed().values()), "the map has the names")
        for node in cluster.nodes:
            node.stop()
        move_to("127.2.0")
        for node in cluster.nodes:
            node.start()
        cluster.wait_healthy()
        self.assertTrue(all(node["address"].startswith("127.2.0.") for node in cluster.listed().values()))
        self.assert_serves(cluster.add(), objects)  # with the token from before the move
        self.assertRaisesRegex(NodeError, "cluster.address: name 'node5.test'", cluster.add)

        gateway = Member(settings={"gateway.node": f"node1.test:{first.settings['ports.base'] + 2}",
                                   "srpc.keys": "required"}, command=cluster.command)
        self.addCleanup(gateway.close)
        gateway.data.mkdir(mode=0o700)
        shutil.copy(first.data / "cluster_key", gateway.data)
        self.assertIn("iscsi", gateway.start().listeners())


if __name__ == "__main__":
    network.enter_own_network()
    suite.main()
