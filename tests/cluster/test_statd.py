#!/usr/bin/env python3
"""NFSv3's locks of a client with the real rpcbind, statd and sm-notify, in namespaces of their own."""

import itertools
import os
import pathlib
import signal
import socket
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import files, nlm, suite  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402
from cairntest.nfs import opaque, words  # noqa: E402

STATE = pathlib.Path("/var/lib/nfs/state")
PREPARE = ("ip link set lo up; mount -t tmpfs none /run; mkdir /run/rpcbind; mount -t tmpfs none /var/lib/nfs; "
           'mkdir /var/lib/nfs/sm /var/lib/nfs/sm.bak; mount -t tmpfs none /proc/sys/fs; rpcbind; "$@"')
SEVERAL_POLLS_SECONDS = 4
SET, UNSET = 1, 2
LOCKD_PORT = 4045
STATD_PORTS = itertools.count(5000)  # A random port could repeat.


def stored_state():
    return int.from_bytes(STATE.read_bytes(), sys.byteorder)


class StatdTest(files.FileTest):
    settings = {"nfs.lease": "5s"}

    def start_statd(self):
        command = [suite.need("rpc.statd"), "--foreground", "--no-notify", "--port", str(next(STATD_PORTS))]
        statd = self.enterContext(subprocess.Popen(command))
        self.addCleanup(statd.terminate)
        eventually(lambda: suite.run(["rpcinfo", "-u", "127.0.0.1", "status"], check=False).returncode == 0, "statd")
        return statd

    def stop_statd(self):
        self.statd.terminate()
        self.statd.wait()

    def register_lockd(self, port):
        with socket.socket(type=socket.SOCK_DGRAM) as udp:
            udp.settimeout(60)
            mapping = words(nlm.NLM, 4, socket.IPPROTO_UDP, port)
            for procedure in (UNSET, SET):
                udp.sendto(self.host.message(procedure, mapping, nlm.PORT_MAPPER, 2), ("127.0.0.1", 111))
                reply = udp.recv(100)
            self.assertEqual(reply[-4:], words(1))

    def setUp(self):
        super().setUp()
        self.addCleanup(self.fs, "remove", self.name, "--force", "--yes")
        self.statd = self.start_statd()
        self.file = self.nfs.create(self.root, "file")
        self.host = self.enterContext(nlm.Host(self.node.endpoint("nfs"), state=stored_state()))
        self.register_lockd(LOCKD_PORT)
        self.lock()

    def reboot(self, lockd_port, statd_first):
        """The node gets no notice."""
        self.stop_statd()
        self.register_lockd(lockd_port)
        before = stored_state()
        if statd_first:
            self.statd = self.start_statd()
        (STATE.parent / "sm/127.0.0.1").write_text(f"0100007f 000186b5 00000003 00000010 {'0' * 32} 127.0.0.1 host\n")
        with subprocess.Popen([suite.need("sm-notify"), "-d", "-f"], stderr=subprocess.DEVNULL) as notifier:
            try:
                eventually(lambda: stored_state() == before + 2, "the state is raised")
            finally:
                notifier.terminate()
        if not statd_first:
            self.statd = self.start_statd()
        self.host.state = before if statd_first else before + 2

    def lock(self):
        self.assertEqual(self.host.ask(nlm.LOCK, self.file), "GRANTED")
        eventually(lambda: self.fs("nlm", "list", self.name)["clients"][0]["statd_confirmed"], "statd is confirmed")

    def reconnect(self):
        self.host = self.enterContext(nlm.Host(self.node.endpoint("nfs"), state=self.host.state))

    def is_locked(self):
        return self.host.ask(nlm.TEST, self.file, pid=2) != "GRANTED"

    def check_that_a_restart_of_statd_frees_nothing(self):
        self.stop_statd()
        self.start_statd()
        time.sleep(SEVERAL_POLLS_SECONDS)
        self.assertTrue(self.is_locked())
        self.host.state += 2
        self.assertEqual(self.host.ask(nlm.LOCK, self.file, pid=2), "DENIED")

    def reboot_with_notice(self):
        self.reboot(LOCKD_PORT + 1, statd_first=True)
        self.host.notify("host", stored_state())
        self.assertFalse(self.is_locked())
        self.lock()

    def check_that_only_a_new_lock_frees_the_old_one(self):
        time.sleep(SEVERAL_POLLS_SECONDS)
        self.assertTrue(self.is_locked())
        self.reconnect()
        self.assertEqual(self.host.ask(nlm.LOCK, self.file, pid=3), "GRANTED")
        self.host.notify("host", stored_state())
        self.assertTrue(self.is_locked())


