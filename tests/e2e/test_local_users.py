#!/usr/bin/env python3
"""Other users of a node's machine get no data and no secret without a credential."""

import os
import pathlib
import socket
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import cluster, nfs, nvme, suite  # noqa: E402
from cairntest.syscalls import as_user  # noqa: E402
from cairntest.volume_suite import VolumeTest  # noqa: E402

NOBODY = 65534
HOST, SECRET = "iqn.2026-12.io.cairn.tests:guest", "0123456789abcdef"
needs_root = unittest.skipUnless(os.geteuid() == 0, "only root can act as another user")


def writes_by_iscsi(node, target, user, secret=None):
    options = (f"driver=iscsi,transport=tcp,portal={node.endpoint('iscsi')},target={target['iqn']},lun={target['lun']},"
               f"initiator-name={HOST}" + (f",user={HOST},password-secret=s" if secret else ""))
    login = ["--object", f"secret,id=s,data={secret}"] if secret else []
    command = [suite.need("qemu-io"), *login, "-c", "write 0 4k", "--image-opts", options]
    return subprocess.run(command, user=user, cwd="/", capture_output=True, timeout=60, check=False).returncode == 0


@needs_root
class Loopback(VolumeTest):
    def test_a_volume_needs_a_secret(self):
        target, = self.json("volume", "create", "v", "1MiB")["targets"]
        self.assertTrue(writes_by_iscsi(self.node, target, 0))
        self.assertFalse(writes_by_iscsi(self.node, target, NOBODY))
        with nvme.Host(self.node.endpoint("nvmf"), target["nqn"], target["namespace"], 1):
            pass
        with self.assertRaises(nvme.NvmeError), as_user(NOBODY, NOBODY):
            nvme.Host(self.node.endpoint("nvmf"), target["nqn"], target["namespace"], 1)
        self.cairn("target", "admit", "default", HOST)
        self.assertFalse(writes_by_iscsi(self.node, target, NOBODY))
        self.cairn("target", "admit", "default", HOST, "--secret", SECRET)
        self.assertTrue(writes_by_iscsi(self.node, target, NOBODY, SECRET))
        self.cairn("target", "expel", "default", HOST)
        self.assertFalse(writes_by_iscsi(self.node, target, 0))

    def test_nfs_believes_only_root(self):
        self.cairn("fs", "create", "home")
        with nfs.Client(self.node.endpoint("nfs")) as client:
            client.mount("/home")
        with as_user(NOBODY, NOBODY), nfs.Client(self.node.endpoint("nfs")) as client, self.assertRaises(OSError):
            client.mount("/home")

    def test_the_cli_sends_no_token_to_another_users_port(self):
        with as_user(NOBODY, NOBODY):
            listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        endpoint = f"127.0.0.1:{listener.getsockname()[1]}"
        self.assertIn("another user's", self.cairn("--endpoint", endpoint, "health", code=3))
        self.assertEqual(self.enterContext(listener.accept()[0]).recv(4096), b"")


@needs_root
class OpenedLoopback(VolumeTest):
    settings = {"volumes.open_networks": "127.0.0.0/8"}

    def test_any_user_may_connect(self):
        target, = self.json("volume", "create", "v", "1MiB")["targets"]
        self.assertTrue(writes_by_iscsi(self.node, target, NOBODY))


class Secrets(VolumeTest):
    def test_device_files_are_closed_to_others(self):
        added = self.tmp / "disk"
        with open(added, "wb") as file:
            file.truncate(512 << 20)
        added.chmod(0o644)
        self.cairn("device", "add", added)
        self.assertEqual(added.stat().st_mode & 0o777, 0o600)
        self.node.stop()
        added.chmod(0o644)
        self.node.start()
        type(self).s3 = self.node.s3()
        self.assertEqual(added.stat().st_mode & 0o777, 0o600)


class JoinToken(unittest.TestCase):
    def test_it_is_not_in_the_process_list(self):
        with cluster.Cluster(2) as members:
            arguments = pathlib.Path(f"/proc/{members.nodes[1].process.pid}/cmdline").read_text().split("\0")
        self.assertEqual(set(arguments[arguments.index("--join") + 1]), {"x"})


if __name__ == "__main__":
    suite.main()
