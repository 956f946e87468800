#!/usr/bin/env python3
"""The CLI's filters, labels, repeatable commands, copies and figures, against a node."""

import http.server
import json
import pathlib
import sys
import threading

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import nfs, suite  # noqa: E402


class Requests(suite.NodeTest):
    def text(self, command, exit_code=0):
        done = self.node.cli(*command.split())
        self.assertEqual(done.returncode, exit_code, f"{command}: {done.stderr}")
        return done.stdout + done.stderr

    def json(self, command):
        return json.loads(self.text("--json " + command))

    def test_labels_filters_and_repetition(self):
        for noun, member, created in (("volume", "volumes", "db 1MiB"), ("snapshot", "snapshots", "db@db"),
                                      ("target", "targets", "db"), ("fs", "file_systems", "db")):
            create = f"{noun} create --label tier=a&b --label team=x {created}"
            self.text(create)
            self.text(create, 5)
            self.text(create + " --idempotent")
            self.text(create + " --label team=y", 2)
            self.assertEqual(self.text(f"{noun} label {created.split()[0]} new=1 --remove team"), "new=1\ntier=a&b\n")
            for filters, names in (("--label tier=a&b --label new", ["db"]), ("--label new --label team", []),
                                   ("--prefix db", ["db"]), ("--contains zz", [])):
                self.assertEqual([one["name"] for one in self.json(f"{noun} list {filters}")[member]], names)

    def test_a_repetition_gets_the_same_secret(self):
        create = "user create ann --idempotency-key 0c1f6f0e-55d1-4b0c-9f55-1d0c7f3e9a21"
        self.assertEqual(self.json(create)["secret_key"], self.json(create)["secret_key"])
        self.assertEqual(len(self.json("key list --user ann")["keys"]), 1)

    def test_copy_of_a_file_system(self):
        self.text("fs create home")
        with nfs.Client(self.node.endpoint("nfs")) as client:
            client.write(client.create(client.mount("/home"), "note"), 0, b"text")
            self.text("fs copy home twin", 2)
            self.text("fs copy home@one twin", 4)
            self.text("fs show twin", 4)
            self.text("fs snapshot create home@one")
            self.assertNotEqual(self.node.cli("fs", "copy", "home@one", "home").returncode, 0)
            self.assertTrue(self.json("fs show home")["exports"])
            self.assertIn("cairn fs allow twin", self.text("fs copy home@one twin"))
            self.assertTrue(self.json("fs copy home@one twin")["complete"])
            self.text("fs allow twin 127.0.0.1 --no-root-squash")
            self.assertEqual(client.names(client.mount("/twin")), ["note"])

    def test_figures(self):
        self.text("volume create idle 1MiB")
        self.assertRegex(self.text("volume latency idle"), r"write +0\.0 +-")
        self.assertIn("no volume is active", self.text("load volumes"))
        self.assertIn("no bucket is active", self.text("load buckets"))
        self.assertRegex(self.text("load history"), r"\d\d:\d\d:\d\d .*B\n")
        self.assertEqual(self.json("load history --range day --source devices")["step_seconds"], 300)

    def test_a_named_node(self):
        node_id = self.json("status")["node_id"]
        self.assertIn(node_id, self.text("status --all"))
        for command in ("status", "config", "checkpoint"):
            self.text(f"{command} --node {node_id}")
            self.text(f"{command} --node nowhere", 4)

    def test_a_wait_fails_with_the_audit(self):
        """A stand-in reports it, because a node's first audit takes 15 minutes."""
        status = {"bucket": "b", "configured": True, "pending": 0, "failed": 0, "scanning": False}

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.send_response_only(200)
                self.end_headers()
                self.wfile.write(json.dumps(status).encode())

        server = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        for error, exit_code in ((None, 0), ("the remote has lost objects", 1)):
            status["last_error"] = error
            self.text(f"--endpoint http://127.0.0.1:{server.server_port} replication status b --wait", exit_code)


if __name__ == "__main__":
    suite.main()
