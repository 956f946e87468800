#!/usr/bin/env python3
"""Volumes, snapshots, targets and disk images by the command line, on a live node with two reactors."""

import filecmp
import json
import os
import pathlib
import signal
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import node as nodes  # noqa: E402
from cairntest import iscsi, payload, pools, suite  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402
from cairntest.volume_suite import VolumeTest  # noqa: E402

MIB, GIB = 1 << 20, 1 << 30


class Volumes(VolumeTest):
    def test_a_disk_in_one_command(self):
        text = self.cairn("volume", "create", "vm1", "10GiB")
        self.assertIn("10.0 GiB", text)
        for service, command in (("nvmf", "nvme connect"), ("iscsi", "iscsiadm -m node")):
            self.assertEqual(command in text, service in self.node.ready["endpoints"], text)
        volume = self.json("volume", "show", "vm1")
        self.assertEqual((volume["bytes"], volume["block_bytes"], volume["mapped_bytes"]), (10 * GIB, 512, 0))
        target, = volume["targets"]
        name = f"2026-12.io.cairn:{self.json('target', 'show', 'default')['id'][:12]}:default"
        target.pop("preferred_gateway", None)  # only in a cluster
        self.assertEqual(target, {"name": "default", "number": 1, "namespace": 1, "lun": 0, "nqn": f"nqn.{name}", "iqn": f"iqn.{name}"})
        self.assertIn("default (1)", self.cairn("volume", "list"))
        self.assertIn("target attach", self.cairn("volume", "create", "vm2", "1GiB", "--no-target"))

    def test_snapshots_clones_and_the_way_back(self):
        self.cairn("volume", "create", "data", "1GiB", "--block", "4096")
        self.cairn("volume", "create", "log", "1GiB")
        both = self.json("snapshot", "create", "data,log@monday")["snapshots"]
        self.assertEqual([s["volume"] for s in both], ["data", "log"])
        self.assertEqual(len({s["created_unix_ns"] for s in both}), 1)
        self.cairn("volume", "resize", "data", "2GiB")
        clone = self.json("volume", "create", "test", "--from", "data@monday", "--target", "tests")
        self.assertEqual((clone["bytes"], clone["block_bytes"], clone["source"]), (GIB, 4096, "data@monday"))
        self.assertIn("unmount", self.cairn("snapshot", "rollback", "data@monday"))
        self.assertEqual(self.json("volume", "show", "data")["bytes"], GIB)
        self.assertNotIn("data@monday", self.cairn("snapshot", "list", "log"))
        self.cairn("snapshot", "remove", "data@monday")
        self.assertEqual([s["volume"] for s in self.json("snapshot", "list")["snapshots"]], ["log"])
        self.cairn("volume", "remove", "data")
        self.assertEqual(self.json("volume", "show", "test")["source"], "data@monday", "a clone outlives what it was made of")

    def test_snapshots_of_several_volumes_go_as_they_came(self):
        def sizes():
            return [volume["bytes"] for volume in self.json("volume", "list")["volumes"]]

        for name in "abc":
            self.cairn("volume", "create", name, "1GiB")
        self.cairn("snapshot", "create", "a,b@2")
        for name in "abc":
            self.cairn("volume", "resize", name, "2GiB")
        for command in ("rollback", "remove"):
            self.assertIn("'c' has no snapshot '2'", self.cairn("snapshot", command, "a,c@2", code=4))
        self.assertEqual(sizes(), [2 * GIB] * 3)
        self.assertEqual([volume["name"] for volume in self.json("snapshot", "rollback", "a,b@2")], ["a", "b"])
        self.assertEqual(sizes(), [GIB, GIB, 2 * GIB])
        self.assertEqual(self.cairn("snapshot", "remove", "a,b@2"), "removed snapshot a@2\nremoved snapshot b@2\n")
        self.assertEqual(self.json("snapshot", "list")["snapshots"], [])

    def test_a_target_that_is_made_on_the_way_is_told_of(self):
        self.assertIn("Target typo was created, and is open to root", self.cairn("volume", "create", "a", "1GiB", "--target", "typo"))
        self.assertNotIn("was created", self.cairn("volume", "create", "b", "1GiB", "--target", "typo"))

    def test_sizes_change(self):
        self.cairn("volume", "create", "vm", "1GiB")
        self.cairn("volume", "resize", "vm", "1PiB")
        self.assertIn("--shrink", self.cairn("volume", "resize", "vm", "1GiB", code=5))
        self.cairn("volume", "resize", "vm", "512MiB", "--shrink")
        self.assertEqual(self.json("volume", "show", "vm")["bytes"], GIB // 2)

    def test_targets_and_their_hosts(self):
        self.cairn("volume", "create", "vm", "1GiB")
        self.cairn("target", "create", "db")
        self.cairn("target", "attach", "db", "vm", "--number", "5")
        self.cairn("target", "admit", "db", "iqn.1993-08.org.debian:01:a", "--secret", "open-sesame!")
        text = self.cairn("--json", "target", "list")
        self.assertNotIn("sesame", text)
        db = next(t for t in json.loads(text)["targets"] if t["name"] == "db")
        self.assertEqual([(v["name"], v["lun"]) for v in db["volumes"]], [("vm", 4)])
        self.assertEqual(db["hosts"], [{"name": "iqn.1993-08.org.debian:01:a", "has_secret": True, "has_target_secret": False,
                                        "has_tls_key": False}])
        self.assertIn("listen.iscsi", self.cairn("target", "admit", "db", "iqn.1993-08.org.debian:01:a"))
        self.assertTrue(self.json("target", "expel", "db", "iqn.1993-08.org.debian:01:a")["closed"])
        self.cairn("target", "detach", "db", "vm")
        self.cairn("target", "remove", "db")
        self.assertEqual([t["name"] for t in self.json("volume", "show", "vm")["targets"]], ["default"])

    def test_what_volumes_do_and_may(self):
        self.cairn("volume", "create", "vm", "64MiB")
        self.assertIn("no volume has had I/O", self.cairn("volume", "stats", "--interval", "0.1"))
        raw = self.tmp / "disk.raw"
        raw.write_bytes(payload.make(1, 8 * MIB))
        self.cairn("volume", "import", "vm", str(raw), "--overwrite")
        written = self.json("volume", "show", "vm")["activity"]["write"]
        self.assertGreaterEqual(written["bytes"], 8 * MIB)
        self.assertEqual(self.node.metric("volume_bytes_total", volume="vm", operation="write"), written["bytes"])
        self.assertEqual([v["name"] for v in self.json("volume", "stats", "--interval", "0.1")["volumes"]], ["vm"])
        self.assertIn("vm", self.cairn("volume", "stats", "vm", "--interval", "0.1"))

        self.assertIn("4.00 MiB/s", self.cairn("volume", "limit", "vm", "--bandwidth", "4MiB"))
        self.cairn("volume", "import", "vm", str(raw), "--overwrite")
        self.assertGreater(self.json("volume", "show", "vm")["activity"]["limit_waited_us"], 0)
        self.assertIn("no limits", self.cairn("volume", "limit", "vm", "--none"))

    def test_errors_say_what_to_do(self):
        self.cairn("volume", "create", "vm", "1GiB")
        self.cairn("snapshot", "create", "vm@s")
        for code, what, arguments in (
                (2, "size is missing", ("volume", "create", "x")),
                (2, "is not a size", ("volume", "create", "x", "10GiBs")),
                (1, "must be 512 or 4096", ("volume", "create", "x", "1GiB", "--block", "1k")),
                (1, "can't be 0", ("volume", "resize", "vm", "0")),
                (1, "size is 1 PiB", ("volume", "create", "x", "2PiB")),
                (2, "named twice", ("snapshot", "create", "vm,vm@t")),
                (2, "named twice", ("snapshot", "remove", "vm,vm@s")),
                (2, "empty volume name", ("snapshot", "rollback", "@s")),
                (1, "not a valid volume name", ("volume", "create", "a b", "1GiB")),
                (5, "already", ("volume", "create", "vm", "1GiB")),
                (4, "no snapshot", ("volume", "create", "x", "--from", "vm@t")),
                (4, "no volume 'x'", ("volume", "show", "x")),
                (5, "--snapshots", ("volume", "remove", "vm")),
                (2, "vm@monday", ("snapshot", "create", "vm")),
                (4, "no volume 'x'", ("snapshot", "create", "vm,x@t")),
                (4, "no volume 'x'", ("snapshot", "list", "x")),
                (4, "no target 'x'", ("target", "attach", "x", "vm")),
                (2, "no limit given", ("volume", "limit", "vm")),
                (1, "from 10 to", ("volume", "limit", "vm", "--iops", "1")),
                (1, "hostnqn", ("target", "admit", "default", "me")),
                (1, "No such file", ("volume", "import", "x", "/nowhere.qcow2"))):
            with self.subTest(arguments=arguments):
                self.assertIn(what, self.cairn(*arguments, code=code))
        self.assertEqual([s["name"] for s in self.json("snapshot", "list")["snapshots"]], ["s"], "all of them or none")

    def test_images_come_and_go(self):
        """With holes, which must not show what the volume had there before."""
        images = {}
        for name, begin in (("first", 3 * MIB), ("second", 9 * MIB)):
            raw = self.tmp / f"{name}.raw"
            with open(raw, "wb") as file:
                file.truncate(32 * MIB)
                file.seek(begin)
                file.write(payload.make(begin, 11 * MIB + 512))
            images[name] = raw
            suite.run(["qemu-img", "convert", "-O", "qcow2", raw, self.tmp / f"{name}.qcow2"])

        def holds(name, image):
            self.cairn("volume", "export", name, str(self.tmp / "out.raw"), "--overwrite")
            return filecmp.cmp(self.tmp / "out.raw", images[image], shallow=False)

        self.cairn("volume", "import", "vm", str(self.tmp / "first.qcow2"))
        self.assertEqual(self.json("volume", "show", "vm")["bytes"], 32 * MIB)
        self.assertTrue(holds("vm", "first"))
        self.cairn("snapshot", "create", "vm@first")
        self.cairn("volume", "import", "vm", str(self.tmp / "second.qcow2"), "--overwrite")
        self.assertTrue(holds("vm", "second"))
        self.cairn("volume", "export", "vm", str(self.tmp / "out.qcow2"))
        suite.run(["qemu-img", "compare", "-f", "qcow2", "-F", "raw", self.tmp / "out.qcow2", images["second"]])
        info = json.loads(suite.run(["qemu-img", "info", "--output=json", self.tmp / "out.qcow2"]).stdout)
        self.assertEqual(info["virtual-size"], 32 * MIB)
        self.cairn("volume", "create", "clone", "--from", "vm@first")
        self.assertTrue(holds("clone", "first"))
        self.cairn("snapshot", "rollback", "vm@first")
        self.assertTrue(holds("vm", "first"))
        self.cairn("target", "admit", "default", "iqn.1993-08.org.debian:01:a")
        self.cairn("volume", "import", "vm", str(images["second"]), "--overwrite")
        self.assertTrue(holds("vm", "second"))
        self.assertTrue(holds("vm@first", "first"))
        self.assertEqual([target["name"] for target in self.json("target", "list")["targets"]], ["default"])
        self.assertCountEqual([volume["name"] for volume in self.json("volume", "list")["volumes"]], ["vm", "clone"])

    def test_a_clone_is_not_attached_where_its_source_is_not(self):
        self.cairn("volume", "create", "public", "1MiB")
        self.cairn("volume", "create", "private", "1MiB", "--target", "db")
        self.cairn("snapshot", "create", "private@s")
        for name, source, targets in (("a", "public", ["default"]), ("b", "private", []), ("c", "private@s", [])):
            clone = self.json("volume", "create", name, "--from", source)
            self.assertEqual([target["name"] for target in clone["targets"]], targets)

    def image(self, name, content):
        (self.tmp / name).write_bytes(content)
        return str(self.tmp / name)

    def test_images_overwrite_only_when_told(self):
        old, new = payload.make(1, 2 * MIB), payload.make(2, MIB)
        small, out = self.image("small.raw", new), self.image("kept.raw", b"precious")
        self.assertIn("into volume vm", self.cairn("volume", "import", "vm", self.image("large.raw", old)))
        self.assertIn("--overwrite", self.cairn("volume", "import", "vm", small, code=5))
        self.assertIn("--overwrite", self.cairn("volume", "export", "vm", out, code=5))
        self.assertEqual(pathlib.Path(out).read_bytes(), b"precious")
        self.cairn("volume", "export", "vm", out, "--overwrite")
        self.assertTrue(pathlib.Path(out).read_bytes() == old)
        self.assertIn("the remaining 1.00 MiB are unchanged", self.cairn("volume", "import", "vm", small, "--overwrite"))
        self.cairn("volume", "export", "vm", out, "--overwrite")
        self.assertTrue(pathlib.Path(out).read_bytes() == new + old[MIB:])

    def test_an_import_sets_the_width_of_a_new_volume_only(self):
        data, out = payload.make(1, 5 * MIB), self.tmp / "out.raw"
        raw = self.image("in.raw", data)
        self.assertIn("from 1 to 256", self.cairn("volume", "import", "vm", raw, "--width", "0", code=1))
        self.cairn("volume", "import", "vm", raw, "--width", "1")
        self.assertIn("volume widen", self.cairn("volume", "import", "vm", raw, "--overwrite", "--width", "2", code=5))
        self.assertEqual(self.json("volume", "show", "vm")["width"], 1)
        self.cairn("volume", "export", "vm", str(out))
        self.assertTrue(out.read_bytes() == data)

    def test_a_failed_import_leaves_no_volume(self):
        raw = self.image("whole.raw", payload.make(1, MIB))
        suite.run(["qemu-img", "convert", "-O", "qcow2", raw, self.tmp / "whole.qcow2"])
        cut = self.image("cut.qcow2", (self.tmp / "whole.qcow2").read_bytes()[:300000])
        self.assertIn("corrupt", self.cairn("volume", "import", "vm", cut, code=1))
        self.assertEqual(self.json("volume", "list")["volumes"], [])

    def test_a_failed_export_leaves_no_file(self):
        """qemu-img makes the file before it finds that the format can't hold so much."""
        self.cairn("volume", "create", "vm", "3TiB")
        self.assertIn("too large", self.cairn("volume", "export", "vm", str(self.tmp / "huge.vhd"), "--format", "vpc", code=1))
        self.assertFalse((self.tmp / "huge.vhd").exists())

    def test_an_export_spares_the_old_image_if_it_fails_and_a_device_in_use(self):
        self.cairn("volume", "create", "vm", "3TiB")
        old = self.tmp / "old.vhd"
        old.write_text("backup")
        self.assertIn("too large", self.cairn("volume", "export", "vm", str(old), "--format", "vpc", "--overwrite", code=1))
        self.assertEqual(old.read_text(), "backup")
        self.assertEqual(list(self.tmp.glob("cairn-export-*")), [])
        device = self.json("device", "list")["devices"][0]["path"]
        self.assertIn("in use", self.cairn("volume", "export", "vm", device, "--overwrite", code=1))

    def held_copy(self, *arguments, before=False):
        """A command whose qemu-img has copied, or is about to, and goes on when the command's standard input is closed."""
        program, copied = self.tmp / "held/qemu-img", self.tmp / "held/copied"
        program.parent.mkdir(exist_ok=True)
        copied.unlink(missing_ok=True)
        run, hold = f'{suite.need("qemu-img")} "$@" || exit', f"cat /proc/$PPID/fd/0 > {copied}"
        steps = (f'[ "$1" != convert ] || {hold}', run) if before else (run, f'[ "$1" != convert ] || exec {hold}')
        program.write_text("#!/bin/sh\n" + "\n".join(steps) + "\n")
        program.chmod(0o755)
        env = dict(os.environ, PATH=f"{program.parent}:{os.environ['PATH']}", CAIRN_ENDPOINT=self.node.endpoint("admin"),
                   CAIRN_TOKEN=self.node.ready["admin_token"])
        command = self.enterContext(subprocess.Popen([nodes.bin_folder() / "cairn", "volume", *arguments], env=env,
                                                     stdin=subprocess.PIPE, stderr=subprocess.DEVNULL))
        eventually(copied.exists, "qemu-img has copied")
        return command

    def test_an_interrupted_export_leaves_nothing(self):
        self.cairn("volume", "create", "vm", "1MiB")
        out = self.tmp / "interrupted.raw"
        for number, folders in ((signal.SIGKILL, 1), (signal.SIGTERM, 0)):
            command = self.held_copy("export", "vm", out)
            command.send_signal(number)
            self.assertEqual(command.wait(60), -number)
            self.assertFalse(out.exists())
            self.assertEqual(len(list(self.tmp.glob("cairn-export-*"))), folders)

    def test_an_export_has_the_instant_of_its_start(self):
        target, = self.json("volume", "create", "vm", "1MiB")["targets"]
        with iscsi.Initiator(self.node.endpoint("iscsi"), target["iqn"], target["lun"]) as disk:
            disk.write(0, b"a" * 4096)
            command = self.held_copy("export", "vm", self.tmp / "instant.raw", before=True)
            disk.write(0, b"b" * 4096)
            command.communicate(timeout=60)
        self.assertEqual((command.returncode, (self.tmp / "instant.raw").read_bytes()[:4096]), (0, b"a" * 4096))
        self.assertEqual((self.tmp / "instant.raw").stat().st_mode & 0o777, 0o600)

    def test_a_copy_removes_what_a_killed_one_has_left(self):
        self.cairn("volume", "create", "vm", "1MiB")
        command = self.held_copy("export", "vm", self.tmp / "killed.raw")
        command.kill()
        command.communicate(timeout=60)
        left, = (target["name"] for target in self.json("target", "list")["targets"] if target["name"] != "default")
        for age, volumes in (([], [left, "vm"]), (["image-copy=0"], ["vm"])):
            if age:
                self.cairn("target", "label", left, *age)
            self.cairn("volume", "export", "vm", self.tmp / "killed.raw", "--overwrite")
            self.assertCountEqual([volume["name"] for volume in self.json("volume", "list")["volumes"]], volumes)

    def test_an_export_spares_a_file_that_has_appeared_meanwhile(self):
        self.cairn("volume", "create", "vm", "1MiB")
        command = self.held_copy("export", "vm", self.tmp / "appeared.raw")
        self.image("appeared.raw", b"precious")
        command.communicate(timeout=60)
        self.assertEqual((command.returncode, (self.tmp / "appeared.raw").read_bytes()), (1, b"precious"))

    def test_an_interrupted_import_removes_only_its_own_volume(self):
        for left in ([], ["renamed", "vm"]):
            command = self.held_copy("import", "vm", self.image("source.raw", bytes(MIB)))
            if left:
                self.cairn("volume", "rename", "vm", "renamed")
                self.cairn("volume", "create", "vm", "1MiB")
            command.terminate()
            self.assertEqual(command.wait(60), -signal.SIGTERM)
            self.assertCountEqual([volume["name"] for volume in self.json("volume", "list")["volumes"]], left)

    def test_holes_are_told_in_long_extents(self):
        """An export asks once for each."""
        target, = self.json("volume", "create", "vm", "1TiB")["targets"]
        with iscsi.Initiator(self.node.endpoint("iscsi"), target["iqn"], target["lun"]) as disk:
            disk.write(GIB, b"x" * 4096)
            self.assertEqual(disk.first_extent(0), (GIB, False))
            self.assertTrue(disk.first_extent(GIB)[1])
            self.assertEqual(disk.first_extent(2 * GIB), (4 * GIB, False))
            self.assertEqual(disk.first_extent(1023 * GIB), (GIB, False))

    def test_copying_images_needs_a_program(self):
        env = dict(os.environ, PATH="/nowhere", CAIRN_ENDPOINT=self.node.endpoint("admin"), CAIRN_TOKEN=self.node.ready["admin_token"])
        done = subprocess.run([nodes.bin_folder() / "cairn", "volume", "import", "x", "disk.qcow2"], capture_output=True, text=True,
                              env=env, check=False)
        self.assertEqual(done.returncode, 1)
        self.assertIn("qemu-utils and qemu-block-extra", done.stderr)


def without_placement(value):
    """A cluster splits groups and moves leaders at any time."""
    if isinstance(value, list):
        return [without_placement(item) for item in value]
    if isinstance(value, dict):
        return {key: without_placement(item) for key, item in value.items()
                if key not in ("groups", "preferred_node", "preferred_gateway")}
    return value


class Restart(VolumeTest):
    def test_a_restart_keeps_everything(self):
        self.cairn("volume", "create", "vm", "1GiB")
        self.cairn("snapshot", "create", "vm@one")
        self.cairn("volume", "create", "clone", "--from", "vm@one", "--target", "other")
        self.cairn("volume", "rename", "vm", "renamed")
        self.cairn("target", "admit", "other", "nqn.2014-08.org.nvmexpress:uuid:1", "--new-secret")

        def everything():
            return [without_placement(self.json(kind, "list")) for kind in ("volume", "snapshot", "target")]

        before = everything()
        self.node.restart()
        self.assertEqual(everything(), before)
        self.node.kill()
        self.node.start()
        self.assertEqual(everything(), before)


class ThinVolumes(VolumeTest):
    def test_memory_does_not_follow_the_size_of_clones(self):
        self.cairn("volume", "create", "v", "256TiB")
        self.cairn("snapshot", "create", "v@s")
        before = self.node.rss()
        for number in range(4):
            with pools.disk_of(self.node, self.json("volume", "create", f"c{number}", "--from", "v@s")) as disk:
                self.assertEqual(disk.read((256 << 40) - 512, 512), bytes(512))
        self.assertLess(self.node.rss() - before, 64 << 20)


if __name__ == "__main__":
    suite.main()
