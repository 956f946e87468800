#!/usr/bin/env python3
"""The console's server side on a real node: sessions, origins, history, latency and the support bundle. And its first
steps in Chromium; test_console_browser.py has the others."""

import concurrent.futures
import contextlib
import gzip
import http.client
import json
import pathlib
import re
import sys
import threading
import unittest
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import browser, cluster, iscsi, nfs, nvme, suite, tenants, vhost  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.admin_api import AdminApi  # noqa: E402

BLOCK = b"x" * 65536


class Visitor:
    """Does what the page and its browser do."""

    def __init__(self, node, source="127.0.0.1"):
        self.node, self.source, self.headers = node, source, {}

    def send(self, method, path, body=None, **headers):
        connection = http.client.HTTPConnection(self.node.endpoint("admin"), None, 60, (self.source, 0))
        with contextlib.closing(connection):
            named = {name.replace("_", "-"): value for name, value in {**self.headers, **headers}.items() if value}
            connection.request(method, path, json.dumps(body) if isinstance(body, dict) else body, named)
            response = connection.getresponse()
            response.body = response.read()
        return response

    def status(self, *request, **headers):
        return self.send(*request, **headers).status

    def log_in(self, **credentials):
        response = self.send("POST", "/console/session", credentials)
        assert response.status == 200, response.body
        self.set_cookie = response.headers["Set-Cookie"]
        self.headers = {"Cookie": self.set_cookie.split(";")[0],
                        "X_Cairn_Csrf": json.loads(response.body)["csrf_token"]}
        return self


@contextlib.contextmanager
def repeatedly(*actions):
    stop = threading.Event()

    def repeat(action):
        while not stop.is_set():
            action()
    with concurrent.futures.ThreadPoolExecutor(len(actions)) as pool:
        running = [pool.submit(repeat, action) for action in actions]
        try:
            yield
        finally:
            stop.set()
        for one in running:
            one.result()


