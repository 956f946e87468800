#!/usr/bin/env python3
"""The admin API as programs use it, against a real node: roles, tokens, and the life of a driver's volumes."""

import contextlib
import json
import os
import pathlib
import re
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import node as nodes  # noqa: E402
from cairntest import nvme, suite  # noqa: E402
from cairntest.admin_api import AdminApi  # noqa: E402

ROLES = ("viewer", "provisioner", "operator", "administrator")
STORAGE = "(volumes|snapshots|targets|file-systems)"
# Who may use a route beside administrators; the first row that matches counts. It is written apart from the route table
# and the description, so that a wider right takes a deliberate change here.
RIGHTS = [
    (r"GET (config|client-keys|tokens.*|webhooks|support-bundle)", ""),
    (r"\w+ self.*", "viewer provisioner operator"),
    (r"GET backups/x/files", "operator"),
    (r"GET audit", ""),
    (r"GET file-systems/x/nlm-clients", "viewer operator"),
    (rf"GET (openapi.json|identity|pools.*|gateways|addresses|activity/volumes|{STORAGE}.*)",
     "viewer provisioner operator"),
    (r"GET .*", "viewer operator"),
    (r"POST buckets/x/replication/(retry|resync)", "operator"),
    (r"POST .*/(accept-loss|salvage)", ""),
    (r"DELETE (file-systems/x/nlm-clients|gateways/x)", "operator"),
    (rf"(POST|DELETE) {STORAGE}.*", "provisioner operator"),
    (r"POST (checkpoint|check/(orphans|lost|repairs|scrub)|cluster/(scrub|rebuild-rate))", "operator"),
    (r"POST ((devices|nodes)/x/(drain|maintenance|check|update)|(buckets|users)/x/quota|buckets/x/convert)",
     "operator"),
    (r"POST (remotes/x/check|schedules(/x/run)?|backups(/x/(restore|verify))?|backup-jobs/x/(cancel|promote))",
     "operator"),
    (r".*", ""),
]


def roles_for(method, path):
    route = re.sub(r"^nodes/x/(?=status|config|checkpoint|devices|check/)", "", path.removeprefix("/v1/"))
    others = next(roles for pattern, roles in RIGHTS if re.fullmatch(pattern, f"{method} {route}"))
    return others.split() + ["administrator"]


