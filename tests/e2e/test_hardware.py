#!/usr/bin/env python3
"""Loop devices that a fake sysfs and a fake smartctl describe as real disks."""

import json
import os
import pathlib
import signal
import subprocess
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import browser, coded, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.admin_api import AdminApi  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402

SMARTCTL = """#!/bin/sh
echo "$@" >>"${0%/*}/calls"
for disk; do :; done
exec cat "${0%/*}/${disk##*/}.json"
"""
SSD = {"queue/rotational": "0"}
HARD_DISK = {"queue/rotational": "1", "device/vendor": "ATA     ", "device/vpd_pgb1": "\0\xb1\0\x3c\x1c\x20"}


class Machine(coded.Disks):
    def __init__(self, kinds, settings=None):
        super().__init__(len(kinds), 256, settings, loop=True)
        self.smartctl = self.folder / "smartctl"
        self.smartctl.write_text(SMARTCTL)
        self.smartctl.chmod(0o755)
        self.settings.update({"device.smartctl": self.smartctl, "device.smart_reports": self.folder / "reports"})
        (self.folder / "numbers").mkdir()
        for disk, kind in zip(self.disks, kinds):
            self.describe(disk, kind)

    def describe(self, disk, kind):
        folder = self.folder / "block" / f"fake{list(self.files).index(disk)}"
        for name, text in {"diskseq": "9", "device/model": "Example", "queue/zoned": "none", **kind}.items():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text(text + "\n", encoding="latin-1")
        number = os.stat(disk).st_rdev
        (self.folder / "numbers" / f"{os.major(number)}:{os.minor(number)}").symlink_to(folder)
        self.report(folder.name, passed=True)
        return disk

    def report(self, name, passed):
        (self.folder / f"{name}.json").write_text(json.dumps({
            "smartctl": {"exit_status": 0 if passed else 8}, "device": {"protocol": "NVMe"},
            "model_name": "Example 30TB", "serial_number": f"SN-{name}", "temperature": {"current": 41},
            "smart_status": {"passed": passed}, "nvme_smart_health_information_log": {"percentage_used": 7}}))

    def with_sysfs(self, *command):
        mounts = 'mount --bind "$0/numbers" /sys/dev/block && mount --bind "$0/block" /sys/block && exec "$@"'
        return ["unshare", "--mount", "sh", "-c", mounts, self.folder, *command]

    def arguments(self):
        return self.with_sysfs(*super().arguments())

    def devices(self):
        return AdminApi(self).ok("GET", "/v1/devices")["devices"]

    def await_smart(self, *states):
        eventually(lambda: tuple(one.get("hardware", {}).get("smart") for one in self.devices()) == states, states, 60)

    def calls(self):
        return sorted((self.folder / "calls").read_text().splitlines())


