"""The cost of TLS between nodes: three replicas over loopback, with TLS and with plain TCP.

The host's NVMe/TCP is plain on both sides."""

import contextlib

import lib
from replication import SMALL_DEVICE_MIB, SMALL_SPAN_MIB, WIDE, Case
from replication_sides import Cairn, Figures, fast_devices, has_loop_devices
from storage import KIB, MIB

WORKLOADS = {"write 4 KiB depth 1": ("write", 4 * KIB, 1), "write 4 KiB depth 32": ("write", 4 * KIB, 32),
             "write 1 MiB depth 8": ("write", MIB, 8), "read 1 MiB depth 8": ("read", MIB, 8)}
METRICS = (("", "op/s", "higher", "iops"), (", CPU of the servers", "us/op", "lower", "server_cpu_us"))


def measure(cairn: Cairn) -> Figures:
    runs = {name: cairn.run(*load, 0.2 if cairn.ctx.quick else 1.0) for name, load in WORKLOADS.items()}
    return {name + suffix: figures[key] for name, figures in runs.items() for suffix, _, _, key in METRICS}


def run(ctx: lib.Context) -> list[Case]:
    if not has_loop_devices():
        return []
    with contextlib.ExitStack() as stack:
        def cluster(tls: str) -> Cairn:
            devices = stack.enter_context(fast_devices(3, SMALL_DEVICE_MIB))
            # A wide volume, so that reads cross the network too.
            return Cairn(ctx, devices, stack, SMALL_SPAN_MIB, {"srpc.tls": tls}, volumes=WIDE)
        encrypted, plain = cluster("required"), cluster("off")
        cases = [(name + suffix, unit, better) for name in WORKLOADS for suffix, unit, better, _ in METRICS]
        compared = list(ctx.compare_many(cases, lambda: measure(encrypted), lambda: measure(plain), "plain TCP"))
    return compared
