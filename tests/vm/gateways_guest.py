#!/usr/bin/env python3
"""What test_gateways.py runs inside a guest: Linux's multipath with four gateways on the host."""

import json
import pathlib
import time

from initiator import announced, arguments, ask_host, cairn, end_of, fio, run, sh, until

ARGS = arguments(__doc__)
DISCOVERY = "nqn.2014-08.org.nvmexpress.discovery"
NAMESPACES = 8
PATHS = 4


def paths(namespace):
    """The kernel's view of the namespace by each controller that is live."""
    states = []
    for controller in pathlib.Path("/sys/class/nvme").iterdir():
        for path in controller.glob(f"nvme*c*n{namespace}/ana_state"):
            if (controller / "state").read_text().strip() == "live":
                states.append(path.read_text().strip())
    return states


def disk(namespace):
    """The discovery controller had the first number."""
    found, = pathlib.Path("/dev").glob(f"nvme*n{namespace}")
    return found


def one_is_best(live=PATHS):
    """For each namespace, among as many paths that work."""
    for namespace in range(1, NAMESPACES + 1):
        states = paths(namespace)
        if len(states) != live or states.count("optimized") != 1 or not set(states) <= {"optimized", "non-optimized"}:
            return False
    return True


def connect():
    """One command finds all gateways, and asks only one of them, though it is told of discovery at each (P15)."""
    records = json.loads(sh(f"nvme discover -t tcp -a {ARGS.address} -s {ARGS.port} -o json 2>/dev/null"))["records"]
    assert len([record for record in records if record["subnqn"] == SUBSYSTEM]) == PATHS, records
    services = {record["trsvcid"] for record in records if record["subtype"] == "current discovery subsystem"}
    assert len(services) == PATHS and services == {record["trsvcid"] for record in records}, records
    sh("dmesg --clear")
    said = sh(f"nvme connect-all -t tcp -a {ARGS.address} -s {ARGS.port} --reconnect-delay=1 --keep-alive-tmo=5 --ctrl-loss-tmo=600 -i 1")
    assert "fail" not in said.lower() and "already" not in said, said
    assert sh("dmesg").count(f'new ctrl: NQN "{DISCOVERY}"') == 1, sh("dmesg")
    until(one_is_best, "all paths")


def gateways_come_and_go():
    """Under load, which hears nothing of it. The others take over, and what has come back is used again."""
    loads = [fio(disk(namespace), "--rw=randwrite --bs=16k --size=12m --rate=400k") for namespace in (1, 2, 3)]
    ask_host("kill_gateway 0")
    until(lambda: one_is_best(PATHS - 1), "the others in place of one that was killed")
    ask_host("start_gateway 0")
    until(one_is_best, "the killed gateway's return")
    ask_host("stop_gateway 1")
    until(lambda: one_is_best(PATHS - 1), "the others in place of one that has stopped")
    ask_host("start_gateway 1")
    until(one_is_best, "the stopped gateway's return")
    time.sleep(1)
    for load in loads:
        end_of(load)


for each in range(NAMESPACES):
    cairn(f"volume create v{each} 64MiB")
SUBSYSTEM = announced("nqn")  # the target comes with its first volume
run((connect, gateways_come_and_go), ARGS.checks)
