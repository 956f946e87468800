#!/usr/bin/env python3
"""The Debian package, installed by apt in bare Debian 12 systems that run systemd and see neither the checkout nor a
real network. The steps are those of docs/operating/package.md."""

import contextlib
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
import debian_system  # noqa: E402
from cairntest import network, payload, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402

OLD, NEW = "1.0", "1.1"
PROGRAMS = ("cairnd", "cairn", "cairn-inspect", "cairn-bench", "cairn-csi", "srpc-doctor", "srpc-perf", "srpc-ping")
OBJECTS = {f"k{size}": payload.make(size, size) for size in (100, 5 << 20)}
CONFIG = "/etc/cairn/cairn.toml"
SMALL = "--set reactors=1 --set mode=economy --set memory.arena=96MiB"


def package(folder, version):
    return pathlib.Path(folder) / f"cairn_{version}_amd64.deb"


def prepare(folder):
    """Everything that needs the real network."""
    quick = dict(os.environ, DPKG_DEB_COMPRESSOR_TYPE="gzip", DPKG_DEB_COMPRESSOR_LEVEL="1",
                 DEBFULLNAME="Cairn test", DEBEMAIL="test@cairn.example")
    for version in (OLD, NEW):
        suite.run([nodes.ROOT / "packaging/build-deb", "--bin", nodes.bin_folder(), "--out", folder,
                   "--version", version], env=quick)
    debian_system.download(package(folder, OLD), "systemd")


