#!/usr/bin/env python3
"""The CSI controller on a cluster whose nodes fail, and behind TLS."""

import concurrent.futures
import pathlib
import struct
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import csi, nfs, nvme, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.admin_api import AdminApi  # noqa: E402
from cairntest.cluster import Cluster, eventually  # noqa: E402
from cairntest.csi import MIB, RWX, mounted  # noqa: E402

OLD, LATE, NEW = (letter * 4096 for letter in (b"o", b"l", b"n"))


class CsiTest(suite.unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_a_write_in_a_frozen_gateway_does_not_land_after_the_fence(self):
        cluster = self.enterContext(Cluster(3))
        first, _, frozen = cluster.nodes
        controller = self.enterContext(csi.Controller(self.folder, [node.endpoint("admin") for node in cluster.nodes],
                                                      csi.write_token(self.folder, first)))
        volume = controller.create("moved", MIB)
        context = controller.publish(volume, "a@192.0.2.1")
        old = self.enterContext(csi.nvme_host(first, volume, context, frozen.endpoint("nvmf")))
        old.write(0, OLD)
        # The gateway has accepted the command, and finds its data when it wakes.
        send_data = old.begin_write(0, LATE)
        frozen.pause()
        send_data()
        controller.unpublish(volume, "a@192.0.2.1")
        context = controller.publish(volume, "b@192.0.2.2")
        new = self.enterContext(csi.nvme_host(first, volume, context, first.endpoint("nvmf")))
        self.assertEqual(new.read(0, 4096), OLD)
        new.write(0, NEW)
        frozen.resume()
        self.assertRaises((nvme.NvmeError, OSError, struct.error), old.answer)
        cluster.wait_healthy()
        self.assertEqual(new.read(0, 4096), NEW)

    def test_a_loss_does_not_make_a_used_volume_look_new(self):
        cluster = self.enterContext(Cluster(4, "1GiB"))
        first, dead = cluster.nodes[0], cluster.nodes[3]
        first.answer("pool", "create", "scratch", "--replicas", "1")
        cluster.wait_healthy()
        api, node = AdminApi(first), "a@192.0.2.1"
        controller = self.enterContext(csi.Controller(self.folder, [first.endpoint("admin")],
                                                      csi.write_token(self.folder, first),
                                                      f"--nfs-server={first.endpoint('nfs')}"))

        def stored(volume):
            return api.ok("GET", "/v1/volumes/" + volume.split("/")[1])

        def may_format(volume):
            context = controller.publish(volume, node)
            controller.unpublish(volume, node)
            return "mayFormat" in context
        # Enough of each kind that some are on the node that dies.
        used = [controller.create(f"used{number}", MIB, pool="scratch") for number in range(60)]
        shared = [controller.create(f"shared{number}", MIB, mounted(RWX), pool="scratch") for number in range(60)]
        unused = controller.create("unused", MIB, pool="scratch")
        for volume in used:
            with csi.nvme_host(first, volume, controller.publish(volume, node)) as host:
                host.write(0, OLD)
            controller.unpublish(volume, node)
        dead.kill()
        hidden = eventually(lambda: next((one for one in used if "mapped_bytes" not in stored(one)), None), "an outage")
        self.assertNotIn("mayFormat", controller.publish(hidden, "b@192.0.2.2"))

        eventually(lambda: first.cli("node", "remove", dead.id, "--dead", "--yes").returncode == 0, "the removal")
        lost = eventually(lambda: next((one for one in used if one != hidden and stored(one).get("mapped_bytes") == 0),
                                       None), "a lost volume")
        first.answer("volume", "accept-loss", lost.split("/")[1], "--yes")
        self.assertFalse(may_format(lost))
        clone = controller.create("clone", MIB, pool="scratch", snapshot=controller.snapshot("s", lost).snapshot_id)
        self.assertFalse(may_format(clone))
        self.assertTrue(may_format(unused))
        # Now it looks like one that was written before the driver got it.
        api.ok("POST", f"/v1/volumes/{lost.split('/')[1]}/update", {"labels": {"csi/loss-at-first-use": None}})
        self.assertEqual([may_format(lost), may_format(lost)], [False, False])
        for volume in shared:
            controller.delete(volume)
        self.assertEqual(api.ok("GET", "/v1/file-systems")["file_systems"], [])

    def test_a_clone_of_files_outlasts_the_node_that_copies_them(self):
        cluster = self.enterContext(Cluster(3))
        first, _, frozen = cluster.nodes
        api = AdminApi(first)
        controller = self.enterContext(csi.Controller(self.folder, [frozen.endpoint("admin"), first.endpoint("admin")],
                                                      csi.write_token(self.folder, first),
                                                      f"--nfs-server={first.endpoint('nfs')}"))
        client = self.enterContext(nfs.Client(first.endpoint("nfs"), uid=0, gid=0))

        def root_of(name):
            api.ok("POST", f"/v1/file-systems/{name}/allow", {"network": "127.0.0.1", "root_squash": False})
            return client.mount("/" + name)

        def copied_files():
            return api.send("GET", "/v1/file-systems/k8s-clone").body.get("usage", {}).get("files", 0)

        def clone():
            """As the sidecar does, since one call copies only for a limited time."""
            try:
                return controller.create("clone", MIB, mounted(RWX), volume=source)
            except csi.CsiError as error:
                self.assertIn("ABORTED: the files are being copied", str(error))
                return None
        source = controller.create("source", MIB, mounted(RWX))
        names = [f"file-{number}" for number in range(3000)]
        client.create_all(root_of("k8s-source"), names)
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            cloning = thread.submit(eventually, clone, "the copy is complete", 900)
            eventually(lambda: copied_files() > 10, "the copy has begun")
            frozen.pause()
            self.assertFalse(cloning.done())
            cloning.result()
        root = root_of("k8s-clone")
        self.assertEqual(client.names(root), sorted(names))
        client.remove_all(root, names)
        frozen.resume()
        cluster.wait_healthy()
        self.assertEqual(client.names(root), [])

    def test_snapshots_that_come_and_go_leave_room_for_more(self):
        """Each is a layer, and a volume has at most 1,000."""
        node = self.enterContext(nodes.Node())
        controller = self.enterContext(csi.Controller(self.folder, [node.endpoint("admin")],
                                                      csi.write_token(self.folder, node)))
        volume = controller.create("hourly", MIB)
        host = self.enterContext(csi.nvme_host(node, volume, controller.publish(volume, "a@192.0.2.1")))
        previous = None
        for number in range(1100):
            host.write(0, b"%4096d" % number)
            snapshot = controller.snapshot(f"s{number}", volume).snapshot_id
            if previous:
                controller.call("DeleteSnapshot", snapshot_id=previous)
            previous = snapshot
        host.write(0, NEW)
        restored = controller.create("restored", MIB, snapshot=previous)
        with csi.nvme_host(node, restored, controller.publish(restored, "a@192.0.2.1")) as reader:
            self.assertEqual(int(reader.read(0, 4096)), 1099)

    def test_the_certificate_is_verified(self):
        suite.run([suite.need("openssl"), "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                   "-nodes", "-subj", "/CN=cairn", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "key.pem",
                   "-out", "certificate.pem"], cwd=self.folder)
        certificate, token = self.folder / "certificate.pem", self.folder / "token"
        settings = {"tls.certificate": certificate, "tls.key": self.folder / "key.pem"}
        node = self.enterContext(nodes.Node(settings=settings))
        token.write_text(node.ready["admin_token"])
        endpoint = node.endpoint("admin")
        for scheme, problem in (("http", "requires TLS"), ("https", "can't verify the certificate")):
            with csi.Controller(self.folder, [f"{scheme}://{endpoint}"], token) as controller:
                csi.fails(problem, controller.create, "secure", MIB)
        with csi.Controller(self.folder, [endpoint], token, f"--ca-file={certificate}") as controller:
            self.assertTrue(controller.create("secure", MIB).startswith("nvme/k8s-secure/"))


if __name__ == "__main__":
    suite.main()
