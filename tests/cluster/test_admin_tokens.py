#!/usr/bin/env python3
"""Named tokens, forwarding and the routes for all nodes, in clusters of real processes that fail and are upgraded."""

import contextlib
import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import nvme, suite  # noqa: E402
from cairntest.admin_api import AdminApi  # noqa: E402
from cairntest.cluster import Cluster, eventually  # noqa: E402


def repeated(api, *request):
    """As a driver sends it."""
    def attempt():
        reply = api.call(*request)
        return reply.status not in (503, 504) and reply
    return eventually(attempt, f"an answer to {request}")


def silent_nodes(api, path):
    return {node["node_id"] for node in api.ok("GET", path)["silent"]}


class Tokens(unittest.TestCase):
    def test_all_nodes_agree_through_failures(self):
        with Cluster(3) as cluster:
            admins = [AdminApi(node) for node in cluster.nodes]
            create = ("POST", "/v1/tokens", {"name": "csi", "role": "provisioner", "scope": "k8s-"},
                      {"Idempotency-Key": "k"})
            token, = {admin.ok(*create)["token"] for admin in admins}
            drivers = [AdminApi(node, token) for node in cluster.nodes]
            viewer = admins[1].new_token("viewer", "viewer")
            viewers = [AdminApi(node, viewer) for node in cluster.nodes]
            admins[0].ok("POST", "/v1/volumes", {"name": "foreign", "bytes": 4096})

            volume = {"name": "k8s-v", "bytes": 1 << 20, "target": None, "labels": {"a": "b"}, "idempotent": True}
            self.assertEqual([driver.call("POST", "/v1/volumes", volume).status for driver in drivers], [201, 200, 200])
            for driver, reader in zip(drivers, viewers):
                self.assertEqual([one["name"] for one in driver.ok("GET", "/v1/volumes?limit=5")["volumes"]], ["k8s-v"])
                self.assertEqual(driver.call("DELETE", "/v1/volumes/foreign").status, 403)
                self.assertEqual(len(reader.ok("GET", "/v1/cluster/devices")["nodes"]), 3)
                for node in cluster.nodes:
                    self.assertEqual(reader.ok("GET", f"/v1/nodes/{node.id}/status")["node_id"], node.id)
                    self.assertEqual(reader.call("GET", f"/v1/nodes/{node.id}/config").status, 403)
            nqn = drivers[1].ok("POST", "/v1/targets", {"name": "k8s-a", "closed": True})["nqn"]
            drivers[1].ok("POST", "/v1/targets", {"name": "k8s-b", "closed": True})
            attach = {"volume": "k8s-v", "exclusive": True, "idempotent": True}
            drivers[2].ok("POST", "/v1/targets/k8s-a/attach", attach)
            for node in cluster.nodes:
                with contextlib.closing(nvme.Queue(node.endpoint("nvmf"))) as queue:
                    self.assertRaises(nvme.NvmeError, queue.connect, nqn, 0)

            # The manager freezes. Its successor knows the attachment, and the frozen node learns of a revocation.
            manager, = (one["id"] for one in drivers[0].ok("GET", "/v1/gateways")["gateways"] if one["manager"])
            frozen = [node.id for node in cluster.nodes].index(manager)
            other, third = (frozen + 1) % 3, (frozen + 2) % 3
            cluster.nodes[frozen].pause()
            self.assertEqual(repeated(drivers[other], "POST", "/v1/targets/k8s-b/attach", attach).status, 409)
            self.assertEqual(repeated(drivers[other], "POST", "/v1/targets/k8s-a/attach", attach).status, 200)
            for path in ("/v1/cluster/status", "/v1/cluster/scrub"):
                self.assertEqual(silent_nodes(viewers[other], path), {manager})
            admins[other].ok("DELETE", "/v1/tokens/csi")
            self.assertEqual(drivers[third].call("GET", "/v1/volumes").status, 401)
            cluster.nodes[frozen].resume()
            self.assertEqual(repeated(drivers[frozen], "GET", "/v1/identity").status, 401)
            cluster.wait_healthy()

            # Without a quorum, the admin token and monitoring go on.
            for node in cluster.nodes[1:]:
                node.kill()
            eventually(lambda: viewers[0].call("GET", "/v1/identity").status == 503, "the loss of the quorum")
            self.assertFalse(viewers[0].ok("GET", "/v1/health")["healthy"])
            admins[0].ok("GET", "/v1/config")
            self.assertEqual(silent_nodes(admins[0], "/v1/cluster/devices"), {node.id for node in cluster.nodes[1:]})
            for node in cluster.nodes[1:]:
                node.start()
            cluster.wait_healthy()
            self.assertEqual(repeated(viewers[0], "GET", "/v1/identity").body["role"], "viewer")


if __name__ == "__main__":
    suite.main()
