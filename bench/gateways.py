"""Two hosts that write one disk over iSCSI: each by a gateway of its own, beside both by the same one. Nothing may be handed to and fro
between the gateways, so the second should cost no more than its processes do.

CAIRN_GATEWAY_SECONDS=600: for so long the hosts write by a gateway each; the turns by one gateway come on top."""

import concurrent.futures
import math
import os

import block_peers
import lib
import storage
from cairntest import nvme
from storage import KIB, MIB

SPAN_MIB, SECONDS, DEPTH = 256, 2, 8
NQN = "nqn.2026-12.io.cairn:default"
# In a long run: so many turns by a gateway each for every turn by one.
TURNS_APART = 4


def run(ctx):
    with storage.memory_device(2048) as device:
        if device is None:
            print("  no right to make a loop device: on a file")
            device = ctx.scratch / "device"
            storage.write_out(device, 2048)
        return measure(ctx, device)


def compare(ctx, apart, together):
    case, peer = (f"two hosts write 4 KiB depth {DEPTH}, a gateway each", "op/s", "higher"), "both by one gateway"
    seconds = float(os.environ.get("CAIRN_GATEWAY_SECONDS", "0"))
    if ctx.quick or not seconds:
        return ctx.compare(*case, apart, together, peer)
    ours, theirs = [], []
    for _ in range(math.ceil(seconds / SECONDS / TURNS_APART)):
        ours += [apart() for _ in range(TURNS_APART)]
        theirs.append(together())
    made = lib.make_case(*case, ours, theirs, peer)
    # Medians would hide a stall now and then.
    print(f"{lib.row(made)}\n  {len(ours)} and {len(theirs)} turns of {SECONDS} s; by their means {sum(ours) / TURNS_APART / sum(theirs):.2f}x")
    return made


def measure(ctx, device):
    cairn = block_peers.Cairn(ctx, device, SPAN_MIB)
    opened = [cairn]
    try:
        for _ in range(2):
            opened.append(cairn.add_gateway())
        one, other = (gateway.endpoint("iscsi") for gateway in opened[1:])

        def write(*portals):
            seconds = 0.2 if ctx.quick else SECONDS
            with concurrent.futures.ThreadPoolExecutor(len(portals)) as hosts:
                done = hosts.map(lambda portal: ctx.json(ctx.program("iscsi_load"), f"iscsi://{portal}/{block_peers.Cairn.IQN}/0", "write", 4 * KIB,
                                                         DEPTH, seconds, SPAN_MIB * MIB, timeout=60), portals)
                return sum(host["kops"] * 1e3 for host in done)

        # A controller counts each change of its paths, also one that is undone before anybody looks.
        watchers = [nvme.Host(gateway.endpoint("nvmf"), NQN, 1, 1) for gateway in opened[1:]]
        opened += watchers
        before = [watcher.ana_log()[0] for watcher in watchers]
        case = compare(ctx, lambda: write(one, other), lambda: write(one, one))
        changes = sum(watcher.ana_log()[0] - count for watcher, count in zip(watchers, before))
        case["note"] = f"{changes} changes of the best paths"
        print(f"  {case['note']}")
        return [case]
    finally:
        for each in reversed(opened):
            each.close()