class FixedLockdPort(StatdTest):
    """On a node of its own, which has never seen another port at this address."""

    def test_a_reboot_with_a_fixed_port_of_lockd(self):
        self.reboot(LOCKD_PORT, statd_first=False)
        self.host.notify("host", stored_state())
        self.assertFalse(self.is_locked())
        self.lock()
        self.host.notify("host", stored_state())
        self.assertTrue(self.is_locked())


class StatdBeforeSmNotify(StatdTest):
    def test_a_notice_frees_the_old_locks_only(self):
        self.reboot_with_notice()
        self.check_that_a_restart_of_statd_frees_nothing()

    def test_a_lock_before_the_notice_stays(self):
        self.reboot(LOCKD_PORT + 1, statd_first=True)
        self.reconnect()
        self.lock()
        self.host.notify("host", stored_state())
        self.check_that_a_restart_of_statd_frees_nothing()

    def test_a_restart_of_statd_frees_nothing_if_no_notice_has_come(self):
        self.reboot(LOCKD_PORT + 1, statd_first=True)
        self.reconnect()
        self.lock()
        self.check_that_a_restart_of_statd_frees_nothing()

    def test_new_daemons_with_the_same_state_may_be_those_of_a_nat_host(self):
        self.stop_statd()
        self.register_lockd(LOCKD_PORT + 1)
        self.start_statd()
        time.sleep(SEVERAL_POLLS_SECONDS)
        self.reconnect()
        self.assertEqual(self.host.ask(nlm.LOCK, self.file, pid=2), "DENIED")

    def test_a_reboot_without_a_notice(self):
        self.reboot(LOCKD_PORT + 1, statd_first=False)
        self.check_that_only_a_new_lock_frees_the_old_one()

    def test_one_slow_response_of_statd_does_not_hide_a_later_reboot(self):
        self.reconnect()
        self.statd.send_signal(signal.SIGSTOP)
        try:
            self.lock()
        finally:
            self.statd.send_signal(signal.SIGCONT)
        time.sleep(SEVERAL_POLLS_SECONDS)
        self.reboot_with_notice()

    def test_a_second_reboot_shows_the_state_of_the_first_notice(self):
        self.reboot_with_notice()
        self.reboot(LOCKD_PORT + 2, statd_first=True)
        self.check_that_only_a_new_lock_frees_the_old_one()
        self.check_that_a_restart_of_statd_frees_nothing()

    def test_a_late_notice_frees_nothing_while_statd_is_slow(self):
        self.reboot(LOCKD_PORT + 1, statd_first=True)
        self.reconnect()
        self.lock()
        self.statd.send_signal(signal.SIGSTOP)
        with socket.socket(type=socket.SOCK_DGRAM) as udp:
            address, _, port = self.node.endpoint("nfs").rpartition(":")
            notice = self.host.message(nlm.NOTIFY, opaque("host") + words(stored_state()), nlm.NSM, 1)
            udp.sendto(notice, (address, int(port)))
        time.sleep(SEVERAL_POLLS_SECONDS)
        self.statd.send_signal(signal.SIGCONT)
        self.assertTrue(self.is_locked())


if __name__ == "__main__":
    if os.environ.get("CAIRN_TEST_NETWORK") != "statd":
        os.execvpe("unshare", ["unshare", "--net", "--mount-proc", "--pid", "--kill-child", "sh", "-ec", PREPARE, "sh",
                               sys.executable, *sys.argv], dict(os.environ, CAIRN_TEST_NETWORK="statd"))
    suite.main()