@unittest.skipIf(os.geteuid() != 0 or nodes.external(), "needs root and a cairnd of its own")
class Hardware(unittest.TestCase):
    def machine(self, *arguments):
        node = Machine(*arguments)
        self.addCleanup(node.close)
        return node

    def test_a_failing_disk_is_shown_and_its_cure_works(self):
        node = self.machine([SSD])
        node.report("fake0", passed=False)
        problem = coded.await_problem(node.start(), "device_failing", "SN-fake0")
        self.assertRegex(node.cli("device", "list").stdout, r"ssd +Example 30TB +SN-fake0 +failing +7 % +41 °C")
        for name, value in (("smart_state", 4), ("wear_percent", 7), ("temperature_celsius", 41)):
            self.assertEqual(node.metric(f"node_device_{name}"), value)
        browser.run("hardware", [node])
        spare = node.describe(node.new_disk(), SSD)
        for command in problem["cure"].removeprefix("replace it: ").replace("PATH", spare).split(", then "):
            node.answer(*command.split()[1:])
        node.await_smart("ok")
        self.assertEqual(node.metric("node_device_smart_state"), 1)
        eventually(lambda: not node.health()["problems"], "the warning ends")

    def test_only_newer_data_or_another_disk_withdraws_a_warning_after_a_restart(self):
        node = self.machine([SSD, SSD])
        for name in ("fake0", "fake1"):
            node.report(name, passed=False)
        node.start().await_smart("failing", "failing")
        node.kill()
        for name in ("fake0", "fake1"):
            (node.folder / f"{name}.json").unlink()
        (node.folder / "block/fake1/device/model").write_text("Another\n")
        node.start().await_smart("failing", "unknown")
        coded.await_problem(node, "device_failing", "SN-fake0")
        node.report("fake0", passed=True)
        node.restart().await_smart("ok", "unknown")
        self.assertEqual(list(node.data.glob("smart-*")), [])

    def test_logical_volumes_that_move_to_one_disk_are_reported(self):
        node = self.machine([SSD, SSD]).start()
        node.answer("pool", "set", "default", "--replicas", "2", "--failure-domain", "device")
        block = node.folder / "block"
        (block / "sda").mkdir()
        for name in ("fake0", "fake1"):
            (block / name / "slaves").mkdir()
            (block / name / "slaves/sda").symlink_to(block / "sda")
        eventually(lambda: "same disk, sda" in str(node.health()["problems"]), "the shared disk is reported", 60)

    def test_the_service_collects_what_the_node_would(self):
        node = self.machine([SSD, HARD_DISK]).start()
        node.await_smart("ok", "ok")
        node.stop()
        own_calls = node.calls()
        self.assertEqual({(call.split()[-1], call.split()[1]) for call in own_calls},
                         {("/dev/fake0", "--nocheck=never"), ("/dev/fake1", "--nocheck=standby,3")})
        (node.folder / "calls").unlink()
        node.report("fake1", passed=False)
        reports = node.folder / "reports"
        reports.mkdir()
        collector = subprocess.Popen(node.with_sysfs(nodes.ROOT / "packaging/collect-smart", reports),
                                     env={"PATH": f"{node.folder}:/usr/bin"}, start_new_session=True)
        self.addCleanup(collector.wait)
        self.addCleanup(os.killpg, collector.pid, signal.SIGTERM)
        eventually((reports / "fake1-9.json").exists, "the reports are written")
        os.utime(reports / "fake0-9.json", (0, 0))
        node.start().await_smart("unknown", "failing")
        self.assertEqual(node.calls(), own_calls)

    def test_a_report_from_the_future_is_ignored_and_renewed(self):
        node = self.machine([SSD])
        report = node.folder / "reports/fake0-9.json"
        report.parent.mkdir()
        report.write_text(json.dumps({"smart_status": {"passed": True}}))
        tomorrow = time.time() + 86400
        os.utime(report, (tomorrow, tomorrow))
        node.start().await_smart("unknown")
        collector = subprocess.Popen(node.with_sysfs(nodes.ROOT / "packaging/collect-smart", report.parent),
                                     env={"PATH": f"{node.folder}:/usr/bin"}, start_new_session=True)
        self.addCleanup(collector.wait)
        self.addCleanup(os.killpg, collector.pid, signal.SIGTERM)
        eventually(lambda: report.stat().st_mtime <= time.time(), "the report is renewed")

    def test_a_hanging_smartctl_holds_up_neither_requests_nor_the_stop(self):
        node = self.machine([SSD])
        (node.folder / "fake0.json").unlink()
        os.mkfifo(node.folder / "fake0.json")
        eventually((node.start().folder / "calls").exists, "smartctl runs")
        node.s3().create_bucket("data")
        self.assertEqual(len(node.devices()), 1)
        self.assertEqual(node.stop(), 0)

    def test_smartctl_accepts_the_options(self):
        node = self.machine([SSD])
        node.smartctl.write_text('#!/bin/sh\nexec /usr/sbin/smartctl "$@"\n')
        node.start().await_smart("unknown")
        self.assertIn("no SMART data: /dev/fake0: Unable to detect device type", node.cli("device", "list").stdout)

    def test_zones_are_refused_and_large_write_units_noticed(self):
        node = self.machine([SSD, {**HARD_DISK, "queue/zoned": "host-managed"},
                             {**SSD, "queue/minimum_io_size": "16384"}], {"reactors": 1})
        self.assertRaisesRegex(nodes.NodeError, "is a zoned disk", node.start)
        self.assertEqual([os.stat(file).st_blocks for file in node.files.values()], [0, 0, 0])
        node.settings["device.path"] = node.disks[0]
        self.assertIn("is a zoned disk (host-managed)", node.start().cli("device", "add", node.disks[1]).stderr)
        self.assertIn("write unit is 16KiB", node.answer("device", "add", node.disks[2])["warning"])

    def test_indexes_go_to_the_ssds_also_after_a_replacement(self):
        node = self.machine([HARD_DISK] * 3 + [SSD] * 3, {"device.protection": "auto"}).start()
        self.assertIn("indexes and small objects are on the SSDs", node.log_path.read_text())
        node.s3().create_bucket("data")
        objects = coded.Objects("data").add(node.s3(), "small", 2, 100_000).add(node.s3(), "large", 2)
        node.answer("device", "add", node.describe(node.new_disk(), SSD))
        node.answer("device", "drain", node.disks[-1])
        coded.settle(node)
        for name, media in (("objects", "hdd"), ("objects.index", "ssd")):
            pool = node.answer("pool", "show", name)
            self.assertEqual([one["class"] for one in pool["devices"]], [media] * 3)
            self.assertGreater(pool["stored_bytes"], 0)
            coded.await_tolerance(node, name, 1)
        objects.check(node.s3())

    def test_uploads_spare_the_ssds_while_a_hard_disk_is_missing(self):
        node = self.machine([HARD_DISK] * 3 + [SSD] * 3, {"device.protection": "auto"}).start()

        def stored(pool):
            return node.answer("pool", "show", pool)["stored_bytes"]

        node.s3().create_bucket("data")
        coded.settle(node)
        node.stop()
        node.destroy(node.disks[1])
        objects = coded.Objects("data").add(node.start().s3(), "large", 2)
        eventually(lambda: stored("default") >= 2 * coded.MIB, "the hard disks have the objects")
        self.assertLess(stored("objects.index"), coded.MIB)
        node.answer("device", "add", node.describe(node.new_disk(), HARD_DISK))
        node.answer("device", "remove", node.disks[1])
        eventually(lambda: node.metric("object_converted_total") == 2, "the objects are converted", 60)
        objects.check(node.s3())


if __name__ == "__main__":
    suite.main()
