#!/usr/bin/env python3
"""A file system on three nodes, each of which dies under load."""

import contextlib
import itertools
import os
import pathlib
import sys
import threading
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import files, nfs, payload, suite  # noqa: E402
from cairntest.cluster import Cluster, Member, eventually  # noqa: E402


class Writer(threading.Thread):
    """Creates, writes and renames files through any node that runs. It sends a call again only if its node dies."""

    def __init__(self, cluster, root):
        super().__init__()
        self.cluster, self.root, self.client = cluster, root, None
        self.done, self.stopping, self.error = 0, False, None
        self.xids = itertools.count(1 << 30)

    @staticmethod
    def content(number):
        return payload.make(number, (100, 70_000)[number % 2])

    def again(self, call):
        while True:
            try:
                self.client = self.client or nfs.Client(self.cluster.any().endpoint("nfs"))
                return call(self.client)
            except (ConnectionError, StopIteration):
                if self.client:
                    self.client.__exit__()
                self.client = None

    def run(self):
        try:
            while not self.stopping:
                create, rename = next(self.xids), next(self.xids)
                handle = self.again(lambda client: client.create(self.root, "new", xid=create))
                self.again(lambda client: client.write(handle, 0, self.content(self.done)))
                self.again(lambda client: client.rename(self.root, "new", self.root, str(self.done), xid=rename))
                self.done += 1
                threading.Event().wait(0.02)
        except Exception as error:
            self.error = error
        finally:
            if self.client:
                self.client.__exit__()

    def wait_for_progress(self):
        wanted = self.done + 10
        eventually(lambda: self.done >= wanted or self.error, "the writer goes on")


class ClusterFiles(unittest.TestCase):
    def test_a_node_with_files_grows_to_three_and_each_dies(self):
        first = Member().start()
        cluster = Cluster(3, first=first)
        first.answer("fs", "create", "shared")
        with nfs.Client(first.endpoint("nfs")) as client:
            root = client.mount("/shared")
        writer = Writer(cluster, root)
        with contextlib.ExitStack() as stack:
            stack.push(cluster)
            can_mount = os.geteuid() == 0 and os.path.exists("/dev/fuse")
            top = stack.enter_context(files.mounted(first, "shared"))[0] if can_mount else None
            writer.start()
            stack.callback(writer.join)
            stack.callback(setattr, writer, "stopping", True)
            cluster.start()
            for node in cluster.nodes:
                writer.wait_for_progress()
                node.kill()
                writer.wait_for_progress()
                if top:
                    self.assertTrue((top / "1").read_bytes() == Writer.content(1))
                node.start()
                cluster.wait_healthy()
            writer.stopping = True
            writer.join()
            self.assertIsNone(writer.error)
            client = stack.enter_context(nfs.Client(cluster.nodes[2].endpoint("nfs")))
            self.assertEqual(client.names(root), sorted(map(str, range(writer.done))))
            for number in range(writer.done):
                self.assertTrue(client.read(client.lookup(root, str(number))) == Writer.content(number), number)


if __name__ == "__main__":
    suite.main()
