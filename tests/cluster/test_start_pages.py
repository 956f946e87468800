#!/usr/bin/env python3
"""Every code block of docs/start/backup-box.md and three-nodes.md, with the package in bare systems under systemd.

The systems have no udev, so the test gives them their disks. S3 clients and QEMU run outside them."""

import contextlib
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time
import unittest

sys.path[:0] = [str(pathlib.Path(__file__).resolve().parent.parent / name) for name in ("lib", "package")]
import debian_system  # noqa: E402
from cairntest import cluster, guide, network, offsite, payload, suite, tenants, vhost  # noqa: E402
from cairntest import node as nodes  # noqa: E402

BOOT_COUNT = 509
BOOT_SECTOR = bytes.fromhex(
    "31c0 8ed8 8ec0"                  # ds = es = 0
    "fe06fd7d"                        # increment the byte at BOOT_COUNT
    "b80103 bb007c b90100 b600 cd13"  # write this sector back through the BIOS
    "ba0406 b80020 ef f4 ebfd"        # power off through ACPI
).ljust(510, b"\0") + b"\x55\xaa"


class PageTest(unittest.TestCase):
    def open(self, name):
        self.page = guide.Page(f"../start/{name}")
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir=nodes.scratch_folder())))
        self.values = {"192.0.2": network.SUBNET, "apt install": " ".join([*debian_system.APT, "-qq", "install"]),
                       "[device]": 'reactors = 1\nmode = "economy"\n[device]'}

    def machine(self, number):
        system = debian_system.System(number, self.folder, [os.environ["CAIRN_TEST_PACKAGE"]])
        self.enterContext(contextlib.closing(system))
        self.addCleanup(lambda: self.page.left and print(system.journal()))
        system.apt("update")
        system.apt("install", "systemd")
        system.boot()
        return system

    def new_disk(self):
        with tempfile.NamedTemporaryFile(dir=self.folder) as image:
            image.truncate(2 << 30)
            loop = suite.run(["losetup", "--find", "--show", image.name]).stdout.strip()
        self.addCleanup(suite.run, ["losetup", "--detach", loop])
        return loop

    def plug_in(self, system, number, loop):
        device = os.stat(loop).st_rdev
        self.shell(system, f"mkdir -p /dev/disk/by-id; mknod -m 600 {loop} b {os.major(device)} {os.minor(device)};"
                           f"chown cairn {loop}; ln -s {loop} /dev/disk/by-id/DISK{number}")

    def shell(self, system, script, **options):
        """Outside the systems if `system` is None."""
        script = guide.fill(script, self.values)
        if system:
            return system.output("sh", "-ec", f"cd /srv\n{script}", **options)
        env = {"PATH": "/usr/bin", "HOME": str(self.folder), "RESTIC_PASSWORD": "for the test",
               "AWS_EC2_METADATA_DISABLED": "true"}
        return suite.run(["sh", "-ec", script], env=env, cwd=self.folder, **options).stdout

    def follow(self, heading, system=None):
        output = self.shell(system, self.page.take(heading))
        print(f"--- {heading}\n{output[-1000:]}")
        return output


class BackupBox(PageTest):
    SURVIVES = r"default .* any 2 devices\n.*objects .*4\+2.* any 2 devices"

    def test_backups_survive_two_disks_and_an_attack(self):
        self.open("backup-box")
        box = self.machine(1)
        self.follow("Install", box)
        for number in range(1, 7):
            self.plug_in(box, number, self.new_disk())
        self.follow("Install", box)
        self.assertRegex(self.follow("Start", box), self.SURVIVES)
        self.assertEqual({one["address"] for one in box.cairn("status")["gateways"]
                          if not one["address"].startswith("127.")}, {f"{box.address}:9000"})
        self.add_client(box)

        data = payload.make("site", 12 << 20)
        (self.folder / "www").mkdir()
        (self.folder / "www/site").write_bytes(data)
        self.values["/srv/www"] = "www"
        self.follow("Back up and restore")
        self.assertTrue((self.folder / "restored/www/site").read_bytes() == data)

        self.values["OLD_ID"] = self.pull_out(box, 1)
        self.plug_in(box, 7, self.new_disk())
        self.assertRegex(self.follow("When a disk fails", box), self.SURVIVES)

        self.destroy_as_client()
        self.shell(box, self.page.inline("cairn user disable"))
        self.pull_out(box, 2)
        self.pull_out(box, 3)
        self.follow("When a client is attacked")
        self.assertTrue((self.folder / "rescued/www/site").read_bytes() == data)
        self.assertEqual(self.page.left, {})

    def add_client(self, box):
        printed = self.follow("Add a client", box)
        admin = json.loads(box.path("/var/lib/cairn/credentials.json").read_text())
        self.values.update(ADMIN_KEY=admin["access_key"], ADMIN_SECRET=admin["secret_key"],
                           CLIENT_KEY=re.search(r"(?im)^\s*access key:? +(\S+)", printed)[1],
                           CLIENT_SECRET=re.search(r"(?im)^\s*secret key:? +(\S+)", printed)[1])
        (self.folder / "tls.crt").write_bytes(box.path("/etc/cairn/tls.crt").read_bytes())
        self.follow("Add a client")

    def pull_out(self, box, number):
        """Returns the device's id."""
        path = f"/dev/disk/by-id/DISK{number}"
        self.shell(box, f"systemctl stop cairn; rm $(realpath {path}) {path}; systemctl start cairn")
        device, = (one for one in box.cairn("device", "list")["devices"] if one["path"] == path)
        self.assertEqual(device["state"], "missing")
        return device["id"]

    def destroy_as_client(self):
        aws = ("AWS_ACCESS_KEY_ID=CLIENT_KEY AWS_SECRET_ACCESS_KEY=CLIENT_SECRET "
               "aws --region us-east-1 --endpoint-url https://192.0.2.1:9000 --ca-bundle tls.crt")
        self.values["2027-03-01T12:00:00Z"] = time.strftime("%FT%TZ", time.gmtime(time.time() + 1))
        time.sleep(2)
        version = json.loads(self.shell(None, f"{aws} s3api head-object --bucket web1 --key config"))["VersionId"]
        self.assertIn("delete: s3://web1/config", self.shell(None, f"{aws} s3 rm --recursive s3://web1"))
        for request in (f"delete-object --key config --version-id={version}", "delete-bucket-lifecycle",
                        "put-bucket-versioning --versioning-configuration Status=Suspended"):
            self.assertIn("AccessDenied", self.shell(None, f"{aws} s3api {request} --bucket web1", check=False))