class Tokens(suite.NodeTest):
    needs_process = True
    device_size = "512MiB"

    def setUp(self):
        super().setUp()
        self.admin = AdminApi(self.node)

    def cairn(self, token, *arguments, code=0):
        env = dict(os.environ, CAIRN_ENDPOINT=self.node.endpoint("admin"), CAIRN_TOKEN=token)
        done = suite.run([nodes.bin_folder() / "cairn", *arguments], env=env, check=False)
        self.assertEqual(done.returncode, code, done.stdout)
        return done.stdout

    def test_each_role_on_each_route(self):
        routes = [(method, re.sub(r"\{\w+\}", "x", path)) for method, path, _ in self.admin.operations()
                  if path.startswith("/v1/")]
        self.assertGreater(len(routes), 120)
        for role in ROLES:
            api = AdminApi(self.node, self.admin.new_token(role, role))
            for method, path in routes:
                with self.subTest(role=role, method=method, path=path):
                    if (method, path) == ("GET", "/v1/backups"):
                        status, allowed = api.call(method, path + "?remote=x").status, (404,)
                    elif method == "GET" and path.startswith("/v1/self"):  # These tokens belong to no user.
                        status, allowed = api.call(method, path).status, (400,)
                    elif method == "GET":
                        status, allowed = api.call(method, path).status, (200, 400, 404) if "/x" in path else (200,)
                    else:  # A change that is allowed ends at its bad input.
                        status, allowed = api.call(method, path + "?wrong", "wrong").status, (400,)
                    self.assertIn(status, allowed if role in roles_for(method, path) else (403,))
        self.admin.token = "cairn_viewer_wrong"
        self.assertEqual({self.admin.call(method, path).status for method, path in routes}, {401})

    def test_the_life_of_a_token_by_the_cli(self):
        root = self.admin.token
        self.assertIn("add a unit", self.cairn(root, "token", "create", "short", "--role", "viewer", "--valid", "30",
                                               code=2))
        options = ("--role", "provisioner", "--scope", "ci-", "--valid", "1h")
        token = self.cairn(root, "token", "create", "ci", *options).split()[-1]
        self.assertRegex(self.cairn(root, "token", "list"), r"\nci +provisioner +ci- ")
        self.assertIn("with the admin token", self.cairn(root, "token", "show", "ci"))
        self.assertIn("names that begin with ci-", self.cairn(token, "token", "whoami"))
        self.cairn(token, "target", "create", "ci-t", "--closed")
        self.cairn(token, "volume", "create", "ci-v", "1MiB", "--no-target")
        self.assertIn("clone of   ci-v", self.cairn(token, "volume", "create", "ci-c", "--from", "ci-v", "--no-target"))
        self.assertRegex(self.cairn(token, "target", "attach", "ci-t", "ci-v", "--exclusive"),
                         r"ci-v \(1, exclusive\)\nclosed ")
        self.assertIn("root and the node", self.cairn(token, "target", "update", "ci-t", "--open"))
        self.assertIn("\nclosed ", self.cairn(token, "target", "update", "ci-t", "--closed"))
        self.admin.ok("POST", "/v1/volumes/ci-v/update", {"labels": {"note": "red\x1b[31m"}})
        self.assertIn(r"note=red\x1b[31m", self.cairn(token, "volume", "show", "ci-v"))
        self.assertIn("outside the scope", self.cairn(token, "volume", "remove", "other", code=6))
        self.assertIn("needs one of these roles: administrator", self.cairn(token, "key", "create", code=6))

        log = self.node.log()
        self.assertRegex(log, r'admin: token ci at \S+ POST /v1/targets {"closed":true,"name":"ci-t"}: done')
        self.assertRegex(log, r"admin: token ci at \S+ POST /v1/keys: failed \(403\)")
        self.assertNotIn(token[-43:], log)
        self.node.restart()
        type(self).s3 = self.node.s3()
        self.assertEqual(json.loads(self.cairn(token, "--json", "token", "whoami"))["role"], "provisioner")
        self.cairn(root, "token", "revoke", "ci")
        self.assertIn("has been removed", self.cairn(token, "volume", "list", code=6))

    def test_a_driver_moves_a_volume_between_hosts(self):
        api = AdminApi(self.node, self.admin.new_token("csi", "provisioner", scope="k8s-"))
        name = "n" * 128
        wanted = {"name": "k8s-v", "bytes": 1048576.0, "target": None, "labels": {"csi/name": name}, "idempotent": True}
        self.assertEqual([api.call("POST", "/v1/volumes", wanted).status for _ in range(2)], [201, 200])
        found, = api.ok("GET", f"/v1/volumes?label=csi/name={name}")["volumes"]
        volume = "id:" + found["id"]
        nqns = []
        for number in (0, 1):
            nqns.append(api.ok("POST", "/v1/targets", {"name": f"k8s-{number}", "closed": True})["nqn"])
            api.ok("POST", f"/v1/targets/k8s-{number}/admit", {"host": nvme.host_nqn(number)})
        attach = {"volume": volume, "exclusive": True, "idempotent": True}
        api.ok("POST", "/v1/targets/k8s-0/attach", attach)
        with nvme.Host(self.node.endpoint("nvmf"), nqns[0], 1, 0) as old:
            old.write(0, b"a" * 4096)
            self.assertEqual(len(api.ok("GET", f"/v1/volumes/{volume}")["connected"]), 1)
            self.assertEqual(api.call("POST", "/v1/targets/k8s-1/attach", attach).status, 409)
            for _ in range(2):
                api.ok("POST", "/v1/targets/k8s-0/detach", {"volume": volume, "idempotent": True})
            api.ok("POST", "/v1/targets/k8s-1/attach", attach)
            self.assertRaises(nvme.NvmeError, old.write, 0, b"b" * 4096)
        with nvme.Host(self.node.endpoint("nvmf"), nqns[1], 1, 1) as new:
            self.assertEqual(new.read(0, 4096), b"a" * 4096)
        api.ok("POST", "/v1/targets/k8s-1/expel", {"host": nvme.host_nqn(1)})
        with contextlib.closing(nvme.Queue(self.node.endpoint("nvmf"))) as queue:
            self.assertRaises(nvme.NvmeError, queue.connect, nqns[1], 1)
        api.ok("POST", "/v1/snapshots", {"volumes": [volume], "name": "s", "labels": {"a": "b"}})
        self.assertEqual(api.ok("GET", "/v1/snapshots?label=a")["snapshots"],
                         [api.ok("GET", f"/v1/snapshots/{volume}@s")])
        api.ok("GET", "/v1/activity/volumes?limit=1")
        api.ok("POST", f"/v1/volumes/{volume}/limit", {"iops": 1e3})
        api.ok("DELETE", f"/v1/volumes/{volume}?snapshots=True")

    def test_file_systems_have_labels_pages_and_a_scope(self):
        api = AdminApi(self.node, self.admin.new_token("files", "provisioner", scope="rwx-"))
        self.admin.ok("POST", "/v1/file-systems", {"name": "foreign"})
        wanted = {"name": "rwx-a", "bytes": "1GiB", "labels": {"owner": "me"}, "idempotent": True}
        changes = ({}, {}, {"bytes": 1}, {"labels": {"owner": "you"}}, {"name": "b"}, {"name": "rwx-b"})
        self.assertEqual([api.call("POST", "/v1/file-systems", {**wanted, **change}).status for change in changes],
                         [201, 200, 409, 409, 403, 201])
        api.ok("POST", "/v1/file-systems/rwx-b/update", {"labels": {"owner": None, "tier": "1"}})
        snapshots = [api.call("POST", "/v1/file-systems/rwx-b/snapshots", {"name": "monday", "idempotent": idempotent})
                     for idempotent in (True, True, False)]
        self.assertEqual([reply.status for reply in snapshots], [201, 200, 409])
        self.assertEqual(snapshots[0].body["snapshots"], snapshots[1].body["snapshots"])
        first = api.ok("GET", "/v1/file-systems?limit=1")
        second = api.ok("GET", f"/v1/file-systems?limit=1&cursor={first['next_cursor']}")
        self.assertEqual([(one["name"], one["labels"]) for one in first["file_systems"] + second["file_systems"]],
                         [("rwx-a", {"owner": "me"}), ("rwx-b", {"tier": "1"})])
        self.assertEqual((second["total"], second["next_cursor"]), (2, None))
        export = {"network": "192.0.2.0/24", "read_only": True}
        for change in (export, {**export, "read_only": None, "root_squash": None}):
            api.ok("POST", "/v1/file-systems/rwx-a/allow", change)
        kept, = (one for one in api.ok("GET", "/v1/file-systems/rwx-a")["exports"] if one["network"] == "192.0.2.0/24")
        self.assertEqual((kept["read_only"], kept["root_squash"]), (True, True))
        labeled, = self.admin.ok("GET", "/v1/file-systems?label=tier=1")["file_systems"]
        self.assertEqual(labeled["name"], "rwx-b")
        for method, path, body in (("GET", "", None), ("DELETE", "", None),
                                   ("POST", "/allow", {"network": "192.0.2.0/24"})):
            self.assertEqual(api.call(method, "/v1/file-systems/foreign" + path, body).status, 403)
        api.ok("DELETE", "/v1/file-systems/rwx-b?force=true")

    def test_objects_and_maintenance_respond_as_described(self):
        api = self.admin
        create = ("POST", "/v1/users", {"name": "aaron"}, {"Idempotency-Key": "7c9e6679"})
        self.assertEqual(api.ok(*create), api.ok(*create))
        page = api.ok("GET", "/v1/users?limit=1")
        self.assertEqual((page["users"][0]["user"], page["total"]), ("aaron", 2))
        policy = json.dumps({"Statement": {"Effect": "Deny", "Action": "s3:*", "Resource": "*"}})
        key = api.ok("POST", "/v1/keys", {"user": "aaron", "policy": policy})["access_key"]
        self.assertEqual(api.ok("GET", "/v1/keys?user=aaron")["total"], 2)
        node, = api.ok("GET", "/v1/cluster/devices")["nodes"]
        for request in (
                ("POST", "/v1/buckets", {"name": "his", "user": "aaron"}), ("GET", "/v1/buckets/his?count=true"),
                ("POST", "/v1/buckets/his/quota", {"objects": 5}),
                ("POST", "/v1/buckets/his/versioning", {"versioning": "enabled"}), ("POST", "/v1/buckets/his/convert"),
                ("GET", "/v1/buckets?user=aaron"), ("GET", "/v1/users/aaron"),
                ("POST", "/v1/users/aaron/policy", {"policy": policy}), ("GET", "/v1/users/aaron/policy"),
                ("POST", "/v1/users/aaron/update", {"disabled": True}),
                ("POST", "/v1/buckets/his/owner", {"user": "admin"}), ("DELETE", f"/v1/keys/{key}"),
                ("DELETE", "/v1/users/aaron"), ("POST", "/v1/kms/keys", {"name": "k"}),
                ("POST", "/v1/kms/rotate", {"name": "k"}),
                ("POST", "/v1/kms/restrict", {"name": "k", "everyone": True}),
                ("GET", "/v1/kms/keys?limit=1"), ("POST", "/v1/webhooks", {"name": "w", "url": "http://127.0.0.1:9/"}),
                ("GET", "/v1/webhooks?limit=1"), ("GET", "/v1/shares?limit=1"), ("GET", "/v1/pools/default"),
                ("POST", "/v1/check/orphans"), ("POST", "/v1/check/lost"), ("POST", "/v1/cluster/scrub"),
                ("POST", "/v1/check/repairs"), ("POST", "/v1/check/repairs/accept"),
                ("POST", "/v1/checkpoint"), ("POST", "/v1/clock/accept"),
                ("POST", f"/v1/devices/{node['devices'][0]['id']}/check"), ("POST", "/v1/cluster/upgrade"),
                ("POST", "/v1/migrate/minio/bucket", {"name": "old", "dry_run": True}),
                ("GET", f"/v1/nodes/{node['node_id']}/status"), ("GET", "/healthz"), ("GET", "/readyz"),
                ("GET", "/metrics")):
            with self.subTest(request=request):
                api.ok(*request)


if __name__ == "__main__":
    suite.main()
