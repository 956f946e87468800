"""A base class for tests that follow a page of docs/runbooks in a shell, as an operator at a terminal would.

The nodes are the test's children, and no services. So `systemctl` and `apt` only record their arguments, on which the
test then acts, and `journalctl` prints the node's log."""

import concurrent.futures
import contextlib
import os
import pathlib
import re
import subprocess
import tempfile
import unittest

from cairntest import guide, offsite, payload, pools, raw_srpc
from cairntest import node as nodes
from cairntest.cluster import Cluster

OBJECTS = {f"k{number}": payload.make(number, 300_000) for number in range(12)}
BLOCK = payload.make("block", 4096)
_PLACEHOLDER = re.compile(r"\b[A-Z][A-Z_]+\b")
_FUNCTIONS = """
systemctl() { echo systemctl "$@" >>requests; }
apt() { echo apt "$@" >>requests; }
journalctl() { tail -n 50 "$NODE_LOG"; }
aws() { command aws --endpoint-url "$RCLONE_CONFIG_CAIRN_ENDPOINT" "$@"; }
set -ex
"""


def _read_screen(keyboard):
    screen = b""
    with contextlib.suppress(OSError):  # EIO once the terminal is closed
        while data := os.read(keyboard, 4096):
            screen += data
    return screen.decode(errors="replace")


def _run_at_terminal(script, env, folder):
    """`cairn` asks only if its standard input and standard error are a terminal. The reply is yes."""
    keyboard, terminal = os.openpty()
    os.write(keyboard, b"y\n")
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        screen = pool.submit(_read_screen, keyboard)
        try:
            done = subprocess.run(["timeout", "300", "sh", "-c", script], env=env, cwd=folder, stdin=terminal,
                                  stdout=subprocess.PIPE, stderr=terminal, text=True, check=False)
        finally:
            os.close(terminal)
    os.close(keyboard)
    done.stderr = screen.result()
    return done


class RunbookTest(unittest.TestCase):
    """`self.node` is where the operator works, and `self.values` has the placeholders."""

    runbook = None

    def setUp(self):
        self.page = guide.Page(f"../runbooks/{self.runbook}")
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir=nodes.scratch_folder())))
        self.values = {}

    def environment(self, node):
        """Only the node's addresses and credentials, and nobody's configuration."""
        remote = {"TYPE": "s3", "PROVIDER": "Other", "ENDPOINT": node.url, "ACCESS_KEY_ID": node.access_key,
                  "SECRET_ACCESS_KEY": node.secret_key}
        return {"PATH": f"{nodes.bin_folder()}:{os.environ['PATH']}", "HOME": self.folder, "CAIRN_DATA": node.data,
                "NODE_LOG": node.log_path, "AWS_ACCESS_KEY_ID": node.access_key, "AWS_DEFAULT_REGION": "us-east-1",
                "AWS_SECRET_ACCESS_KEY": node.secret_key, "AWS_EC2_METADATA_DISABLED": "true",
                **{f"RCLONE_CONFIG_CAIRN_{name}": value for name, value in remote.items()}}

    def follow(self, heading, node=None, exit_code=0, **values):
        """Runs the section's next block, confirms its question, and returns its standard output."""
        self.values.update(values)
        script = _PLACEHOLDER.sub(lambda found: str(self.values[found[0]]), self.page.take(heading))
        done = _run_at_terminal(_FUNCTIONS + script, self.environment(node or self.node), self.folder)
        print(f"--- {heading}\n{done.stderr}{done.stdout}")
        self.assertEqual(done.returncode, exit_code, done.stderr + done.stdout)
        return done.stdout

    def take_requests(self):
        """What the blocks have asked of systemctl and apt since the last call."""
        path = self.folder / "requests"
        requests = path.read_text().splitlines()
        path.unlink()
        return requests

    def assert_finished(self):
        self.assertEqual(self.page.left, {}, "the test has not run these blocks")

    def form(self, cluster=None):
        """Three nodes, with objects in the bucket `data`."""
        self.cluster = self.enterContext(cluster or Cluster(3, "256MiB"))
        self.node = self.cluster.nodes[0]
        self.put_objects(self.node.s3())
        return self.cluster.nodes

    def put_objects(self, s3):
        s3.create_bucket("data")
        for key, body in OBJECTS.items():
            s3.put("data", key, body)

    def assert_objects(self, s3):
        for key, body in OBJECTS.items():
            self.assertTrue(s3.get("data", key).body == body, key)

    def assert_healthy(self, printed):
        self.assertRegex(printed, r"(?m)^healthy")
        self.assert_objects(self.node.s3())
        self.node.s3().put("data", "new", BLOCK)

    def write_volume(self, name, block=BLOCK):
        with pools.disk_of(self.node, self.node.answer("volume", "show", name)) as disk:
            disk.write(0, block)

    def create_volume(self, name):
        self.node.answer("volume", "create", name, "8MiB")
        self.write_volume(name)

    def assert_volume(self, name, block=BLOCK):
        with pools.disk_of(self.node, self.node.answer("volume", "show", name)) as disk:
            self.assertTrue(disk.read(0, len(block)) == block, name)

    def create_client_key(self, name, volume):
        self.node.answer("client-key", "create", name, "--volume", volume, "--output", str(self.folder / name))

    def connect_with(self, client_key):
        """Raises raw_srpc.Goodbye if the node refuses the key."""
        with contextlib.closing(raw_srpc.Connection(self.node)) as connection:
            connection.hello((self.folder / client_key).read_text())

    def add_remote(self):
        """The remote `offsite`, a locked bucket of another node. Returns the client of that bucket's owner."""
        far = offsite.CairnSite(self).s3
        offsite.create_locked_bucket(far, "backups")
        offsite.register(self.node, "offsite", far, "backups", self.folder / "offsite.key")
        (self.folder / "secret.txt").write_text(far.secret_key)
        self.values.update(REMOTE="offsite", URL=f"http://{far.netloc}/backups", ACCESS_KEY=far.access_key)
        return far

    def schedule_backups(self):
        """Returns when the schedule `daily` has backed up everything."""
        self.node.answer("schedule", "create", "daily", "--all", "--every", "1d", "--keep-last", "9",
                         "--remote", "offsite")
        self.node.answer("schedule", "run", "daily")
        offsite.wait_for_jobs(self.node)
        self.values["SCHEDULE"] = "daily"

    def newest_backup(self, *source):
        return self.node.answer("backup", "list", "--remote", "offsite", *source)["backups"][-1]
