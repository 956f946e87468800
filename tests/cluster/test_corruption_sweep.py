#!/usr/bin/env python3
"""Each kind of structure on a device and in the data directory gets a flipped bit, a zeroed block and a failing read.

    CAIRN_TEST_FULL=1       all cases; otherwise a sample
    CAIRN_SWEEP_CASES=N     the size of the sample, for each test
    CAIRN_SWEEP_ONLY=REGEX  only cases with such a name
    CAIRN_SWEEP_SEED=N      repeats the choice of cases; the layout of the files differs between runs
"""

import concurrent.futures
import dataclasses
import http.client
import json
import os
import pathlib
import random
import re
import shutil
import ssl
import sys
import threading
import time
import typing
import unittest
import warnings

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import coded, corruption, payload, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.cluster import FULL, Cluster, Member, eventually  # noqa: E402
from cairntest.corruption import NoSuchPlace, Places  # noqa: E402
from cairntest.device_files import MIRROR, PARITY  # noqa: E402

SEED = int(os.environ.get("CAIRN_SWEEP_SEED", random.randrange(1 << 30)))
SETTINGS = {"device.shards": 1, "cluster.groups": 4, "store.write_buffer": "16MiB", "engine.checkpoint_interval": "1h"}
BUCKETS = ("first", "second", "third")
LARGE = payload.make("large", 256 << 10)
RECENT = payload.make("recent", 20_000)  # too large for the store, and too small to bypass the journal


@dataclasses.dataclass
class Kind:
    name: str
    find: typing.Callable
    redundant: bool = True  # a single node loses nothing
    after_crash: bool = False


def store_file(name):
    return Kind(name, lambda places: places.in_small_file(name))


def directory_file(pattern):
    return Kind(f"directory {pattern}", lambda places: places.in_directory(pattern))


KINDS = [
    *(Kind(find.__name__, find) for find in (Places.header, Places.root, Places.file_table, Places.superblock,
                                             Places.table_footer, Places.mirror, Places.crc_page, Places.parity_page)),
    *(Kind(f"{find.__name__} after a crash", find, after_crash=True)
      for find in (Places.root, Places.file_table, Places.superblock)),
    *map(store_file, ("NODE", "CURRENT", "MANIFEST", "OPTIONS", "IDENTITY")),
    Kind("mirrored table", lambda places: places.in_table(MIRROR)),
    Kind("table with parity", lambda places: places.in_table(PARITY)),
    Kind("table and its redundancy", lambda places: places.beyond_repair(".sst"), redundant=False),
    Kind("MANIFEST and its mirror", lambda places: places.beyond_repair("MANIFEST"), False, after_crash=True),
    Kind("data page", lambda places: places.page_with(LARGE[8192:], in_journal=False), redundant=False),
    Kind("journal batch", Places.journal_batch, redundant=False, after_crash=True),
    Kind("journal page", lambda places: places.page_with(RECENT[4096:], in_journal=True), False, after_crash=True),
    *map(directory_file, ("node.json", "credentials.json", "admin_token", "cluster_key", "store/CURRENT",
                          "store/MANIFEST-*", "store/*.sst", "store/OPTIONS-*", "store/IDENTITY")),
]
CLUSTER_KINDS = [*KINDS, *map(directory_file, ("cluster.json", "etcd/**/*.wal", "etcd/**/db"))]
DAMAGES = (corruption.FlippedBit, corruption.ZeroedBlock, corruption.FailedRead)


def cases(kinds, repeats, sample):
    """(name, kind, damage), shuffled."""
    named = [(f"{kind.name}: {damage.__name__} {number}", kind, damage)
             for kind in kinds for damage in DAMAGES for number in range(repeats)]
    chosen = [case for case in named if re.search(os.environ.get("CAIRN_SWEEP_ONLY", ""), case[0])]
    random.Random(SEED).shuffle(chosen)
    return chosen if FULL else chosen[:int(os.environ.get("CAIRN_SWEEP_CASES", sample))]


