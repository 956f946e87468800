#!/usr/bin/env python3
"""Volumes on a cluster: every node is a gateway, whatever becomes of the node that manages them."""

import concurrent.futures
import contextlib
import http.client
import json
import pathlib
import random
import shutil
import struct
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import iscsi, nvme, suite  # noqa: E402
from cairntest.cluster import FULL, Cluster, Member, eventually  # noqa: E402

NQN, IQN = "nqn.2026-12.io.cairn:", "iqn.2026-12.io.cairn:"
PAGE, CHUNK, SLOTS = 4096, 4 << 20, 8
VOLUME_BYTES = SLOTS * CHUNK
LOST = (OSError, struct.error)  # the second: the stream ends within a PDU
REFUSED = (nvme.NvmeError, iscsi.ScsiError)
# Hosts give up a silent path after this long, at the earliest.
PATH_SECONDS = 5


def page(value):
    return struct.pack("<Q", value) * (PAGE // 8)


def value_of(data):
    value, = struct.unpack_from("<Q", data)
    assert data == page(value), "a torn page"
    return value


def request(node, method, path, **body):
    host, _, port = node.endpoint("admin").rpartition(":")
    with contextlib.closing(http.client.HTTPConnection(host, int(port), timeout=90)) as connection:
        connection.request(method, "/v1/" + path, json.dumps(body) if body else None,
                           {"Authorization": f"Bearer {node.ready['admin_token']}"})
        reply = connection.getresponse()
        return reply.status, json.loads(reply.read())


def api(node, method, path, **body):
    status, answer = request(node, method, path, **body)
    assert status < 300, f"{method} {path}: {status} {answer}"
    return answer


def create(node, name, **more):
    """A volume in a target of its own, of the same name."""
    return api(node, "POST", "volumes", name=name, target=name, **(more or {"bytes": VOLUME_BYTES}))


def by_nvme(node, name, number=1, timeout=60):
    return nvme.Host(node.endpoint("nvmf"), NQN + name, 1, number, timeout)


def by_iscsi(node, name, number=1, timeout=60):
    return iscsi.Initiator(node.endpoint("iscsi"), IQN + name, 0, port=number, timeout=timeout)


def register_volatile(host, key):
    """Without "persist through power loss"."""
    host.io.call(nvme.REGISTER, host.namespace, struct.pack("<I", 2 << 30), struct.pack("<QQ", 0, key))


def gateways(node):
    status, answer = request(node, "GET", "gateways")
    return answer["gateways"] if status == 200 else []


def wait_served(nodes, count=None):
    """Until the manager lists that many gateways, and all these nodes accept hosts."""
    def accepts(node):
        with contextlib.suppress(*LOST), iscsi.Initiator(node.endpoint("iscsi"), IQN + "probe", 0):
            return True
        return False

    eventually(lambda: sum(one["state"] == "serving" for one in gateways(nodes[0])) == (count or len(nodes)),
               "all gateways serve")
    eventually(lambda: request(nodes[0], "POST", "volumes", name="probe", target="probe", bytes=PAGE)[0] in (201, 409),
               "the manager makes changes")
    for node in nodes:
        eventually(lambda: accepts(node), "the node accepts hosts")


def manager_of(cluster):
    listed = eventually(lambda: [one for one in gateways(cluster.any()) if one["manager"]], "there is a manager")
    return next(node for node in cluster.nodes if node.id == listed[0]["id"])


class Writer:
    """A multipath host that writes growing numbers to the slots of a volume, and reads them back."""

    def __init__(self, connect, name, paths):
        self.connect, self.name, self.paths = connect, name, list(paths)
        self.acknowledged, self.begun = [0] * SLOTS, [0] * SLOTS
        self.writes = 0
        self.failures = []  # the nodes at which a command failed
        self.stop = threading.Event()
        self._host = connect(self.paths[0], name, timeout=2 * PATH_SECONDS)

    def _insist(self, method, *arguments):
        until = time.monotonic() + 180
        while True:
            try:
                self._host = self._host or self.connect(self.paths[0], self.name, timeout=2 * PATH_SECONDS)
                return getattr(self._host, method)(*arguments)
            except (*LOST, *REFUSED) as error:
                assert isinstance(error, LOST) or error.is_passing, error
                assert time.monotonic() < until, f"{self.name} has no path: {error}"
                self.failures.append(self.paths[0])
            if self._host:
                self._host.close()
            self._host = None
            self.paths.append(self.paths.pop(0))
            time.sleep(0.05)

    def run(self):
        chance = random.Random(self.name)
        try:
            while not self.stop.wait(0.01):
                slot = chance.randrange(SLOTS)
                self.begun[slot] += 1
                self._insist("write", slot * CHUNK, page(self.begun[slot]))
                self.acknowledged[slot] = self.begun[slot]
                self.writes += 1
                slot = chance.randrange(SLOTS)
                found = value_of(self._insist("read", slot * CHUNK, PAGE))
                assert found == self.acknowledged[slot], f"{self.name}: {found} and not {self.acknowledged[slot]}"
        finally:
            if self._host:
                self._host.close()


class Load:
    """Writers in threads, and an administrator who takes snapshots of all their volumes through `admin`."""

    def __init__(self, writers, admin):
        self.writers, self.admin = writers, admin
        self.snapshots = {}  # by name and volume: what each slot has at least, and at most
        self._stop = threading.Event()
        self._pool = concurrent.futures.ThreadPoolExecutor(len(writers) + 1)
        self._jobs = [self._pool.submit(writer.run) for writer in writers] + [self._pool.submit(self._take_snapshots)]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._stop.set()
        for writer in self.writers:
            writer.stop.set()
        self._pool.shutdown()
        for job in self._jobs:
            job.result()

    def _take_snapshots(self):
        while not self._stop.wait(0.2):
            name = f"s{time.monotonic_ns()}"
            before = [list(writer.acknowledged) for writer in self.writers]
            status, answer = request(self.admin, "POST", "snapshots", name=name,
                                     volumes=[writer.name for writer in self.writers])
            assert status in (201, 503, 504), answer
            if status == 201:
                self.snapshots[name] = {writer.name: (least, list(writer.begun))
                                        for writer, least in zip(self.writers, before)}

    def wait_for_progress(self):
        def moved():
            for job in self._jobs:
                if job.done():
                    job.result()
            return len(self.snapshots) >= snapshots + 2 and all(
                writer.writes >= count + 10 for writer, count in zip(self.writers, writes))

        snapshots, writes = len(self.snapshots), [writer.writes for writer in self.writers]
        eventually(moved, "writes and snapshots go on")

    def verify(self, nodes):
        """After the end: every node has the last writes, and a sample of snapshots holds what it should."""
        def expect(node, name, least, most):
            with by_nvme(node, name) as host:
                found = [value_of(host.read(slot * CHUNK, PAGE)) for slot in range(SLOTS)]
            assert all(a <= b <= c for a, b, c in zip(least, found, most)), f"{name}: {found}, not {least} to {most}"

        for writer in self.writers:
            for node in nodes:
                expect(node, writer.name, writer.acknowledged, writer.acknowledged)
        for index, name in enumerate(list(self.snapshots)[::1 if FULL else len(self.snapshots) // 4 + 1]):
            for volume, bounds in self.snapshots[name].items():
                create(nodes[0], f"{volume}-{name}", source=f"{volume}@{name}")
                expect(nodes[index % len(nodes)], f"{volume}-{name}", *bounds)


class ClusterTest(suite.unittest.TestCase):
    def assert_undisturbed(self, writers, nodes):
        """Only a machine so overloaded that a node stalled for seconds is an excuse, and then the node says so."""
        for node in nodes:
            if any(node in writer.failures for writer in writers):
                self.assertIn("is disconnecting its hosts", node.log(), "hosts have lost a healthy node")


class RunningCluster(ClusterTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(5 if FULL else 3, settings={"reactors": 2 if FULL else 1}).__enter__()
        cls.addClassCleanup(cls.cluster.__exit__, None)
        cls.nodes = cls.cluster.nodes

    def setUp(self):
        for node in self.nodes:
            if node.paused:
                node.resume()
            if not node.alive():
                node.start()
        wait_served(self.nodes)

    def test_admin_api_answers_on_every_node(self):
        first, second, third = self.nodes[:3]
        create(second, "admin")
        api(third, "POST", "snapshots", volumes=["admin"], name="one")
        self.assertEqual(api(first, "GET", "volumes/admin")["snapshots"], 1)
        for node in self.nodes:
            self.assertEqual(request(node, "GET", "volumes/none")[0], 404)
            self.assertEqual(request(node, "POST", "volumes", name="admin", bytes=PAGE)[0], 409)
            self.assertEqual([one["name"] for one in api(node, "GET", "snapshots?volume=admin")["snapshots"]], ["one"])
        listed = third.answer("gateway", "list")["gateways"]
        self.assertEqual([one["number"] for one in listed], list(range(1, len(self.nodes) + 1)))
        self.assertEqual(listed[0]["id"], first.id)
        self.assertEqual(sum(one["manager"] for one in listed), 1)
        self.assertEqual(sorted(group for one in listed for group in one["path_groups"]), list(range(1, 17)))
        status, answer = request(second, "DELETE", "gateways/2")
        self.assertEqual(status, 409)
        self.assertIn("cairn node remove", answer["error"]["message"])

    def test_hosts_find_and_use_every_node(self):
        create(self.nodes[1], "paths")
        _, entries = nvme.discover(self.nodes[2].endpoint("nvmf"), 1)
        target = self.nodes[0].answer("target", "show", "paths")
        found = {f"{entry.address}:{entry.service}": entry.port_id for entry in entries if entry.nqn == target["nqn"]}
        self.assertEqual(set(found), {node.endpoint("nvmf") for node in self.nodes})
        self.assertEqual(len(set(found.values())), len(self.nodes))
        with contextlib.ExitStack() as stack:
            queues = [stack.enter_context(contextlib.closing(nvme.Queue(node.endpoint("nvmf")))) for node in self.nodes]
            self.assertEqual(len({queue.connect(NQN + "paths", 1) for queue in queues}), len(self.nodes))
            hosts = [stack.enter_context(connect(node, "paths"))
                     for node in self.nodes for connect in (by_nvme, by_iscsi)]
            connected = self.nodes[0].answer("target", "show", "paths")["connected"]
            self.assertEqual(len({session["gateway"] for session in connected}), len(self.nodes))
            states = [host.ana_log()[1] for host in hosts[::2]]
            for group in range(1, 17):
                self.assertEqual(sum(state[group] == nvme.OPTIMIZED for state in states), 1)
            for value, writer in enumerate(hosts, 1):
                writer.write(value % SLOTS * CHUNK, page(value))
                for reader in hosts:
                    self.assertEqual(value_of(reader.read(value % SLOTS * CHUNK, PAGE)), value)

    def test_qemu_writes_through_one_node_and_reads_through_another(self):
        create(self.nodes[0], "qemu", bytes=8 << 20)
        image = self.nodes[0].folder / "image"
        image.write_bytes(random.Random(1).randbytes(8 << 20))
        urls = [f"iscsi://{node.endpoint('iscsi')}/{IQN}qemu/0" for node in self.nodes]
        suite.run([suite.need("qemu-img"), "convert", "-n", "-f", "raw", "-O", "raw", image, urls[1]])
        suite.run(["qemu-img", "compare", "-f", "raw", "-F", "raw", image, urls[2]])

    def test_changes_reach_hosts_of_another_node(self):
        manager = manager_of(self.cluster)
        admin, gateway = [node for node in self.nodes if node is not manager][:2]
        create(admin, "changing")
        api(admin, "POST", "volumes", name="copy", target="changing", bytes=VOLUME_BYTES)
        with by_iscsi(gateway, "changing") as host, iscsi.Initiator(gateway.endpoint("iscsi"), IQN + "changing", 1,
                                                                    port=2) as copy:
            host.write(0, page(1))
            host.write(CHUNK, page(1))
            host.copy_to(copy, CHUNK)
            self.assertEqual(value_of(copy.read(0, PAGE)), 1)
            api(admin, "POST", "snapshots", volumes=["changing"], name="one")
            host.write(0, page(2))
            api(admin, "POST", "volumes/changing/rollback", snapshot="one")
            self.assertEqual(value_of(host.read(0, PAGE)), 1)
            api(admin, "POST", "volumes/changing/resize", bytes=CHUNK, shrink=True)
            self.assertRaises(iscsi.ScsiError, host.read, CHUNK, PAGE)
            api(admin, "POST", "volumes/changing/resize", bytes=VOLUME_BYTES)
            self.assertEqual(value_of(host.read(CHUNK, PAGE)), 0)
            self.assertGreater(api(admin, "GET", "volumes/changing")["activity"]["write"]["operations"], 0)

    def test_reservations_hold_across_nodes(self):
        create(self.nodes[0], "shared")
        with by_nvme(self.nodes[1], "shared", 1) as one, by_iscsi(self.nodes[2], "shared") as other:
            one.register(11)
            one.reserve(11)
            with self.assertRaises(iscsi.ScsiError) as refused:
                other.write(0, page(1))
            self.assertTrue(refused.exception.is_conflict)
            with self.assertRaises(iscsi.ScsiError) as refused:
                other.register_on_all_ports(22)
            self.assertEqual(refused.exception.code, 0x2600)  # INVALID FIELD IN PARAMETER LIST
            other.register(22)
            other.write(0, page(2))
            other.preempt(22, 11)
            with self.assertRaises(nvme.NvmeError) as refused:
                one.write(0, page(3))
            self.assertTrue(refused.exception.is_conflict)
            with by_nvme(self.nodes[0], "shared", 2) as third:
                self.assertEqual(third.reservations()[1:], ({22}, 22))
                self.assertEqual(value_of(third.read(0, PAGE)), 2)

    def test_compare_and_write_is_atomic_across_nodes(self):
        def increment(node, connect):
            with connect(node, "counter") as host:
                done = 0
                while done < 20:
                    value = value_of(host.read(0, PAGE))
                    try:
                        host.compare_and_write(0, page(value), page(value + 1))
                        done += 1
                    except REFUSED as error:
                        self.assertTrue(error.is_miscompare, error)

        create(self.nodes[0], "counter")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(increment, self.nodes[:3], (by_nvme, by_iscsi, by_nvme)))
        with by_iscsi(self.nodes[0], "counter") as host:
            self.assertEqual(value_of(host.read(0, PAGE)), 60)

    def lose_the_manager(self, name, fail, recover):
        victim = manager_of(self.cluster)
        others = [node for node in self.nodes if node is not victim]
        routes = [(by_nvme, others), (by_iscsi, others[::-1]), (by_nvme, [victim, *others])]
        for suffix in ("0", "1", "2", "held"):
            create(victim, f"{name}-{suffix}")
        with by_nvme(victim, f"{name}-held") as holder:
            register_volatile(holder, 7)
            holder.reserve(7)
        writers = [Writer(connect, f"{name}-{number}", paths) for number, (connect, paths) in enumerate(routes)]
        with Load(writers, others[0]) as load:
            load.wait_for_progress()
            fail(victim)
            load.wait_for_progress()
            self.assertIsNot(manager_of(self.cluster), victim)
            with by_nvme(others[1], f"{name}-held", 2) as heir:
                self.assertEqual(heir.reservations()[1:], ({7}, 7))
                heir.register(8)
                heir.preempt(8, 7)
            recover(victim)
            wait_served(self.nodes)
            load.wait_for_progress()
        load.verify(self.nodes)
        self.assert_undisturbed(writers, others)
        with by_nvme(victim, f"{name}-held") as holder, self.assertRaises(nvme.NvmeError) as refused:
            holder.write(0, page(1))
        self.assertTrue(refused.exception.is_conflict)

    def test_the_manager_is_killed(self):
        for number in range(3 if FULL else 1):
            self.lose_the_manager(f"killed{number}", Member.kill, Member.start)

    @suite.unittest.skipUnless(FULL, "CAIRN_TEST_FULL=1")
    def test_the_manager_is_stopped(self):
        self.lose_the_manager("stopped", Member.stop, Member.start)

    def test_the_manager_is_paused_with_a_write_waiting(self):
        def pause(node):
            stale = by_nvme(node, name)
            self.addCleanup(stale.close)
            node.pause()
            stale.io.post(nvme.WRITE, 1, nvme.blocks(0, PAGE), page(1))
            time.sleep(PATH_SECONDS)
            with by_nvme(self.cluster.any(), name) as host:
                host.write(0, page(1))
                host.write(0, page(2))

        for number in range(3 if FULL else 1):
            name = f"stale{number}"
            create(self.nodes[0], name)
            self.lose_the_manager(f"paused{number}", pause, Member.resume)
            for node in self.nodes:
                with by_iscsi(node, name) as host:
                    self.assertEqual(value_of(host.read(0, PAGE)), 2)

    def test_a_loss_of_all_nodes_ends_only_volatile_reservations(self):
        for name in ("volatile", "persistent"):
            create(self.nodes[0], name)
        with by_nvme(self.nodes[1], "volatile") as host:
            register_volatile(host, 5)
            host.write(0, page(9))
        with by_nvme(self.nodes[1], "persistent") as host:
            host.register(6)
        for node in self.nodes:
            node.kill()
        # It starts without a quorum, and turns hosts away so that they keep trying.
        self.nodes[2].start()
        with self.assertRaises(ConnectionRefusedError):
            by_nvme(self.nodes[2], "volatile")
        self.setUp()
        with by_nvme(self.nodes[2], "volatile") as host:
            self.assertEqual(host.reservations()[1], set())
            self.assertEqual(value_of(host.read(0, PAGE)), 9)
        with by_nvme(self.nodes[0], "persistent") as host:
            self.assertEqual(host.reservations()[1], {6})


class GrowingCluster(ClusterTest):
    def separate_gateway(self, node):
        gateway = Member(settings={"gateway.node": node.endpoint("srpc"), "srpc.keys": "required"})
        self.addCleanup(gateway.close)
        gateway.data.mkdir(mode=0o700)
        shutil.copy(node.data / "cluster_key", gateway.data / "cluster_key")
        return gateway.start()

    def test_a_single_node_becomes_a_cluster_under_load(self):
        first = Member(settings={"reactors": 2, "memory.arena": "160MiB", "srpc.keys": "required"})
        self.addCleanup(first.close)
        first.start()
        gateway = self.separate_gateway(first)
        routes = [(by_nvme, first), (by_iscsi, first), (by_iscsi, gateway)]
        for number in range(len(routes)):
            create(first, f"old{number}")
        create(first, "held")
        with by_nvme(first, "held") as host:
            register_volatile(host, 4)
        writers = [Writer(connect, f"old{number}", [path]) for number, (connect, path) in enumerate(routes)]
        with contextlib.ExitStack() as stack:
            with Load(writers, first) as load:
                load.wait_for_progress()
                cluster = stack.enter_context(Cluster(4 if FULL else 3, first=first))
                wait_served([*cluster.nodes, gateway])
                load.wait_for_progress()
            load.verify([*cluster.nodes, gateway])
            self.assert_undisturbed(writers, [first])
            with by_nvme(cluster.nodes[2], "held") as host:
                self.assertEqual(host.reservations()[1], {4})
            self.assertEqual([one["id"] for one in gateways(first)][:2], [first.id, gateway.id])

            # The separate gateway outlives the node that it was told of, and that node's number is freed with it.
            first.kill()
            second = cluster.nodes[1]
            eventually(lambda: request(second, "POST", "snapshots", volumes=["old2"], name="late")[0] in (201, 409),
                       "a new manager makes changes")
            with by_nvme(gateway, "old2") as host, by_iscsi(second, "old2") as other:
                host.register(3)
                host.write(0, page(77))
                self.assertEqual((value_of(other.read(0, PAGE)), other.reservations()[1]), (77, {3}))
            if FULL:
                second.answer("node", "remove", "--dead", first.id)
                eventually(lambda: (listed := gateways(second)) and first.id not in [one["id"] for one in listed],
                           "the removed node's number is free")


if __name__ == "__main__":
    suite.main()
