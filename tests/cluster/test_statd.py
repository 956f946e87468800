#!/usr/bin/env python3
"""NFSv3's locks of a client with the real rpcbind, statd and sm-notify, in namespaces of their own."""

import os
import pathlib
import socket
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import files, nlm, suite  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402
from cairntest.nfs import words  # noqa: E402

STATE = pathlib.Path("/var/lib/nfs/state")
PREPARE = ("ip link set lo up; mount -t tmpfs none /run; mkdir /run/rpcbind; mount -t tmpfs none /var/lib/nfs; "
           'mkdir /var/lib/nfs/sm /var/lib/nfs/sm.bak; mount -t tmpfs none /proc/sys/fs; rpcbind; "$@"')
SEVERAL_POLLS_SECONDS = 4


class StatdBeforeSmNotify(files.FileTest):
    settings = {"nfs.lease": "5s"}

    def start_statd(self):
        statd = self.enterContext(subprocess.Popen([suite.need("rpc.statd"), "--foreground", "--no-notify"]))
        self.addCleanup(statd.terminate)
        eventually(lambda: suite.run(["rpcinfo", "-u", "127.0.0.1", "status"], check=False).returncode == 0, "statd")
        return statd

    def setUp(self):
        """The client holds a lock, and sm-notify has raised the state that statd has read."""
        super().setUp()
        self.addCleanup(self.fs, "remove", self.name, "--force")
        self.statd = self.start_statd()
        self.file = self.nfs.create(self.root, "file")
        self.state = int.from_bytes(STATE.read_bytes(), sys.byteorder)
        self.host = self.enterContext(nlm.Host(self.node.endpoint("nfs"), state=self.state))
        self.lock()
        (STATE.parent / "sm/127.0.0.1").write_text(f"0100007f 000186b5 00000003 00000010 {'0' * 32} 127.0.0.1 host\n")
        suite.run([suite.need("sm-notify"), "-d", "-f"])
        self.assertEqual(int.from_bytes(STATE.read_bytes(), sys.byteorder), self.state + 2)

    def lock(self):
        self.assertEqual(self.host.ask(nlm.LOCK, self.file), "GRANTED")
        eventually(lambda: self.fs("nlm", "list", self.name)["clients"][0]["statd_confirmed"], "statd is confirmed")

    def is_locked(self):
        return self.host.ask(nlm.TEST, self.file, pid=2) != "GRANTED"

    def check_that_a_restart_of_statd_frees_nothing(self):
        self.statd.terminate()
        self.statd.wait()
        self.start_statd()
        time.sleep(SEVERAL_POLLS_SECONDS)
        self.assertTrue(self.is_locked())
        self.host.state += 2
        self.assertEqual(self.host.ask(nlm.LOCK, self.file, pid=2), "DENIED")

    def test_a_notice_frees_the_old_locks_only(self):
        self.host.notify("host", self.state + 2)
        self.assertFalse(self.is_locked())
        self.lock()
        self.check_that_a_restart_of_statd_frees_nothing()

    def test_without_a_notice_the_port_of_lockd_shows_that_the_client_runs_on(self):
        with socket.socket(type=socket.SOCK_DGRAM) as udp:
            udp.settimeout(60)
            register = self.host.message(1, words(nlm.NLM, 4, socket.IPPROTO_UDP, 4045), nlm.PORT_MAPPER, 2)
            udp.sendto(register, ("127.0.0.1", 111))
            self.assertEqual(udp.recv(100)[-4:], words(1))
        time.sleep(SEVERAL_POLLS_SECONDS)
        self.check_that_a_restart_of_statd_frees_nothing()


if __name__ == "__main__":
    if os.environ.get("CAIRN_TEST_NETWORK") != "statd":
        os.execvpe("unshare", ["unshare", "--net", "--mount-proc", "--pid", "--kill-child", "sh", "-ec", PREPARE, "sh",
                               sys.executable, *sys.argv], dict(os.environ, CAIRN_TEST_NETWORK="statd"))
    suite.main()
