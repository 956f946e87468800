#!/usr/bin/env python3
"""The whole suite of libiscsi (iscsi-test-cu) against a volume of cairnd, with 512 and 4,096-byte blocks, and over two paths.
What isn't expected to pass, or is skipped, stands here with its reason; src/gateway/iscsi/README.md has more words for it."""

import concurrent.futures
import os
import pathlib
import re
import socket
import subprocess
import sys
import tempfile
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import node as nodes, suite  # noqa: E402

BIN = nodes.bin_folder()
TARGET = "iqn.2026-12.io.cairn:test"
VOLUME_BYTES = 128 << 20

# By the size of blocks: passed, skipped wholly or in part, failed.
COUNTS = {512: (195, 34, 1), 4096: (184, 39, 7)}
FAILURES = {
    # It asks for block n + 1 and wants the answer to begin at the next physical block: wrong unless they are the same.
    512: {"GetLBAStatus.UnmapSingle"},
    4096: {
        # It writes 2,048 blocks at once whatever the block limits say: 8 MiB.
        "ExtendedCopy.Simple",
        # They write 512 bytes as one block.
        *(f"ProutReserve.Access{kind}" for kind in ("EA", "WE", "EARO", "WERO", "EAAR", "WEAR")),
    },
}
# What the suite says when it skips a test, and why it may.
SKIPS = {
    "(Logical unit|LUN) is not removable": "a volume isn't",
    "Media is not removable": "a volume isn't",
    "Logical unit is not write-protected": "the read-only volume has a run of its own",
    "--allow-sanitize flag is not set": "SANITIZE isn't implemented",
    "WRITEATOMIC16 is not implemented": "atomic writes of any length: not promised",
    "Task Management function ?for ColdReset": "it would close the connections of all hosts",
    "LBPPB < 2": "with large blocks a physical block is a logical one",
    "WRITESAME1[06] does not support 0-blocks": "WSNZ",
}


class Target:
    """Without a node: its volumes are in memory, and one is read-only."""

    def __init__(self, *options):
        self.log = tempfile.TemporaryFile("w+")
        self.process = subprocess.Popen([BIN / "tests/iscsi_target", *options], stdout=subprocess.PIPE, stderr=self.log,
                                        text=True)
        line = self.process.stdout.readline()
        if "listening on" not in line:
            raise AssertionError(f"no target: {line}")
        self.address = line.split()[-1]

    def url(self, lun=0, login=""):
        return f"iscsi://{login}{self.address}/{TARGET}/{lun}"

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.terminate()
        code = self.process.wait(60)
        self.process.stdout.close()
        self.log.seek(0)
        said = self.log.read()
        self.log.close()
        if code != 0:
            raise AssertionError(f"the target ended with {code}\n{said[-4000:]}")


def run(*command):
    done = subprocess.run([str(word) for word in command], text=True, capture_output=True, check=False, timeout=900)
    return done.returncode, done.stdout + done.stderr


class Outcome:
    """Of a run of the suite. It counts what it skips as passed, and tells of some skips only when it tells everything."""

    def __init__(self, tests, *urls):
        _, said = run("iscsi-test-cu", "--dataloss", "--verbose", "--Verbose-scsi", "--test", tests, *urls)
        self.passed, self.skipped, self.failed = [], [], {}
        self.reasons = set(re.findall(r"\[SKIPPED\] (.*)", said))
        for family, text in re.findall(r"^Suite: (\S+)(.*?)(?=^Suite: |\Z)", said, re.M | re.S):
            for name, log, verdict in re.findall(r"  Test: (\S+) \.\.\.(|.*?\n)(passed|FAILED)", text, re.S):
                if verdict == "FAILED":
                    self.failed[f"{family}.{name}"] = log[-1000:]
                else:
                    (self.skipped if re.search(r"\[SKIPPED\]|SWP is not changeable", log) else self.passed).append(f"{family}.{name}")
        summary = re.search(r"tests\s+\d+\s+(\d+)\s+\d+\s+(\d+)", said)
        if summary is None or (int(summary[1]), int(summary[2])) != (sum(self.counts()), len(self.failed)):
            raise AssertionError(f"{self.counts()} is not what the summary says:\n{said[-4000:]}")

    def counts(self):
        return len(self.passed), len(self.skipped), len(self.failed)


