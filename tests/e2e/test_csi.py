#!/usr/bin/env python3
"""The CSI driver against a node, without a kernel's NVMe or NFS client: tests/vm/test_csi.py has those."""

import base64
import concurrent.futures
import contextlib
import functools
import http.server
import json
import os
import pathlib
import socket
import sys
import tempfile
import threading
import zlib

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import csi, nfs, nvme, suite, tenants  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.admin_api import AdminApi  # noqa: E402
from cairntest.csi import MIB, ROX, RWX, mounted, raw  # noqa: E402

A, B = "a@127.0.0.2", "ip-10-0-0-2.example.org@127.0.0.3"
OLD, NEW = b"o" * 4096, b"n" * 4096


@contextlib.contextmanager
def relay(api, before):
    """The endpoint of a relay to the admin API, which first calls `before` with each request's path."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            before(self.path)
            reply = api.send(self.command, self.path, json.loads(body) if body else None)
            self.send_response_only(reply.status)
            self.end_headers()
            self.wfile.write(json.dumps(reply.body).encode())
        do_POST = do_DELETE = do_GET
    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


class CsiTest(suite.unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.node = cls.enterClassContext(nodes.Node(device_size="512MiB"))
        cls.api = AdminApi(cls.node)
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.token = csi.write_token(cls.folder, cls.node)
        # Bound and not listening: a node that is down.
        down = cls.enterClassContext(socket.socket())
        down.bind(("127.0.0.1", 0))
        cls.down = "127.0.0.1:%d" % down.getsockname()[1]
        cls.csi = cls.enterClassContext(csi.Controller(cls.folder, [cls.down, cls.node.endpoint("admin")], cls.token,
                                                       f"--nfs-server={cls.node.endpoint('nfs')}"))

    def refused(self, pattern):
        return self.assertRaisesRegex(csi.CsiError, pattern)

    def host(self, volume, node_id=A, capability=None):
        return self.enterContext(csi.nvme_host(self.node, volume, self.csi.publish(volume, node_id, capability)))

    def stored(self, volume):
        kind, name, *_ = volume.split("/")
        return self.api.ok("GET", f"/v1/{'file-systems' if kind == 'nfs' else 'volumes'}/{name}")

    def listed(self, method, **fields):
        ids, token = [], ""
        while True:
            page = self.csi.call(method, max_entries=2, starting_token=token, **fields)
            self.assertLessEqual(len(page.entries), 2)
            ids += [one.volume.volume_id if method == "ListVolumes" else one.snapshot.snapshot_id
                    for one in page.entries]
            if not (token := page.next_token):
                return ids

    def test_creating_is_idempotent_across_concurrent_calls_and_restarts(self):
        name = "Ünïcode/" + "x" * 119
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            volume, = set(pool.map(lambda _: self.csi.create(name, MIB + 1, blockSize="4096"), range(4)))
        self.csi.crash_and_restart()
        self.assertEqual(self.csi.create(name, MIB, blockSize="4096"), volume)
        stored = self.stored(volume)
        self.assertEqual((stored["bytes"], stored["targets"], stored["labels"]["csi/name"]), (MIB + 4096, [], name))
        for other in ({"size": 2 * MIB}, {"blockSize": "512"}, {"capability": mounted(RWX)}, {"volume": volume}):
            with self.refused("ALREADY_EXISTS"):
                self.csi.create(name, **{"size": MIB, **other})
        self.api.ok("POST", f"/v1/volumes/{stored['name']}/rename", {"name": "k8s-renamed"})
        self.api.ok("POST", "/v1/volumes", {"name": stored["name"], "bytes": MIB, "target": None})
        with self.refused("ALREADY_EXISTS.*not created for this name"):
            self.csi.create(name, MIB)
        for _ in range(2):
            self.csi.delete(volume)
        self.assertEqual(self.api.call("GET", "/v1/volumes/k8s-renamed").status, 404)
        self.assertNotEqual(self.stored(volume)["id"], stored["id"])

    def test_a_storage_class_sets_the_width_except_for_a_clone(self):
        narrow, wide = (self.csi.create(f"width-{width}", MIB, width=width) for width in ("1", "all"))
        self.assertEqual(self.csi.create("width-1", MIB, width="1"), narrow)
        clone = self.csi.create("width-clone", MIB, volume=narrow, width="all")
        self.assertEqual([self.stored(volume)["width"] for volume in (narrow, wide, clone)], [1, "all", 1])
        for volume in (clone, narrow, wide):
            self.csi.delete(volume)

    def test_what_is_not_supported_is_refused_with_its_cure(self):
        before = self.listed("ListVolumes")
        for pattern, fields in (
                ("unknown parameter 'replicas'", {"replicas": "3"}),
                ("must be nvme or nfs", {"protocol": "iscsi"}),
                ("pool", {"pool": "missing"}),
                ("a number of groups, or all", {"width": "0"}),
                ("from 1 to 256", {"width": "257"}),
                ("without width", {"capability": mounted(RWX), "width": "1"}),
                ("use ext4 or xfs", {"capability": mounted(fs_type="btrfs")}),
                ("only one node", {"capability": mounted(RWX), "protocol": "nvme"}),
                ("use ext4, xfs or nfs", {"capability": mounted(RWX, "btrfs")}),
                ("no block devices", {"capability": raw(), "protocol": "nfs"}),
                ("mount option 'bind'", {"capability": mounted(flags=["noatime,bind"])})):
            with self.refused(f"INVALID_ARGUMENT.*{pattern}"):
                self.csi.create("refused", MIB, **fields)
        for pattern, fields in (("no secrets", {"secrets": {"token": "hidden"}}),
                                ("no mutable", {"mutable_parameters": {"iops": "1"}}),
                                ("no topology", {"accessibility_requirements": {"requisite": [{}]}}),
                                ("OUT_OF_RANGE", {"capacity_range": {"required_bytes": 513, "limit_bytes": 1000}})):
            with self.refused(pattern):
                self.csi.call("CreateVolume", name="refused", volume_capabilities=[mounted()], **fields)
        self.assertEqual(self.listed("ListVolumes"), before)
        self.assertNotIn("hidden", self.csi.log())

    def test_unpublishing_fences_the_old_node(self):
        volume = self.csi.create("moved", MIB)
        old = self.host(volume, A)
        old.write(0, OLD)
        self.assertEqual(self.csi.publish(volume, A), self.csi.publish(volume, A))
        with self.refused("FAILED_PRECONDITION.*k8s-node-a"):
            self.csi.publish(volume, B)
        with self.refused("FAILED_PRECONDITION.*cairn target detach"):
            self.csi.delete(volume)
        for _ in range(2):
            self.csi.unpublish(volume, A)
        new = self.host(volume, B)
        self.assertEqual(new.read(0, 4096), OLD)
        new.write(0, NEW)
        self.assertRaises(nvme.NvmeError, old.write, 0, OLD)
        # A late repetition must not take it from the new node.
        self.csi.unpublish(volume, A)
        self.assertEqual(new.read(0, 4096), NEW)
        # Writes that the old node has queued must not land when the volume returns to it.
        self.csi.unpublish(volume, B)
        returned = self.host(volume, A)
        self.assertRaises(nvme.NvmeError, old.write, 0, OLD)
        self.assertEqual(returned.read(0, 4096), NEW)
        with contextlib.closing(nvme.Queue(self.node.endpoint("nvmf"))) as other_host:
            self.assertRaises(nvme.NvmeError, other_host.connect, self.stored(volume)["targets"][0]["nqn"], 7)

    def test_a_raw_volume_can_be_shared_and_is_not_formatted_once_written(self):
        volume = self.csi.create("shared", 8 * MIB, raw(RWX))
        self.assertIn("mayFormat", self.csi.publish(volume, A))
        self.csi.unpublish(volume, A)
        first, second = self.host(volume, A, raw(RWX)), self.host(volume, B, raw(RWX))
        first.write(4 * MIB, OLD)
        self.assertEqual(second.read(4 * MIB, 4096), OLD)
        with self.refused("ALREADY_EXISTS"):
            self.csi.publish(volume, A, raw())
        self.csi.unpublish(volume, "")
        self.assertEqual(self.stored(volume)["targets"], [])
        restored = self.csi.create("was-raw", 8 * MIB, snapshot=self.csi.snapshot("of-raw", volume).snapshot_id)
        self.assertNotIn("mayFormat", self.csi.publish(restored, A))

    def test_a_written_volume_is_not_formatted_even_if_its_ends_are_blank(self):
        volume = self.csi.create("damaged", 16 * MIB)
        self.assertIn("mayFormat", self.csi.publish(volume, A))
        self.host(volume).write(8 * MIB, OLD)
        self.csi.unpublish(volume, A)
        self.assertNotIn("mayFormat", self.csi.publish(volume, B))

    def test_a_snapshot_outlives_its_volume(self):
        volume, other = self.csi.create("source", MIB), self.csi.create("other", MIB)
        host = self.host(volume)
        host.write(0, OLD)
        snapshot = self.csi.snapshot("monday", volume)
        self.assertEqual((snapshot.size_bytes, snapshot.source_volume_id, snapshot.ready_to_use), (MIB, volume, True))
        host.write(0, NEW)
        clone = self.csi.create("clone", MIB, volume=volume)
        with self.refused("ALREADY_EXISTS"):
            self.csi.snapshot("monday", other)
        self.csi.unpublish(volume, A)
        self.csi.delete(volume)
        self.assertEqual(self.csi.snapshot("monday", volume), snapshot)
        self.assertEqual(self.csi.create("clone", MIB, volume=volume), clone)
        self.assertEqual(self.listed("ListSnapshots", source_volume_id=volume), [snapshot.snapshot_id])

        # Neither kind of handle can be passed off as the other.
        disguised = snapshot.snapshot_id.removeprefix("snapshot/")
        self.csi.delete(disguised)
        self.csi.call("DeleteSnapshot", snapshot_id=f"snapshot/{clone}")
        with self.refused("NOT_FOUND.*is a snapshot"):
            self.csi.publish(disguised, A)
        self.assertNotIn(disguised, self.listed("ListVolumes"))

        restored = self.csi.create("restored", 2 * MIB, snapshot=snapshot.snapshot_id)
        for _ in range(2):
            self.csi.call("DeleteSnapshot", snapshot_id=snapshot.snapshot_id)
        self.assertEqual(self.listed("ListSnapshots", snapshot_id=snapshot.snapshot_id), [])
        self.assertEqual(self.host(restored).read(0, 4096), OLD)
        self.assertEqual(self.host(clone).read(0, 4096), NEW)

    def test_only_snapshots_made_by_hand_block_a_deletion(self):
        block, shared = self.csi.create("saved", MIB), self.csi.create("saved-files", MIB, mounted(RWX))
        snapshot = self.csi.snapshot("saved", block).snapshot_id
        self.node.s3().create_bucket("backups")
        self.api.ok("POST", "/v1/remotes", {"name": "far", "url": f"{self.node.url}/backups", "key": "a" * 64,
                                            "access_key": self.node.access_key, "secret_key": self.node.secret_key})
        cairn = functools.partial(tenants.answer, self.node)
        selection = ("--volume", "k8s-saved", "--volume", "k8s-snap_saved", "--fs", "k8s-saved-files")
        cairn("schedule", "create", "daily", "--every", "1d", *selection)
        self.addCleanup(cairn, "schedule", "remove", "daily")
        cairn("schedule", "run", "daily")
        cairn("backup", "create", "--remote", "far", *selection)
        for volume, name, command in ((block, "k8s-saved", ["snapshot"]),
                                      (shared, "k8s-saved-files", ["fs", "snapshot"])):
            cairn(*command, "create", f"{name}@mine")
            with self.refused("FAILED_PRECONDITION.*'mine'"):
                self.csi.delete(volume)
            cairn(*command, "remove", f"{name}@mine")
            self.csi.delete(volume)
        self.csi.call("DeleteSnapshot", snapshot_id=snapshot)
        for path in ("volumes/k8s-saved", "volumes/k8s-snap_saved", "file-systems/k8s-saved-files"):
            self.assertEqual(self.api.call("GET", f"/v1/{path}").status, 404)

    def test_another_controllers_deletion_takes_no_ready_snapshot_along(self):
        volume = self.csi.create("raced", MIB, mounted(RWX))
        # The other controller has found no snapshots, and is about to delete it.
        self.api.ok("POST", "/v1/file-systems/k8s-raced/update", {"labels": {"csi/deleting": "true"}})
        with self.refused("ABORTED.*being deleted"):
            self.csi.snapshot("raced", volume)
        with self.refused("FAILED_PRECONDITION.*has the snapshot"):
            self.csi.delete(volume)
        self.csi.call("DeleteSnapshot", snapshot_id=self.csi.snapshot("raced", volume).snapshot_id)
        self.csi.delete(volume)
        self.assertEqual(self.api.call("GET", "/v1/file-systems/k8s-raced").status, 404)

    def test_a_repetition_completes_a_clone_that_was_not_yet_grown(self):
        source = self.csi.create("small", MIB)
        clone = self.csi.create("grown", 2 * MIB, volume=source)
        self.api.ok("POST", "/v1/volumes/k8s-grown/resize", {"bytes": MIB, "shrink": True})
        with self.refused("ALREADY_EXISTS"):
            self.csi.create("grown", 3 * MIB, volume=source)
        self.assertEqual(self.csi.create("grown", 2 * MIB, volume=source), clone)
        self.assertEqual(self.stored(clone)["bytes"], 2 * MIB)

    def test_expanding_never_shrinks(self):
        for capability, on_node in ((mounted(), True), (mounted(RWX), False)):
            volume = self.csi.create(f"expanded-{on_node}", MIB, capability)
            for size in (3 * MIB, 2 * MIB):
                expanded = self.csi.expand(volume, size)
                self.assertEqual((expanded.capacity_bytes, expanded.node_expansion_required), (3 * MIB, on_node))
            stored = self.stored(volume)
            self.assertEqual(stored.get("quota", stored)["bytes"], 3 * MIB)

    def test_a_file_system_is_exported_only_to_its_nodes(self):
        volume = self.csi.create("files", MIB, mounted(RWX))
        self.assertEqual((volume, self.stored(volume)["exports"]), ("nfs/k8s-files", []))
        self.api.ok("POST", "/v1/file-systems/k8s-files/allow", {"network": "127.0.0.0/24"})
        with self.refused("FAILED_PRECONDITION.*cairn fs revoke k8s-files 127.0.0.0/24"):
            self.csi.publish(volume, A, mounted(RWX))
        self.api.ok("POST", "/v1/file-systems/k8s-files/revoke", {"network": "127.0.0.0/24"})
        self.assertEqual(self.csi.publish(volume, A, mounted(RWX)), {"servers": self.node.endpoint("nfs")})
        with self.refused("FAILED_PRECONDITION.*allows one node"):
            self.csi.publish(volume, B)
        self.csi.publish(volume, B, mounted(ROX))
        self.assertEqual({one["network"]: (one["read_only"], one["root_squash"], one["privileged_ports"])
                          for one in self.stored(volume)["exports"]},
                         {"127.0.0.2/32": (False, False, True), "127.0.0.3/32": (True, False, True)})
        # This client has no privileged port.
        self.api.ok("POST", "/v1/file-systems/k8s-files/allow", {"network": "127.0.0.2", "privileged_ports": False})
        client = self.enterContext(nfs.Client(self.node.endpoint("nfs"), source="127.0.0.2"))
        file = client.create(client.mount("/k8s-files"), "file")
        client.write(file, 0, OLD)
        for _ in range(2):
            self.csi.unpublish(volume, A)
        self.assertRaises(nfs.NfsError, client.write, file, 0, NEW)
        with self.refused("FAILED_PRECONDITION.*127.0.0.3"):
            self.csi.delete(volume)
        self.csi.unpublish(volume, "")

        snapshot = self.csi.snapshot("tuesday", volume)
        self.assertEqual(self.csi.snapshot("tuesday", volume), snapshot)
        self.assertEqual(self.listed("ListSnapshots", source_volume_id=volume), [snapshot.snapshot_id])
        with self.refused("INVALID_ARGUMENT.*can't be made from one another"):
            self.csi.create("copy", MIB, snapshot=snapshot.snapshot_id, protocol="nvme")
        with self.refused("FAILED_PRECONDITION.*can't outlive"):
            self.csi.delete(volume)
        self.csi.call("DeleteSnapshot", snapshot_id=snapshot.snapshot_id)
        self.csi.delete(volume)
        self.assertNotIn(volume, self.listed("ListVolumes"))

    def test_file_systems_are_cloned_and_restored(self):
        client = self.enterContext(nfs.Client(self.node.endpoint("nfs"), uid=0, gid=0))

        def root_of(volume):
            name = volume.removeprefix("nfs/")
            self.api.ok("POST", f"/v1/file-systems/{name}/allow", {"network": "127.0.0.1", "root_squash": False})
            return client.mount("/" + name)
        source = self.csi.create("original", MIB, mounted(RWX))
        file = client.create(root_of(source), "file")
        client.write(file, 0, OLD * 64)
        snapshot = self.csi.snapshot("of-original", source).snapshot_id
        client.write(file, 0, NEW)
        for name, origin, content in (("earlier", {"snapshot": snapshot}, OLD), ("later", {"volume": source}, NEW)):
            volume = self.csi.create(name, 2 * MIB, mounted(RWX), **origin)
            copy = client.lookup(root_of(volume), "file")
            self.assertEqual(client.read(copy, 0, 4096), content)
            client.write(copy, 0, b"mine")
            self.assertEqual(self.csi.create(name, 2 * MIB, mounted(RWX), **origin), volume)
            self.assertEqual(client.read(copy, 0, 4), b"mine")
        self.assertEqual(self.listed("ListSnapshots", source_volume_id=source), [snapshot])
        with self.refused("RESOURCE_EXHAUSTED.*exceed its quota"):
            self.csi.create("too-small", 4096, mounted(RWX), snapshot=snapshot)
        self.assertNotIn("nfs/k8s-too-small", self.listed("ListVolumes"))

    def test_a_restore_may_have_other_access_modes(self):
        for kind, before, after in (("nfs", RWX, csi.RWO), ("nvme", csi.RWO, ROX)):
            source = self.csi.create(f"modes-{kind}", MIB, mounted(before, "ext4"))
            snapshot, capability = self.csi.snapshot(f"modes-{kind}", source).snapshot_id, mounted(after, "ext4")
            restored = self.csi.create(f"backup-{kind}", MIB, capability, snapshot=snapshot)
            self.assertEqual(restored.split("/")[0], kind)
            self.csi.publish(restored, A, capability)
            with self.refused("FAILED_PRECONDITION.*allows one node"):
                self.csi.publish(restored, B, capability)

    def test_a_volume_beyond_its_quota_is_restored_at_the_size_that_it_had(self):
        source = self.csi.create("full", MIB, mounted(RWX))
        self.api.ok("POST", "/v1/file-systems/k8s-full/allow", {"network": "127.0.0.1"})
        client = self.enterContext(nfs.Client(self.node.endpoint("nfs")))
        client.write(client.create(client.mount("/k8s-full"), "file"), 0, OLD * 64)
        self.api.ok("POST", "/v1/file-systems/k8s-full/quota", {"bytes": 4096})
        snapshot = self.csi.snapshot("of-full", source).snapshot_id
        clone = self.csi.create("full-clone", 4096, mounted(RWX), volume=source)
        self.csi.expand(source, MIB)
        for volume in (clone, self.csi.create("full-restored", 4096, mounted(RWX), snapshot=snapshot)):
            self.assertEqual(self.stored(volume)["quota"]["bytes"], 4096)
            self.assertGreaterEqual(self.stored(volume)["usage"]["bytes"], len(OLD) * 64)

    def test_an_export_stays_until_the_last_node_with_its_address_has_gone(self):
        volume = self.csi.create("reused", MIB, mounted(RWX))
        # More than one label holds.
        *dead, live = (f"node-{number}@127.0.0.9" for number in range(27))
        for node in (*dead, live):
            self.csi.publish(volume, node, mounted(RWX))
        for node in (*dead, dead[0]):
            self.csi.unpublish(volume, node)
        self.assertEqual([one["network"] for one in self.stored(volume)["exports"]], ["127.0.0.9/32"])
        with self.refused("FAILED_PRECONDITION.*another node"):
            self.csi.publish(volume, dead[0])
        self.csi.unpublish(volume, live)
        self.assertEqual(self.stored(volume)["exports"], [])

    def test_clusters_have_their_own_host_nqns_and_a_released_one_is_kept(self):
        released, hosts = "nqn.2014-08.org.nvmexpress:uuid:a19ed6e9-dfc6-8590-adbb-8cee1d5b82f6", []
        self.api.ok("POST", "/v1/targets", {"name": "k8s-old-node-a", "closed": True})
        self.api.ok("POST", "/v1/targets/k8s-old-node-a/admit", {"host": released, "secret": ""})
        for name in ("old", "red", "blue"):
            with csi.Controller(self.folder, [self.node.endpoint("admin")], self.token, f"--prefix=k8s-{name}-",
                                name=name) as controller:
                self.assertEqual("scopedHost" in controller.publish(controller.create("disk", MIB), A), name != "old")
            hosts += [one["name"] for one in self.api.ok("GET", f"/v1/targets/k8s-{name}-node-a")["hosts"]]
        self.assertEqual((hosts[0], len(hosts), len(set(hosts))), (released, 3, 3))

    def test_unpublishing_fails_while_a_wider_export_admits_the_node(self):
        volume = self.csi.create("widened", MIB, mounted(RWX))
        self.csi.publish(volume, A, mounted(RWX))
        tenants.answer(self.node, "fs", "allow", "k8s-widened", "127.0.0.0/24")
        with self.refused("FAILED_PRECONDITION.*cairn fs revoke k8s-widened 127.0.0.0/24"):
            self.csi.unpublish(volume, A)
        self.csi.unpublish(volume, B)
        tenants.answer(self.node, "fs", "revoke", "k8s-widened", "127.0.0.0/24")
        self.csi.unpublish(volume, A)
        self.assertEqual(self.stored(volume)["exports"], [])

    def test_a_target_takes_a_new_secret_only_without_volumes(self):
        secret, node = self.folder / "secret", "keyed@127.0.0.4"
        secret.write_text("unused")
        first, second = self.csi.create("keyed-1", MIB), self.csi.create("keyed-2", MIB)
        with csi.Controller(self.folder, [self.node.endpoint("admin")], self.token, f"--nvme-secret-file={secret}",
                            name="keyed") as controller:
            def publish_with(volume, key):
                checked = key + zlib.crc32(key).to_bytes(4, "little")
                secret.write_text(f"DHHC-1:00:{base64.b64encode(checked).decode()}:")
                return controller.publish(volume, node)["secretId"]
            old = publish_with(first, b"o" * 32)
            self.assertEqual(publish_with(second, b"n" * 32), old)
            for volume in (first, second):
                controller.unpublish(volume, node)
            self.assertNotEqual(publish_with(second, b"n" * 32), old)

    def test_a_stalled_controller_keeps_the_clone_that_another_has_completed(self):
        source, completed = self.csi.create("short-lived", MIB, mounted(RWX)), []

        def overtake(path):
            if path.endswith("/snapshots") and not completed:
                completed.append(self.csi.create("contested", MIB, mounted(RWX), volume=source))
                self.csi.delete(source)
        endpoint = self.enterContext(relay(self.api, overtake))
        with csi.Controller(self.folder, [endpoint], self.token, "--nfs-server=127.0.0.1", name="stalled") as stalled:
            self.assertEqual([stalled.create("contested", MIB, mounted(RWX), volume=source)], completed)
        self.assertIn(completed[0], self.listed("ListVolumes"))

    @suite.unittest.skipUnless(os.environ.get("CAIRN_TEST_FULL"), "takes 1,024 snapshots")
    def test_a_stalled_controller_keeps_it_too_if_the_source_has_no_room_for_a_snapshot(self):
        source, completed = self.csi.create("crowded", MIB, mounted(RWX)), []
        snapshots = "/v1/file-systems/k8s-crowded/snapshots"
        for number in range(1023):
            self.api.ok("POST", snapshots, {"name": f"s{number}"})

        def overtake(path):
            if path.endswith("/snapshots") and not completed:
                completed.append(self.csi.create("in-use", MIB, mounted(RWX), volume=source))
                self.api.ok("POST", snapshots, {"name": "last"})
        endpoint = self.enterContext(relay(self.api, overtake))
        with csi.Controller(self.folder, [endpoint], self.token, "--nfs-server=127.0.0.1", name="late") as stalled:
            self.assertEqual([stalled.create("in-use", MIB, mounted(RWX), volume=source)], completed)
        self.api.ok("DELETE", "/v1/file-systems/k8s-crowded?force=true")
        self.assertIn(completed[0], self.listed("ListVolumes"))

    def test_queries(self):
        volumes = [self.csi.create(f"listed-{number}", MIB) for number in range(3)]
        listed = self.listed("ListVolumes")
        self.assertEqual([one for one in listed if "listed" in one], volumes)
        devices = len(self.api.ok("GET", "/v1/devices")["devices"])
        self.assertIn(self.csi.call("GetCapacity").available_capacity // devices, range(100 * MIB, 512 * MIB))
        for capability, confirmed in ((mounted(fs_type="xfs"), True), (mounted(RWX), False)):
            response = self.csi.call("ValidateVolumeCapabilities", volume_id=volumes[0],
                                     volume_capabilities=[capability])
            self.assertEqual((response.HasField("confirmed"), bool(response.message)), (confirmed, not confirmed))

    def test_a_reinstalled_node_among_the_endpoints_is_passed_over(self):
        with nodes.Node() as fresh:
            endpoints = [fresh.endpoint("admin"), self.node.endpoint("admin")]
            with csi.Controller(self.folder, endpoints, self.token, name="reinstalled") as controller:
                controller.delete(controller.create("past-a-stranger", MIB))

    def test_a_token_is_limited_to_its_scope_and_can_be_rotated(self):
        foreign = self.api.ok("POST", "/v1/volumes", {"name": "foreign", "bytes": MIB})
        token = csi.write_token(self.folder, self.node, "first")
        with csi.Controller(self.folder, [self.node.endpoint("admin")], token, name="rotated") as controller:
            with self.refused("PERMISSION_DENIED.*outside the scope"):
                controller.delete(f"nvme/k8s-disguised/{foreign['id']}")
            with self.refused("FAILED_PRECONDITION.*cairn address add"):
                controller.create("no-server", MIB, mounted(RWX))
            self.api.ok("DELETE", "/v1/tokens/first")
            with self.refused("UNAUTHENTICATED"):
                controller.create("rotated", MIB)
            csi.write_token(self.folder, self.node, "second").replace(token)
            controller.create("rotated", MIB)

    def test_without_cairn_nothing_is_reported_as_done(self):
        volume = self.csi.create("unreachable", MIB)
        with csi.Controller(self.folder, [self.down], self.token, name="alone") as controller:
            self.assertTrue(controller.call("Probe").ready.value)
            for call, arguments in ((controller.delete, [volume]), (controller.unpublish, [volume, A])):
                with self.refused(f"UNAVAILABLE.*{self.down}"):
                    call(*arguments)

    def test_a_node_touches_nothing_that_it_has_not_staged(self):
        volume, target = self.csi.create("unstaged", MIB), self.folder / "target"
        with csi.NodeService(self.folder, "worker", "127.0.0.0/8") as service:
            self.assertEqual(service.id, "worker@127.0.0.1")
            with self.refused("FAILED_PRECONDITION.*not staged"):
                service.call("NodePublishVolume", volume_id=volume, staging_target_path=str(self.folder),
                             target_path=str(target), volume_capability=mounted())
            with self.refused("INVALID_ARGUMENT.*attachRequired"):
                service.call("NodeStageVolume", volume_id=volume, staging_target_path=str(target),
                             volume_capability=mounted())
            with self.refused("NOT_FOUND"):
                service.call("NodeGetVolumeStats", volume_id=volume, volume_path="/proc")
            service.call("NodeUnpublishVolume", volume_id=volume, target_path=str(target))
            self.assertFalse(target.exists())
            target.write_text("data")
            with self.refused("FAILED_PRECONDITION.*left alone"):
                service.call("NodeUnpublishVolume", volume_id=volume, target_path=str(target))
            self.assertEqual(target.read_text(), "data")

    def test_a_wrong_command_line_says_why(self):
        program = [nodes.bin_folder() / "cairn-csi", "controller", f"--endpoint={self.down}"]
        socket_option, token_option = f"--socket={self.folder}/unused.sock", f"--token-file={self.token}"
        for status, text, options in ((2, "is not a prefix", [socket_option, token_option, "--prefix=K8s_"]),
                                      (1, "No such file", [socket_option, f"--token-file={self.folder}/missing"]),
                                      (1, "can't listen", [f"--socket={self.folder}/missing/a.sock", token_option])):
            done = suite.run([*program, *options], check=False)
            self.assertEqual(done.returncode, status, done.stdout)
            self.assertIn(text, done.stdout)


if __name__ == "__main__":
    suite.main()
