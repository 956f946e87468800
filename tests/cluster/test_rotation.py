#!/usr/bin/env python3
"""`cairn cluster rotate-keys` while clients work, and the secrets on devices that leave the cluster."""

import functools
import json
import mmap
import os
import pathlib
import shutil
import ssl
import sys
import threading
import time
import types
import unittest
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import files, health, network, s3, smb, srpc, suite, vhost  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.admin_api import AdminApi  # noqa: E402
from cairntest.checked_load import CheckedLoad, Snapshots, Worker, require  # noqa: E402
from cairntest.cluster import Cluster, Member, eventually  # noqa: E402
from cairntest.tenants import User  # noqa: E402

ROTATE = ("cluster", "rotate-keys")
HALF_ERASED = bytes(1 << 20) + b"s" * (1 << 20) + f"cairn erasing {'1' * 32} 0".encode().ljust(1 << 20, b"\0")


class Guest(Worker):
    def __init__(self, cluster, name, disk):
        super().__init__(cluster, name)
        self.disk = disk

    def step(self):
        offset, data = self.rng.randrange(64) << 20, self.rng.randbytes(4096)
        self.disk.write(offset, data)
        require(self.disk.read(offset, len(data)) == data, "the guest reads other data")


class FileWriter(Worker):
    def __init__(self, cluster, top):
        super().__init__(cluster, top.name)
        self.path = top / top.name

    def step(self):
        data = self.rng.randbytes(100_000)
        with open(self.path, "xb", buffering=0) as file:
            file.write(data)
            os.fsync(file.fileno())
        require(self.path.read_bytes() == data, "the mount reads other data")
        self.path.unlink()


class ShareWriter(Worker):
    """Keeps one handle, which a restart of Samba would end."""

    def __init__(self, cluster, client):
        super().__init__(cluster, "smb")
        self.client, self.file = client, client.open("smb")

    def step(self):
        data = self.rng.randbytes(30_000)
        self.client.write(self.file, 0, data)
        require(self.client.read(self.file, 0, len(data)) == data, "the share reads other data")


def reread_ready_files(*members):
    for member in members:
        member.ready = json.loads(member.ready_path.read_text())


def advance_to(node, phase, **options):
    while AdminApi(node).ok("POST", "/v1/cluster/rotate-keys", options)["phase"] != phase:
        pass
    reread_ready_files(node)


def etcd_accepts(node, secrets):
    context = ssl.create_default_context(cafile=node.data / "etcd/authority.crt")
    context.load_cert_chain(secrets / "etcd/node.crt", secrets / "etcd/node.key")
    address = json.loads((node.data / "cluster.json").read_text())["etcd_client"]
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    try:
        opener.open(f"https://{address}/version", timeout=30).close()
    except OSError:
        return False
    return True


def s3_client(node, key, **options):
    return s3.Client(node.endpoint(), key["access_key"], key["secret_key"], **options)


def opened_by(node, secrets):
    """The services of `node` that accept the secrets in a data directory."""
    api = AdminApi(node)
    api.token = (secrets / "admin_token").read_text().strip()
    ping = srpc.run("srpc-ping", node.endpoint("srpc"), "-c", 1, "--key-file", secrets / "cluster_key",
                    *(["--tls"] if node.endpoint("srpc").startswith(network.SUBNET) else []))
    accepted = {"admin": api.call("GET", "/v1/identity").status == 200, "srpc": ping.returncode == 0,
                "etcd": (secrets / "etcd").exists() and etcd_accepts(node, secrets)}
    return {service for service, accepts in accepted.items() if accepts}