class Objects:
    """Some are overwritten or deleted in a newer table, so that an old value would show."""

    def __init__(self, client, checkpoint):
        self.wanted = {}
        for bucket in BUCKETS:
            client.create_bucket(bucket)
        for number in range(72):
            self.put(client, BUCKETS[number % 3], f"small {number}", payload.make(number, 16_000))
        self.put(client, "first", "large", LARGE)
        checkpoint()
        for number in range(6):
            self.put(client, BUCKETS[number % 3], f"small {number}", payload.make(f"new {number}", 3000))
            client.delete(BUCKETS[number % 3], f"small {number + 6}")
            self.wanted[BUCKETS[number % 3], f"small {number + 6}"] = None
        checkpoint()

    def put(self, client, bucket, key, body):
        client.put(bucket, key, body)
        self.wanted[bucket, key] = body

    def add_recent(self, client):
        self.put(client, "second", "recent", RECENT)
        for bucket in BUCKETS:
            self.put(client, bucket, "last", b"in the journal")

    def failures(self, client):
        """The requests that failed. A wrong answer is an AssertionError."""
        failed = []
        for (bucket, key), body in self.wanted.items():
            try:
                reply = client.request("GET", bucket, key)
            except (OSError, http.client.HTTPException) as error:
                failed.append(f"{key}: {error!r}")
                continue
            if reply.status >= 500:
                failed.append(f"{key}: {reply}")
            else:
                assert reply.status == 404 if body is None else reply.body == body, f"{key} is wrong: {reply.status}"
        for bucket in BUCKETS:
            reply = client.request("GET", bucket)
            if reply.status >= 500:
                failed.append(f"{bucket}: {reply}")
                continue
            keys = sorted(key for (of, key), body in self.wanted.items() if of == bucket and body is not None)
            assert [key.text for key in reply.xml.iterfind("Contents/Key")] == keys, f"{bucket} has a wrong listing"
        return failed


def lengthen_manifest(node):
    """Beyond a page, so that it is not all in the file table."""
    for _ in range(37):
        node.answer("checkpoint")


def secrets_of(node):
    return [(node.data / name).read_bytes() for name in ("node.json", "credentials.json", "admin_token", "cluster_key")]


class Sweep(unittest.TestCase):
    def setUp(self):
        warnings.simplefilter("ignore", ResourceWarning)  # Each start of a node leaves a client's connection behind.

    def run_cases(self, chosen, run):
        print(f"\n{len(chosen)} cases, CAIRN_SWEEP_SEED={SEED}")
        for name, kind, damage in chosen:
            began = time.monotonic()
            with self.subTest(name):
                run(kind, damage, random.Random(f"{SEED} {name}"))
                print(f"{name}: {time.monotonic() - began:.1f} s")

    def assert_intact(self, node):
        checked = corruption.inspect(node)
        self.assertEqual(checked.returncode, 0, checked.stdout)


