#!/usr/bin/env python3
"""What `cairn device encrypt` and device.encryption refuse. tests/vm/test_luks.py has real devices."""

import pathlib
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import node as nodes, suite  # noqa: E402
from cairntest.tenants import answer  # noqa: E402


class Refusals(unittest.TestCase):
    def test_bad_arguments_change_nothing(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        files = {"disk": b"data", "short": b"word", "public": b"k" * 32}
        for name, content in files.items():
            (folder / name).write_bytes(content)
        (folder / "public").chmod(0o644)
        key = ("--key-file", folder / "new")
        for options, message in (
                ((), "exactly one"), (("--tpm2", *key), "exactly one"), (("--tang", "no-url"), "tang-show-keys"),
                (("--tang", "no-url", "--thumbprint", "any"), "tang-show-keys"),
                (("--tang", "no-url", "--thumbprint", "a" * 43), "needs a URL"),
                (("--key-file", "relative"), "absolute path"), (("--key-file", folder / "a b"), "absolute path"),
                (("--key-file", folder / "short"), "32 random bytes"), (("--key-file", folder / "public"), "chmod 400"),
                (("--tpm2", "--name", "a b"), "--name"), (("--tpm2", "--owner", "no such user"), "no user"),
                *((("--key-file", f"{place}/{folder.name}/missing/key"), "next boot")
                  for place in ("/dev/shm", "/tmp", "/etc/../var/tmp")),
                (("--tpm2",), "not a block device")):
            with self.subTest(options=options):
                done = suite.run([nodes.bin_folder() / "cairn", "device", "encrypt", folder / "disk", *options],
                                 check=False, cwd=folder)
                self.assertEqual(done.returncode, 2, done.stdout)
                self.assertIn(message, done.stdout)
        self.assertEqual({path.name: path.read_bytes() for path in folder.iterdir()}, files)

    def test_a_lost_data_directory_is_not_recovered_unencrypted(self):
        with nodes.Node(device_size="512MiB") as node:
            if answer(node, "device", "list")["devices"][0]["encrypted"]:
                self.skipTest("the test's own folder is on dm-crypt")
            self.assertIn("at rest  0 of ", node.cli("status").stdout)
            node.stop()
            node.data.rename(node.folder / "old")
            node.settings.update({"device.encryption": "required", "device.path": node.folder / "old/device0"})
            self.assertRaisesRegex(nodes.NodeError, "the data directory .* is not on dm-crypt", node.start)
            self.assertFalse(node.data.exists())


if __name__ == "__main__":
    suite.main()
