"""An idle SRPC server with 1,000 TCP connections, in automatic and in economy mode. It measures the server's CPU time
while clients only send a ping every 10 s, and how much longer the first call takes after a pause of 100 ms than on a
busy connection. The peer for that delay is a thread that blocks in recv(), measured in the same run."""

import resource
import subprocess

import lib

CONNECTIONS = 1000
MODES = ("automatic", "economy")
RUNS = 3


def measure(ctx, mode):
    connections = 50 if ctx.quick else CONNECTIONS
    files = resource.getrlimit(resource.RLIMIT_NOFILE)
    server = subprocess.Popen(
        [str(ctx.program("srpc-perf")), "server", "--listen", "127.0.0.1:0", "--mode", mode, "--memory", "64MiB", "--print-address"],
        stdout=subprocess.PIPE, text=True,
        preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (files[1], files[1])))
    try:
        address = server.stdout.readline().strip()
        return ctx.json(ctx.program("srpc_idle"), address, server.pid, connections, 0.5 if ctx.quick else 12)
    finally:
        server.terminate()
        server.wait()


def run(ctx):
    cases = []
    for mode in MODES:
        # The first of several runs warms up.
        runs = [measure(ctx, mode)] if ctx.quick else [measure(ctx, mode) for _ in range(RUNS + 1)][1:]
        name = f"idle, {CONNECTIONS} connections, {mode}"
        made = [lib.make_case(f"{name}: cpu", "% core", "lower", [found["cpu_percent"] for found in runs]),
                lib.make_case(f"{name}: first call after a pause", "us more", "lower",
                              [found["first_us"] - found["busy_us"] for found in runs],
                              [found["bare_first_us"] - found["bare_busy_us"] for found in runs],
                              "a bare recv()", "medians of 40 first calls and of 2,000 busy ones")]
        print(*map(lib.row, made), sep="\n", flush=True)
        cases += made
    return cases
