#!/usr/bin/env python3
"""The container image, run from examples/compose as docs/operating/container.md describes, by a Podman that has its
own storage and sees no real network. Needs root."""

import json
import os
import pathlib
import subprocess
import sys
import tarfile
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
import debian_system  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest import images, payload, s3, suite  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402

IMAGE = "localhost/cairn:latest"
EXAMPLE = nodes.ROOT / "examples/compose"
OBJECTS = {f"k{size}": payload.make(size, size) for size in (100, 5 << 20)}
ENGINE_SETTINGS = """
[containers]
# The defaults exceed what root may set on some build machines.
default_ulimits = []
# The test's cgroup has no controllers.
pids_limit = 0
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "none"
[network]
network_backend = "netavark"
network_config_dir = "{folder}/networks"
"""
STORAGE_SETTINGS = """
[storage]
driver = "overlay"
graphroot = "{folder}/storage"
runroot = "/run/storage"
[storage.options.overlay]
skip_mount_home = "true"
"""


class Image(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.archive = os.environ["CAIRN_TEST_IMAGE"]
        cls.folder = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="image-", dir=nodes.scratch_folder()))
        cls.env = dict(os.environ, CAIRN_DEVICE_SIZE="1GiB")
        for variable, text in (("CONTAINERS_CONF", ENGINE_SETTINGS), ("CONTAINERS_STORAGE_CONF", STORAGE_SETTINGS)):
            cls.env[variable] = f"{cls.folder}/{variable}"
            pathlib.Path(cls.env[variable]).write_text(text.format(folder=cls.folder))
        cls.podman("load", "--input", cls.archive)

    @classmethod
    def podman(cls, *arguments, **options):
        return suite.run([suite.need("podman"), "--log-level=error", *arguments], env=cls.env, **options)

    def compose(self, *arguments):
        return suite.run([suite.need("podman-compose"), *arguments], env=self.env, cwd=EXAMPLE).stdout

    def inside(self, *command):
        return self.podman("exec", self.container, *command).stdout

    def start(self):
        output = self.compose("up", "--detach")
        self.container = self.podman("ps", "--all", "--quiet").stdout.strip()
        self.assertTrue(self.container, output)
        try:
            eventually(lambda: self.podman("healthcheck", "run", self.container, check=False).returncode == 0,
                       "the node is healthy")
        except AssertionError:
            print(self.podman("logs", self.container).stdout)
            raise
        key = json.loads(self.inside("cat", "/var/lib/cairn/credentials.json"))
        return s3.Client("127.0.0.1:9000", key["access_key"], key["secret_key"])

    def test_a_node_keeps_objects_from_one_container_to_the_next(self):
        self.addCleanup(self.compose, "down", "--volumes")
        client = self.start()
        client.create_bucket("kept")
        for key, body in OBJECTS.items():
            client.put("kept", key, body)
        client.drop()
        status = self.inside("cat", "/proc/1/status")
        for line in ("Name:\tcairnd", "Uid:\t7400\t", "CapBnd:\t0000000000000000", "NoNewPrivs:\t1", "Seccomp:\t2"):
            self.assertIn(line, status)
        # etcd must run under the profile, too.
        self.inside("cairn", "cluster", "init", "--replicas", "1")

        self.compose("stop", "--timeout=120")
        self.assertEqual(self.podman("inspect", "--format={{.State.ExitCode}}", self.container).stdout, "0\n")
        self.compose("down")
        client = self.start()
        self.addCleanup(client.drop)
        for key, body in OBJECTS.items():
            self.assertEqual(client.get("kept", key).body, body, key)

    def test_without_the_profile_the_node_names_the_cure(self):
        done = self.podman("run", "--rm", "--network=none", IMAGE, "--set=device.size=1GiB", check=False)
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertIn("a seccomp profile that permits io_uring", done.stdout)

    def test_the_csi_driver_has_its_tools(self):
        def run(program, *arguments, **options):
            return self.podman("run", "--rm", "--network=none", f"--entrypoint={program}", IMAGE, *arguments, **options)

        self.assertRegex(run("cairn-csi", "--version").stdout, r"^cairn-csi \d")
        for tool in ("mount", "blkid", "blkdiscard", "modprobe", "mkfs.ext4", "mkfs.xfs", "xfs_growfs"):
            run(tool, "-V")
        self.assertIn("Usage: resize2fs", run("resize2fs", check=False).stdout)

    def test_both_formats_of_the_archive_name_the_version(self):
        version = suite.run([nodes.bin_folder() / "cairnd", "--version"]).stdout.split()[1]
        for form in ("oci-archive", "docker-archive"):
            # A copy verifies all digests.
            copy = f"dir:{self.folder}/{form}"
            suite.run([suite.need("skopeo"), "copy", f"{form}:{self.archive}:{IMAGE}", copy])
            labels = json.loads(suite.run(["skopeo", "inspect", copy]).stdout)["Labels"]
            self.assertEqual(labels["org.opencontainers.image.version"], version)

    def test_the_tree_has_nothing_of_the_build_machine(self):
        with tarfile.open(self.archive) as archive:
            layer, = json.load(archive.extractfile("manifest.json"))[0]["Layers"]
            with tarfile.open(fileobj=archive.extractfile(layer)) as tree:
                files = {os.path.normpath(entry.name) for entry in tree if entry.size > 0}
        self.assertIn("usr/bin/cairnd", files)
        private = ("etc/hostname", "etc/resolv.conf", "etc/machine-id", "etc/apt/sources", "var/lib/apt/lists/", "tmp/",
                   "var/log/apt/", "var/lib/cairn/")
        self.assertEqual([name for name in files if name.startswith(private)], [])

    def test_another_file_is_refused(self):
        done = suite.run([nodes.ROOT / "packaging/build-image", __file__, "--out", f"{self.folder}/no"], check=False)
        self.assertEqual(done.returncode, 1)
        self.assertIn("is not a Debian package of Cairn: run make deb", done.stdout)


def main():
    """CAIRN_TEST_IMAGE names an archive that is already built."""
    if os.environ.get("CAIRN_TEST_NETWORK") == "own":
        suite.run(["ip", "link", "set", "lo", "up"])
        # Podman keeps its state and locks in the first two, and its containers stay below this test's cgroup.
        for kind, folder in (("tmpfs", "/run"), ("tmpfs", "/dev/shm"), ("cgroup2", "/sys/fs/cgroup")):
            suite.run(["mount", "-t", kind, kind, folder])
        suite.main()
    with tempfile.TemporaryDirectory(prefix="image-", dir=nodes.scratch_folder()) as folder:
        image = os.path.abspath(os.environ.get("CAIRN_TEST_IMAGE") or images.build(folder))
        cgroup = tempfile.mkdtemp(prefix="cairn-test-", dir=debian_system.own_cgroup())
        try:
            # With its own process IDs, no container outlives the test.
            sys.exit(subprocess.call(
                ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', cgroup, "unshare", "--net", "--cgroup", "--pid",
                 "--mount-proc", "--kill-child", sys.executable, *sys.argv],
                env=dict(os.environ, CAIRN_TEST_IMAGE=image, CAIRN_TEST_NETWORK="own")))
        finally:
            for child, _, _ in os.walk(cgroup, topdown=False):
                os.rmdir(child)


if __name__ == "__main__":
    main()
