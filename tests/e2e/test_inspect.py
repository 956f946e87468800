#!/usr/bin/env python3
"""cairn-inspect on the device of a node that is stopped or was killed: what it shows, what it finds, and that it writes nothing.
Another reader, made from the description of the format alone, finds the same."""

import hashlib
import json
import os
import pathlib
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import archives, device_files, disk_format, payload, store_format, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.crc32c import crc32c  # noqa: E402

KIB, MIB = 1 << 10, 1 << 20
SHARDS = 2


class OnADevice(unittest.TestCase):
    def setUp(self):
        if nodes.external():
            self.skipTest("needs a cairnd of its own")
        # Nothing comes by time: the journal keeps what was written until a stop.
        self.node = nodes.Node(device_size="256MiB", settings={"engine.checkpoint_interval": "1h", "device.shards": SHARDS})
        self.addCleanup(self.node.close)
        self.node.start()
        self.device, self.store = self.node.data / "device0", self.node.data / "store"
        client = self.node.s3()
        client.create_bucket("bucket")
        self.bodies = {f"k{i}": payload.make(i, (17_000, 20_000, 70_000, 3 * MIB)[i % 4]) for i in range(16)}
        for key, body in self.bodies.items():
            client.put("bucket", key, body)
        client.drop()

    def run_it(self, *arguments, code=0):
        done = subprocess.run([nodes.bin_folder() / "cairn-inspect", self.device, *map(str, arguments)], capture_output=True,
                              text=True, check=False, timeout=120)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done

    def ask(self, *arguments, code=0):
        return json.loads(self.run_it(*arguments, "--json", code=code).stdout)

    def check(self, code=0):
        return self.ask("check", code=code)

    def flip(self, offset, count=1):
        with open(self.device, "r+b") as file:
            file.seek(offset)
            old = file.read(count)
            file.seek(offset)
            file.write(bytes(b ^ 0x40 for b in old))
            os.fsync(file.fileno())