class Package(unittest.TestCase):
    def setUp(self):
        self.packages = [package(os.environ["CAIRN_TEST_PACKAGES"], version) for version in (OLD, NEW)]
        self.old, self.new = (f"/srv/{file.name}" for file in self.packages)
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="package-", dir=nodes.scratch_folder()))
        self.addCleanup(shutil.rmtree, self.folder)

    @contextlib.contextmanager
    def system(self, number):
        with contextlib.closing(debian_system.System(number, self.folder, self.packages)) as system:
            try:
                system.apt("update")
                yield system
            except Exception:
                print(f"--- the journal of system {number} ends with:\n{system.journal()}")
                raise

    def configure(self, system, options=""):
        """Fills in the examples of the two conffiles."""
        text = system.path(CONFIG).read_text()
        for name, value in (("size", "1GiB"), ("default", system.address), ("address", system.address)):
            text, count = re.subn(rf"(?m)^#?{name} = .*$", f'{name} = "{value}"', text)
            self.assertEqual(count, 1, name)
        system.path(CONFIG).write_text(text)
        self.set_options(system, options)

    def set_options(self, system, options):
        defaults = system.path("/etc/default/cairn")
        line = f'CAIRND_OPTIONS="{SMALL} {options}"'
        defaults.write_text(re.sub(r"(?m)^#?CAIRND_OPTIONS=.*$", line, defaults.read_text()))

    def assert_objects(self, system):
        with system.s3() as s3:
            for key, body in OBJECTS.items():
                self.assertEqual(s3.get("kept", key).body, body, key)

    def assert_state(self, system, active, enabled):
        self.assertEqual((system.unit("ActiveState"), system.unit("UnitFileState")), (active, enabled))

    def test_lintian_finds_no_error_and_no_warning(self):
        suite.run([suite.need("lintian"), "--fail-on", "error,warning", self.packages[0]])

    def test_life_of_two_machines(self):
        with self.system(1) as first, self.system(2) as second:
            first.apt("install", self.old)
            self.check_files(first)
            first.boot()
            self.start_with_defaults(first)
            self.refuse_a_wrong_setting(first)
            self.store_objects(first)
            self.upgrade(first)
            self.remove_and_purge(first)

            second.apt("install", "systemd")
            second.boot()
            second.run("systemctl", "mask", "etcd")
            second.apt("install", self.old)
            self.assertEqual(second.unit("ActiveState", "etcd"), "inactive")
            self.join(first, second)
            self.upgrade(second)
            self.crash_and_reboot(first)
            self.add_a_block_device(second)
            self.stop(first)

    def test_the_node_can_read_what_the_privileged_service_reports(self):
        with self.system(1) as system:
            system.apt("install", self.new, "systemd")
            system.run("systemctl", "mask", "etcd")
            system.path("/usr/sbin/smartctl").write_text("#!/bin/sh\ngrep CapEff /proc/self/status\n")
            system.path("/usr/sbin/smartctl").chmod(0o755)
            system.path("/srv/block/fake0/device").mkdir(parents=True)
            for name in ("diskseq", "device/model"):
                system.path(f"/srv/block/fake0/{name}").write_text("1\n")
            system.boot()
            system.run("mount", "--bind", "/srv/block", "/sys/block")
            self.configure(system)
            system.run("systemctl", "start", "cairn")
            read = ("runuser", "-u", "cairn", "--", "cat", "/run/cairn-smart/fake0-1.json")
            eventually(lambda: system.run(*read, check=False).returncode == 0, "the report is readable", 30)
            # CAP_SYS_ADMIN and CAP_DAC_READ_SEARCH. The container has no CAP_SYS_RAWIO to give.
            self.assertEqual(int(system.output(*read).split()[1], 16), 0x200004)
            system.run("systemctl", "stop", "cairn")
            eventually(lambda: system.unit("ActiveState", "cairn-smart") == "inactive", "it stops with the node")

    def test_a_slow_start_loses_no_mount_and_does_not_hold_up_the_boot(self):
        with self.system(3) as system:
            system.apt("install", self.new, "systemd")
            system.run("systemctl", "mask", "etcd")
            self.set_options(system, "--set device.size=1GiB")
            system.boot()
            system.run("systemctl", "enable", "--now", "cairn")
            system.cairn("fs", "create", "p")
            system.cut_power()
            mounts = {"ordered": "x-systemd.requires=cairn.service", "waiting": "wait,x-systemd.mount-timeout=infinity"}
            system.path("/etc/fstab").write_text("".join(
                f"localhost:/p /mnt/{name} cairn key-file=/var/lib/cairn/cluster_key,_netdev,nofail,{options} 0 0\n"
                for name, options in mounts.items()))
            unit = system.path("/lib/systemd/system/cairn.service")
            gate = "/bin/sh -c 'until [ -e /srv/go ]; do sleep 1; done; exec \"$$@\"' sh "
            unit.write_text(unit.read_text().replace("ExecStart=", f"ExecStart={gate}"))
            system.boot(awaits_all_units=False)
            eventually(lambda: system.unit("ActiveState", "multi-user.target") == "active", "the boot goes on", 120)
            time.sleep(95)  # beyond systemd's default timeouts
            system.path("/srv/go").touch()
            for name in mounts:
                eventually(lambda: system.unit("ActiveState", f"mnt-{name}.mount") == "active", f"{name} is mounted")
            system.run("touch", "/mnt/ordered/f")
            self.assertEqual(system.output("ls", "/mnt/waiting"), "f")

    def check_files(self, system):
        self.assertIn("No such file", system.output("ls", nodes.ROOT / "packaging", check=False))
        for program in PROGRAMS:
            system.run(program, "--help")
            self.assertNotIn(".symtab", suite.run(["readelf", "-S", system.path(f"/usr/bin/{program}")]).stdout)
            self.assertEqual(len(list(system.path("/usr/share/man").glob(f"man?/{program}.?.gz"))), 1, program)
        self.assertIn("key-file=FILE", system.output("mount", "-t", "cairn", "localhost:/a", "/mnt", check=False))
        completed = system.output("bash", "-c", ". /usr/share/bash-completion/completions/cairn; "
                                  "COMP_WORDS=(cairn heal) COMP_CWORD=1; _cairn; echo $COMPREPLY")
        self.assertEqual(completed, "health")
        for name in ("cairn/prometheus/alerts.yml", "cairn/grafana/dashboard.json",
                     "doc/cairn/docs/operating/package.md"):
            self.assertTrue(system.path(f"/usr/share/{name}").is_file(), name)
        self.assertEqual(system.output("systemd-analyze", "verify", "--man=no", "cairn.service"), "")

    def start_with_defaults(self, system):
        self.assert_state(system, "inactive", "disabled")
        self.assertFalse(system.path("/var/lib/cairn").exists())
        system.run("systemctl", "disable", "--now", "etcd")
        # The default size is a quarter of the host's free space.
        self.set_options(system, "--set device.size=1GiB --set ports.s3=80")
        system.run("systemctl", "enable", "--now", "cairn")
        system.run("cairn", "status")
        system.run("runuser", "-u", "cairn", "--", "cairn", "status")
        self.assertNotEqual(system.run("runuser", "-u", "nobody", "--", "cairn", "status", check=False).returncode, 0)
        status = system.cairn("status")
        self.assertEqual(status["health"], "ok")
        self.assertEqual({gateway["address"].split(":")[0] for gateway in status["gateways"]}, {"127.0.0.1"})
        self.assertIn({"service": "s3", "address": "127.0.0.1:80"}, status["gateways"])
        self.assertEqual(system.output("stat", "--format=%U %a", "/var/lib/cairn"), "cairn 700")
        process = system.output("cat", f"/proc/{system.unit('MainPID')}/status")
        self.assertRegex(process, rf"\nUid:\t{system.output('id', '-u', 'cairn')}\t")
        self.assertIn("\nSeccomp:\t2\n", process)

    def refuse_a_wrong_setting(self, system):
        self.set_options(system, "--set no.such=1")
        self.assertNotEqual(system.run("systemctl", "restart", "cairn", check=False).returncode, 0)
        self.assert_state(system, "failed", "enabled")
        eventually(lambda: "no.such" in system.journal(), "the journal names the setting")

    def store_objects(self, system):
        self.configure(system)
        system.run("systemctl", "start", "cairn")
        with system.s3() as s3:
            s3.create_bucket("kept")
            for key, body in OBJECTS.items():
                s3.put("kept", key, body)
        self.assert_objects(system)

    def upgrade(self, system):
        before, config = system.unit("InvocationID"), system.path(CONFIG).read_text()
        system.apt("install", self.new)
        self.assertEqual(system.output("dpkg-query", "--show", "--showformat=${Version}", "cairn"), NEW)
        self.assert_state(system, "active", "enabled")
        self.assertNotEqual(system.unit("InvocationID"), before)
        self.assertEqual(system.path(CONFIG).read_text(), config)
        system.run("cairn", "health", "--wait", "2m")
        self.assert_objects(system)

    def remove_and_purge(self, system):
        node, config = system.cairn("status")["node_id"], system.path(CONFIG).read_text()
        pid = system.unit("MainPID")
        system.apt("remove", "cairn")
        self.assertNotEqual(system.run("test", "-e", f"/proc/{pid}", check=False).returncode, 0)
        self.assertFalse(system.path("/usr/bin/cairnd").exists())
        self.assertEqual(system.path(CONFIG).read_text(), config)
        system.apt("install", self.new)
        self.assert_state(system, "inactive", "enabled")
        system.run("systemctl", "start", "cairn")
        self.assert_objects(system)

        system.apt("purge", "cairn")
        self.assertFalse(system.path("/etc/cairn").exists())
        self.assertEqual(system.output("stat", "--format=%U", "/var/lib/cairn/device0"), "cairn")
        system.apt("install", self.new)
        self.assert_state(system, "inactive", "disabled")
        self.configure(system)
        # As the data directory of a node that root has started by hand.
        system.run("chown", "--recursive", "root:root", "/var/lib/cairn")
        system.run("systemctl", "enable", "--now", "cairn")
        self.assertEqual(system.cairn("status")["node_id"], node)
        self.assert_objects(system)

    def join(self, first, second):
        self.assert_state(second, "inactive", "disabled")
        token = first.cairn("cluster", "init", "--replicas", "2")["join_token"]
        example = re.search(r'(?m)^#CAIRND_OPTIONS="(.*)"$', second.path("/etc/default/cairn").read_text())[1]
        self.configure(second, example)
        second.run("install", "-m", "640", "-g", "cairn", "/dev/null", "/etc/cairn/join-token")

        second.path("/etc/cairn/join-token").write_text(f"{token[:-10]}\n")
        self.assertNotEqual(second.run("systemctl", "start", "cairn", check=False).returncode, 0)
        self.assertFalse(second.path("/var/lib/cairn/device0").exists())

        second.path("/etc/cairn/join-token").write_text(f"{token}\n")
        second.run("systemctl", "enable", "--now", "cairn")
        second.run("cairn", "health", "--wait", "2m")
        second.path("/etc/cairn/join-token").unlink()
        self.assertEqual([node["state"] for node in second.cairn("node", "list")["nodes"]], ["up", "up"])
        self.assert_objects(second)

    def crash_and_reboot(self, system):
        system.run("systemctl", "kill", "--kill-whom=main", "--signal=KILL", "cairn")
        eventually(lambda: system.unit("NRestarts") == "1" and system.unit("ActiveState") == "active", "a restart")
        system.cut_power()
        system.boot()
        self.assert_state(system, "active", "enabled")
        system.run("cairn", "health", "--wait", "2m")
        self.assert_objects(system)

    def add_a_block_device(self, system):
        image = self.folder / "disk"
        suite.run(["truncate", "--size=1G", image])
        loop = suite.run(["losetup", "--find", "--show", image]).stdout.strip()
        self.addCleanup(suite.run, ["losetup", "--detach", loop])
        number = os.stat(loop).st_rdev
        system.run("mknod", "--mode=660", "/dev/sdb", "b", os.major(number), os.minor(number))
        system.run("chown", "root:disk", "/dev/sdb")
        refused = system.run("cairn", "device", "add", "/dev/sdb", check=False)
        self.assertRegex(refused.stdout, "/dev/sdb.*[Pp]ermission denied")
        # A container has no udev to apply the rule.
        system.run("chown", "cairn", "/dev/sdb")
        system.run("cairn", "device", "add", "/dev/sdb")
        self.assertIn("/dev/sdb", [device["path"] for device in system.cairn("status")["devices"]])

    def stop(self, system):
        processes = f"/sys/fs/cgroup{system.unit('ControlGroup')}/cgroup.procs"
        names = [system.output("cat", f"/proc/{pid}/comm") for pid in system.output("cat", processes).split()]
        self.assertEqual(sorted(names), ["cairnd", "etcd"])
        system.run("systemctl", "stop", "cairn")
        self.assertEqual((system.unit("Result"), system.unit("ExecMainStatus")), ("success", "0"))
        self.assertFalse(system.path("/var/lib/cairn/endpoints.json").exists())


def main():
    if "CAIRN_TEST_PACKAGES" in os.environ:
        network.enter_own_network()
        suite.main()
    with tempfile.TemporaryDirectory(prefix="packages-", dir=nodes.scratch_folder()) as folder:
        prepare(folder)
        os.environ["CAIRN_TEST_PACKAGES"] = folder
        sys.exit(subprocess.call([sys.executable, *sys.argv]))


if __name__ == "__main__":
    main()
