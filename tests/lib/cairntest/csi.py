"""The services of cairn-csi as processes, and a client that calls them as Kubernetes does.

    with Controller(folder, [node.endpoint("admin")], write_token(folder, node)) as controller:
        volume = controller.create("data", 64 * MIB)
        controller.call("DeleteVolume", volume_id=volume)
"""

import functools
import importlib.util
import os
import pathlib
import subprocess
import sys
import tempfile
from unittest import mock

from cairntest import node as nodes
from cairntest import nvme, suite
from cairntest.admin_api import AdminApi
from cairntest.cluster import eventually

# The first python3 on PATH need not be Debian's, for which scripts/setup.sh installs gRPC.
if importlib.util.find_spec("grpc") is None and sys.executable != "/usr/bin/python3":
    os.execv("/usr/bin/python3", ["/usr/bin/python3", *sys.argv])

import grpc  # noqa: E402
from google.protobuf import json_format  # noqa: E402

MIB = 1 << 20
# As the sidecars translate Kubernetes' access modes.
RWO, RWOP = "SINGLE_NODE_MULTI_WRITER", "SINGLE_NODE_SINGLE_WRITER"
RWX, ROX = "MULTI_NODE_MULTI_WRITER", "MULTI_NODE_READER_ONLY"


def mounted(mode=RWO, fs_type="", flags=()):
    return {"mount": {"fs_type": fs_type, "mount_flags": list(flags)}, "access_mode": {"mode": mode}}


def raw(mode=RWO):
    return {"block": {}, "access_mode": {"mode": mode}}


@functools.cache
def messages():
    with tempfile.TemporaryDirectory() as folder:
        suite.run(["protoc", f"--python_out={folder}", f"-I{nodes.ROOT}/src/csi/rpc", "csi.proto"])
        specification = importlib.util.spec_from_file_location("csi_pb2", f"{folder}/csi_pb2.py")
        module = importlib.util.module_from_spec(specification)
        specification.loader.exec_module(module)
    return module


class CsiError(Exception):
    """Its text is "CODE: message"."""


def fails(pattern, call, *arguments, **options):
    """For scripts outside unittest."""
    with suite.unittest.TestCase().assertRaisesRegex(CsiError, pattern):
        call(*arguments, **options)


class Service:
    def __init__(self, folder, name, kind, options, env=None):
        self.kind, self.env = kind, env
        self.socket, self.log_path = (pathlib.Path(folder) / f"{name}.{suffix}" for suffix in ("sock", "log"))
        self.command = [nodes.bin_folder() / "cairn-csi", kind.lower(), f"--socket={self.socket}", *options]
        self.process = self.channel = None

    def start(self):
        with open(self.log_path, "a") as log:
            starts = self.log().count(" serves on ")
            self.process = subprocess.Popen(self.command, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                            env=self.env)
        eventually(lambda: self.process.poll() is not None or self.log().count(" serves on ") > starts, "it serves")
        assert self.process.poll() is None, self.log()
        self.channel = grpc.insecure_channel(f"unix:{self.socket}", [("grpc.use_local_subchannel_pool", 1)])
        return self

    def crash_and_restart(self):
        self.channel.close()
        self.process.kill()
        self.process.wait()
        self.start()

    def __enter__(self):
        return self.start()

    def __exit__(self, kind, *_):
        self.channel.close()
        self.process.terminate()
        try:
            status = self.process.wait(120)
        finally:
            self.process.kill()
        if kind is not None or status != 0:
            print(f"--- {self.log_path} ends with:", *self.log().splitlines()[-30:], sep="\n")
        assert status == 0, f"cairn-csi ended with {status}"

    def log(self):
        return self.log_path.read_text(errors="replace")

    def call(self, method, timeout=300, **fields):
        """The response as a message."""
        request, response = (getattr(messages(), method + part, messages().Empty) for part in ("Request", "Response"))
        service = "Identity" if method.startswith(("GetPlugin", "Probe")) else self.kind
        send = self.channel.unary_unary(f"/csi.v1.{service}/{method}", request.SerializeToString, response.FromString)
        try:
            return send(json_format.ParseDict(fields, request()), timeout=timeout)
        except grpc.RpcError as error:
            raise CsiError(f"{error.code().name}: {error.details()}") from None


def write_token(folder, node, name="csi"):
    path = pathlib.Path(folder) / f"{name}.token"
    path.write_text(AdminApi(node).new_token(name, "provisioner", scope="k8s-") + "\n")
    return path


class Controller(Service):
    def __init__(self, folder, endpoints, token_file, *options, name="controller"):
        super().__init__(folder, name, "Controller",
                         [f"--endpoint={','.join(endpoints)}", f"--token-file={token_file}", *options])

    def create(self, name, size, capability=None, snapshot=None, volume=None, **parameters):
        """The new volume's ID."""
        source = {"snapshot": {"snapshot_id": snapshot}} if snapshot else volume and {"volume": {"volume_id": volume}}
        created = self.call("CreateVolume", name=name, capacity_range={"required_bytes": size}, parameters=parameters,
                            volume_capabilities=[capability or mounted()], volume_content_source=source).volume
        assert created.capacity_bytes >= size and created.HasField("content_source") == bool(source), created
        return created.volume_id

    def delete(self, volume):
        self.call("DeleteVolume", volume_id=volume)

    def expand(self, volume, size):
        return self.call("ControllerExpandVolume", volume_id=volume, capacity_range={"required_bytes": size})

    def snapshot(self, name, volume):
        return self.call("CreateSnapshot", name=name, source_volume_id=volume).snapshot

    def publish(self, volume, node_id, capability=None):
        """The publish context."""
        return dict(self.call("ControllerPublishVolume", volume_id=volume, node_id=node_id,
                              volume_capability=capability or mounted()).publish_context)

    def unpublish(self, volume, node_id):
        self.call("ControllerUnpublishVolume", volume_id=volume, node_id=node_id)


class NodeService(Service):
    def __init__(self, folder, name, address, *options, env=None):
        super().__init__(folder, name, "Node", [f"--node-name={name}", f"--node-address={address}", *options], env)

    @property
    def id(self):
        return self.call("NodeGetInfo").node_id


def nvme_host(node, volume, context, gateway=None):
    """A host without a kernel that connects as the node to which the volume is published, and uses only that."""
    target, = (one for one in AdminApi(node).ok("GET", "/v1/targets")["targets"] if one["nqn"] == context["subsystem"])
    namespace, = (one["namespace"] for one in target["volumes"] if one["name"] == volume.split("/")[1])
    with mock.patch.object(nvme, "host_nqn", lambda _: target["hosts"][0]["name"]):
        return nvme.Host(gateway or context["servers"].split(",")[0], target["nqn"], namespace, 0)