class Sessions(suite.NodeTest):
    needs_process = True
    device_size = "512MiB"
    settings = {"swift.keystone_url": "http://keystone:hunter2@127.0.0.1:9/v3"}

    def setUp(self):
        super().setUp()
        self.api = AdminApi(self.node)
        self.admin = Visitor(self.node).log_in(token=self.api.token)

    def test_the_page_loads_nothing_from_elsewhere(self):
        page = Visitor(self.node).send("GET", "/")
        self.assertRegex(page.headers["Content-Security-Policy"],
                         "^default-src 'none'; script-src 'self';.*frame-ancestors 'none'")
        paths = re.findall(r'(?:src|href)="\.(/[^"]+)"', page.body.decode())
        self.assertEqual(len(paths), 3)
        for path in paths:
            packed = self.admin.send("GET", path, Accept_Encoding="br, gzip")
            self.assertEqual(gzip.decompress(packed.body), self.admin.send("GET", path).body)
        self.assertEqual(self.admin.status("GET", "/assets/../admin_token"), 404)

    def test_a_session_needs_its_cookie_its_header_and_its_origin(self):
        self.assertRegex(self.admin.set_cookie, r"^cairn_session_\d+=\w{40}; Path=/; HttpOnly; SameSite=Strict$")
        own, s3 = (f"http://{self.node.endpoint(service)}" for service in ("admin", "s3"))
        other = Visitor(self.node).log_in(token=self.api.token).headers
        for status, headers in (
                (200, {}), (200, {"Origin": own}), (200, {"Origin": "https://proxy", "Sec_Fetch_Site": "same-origin"}),
                (200, {"Cookie": f"{other['Cookie']}; {self.admin.headers['Cookie']}"}),
                (401, {"Cookie": ""}), (401, {"X_Cairn_Csrf": ""}), (401, {"X_Cairn_Csrf": other["X_Cairn_Csrf"]}),
                (403, {"Origin": s3}), (403, {"Origin": "null"}), (403, {"Origin": own + ".example.com"}),
                (403, {"Sec_Fetch_Site": "same-site"}), (403, {"Sec_Fetch_Site": "cross-site", "Origin": own})):
            for request in (("GET", "/v1/users"), ("POST", "/v1/checkpoint"), ("GET", "/console/s3")):
                self.assertEqual(self.admin.status(*request, **headers), status, (request, headers))
        self.assertEqual(self.admin.status("POST", "/console/session", {"token": self.api.token}, Origin=s3), 403)
        self.assertIn("Max-Age=0", self.admin.send("DELETE", "/console/session").headers["Set-Cookie"])
        self.assertEqual(self.admin.status("GET", "/v1/users"), 401)

    def test_failed_logins_are_limited_for_each_address(self):
        guesser = Visitor(self.node, "127.0.0.2")
        guesses = [{"token": "wrong"}, {"code": "wrong"}, {"access_key": self.node.access_key, "secret_key": "wrong"}]
        with concurrent.futures.ThreadPoolExecutor(15) as pool:
            refusals = list(pool.map(lambda guess: guesser.send("POST", "/console/session", guess), guesses * 10))
        self.assertEqual({one.status for one in refusals}, {401, 429})
        self.assertTrue(all(one.headers["Retry-After"] for one in refusals if one.status == 429))
        self.assertGreaterEqual(sum(one.status == 429 for one in refusals), 15)
        for _ in range(12):
            Visitor(self.node).log_in(token=self.api.token)

    def test_each_role_on_each_path_of_the_console(self):
        user = self.api.ok("POST", "/v1/users", {"name": "ordinary"})
        link = {"host": "h", "bucket": self.bucket, "key": "k", "valid_seconds": 60}
        requests = (("GET", "/console/session"), ("GET", "/v1/volumes"), ("GET", "/v1/tokens"), ("GET", "/console/s3"),
                    ("PUT", f"/console/s3?bucket={self.bucket}&key=k", b"data"), ("POST", "/console/presign", link),
                    ("POST", "/console/links"))
        for role, statuses in {"nobody": [401, 401, 401, 401, 401, 401, 401],
                               "user": [200, 403, 403, 200, 403, 200, 401],
                               "viewer": [200, 200, 403, 403, 403, 403, 401],
                               "provisioner": [200, 200, 403, 403, 403, 403, 401],
                               "operator": [200, 200, 403, 403, 403, 403, 401],
                               "administrator": [200, 200, 200, 200, 200, 200, 401]}.items():
            visitor = Visitor(self.node)
            if role == "user":
                visitor.log_in(access_key=user["access_key"], secret_key=user["secret_key"])
            elif role != "nobody":
                visitor.log_in(token=self.api.new_token(role, role))
            self.assertEqual([visitor.status(*request) for request in requests], statuses, role)
        self.assertRegex(self.node.log(), r"admin: token administrator at \S+ console PUT bucket=\S+&key=k \(200\)")

    def test_no_object_is_served_from_the_admin_port(self):
        self.s3.put(self.bucket, "page.html", b"<script>stored</script>", {"Content-Type": "text/html"})
        for query in (f"bucket={self.bucket}&key=page.html", f"bucket={self.bucket}/page.html",
                      f"bucket={self.bucket}%2Fpage.html", f"key={self.bucket}/page.html",
                      f"bucket={self.bucket}&key=&key=page.html",
                      f"bucket={self.bucket}&key=page.html&versionId=null&partNumber=1"):
            response = self.admin.send("GET", f"/console/s3?{query}")
            self.assertIn(response.status, (400, 403), query)
            self.assertIn("sandbox", response.headers["Content-Security-Policy"])
        link = {"host": self.node.endpoint(), "bucket": self.bucket, "key": "page.html", "download": True}
        self.assertEqual(self.admin.status("POST", "/console/presign", {**link, "valid_seconds": 604801}), 400)
        path = json.loads(self.admin.send("POST", "/console/presign", {**link, "valid_seconds": 60}).body)["path"]
        with urllib.request.urlopen(self.node.url + path) as response:
            self.assertEqual(response.headers["Content-Disposition"], "attachment; filename*=UTF-8''page.html")
        self.assertEqual(self.admin.status("GET", path), 404)

    def test_a_link_ends_with_its_key(self):
        key = tenants.answer(self.node, "key", "create", "--user", "admin", "--valid", "1h")
        visitor = Visitor(self.node).log_in(access_key=key["access_key"], secret_key=key["secret_key"])
        link = {"host": self.node.endpoint(), "bucket": self.bucket, "key": "k", "valid_seconds": 86400}
        for who, longest in ((visitor, 3600), (self.admin, 86400)):
            seconds = json.loads(who.send("POST", "/console/presign", link).body)["valid_seconds"]
            self.assertIn(seconds, range(longest - 1800, longest + 1))

    def test_a_support_bundle_has_no_secrets(self):
        user = self.api.ok("POST", "/v1/users", {"name": "secretive"})
        self.api.ok("POST", "/v1/users/secretive/password", {"password": "smb-password"})
        self.api.ok("POST", "/v1/webhooks",
                    {"name": "w", "url": "http://127.0.0.1:9/hook-secret", "token": "hook-token"})
        self.api.ok("POST", "/v1/targets", {"name": "guarded"})
        self.api.ok("POST", "/v1/targets/guarded/admit",
                    {"host": "iqn.2026-12.io.cairn:h", "secret": "chap-secret-1234"})
        token = self.api.new_token("bundled", "viewer")
        self.s3.send("GET", "/v1/AUTH_admin", {"Host": self.node.endpoint(), "X-Auth-Token": "for-keystone"})
        file = self.tmp / "bundle.json"
        self.assertIn("1 of 1 nodes", self.node.cli("support-bundle", "-o", file).stdout)
        self.assertIn("File exists", self.node.cli("support-bundle", "-o", file).stderr)
        self.assertEqual(file.stat().st_mode & 0o777, 0o600)
        node, = json.loads(file.read_text())["nodes"]
        self.assertEqual(node["settings"]["swift.keystone_url"], "http://(hidden)")
        self.assertTrue(any("Keystone at" in line for line in node["log"]) and node["status"]["devices"])
        self.assertTrue(any(line.startswith("http_requests_total") for line in node["metrics"]))
        for secret in (self.api.token, self.node.secret_key, user["secret_key"], token, "smb-password", "hook-secret",
                       "hook-token", "chap-secret", "hunter2", (self.node.data / "cluster_key").read_text().split()[-1],
                       *self.admin.headers.values()):
            self.assertNotIn(secret, file.read_text())


