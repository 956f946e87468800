"""A cluster of one's own: nodes on loopback, formed with `cairn cluster init` and `cairnd --join`.

    with Cluster(3) as cluster:
        cluster.nodes[0].s3().create_bucket("b")
        cluster.nodes[0].kill()
        cluster.nodes[1].s3().put("b", "k", b"still there")
        cluster.nodes[0].start()
        cluster.wait_healthy()
"""

import contextlib
import json
import os
import pathlib
import random
import signal
import socket
import subprocess
import time

from cairntest import node as nodes
from cairntest.shape import SHAPE

FULL = os.environ.get("CAIRN_TEST_FULL") == "1"
PORTS_PER_NODE = 10
# Small, so that several fit a small machine. Without shared memory, since real nodes talk over the network.
SETTINGS = {"memory.arena": "96MiB", "store.cache": "16MiB", "mode": "economy", "srpc.shared_memory": "off",
            **({} if SHAPE.reactors else {"reactors": 1})}


def _reserve(base):
    """Against other tests, for the life of this process: the ports themselves are free while their node is down."""
    with socket.socket(socket.AF_UNIX) as reservation:
        reservation.bind(f"\0cairn-test-ports-{base}")
        reservation.detach()


def free_ports(count=PORTS_PER_NODE):
    """The first of a node's ports. Below the kernel's own range, so that no client takes one during a restart."""
    while True:
        base = random.SystemRandom().randrange(10000, 32000, PORTS_PER_NODE)
        try:
            for first in range(base, base + count, PORTS_PER_NODE):
                _reserve(first)
            for port in range(base, base + count):
                with socket.socket() as probe:
                    probe.bind(("127.0.0.1", port))
        except OSError:
            continue
        return base


def eventually(check, what, seconds=120, interval=0.2):
    """The first true value of check()."""
    until = time.monotonic() + seconds
    while not (value := check()):
        if time.monotonic() > until:
            raise AssertionError(f"not within {seconds} s: {what}")
        time.sleep(interval)
    return value


class Member(nodes.Node):
    """A node with fixed ports that may join a cluster."""

    generation = 0  # A test makes it odd from the moment that it stops the node until the node is back.

    def __init__(self, device_size="1GiB", settings=None, token=None, **more):
        super().__init__(device_size, {**SETTINGS, "ports.base": free_ports(), **(settings or {})}, **more)
        self.token = token
        self.paused = False
        self.cut_off = False  # from other nodes, by a test

    def arguments(self):
        return super().arguments() + (["--join", self.token] if self.token is not None else [])

    @property
    def id(self):
        return json.loads((self.data / "node.json").read_text())["node_id"]

    def answer(self, *arguments, timeout=180):
        """The JSON of a command that must succeed."""
        done = self.cli("--json", *arguments, timeout=timeout)
        if done.returncode != 0:
            raise AssertionError(f"cairn {' '.join(arguments)} ended with {done.returncode}:\n"
                                 f"{done.stdout}{done.stderr}")
        return json.loads(done.stdout)

    def etcd_pids(self):
        pids = []
        for task in pathlib.Path(f"/proc/{self.process.pid}/task").iterdir():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # The thread has ended.
                pids += map(int, (task / "children").read_text().split())
        return pids

    def _signal_all(self, number):
        for pid in [self.process.pid, *self.etcd_pids()]:
            os.kill(pid, number)

    def pause(self):
        """As a machine that freezes, with its etcd."""
        self._signal_all(signal.SIGSTOP)
        self.wait_until_stopped()
        self.paused = True

    def resume(self):
        self._signal_all(signal.SIGCONT)
        self.paused = False

    def serves_volumes(self):
        host, _, port = self.endpoint("iscsi").rpartition(":")
        with socket.socket() as probe:
            return probe.connect_ex((host, int(port))) == 0

    def serving(self):
        return self.alive() and not self.paused and not self.cut_off

    def close(self):
        if self.paused and self.alive():
            self.resume()
        super().close()


class Cluster:
    def __init__(self, count=3, device_size="1GiB", settings=None, replicas=3, first=None, command=None,
                 init_options=()):
        """`first`: a running Member that becomes the first node. `command`: in place of this build's cairnd."""
        self._command = command
        self.nodes = [first] if first else []
        self.token = None
        self._count = count
        self._init_options = init_options
        self._replicas = replicas
        self._device_size = device_size
        self._settings = settings or {}

    def make_node(self, settings=None):
        return Member(self._device_size, {**self._settings, **(settings or {})}, self.token, command=self._command)

    def add(self, settings=None):
        self.nodes.append(self.make_node(settings))
        return self.nodes[-1].start()

    def start(self):
        first = self.nodes[0] if self.nodes else self.add()
        self.token = first.answer("cluster", "init", "--replicas", str(self._replicas),
                                  *self._init_options)["join_token"]
        while len(self.nodes) < self._count:
            self.add()
        if self._count >= self._replicas:
            self.wait_healthy()
        return self

    def any(self):
        return next(node for node in self.nodes if node.serving())

    def listed(self):
        """`cairn node list`, by id."""
        return {node["id"]: node for node in self.any().answer("node", "list")["nodes"]}

    def wait_healthy(self, seconds=150):
        health = self.any().answer("health", "--wait", f"{seconds}s", timeout=seconds + 60)
        if not health["settled"]:
            raise AssertionError(f"the cluster does not come to rest: {json.dumps(health, indent=1)}")
        return health

    def __enter__(self):
        try:
            return self.start()
        except BaseException as error:
            self.__exit__(type(error))
            raise

    def __exit__(self, kind, *_):
        stopping = [node for node in self.nodes if node.serving() and kind is None]
        for node in stopping:
            node.process.terminate()
        errors = []
        for node in self.nodes:
            try:
                # A second SIGTERM would end it at once, and count as a crash.
                if node in stopping:
                    node.process.wait(nodes.STOP_SECONDS)
                node.__exit__(kind, None, None)
            except (nodes.NodeError, subprocess.TimeoutExpired) as error:
                errors.append(error)
                if node.alive():
                    node.kill()
        if errors:
            raise errors[0]


class Facade(Member):
    """The last node of a cluster, for suites that were written for a single one."""

    def __init__(self, count, device_size="2GiB", settings=None):
        settings = {"memory.arena": "auto", **(settings or {})}
        super().__init__(device_size, settings)
        self.others = Cluster(count - 1, device_size, settings)

    def __enter__(self):
        self.token = self.others.__enter__().token
        self.start()
        self.others.wait_healthy()
        return self

    def __exit__(self, *error):
        try:
            super().__exit__(*error)
        finally:
            self.others.__exit__(*error)

    def start(self, seconds=nodes.READY_SECONDS):
        """A node of a cluster opens its block ports only when it knows the volumes."""
        super().start(seconds)
        if all(node.alive() for node in self.others.nodes):  # It needs a quorum for that.
            eventually(self.serves_volumes, "the iSCSI port is open")
        return self

    def metric(self, name, **labels):
        """Only the volume manager has the metrics of volumes."""
        if not name.startswith("volume_"):
            return super().metric(name, **labels)
        found = [node.metrics(**labels) for node in (self, *self.others.nodes)]
        return sum(metrics[name] for metrics in found if name in metrics)

    def second_path(self):
        return contextlib.nullcontext(self.others.nodes[0])
