#!/usr/bin/env python3
"""EXTENDED COPY from one LUN to another is a clone: nothing is written, and the two go their own ways afterwards."""

import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import iscsi, payload, suite  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402
from test_gateways import Gateways  # noqa: E402

MIB = 1 << 20
SIZE = 24 * MIB
IQN = "iqn.2026-12.io.cairn:default"
SOURCE, COPY = 0, 1


class ExtendedCopy(Gateways):
    def setUp(self):
        self.start(1)
        self.content = payload.make(1, SIZE)
        image = self.node.folder / "image"
        image.write_bytes(self.content)
        self.cairn("volume", "import", "source", str(image), "--format", "raw")
        self.cairn("volume", "create", "copy", str(SIZE))
        # A follower applies an entry after the client has its answer.
        eventually(lambda: self.node.metric("engine_space_bytes", state="used") >= SIZE, "the image is stored", 10)
        self.written = self.node.metric("engine_device_written_bytes_total")

    def cairn(self, *arguments):
        done = self.node.cli(*arguments)
        self.assertEqual(done.returncode, 0, done.stderr)

    def lun(self, number):
        disk = iscsi.Initiator(self.node.endpoint("iscsi"), IQN, number, port=100 + number)
        self.addCleanup(disk.close)
        return disk

    def assert_holds(self, disk, content):
        self.assertTrue(b"".join(disk.read(offset, MIB) for offset in range(0, SIZE, MIB)) == content)

    def assert_shared(self):
        eventually(lambda: self.node.metric("engine_space_bytes", state="shared") > SIZE - MIB, "shared units", 10)
        self.assertLess(self.node.metric("engine_device_written_bytes_total") - self.written, 2 * MIB)

    def test_by_qemu_through_a_gateway_and_a_crash(self):
        url = f"iscsi://{self.gateways[0].endpoint('iscsi')}/{IQN}"
        subprocess.run(["qemu-img", "convert", "-C", "-W", "-n", "-f", "raw", "-O", "raw", f"{url}/{SOURCE}", f"{url}/{COPY}"], check=True, timeout=120)
        self.assert_shared()
        self.lun(SOURCE).write(0, b"s" * 512)
        self.lun(COPY).write(512, b"c" * 512)
        self.node.kill()
        self.node.start()
        self.assert_holds(self.lun(SOURCE), b"s" * 512 + self.content[512:])
        self.cairn("volume", "remove", "--yes", "source")
        self.assert_holds(self.lun(COPY), self.content[:512] + b"c" * 512 + self.content[1024:])

    def test_any_blocks_and_back_again(self):
        source, copy = self.lun(SOURCE), self.lun(COPY)
        source.copy_to(copy, SIZE - 1024, offset=512)
        self.assert_shared()
        inner = bytes(512) + self.content[512:-512] + bytes(512)
        self.assert_holds(copy, inner)
        source.write(5 * MIB, b"s" * 512)
        copy.copy_to(source, SIZE)
        self.assert_shared()
        self.assert_holds(source, inner)


if __name__ == "__main__":
    suite.main()
