#!/usr/bin/env python3
"""Logins, groups, keys and the audit log in Chromium, and the audit log of a cluster through its API and command."""

import concurrent.futures
import pathlib
import shutil
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import browser, cluster, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.admin_api import AdminApi  # noqa: E402

USERS = 10_000


class Browser(unittest.TestCase):
    def test_on_a_phone(self):
        with cluster.Cluster(3) as three:
            browser.run("identity", three.nodes)

    def test_many_users(self):
        node = self.enterContext(nodes.Node("1GiB"))
        api = AdminApi(node)
        api.ok("POST", "/v1/groups", {"name": "everyone"})

        def create(number):
            return api.send("POST", "/v1/users", {"name": f"user-{number:05}", "groups": ["everyone"]}).status
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            self.assertEqual(set(pool.map(create, range(USERS))), {201})
        browser.run("many-users", [node])


class AuditLog(unittest.TestCase):
    def test_pages_have_each_change_of_each_node_once(self):
        three = self.enterContext(cluster.Cluster(3))
        apis = [AdminApi(node) for node in three.nodes]
        senders = [0, 1, 2, 2, 2, 2, 2, 1]
        for number, sender in enumerate(senders):
            apis[sender].ok("POST", "/v1/volumes", {"name": f"audited-{number}", "bytes": "1MiB"})
        entries, cursor = [], ""
        for _ in range(4):
            page = apis[1].ok("GET", f"/v1/audit?limit=2&contains=audited-&cursor={cursor}")
            entries, cursor = entries + page["entries"], page["next_cursor"]
        self.assertIsNone(cursor)
        self.assertEqual([entry["node_id"] for entry in reversed(entries)], [three.nodes[one].id for one in senders])
        for number, entry in enumerate(reversed(entries)):
            self.assertRegex(entry["text"], rf"POST /v1/volumes .*audited-{number}.*: done \(201\)")
        for query in ("limit=0", "limit=251", "cursor=12", "cursor=x-y", "user=alice"):
            self.assertEqual(apis[0].call("GET", "/v1/audit?" + query).status, 400, query)

        def has_all():
            return three.nodes[0].answer("audit", "--contains", "audited-")["entries"] == entries
        # Without their files, the copies are the only source.
        shutil.rmtree(pathlib.Path(three.nodes[2].data) / "audit")
        cluster.eventually(has_all, "the entries are copied")
        three.nodes[2].kill()
        self.assertRegex(three.nodes[0].cli("audit").stdout, "(?s)audited-7.*entries of node .* may be missing")
        cluster.eventually(has_all, "the entries outlast their node")
        three.nodes[2].start()

    def test_entries_need_no_log_level_and_outlast_a_stop(self):
        node = self.enterContext(nodes.Node("256MiB", {"log.level": "warn"}))
        AdminApi(node).ok("POST", "/v1/keys", {"user": "admin", "access_key": "AUDITEDKEY",
                                               "secret_key": "never-in-the-log"})
        node.stop()
        node.start()
        entry, = AdminApi(node).ok("GET", "/v1/audit?contains=AUDITEDKEY")["entries"]
        self.assertIn('"secret_key":"(hidden)"', entry["text"])


if __name__ == "__main__":
    suite.main()