class Inspect(OnADevice):
    def all_bytes(self):
        """Of the device and of all files of the store."""
        sums = {}
        for path in [self.device, *sorted(self.store.iterdir())]:
            sums[path.name] = hashlib.sha256(path.read_bytes()).hexdigest()
        return sums

    def test_nothing_is_written(self):
        self.node.kill()
        before = self.all_bytes()
        self.run_it()
        for shard in range(SHARDS):
            self.run_it("journal", shard)
        self.check()
        self.assertEqual(self.all_bytes(), before)
        # And the node goes on from there.
        self.node.start()
        client = self.node.s3()
        for key, body in self.bodies.items():
            self.assertEqual(client.get("bucket", key).body, body)
        client.drop()

    def test_a_running_node_is_left_alone(self):
        self.assertIn("stop the node first", self.run_it(code=3).stderr)

    def test_what_it_shows_of_a_device(self):
        self.node.stop()
        shown = self.ask()
        self.assertTrue(shown["ready"])
        self.assertEqual([copy["state"] for copy in shown["headers"]], ["valid", "valid"])
        self.assertEqual(len(shown["shards"]), SHARDS)
        for shard in shown["shards"]:
            self.assertTrue(shard["superblocks"][shard["current"]]["clean"])
        self.assertIn(shown["device"], self.run_it().stdout)

    def test_a_journal_and_what_a_stop_makes_of_it(self):
        self.node.kill()
        entries = [e for shard in range(SHARDS) for e in self.ask("journal", shard)["entries"]]
        written = sum(e["length"] for e in entries if e["kind"] == "write")
        self.assertEqual(written, sum(len(body) for body in self.bodies.values()))
        large = next(e for e in entries if e["length"] >= MIB)
        self.assertEqual((len(large["units"]), large["inline_pages"]), (large["length"] // (64 * KIB), 0))
        report = self.check()
        self.assertEqual(sum(s["chunks"] for s in report["shards"]), 0)
        self.assertGreater(sum(s["pages"] for s in report["shards"]), 12 * MIB // (4 * KIB))
        self.node.start()
        self.node.stop()
        report = self.check()
        self.assertEqual(sum(s["chunks"] for s in report["shards"]), len({e["chunk"] for e in entries if e["kind"] == "write"}))
        self.assertEqual(sum(s["journal_entries"] for s in report["shards"]), 0)
        chunk = self.ask("chunk", large["chunk"])
        self.assertEqual([unit["unit"] for unit in chunk["units"]][:len(large["units"])], large["units"])
        self.assertTrue(all(page["state"] == "good" for unit in chunk["units"] for page in unit["pages"]))

    def test_the_chunks_of_a_shard(self):
        self.node.stop()
        before = self.all_bytes()
        whole = [self.ask("chunks", shard) for shard in range(SHARDS)]
        self.assertFalse(any(one["more"] for one in whole))
        self.assertEqual(sorted(chunk["bytes"] for one in whole for chunk in one["chunks"]), sorted(map(len, self.bodies.values())))
        shard = max(whole, key=lambda one: len(one["chunks"]))
        pages, after = [], ()
        while True:
            page = self.ask("chunks", shard["shard"], "--limit", 3, *after)
            self.assertLessEqual(len(page["chunks"]), 3)
            pages += page["chunks"]
            if not page["more"]:
                break
            after = ("--after", page["chunks"][-1]["chunk"])
        self.assertEqual(pages, shard["chunks"])
        first = self.ask("chunk", pages[0]["chunk"])
        self.assertEqual([unit["unit"] for unit in first["units"]], pages[0]["units"])
        self.assertEqual((first["group"], first["last_change"]), (pages[0]["group"], pages[0]["last_change"]))
        text = self.run_it("chunks", shard["shard"], "--limit", 1).stdout
        self.assertIn(f"--after {pages[0]['chunk']}", text)
        self.assertEqual(self.all_bytes(), before)

    def test_rot_in_data_is_found_and_named(self):
        self.node.kill()
        entries = [e for shard in range(SHARDS) for e in self.ask("journal", shard)["entries"]]
        large = next(e for e in entries if e["length"] >= MIB)
        self.node.start()
        self.node.stop()
        unit = self.ask("chunk", large["chunk"])["units"][2]
        self.flip(unit["device_offset"] + 5 * 4 * KIB + 17)
        self.flip(unit["device_offset"] + 9 * 4 * KIB)
        report = self.check(code=1)
        bad = [page for shard in report["shards"] for page in shard["first_bad_pages"]]
        self.assertEqual([(p["chunk"], p["page"], p["device_offset"], p["why"]) for p in bad],
                         [(large["chunk"], 2 * 16 + page, unit["device_offset"] + page * 4 * KIB, "checksum") for page in (5, 9)])
        pages = self.ask("chunk", large["chunk"], code=1)["units"][2]["pages"]
        self.assertEqual([page["page"] for page in pages if page["state"] == "bad"], [5, 9])

    def test_rot_in_what_describes_it(self):
        self.node.kill()
        shard = self.ask("journal", 0)
        layout = self.ask()
        begin = MIB + 64 * KIB + shard["tail"] % layout["journal_bytes"]
        self.flip(begin + 100)
        damaged = self.ask("journal", 0, code=1)
        self.assertIn(f"corrupt at position {shard['tail']}", damaged["damage"])
        report = self.check(code=1)
        self.assertEqual([s["good"] for s in report["shards"]], [False, True])
        self.flip(begin + 100)
        self.check()
        # A superblock has a twin, a header a copy; both are worth knowing.
        slot = layout["shards"][1]["current"]
        self.flip(MIB + layout["shard_bytes"] + slot * 16 * KIB + 60)
        report = self.check(code=1)
        self.assertEqual(report["shards"][1]["superblocks_whole"], 3)
        self.assertIn(f"superblock {slot}", report["shards"][1]["problems"][0])
        self.flip(MIB + layout["shard_bytes"] + slot * 16 * KIB + 60)
        self.flip(512 * KIB + 30)
        self.assertEqual([c["state"] for c in self.ask(code=1)["headers"]], ["valid", "damaged"])
        self.flip(30)
        self.assertIn("no device header that this release supports", self.run_it(code=3).stderr)

    def test_wrong_usage(self):
        self.node.stop()
        self.assertIn("shards 0 to 1", self.run_it("journal", 7, code=2).stderr)
        self.assertIn("32 hexadecimal digits", self.run_it("chunk", "x", code=2).stderr)
        self.assertIn("shards 0 to 1", self.run_it("chunks", 7, code=2).stderr)
        self.assertIn("32 hexadecimal digits", self.run_it("chunks", 0, "--after", "x", code=2).stderr)
        self.assertIn("no chunk", self.run_it("chunk", "ab" * 16, code=3).stderr)
        with open(self.device, "r+b") as file:
            file.write(bytes(2 * MIB))
        self.assertIn("blank", self.run_it(code=3).stderr)


class StoreInTheDataDirectory(OnADevice):
    def setUp(self):
        self.node = self.enterContext(archives.Archive("node-1f4f67b")).node
        self.device, self.store = self.node.data / "device0", self.node.data / "store"

    def test_it_must_be_named_and_be_the_devices_own(self):
        self.assertIn("--store", self.run_it("check", code=2).stderr)
        self.assertIn("no key-value store", self.run_it("--store", "/nowhere", "check", code=3).stderr)
        self.ask("--store", self.store, "check")
        other = self.enterContext(archives.Archive("full-1f4f67b")).node
        self.ask("--store", other.data / "store", "check", code=1)


class AnotherReader(OnADevice):
    """docs/internals/on-disk-format.md is enough to read a device: disk_format.py knows nothing else."""

    def read(self):
        device = disk_format.Device(self.device)
        self.addCleanup(device.close)
        return device

    def compare_journal(self, shard, code=0):
        """Both say the same; returns what ours says."""
        shown, journal = self.ask("journal", shard.number, code=code), shard.journal()
        entries = [{"batch": batch.at, "group": r.group, "term": r.term, "index": r.index, "kind": r.kind, "chunk": r.chunk.hex(),
                    "source": r.body[:16].hex() if r.kind == "clone" else "", "offset": r.offset, "length": r.length,
                    "body_bytes": len(r.body) if r.kind == "keys" else 0, "units": list(r.units), "inline_pages": r.head + r.tail,
                    "rotten_inline_pages": r.rotten} for batch, r in journal.records()]
        self.assertEqual(entries, shown["entries"])
        self.assertEqual((journal.end, journal.damaged), (shown["end"], shown["damage"] is not None))
        return journal

    def zero(self, begin, end):
        with open(self.device, "r+b") as file:
            file.seek(begin)
            file.write(bytes(end - begin))
            os.fsync(file.fileno())

    def test_headers_and_journals(self):
        self.node.kill()
        device, shown = self.read(), self.ask()
        self.assertEqual((device.id.hex(), device.cluster.hex()), (shown["device"].replace("-", ""), shown["cluster"].replace("-", "")))
        chunks, keys = {}, []
        for number in range(device.shard_count):
            shard = device.shard(number)
            block = shown["shards"][number]["superblocks"][shown["shards"][number]["current"]]
            self.assertEqual(block, {name: getattr(shard.superblock, name) for name in block})
            for _, record in self.compare_journal(shard).records():
                if record.kind == "keys":
                    keys += [key for key, value in record.mutations() if value is not None]
                elif record.kind == "write":
                    chunk = chunks.setdefault(record.chunk, bytearray())
                    chunk.extend(bytes(max(0, record.offset + record.length - len(chunk))))
                    chunk[record.offset:record.offset + record.length] = shard.payload(record)[:record.length]
        # The journals alone have everything.
        self.assertEqual(sorted(map(bytes, chunks.values())), sorted(self.bodies.values()))
        for name in self.bodies:
            self.assertTrue(any(key.startswith(b"o/") and key.endswith(name.encode()) for key in keys), name)

    def test_a_torn_tail(self):
        for _ in range(5):
            self.node.kill()
            shard = self.read().shard(0)
            before = shard.journal()
            last = [batch for batch in before.batches if batch.records][-1]
            if last.at >= shard.superblock.durable:
                break
            # A superblock that renewed the write limit has recorded the batch as durable, so it can't be torn.
            self.setUp()
        # Its header arrived, and nothing of what was written afterwards.
        self.zero(shard.place(last.at) + 64, shard.place(before.end))
        torn = self.compare_journal(shard)
        self.assertEqual((torn.end, torn.damaged), (last.at, False))
        self.assertEqual(len(torn.records()), len(before.records()) - len(last.records))

    def test_a_corrupt_middle(self):
        self.node.kill()
        shard = self.read().shard(0)
        batches = [batch for batch in shard.journal().batches if batch.records]
        middle = batches[len(batches) // 2]
        self.flip(shard.place(middle.at) + 70)
        broken = self.compare_journal(shard, code=1)
        self.assertEqual((broken.end, broken.damaged), (middle.at, True))
        self.flip(shard.place(middle.at) + 70)
        # A page of a small write costs that page only.
        small = next(record for _, record in shard.journal().records() if record.head)
        self.flip(shard.place(small.inline_at) + 9)
        rotten = self.compare_journal(shard, code=1)
        self.assertEqual((rotten.damaged, sum(record.rotten for _, record in rotten.records())), (False, 1))

    def test_maps_in_the_store(self):
        small = {f"small{i}": payload.make(i, size) for i, size in enumerate((1, 100, 4096, 16 * KIB))}
        for key, body in small.items():
            self.node.s3().put("bucket", key, body)
        self.node.stop()
        device, pairs = self.read(), store_format.dump(device_files.DeviceFiles(self.device).extract(self.node.folder / "files"))
        bodies, found = [], {}
        for number in range(device.shard_count):
            shard, part = device.shard(number), store_format.ShardPart(pairs, number)
            self.assertEqual((part.device, part.shard, part.checkpoint), (device.id, number, shard.superblock.checkpoint))
            self.assertEqual(part.chunk_count, len(part.chunks))
            for name, chunk in part.chunks.items():
                shown = self.ask("chunk", name.hex())
                self.assertEqual((chunk.size, chunk.group, chunk.last_change), (shown["bytes"], shown["group"], shown["last_change"]))
                body = bytearray(-(-chunk.size // (64 * KIB)) * 64 * KIB)
                for slot in chunk.slots:
                    unit = shard.unit(slot.unit)
                    for page, crc in slot.crcs.items():
                        data = unit[page * 4 * KIB:(page + 1) * 4 * KIB]
                        self.assertEqual(crc32c(data), crc)
                        at = slot.index * 64 * KIB + page * 4 * KIB
                        body[at:at + 4 * KIB] = data
                bodies.append(bytes(body[:chunk.size]))
            found |= {key.decode(): body for (_, key), body in part.small_objects().items()}
        self.assertEqual(sorted(bodies), sorted(self.bodies.values()))
        self.assertEqual(found, small)


if __name__ == "__main__":
    suite.main()
