"""The servers that the S3 benchmarks compare, each with one bucket, and the load on them."""

import contextlib
import json
import os
import pathlib
import subprocess
import sys
import urllib.request
from collections.abc import Sequence
from typing import Any

import bluestore
import lib

sys.path.insert(0, str(lib.ROOT / "tests/lib"))
from cairntest import cluster as clusters  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest import s3 as clients  # noqa: E402

BUCKET = "bench"
CONNECTIONS = 16
Figures = dict[str, float]


def policy_for(principal: object) -> bytes:
    """Each request has to pass a deny with a condition, and is let in by a wildcard with another."""
    objects = f"arn:aws:s3:::{BUCKET}/*"
    return json.dumps({"Version": "2012-10-17", "Statement": [
        {"Effect": "Deny", "Principal": "*", "Action": "s3:*", "Resource": objects,
         "Condition": {"StringLike": {"aws:UserAgent": "*crawler*"}}},
        {"Effect": "Allow", "Principal": principal, "Action": ["s3:Get*", "s3:PutObject", "s3:DeleteObject"],
         "Resource": objects, "Condition": {"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}}}]}).encode()


class Server:
    """`client` signs the requests, and `pids` are the processes whose CPU time counts."""

    def __init__(self, ctx: lib.Context, client: Any, pids: Sequence[int], tls: bool = False) -> None:
        self.ctx, self.client, self.pids, self.tls = ctx, client, pids, tls

    def requests(self, method: str, names: Sequence[str]) -> list[str]:
        return [f"{method} {self.client.presigned(method, BUCKET, name, expires=86400)}" for name in names]

    def load(self, requests: Sequence[str], size: int, seconds: float) -> Figures:
        """With 0 seconds, each request is sent once."""
        before = sum(map(lib.cpu_seconds, self.pids))
        host = ("tls:" if self.tls else "") + self.client.host
        figures: Figures = self.ctx.json(self.ctx.program("http_load"), host, self.client.port, CONNECTIONS, seconds,
                                         size, input="\n".join(requests) + "\n", timeout=1800)
        spent = max(sum(map(lib.cpu_seconds, self.pids)) - before, 0.01)
        return figures | {"per_cpu_second": figures["requests"] / spent}


class SwiftServer(Server):
    """Cairn's bucket as a container of the administrator."""

    def __init__(self, ctx: lib.Context, node: Any) -> None:
        super().__init__(ctx, node.s3(), [node.process.pid])
        login = urllib.request.Request(f"{node.url}/auth/v1.0", headers={"X-Auth-User": f"admin:{node.access_key}",
                                                                         "X-Auth-Key": node.secret_key})
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(login) as reply:
            self.account = reply.headers["X-Storage-Url"].removeprefix(node.url)
            self.token = reply.headers["X-Auth-Token"]

    def requests(self, method: str, names: Sequence[str]) -> list[str]:
        return [f"{method} {self.account}/{BUCKET}/{name}\tX-Auth-Token: {self.token}" for name in names]


def start_node(ctx: lib.Context, stack: contextlib.ExitStack, settings: dict[str, object],
               program: str | None = None) -> Any:
    os.environ["CAIRN_BIN"], os.environ["CAIRN_TEST_TMP"] = str(ctx.build), str(ctx.scratch)
    node = nodes.Node(device_size="4GiB", settings=settings, command=[program] if program else None)
    stack.callback(node.close)
    node.start().s3().create_bucket(BUCKET)
    return node


def user_under_policy(node: Any) -> Any:
    """The client of a user whom only the bucket's policy lets in."""
    user = json.loads(node.cli("--json", "user", "create", "app").stdout)
    node.s3().ok("PUT", BUCKET, query=[("policy", "")], body=policy_for({"AWS": "arn:aws:iam:::user/app"}))
    return clients.Client(node.url, user["access_key"], user["secret_key"])


def cairn_cluster(ctx: lib.Context, devices: Sequence[pathlib.Path], stack: contextlib.ExitStack,
                  settings: dict[str, str] | None = None) -> Server:
    os.environ["CAIRN_BIN"], os.environ["CAIRN_TEST_TMP"] = str(ctx.build), str(ctx.scratch)
    cluster = clusters.Cluster(1, settings={"reactors": 1, "memory.arena": "auto", "store.cache": "auto",
                                            "mode": "automatic", **lib.AS_BETWEEN_MACHINES, **(settings or {})})
    stack.callback(cluster.__exit__, None)
    first = cluster.add({"device.path": devices[0]})
    cluster.start()
    for device in devices[1:]:
        cluster.add({"device.path": device})
    cluster.wait_healthy()
    clusters.eventually(lambda: first.health()["settled"], "the cluster has settled")
    first.s3().create_bucket(BUCKET)
    pids = [pid for node in cluster.nodes for pid in (node.process.pid, *node.etcd_pids())]
    return Server(ctx, user_under_policy(first), pids)


def radosgw(ctx: lib.Context, devices: Sequence[pathlib.Path], stack: contextlib.ExitStack) -> Server:
    """One gateway on an OSD for each device, with the same policy."""
    few_groups = "osd pool default pg num = 16\n"
    ceph = stack.enter_context(bluestore.Cluster(ctx.scratch / "rgw", *devices, settings=few_groups))
    port = lib.free_port()
    signers = []
    for name in ("owner", "app"):
        key = json.loads(ceph.tool("radosgw-admin", "user", "create", "--uid", name, "--display-name", name,
                                   seconds=180))["keys"][0]
        signers.append(clients.Client(f"127.0.0.1:{port}", key["access_key"], key["secret_key"]))
    # By default radosgw encrypts its connection to the monitor, which needs keys that this cluster doesn't have.
    ceph.processes.append(subprocess.Popen(
        ["radosgw", "-c", str(ceph.config), "-f", f"--rgw-frontends=beast endpoint=127.0.0.1:{port}", "--debug-rgw=0",
         "--ms-mon-client-mode=crc"],
        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
    lib.wait_port(port, 120)
    owner, app = signers
    owner.create_bucket(BUCKET)
    owner.ok("PUT", BUCKET, query=[("policy", "")], body=policy_for({"AWS": "arn:aws:iam:::user/app"}))
    return Server(ctx, app, [process.pid for process in ceph.processes])


NGINX = """
daemon off; master_process off; pid {folder}/pid; error_log {folder}/error.log warn;
events {{ worker_connections 512; }}
http {{
  access_log off; keepalive_requests 100000000; client_max_body_size 0; client_body_temp_path {folder}/temp;
  ssl_certificate {certificate}; ssl_certificate_key {key}; ssl_protocols TLSv1.3;
  server {{ listen 127.0.0.1:{port} ssl; root {folder}; dav_methods PUT; create_full_put_path on; }}
}}
"""


def self_signed(ctx: lib.Context) -> tuple[pathlib.Path, pathlib.Path]:
    certificate, key = ctx.scratch / "certificate.pem", ctx.scratch / "key.pem"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=localhost", "-out",
                    certificate, "-keyout", key], check=True, capture_output=True)
    return certificate, key


def nginx_with_tls(ctx: lib.Context, certificate: pathlib.Path, key: pathlib.Path,
                   stack: contextlib.ExitStack) -> Server:
    folder, port = ctx.scratch / "nginx-tls", lib.free_port()
    folder.mkdir()
    (folder / "nginx.conf").write_text(NGINX.format(folder=folder, port=port, certificate=certificate, key=key))
    process = stack.enter_context(subprocess.Popen(["nginx", "-p", folder, "-c", folder / "nginx.conf"],
                                                   stderr=subprocess.DEVNULL))
    stack.callback(process.terminate)
    lib.wait_port(port)
    return Server(ctx, clients.Client(f"127.0.0.1:{port}", "ignored", "ignored"), [process.pid], tls=True)
