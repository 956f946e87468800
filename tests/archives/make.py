#!/usr/bin/env python3
"""Makes the archives of this folder with the releases themselves, which it builds first. Needs root.

    tests/archives/make.py [NAME ...]

An archive is named for the releases that ran on its data, in their order. None has taken a format step, and the last
one was killed, so that some of the data is only in the journals."""

import contextlib
import json
import os
import pathlib
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import archives, network, release, smb, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.cluster import Member, eventually  # noqa: E402

FORMATS = {"1f4f67b": 1, "8a4aacd6": 2, "acaacd5c": 3, "fae73c7e": 4}
SCRATCH = pathlib.Path("/var/tmp/cairn-archives")  # The nodes record their paths.
FIRST_PORT = 9100


class Released(Member):
    def __init__(self, commit, number=0, disks=0, token=None):
        super().__init__("256MiB", {"ports.base": FIRST_PORT + 20 * number, "reactors": 1 if token else 2,
                                    "engine.checkpoint_interval": "1h"}, token, scratch=SCRATCH)
        self.disks = [f"disk{disk}" for disk in range(disks)]
        if disks:
            self.settings["device.path"] = ",".join(str(self.folder / disk) for disk in self.disks)
        self.use(commit)

    def use(self, commit):
        self.commit, self._command = commit, [release.cairnd(commit)]

    def cli(self, *arguments, timeout=60, line=None):
        """The release's own."""
        return subprocess.run([pathlib.Path(self._command[0]).with_name("cairn"), "--data", self.data, *arguments],
                              input=line, capture_output=True, text=True, timeout=timeout, check=False)


def fill(node, content, can_code):
    """With what the node's release and format can store."""
    tag = f"by-{node.commit}"
    content.add_objects(node, tag)
    content.add_volumes(node, tag)
    node.answer("checkpoint")
    if FORMATS[node.commit] > 1:
        content.add_users_and_versions(node, tag)
        done = node.cli("--json", "user", "password", tag, line=smb.PASSWORD + "\n")
        content.record.setdefault("uids", {})[tag] = json.loads(done.stdout)["uid"]
        node.answer("checkpoint")
        content.add_files(node, tag)
    if can_code:
        content.add_coded_objects(node, tag)
    content.add_objects(node, f"{tag} late")


def single_node(stack, content, first, *later):
    node = stack.enter_context(Released(first, disks=3 if FORMATS[first] >= 3 else 0))
    fill(node, content, FORMATS[first] >= 3)
    for commit in later:
        node.stop()
        node.use(commit)
        fill(node.start(), content, False)
    return [node]


def cluster(stack, content, first, *later):
    """Formed by the last of the releases, and so in the format of the first."""
    node = stack.enter_context(Released(first))
    for commit in later:
        content.add_objects(node, f"by-{first}")
        node.stop()
        node.use(commit)
        node.start()
    token = node.answer("cluster", "init")["join_token"]
    members = [node, *(stack.enter_context(Released(node.commit, number, token=token)) for number in (1, 2))]
    node.answer("health", "--wait", "10m", timeout=700)
    fill(node, content, FORMATS[first] >= 3)
    return members


def long_manifest(stack, content, commit):
    """The store's manifest outgrows the table of files, whose checksum would protect it."""
    node, = single_node(stack, content, commit)
    for number in range(40):
        node.answer("checkpoint")
        content.put(archives.administrator(node), archives.BUCKET, f"small {number}", 100)
    return [node]


def full_device(stack, content, commit):
    node, = single_node(stack, content, commit)
    client, refused = node.s3(), 0
    client.create_bucket("filler")
    for number in range(1000):
        refused += client.request("PUT", "filler", str(number), body=bytes(3 << 20)).status != 200
        if refused == 20:
            return [node]
    raise AssertionError("the device does not fill up")


def half_moved(stack, content, first, second):
    """Killed after the format step, while the device takes its metadata over."""
    node, = single_node(stack, content, first, second)
    armed, shim = node.folder / "armed", nodes.bin_folder() / "tests/libkill_at_io.so"
    node.stop()
    program = node._command
    node._command = [suite.need("env"), f"LD_PRELOAD={shim}", f"KILL_ARMED={armed}", "KILL_AT=30", *program]
    node.start()
    node._command = program
    armed.touch()
    node.cli("cluster", "upgrade")
    eventually(lambda: not node.alive(), "the node is killed")
    assert "is self-contained" not in node.log(), "the move has ended"
    return [node]


RECIPES = {
    **{f"node-{commit}": (single_node, commit) for commit in ("1f4f67b", "acaacd5c", "fae73c7e")},
    "node-8a4aacd6": (long_manifest, "8a4aacd6"),
    **{f"node-{commit}-fae73c7e": (single_node, commit, "fae73c7e") for commit in ("1f4f67b", "8a4aacd6", "acaacd5c")},
    "node-1f4f67b-fae73c7e-half-moved": (half_moved, "1f4f67b", "fae73c7e"),
    "full-1f4f67b": (full_device, "1f4f67b"),
    "cluster-1f4f67b-fae73c7e": (cluster, "1f4f67b", "fae73c7e"),
    "cluster-8a4aacd6": (cluster, "8a4aacd6"),
    "cluster-acaacd5c": (cluster, "acaacd5c"),
}


def make(name):
    recipe, *commits = RECIPES[name]
    content = archives.Content()
    with contextlib.ExitStack() as stack:
        members = recipe(stack, content, *commits)
        for node in members:
            node.kill()
        packed = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(dir=SCRATCH)))
        described = []
        for number, node in enumerate(members):
            (packed / str(number)).mkdir()
            suite.run(["cp", "-a", "--sparse=always", "data", *node.disks, packed / str(number)], cwd=node.folder)
            kept = ("reactors", "ports.base") if len(members) > 1 else ("reactors",)
            described.append({"settings": {key: node.settings[key] for key in kept}, "disks": node.disks})
        (packed / "archive.json").write_text(json.dumps({"nodes": described, "content": content.record}))
        suite.run(["tar", "--create", "--sparse", "--xz", "--numeric-owner", "--exclude=*.log.*", "--exclude=etcd.log",
                   "--exclude=LOG*", "--file", archives.FOLDER / f"{name}.tar.xz", "."],
                  cwd=packed, env={**os.environ, "XZ_OPT": "-9"})


if __name__ == "__main__":
    network.enter_own_network()
    SCRATCH.mkdir(exist_ok=True)
    for each in sys.argv[1:] or RECIPES:
        print(each, flush=True)
        make(each)
