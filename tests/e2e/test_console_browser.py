#!/usr/bin/env python3
"""The console in Chromium, on three nodes. The steps are in console/tests."""

import concurrent.futures
import pathlib
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import browser, cluster, nfs, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.admin_api import AdminApi  # noqa: E402
from cairntest.shape import ONE_DEVICE  # noqa: E402

VOLUMES, OBJECTS = 10_000, 1_000_000


def fill_with_volumes(node):
    api = AdminApi(node)

    def create(number):
        body = {"name": f"vm-{number:05}", "bytes": "10GiB", "target": f"rack-{number // 1000}"}
        return api.send("POST", "/v1/volumes", body).status
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        assert set(pool.map(create, range(VOLUMES))) == {201}


def fill_with_objects(node):
    """Half of them are in one folder. Anonymous requests spare the test a million signatures."""
    api = AdminApi(node)
    api.ok("POST", "/v1/buckets", {"name": "million"})
    api.ok("POST", "/v1/buckets/million/policy", {"policy": '{"Statement": {"Effect": "Allow", "Principal": "*", '
                                                  '"Action": "s3:PutObject", "Resource": "arn:aws:s3:::million/*"}}'})
    half = range(OBJECTS // 2)
    keys = [f"flat/{number:07}" for number in half] + [f"folder-{number // 1000:03}/{number}" for number in half]
    subprocess.run([nodes.bin_folder() / "bench/http_load", *map(str, node.address), "64", "0", "1"], check=True,
                   input="".join(f"PUT /million/{key}\n" for key in keys), text=True, timeout=1800)


class Browser(unittest.TestCase):
    def test_tasks(self):
        with cluster.Cluster(3) as three:
            browser.run("tasks", three.nodes)

    def test_objects(self):
        with cluster.Cluster(3) as three:
            browser.run("objects", three.nodes)

    def test_failures(self):
        with cluster.Cluster(3) as three:
            browser.run("failures", three.nodes)

    def test_scale(self):
        # Slow disks would not take a million objects in time.
        with cluster.Cluster(3, "4GiB", {**ONE_DEVICE, "store.cache": "128MiB"}) as three:
            fill_with_objects(three.nodes[0])
            fill_with_volumes(three.nodes[0])
            browser.run("scale", three.nodes)


class Backups(unittest.TestCase):
    def test_on_a_phone(self):
        source, remote, empty = (self.enterContext(nodes.Node("1GiB")) for _ in range(3))
        for bucket in ("vault", "mirror"):
            AdminApi(remote).ok("POST", "/v1/buckets", {"name": bucket})
        AdminApi(remote).ok("POST", "/v1/buckets/mirror/versioning", {"versioning": "enabled"})
        api = AdminApi(source)
        api.ok("POST", "/v1/buckets", {"name": "photos"})
        api.ok("POST", "/v1/volumes", {"name": "db", "bytes": "1GiB"})
        api.ok("POST", "/v1/file-systems", {"name": "home"})
        with nfs.Client(source.endpoint("nfs")) as client:
            directory = client.mkdir(client.mount("/home"), "a & b")
            for number in range(30):
                client.write(client.create(directory, f"file-{number:02}"), 0, b"text")

        browser.run("backups", [source, remote, empty])

        with nfs.Client(source.endpoint("nfs")) as client:
            restored = client.lookup(client.mount("/home"), "restored", "a & b")
            self.assertEqual(client.names(restored), ["file-29"])


if __name__ == "__main__":
    suite.main()
