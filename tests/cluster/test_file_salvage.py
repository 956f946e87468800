#!/usr/bin/env python3
"""Some groups are recovered from a disk that missed an append to each file. The older data must come back."""

import json
import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import nfs, payload, suite  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402
from cairntest.coded import Disks, settle  # noqa: E402

SIZE = 65536
# With this many, the records of some are usually older than their chunks, and those of the others newer.
FILE_SYSTEMS = [f"fs{number}" for number in range(8)]
FILES = [(name, f"file{number}") for name in FILE_SYSTEMS for number in range(8)]


def content(name, file):
    return payload.make(name + file, SIZE)


def chunks(node):
    return json.loads(node.cli("--json", "check", "orphans").stdout or "{}").get("volumes_and_files", {}).get("chunks")


def lost_files(node):
    return {(one["file_system"], one["path"][1:]) for one in node.check_lost()["files"]["names"]}


class FileSalvage(unittest.TestCase):
    def lose_appends(self):
        node = self.enterContext(Disks(4, 256))
        node.answer("pool", "set", "default", "--replicas", "3", "--failure-domain", "device")
        settle(node)
        for name in FILE_SYSTEMS:
            node.answer("fs", "create", name)
        with nfs.Client(node.endpoint("nfs")) as client:
            for name, file in FILES:
                client.write(client.create(client.mount("/" + name), file), 0, content(name, file))
        node.answer("checkpoint")
        node.restart()
        settle(node)
        node.restart_without(0)
        with nfs.Client(node.endpoint("nfs")) as client:
            for name, file in FILES:
                client.write(client.lookup(client.mount("/" + name), file), SIZE, b"x")
        eventually(lambda: chunks(node) == len(FILES), "the earlier versions are deleted")
        node.restart_without(1, 2)
        eventually(lambda: "Add --yes" in node.cli("cluster", "recover").stdout, "a recovery is offered")
        eventually(lambda: node.cli("cluster", "recover", "--yes", timeout=180).returncode == 0, "it is recovered")
        eventually(lambda: node.cli("check", "orphans", "--delete").returncode == 0, "the orphans are deleted")
        return node

    def salvage_and_restore(self, node, name, files):
        saved = name + "-salvaged"
        plan = node.cli("--json", "fs", "salvage", name)
        self.assertEqual(plan.returncode, 1, plan.stderr)
        self.assertCountEqual([one["copy"] for one in json.loads(plan.stdout)["files"]],
                              ["/likely/" + file for file in files])
        self.assertNotIn(saved, node.cli("fs", "list").stdout)
        self.assertIn(f"copied {len(files)} files", node.cli("fs", "salvage", name, "--yes").stdout)
        self.assertIn("--to", node.cli("fs", "salvage", name, "--yes").stderr)
        self.assertEqual(node.answer("fs", "show", saved)["exports"], [])
        node.answer("fs", "allow", saved, "127.0.0.1", "--no-root-squash")
        with nfs.Client(node.endpoint("nfs")) as user, nfs.Client(node.endpoint("nfs"), uid=0, gid=0) as root:
            for file in files:
                copy = root.lookup(root.mount("/" + saved), "likely", file)
                self.assertRaises(nfs.NfsError, user.read, copy)
                data = root.read(copy)
                self.assertEqual(data[:SIZE], content(name, file))
                original = user.lookup(user.mount("/" + name), file)
                user.setattr(original, size=0)
                user.write(original, 0, data)

    def test_a_lost_append_costs_no_older_data(self):
        node = self.lose_appends()
        lost = lost_files(node)
        self.assertTrue(lost)
        self.assertIn("cairn fs salvage", node.cli("check", "lost").stdout)
        for name in {name for name, _ in lost}:
            self.salvage_and_restore(node, name, [file for owner, file in lost if owner == name])
            self.assertEqual(node.answer("fs", "salvage", name)["files"], [])
        self.assertEqual(lost_files(node), set())
        node.answer("check", "orphans", "--delete")
        with nfs.Client(node.endpoint("nfs")) as client:
            for name, file in FILES:
                self.assertEqual(client.read(client.lookup(client.mount("/" + name), file))[:SIZE], content(name, file))


if __name__ == "__main__":
    suite.main()
