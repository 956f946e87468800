"""What the loopers do to their node, whatever the load. One round:

    load for a random time  →  SIGKILL  →  start (sometimes killed again while it recovers)  →  compare
"""

import argparse
import contextlib
import os
import pathlib
import random
import subprocess
import time

from cairntest import node as nodes
from model import Violation

MIB = 1 << 20
SPACE_SECONDS = 120


def options(description, *, rounds, seconds, device):
    """With these defaults; the looper adds its own."""
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bin", type=pathlib.Path, default=nodes.bin_folder())
    parser.add_argument("--rounds", type=int, default=rounds)
    parser.add_argument("--seed", type=int, default=int.from_bytes(os.urandom(4), "little"))
    parser.add_argument("--seconds", type=float, default=seconds, help="longest load before a kill")
    parser.add_argument("--device", default=device)
    parser.add_argument("--checkpoint", default="500ms", help="engine.checkpoint_interval: short, so that kills hit checkpoints")
    return parser


def parse(parser, name):
    args = parser.parse_args()
    args.bin = args.bin.resolve()
    os.environ["CAIRN_BIN"] = str(args.bin)
    print(f"{name}: seed {args.seed}", flush=True)
    return args


class NodeLooper:
    """`name` begins each line that is printed. Each of the `workers` has `counts` of what it did, and a `problem`: what ended it, or None.
    `folder`: where the node has its own, or None for the usual place."""

    def __init__(self, name, args, workers, settings=None, folder=None):
        self.name, self.args, self.workers = name, args, workers
        self.random = random.Random(args.seed)
        self.node = nodes.Node(device_size=args.device, command=[str(args.bin / "cairnd")], scratch=folder, settings={
            "engine.checkpoint_interval": args.checkpoint, "memory.arena": "128MiB", **(settings or {})})
        self.rounds = self.recovery_kills = 0
        self.slowest_start = 0.0

    def kill_under(self, threads, stop):
        """Runs these threads, which end when `stop` is set or the node doesn't answer, and kills the node at some moment."""
        for thread in threads:
            thread.start()
        time.sleep(self.random.uniform(0.05, self.args.seconds))
        died = not self.node.alive()
        if not died:
            self.node.kill()
        stop.set()
        for thread in threads:
            thread.join()
        for worker in self.workers:
            if worker.problem:
                raise worker.problem
        if died:
            raise Violation("cairnd died by itself")

    def start(self):
        """Sometimes the node is killed while it recovers, too, even several times in a row."""
        while self.random.random() < 0.25:
            self.node.ready_path.unlink(missing_ok=True)
            with open(self.node.log_path, "ab") as log:
                log.write(b"--- killed while starting ---\n")
                process = subprocess.Popen(self.node.arguments(), stdout=log, stderr=log, stdin=subprocess.DEVNULL)
            time.sleep(self.random.uniform(0, 0.6))
            if process.poll() not in (None, 0):
                raise Violation(f"cairnd ended with {process.returncode} while recovering:\n{self.node.log_tail()}")
            process.kill()
            process.wait()
            self.recovery_kills += 1
        self.node.start()
        self.slowest_start = max(self.slowest_start, self.node.start_seconds)

    def counts(self):
        """Of all workers together."""
        sums = {}
        for worker in self.workers:
            for name, count in worker.counts.items():
                sums[name] = sums.get(name, 0) + count
        return sums

    def free_bytes(self):
        return self.node.metric("engine_space_bytes", state="free")

    def wait_space(self, wanted, what):
        deadline = time.monotonic() + SPACE_SECONDS
        while (free := self.free_bytes()) < wanted:
            if time.monotonic() > deadline:
                raise Violation(f"space that never came back: {free:,.0f} bytes are free, not {wanted:,.0f}, {SPACE_SECONDS} s {what}")
            time.sleep(0.2)

    @contextlib.contextmanager
    def explained(self):
        """Whatever goes wrong in it leaves the node's folder and says how to repeat it. The node ends with it."""
        try:
            yield
        except BaseException as problem:
            self.node._keep = True
            self.node.autopsy()
            print(f"{self.name}: FAILED in round {self.rounds} of seed {self.args.seed}: {problem!r}\n"
                  f"{self.name}: the node's folder is kept: {self.node.folder}\n{self.node.log_tail()}", flush=True)
            raise
        finally:
            if self.node.process is not None:
                self.node.kill()