class OneNode(Sweep):
    def test_no_wrong_byte_is_served_and_undoing_the_damage_brings_everything_back(self):
        self.node = node = self.enterContext(Member("256MiB", SETTINGS))
        lengthen_manifest(node)
        self.objects = Objects(node.s3(), lambda: node.answer("checkpoint"))
        self.objects.add_recent(node.s3())
        self.secrets = secrets_of(node)
        node.kill()
        self.copy(node.data, node.folder / "crashed")
        node.start().stop()
        self.copy(node.data, node.folder / "stopped")
        self.run_cases(cases(KINDS, 5, 30), self.run_case)

    @staticmethod
    def copy(source, target):
        shutil.rmtree(target, ignore_errors=True)
        suite.run(["cp", "-a", "--sparse=always", source, target])

    def run_case(self, kind, damage, chance):
        node = self.node
        self.copy(node.folder / ("crashed" if kind.after_crash else "stopped"), node.data)
        damaged = damage(node, *kind.find(Places(node, chance)))
        try:
            # A zeroed superblock of the generation before looks like one that was never written.
            if not kind.name.startswith(("directory", "superblock")):
                self.assertNotEqual(corruption.inspect(node).returncode, 0, "cairn-inspect sees nothing")
            if kind.redundant:
                self.expect_repair()
                return
            self.expect_no_wrong_answer(kind)
            damaged.undo()
            node.start()
            if kind.name == "journal page":
                node.answer("health", "--wait", "20s")
            self.assertEqual(self.objects.failures(node.s3()), [])
        finally:
            if node.process:
                node.kill()
            damaged.release()

    def expect_repair(self):
        node = self.node.start()
        self.assertEqual(self.objects.failures(node.s3()), [])
        if (scrub := node.cli("check", "scrub")).returncode != 0:
            self.assertIn("are repaired", scrub.stderr)
            node.answer("check", "scrub")
        node.answer("health")
        node.s3().create_bucket("new")
        self.assertEqual(node.stop(), 0)
        self.assertEqual(secrets_of(node), self.secrets)
        self.assert_intact(node)

    def expect_no_wrong_answer(self, kind):
        try:
            node = self.node.start()
        except nodes.NodeError as error:
            self.assertRegex(str(error), r"cairnd ended with 1 ")
            self.assertRegex(str(error).splitlines()[-1], r"(?i)corrupt|can't read|unreadable")
            return
        failures = self.objects.failures(node.s3())
        if kind.name == "journal page":  # The scrub's checkpoint gives the page up, and a restart must remember that.
            self.assertEqual(node.cli("check", "scrub").returncode, 1)
            node.restart()
        elif not kind.after_crash:
            self.assertEqual(node.cli("check", "scrub").returncode, 1)
        if failures or not kind.after_crash:
            eventually(lambda: node.cli("health").returncode != 0, "health reports it", 10)
        node.kill()


class CodedPool(Sweep):
    """Six disks at 4+2. The first is damaged while a conversion to 2+2 is due, which reads and writes all objects."""

    def test_no_client_sees_an_error_and_the_disk_is_repaired(self):
        node = Member("256MiB", SETTINGS)
        self.node = self.enterContext(node)
        for number in range(5):
            node.answer("device", "add", str(node.folder / f"disk{number}"))
        self.pools = ["wide", "narrow"]
        for pool, code in zip(self.pools, ("4+2", "2+2")):
            node.answer("pool", "create", pool, "--erasure", code)
        node.answer("pool", "set", "wide", "--default-for-buckets")
        coded.settle(node)
        self.objects = Objects(node.s3(), lambda: node.answer("checkpoint"))
        self.fragments = coded.Objects("traffic")
        node.s3().create_bucket("traffic")
        self.fragments.fill(node.s3())
        fragment = Kind("fragment", self.page_of_a_fragment)
        kinds = [kind for kind in KINDS if kind.name not in ("data page", "journal page")]
        self.run_cases([*cases([fragment], 2, 3), *cases(kinds, 1, 5)], self.run_case)

    def page_of_a_fragment(self, places):
        """Of the largest object, whose stripes begin on different disks."""
        body = payload.make("parts", self.fragments.sizes["parts"])[:5 * coded.MIB]
        for offset in places.chance.sample(range(0, len(body), 128 << 10), 40):
            try:
                return places.page_with(body[offset:], in_journal=False)
            except AssertionError:
                continue
        raise NoSuchPlace("the disk has only its parity")

    def run_case(self, kind, damage, chance):
        node = self.node
        lengthen_manifest(node) if kind.name.startswith("MANIFEST") else node.answer("checkpoint")
        if kind.after_crash:
            self.objects.add_recent(node.s3())
            time.sleep(0.3)  # so that the entries are in its journal, with a marker behind them
        self.pools.reverse()
        node.answer("bucket", "convert", "traffic", "--pool", self.pools[0])
        node.kill() if kind.after_crash else node.stop()
        try:
            place = kind.find(Places(node, chance))
        except NoSuchPlace as absent:
            node.start()
            self.skipTest(str(absent))
        damaged = damage(node, *place)
        try:
            self.assertEqual(self.objects.failures(node.start().s3()), [])
            self.fragments.check(node.s3())
            eventually(lambda: node.cli("check", "scrub").returncode == 0, "a scrub finds nothing")
            coded.settle(node)
            converted = node.answer("bucket", "convert", "traffic", "--wait")["conversion"]
            self.assertEqual(converted["unreadable_versions"], 0)
            self.fragments.check(node.s3())
            self.assertEqual(node.stop(), 0)
            self.assert_intact(node)
        finally:
            if node.process:
                node.kill()
            damaged.release()
            coded.settle(node.start())


