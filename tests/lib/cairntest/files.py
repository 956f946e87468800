"""A base class for tests of file systems, and FUSE mounts."""

import contextlib
import os
import pathlib
import subprocess
import tempfile

from cairntest import cluster, nfs, suite, tenants
from cairntest import node as nodes


@contextlib.contextmanager
def mounted(node, name, *options, stderr=None, wrapper=()):
    """The directory of a FUSE mount whose process is the test's child. Yields it with that process."""
    directory = pathlib.Path(tempfile.mkdtemp(prefix="mount-"))
    process = subprocess.Popen([*wrapper, nodes.bin_folder() / "cairn", "--data", node.data, "fs", "mount", name,
                                directory, "--foreground", *options], stderr=stderr)
    try:
        cluster.eventually(lambda: process.poll() is not None or os.path.ismount(directory), "it is mounted", 60)
        if process.poll() is not None:
            raise AssertionError(f"the mount ended with {process.returncode}")
        yield directory, process
    finally:
        killed = process.poll() is not None
        process.terminate()
        code = process.wait(60)
        if killed:
            subprocess.run(["umount", "--lazy", directory], capture_output=True, check=False)
        directory.rmdir()
        if code != 0 and not killed:
            raise AssertionError(f"the mount ended with {code}")


class FileTest(suite.NodeTest):
    """Each test has its own file system, `self.name`, with `self.nfs` mounted on it as `self.root`."""

    device_size = "1GiB"
    needs_process = True

    @classmethod
    def setUpClass(cls):
        cls.settings = {"ports.base": cluster.free_ports(), **cls.settings}  # Clients find it again after a restart.
        super().setUpClass()

    def setUp(self):
        super().setUp()
        self.name = self.bucket
        self.fs("create", self.name)
        self.nfs = self.connect()
        self.root = self.nfs.mount("/" + self.name)

    def fs(self, *arguments):
        return tenants.answer(self.node, "fs", *arguments)

    def usage(self):
        return self.fs("show", self.name)["usage"]

    def connect(self, **who):
        return self.enterContext(nfs.Client(self.node.endpoint("nfs"), **who))

    def is_local(self, work, *arguments):
        """Whether no FUSE mount sends a request that asks for leases. The renewals of sessions don't count."""
        before = self.node.metric("srpc_server_calls_total", method="leased_file_call")
        work(*arguments)
        return self.node.metric("srpc_server_calls_total", method="leased_file_call") == before

    def wait_for_leases(self, path):
        """A new FUSE mount serves requests before the leader has accepted it as a lease holder."""
        cluster.eventually(lambda: not self.is_local(os.statvfs, path), "its requests ask for leases")

    def crash(self):
        self.node.kill()
        self.node.start()
        self.nfs = self.connect()

    def assert_fails(self, status, call, *arguments, **more):
        with self.assertRaises(nfs.NfsError) as caught:
            call(*arguments, **more)
        self.assertEqual(caught.exception.args[0], status)
