"""The CPU time of a 4 KiB GET with 10,000 users, each in 100 groups with a named policy each. The peer is the last
release without groups: there, each user has a policy of one statement."""

import concurrent.futures
import contextlib
import functools
import os
import pathlib
import random
import sys
from typing import Any

import lib

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "tests/lib"))
from cairntest import node as nodes  # noqa: E402
from cairntest import release, s3, tenants  # noqa: E402
from cairntest.admin_api import AdminApi  # noqa: E402

BUCKET, SIZE, SECRET, CONNECTIONS = "bench", 4096, "secret-of-all-users", 16


def policy_of(group: str) -> dict[str, str]:
    return {group: tenants.policy(tenants.statement("Allow", "s3:GetObject", f"{BUCKET}/{group}/*"))}


def populate(node: nodes.Node, users: int, groups_each: int, has_groups: bool) -> list[str]:
    """Returns one request of each user. A migration creates a user with its policy in one request."""
    api, admin = AdminApi(node), node.s3()
    groups = [f"team{number}" for number in range(2 * groups_each)]
    admin.create_bucket(BUCKET)
    for group in groups:
        admin.put(BUCKET, f"{group}/object", bytes(SIZE))
        if has_groups:
            api.ok("POST", "/v1/migrate/minio/group", {"name": group, "policies": policy_of(group)})

    def add_user(number: int) -> str:
        name, own = f"user{number}", random.Random(number).sample(groups, groups_each)
        rights: dict[str, Any] = {"groups": own} if has_groups else {"policies": policy_of(own[0])}
        api.ok("POST", "/v1/migrate/minio/user", {"name": name, "secret_key": SECRET, **rights})
        client = s3.Client(node.endpoint(), name, SECRET)
        return f"GET {client.presigned('GET', BUCKET, own[0] + '/object', expires=86400)}"

    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        return list(pool.map(add_user, range(users)))


def cpu_us_per_get(ctx: lib.Context, node: Any, requests: list[str]) -> float:
    count = 10_000 if ctx.quick else 200_000
    lines = "".join(requests[number % len(requests)] + "\n" for number in range(count))
    before = lib.cpu_seconds(node.process.pid)
    ctx.json(ctx.program("http_load"), *node.address, CONNECTIONS, 0, SIZE, input=lines, timeout=600)
    return float(lib.cpu_seconds(node.process.pid) - before) / count * 1e6


def run(ctx: lib.Context) -> list[dict[str, Any]]:
    os.environ["CAIRN_BIN"] = str(ctx.build)
    users, groups_each = (50, 3) if ctx.quick else (10_000, 100)
    ours = str(ctx.program("cairnd"))
    # A smoke run does not build the release.
    theirs = ours if ctx.quick else release.cairnd()
    peer = "this build without groups" if ctx.quick else f"release {release.COMMIT}"
    with contextlib.ExitStack() as stack:
        sides = []
        for program, has_groups in ((ours, True), (theirs, False)):
            node = nodes.Node(settings={"mode": "economy", "reactors": 1}, command=[program], scratch=ctx.scratch)
            stack.callback(node.close)
            node.start()
            sides.append((node, populate(node, users, groups_each, has_groups)))
        cases = []
        for active in (16, users):
            new, old = (functools.partial(cpu_us_per_get, ctx, side, requests[:active]) for side, requests in sides)
            cases.append(ctx.compare(f"GET 4 KiB, {active} users active", "us CPU", "lower", new, old, peer,
                                     f"{users} users, each in {groups_each} groups"))
    return cases
