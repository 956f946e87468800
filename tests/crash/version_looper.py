#!/usr/bin/env python3
"""Kills a node with SIGKILL while clients write, lock and delete object versions and lifecycle rules run, starts it
again, and compares every version and its lock with the model (version_model.py).

At the end the rules must have done their work, each bucket's usage must match its versions, and the webhook must have
an event for each version that was stored and for no other. Then everything is deleted, and the space must return."""

import http.server
import json
import pathlib
import sys
import threading
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / "lib"), str(HERE)]
from model import Violation  # noqa: E402
from node_looper import MIB, SPACE_SECONDS, NodeLooper, options, parse  # noqa: E402
from version_client import VersionClient  # noqa: E402


class Webhook(http.server.ThreadingHTTPServer):
    """Collects the ETags of the events that it receives."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            size = int(self.headers["Content-Length"])
            body = self.rfile.read(size)
            if len(body) == size:
                self.server.etags.update([record["s3"]["object"]["eTag"] for record in json.loads(body)["Records"]])
                self.send_response(204)
                self.end_headers()

        def log_message(self, *_):
            pass

    def __init__(self):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.etags = set()
        threading.Thread(target=self.serve_forever, daemon=True).start()


def wait_until_none(find, what):
    deadline = time.monotonic() + SPACE_SECONDS
    while found := find():
        if time.monotonic() > deadline:
            raise Violation(f"{what}: {found}")
        time.sleep(0.2)


class VersionLooper(NodeLooper):
    def __init__(self, args):
        clients = [VersionClient(number, args.seed, locking=number % 3 != 2) for number in range(args.clients)]
        super().__init__("versions", args, clients, settings={"s3.lifecycle_interval": "100ms"})
        self.webhook = Webhook()

    def cli(self, *arguments):
        done = self.node.cli("--json", *arguments)
        if not done.stdout:
            raise Violation(f"cairn {' '.join(arguments)}: {done.stderr}")
        return json.loads(done.stdout)

    def connect(self):
        for client in self.workers:
            client.s3 = self.node.s3(timeout=30)

    def round(self):
        self.rounds += 1
        stop = threading.Event()
        self.kill_under([threading.Thread(target=client.run, args=(stop,)) for client in self.workers], stop)
        self.start()
        self.connect()
        for client in self.workers:
            client.check()

    def wrong_usage(self):
        for client in self.workers:
            client.check()
            if (counted := self.cli("bucket", "show", client.bucket)["usage"]) != client.usage():
                return f"{client.bucket} has {client.usage()}, and counted are {counted}"
        return None

    def check_end(self):
        wait_until_none(lambda: [v for client in self.workers for v in client.overdue()], "the rules leave versions")
        wait_until_none(self.wrong_usage, "the usage is wrong")
        stored = set().union(*(client.stored for client in self.workers))
        wait_until_none(lambda: stored - self.webhook.etags, "versions without an event")
        if extra := self.webhook.etags - stored:
            raise Violation(f"events for versions that were never stored: {extra}")

    def check_space(self, free_at_start):
        wait_until_none(lambda: [v for client in self.workers for v in client.delete_what_is_unlocked()],
                        "versions can't be deleted")
        for client in self.workers:
            client.s3.ok("DELETE", client.bucket)
        self.wait_space(free_at_start - 4 * MIB, "after everything was deleted")
        wait_until_none(lambda: self.cli("check", "orphans")["orphans"], "chunks that nothing refers to")

    def run(self):
        self.node.start()
        self.connect()
        arn = self.cli("webhook", "create", "crash", f"http://127.0.0.1:{self.webhook.server_port}/")["arn"]
        for client in self.workers:
            client.make_bucket(arn)
        free_at_start = self.free_bytes()
        while self.rounds < self.args.rounds:
            self.round()
        self.check_end()
        if not self.counts().get("put"):
            raise Violation("no version was written: nothing was tested")
        if not self.args.no_cleanup:
            self.check_space(free_at_start)
        print(f"versions: {self.rounds} rounds, {self.recovery_kills} more kills during recovery, {self.counts()}, "
              f"seed {self.args.seed}: no locked version lost, no deleted one back")


def main():
    parser = options(__doc__, rounds=50, seconds=1.5, device="2GiB")
    parser.add_argument("--clients", type=int, default=3)
    parser.add_argument("--no-cleanup", action="store_true", help="don't wait for locks to end and space to return")
    looper = VersionLooper(parse(parser, "versions"))
    with looper.explained():
        looper.run()
    looper.node.close()
    return 0


if __name__ == "__main__":
    raise SystemExit(main())
