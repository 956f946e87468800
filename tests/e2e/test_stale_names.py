#!/usr/bin/env python3
"""A name or a number that a host knows never leads it to another volume."""

import os
import pathlib
import pty
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import iscsi, nvme, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.volume_suite import VolumeTest  # noqa: E402

SHORT = "2026-12.io.cairn:default"
BLOCK = b"x" * 512


class StaleNames(VolumeTest):
    def create(self, name, *options):
        return self.json("volume", "create", name, "8MiB", *options)["targets"][0]

    def by_iscsi(self, place, **more):
        return iscsi.Initiator(self.node.endpoint("iscsi"), place["iqn"], place["lun"], **more)

    def by_nvme(self, place):
        return nvme.Host(self.node.endpoint("nvmf"), place["nqn"], place["namespace"], 1)

    def assert_refused(self, *disks):
        for disk in disks:
            with self.assertRaises((iscsi.ScsiError, nvme.NvmeError)):
                disk.write(0, BLOCK)

    def test_a_new_volume_gets_another_number(self):
        old = self.create("old")
        self.cairn("volume", "remove", "--yes", "old")
        self.assertNotEqual(self.create("new")["lun"], old["lun"])
        with self.by_iscsi(old) as first, self.by_nvme(old) as second:
            self.assert_refused(first, second)

    def test_a_number_that_is_given_again_is_hidden_from_old_sessions(self):
        old = self.create("old")
        with self.by_iscsi(old) as first, self.by_nvme(old) as second:
            first.write(0, BLOCK)
            self.cairn("volume", "remove", "--yes", "old")
            self.cairn("volume", "create", "new", "8MiB", "--no-target")
            self.cairn("target", "attach", "default", "new", "--number", old["number"])
            self.assert_refused(first, second)
            self.assertEqual(self.cairn("volume", "show", "new").count("only after reconnecting"), 2)
            with self.by_iscsi(old, port=2) as fresh:
                self.assertEqual(fresh.read(0, 512), bytes(512))

    def test_a_long_session_sees_every_new_volume(self):
        with self.by_iscsi(self.create("first")) as disk:
            self.cairn("volume", "remove", "--yes", "first")
            for _ in range(135):
                disk.lun = self.create("v")["lun"]
                disk.write(0, BLOCK)
                self.cairn("volume", "remove", "--yes", "v")
            self.assertEqual(disk.lun, 135)

    def test_a_volume_that_is_attached_again_is_where_it_was(self):
        with self.by_iscsi(self.create("v")) as disk:
            disk.write(0, BLOCK)
            self.cairn("target", "detach", "--yes", "default", "v")
            self.create("other")
            self.cairn("target", "attach", "default", "v")
            self.assertEqual(disk.read(0, 512), BLOCK)

    def test_targets_announce_names_of_their_own_and_accept_the_short_ones(self):
        place = self.create("v")
        _, entries = nvme.discover(self.node.endpoint("nvmf"), 1)
        self.assertEqual({entry.nqn for entry in entries} - {nvme.DISCOVERY}, {place["nqn"]})
        self.assertIn(place["iqn"], suite.run(["iscsi-ls", f"iscsi://{self.node.endpoint('iscsi')}"]).stdout)
        short = place | {"iqn": f"iqn.{SHORT}", "nqn": f"nqn.{SHORT}"}
        with self.by_iscsi(short) as first, self.by_nvme(short) as second:
            first.write(0, BLOCK)
            self.assertEqual(second.read(0, 512), BLOCK)
        self.cairn("target", "remove", "--yes", "default")
        again = self.create("w")
        self.assertEqual(len({one[name] for one in (place, short, again) for name in ("iqn", "nqn")}), 6)

    def test_iscsi_names_ignore_case(self):
        place = self.create("v")
        self.cairn("target", "admit", "default", "iqn.1991-05.com.microsoft:WIN-Host1")
        with self.by_iscsi(place | {"iqn": place["iqn"].upper()}, name="iqn.1991-05.com.microsoft:win-host1") as disk:
            disk.write(0, BLOCK)
        self.assertEqual(self.json("target", "expel", "default", "iqn.1991-05.com.microsoft:win-host1")["hosts"], [])

    def test_closing_a_target_tells_where_its_volumes_stay_open(self):
        self.create("v")
        self.cairn("target", "create", "db")
        self.cairn("target", "attach", "db", "v")
        self.assertIn("v is still reachable through target default", self.cairn("target", "admit", "db", "iqn.host"))
        self.cairn("target", "detach", "--yes", "default", "v")
        self.assertNotIn("still reachable", self.cairn("target", "show", "db"))

    def on_a_terminal(self, reply, *arguments):
        """The exit code, and what it has shown."""
        ours, theirs = pty.openpty()
        self.addCleanup(os.close, ours)
        os.write(ours, reply)
        command = [nodes.bin_folder() / "cairn", "--data", self.node.data, *arguments]
        done = subprocess.run(command, stdin=theirs, stdout=theirs, stderr=theirs, timeout=60, check=False)
        os.close(theirs)
        shown = b""
        try:
            while piece := os.read(ours, 65536):
                shown += piece
        except OSError:  # nothing more
            pass
        return done.returncode, shown.decode()

    def test_connected_hosts_are_shown_and_asked_about(self):
        place = self.create("v")
        self.create("idle", "--target", "other")
        self.cairn("snapshot", "create", "v@s")
        with self.by_iscsi(place, name="iqn.host"), self.by_nvme(place):
            hosts = {session["host"] for session in self.json("volume", "show", "v")["connected"]}
            self.assertEqual(hosts, {"iqn.host", nvme.host_nqn(1)})
            self.assertIn("connected  iqn.host from 127.0.0.1", self.cairn("volume", "show", "v"))
            before = self.json("volume", "list")
            for command in ("volume remove v --snapshots", "volume resize v 4MiB --shrink", "snapshot rollback v@s",
                            "target detach default v", "target remove default"):
                code, shown = self.on_a_terminal(b"\n", *command.split())
                self.assertEqual(code, 1, shown)
                self.assertRegex(shown, r"(?s)iqn\.host.*\[y/N\].*nothing was changed")
                self.assertRegex(self.cairn(*command.split(), code=5), r"(?s)add --yes.*iqn\.host")
            self.assertEqual(self.json("volume", "list"), before)
            self.assertEqual(self.on_a_terminal(b"", "volume", "remove", "idle")[0], 0)
            self.assertEqual(self.on_a_terminal(b"", "snapshot", "rollback", "v@s", "--yes")[0], 0)
            self.assertEqual(self.on_a_terminal(b"y\n", "volume", "remove", "v", "--snapshots")[0], 0)

    def test_removing_a_bucket_asks_about_its_uploads(self):
        self.s3.ok("POST", self.bucket, "key", query=[("uploads", "")])
        for options in ([], ["--lost"]):
            _, shown = self.on_a_terminal(b"\n", "bucket", "remove", self.bucket, *options)
            self.assertRegex(shown, r"(?s)incomplete uploads.*\[y/N\].*nothing was changed")
        self.assertEqual(self.on_a_terminal(b"y\n", "bucket", "remove", self.bucket)[0], 0)

    def test_commands_ask_while_hosts_may_be_reconnecting(self):
        self.create("v")
        self.cairn("snapshot", "create", "v@s")
        self.node.stop()
        self.node.start()
        type(self).s3 = self.node.s3()
        for command in ("snapshot rollback v@s", "volume resize v 4MiB --shrink", "volume remove v --snapshots",
                        "target detach default v", "target remove default"):
            _, shown = self.on_a_terminal(b"\n", *command.split())
            self.assertRegex(shown, r"(?s)not reconnected yet.*\[y/N\].*nothing was changed")
            self.assertIn("add --yes", self.cairn(*command.split(), code=5))
        self.cairn("snapshot", "rollback", "--yes", "v@s")
        self.create("new")
        self.assertEqual(self.on_a_terminal(b"", "volume", "remove", "new")[0], 0)


if __name__ == "__main__":
    suite.main()
