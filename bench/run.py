#!/usr/bin/env python3
"""Runs the benchmarks: all of bench/*.py that have a run(ctx), or those named. Each writes build/bench/NAME.json (a list of
cases) and build/bench/NAME.md (the table), and prints its rows as they are measured."""

import argparse
import importlib
import json
import os
import pathlib
import signal
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent))
import lib  # noqa: E402

PARTS = ("file_tree", "replication_placement")  # "file" and "replication" include them.


def names():
    for path in sorted(pathlib.Path(__file__).resolve().parent.glob("*.py")):
        if path.stem not in ("run", "lib") and "\ndef run(" in path.read_text():
            yield path.stem


def markdown(cases):
    lines = [f"Measured on {lib.machine()}.", "", "| case | ours | theirs | unit | ratio | better | peer | runs |",
             "|---|---|---|---|---|---|---|---|"]
    for c in cases:
        ratio = "-" if c["ratio"] is None else f"{c['ratio']:.2f}"
        theirs = "-" if c["theirs"] is None else f"{c['theirs']:.4g}"
        lines.append(f"| {c['case']} | {c['ours']:.4g} | {theirs} | {c['unit']} | {ratio} | {c['better']} | {c['peer']} "
                     f"| {c['runs']} |")
    return "\n".join(lines) + "\n"


def leave_pacing():
    """Most peers leave the congestion control to the system. Where that is BBR, which paces, a fast connection measures its timers. So
    everything runs in a network of its own, whose loopback has CUBIC. Needs root; else the system's choice stays."""
    choice = pathlib.Path("/proc/sys/net/ipv4/tcp_congestion_control").read_text().strip()
    if not choice.startswith("bbr") or os.environ.get("CAIRN_BENCH_NETWORK"):
        return
    if subprocess.run(["unshare", "--net", "true"], stderr=subprocess.DEVNULL, check=False).returncode:
        print(f"bench: peers run with {choice}, which costs them most of their bandwidth: only root may give them another", file=sys.stderr)
        return
    os.environ["CAIRN_BENCH_NETWORK"] = "own"
    routes = [f"ip route replace local {network} dev lo proto kernel scope host src 127.0.0.1 table local congctl cubic"
              for network in ("127.0.0.0/8", "127.0.0.1")]
    script = " && ".join(["ip link set lo up", *routes, 'exec "$@"'])
    os.execvp("unshare", ["unshare", "--net", "sh", "-ec", script, "sh", sys.executable, *sys.argv])


def prepare(wanted: list[str], build: pathlib.Path) -> None:
    """Lets each benchmark install its peers, which it can't do from a network of its own."""
    os.environ["CAIRN_BIN"] = str(build.resolve())
    for module in map(importlib.import_module, wanted):
        if hasattr(module, "install_peers"):
            module.install_peers()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=pathlib.Path, default=lib.ROOT / "build/release")
    parser.add_argument("--out", type=pathlib.Path, default=lib.ROOT / "build/bench")
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--quick", action="store_true", help="one short run of each: only to see that they work")
    parser.add_argument("--scratch", type=pathlib.Path, help="where files are written that stand for disks")
    parser.add_argument("only", nargs="*", help=f"of: {', '.join(names())}")
    args = parser.parse_args()

    wanted = args.only or [name for name in names() if name not in PARTS]
    unknown = sorted(set(wanted) - set(names()))
    if unknown:
        parser.error(f"no benchmark named {', '.join(unknown)}; there are: {', '.join(names())}")
    prepare(wanted, args.build)
    leave_pacing()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # So that peers are stopped and loop devices given back.
    args.out.mkdir(parents=True, exist_ok=True)
    if os.getloadavg()[0] > 0.5 * (os.cpu_count() or 1):
        print(f"bench: the load is {os.getloadavg()[0]:.1f}; a benchmark beside other work measures that work", file=sys.stderr)
    print(lib.machine())
    for name in wanted:
        print(f"{name}\n{lib.header()}", flush=True)
        context = lib.Context(args.build, args.runs, args.scratch, args.quick)
        try:
            cases = importlib.import_module(name).run(context)
        finally:
            context.close()
        (args.out / f"{name}.json").write_text(json.dumps(cases, indent=1) + "\n")
        (args.out / f"{name}.md").write_text(markdown(cases))
    print(f"written to {os.path.relpath(args.out)}")
    return 0


if __name__ == "__main__":
    raise SystemExit(main())
