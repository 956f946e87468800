#!/usr/bin/env python3
"""NFSv3's locks, in a network namespace of their own. The kernel's client is tested in tests/vm."""

import contextlib
import os
import pathlib
import socket
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import files, network, nfs, nfs4, nlm, suite  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402
from cairntest.nfs import opaque, words  # noqa: E402
from cairntest.nlm import CANCEL, GRANTED, LOCK, MESSAGE, RESULT, TEST, UNLOCK  # noqa: E402

A, B, SERVER = "127.0.0.2", "127.0.0.3", "127.0.0.9"
WHOLE_FILE = (1, 0, 0)


@unittest.skipUnless(os.environ.get("CAIRN_TEST_NETWORK") == "own", "namespaces need root")
class Locks(files.FileTest):
    settings = {"reactors": 2, "listen.nfs": "0.0.0.0", "nfs.lease": "5s"}

    def host(self, source, server=SERVER, **who):
        port = self.node.endpoint("nfs").rpartition(":")[2]
        return self.enterContext(nlm.Host(f"{server}:{port}", source=source, **who))

    def setUp(self):
        super().setUp()
        self.file = self.nfs.create(self.root, "file")
        self.a, self.b = self.host(A), self.host(B)
        self.expect("GRANTED", self.a, LOCK)

    def tearDown(self):
        self.fs("remove", self.name, "--force", "--yes")
        super().tearDown()

    def expect(self, result, host, procedure, *span, **how):
        self.assertEqual(host.ask(procedure, self.file, *span, **how), result)

    def clients(self):
        return {one["address"]: one for one in self.fs("nlm", "list", self.name)["clients"]}

    def wait_for_warning(self, address):
        warning = f"client {address} (host) may have restarted, but keeps its locks"
        eventually(lambda: warning in self.node.log_path.read_text(), "the node logs that it keeps the locks")

    def wait_for_waiters(self):
        eventually(lambda: self.node.metric("nlm_blocked_locks") == 0, "no request waits")

    def hand_over(self, *responses):
        """B waits for A's lock, and responds so to the grants."""
        with nlm.Daemons(B) as daemons:
            daemons.responses = list(responses)
            self.expect("BLOCKED", self.b, LOCK, block=True)
            self.expect("GRANTED", self.a, UNLOCK)
            grant = daemons.next()
            self.wait_for_waiters()
        return grant

    def test_ranges_conflict_between_owners_and_with_version_4(self):
        self.expect("GRANTED", self.a, TEST)
        self.expect("DENIED", self.a, LOCK, pid=2)
        self.expect("DENIED", self.host(A, server="127.0.0.8"), LOCK)
        self.expect("GRANTED", self.b, UNLOCK)
        self.expect("GRANTED", self.a, UNLOCK, 10, 10)
        self.expect((1, 0, 10), self.b, TEST, 9, 2)
        self.expect((1, 20, 0), self.b, TEST, 19, 2)
        other = self.enterContext(nfs4.Client(self.node.endpoint("nfs"))).begin()
        opened = other.open(self.root, "file")
        self.assert_fails("DENIED", other.lock, opened, 9, 2)
        other.lock(opened, 10, 10, shared=True)
        self.expect("DENIED", self.b, LOCK, 10, 1)
        self.expect("GRANTED", self.b, LOCK, 10, 1, shared=True)

    def test_a_late_copy_of_a_call_has_no_effect(self):
        self.expect("GRANTED", self.a, UNLOCK, xid=1 << 30)
        self.expect("GRANTED", self.a, LOCK)
        self.expect("GRANTED", self.a, UNLOCK, xid=1 << 30)
        self.expect(WHOLE_FILE, self.b, TEST)

    def test_a_blocked_lock_is_granted_from_the_mounted_address(self):
        grant = self.hand_over()
        self.assertEqual((grant.procedure, grant.source), (GRANTED, SERVER))
        self.assertEqual(opaque("cookie") + grant.rest, self.b.arguments(TEST, self.file))
        self.expect(WHOLE_FILE, self.a, TEST)
        self.expect("DENIED", self.b, CANCEL, block=True)

    def test_a_refused_grant_is_taken_back(self):
        self.hand_over("DENIED")
        self.expect("GRANTED", self.a, TEST)

    def test_a_grant_stays_if_only_its_repetition_is_refused(self):
        self.hand_over(None, "DENIED")
        self.expect(WHOLE_FILE, self.a, TEST)

    def test_a_refused_upgrade_does_not_unlock(self):
        for host in (self.a, self.b):
            self.expect("GRANTED", host, LOCK, shared=True)
        self.hand_over("DENIED")
        self.expect("DENIED", self.a, LOCK)

    def test_no_lock_is_taken_for_a_client_that_has_cancelled_or_is_unreachable(self):
        self.enterContext(nlm.Daemons(B))
        for host in (self.b, self.b, self.host("127.0.0.4")):
            self.expect("BLOCKED", host, LOCK, block=True)
        self.expect("GRANTED", self.b, CANCEL, block=True)
        self.expect("GRANTED", self.a, UNLOCK)
        self.wait_for_waiters()
        self.expect("GRANTED", self.a, TEST)

    def test_the_message_forms_get_their_results_as_calls(self):
        daemons = self.enterContext(nlm.Daemons(B))

        def send(procedure, code, **how):
            self.b.datagram(procedure + MESSAGE, self.b.arguments(procedure, self.file, **how))
            result = daemons.next()
            self.assertEqual(result[:3], (procedure + RESULT, SERVER, b"cookie"))
            self.assertEqual(nlm.CODES[nfs.Reader(result.rest).word()], code)
        send(TEST, "DENIED")
        send(LOCK, "BLOCKED", block=True)
        send(CANCEL, "GRANTED", block=True)
        send(UNLOCK, "GRANTED")
        send(LOCK, "BLOCKED", block=True)
        self.expect("GRANTED", self.a, UNLOCK)
        grant = daemons.next()
        self.assertEqual(grant.procedure, GRANTED + MESSAGE)
        self.b.datagram(GRANTED + RESULT, opaque(grant.cookie) + words(0))
        self.wait_for_waiters()
        self.expect(WHOLE_FILE, self.a, TEST)

    def test_a_lock_outlives_a_crash_and_silence_while_an_idle_session_ends(self):
        self.expect("DENIED", self.b, LOCK)
        self.crash()
        a, b = self.host(A), self.host(B)
        self.expect("DENIED", b, LOCK, reclaim=True)
        eventually(lambda: list(self.clients()) == [A], "the idle session ends")
        self.expect("DENIED", b, LOCK)
        self.expect("GRANTED", a, LOCK, reclaim=True)
        self.expect("GRANTED", a, UNLOCK)
        self.expect("GRANTED", b, LOCK)

    def test_only_a_clients_own_restart_frees_its_locks(self):
        self.b.notify("host", 5)
        self.a.notify("other", 5)
        self.a.notify("host", 3)
        self.expect(WHOLE_FILE, self.b, TEST)
        self.a.notify("HOST.example.org", 5)
        self.expect("GRANTED", self.b, LOCK)
        self.b.raw(nlm.FREE_ALL, opaque("host") + words(3))
        self.expect("GRANTED", self.a, TEST)

    def test_a_user_of_the_client_does_not_free_the_locks_of_its_kernel(self):
        self.expect("GRANTED", self.a, UNLOCK)
        self.a.datagram(LOCK, self.a.arguments(LOCK, self.file), port=700)
        self.expect("GRANTED", self.a, UNLOCK)
        self.a.notify("host", 5)
        self.expect(WHOLE_FILE, self.b, TEST)
        self.a.notify("host", 5, port=701)
        self.expect("GRANTED", self.b, TEST)

    def test_a_new_state_in_a_lock_is_no_restart_without_statd(self):
        self.a.state = 5
        self.expect("DENIED", self.a, LOCK, pid=2)
        self.a.notify("host", 5)
        self.expect(WHOLE_FILE, self.b, TEST)

    def test_a_lock_shows_a_restart_only_by_a_new_state_and_a_new_lockd(self):
        address = "127.0.0.15"
        daemons = self.enterContext(nlm.Daemons(address))
        self.expect("GRANTED", self.a, UNLOCK)
        self.expect("GRANTED", self.host(address), LOCK)
        for state, daemons.state, daemons.lockd_port, result in (
                (5, 3, 111, "DENIED"), (5, 5, 111, "DENIED"), (5, 5, 112, "DENIED"), (7, 7, 113, "GRANTED")):
            self.expect(result, self.host(address, state=state), LOCK, pid=2)

    def test_a_restart_that_only_a_poll_shows_frees_no_lock(self):
        daemons = self.enterContext(nlm.Daemons(A, state=77))
        eventually(lambda: daemons.state_queries >= 2, "statd is asked")
        self.expect(WHOLE_FILE, self.b, TEST)
        daemons.state = 3
        eventually(lambda: self.clients()[A]["statd_confirmed"], "the state is confirmed")
        self.a.notify("host", 1)
        self.expect(WHOLE_FILE, self.b, TEST)
        for daemons.state, daemons.lockd_port in ((1, 112), (15, 112)):  # another machine has taken the address
            asked = daemons.state_queries
            eventually(lambda: daemons.state_queries >= asked + 2, "statd is asked")
            self.expect(WHOLE_FILE, self.b, TEST)
        daemons.state, daemons.lockd_port = 5, 112
        asked = daemons.state_queries
        eventually(lambda: daemons.state_queries >= asked + 2, "statd is asked")
        eventually(lambda: "nlm_unconfirmed_restart" in self.node.cli("--json", "health").stdout, "health warns")
        self.expect(WHOLE_FILE, self.b, TEST)

    def test_a_statd_that_has_started_before_sm_notify(self):
        address = "127.0.0.4"
        host, daemons = self.host(address), self.enterContext(nlm.Daemons(address))
        self.expect("GRANTED", self.a, UNLOCK)
        for after_notice in ("GRANTED", WHOLE_FILE):  # The second is a repetition.
            self.expect("GRANTED", host, LOCK)
            eventually(lambda: self.clients()[address]["statd_confirmed"], "the state is confirmed")
            daemons.runs_lockd = after_notice != "GRANTED"  # The first comes before the boot's first mount.
            host.notify("host", 5)
            daemons.runs_lockd = True
            self.expect(after_notice, self.b, TEST)
        daemons.state = host.state = 5  # statd restarts
        asked = daemons.state_queries
        eventually(lambda: daemons.state_queries >= asked + 2, "statd is asked")
        self.expect("DENIED", host, LOCK, pid=2)
        daemons.runs_lockd = False
        host.notify("host", 7)
        self.expect("GRANTED", self.b, TEST)

    def test_a_notice_frees_nothing_if_the_running_daemons_may_have_locked(self):
        address = "127.0.0.14"
        host, daemons = self.host(address), self.enterContext(nlm.Daemons(address))
        self.expect("GRANTED", self.a, UNLOCK)
        for state in (3, 5):
            daemons.state = host.state = state
            self.expect("GRANTED", host, LOCK)
            eventually(lambda: self.clients()[address]["statd_confirmed"], "the state is confirmed")
            host.notify("host", state + 2)
            self.wait_for_warning(address)
            self.expect("DENIED", host, LOCK, pid=2)

    def test_a_counter_that_skips_a_boot_frees_locks_only_with_the_next_request(self):
        address = "127.0.0.31"
        daemons = self.enterContext(nlm.Daemons(address))
        self.expect("GRANTED", self.a, UNLOCK)
        self.expect("GRANTED", self.host(address), LOCK)
        eventually(lambda: self.clients()[address]["statd_confirmed"], "the state is confirmed")
        daemons.state, daemons.lockd_port = 7, 112
        self.wait_for_warning(address)
        self.expect(WHOLE_FILE, self.b, TEST)
        self.expect("GRANTED", self.host(address, state=7), LOCK, pid=2)

    def test_a_confirmed_statd_that_is_silent_frees_nothing(self):
        with nlm.Daemons(A):
            eventually(lambda: self.clients()[A]["statd_confirmed"], "the state is confirmed")
        self.a.state = 5
        self.assertRaises(ConnectionError, self.a.ask, LOCK, self.file, pid=2)
        self.expect(WHOLE_FILE, self.b, TEST)
        other = self.nfs.create(self.root, "other")

        def locks_again():
            with contextlib.suppress(ConnectionError):
                return self.host(A, state=5).ask(LOCK, other) == "GRANTED"
        eventually(locks_again, "the node stops waiting for statd")
        self.a.notify("host", 5)
        for file in (self.file, other):
            self.assertEqual(self.b.ask(TEST, file), WHOLE_FILE)

    def test_one_address_cannot_take_all_sessions(self):
        self.expect("GRANTED", self.a, UNLOCK)
        results = []
        for number in range(65):
            self.b.name = f"host{number}"
            results.append(self.b.ask(LOCK, self.file, shared=True))
        self.assertEqual(results, ["GRANTED"] * 64 + ["NOLOCKS"])

    def test_an_administrator_frees_the_locks_of_a_dead_client(self):
        self.assertRegex(self.node.cli("fs", "nlm", "list", self.name).stdout, f"{A} +host +{SERVER}")
        self.assertIn("holds no NFSv3 locks", self.node.cli("fs", "nlm", "release", self.name, B).stderr)
        self.assertIn("not a client's address", self.node.cli("fs", "nlm", "release", self.name, "host").stderr)
        self.fs("nlm", "release", self.name, A)
        self.expect("GRANTED", self.b, LOCK)
        self.expect("DENIED", self.a, LOCK)

    def test_exports_and_modes_apply(self):
        self.expect("FAILED", self.host(B, uid=7, gid=7), LOCK)
        self.expect("DENIED", self.host(B, uid=7, gid=7), LOCK, shared=True)
        self.fs("allow", self.name, B, "--read-only")
        self.expect("ROFS", self.b, LOCK)
        self.expect("DENIED", self.b, LOCK, shared=True)
        self.expect("FAILED", self.host(f"{network.SUBNET}.254"), TEST)

    def test_bad_calls_are_refused(self):
        self.expect("FBIG", self.b, LOCK, 2, (1 << 64) - 1)
        for handle in (b"", self.file[:-1] + bytes([self.file[-1] ^ 1])):
            self.assertEqual(self.b.ask(LOCK, handle), "STALE")
        self.assertEqual(self.b.ask(LOCK, self.root), "FAILED")
        self.assert_fails("RPC 2", self.b.raw, LOCK, b"", version=1)
        self.assert_fails("RPC 3", self.b.raw, 20, b"")
        self.assert_fails("RPC 4", self.b.raw, LOCK, self.b.arguments(LOCK, self.file)[:-4])
        with socket.socket(type=socket.SOCK_DGRAM) as udp:
            for data in (b"", b"x", bytes(20_000)):
                udp.sendto(data, self.b.server)
        self.b.datagram(0, b"")