class ThreeNodes(PageTest):
    def test_a_guest_survives_a_node_and_is_restored(self):
        self.open("three-nodes")
        first, _, hypervisor = systems = [self.machine(number) for number in (1, 2, 3)]
        disks = [self.new_disk() for _ in systems]
        self.form(systems, disks)

        (self.folder / "raw").write_bytes(BOOT_SECTOR.ljust(8 << 20, b"\0"))
        suite.run(["qemu-img", "convert", "-O", "qcow2", self.folder / "raw", hypervisor.path("/srv/debian.qcow2")])
        self.follow("Create a disk", hypervisor)
        hypervisor.run("groupadd", "--force", "kvm")
        self.follow("Start a guest", hypervisor)
        socket = hypervisor.live_path("/run/cairn-vm1.sock")
        qemu = "exec " + guide.fill(self.page.take("Start a guest"),
                                    {"-accel kvm": "-accel tcg -nic none", "/run/cairn-vm1.sock": socket})
        self.shell(None, qemu, timeout=120)
        self.assertIn("<disk type='vhostuser'", self.shell(hypervisor, self.page.inline("journalctl")))

        with contextlib.closing(vhost.FrontEnd(socket)) as disk:
            disk.connect(plugs_in=True)
            disk.write(4096, b"a" * 4096)
            first.cut_power()
            disk.write(8192, b"b" * 4096)
            hypervisor.run("systemctl", "kill", "--signal=KILL", "cairn-volume@vm1")
            cluster.eventually(lambda: self.reconnects(disk), "systemd restarts the daemon")
            self.assertEqual(disk.read(4096, 8192), b"a" * 4096 + b"b" * 4096)
        self.shell(None, qemu, timeout=120)
        first.boot(awaits_all_units=False)
        self.plug_in(first, 1, disks[0])
        self.shell(hypervisor, self.page.inline("cairn health --wait 1h"))

        restored = self.back_up_and_restore(hypervisor)
        self.assertEqual((restored[BOOT_COUNT], restored[4096:]), (2, b"a" * 4096 + b"b" * 4096))
        self.assertEqual(self.page.left, {})

    def form(self, systems, disks):
        install, configure = self.page.take("Install"), self.page.take("Install")
        for system, disk in zip(systems, disks):
            self.shell(system, install)
            self.plug_in(system, 1, disk)
            self.shell(system, configure.replace("OWN_ADDRESS", system.address))
        token = max(self.follow("Form the cluster", systems[0]).split(), key=len)
        join = self.page.take("Form the cluster")
        for system in systems[1:]:
            self.shell(system, join, input=f"{token}\n".encode())
        self.follow("Form the cluster", systems[1])
        self.assertEqual([node["state"] for node in systems[2].cairn("node", "list")["nodes"]], ["up"] * 3)

    @staticmethod
    def reconnects(disk):
        with contextlib.suppress(ConnectionError, FileNotFoundError):
            return disk.connect()

    def back_up_and_restore(self, system):
        """Returns the first 12 KiB of the restored volume."""
        far = self.enterContext(cluster.Member(settings={"listen.s3": f"{network.SUBNET}.254"}))
        user = tenants.User.create(far, "receiver")
        offsite.create_locked_bucket(user, "backups")
        system.path("/srv/secret.txt").write_text(user.secret_key)
        self.values.update({"https://s3.example.org": far.url, "KEY": user.access_key})
        self.follow("Back up", system)
        backups = system.cairn("backup", "list", "--remote", "offsite", "--volume", "vm1")["backups"]
        self.values["BACKUP_ID"] = backups[-1]["id"]
        self.follow("Back up", system)
        self.assertNotIn("vm1-restored", json.dumps(system.cairn("target", "show", "default")))
        system.cairn("target", "create", "check")
        system.cairn("target", "attach", "check", "vm1-restored")
        system.run("cairn", "volume", "export", "vm1-restored", "/srv/restored.raw")
        with system.path("/srv/restored.raw").open("rb") as image:
            return image.read(12 << 10)


def main():
    if "CAIRN_TEST_PACKAGE" in os.environ:
        network.enter_own_network()
        suite.main()
    with tempfile.TemporaryDirectory(prefix="package-", dir=nodes.scratch_folder()) as folder:
        suite.run([nodes.ROOT / "packaging/build-deb", "--bin", nodes.bin_folder(), "--out", folder],
                  env=dict(os.environ, DPKG_DEB_COMPRESSOR_TYPE="none"))
        package, = pathlib.Path(folder).glob("*.deb")
        debian_system.download(package, "systemd", "openssl", "qemu-utils", "qemu-block-extra")
        sys.exit(subprocess.call([sys.executable, *sys.argv], env=dict(os.environ, CAIRN_TEST_PACKAGE=str(package))))


if __name__ == "__main__":
    main()
