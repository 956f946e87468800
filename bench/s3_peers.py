"""Part of the benchmark s3: Cairn with a policy against its release and against radosgw, Swift against S3, and TLS
against nginx's."""

import contextlib
import functools
import sys
from collections.abc import Sequence
from typing import Any

import bluestore
import lib
import replication_sides
import s3_servers
from s3_servers import Server
from storage import KIB, MIB

sys.path.insert(0, str(lib.ROOT / "tests/lib"))
from cairntest import release  # noqa: E402

POLLING: dict[str, object] = {"mode": "performance", "reactors": 1}
SLEEPING: dict[str, object] = {"mode": "automatic", "reactors": 1}
RATE = (("", "req/s", "requests_per_second"),)
RATE_AND_COST = (*RATE, (", per CPU second", "req/s", "per_cpu_second"))
Cases = list[dict[str, Any]]


def compare(ctx: lib.Context, title: str, ours: Server, theirs: Server, peer: str, size: int = 4 * KIB,
            methods: Sequence[str] = ("PUT", "GET"), rows: Sequence[tuple[str, str, str]] = RATE) -> Cases:
    names = [f"{size}-{i}" for i in range(256 if size < MIB else 16)]
    for server in (ours, theirs):
        server.load(server.requests("PUT", names), size, 0)

    def measure(server: Server, method: str, case: str) -> dict[str, float]:
        figures = server.load(server.requests(method, names), size, 0.3 if ctx.quick else 2)
        return {case + suffix: figures[field] for suffix, _, field in rows}
    made: Cases = []
    for method in methods:
        case = f"{method} {'4 KiB' if size < MIB else '4 MiB'}, {title}"
        made += ctx.compare_many([(case + suffix, unit, "higher") for suffix, unit, _ in rows],
                                 functools.partial(measure, ours, method, case),
                                 functools.partial(measure, theirs, method, case), peer)
    return made


def against_the_release(ctx: lib.Context, stack: contextlib.ExitStack) -> Cases:
    node = s3_servers.start_node(ctx, stack, SLEEPING)
    old = s3_servers.start_node(ctx, stack, SLEEPING, release.cairnd())
    return compare(ctx, "policy", Server(ctx, s3_servers.user_under_policy(node), [node.process.pid]),
                   Server(ctx, old.s3(), [old.process.pid]), "the release, without a policy")


def swift_against_s3(ctx: lib.Context, stack: contextlib.ExitStack) -> Cases:
    node = s3_servers.start_node(ctx, stack, POLLING)
    return compare(ctx, "Swift", s3_servers.SwiftServer(ctx, node), Server(ctx, node.s3(), [node.process.pid]), "S3")


def tls_against_nginx(ctx: lib.Context, stack: contextlib.ExitStack) -> Cases:
    certificate, key = s3_servers.self_signed(ctx)
    node = s3_servers.start_node(ctx, stack, SLEEPING | {"tls.certificate": certificate, "tls.key": key,
                                                         "tls.allow_plain": "on"})
    ours = Server(ctx, node.s3(), [node.process.pid], tls=True)
    nginx = s3_servers.nginx_with_tls(ctx, certificate, key, stack)
    return (compare(ctx, "TLS", ours, nginx, "nginx with TLS", methods=["GET"])
            + compare(ctx, "TLS", ours, nginx, "nginx with TLS", 4 * MIB, ["GET"], [("", "MB/s", "mb_per_second")]))


def against_radosgw(ctx: lib.Context, stack: contextlib.ExitStack) -> Cases:
    if not bluestore.installed() or not lib.have("radosgw"):
        print("  radosgw is missing: scripts/setup.sh --bench", file=sys.stderr)
        return []
    devices = stack.enter_context(replication_sides.fast_devices(6, 1536))
    if not devices:
        print("  the comparison with radosgw needs the right to make loop devices", file=sys.stderr)
        return []
    return compare(ctx, "three nodes", s3_servers.cairn_cluster(ctx, devices[:3], stack),
                   s3_servers.radosgw(ctx, devices[3:], stack), "radosgw 16.2, three OSDs", rows=RATE_AND_COST)


def against_a_trusted_network(ctx: lib.Context, stack: contextlib.ExitStack) -> Cases:
    devices = stack.enter_context(replication_sides.fast_devices(6, 1024))
    if not devices:
        return []
    return compare(ctx, f"three nodes, beside {lib.TRUSTED}", s3_servers.cairn_cluster(ctx, devices[:3], stack),
                   s3_servers.cairn_cluster(ctx, devices[3:], stack, lib.ON_TRUSTED_NETWORK), lib.TRUSTED,
                   rows=RATE_AND_COST)


def cases(ctx: lib.Context) -> Cases:
    # Building the release and starting Ceph take minutes.
    slow = [] if ctx.quick else [against_the_release, against_radosgw, against_a_trusted_network]
    made: Cases = []
    for part in (swift_against_s3, tls_against_nginx, *slow):
        with contextlib.ExitStack() as stack:
            made += part(ctx, stack)
    return made
