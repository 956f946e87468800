#!/usr/bin/env python3
"""cairn-bench replication: on nodes that it starts, and on targets. Its RDMA curves: tests/vm/test_cluster_rdma.py."""

import fcntl
import json
import os
import pathlib
import signal
import socket
import subprocess
import sys
import tempfile
from xml.etree import ElementTree

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import cluster, srpc  # noqa: E402
from cairntest import node as nodes  # noqa: E402

MIB = 1 << 20
SHORT = ["--span", "8MiB", "--depth", "4,1"]
SMALL = ["--set", "memory.arena=64MiB", "--set", "reactors=1", "--set", "cluster.groups=6", "--set", "mode=economy"]


class Replication(srpc.ProgramTest):
    program = "cairn-bench"

    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir=nodes.scratch_folder())))
        self.svg = self.folder / "plot.svg"
        self.scratch = self.folder / "scratch"
        self.scratch.mkdir()

    def command(self, *arguments):
        return [nodes.bin_folder() / "cairn-bench", "replication", "--svg", self.svg, *SHORT, *arguments]

    def bench(self, *arguments, **environment):
        return subprocess.run(self.command("--seconds", "0.1", *arguments), capture_output=True, text=True, timeout=600,
                              check=False, env={**os.environ, **environment})

    def on_own_nodes(self, *arguments, **environment):
        return self.bench("--scratch", self.scratch, *SMALL, *arguments, **environment)

    def closed_port(self):
        """An address of our own that refuses connections."""
        bound = self.enterContext(socket.socket())
        bound.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{bound.getsockname()[1]}"

    def make_devices(self):
        """Files with something at their start, and the options that name them."""
        devices = [self.folder / f"device{number}" for number in range(3)]
        for device in devices:
            device.write_bytes(b"precious")
            os.truncate(device, 1024 * MIB)
        return devices, [word for device in devices for word in ("--device", device)]

    def starts_of(self, devices):
        starts = set()
        for device in devices:
            with open(device, "rb") as file:
                starts.add(file.read(8))
        return starts

    def texts(self):
        return [text.text for text in ElementTree.parse(self.svg).iterfind(".//{*}text")]

    def processes(self):
        """The programs whose command line names the scratch folder."""
        found = []
        for path in pathlib.Path("/proc").glob("[0-9]*/cmdline"):
            try:
                line = path.read_bytes()
            except OSError:
                continue
            if bytes(self.scratch) in line:
                found.append(os.path.basename(line.split(b"\0")[0].decode()))
        return found

    def left_behind(self):
        return self.processes() + list(self.scratch.iterdir())

    def test_one_replica_against_three(self):
        devices, named = self.make_devices()
        # Its commands go to its own nodes, not to the cluster that the user's shell is set up for.
        done = self.on_own_nodes("--op", "write,read", "--json", "--overwrite", *named,
                                 CAIRN_ENDPOINT=f"http://{self.closed_port()}", CAIRN_TOKEN="another")
        self.assertEqual(done.returncode, 0, done.stderr)
        said = json.loads(done.stdout)
        over_tcp = [curve for curve in said["curves"] if curve["transport"] == "tcp"]
        self.assertEqual([(curve["label"], curve["replicas"]) for curve in over_tcp],
                         [("TCP, 1 replica", 1), ("TCP, 3 replicas", 3)])
        for curve in over_tcp:
            self.assertEqual([(run["operation"], run["depth"], run["rdma_bytes"]) for run in curve["runs"]],
                             [("write", 1, 0), ("write", 4, 0), ("read", 1, 0), ("read", 4, 0)])
            self.assertTrue(all(run["operations"] > 0 for run in curve["runs"]), curve)
            self.assertEqual(self.texts().count(curve["label"]), 6)
        if not any(pathlib.Path("/sys/class/infiniband").glob("*")):
            self.assertEqual(said["curves"], over_tcp)
            self.assertIn("no RDMA device", said["notes"][0])
            self.assertIn(said["notes"][0], self.texts())
        self.assertIn("TCP, 3 replicas: read at depth 4", done.stderr)
        self.assertEqual(self.left_behind(), [])
        self.assertEqual(self.starts_of(devices), {bytes(8)})

    def test_a_signal_leaves_nothing_behind(self):
        for number in (signal.SIGINT, signal.SIGKILL):
            with self.subTest(number), subprocess.Popen(
                    self.command("--scratch", self.scratch, *SMALL, "--seconds", "600"), stderr=subprocess.DEVNULL,
                    preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL)) as process:
                try:
                    cluster.eventually(lambda: "etcd" in self.processes(), "a node and its etcd run")
                finally:
                    process.send_signal(number)
                self.assertEqual(process.wait(60), -number)
                if number == signal.SIGKILL:
                    cluster.eventually(lambda: not self.left_behind(), "the supervisor cleans up")
                self.assertEqual(self.left_behind(), [])
                self.assertFalse(self.svg.exists())

    def test_an_error_of_a_node_is_shown_and_leaves_nothing_behind(self):
        self.assert_fails(self.on_own_nodes("--set", "memory.arean=1GiB"), 1, "did you mean memory.arena")
        self.assert_fails(self.on_own_nodes("--set", f"cluster.etcd={self.folder}/none"), 1, "cluster init", "etcd")
        self.assertEqual(self.left_behind(), [])
        self.assertFalse(self.svg.exists())

    def test_targets_get_the_same_workload(self):
        with nodes.Node(device_size="1GiB", settings=cluster.SETTINGS) as node:
            self.assertEqual(node.cli("volume", "create", "one", "4MiB").returncode, 0)
            labels = ["<old> & \"slow\"", "größer=2"]
            targets = [word for label in labels for word in ("--target", f"{label}={node.endpoint('nvmf')}")]
            self.assert_fails(self.bench(*targets), 2, "--overwrite")
            self.assert_fails(self.bench(*targets, "--overwrite", "--target", f"gone={self.closed_port()}"), 3, "gone")
            table = self.bench(*targets, "--op", "read")
            self.assertRegex(table.stdout, r"größer=2 +read +4KiB +4 ")
            self.assertEqual(node.metric("nvmf_bytes_written_total"), 0)

            done = self.bench(*targets, "--overwrite", "--json")
            self.assertEqual(done.returncode, 0, done.stderr)
            said = json.loads(done.stdout)
            self.assertEqual([curve["label"] for curve in said["curves"]], labels)
            self.assertEqual(said["span_bytes"], 4 * MIB)
            writes = sum(run["operations"] for curve in said["curves"] for run in curve["runs"])
            self.assertEqual(node.metric("nvmf_bytes_written_total"), 2 * 4 * MIB + writes * 4096)
            self.assertLessEqual(set(labels), set(self.texts()))

    def test_devices_are_not_touched_unless_all_may_be(self):
        devices, named = self.make_devices()
        self.assert_fails(self.on_own_nodes(*named), 2, "--overwrite")
        self.assert_fails(self.on_own_nodes("--overwrite", *named[:4]), 2, "three")
        self.assert_fails(self.on_own_nodes("--overwrite", *named[:4], *named[:2]), 2, "given twice")
        self.assert_fails(self.on_own_nodes("--overwrite", *named[:5], self.folder / "none"), 2, "none")
        self.assert_fails(self.on_own_nodes("--set", f"device.path={devices[0]}"), 2, "--device")
        with open(devices[2], "rb") as held:
            fcntl.flock(held, fcntl.LOCK_EX)
            self.assert_fails(self.on_own_nodes("--overwrite", *named), 2, "in use")
        self.assertEqual(self.starts_of(devices), {b"precious"})

    def test_wrong_usage(self):
        target = self.closed_port()
        for arguments, said in ((["--target", target], "LABEL=HOST"),
                                (["--target", f"a\x01={target}"], "printable"),
                                (["--target", f"a={target}", "--target", f"a={target}"], "this label"),
                                (["--target", f"a={target}", "--address", "127.0.0.1"], "excludes"),
                                (["--address", "here"], "IP address"),
                                (["--set", "srpc.rdma=auto"], "sets this itself"),
                                (["--size", "1000"], "multiple of 512"),
                                (["--scratch", self.folder / "none"], "--scratch")):
            with self.subTest(arguments):
                self.assert_fails(self.bench(*arguments), 2, said)
        self.svg = self.folder / "none" / "plot.svg"
        self.assert_fails(self.bench(), 2, "--svg")


if __name__ == "__main__":
    srpc.main()