class Load(vhost.VhostMixin, suite.NodeTest):
    needs_process = True
    device_size = "512MiB"
    settings = {"reactors": 2}

    def test_history_latency_and_the_busiest(self):
        api, self.members = AdminApi(self.node), [self.node]
        target, = api.ok("POST", "/v1/volumes", {"name": "nvme", "bytes": "8MiB"})["targets"]
        for name in ("iscsi", "vm", "idle"):
            api.ok("POST", "/v1/volumes", {"name": name, "bytes": "8MiB"})
        api.ok("POST", "/v1/file-systems", {"name": "files"})
        host = self.enterContext(nvme.Host(self.node.endpoint("nvmf"), target["nqn"], 1, 0))
        lun = self.enterContext(iscsi.Initiator(self.node.endpoint("iscsi"), target["iqn"], 1))
        files = self.enterContext(nfs.Client(self.node.endpoint("nfs"), 0, 0))
        file = files.create(files.mount("/files"), "f")
        _, guest = self.serve("vm")
        self.s3.put(self.bucket, "k", BLOCK)

        def has(source, direction):
            series = api.ok("GET", f"/v1/history?source={source}")[direction]
            return any(series["operations_per_second"]) and any(series["latency_us"]) and max(
                value or 0 for value in series["bytes_per_second"]) > len(BLOCK) / 4

        self.assertFalse(has("volumes", "read") or has("volumes", "write") or has("files", "write"))
        # No node sees the requests of a hypervisor, so the volume manager has to collect them.
        with repeatedly(lambda: guest.read(0, 4096), lambda: files.write(file, 0, BLOCK),
                        lambda: self.s3.get(self.bucket, "k")):
            bucket, = api.ok("GET", "/v1/activity/busiest-buckets")["buckets"]
            cluster.eventually(lambda: has("volumes", "read"), "the guest's reads are in the history")
        self.assertEqual((bucket["name"], bucket["received_bytes_per_second"]), (self.bucket, 0))
        self.assertAlmostEqual(bucket["sent_bytes_per_second"] / bucket["requests_per_second"], len(BLOCK), delta=1)
        self.assertFalse(has("volumes", "write"))

        with repeatedly(lambda: host.write(0, BLOCK), lambda: lun.write(0, BLOCK)), \
                concurrent.futures.ThreadPoolExecutor() as pool:
            busiest, busy, idle = pool.map(lambda path: api.ok("GET", path), (
                "/v1/activity/busiest-volumes", "/v1/volumes/nvme/latency", "/v1/volumes/idle/latency"))
        self.assertEqual({volume["name"] for volume in busiest["volumes"]}, {"nvme", "iscsi"})
        self.assertEqual((idle["write"]["parts"], busy["read"]["parts"], busy["write"]["parts"]["replication_us"]),
                         (None, None, 0))
        self.assertGreater(busy["write"]["parts"]["device_us"], 0)
        cluster.eventually(lambda: has("volumes", "write"), "the hosts' writes are in the history")
        self.doCleanups()

        self.node.restart()
        api = AdminApi(self.node)
        self.assertTrue(has("files", "write") and has("objects", "read") and has("devices", "write"))
        self.assertFalse(has("files", "read"))
        year = api.ok("GET", "/v1/history?range=year")
        self.assertEqual((len(year["used_bytes"]), year["used_bytes"][0]), (366, None))
        self.assertLess(0, year["used_bytes"][-1])
        self.assertIn("live, hour, day", api.call("GET", "/v1/history?range=week").body["error"]["message"])

        self.assertEqual(self.node.stop(), 0)
        history = self.node.data / "history"
        history.write_bytes(history.read_bytes()[:-9])
        self.node.start()
        api = AdminApi(self.node)
        self.assertFalse(has("files", "write"))
        self.assertIn("the console's charts begin anew", self.node.log())


class FirstSteps(unittest.TestCase):
    def test_in_a_browser(self):
        with nodes.Node("512MiB") as node:
            browser.run("first-steps", [node])


if __name__ == "__main__":
    suite.main()