def against_cairn(block):
    """By two paths: the node, and a gateway in a process of its own."""
    with nodes.make(settings={"reactors": 2}) as node:
        made = node.cli("volume", "create", "disk", str(VOLUME_BYTES), "--block", str(block))
        assert made.returncode == 0, made.stderr
        with node.second_path() as gateway:
            return Outcome("ALL", *(f"iscsi://{one.endpoint('iscsi')}/iqn.2026-12.io.cairn:default/0" for one in (node, gateway)))


def against_tgt():
    """A thin file, so that it has UNMAP, too."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        portal = f"127.0.0.1:{free.getsockname()[1]}"
    control = str(os.getpid() % 30000 + 1)  # keeps it apart from other tgtd

    def admin(mode, op, *words):
        return run("tgtadm", "-C", control, "--lld", "iscsi", "--mode", mode, "--op", op, "--tid", 1, *words)

    with tempfile.NamedTemporaryFile(dir=nodes.scratch_folder()) as disk:
        disk.truncate(VOLUME_BYTES)
        with subprocess.Popen(["tgtd", "-f", "-C", control, "--iscsi", f"portal={portal}"], stderr=subprocess.DEVNULL) as tgtd:
            try:
                while admin("target", "new", "-T", TARGET)[0] != 0:
                    assert tgtd.poll() is None, "tgtd has ended: it needs root"
                    time.sleep(0.1)
                for step in (("logicalunit", "new", "--lun", 1, "-b", disk.name),
                             ("logicalunit", "update", "--lun", 1, "--params", "thin_provisioning=1"), ("target", "bind", "-I", "ALL")):
                    status, said = admin(*step)
                    assert status == 0, said
                return Outcome("ALL", *[f"iscsi://{portal}/{TARGET}/1"] * 2)
            finally:
                tgtd.kill()  # it ignores SIGTERM


class LibiscsiTest(unittest.TestCase):
    maxDiff = None

    def test_the_whole_suite(self):
        # Both at once: the suite mostly waits.
        with concurrent.futures.ThreadPoolExecutor() as pool:
            outcomes = dict(zip(FAILURES, pool.map(against_cairn, FAILURES)))
        for block, outcome in outcomes.items():
            with self.subTest(block=block):
                self.assertEqual(set(outcome.failed), FAILURES[block], outcome.failed)
                self.assertEqual([said for said in outcome.reasons if not any(re.match(known, said) for known in SKIPS)], [])
                self.assertEqual(outcome.counts(), COUNTS[block], outcome.skipped)

    @unittest.skipUnless("CAIRN_AGAINST_TGT" in os.environ, "tgt is installed only for benchmarks")
    def test_more_passes_than_tgt(self):
        ours, theirs = against_cairn(512), against_tgt()
        print(f"passed, skipped, failed: Cairn {ours.counts()}, tgt {theirs.counts()}")
        print("only tgt passes:", *sorted(set(theirs.passed) - set(ours.passed)))
        self.assertGreater(len(ours.passed), len(theirs.passed))

    def test_a_read_only_volume(self):
        with Target() as target:
            outcome = Outcome("ALL.ReadOnly", target.url(2))
        self.assertEqual((outcome.counts(), outcome.reasons), ((1, 0, 0), set()), outcome.failed)

    def test_tools_see_it(self):
        with Target() as target:
            status, said = run("iscsi-ls", "--show-luns", f"iscsi://{target.address}")
            self.assertEqual(status, 0, said)
            self.assertEqual(said.count("Lun:"), 3, said)
            self.assertIn(f"Target:{TARGET} Portal:{target.address},1", said)
            status, said = run("iscsi-inq", "--evpd", "1", "--pagecode", "176", target.url())
            self.assertEqual(status, 0, said)
            self.assertIn("maximum transfer length", said.lower(), said)

    def test_chap(self):
        name, secret, other = "iqn.2007-10.com.github:sahlberg:libiscsi:iscsi-inq", "twelve letters", "of the target"
        with Target("--user", f"{name},{secret}") as target:
            self.assertEqual(run("iscsi-inq", target.url(login=f"me%{secret}@"))[0], 0)
            for wrong in ("", "me%wrong@"):
                status, said = run("iscsi-inq", target.url(login=wrong))
                self.assertNotEqual(status, 0, said)
        with Target("--user", f"{name},{secret},{other}") as target:
            mutual = f"?target_user={TARGET}&target_password={other}"
            status, said = run("iscsi-inq", target.url(login=f"me%{secret}@") + mutual)
            self.assertEqual(status, 0, said)


if __name__ == "__main__":
    suite.main()
