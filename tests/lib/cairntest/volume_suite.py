"""A base class for tests that manage volumes on one node with the command line."""

import json

from cairntest import suite


class VolumeTest(suite.NodeTest):
    """Each test begins without volumes and targets."""

    needs_process = True
    device_size = "512MiB"
    settings = {"reactors": 2}

    def cairn(self, *arguments, code=0):
        done = self.node.cli(*map(str, arguments))
        self.assertEqual(done.returncode, code, f"{arguments}\n{done.stdout}{done.stderr}")
        return done.stdout if code == 0 else done.stderr

    def json(self, *arguments):
        return json.loads(self.cairn("--json", *arguments))

    def tearDown(self):
        for volume in self.json("volume", "list")["volumes"]:
            self.cairn("volume", "remove", "--yes", volume["name"], "--snapshots")
        for target in self.json("target", "list")["targets"]:
            self.cairn("target", "remove", "--yes", target["name"])
