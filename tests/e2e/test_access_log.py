#!/usr/bin/env python3
"""The access log has one line of JSON for each request, and no secret."""

import json
import pathlib
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import node as nodes  # noqa: E402
from cairntest import suite, tenants  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402

KEY = 'a "quoted"\nline/ü'


class AccessLog(unittest.TestCase):
    def test_each_request_has_a_line_by_the_time_the_node_has_stopped(self):
        path = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir=nodes.scratch_folder()))) / "access.log"
        node = self.enterContext(nodes.Node("512MiB", {"s3.access_log": path}))
        user, anonymous = tenants.User.create(node, "user"), tenants.User(node.endpoint())
        user.create_bucket("logged")
        link = user.presigned("GET", "logged", KEY)
        put, get = user.put("logged", KEY, b"content"), anonymous.unsigned("GET", link)
        refused = anonymous.request("DELETE", "logged", KEY)
        user.swift()("GET", "/logged/missing")
        for _ in range(200):
            user.head("logged", KEY)
        self.assertEqual(node.stop(), 0)

        text = path.read_text()
        entries = [json.loads(line) for line in text.splitlines()]
        by_id = {entry["request_id"]: entry for entry in entries}
        common = {"protocol": "s3", "bucket": "logged", "key": KEY, "address": "127.0.0.1", "tls": False}
        for response, expected in (
                (put, {"operation": "PutObject", "user": user.name, "access_key": user.access_key, "request_bytes": 7}),
                (get, {"operation": "GetObject", "user": user.name, "status": 200, "response_bytes": 7}),
                (refused, {"method": "DELETE", "user": "", "status": 403, "error": "AccessDenied"})):
            entry = by_id[response.headers["x-amz-request-id"]]
            self.assertEqual(entry, {**entry, **common, **expected})
        self.assertEqual([(entry["protocol"], entry["user"], entry["status"]) for entry in entries
                          if entry["key"] == "missing"], [("swift", user.name, 404)])
        self.assertEqual(sum(entry["operation"] == "HeadObject" for entry in entries), 200)
        for secret in (user.secret_key, link.rpartition("=")[2]):
            self.assertNotIn(secret, text)

    def test_requests_go_on_while_the_file_cannot_be_written(self):
        path = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir=nodes.scratch_folder()))) / "access.log"
        node = self.enterContext(nodes.Node("512MiB", {"s3.access_log": path}))
        path.unlink()
        path.mkdir()
        node.s3().create_bucket("lost")
        eventually(lambda: node.metric("s3_access_log_dropped_total") == 1, "the line is counted as dropped")
        path.rmdir()
        node.s3().create_bucket("kept")
        self.assertEqual(node.stop(), 0)
        self.assertEqual([json.loads(line)["bucket"] for line in path.read_text().splitlines()], ["kept"])


if __name__ == "__main__":
    suite.main()
