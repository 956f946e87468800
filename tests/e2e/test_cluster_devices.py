#!/usr/bin/env python3
"""One node's CLI lists and manages the devices of all nodes."""

import json
import pathlib
import sys
import unittest
import urllib.error
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import suite  # noqa: E402
from cairntest.cluster import Cluster  # noqa: E402


class DevicesOfOtherNodes(unittest.TestCase):
    def test_any_node_acts_for_the_cluster(self):
        cluster = self.enterContext(Cluster(3, "256MiB"))
        asked, other, third = cluster.nodes
        name, path = other.id[:8], str(other.folder / "second")

        def listed(*options):
            return {device["id"][:8]: device for device in asked.answer("device", "list", *options)["devices"]}
        self.assertEqual([device["path"] for device in listed().values()], [str(asked.data / "device0")])
        self.assertEqual({device["node"]: device["path"] for device in listed("--all").values()},
                         {node.id[:8]: str(node.data / "device0") for node in cluster.nodes})

        device = asked.answer("device", "add", path, "--node", name)["id"][:8]
        self.assertEqual(listed("--node", name)[device]["path"], path)
        self.assertEqual(asked.answer("device", "check", device)["path"], path)
        self.assertEqual(asked.answer("device", "check", path, "--node", name)["path"], path)
        asked.answer("device", "set", device, "--class", "fast")
        self.assertEqual(listed("--all")[device]["class"], "fast")
        # A path alone never means another node's device, and an id never one of a node that was not named.
        for words, code in ((["drain", path], 4), (["drain", device, "--node", third.id], 4),
                            (["list", "--node", "nobody"], 4), (["add", path, "--node", ""], 2)):
            self.assertEqual(asked.cli("device", *words).returncode, code, words)
        self.assertIn("not an absolute path", asked.cli("device", "add", "relative", "--node", name).stderr)
        self.assertIn(f"cairn device remove {device}", asked.cli("device", "drain", device, timeout=180).stdout)
        self.assertTrue(asked.answer("device", "remove", device)["blank"])
        self.assertEqual(len(listed("--all")), 3)
        self.assertIn(f"DELETE /v1/devices/{device}", asked.log())

        self.assertTrue(asked.answer("check", "scrub", "--node", name)["finished"])
        passes = {node["node"]: node["passes"] for node in asked.answer("check", "scrub", "--all")["nodes"]}
        self.assertEqual(passes[name], passes[third.id[:8]] + 1)
        with self.assertRaisesRegex(urllib.error.HTTPError, "401"):
            urllib.request.urlopen(f"http://{asked.endpoint('admin')}/v1/nodes/{name}/devices", timeout=30)

        (silent,) = listed("--node", third.id)
        third.kill()
        self.assertEqual(listed("--all")[silent]["state"], "unknown")
        self.assertIn(f"node {third.id[:8]} at", asked.cli("device", "check", silent).stderr)
        scrub = asked.cli("--json", "check", "scrub", "--all")
        self.assertEqual(scrub.returncode, 1)
        self.assertEqual([node.get("finished") for node in json.loads(scrub.stdout)["nodes"]], [True, True, None])


if __name__ == "__main__":
    suite.main()
