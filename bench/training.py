#!/usr/bin/env python3
"""What a node mostly does, a little of each: the profile that scripts/tune compiles with. Nothing is measured.

A branch that is never taken here is compiled as a rare one, so a new gateway or a new kind of request belongs here."""

import argparse
import contextlib
import itertools
import pathlib

import block_peers
import lib
import replication_sides
import s3
import storage
from storage import KIB, MIB

DEVICE_MIB, SPAN_MIB = 1024, 128
SIZES_AND_DEPTHS = ((4 * KIB, 1), (4 * KIB, 32), (16 * KIB, 8), (128 * KIB, 8), (MIB, 4))


def volumes(ctx, seconds):
    device = ctx.scratch / "device"
    storage.write_out(device, DEVICE_MIB)
    with contextlib.closing(block_peers.Cairn(ctx, device, SPAN_MIB)) as cairn:
        def serve(what, *hosts, ops=("write", "read")):
            print(f"  volumes: {what}", flush=True)
            for host, op, (size, depth) in itertools.product(hosts, ops, SIZES_AND_DEPTHS):
                host(op, size, depth, seconds)

        serve("NVMe/TCP and iSCSI", cairn.nvme, cairn.iscsi)
        with contextlib.closing(cairn.add_gateway()) as gateway:
            serve("a gateway in another process", lambda *case: cairn.iscsi(*case, at=gateway))
        cairn.set_cache("8MiB")
        serve("reads that miss the cache", cairn.nvme, cairn.iscsi, ops=("read",))
        cairn.set_cache("auto")
        cairn.node.cli("snapshot", "create", "bench@before").check_returncode()
        serve("after a snapshot", cairn.nvme)


def replicated_volumes(ctx: lib.Context, seconds: float) -> None:
    devices = [ctx.scratch / f"replica-{number}" for number in range(3)]
    for device in devices:
        storage.write_out(device, DEVICE_MIB)
    with contextlib.ExitStack() as stack:
        cluster = replication_sides.Cairn(ctx, devices, stack, SPAN_MIB)
        print("  volumes: three replicas", flush=True)
        # Longer: a cluster on one machine serves fewer requests, and the compiler goes by their number.
        for op, (size, depth) in itertools.product(("write", "read"), SIZES_AND_DEPTHS):
            cluster.run(op, size, depth, 5 * seconds)


def objects(ctx, seconds):
    with contextlib.closing(s3.Cairn(ctx)) as cairn:
        for name, (size, count) in s3.SIZES.items():
            print(f"  objects of {name}", flush=True)
            s3.put_all(cairn, cairn.targets("PUT", name, count), size)
            for method in ("PUT", "GET"):
                s3.load(ctx, cairn, cairn.targets(method, name, count), size, 4 * seconds)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=pathlib.Path, default=lib.ROOT / "build/release")
    parser.add_argument("--seconds", type=float, default=1, help="of each case (1)")
    args = parser.parse_args()
    with contextlib.closing(lib.Context(args.build)) as ctx:
        volumes(ctx, args.seconds)
        objects(ctx, args.seconds)
        replicated_volumes(ctx, args.seconds)


if __name__ == "__main__":
    main()
