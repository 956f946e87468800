#!/usr/bin/env python3
"""Power cuts of a machine whose disk has a volatile cache (power_cut.py).

Rounds: the emulator is killed while clients write. Then the disk is put together as it may be after a power cut at that moment, and at some
before it when there was much to lose: what was flushed is there, the rest came through or not, or is torn (cairntest/write_log.py). A node
on it must have every object whose write was acknowledged by then, and none that is neither old nor new; the same holds for each sector of a
volume, and those that nobody wrote to are as they were (P14). The next round's machine goes on with the last of these disks.

Replay: the disk of one run as it was between its flushes: at the end of each such time, with nothing of what came since the last
flush. A node on it must have all that was acknowledged by then.

    CAIRN_POWER_ROUNDS=20 tests/vm/test_power.py PowerTest.test_rounds          20 power cuts
    CAIRN_POWER_STATES=all tests/vm/test_power.py PowerTest.test_replay         all flushes of a run
    CAIRN_POWER_STATES=writes tests/vm/test_power.py PowerTest.test_replay      also after each write, with all before it"""

import hashlib
import json
import os
import pathlib
import random
import shutil
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
import power_cut  # noqa: E402
from cairntest import mounts, suite, write_log  # noqa: E402

ROUNDS = int(os.environ.get("CAIRN_POWER_ROUNDS", "2"))
STATES = os.environ.get("CAIRN_POWER_STATES", "15")
CUTS = int(os.environ.get("CAIRN_POWER_CUTS", "5"))


class PowerTest(suite.unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="cairn-power.", dir=mounts.image_folder()))
        self.addCleanup(shutil.rmtree, self.folder, ignore_errors=True)
        self.mounted = self.folder / "mounted"
        self.mounted.mkdir()
        self.image, self.log, self.base, self.cut = (self.folder / name for name in ("disk", "log", "base", "cut"))
        seed = int(os.environ.get("CAIRN_POWER_SEED", random.getrandbits(32)))
        print(f"power: seed {seed}", flush=True)
        self.random = random.Random(seed)
        self.keys, self.first_sectors = power_cut.blank_disk(self.image, self.mounted)

    def run_machine(self, before, seconds):
        """Its histories of objects and of sectors, and the disk that its log belongs to."""
        self.log.write_bytes(b"")
        shutil.copyfile(self.image, self.base)
        history, sectors = power_cut.write_until_killed(self.image, self.log, self.keys, before, seconds, self.random)
        self.assertGreater(len(history.acknowledged()), 0, "nothing was written")
        self.assertGreater(len(sectors.acknowledged()), 0, "nothing was written to the volume")
        # ext4 doesn't survive a torn superblock, which has two sectors, and a checksum of both in the second. Today's disks write 4 KiB
        # whole; the node's device is torn anywhere.
        at, size = power_cut.PARTITIONS[0]
        disk = write_log.Disk(self.base, self.log, self.random, blocks=(at, at + size))
        self.addCleanup(disk.close)
        return history, sectors, disk

    def check(self, history, sectors, position):
        """What stands under each key, and in each sector of the volume, of the disk that was cut there."""
        with power_cut.node_on(self.cut, self.mounted) as (served, client):
            return self.check_objects(client, history, position), self.check_volume(served, sectors, position)

    def check_volume(self, served, sectors, position):
        found = power_cut.read_volume(served)
        for sector, state in found.items():
            self.assertIn(state, sectors.possible(sector, position), f"sector {sector}: {sectors.before[sector]}, {sectors.events[sector]}")
        return found

    def check_objects(self, client, history, position):
        found = {}
        listed = set(client.list_keys(power_cut.BUCKET))
        for key in history.keys():
            reply = client.request("GET", power_cut.BUCKET, key)
            self.assertIn(reply.status, (200, 404), f"{key}: {reply}")
            found[key] = hashlib.sha256(reply.body).hexdigest() if reply.status == 200 else None
        for key, state in found.items():
            self.assertIn(state, history.possible(key, position), f"{key}: {history.before.get(key)}, {history.events[key]}")
            self.assertEqual(key in listed, state is not None, key)
        return found

    def worst_positions(self, first):
        """Where to cut, after the first answer: the more there is to lose the rather, and where the emulator was killed."""
        ends, weights, unflushed = [], [], 0
        for request in write_log.requests(self.log):
            unflushed = 0 if request.flags & write_log.FLUSH else unflushed + 1
            if request.end >= first:
                ends.append(request.end)
                weights.append(unflushed ** 2)
        end = self.log.stat().st_size
        return sorted({*self.random.choices(ends, weights, k=CUTS - 1), end}) if any(weights) else [end]

    def test_rounds(self):
        found, acknowledged, disks, cached, lost = ({}, self.first_sectors), 0, 0, 0, 0
        for number in range(1, ROUNDS + 1):
            began = time.monotonic()
            history, sectors, disk = self.run_machine(found, self.random.uniform(1, 10))
            for position in self.worst_positions(history.acknowledged()[0]):
                unflushed, kept = disk.cut(position, self.cut)
                disks, cached, lost = disks + 1, cached + unflushed, lost + unflushed - kept
                found = self.check(history, sectors, position)
            os.replace(self.cut, self.image)
            acknowledged += len(history.acknowledged())
            print(f"power: round {number} of {ROUNDS}, {time.monotonic() - began:.0f} s: {len(history.acknowledged())} writes acknowledged, "
                  f"and {len(sectors.acknowledged())} sectors; {unflushed} requests of the disk not flushed at the end", flush=True)
        self.assertGreater(lost, 0, "no cut lost anything: nothing was tested")
        print(json.dumps({"power cuts": ROUNDS, "disks": disks, "acknowledged": acknowledged, "unflushed": cached, "lost": lost}))

    def test_replay(self):
        history, sectors, disk = self.run_machine(({}, self.first_sectors), 10)
        first = history.acknowledged()[0]
        flushes = {position for position in write_log.between_flushes(self.log) if position >= first}
        writes = {request.end for request in write_log.requests(self.log) if request.end >= first} if STATES == "writes" else set()
        positions = sorted(flushes | writes)
        if STATES.isdigit():
            # Neighbours, from anywhere.
            at = self.random.randrange(max(1, len(positions) - int(STATES)))
            positions = positions[at:at + int(STATES)]
        # This can fail: an early disk hasn't what was acknowledged later.
        disk.cut(min(flushes), self.cut, 0, 0)
        with power_cut.node_on(self.cut, self.mounted) as (served, client):
            self.assertRaises(AssertionError, self.check_objects, client, history, history.now())
            self.assertRaisesRegex(AssertionError, "sector", self.check_volume, served, sectors, sectors.now())
        lost = states = 0
        for position in positions:
            # With nothing that wasn't flushed, and with all of it.
            for whole in [0] * (position in flushes) + [1] * (position in writes):
                with self.subTest(position=position, whole=whole):
                    unflushed, kept = disk.cut(position, self.cut, whole, 0)
                    lost, states = lost + unflushed - kept, states + 1
                    self.check(history, sectors, position)
        self.assertGreater(lost, 0, "no cut lost anything: nothing was tested")
        print(json.dumps({"flushes": len(flushes), "states": states, "acknowledged": len(history.acknowledged()), "lost": lost}))


if __name__ == "__main__":
    suite.main()
