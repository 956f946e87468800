#!/usr/bin/env python3
"""cairn-bench nfs against a node, and against a server that is none."""

import json
import pathlib
import signal
import struct
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import cluster, files, srpc  # noqa: E402
from cairntest import node as nodes  # noqa: E402

OPERATIONS = ["write", "read", "create", "lookup", "stat", "readdir", "readdirplus", "unlink"]


class OfANode(files.FileTest):
    def arguments(self, *more):
        return ["nfs", self.node.endpoint("nfs"), "--export", "/" + self.name, "--sleep", "--span", "2MiB", *more]

    def bench(self, *more):
        return srpc.run("cairn-bench", *self.arguments("--seconds", "0.05", *more))

    def runs(self, *more):
        done = self.bench("--json", *more)
        self.assertEqual(done.returncode, 0, done.stderr)
        return json.loads(done.stdout)["runs"]

    def listed(self, *path):
        return self.nfs.names(self.nfs.lookup(self.root, *path))

    def assert_refused(self, done, code, text):
        self.assertEqual(done.returncode, code, done.stderr)
        self.assertIn(text, done.stderr)
        self.assertEqual(self.listed(), [])

    def test_it_reports_the_calls_that_the_server_counts_and_leaves_nothing(self):
        def counted():
            return {name: self.node.metric("nfs_calls_total", procedure=name) for name in ("read", "readdirplus")}
        before = counted()
        runs = self.runs("--op", ",".join(OPERATIONS), "--depth", "1,8", "--files", "300", "--size", "1MiB")
        self.assertEqual([(run["operation"], run["depth"]) for run in runs],
                         [(operation, depth) for operation in OPERATIONS for depth in (1, 8)])
        for name, count in counted().items():
            self.assertEqual(count - before[name], sum(run["operations"] for run in runs if run["operation"] == name))
        for run in runs:
            self.assertTrue(0 < run["p50_us"] <= run["p99_us"] <= run["max_us"], run)
        self.assertGreater(runs[2 * OPERATIONS.index("readdir")]["entries"], 100)
        self.assertEqual(self.listed(), [])

    def test_the_table_has_a_row_for_each_run(self):
        done = self.bench("--op", "write,readdir", "--size", "1001", "--sequential", "--files", "10", "--depth", "2")
        self.assertEqual([line.split()[:3] for line in done.stdout.splitlines()[1:]],
                         [["write", "1001B", "2"], ["readdir", "-", "2"]], done.stderr)

    def test_a_kept_directory_is_used_again(self):
        for operation, left in (("create", 70), ("create", 140), ("stat", 140), ("unlink", 70)):
            self.assertEqual(self.runs("--keep", "k", "--op", operation, "--files", "70", "--depth", "8")[0]["files"],
                             left)
            self.assertEqual(len(self.listed("k", "files")), left)

    def test_it_cleans_up_after_a_failure(self):
        self.fs("quota", self.name, "--files", "50")
        self.assert_refused(self.bench("--op", "create", "--depth", "32"), 1, "create failed with NFS3ERR_DQUOT")

    def test_it_cleans_up_when_it_is_interrupted(self):
        command = [nodes.bin_folder() / "cairn-bench", *self.arguments("--op", "create", "--files", "100M")]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
            self.addCleanup(process.kill)
            try:
                cluster.eventually(lambda: self.usage()["files"] > 20, "it creates files")
            finally:
                process.terminate()
        self.assertEqual(process.returncode, -signal.SIGTERM)
        self.assertEqual(self.listed(), [])

    def test_errors_name_their_cause(self):
        self.assert_refused(self.bench("--size", "2MiB"), 1, "at most 1MiB per read")
        self.assert_refused(self.bench("--op", "rename"), 2, "must be one of read, write")
        self.assert_refused(self.bench("--keep", "a/b"), 2, "--keep")
        self.assert_refused(srpc.run("cairn-bench", "nfs", self.node.endpoint("nfs"), "--export", "/none"), 3,
                            "mounting /none failed")
        self.fs("allow", self.name, "127.0.0.0/8", "--read-only")
        self.assert_refused(self.bench(), 1, "the export is read-only")


class OfNoServer(srpc.ProgramTest):
    program = "cairn-bench"

    def test_what_makes_no_sense_is_refused(self):
        def fragments(*words):
            marks = [4] * (len(words) - 1) + [0x80000004]
            return b"".join(struct.pack(">II", mark, word) for mark, word in zip(marks, words))
        for answer, expected in ((srpc.HTTP_ANSWER, "not ONC RPC"), (bytes(64), "not ONC RPC"), (b"\x80\0", "closed"),
                                 (fragments(0, 1, 0, 0, 0, 1), "--mount-port"), (fragments(0, 1, 1, 1, 5), "AUTH_SYS"),
                                 (fragments(0, 1, 0, 0, 0, 0, 0, 65), "malformed")):
            with self.subTest(expected):
                server = srpc.OtherServer(answer)
                self.addCleanup(server.close)
                self.assert_fails(self.run_program("nfs", server.address, "--export", "/x"), 3, expected)


if __name__ == "__main__":
    srpc.main()