class Rotation(vhost.VhostMixin, unittest.TestCase):
    def copy_secrets(self, node):
        folder = pathlib.Path(self.folder())
        for name in ("cluster_key", "admin_token", "credentials.json", "etcd/node.crt", "etcd/node.key"):
            if (node.data / name).exists():
                (folder / name).parent.mkdir(exist_ok=True)
                shutil.copy(node.data / name, folder / name)
        return folder

    def assert_fails(self, node, words, text):
        done = node.cli(*words, timeout=600)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        self.assertIn(text, done.stderr)

    def assert_only_new_secrets_work(self, node, old):
        eventually(lambda: opened_by(node, node.data) == {"admin", "srpc", "etcd"}, "the new secrets work")
        self.assertEqual(opened_by(node, old), set())
        first_key = json.loads((old / "credentials.json").read_text())
        self.assertEqual(s3_client(node, first_key).request("GET").code, "InvalidAccessKeyId")

    def client_key(self, name, *scope):
        path = f"{self.folder()}/key"
        self.members[0].answer("client-key", "create", name, *scope, "--output", path)
        return path

    def test_under_load_with_a_node_down(self):
        self.rotate_under_load(self.enterContext(Cluster(3)), with_smb=False)

    def test_the_same_between_machines_with_tls_and_smb(self):
        cluster = self.enterContext(network.NetworkCluster(3))
        self.assertEqual(cluster.nodes[0].answer("status")["network_encryption"], "tcp")
        self.rotate_under_load(cluster, with_smb=True)

    def rotate_under_load(self, cluster, with_smb):
        first, second, down = cluster.nodes
        self.members = [first, second]
        old, copied = self.copy_secrets(first), self.copy_secrets(first) / "cluster_key"
        self.assertEqual(opened_by(second, old), {"admin", "srpc", "etcd"})
        self.assert_fails(first, [*ROTATE, "--without", down.id], "is up")
        down.stop()
        self.assert_fails(first, ROTATE, f"--without {down.id[:8]}")

        first.answer("fs", "create", "f")
        for volume in ("guest", "limited"):
            first.answer("volume", "create", volume, "64MiB")
        own_key = first.answer("key", "create", "--user", "admin")
        for node in cluster.nodes:
            node.s3 = functools.partial(s3_client, node, own_key)
        load = CheckedLoad(cluster)
        # That worker uses the admin token.
        load.workers = [worker for worker in load.workers if not isinstance(worker, Snapshots)]
        for volume, key in (("guest", None), ("limited", self.client_key("volume", "--volume", "limited"))):
            load.workers.append(Guest(cluster, volume, self.attach(self.launch(volume, key_file=key).wait_ready())))
        if with_smb:
            smb.add_user(first, "alice")
            first.answer("fs", "create", "share")
            first.answer("share", "create", "share", "--fs", "share", "--user", "alice")
            eventually(lambda: {smb.state(first), smb.state(second)} == {"serving"}, "Samba serves", 180)
            load.workers.append(ShareWriter(cluster, self.enterContext(smb.Client(second, "share"))))
        for options in ((), ("--key-file", copied), ("--key-file", self.client_key("files", "--fs", "f"))):
            load.workers.append(FileWriter(cluster, self.enterContext(files.mounted(first, "f", *options))[0]))
        with load:
            for worker in load.workers:
                worker.last_failure = None  # Unlike the count, it includes commands that a host has retried.
                worker.cluster = types.SimpleNamespace(nodes=self.members)  # No client calls a node that is starting.
            self.assert_fails(first, [*ROTATE, "--without", down.id], "may be in use for a bucket")
            self.assert_fails(first, [*ROTATE, "--revoke-s3", "--without", down.id], "still use the old cluster key")
            self.assertIn("rotation_unfinished", health.problems(second))
            self.assert_fails(second, ["cluster", "token"], "during a rotation")
            load.wait_for_progress()
            shutil.copy(first.data / "cluster_key", copied)
            answer = second.answer(*ROTATE, "--without", down.id, timeout=600)
            reread_ready_files(first, second)
            load.wait_for_progress()
            self.assertEqual(load.failures(), {})
            self.assertEqual(answer["admin_token"], first.ready["admin_token"])
            # etcd lost its quorum at each restart of a member.
            self.assertNotIn("has a corrupt database", first.log() + second.log())
            self.assertEqual(answer["left_out"], [down.id[:8]])
            self.assertIn("the first access key", answer["replaced"])

            joiner = cluster.make_node()
            if isinstance(cluster, network.NetworkCluster):
                self.addCleanup(joiner.machine.close)
            self.addCleanup(joiner.close)
            self.assertRaisesRegex(nodes.NodeError, "keys were rotated", joiner.start)
            down.token = first.answer("cluster", "token")["join_token"]
            down.start()
            cluster.wait_healthy()
            self.members.append(down)
            load.wait_for_progress()
        for node in cluster.nodes:
            self.assert_only_new_secrets_work(node, old)
        self.assertEqual(load.failures(), {}, "while the node returned")

    def test_a_crash_after_each_phase(self):
        cluster = self.enterContext(Cluster(3))
        first = cluster.nodes[0]
        old = self.copy_secrets(first)
        for number, phase in enumerate(("prepared", "added", "switched", "retired")):
            node = cluster.nodes[number % 3]
            request = urllib.request.Request(f"http://{node.endpoint('admin')}/v1/cluster/rotate-keys", b"{}",
                                             {"Authorization": "Bearer " + node.ready["admin_token"],
                                              "Content-Type": "application/json"})
            with urllib.request.urlopen(request, timeout=600) as reply:
                self.assertEqual(json.load(reply)["phase"], phase)
            node.kill()
            node.start()
            reread_ready_files(*cluster.nodes)
            cluster.wait_healthy()
            self.assertEqual(len({one["node"] for one in node.answer("device", "list", "--all")["devices"]}), 3)
        self.assertEqual(first.answer(*ROTATE, timeout=600)["admin_token"], first.ready["admin_token"])
        cluster.nodes[1].restart()  # with its outdated join token
        cluster.wait_healthy()
        self.assertNotIn("rotation_unfinished", health.problems(first))
        for node in cluster.nodes:
            self.assert_only_new_secrets_work(node, old)

    def test_a_node_that_fails_midway_is_locked_out(self):
        cluster = self.enterContext(Cluster(3))
        first, second, lost = cluster.nodes
        advance_to(first, "switched")
        lost.kill()
        known = self.copy_secrets(lost)
        self.assertIn("srpc", opened_by(first, known))
        first.answer(*ROTATE, "--without", lost.id, timeout=600)
        reread_ready_files(first, second)
        self.assertNotIn(first.ready["admin_token"].encode(), (lost.data / "rotation").read_bytes())
        for node in (first, second):
            self.assert_only_new_secrets_work(node, known)
        lost.token = first.answer("cluster", "token")["join_token"]
        lost.start()
        cluster.wait_healthy()
        self.assert_only_new_secrets_work(lost, known)
        eventually(lambda: "rotation_unfinished" not in health.problems(lost), "the warning ends")

    def test_a_leak_during_a_rotation_causes_another(self):
        node = self.enterContext(Member("512MiB", settings={"srpc.keys": "required"}))
        spare = str(node.folder / "spare")
        node.answer("device", "add", spare)
        node.answer("device", "drain", spare)
        for options, removes, continued in (((), False, True), (("--revoke-s3",), False, False), ((), True, False)):
            advance_to(node, "switched")
            known = self.copy_secrets(node)
            if removes:
                node.answer("device", "remove", spare)
            self.assertEqual(node.answer(*ROTATE, *options, timeout=600)["continued"], continued)
            reread_ready_files(node)
            self.assertEqual("srpc" in opened_by(node, known), continued)

    def test_a_device_that_comes_and_goes_causes_another(self):
        node = self.enterContext(Member("512MiB", settings={"srpc.keys": "required"}))
        advance_to(node, "switched")
        known = self.copy_secrets(node)
        for verb in ("add", "drain", "remove"):
            node.answer("device", verb, str(node.folder / "spare"))
        self.assertFalse(node.restart().answer(*ROTATE, timeout=600)["continued"])
        reread_ready_files(node)
        self.assertNotIn("srpc", opened_by(node, known))

    def test_the_loss_of_a_disk_undoes_no_revocation(self):
        node = Member("512MiB")
        lost, kept = node.folder / "a", node.folder / "b"
        node.settings["device.path"] = f"{lost},{kept}"
        self.enterContext(node)
        keys = [{"access_key": node.access_key, "secret_key": node.secret_key}, node.answer("user", "create", "al")]
        keys.append(node.restart().answer(*ROTATE, "--revoke-s3", timeout=600))
        reread_ready_files(node)
        node.answer("user", "disable", "al")
        node.kill()
        lost.unlink()
        node.settings["device.path"] = kept
        node.start().answer("--yes", "device", "remove", str(lost), "--lost")
        eventually(lambda: [s3_client(node, key).request("GET").status for key in keys] == [403, 403, 200],
                   "only the new key works")

    def test_an_older_data_directory_undoes_nothing(self):
        node = Member(settings={"srpc.keys": "required"})
        node.settings["device.path"] = node.folder / "disk"
        self.enterContext(node)
        old, first_key = self.copy_secrets(node), node.access_key
        node.stop()
        shutil.copytree(node.data, node.folder / "backup")

        def restore():
            node.kill()
            shutil.rmtree(node.data)
            shutil.copytree(node.folder / "backup", node.data)
            node.start()
        advance_to(node.start(), "switched", revoke_s3=True)
        restore()
        self.assertIn("--revoke-s3", health.wait_for(node, "rotation_unfinished")["cure"])
        self.assert_fails(node, [*ROTATE, "--keep-s3"], "without --keep-s3")
        revoked = node.answer(*ROTATE, timeout=600)["access_key"]
        reread_ready_files(node)
        last = node.answer(*ROTATE, "--revoke-s3", timeout=600)["access_key"]
        reread_ready_files(node)
        node.answer("key", "remove", last)
        new = self.copy_secrets(node)
        restore()
        self.assertEqual((opened_by(node, new), opened_by(node, old)), ({"admin", "srpc"}, set()))
        self.assertNotRegex(json.dumps(node.answer("key", "list")), f"{first_key}|{revoked}")
        self.assertNotIn("rotation_unfinished", health.problems(node))

    def test_pending_work_outlasts_the_phases(self):
        cluster = self.enterContext(Cluster(3))
        first, *others = cluster.nodes
        advance_to(first, "retired", revoke_s3=True)
        for node in others:
            node.kill()
        self.assert_fails(first, [*ROTATE, "--without", others[0].id, "--without", others[1].id], "more than half")
        first.restart()
        self.assertIn("--revoke-s3", health.wait_for(first, "rotation_unfinished")["cure"])
        known = self.copy_secrets(first)
        for node in others:
            node.start()
        cluster.wait_healthy()
        self.assertIn("the first access key", first.answer(*ROTATE, timeout=600)["replaced"])
        reread_ready_files(*cluster.nodes)
        self.assert_only_new_secrets_work(first, known)

    def test_logins_and_the_first_access_key_end(self):
        node = self.enterContext(Member())
        smb.add_user(node, "alice")

        def log_in():
            api = AdminApi(node)
            api.token = suite.run([nodes.bin_folder() / "cairn", "--data", node.data, "login", "alice"],
                                  input=smb.PASSWORD.encode() + b"\n").stdout.strip()
            self.assertEqual(api.send("GET", "/v1/self").status, 200)
            return api
        login, old_key = log_in(), (node.access_key, node.secret_key)
        answer = node.answer(*ROTATE, timeout=600)
        self.assertEqual(login.send("GET", "/v1/self").status, 401)
        self.assertRegex(str(answer["not_replaced"]), "kms rotate --sse-s3.*a plain copy drops the encryption")
        node.restart()
        log_in()
        with self.assertRaises(s3.S3Error) as refused:
            s3.Client(node.endpoint(), *old_key).create_bucket("old")
        self.assertEqual(refused.exception.code, "InvalidAccessKeyId")
        s3.Client(node.endpoint(), answer["access_key"], answer["secret_key"]).create_bucket("new")

    def test_a_first_access_key_in_use_needs_a_choice(self):
        node = self.enterContext(Member(settings={"srpc.keys": "required"}))
        old, admin = self.copy_secrets(node), User(node.endpoint(), "admin", node.access_key, node.secret_key)
        temporary, swift = admin.session(), admin.swift()

        def accepted():
            return [reply.status < 300 for reply in (admin.request("GET"), temporary.request("GET"), swift("GET", ""))]
        eventually(lambda: node.answer("key", "list")["keys"][0]["last_used_unix_ns"], "the use is recorded")
        self.assert_fails(node, ROTATE, f"{node.access_key} has been used")
        both = AdminApi(node).call("POST", "/v1/cluster/rotate-keys", {"keep_s3": True, "revoke_s3": True})
        self.assertEqual(both.status, 400)
        self.assertEqual(opened_by(node, old), {"admin", "srpc"})
        self.assertNotIn("rotation_unfinished", health.problems(node))

        self.assertIn(node.access_key, node.answer(*ROTATE, "--keep-s3", timeout=600)["not_replaced"][0]["cure"])
        reread_ready_files(node)
        self.assertEqual((opened_by(node, old), accepted()), (set(), [True] * 3))
        node.answer(*ROTATE, "--revoke-s3", timeout=600)
        reread_ready_files(node)
        self.assertEqual(accepted(), [False] * 3)

    def test_a_single_node_recovers_the_new_secrets_from_its_device(self):
        node = Member(settings={"srpc.keys": "required"})
        node.settings["device.path"] = node.folder / "disk"
        self.enterContext(node)
        old = self.copy_secrets(node)
        self.assertIn("NOT REPLACED", node.cli(*ROTATE, timeout=600).stdout)
        new = self.copy_secrets(node)
        node.kill()
        shutil.rmtree(node.data)
        node.start()
        self.assertEqual((opened_by(node, new), opened_by(node, old)), ({"admin", "srpc"}, set()))


