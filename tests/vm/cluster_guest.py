#!/usr/bin/env python3
"""What test_cluster_multipath.py runs inside a guest: Linux's multipath with the three nodes of a cluster."""

import pathlib

from initiator import arguments, ask_host, cairn, end_of, fio, run, sh, until, writes

ARGS = arguments(__doc__)
NODES = 3
NAMESPACES = range(1, 5)
# Pass after pass, so that reads are checked during the failures, too.
LOAD = "--rw=randwrite --bs=16k --size=2m --rate=200k"


def disk(namespace):
    found, = pathlib.Path("/dev").glob(f"nvme*n{namespace}")
    return found


def one_is_best(live):
    """Each namespace has so many paths that work, and one of them is optimized."""
    controllers = [one for one in pathlib.Path("/sys/class/nvme").iterdir() if (one / "state").read_text() == "live\n"]
    for namespace in NAMESPACES:
        states = [path.read_text().strip()
                  for one in controllers for path in one.glob(f"nvme*c*n{namespace}/ana_state")]
        if sorted(states) != ["non-optimized"] * (live - 1) + ["optimized"]:
            return False
    return True


def connect():
    sh(f"nvme connect-all -t tcp -a {ARGS.address} -s {ARGS.port} --reconnect-delay=1 --keep-alive-tmo=5 "
       "--ctrl-loss-tmo=600 -i 1")
    until(lambda: one_is_best(NODES), "all paths")


def each_node_dies():
    """Under verified load on all namespaces, which gets no error."""
    for node in range(NODES):
        before = writes()
        loads = [fio(disk(namespace), f"{LOAD} --randseed={node + 1} --loops=2") for namespace in NAMESPACES]
        until(lambda: writes() > before + 64, "the first writes")
        ask_host(f"kill_node {node}")
        until(lambda: any(path.read_text() != "live\n" for path in pathlib.Path("/sys/class/nvme").glob("*/state")),
              "the loss of a path")
        assert any(load.poll() is None for load in loads), "the load was over before the fault"
        until(lambda: one_is_best(NODES - 1), "the others in place of the dead node")
        for load in loads:
            end_of(load)
        ask_host(f"start_node {node}")
        until(lambda: one_is_best(NODES), "the node's return")


for each in NAMESPACES:
    cairn(f"volume create v{each} 64MiB")
run((connect, each_node_dies), ARGS.checks)
