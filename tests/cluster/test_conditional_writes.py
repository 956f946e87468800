#!/usr/bin/env python3
"""Conditional writes to one key are atomic across the gateways of a cluster. Table formats rely on that."""

import concurrent.futures
import pathlib
import sys
import threading
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import payload, suite, tenants  # noqa: E402
from cairntest.cluster import FULL, Cluster  # noqa: E402

WRITERS = 32
ROUNDS = 1000 if FULL else 50
LOST = {(412, "PreconditionFailed"), (409, "ConditionalRequestConflict")}


class ConditionalWrites(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cluster = cls.enterClassContext(Cluster(3))
        user = tenants.User.create(cluster.nodes[0], "writer")
        cls.clients = [user.at(node) for node in cluster.nodes]
        cls.pool = cls.enterClassContext(concurrent.futures.ThreadPoolExecutor(WRITERS))
        for bucket in ("unversioned", "versioned"):
            user.create_bucket(bucket)
        user.set_versioning("versioned")

    def race(self, bucket, key, requests):
        """Sends each (method, headers, body) at the same moment, through the gateways in turn."""
        start = threading.Barrier(len(requests))

        def send(number):
            method, headers, body = requests[number]
            start.wait(60)
            return self.clients[number % 3].request(method, bucket, key, headers=headers, body=body)
        return list(self.pool.map(send, range(len(requests))))

    def assert_one_winner(self, bucket, key, condition, number):
        # Some bodies are stored with the key's record, and some apart from it.
        bodies = [payload.make(f"{number} {writer}", 40_000 if writer % 8 == number % 8 else 100)
                  for writer in range(WRITERS)]
        responses = self.race(bucket, key, [("PUT", condition, body) for body in bodies])
        winners = [body for body, response in zip(bodies, responses) if response.status == 200]
        self.assertEqual(len(winners), 1, f"round {number}: {[response.status for response in responses]}")
        self.assertLessEqual({(lost.status, lost.code) for lost in responses if lost.status != 200}, LOST)
        stored = self.clients[number % 3].get(bucket, key)
        self.assertEqual(stored.body, winners[0])
        return stored.etag

    def for_each_bucket(self, check):
        for bucket in ("unversioned", "versioned"):
            with self.subTest(bucket):
                check(bucket)

    def test_one_of_many_creates_a_key(self):
        def check(bucket):
            for number in range(ROUNDS):
                self.assert_one_winner(bucket, "created", {"if-none-match": "*"}, number)
                self.clients[(number + 1) % 3].delete(bucket, "created")  # With versioning, a marker is current then.
        self.for_each_bucket(check)

    def test_one_of_many_replaces_what_all_have_read(self):
        def check(bucket):
            first = etag = self.clients[0].put(bucket, "replaced", b"first").etag
            for number in range(ROUNDS // 5):
                etag = self.assert_one_winner(bucket, "replaced", {"if-match": f'"{etag}"'}, number)
            for client in self.clients:
                stale = client.request("PUT", bucket, "replaced", headers={"if-match": f'"{first}"'})
                self.assertEqual((stale.status, stale.code), (412, "PreconditionFailed"))
        self.for_each_bucket(check)

    def test_a_replacement_never_undoes_a_delete(self):
        def check(bucket):
            for number in range(ROUNDS // 5):
                condition = {"if-match": f'"{self.clients[number % 3].put(bucket, "deleted", b"old").etag}"'}
                put, delete = self.race(bucket, "deleted", [("PUT", condition, b"new"), ("DELETE", {}, b"")])
                self.assertEqual(delete.status, 204)
                self.assertIn((put.status, put.code), {(200, ""), (404, "NoSuchKey"), *LOST})
                # In either order, the key is gone.
                late = self.clients[2].request("PUT", bucket, "deleted", headers={"if-match": "*"})
                self.assertEqual((late.status, late.code), (404, "NoSuchKey"))
        self.for_each_bucket(check)


if __name__ == "__main__":
    suite.main()