def etcd_serves(node):
    """Health reports a member only once it has exited, and the next case must not begin before that."""
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname = False
    try:
        tls.load_verify_locations(node.data / "etcd/authority.crt")
        tls.load_cert_chain(node.data / "etcd/node.crt", node.data / "etcd/node.key")
        address = json.loads((node.data / "cluster.json").read_text())["etcd_client"]
        link = http.client.HTTPSConnection(address, context=tls, timeout=2)
        link.request("GET", "/health")
        return link.getresponse().status == 200
    except (OSError, http.client.HTTPException):
        return False


class ThreeNodes(Sweep):
    def test_no_client_sees_an_error_and_the_copy_is_repaired(self):
        self.cluster = cluster = self.enterContext(Cluster(3, "256MiB", SETTINGS))
        self.objects = Objects(cluster.nodes[0].s3(), lambda: [node.answer("checkpoint") for node in cluster.nodes])
        cluster.nodes[0].s3().create_bucket("traffic")
        self.run_cases(cases(CLUSTER_KINDS, 1, 8), self.run_case)

    @staticmethod
    def traffic(client, done):
        while not done.wait(0.2):
            body = os.urandom(100)
            client.put("traffic", "key", body)
            assert client.get("traffic", "key").body == body

    def stop_with(self, node, kind, chance):
        """Returns the place to damage. Compactions and rebuilds may have left no table of the wanted sort."""
        for filler in (1, 1, 70, 70):
            lengthen_manifest(node) if kind.name.startswith("MANIFEST") else node.answer("checkpoint")
            for number in range(filler):
                node.s3().put("traffic", f"filler {number}", os.urandom(16_000))
            if kind.after_crash:
                self.objects.add_recent(node.s3())
                self.wait_until_healthy(node)
                time.sleep(0.3)  # so that the entries are in its journal, with a marker behind them
            node.kill() if kind.after_crash else node.stop()
            try:
                return kind.find(Places(node, chance))
            except NoSuchPlace:
                node.start()
        raise AssertionError("the device has no such structure")

    def run_case(self, kind, damage, chance):
        node, other = chance.sample(self.cluster.nodes, 2)
        secrets = secrets_of(node)
        damaged = damage(node, *self.stop_with(node, kind, chance))
        done = threading.Event()
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            traffic = pool.submit(self.traffic, other.s3(), done)
            try:
                self.expect_repair(node.start(), other)
                self.assertEqual(node.stop(), 0)
                self.assertEqual(secrets_of(node), secrets)
                self.assert_intact(node)
            except (AssertionError, nodes.NodeError):
                print(node.log_tail())
                raise
            finally:
                done.set()
                if node.process:
                    node.kill()
                damaged.release()
                node.start()
                self.wait_until_healthy(node)
            traffic.result()

    def wait_until_healthy(self, node):
        def is_healthy():
            problems = node.health()["problems"]
            failing = str([problem for problem in problems if problem["code"] == "etcd_member_failing"])
            for named in (one for one in self.cluster.nodes if one.id[:8] in failing):  # its printed cure
                named.stop()
                shutil.rmtree(named.data / "etcd")
                named.start()
            return not problems and node.cli("health").returncode == 0 and etcd_serves(node)
        eventually(is_healthy, "the cluster is healthy")

    def expect_repair(self, node, other):
        self.assertEqual(self.objects.failures(node.s3()), [])
        eventually(lambda: node.cli("check", "scrub").returncode == 0, "a scrub finds nothing")
        self.wait_until_healthy(node)
        self.assertEqual(self.objects.failures(other.s3()), [])


if __name__ == "__main__":
    suite.main()
