"""Runs in the guest (test_luks.py): a node is converted to an encrypted device, and returns after a crash."""

import json
import os
import pathlib
import pwd
import socket
import socketserver
import subprocess
import sys
import tempfile
import threading
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import node as nodes, suite  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402
from cairntest.tenants import answer  # noqa: E402

MARKER = b"a marker that no raw disk may show "
KEY_FILE, MOUNT = "/etc/cryptsetup-keys.d/directory", "/run/directory"


def disk(number):
    """The kernel's names depend on the order of probing."""
    name, = (path.name for path in pathlib.Path("/sys/block").glob("nvme?n1")
             if (path / "device/serial").read_text().strip() == f"cairn{number}")
    return "/dev/" + name


def found_on(path, needles):
    found, window = set(), b""
    with open(path, "rb") as device:
        os.posix_fadvise(device.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        while piece := device.read(8 << 20):
            window = window[-256:] + piece
            found.update(needle for needle in needles if needle in window)
    return found


class Tang(socketserver.ThreadingTCPServer):
    """Starts tangd for each connection, as its socket unit does."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), None)
        self.keys, self.up = tempfile.mkdtemp(), True
        suite.run(["/usr/libexec/tangd-keygen", self.keys, "sig", "exc"])
        self.thumbprint = suite.run(["jose", "jwk", "thp", "-a", "S256", "-i", self.keys + "/sig.jwk"]).stdout.strip()
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        self.options = ("--tang", self.url, "--thumbprint=" + self.thumbprint)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, request, _):
        if self.up:
            subprocess.run(["/usr/libexec/tangd", self.keys], stdin=request, stdout=request, stderr=subprocess.DEVNULL)


class Luks(unittest.TestCase):
    def encrypt(self, *arguments, code=0):
        done = suite.run([nodes.bin_folder() / "cairn", "--json", "device", "encrypt", *arguments], 900, check=False)
        self.assertEqual(done.returncode, code, done.stdout)
        return done.stdout if code else json.loads(done.stdout)

    def prepare(self):
        first, second = self.tangs
        wrong = ("--tang", first.url, "--thumbprint=" + second.thumbprint)
        self.assertIn(f"step 'encrypt with {first.url}'", self.encrypt(self.data, *wrong, code=1))
        with open(self.data, "r+b", buffering=0) as raw:
            stamp_offset = raw.seek(-1 << 20, os.SEEK_END)
            raw.write(b"cairn erasing ")
            self.assertIn("partly erased", self.encrypt(self.data, "--key-file", KEY_FILE, code=5))
            os.pwrite(raw.fileno(), bytes(4096), stamp_offset)
        self.assertNotIn("path", self.encrypt(self.data, "--key-file", KEY_FILE, "--dry-run"))
        suite.run(["mount", "--mkdir", "-o", "bind,ro", "/etc", "/run/read-only"])
        self.assertIn("is blank again", self.encrypt(self.data, "--key-file", "/run/read-only/key", code=1))

        made = self.encrypt(self.data, *first.options, *second.options, "--name", "data", "--owner", "nobody")
        self.assertEqual(os.stat(made["path"]).st_uid, pwd.getpwnam("nobody").pw_uid)
        self.assertIn(f"\ndata UUID={made['uuid']} none luks,nofail\n", pathlib.Path("/etc/crypttab").read_text())
        self.assertIn("has the name", self.encrypt(self.directory, "--key-file", KEY_FILE, "--name", "data", code=5))
        self.encrypt(self.directory, "--key-file", KEY_FILE, "--name", "directory")
        suite.run(["mkfs.ext4", "-q", "/dev/mapper/directory"])
        suite.run(["mount", "--mkdir", "/dev/mapper/directory", MOUNT])
        return made["recovery_key"].encode()

    def convert(self, node):
        self.assertIn("is in use", self.encrypt(self.plain, "--key-file", KEY_FILE, code=5))
        node.stop()
        self.assertIn("holds data", self.encrypt(self.plain, "--key-file", KEY_FILE, code=5))
        self.assertGreater(found_on(self.plain, self.secrets), {MARKER})
        node.settings["device.encryption"] = "required"
        self.assertRaisesRegex(nodes.NodeError, f"{self.plain} is not on dm-crypt", node.start)
        node.settings["device.encryption"] = "optional"
        answer(node.start(), "device", "add", "/dev/mapper/data")
        eventually(lambda: f"{self.plain} is not encrypted" in node.cli("status").stdout, "status names the device")
        for verb in ("drain", "remove"):
            done = node.cli("device", verb, self.plain, timeout=600)
            self.assertEqual(done.returncode, 0, done.stderr)
        eventually(lambda: not found_on(self.plain, self.secrets), "the removed device is erased", 400)
        node.settings.update({"device.encryption": "required", "device.path": "/dev/mapper/data"})

    def unlock(self, recovery_key):
        unlock = ["clevis", "luks", "unlock", "-d", self.data, "-n", "data"]
        for tang in self.tangs:
            tang.up = False
        self.assertNotEqual(suite.run(unlock, check=False).returncode, 0)
        suite.run(["cryptsetup", "open", "--test-passphrase", self.data], input=recovery_key + b"\n")
        self.tangs[1].up = True
        suite.run(unlock)
        table = suite.run(["dmsetup", "table", "data"]).stdout
        for flag in ("allow_discards", "no_read_workqueue", "no_write_workqueue", "sector_size:4096"):
            self.assertIn(flag, table)
        suite.run(["cryptsetup", "open", "--key-file", KEY_FILE, self.directory, "directory"])
        suite.run(["mount", "/dev/mapper/directory", MOUNT])

    def test_the_tpm_unlocks_until_secure_boot_changes(self):
        self.assertEqual(socket.gethostname(), "guest")
        device = disk(0)
        self.assertIn("step 'encrypt with the TPM'", self.encrypt(device, "--tpm2", code=1))
        tpm = self.enterContext(subprocess.Popen(
            ["swtpm", "socket", "--tpm2", "--tpmstate", "dir=" + tempfile.mkdtemp(), "--server", "type=tcp,port=2321",
             "--ctrl", "type=tcp,port=2322", "--flags", "not-need-init,startup-clear"]))
        self.addCleanup(tpm.kill)
        os.environ["TPM2TOOLS_TCTI"] = "swtpm:host=127.0.0.1,port=2321"
        eventually(lambda: suite.run(["tpm2_pcrread", "sha256:7"], check=False).returncode == 0, "the TPM listens")
        made = self.encrypt(device, "--tpm2", "--name", "data")
        close, unlock = ["cryptsetup", "close", "data"], ["clevis", "luks", "unlock", "-d", device, "-n", "data"]
        for command in (close, unlock, close, ["tpm2_pcrextend", "7:sha256=" + "1" * 64]):
            suite.run(command, 300)
        self.assertNotEqual(suite.run(unlock, 300, check=False).returncode, 0)
        suite.run(["cryptsetup", "open", device, "data"], input=made["recovery_key"].encode() + b"\n")

    def test_the_life_of_an_encrypted_node(self):
        self.assertEqual(socket.gethostname(), "guest")
        self.data, self.directory, self.plain = map(disk, range(3))
        self.tangs = Tang(), Tang()
        recovery_key = self.prepare()
        settings = {"device.path": self.plain, "reactors": 1, "memory.arena": "64MiB", "mode": "economy"}
        node = nodes.Node(device_size="auto", settings=settings)
        node.data = pathlib.Path(MOUNT, "data")
        with node:
            self.secrets = {MARKER, node.secret_key.encode(), node.ready["admin_token"].encode()}
            node.s3().create_bucket("bucket")
            node.s3().put("bucket", "large", MARKER * 30000)
            self.convert(node)
            self.assertIn("not on dm-crypt", node.restart().cli("device", "add", self.plain).stderr)
            node.s3().put("bucket", "small", MARKER)
            node.kill()
            for command in (["umount", MOUNT], ["cryptsetup", "close", "directory"], ["cryptsetup", "close", "data"]):
                eventually(lambda: suite.run(command, check=False).returncode == 0, " ".join(command))
            for raw in (self.data, self.directory):
                self.assertEqual(found_on(raw, self.secrets | {recovery_key}), set())
            self.assertIn("crypto_LUKS", self.encrypt(self.data, "--key-file", KEY_FILE, code=5))
            self.assertRaisesRegex(nodes.NodeError, "the data directory .* is not on dm-crypt", node.start)
            self.assertEqual(os.listdir(MOUNT), [])

            self.unlock(recovery_key)
            client = node.start().s3()
            self.assertEqual([client.get("bucket", key).body for key in ("large", "small")], [MARKER * 30000, MARKER])
            self.assertIn("1 of 1 devices use dm-crypt", node.cli("status").stdout)

            suite.run(["mkswap", self.plain])
            suite.run(["swapon", self.plain])
            eventually(lambda: "encryption_incomplete" in node.cli("--json", "health").stdout, "health names the swap")
            self.assertRaisesRegex(nodes.NodeError, "the swap area", node.restart)


if __name__ == "__main__":
    suite.main()