def secrets_on(path, secrets):
    with open(path, "rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as content:
        return {secret for secret in secrets if content.find(secret.encode()) >= 0}


def secrets_of(node):
    """Three from the node record, and a new one that only the system group has."""
    stored = node.answer("key", "create", "--user", "admin")["secret_key"]
    return {(node.data / "cluster_key").read_text().strip(), node.ready["admin_token"], node.secret_key, stored}


class Erasure(unittest.TestCase):
    def test_a_removed_device(self):
        node = self.enterContext(Member("512MiB"))
        path, secrets = str(node.data / "device0"), secrets_of(node)
        self.assertEqual(secrets_on(path, secrets), secrets)
        node.answer("checkpoint")
        node.answer("device", "add", str(node.folder / "second"))
        node.answer("device", "drain", path)
        removed = node.answer("device", "remove", path)
        self.assertTrue(removed["erased"] or removed["erasing"])
        eventually(lambda: f"{path} is erased" in node.log(), "the erasure ends")
        self.assertEqual(secrets_on(path, secrets), set())

        node.answer("device", "add", path)
        node.answer("device", "drain", path)
        node.stop()
        os.rename(path, node.folder / "unplugged")
        self.assertRegex(node.start().cli("device", "remove", path).stdout, "(?s)not zeroed.*cluster rotate-keys")

    def test_a_crash_in_a_removal_leaves_no_secret_unreported(self):
        node = self.enterContext(Member("512MiB"))
        path, secrets = str(node.folder / "second"), secrets_of(node)
        node.answer("device", "add", path)
        node.answer("device", "drain", path)
        device = next(one["id"] for one in node.answer("device", "list")["devices"] if one["path"] == path)
        # As after a crash before the change of the map.
        marker = node.data / f"erasing-{device}"
        marker.write_text(path)
        self.assertFalse({"device_erasing", "device_not_erased"} & set(health.problems(node.restart())))
        self.assertTrue(secrets_on(path, secrets))
        marker.unlink()
        with open(path, "rb") as disk:
            header = os.pread(disk.fileno(), 64, 0)
            removal = threading.Thread(target=node.cli, args=("device", "remove", path))
            removal.start()
            while removal.is_alive() and os.pread(disk.fileno(), 64, 0) == header:
                time.sleep(0.0002)
        node.kill()
        removal.join()
        node.start()
        eventually(lambda: "device_not_erased" in health.problems(node) or not secrets_on(path, secrets),
                   "the device is reported or erased")

    def test_a_restart_resumes_only_on_the_same_disk(self):
        node = self.enterContext(Member("512MiB"))
        node.stop()
        same, other = node.folder / "same", node.folder / "other"
        for digit, path in (("1", same), ("2", other)):
            path.write_bytes(HALF_ERASED)
            (node.data / f"erasing-{digit * 32}").write_text(str(path))
        node.start()
        health.wait_for(node, "device_not_erased", str(other))
        (node.data / f"erasing-{'2' * 32}").unlink()
        eventually(lambda: not {"device_erasing", "device_not_erased"} & set(health.problems(node)), "the reports end")
        self.assertFalse(any(same.read_bytes()))
        self.assertTrue(other.read_bytes() == HALF_ERASED)

    def test_a_removed_node(self):
        cluster = self.enterContext(Cluster(3, "512MiB"))
        leaving = cluster.nodes[0]
        path, secrets = leaving.data / "device0", secrets_of(leaving)
        secrets.add(json.loads((leaving.data / "cluster.json").read_text())["authority_key"].splitlines()[2])
        eventually(lambda: secrets_on(path, secrets) == secrets, "the device has the secrets")
        staying = cluster.add()
        unfinished = leaving.folder / "unfinished"
        unfinished.write_bytes(HALF_ERASED)
        (leaving.data / f"erasing-{'1' * 32}").write_text(str(unfinished))
        self.assertIn("data directory keeps", staying.cli("node", "remove", leaving.id, timeout=900).stdout)
        self.assertEqual(leaving.process.wait(nodes.STOP_SECONDS), 0)
        leaving.process = None
        self.assertEqual(secrets_on(path, secrets), set())
        self.assertFalse(any(unfinished.read_bytes()))
        self.assertRaisesRegex(nodes.NodeError, "removed from its cluster", leaving.start)


if __name__ == "__main__":
    network.enter_own_network()
    suite.main()