@unittest.skipUnless(os.environ.get("CAIRN_TEST_NETWORK") == "own", "namespaces need root")
class ManualRelease(files.FileTest):
    settings = {**Locks.settings, "nfs.nlm_release": "manual"}
    host = Locks.host

    def test_no_sign_of_a_restart_frees_a_lock(self):
        file = self.nfs.create(self.root, "file")
        daemons = self.enterContext(nlm.Daemons(A))
        self.assertEqual(self.host(A).ask(LOCK, file), "GRANTED")
        daemons.state, daemons.lockd_port = 5, 112
        asked = daemons.state_queries
        eventually(lambda: daemons.state_queries >= asked + 2, "statd is asked")
        successor = self.host(A, state=5)
        successor.notify("host", 5)
        self.assertEqual(successor.ask(LOCK, file, pid=2), "DENIED")
        self.fs("nlm", "release", self.name, A)
        self.assertEqual(self.host(B).ask(LOCK, file), "GRANTED")


@unittest.skipUnless(os.environ.get("CAIRN_TEST_NETWORK") == "own", "namespaces need root")
class ReleaseWithoutPolls(files.FileTest):
    settings = {"listen.nfs": "0.0.0.0", "nfs.lease": "5s"}
    host = Locks.host

    def test_only_a_message_with_the_holders_name_frees_its_lock(self):
        file = self.nfs.create(self.root, "file")
        daemons = self.enterContext(nlm.Daemons(A))
        self.assertEqual(self.host(A).ask(LOCK, file), "GRANTED")
        daemons.state, daemons.lockd_port = 5, 112  # a NAT router has rebooted, or the address has a new owner
        asked = daemons.state_queries
        eventually(lambda: daemons.state_queries >= asked + 2, "statd is asked")
        other = self.host(A, name="other", state=5)
        other.notify("other", 5)
        self.assertEqual(other.ask(LOCK, file), "DENIED")
        self.assertEqual(self.host(A, state=5).ask(LOCK, file, pid=2), "GRANTED")
        daemons.state, daemons.lockd_port = 3, 113  # No reboot lowers the counter.
        self.assertEqual(self.host(A).ask(LOCK, file, pid=3), "DENIED")

    def test_a_late_notice_frees_nothing_while_lockd_keeps_its_random_port(self):
        file = self.nfs.create(self.root, "file")
        daemons = self.enterContext(nlm.Daemons(B))
        for daemons.lockd_port in (112, 113):  # In the second boot, statd starts first.
            self.assertEqual(self.host(B).ask(LOCK, file), "GRANTED")
        for daemons.state, daemons.lockd_port, result in ((5, 113, WHOLE_FILE), (7, 114, "GRANTED")):
            self.host(B).notify("host", daemons.state)
            self.assertEqual(self.host(B).ask(TEST, file, pid=2), result)


if __name__ == "__main__":
    if os.geteuid() == 0:
        network.enter_own_network()
    suite.main()
