"""Part of the benchmark s3: the first page of a listing in a bucket of a million keys, after their deletion, and behind
a million delete markers, each against a node whose bucket has a tenth of the keys."""

import contextlib
import time
from typing import Any

import lib
import replication_sides
import s3_servers
from s3_servers import BUCKET, Server

PAGE = 1000
SETTINGS: dict[str, object] = {"reactors": 1, "memory.arena": "256MiB", "store.cache": "64MiB"}
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


def send_all(server: Server, method: str, prefix: str, count: int) -> None:
    """Anonymously, because signing a million requests would take longer than serving them."""
    server.load([f"{method} /{BUCKET}/{prefix}{i:08}" for i in range(count)], 0, 0)


def page_milliseconds(server: Server, pages: int) -> float:
    began = time.perf_counter()
    for _ in range(pages):
        body = server.client.ok("GET", BUCKET, query=[("list-type", "2")]).body
        if body.count(b"<Contents>") != PAGE:
            raise SystemExit(f"bench: a listing page has {body.count(b'<Contents>')} keys, not {PAGE}")
    return (time.perf_counter() - began) * 1000 / pages


def filled(ctx: lib.Context, stack: contextlib.ExitStack, keys: int) -> Server:
    """A last page of keys stays when the others are deleted."""
    node = s3_servers.start_node(ctx, stack, SETTINGS)
    node.s3().ok("PUT", BUCKET, query=[("policy", "")], body=s3_servers.policy_for("*"))
    server = Server(ctx, node.s3(), [node.process.pid])
    send_all(server, "PUT", "a", keys)
    send_all(server, "PUT", "z", PAGE)
    return server


def cases(ctx: lib.Context) -> list[dict[str, Any]]:
    keys, pages = (2 * PAGE, 2) if ctx.quick else (1_000_000, 50)
    with contextlib.ExitStack() as stack:
        print(f"  storing {keys:,} objects, then deleting them twice", flush=True)
        small, large = filled(ctx, stack, keys // 10 + PAGE), filled(ctx, stack, keys)

        def compare(case: str) -> dict[str, Any]:
            made: dict[str, Any] = ctx.compare(f"listing page, {case}", "ms", "lower",
                                               lambda: page_milliseconds(large, pages),
                                               lambda: page_milliseconds(small, pages), "a tenth of the keys")
            return made
        made = [compare("all keys")]
        send_all(large, "DELETE", "a", keys)
        made.append(compare("after deletes"))
        large.client.ok("PUT", BUCKET, query=[("versioning", "")], body=VERSIONING)
        send_all(large, "DELETE", "a", keys)
        made.append(compare("behind delete markers"))
        ours, theirs = (replication_sides.resident_mib(server.pids) for server in (large, small))
    made.append(lib.make_case("resident memory after that", "MiB", "lower", [ours], [theirs], "a tenth of the keys"))
    print(lib.row(made[-1]), flush=True)
    return made
