#!/usr/bin/env python3
"""A node in a guest with two NUMA nodes keeps each reactor and its memory on one of them."""

import os
import pathlib
import re
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import guest, node, suite  # noqa: E402


def in_guest():
    os.environ["CAIRN_TEST_TMP"] = "/tmp"
    with node.Node("256MiB", {"reactors": 2, "memory.arena": "64MiB", "mode": "economy"}) as started:
        process = pathlib.Path(f"/proc/{started.process.pid}")
        cpus = {(task / "comm").read_text().strip(): os.sched_getaffinity(int(task.name))
                for task in (process / "task").iterdir()}
        assert (cpus["cairn-0"], cpus["cairn-1"], os.sched_getaffinity(started.process.pid)) == ({0}, {1}, {0, 1}), cpus
        parts = [re.findall(r"prefer:\d|N\d=\d+", line)
                 for line in (process / "numa_maps").read_text().splitlines() if " prefer:" in line]
        assert parts == [["prefer:0", "N0=8192"], ["prefer:1", "N1=8192"]], parts


class Numa(suite.unittest.TestCase):
    def test_reactors_and_memory(self):
        qemu = [word for n in (0, 1) for word in ("-object", f"memory-backend-ram,id=numa{n},size=1024M",
                                                  "-numa", f"node,cpus={n},memdev=numa{n}")]
        status, output = guest.Guest(cpus=2, memory_mib=2048, qemu=qemu).run(
            ["env", f"CAIRN_BIN={node.bin_folder()}", sys.executable, os.path.abspath(__file__), "--in-guest"], 400)
        self.assertEqual(status, 0, output)


if __name__ == "__main__":
    in_guest() if "--in-guest" in sys.argv else suite.main()
