#!/usr/bin/env python3
"""An image is imported as what it is, or not at all."""

import bz2
import gzip
import lzma
import pathlib
import sys
import tarfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import payload, suite  # noqa: E402
from cairntest.volume_suite import VolumeTest  # noqa: E402

DISK = payload.make(1, 1 << 20)


class ImageFormats(VolumeTest):
    def file(self, name, content=DISK):
        (self.tmp / name).write_bytes(content)
        return self.tmp / name

    def imported(self, *arguments):
        self.cairn("volume", "import", "v", *arguments)
        self.cairn("volume", "export", "v", self.tmp / "out.raw", "--overwrite")
        self.cairn("volume", "remove", "v")
        return (self.tmp / "out.raw").read_bytes()

    def refused(self, *arguments):
        message = self.cairn("volume", "import", "v", *arguments, code=1)
        self.assertEqual(self.json("volume", "list")["volumes"], [])
        return message

    def test_an_export_skips_the_holes_within_chunks(self):
        size, page = 128 << 20, 4096
        # At the edges of chunks and units, and with holes that are too short to skip.
        offsets = [chunk + within for chunk in range(0, size, 4 << 20)
                   for within in (0, 200 * page, 239 * page, 240 * page, (4 << 20) - page)]
        with open(self.tmp / "sparse.raw", "wb") as image:
            for offset in offsets:
                image.seek(offset)
                image.write(payload.make(offset, page))
        self.cairn("volume", "import", "v", self.tmp / "sparse.raw")
        self.cairn("snapshot", "create", "v@s")
        for source in ("v", "v@s"):
            before = self.node.metric("iscsi_bytes_sent_total")
            self.cairn("volume", "export", source, self.tmp / "out.raw", "--overwrite")
            self.assertTrue((self.tmp / "out.raw").read_bytes() == (self.tmp / "sparse.raw").read_bytes())
            read = self.node.metric("iscsi_bytes_sent_total") - before
            self.assertGreaterEqual(read, len(offsets) * page)
            self.assertLess(read, size / 8)

    def test_compressed_images_are_refused(self):
        zstd_frame = b"\x28\xb5\x2f\xfd\x20\x01\x09\x00\x00x"
        for name, content, cure in (("a.img.gz", gzip.compress(DISK), "gunzip"), ("a.xz", lzma.compress(DISK), "unxz"),
                                    ("a.zst", zstd_frame, "unzstd"), ("a.bz2", bz2.compress(DISK), "bunzip2")):
            self.assertIn(cure, self.refused(self.file(name, content)))
            self.assertIn(cure, self.refused(self.tmp / name, "--format", "raw"))
            self.assertIn(cure, self.refused(self.file("download", content)))
        with tarfile.open(self.tmp / "vm.ova", "w") as archive:
            archive.add(self.file("disk"), "disk")
        self.assertIn("tar -xf", self.refused(self.tmp / "vm.ova"))
        self.assertIn("doesn't compress", self.cairn("volume", "export", "v", self.tmp / "out.img.gz", code=2))

    def test_a_raw_image_is_raw_whatever_its_guest_wrote(self):
        suite.run(["qemu-img", "convert", "-O", "qcow2", self.file("inner"), self.tmp / "inner.qcow2"])
        nested = (self.tmp / "inner.qcow2").read_bytes().ljust(2 << 20, b"\0")
        self.assertTrue(self.imported(self.file("disk.raw", nested)) == nested)
        self.assertTrue(self.imported(self.file("disk.img", nested), "--format", "raw") == nested)
        self.assertTrue(self.imported(self.tmp / "disk.raw", "--format", "qcow2") == DISK)
        packed = gzip.compress(DISK).ljust(2 << 20, b"\0")
        self.assertTrue(self.imported(self.file("packed.raw", packed)) == packed)

    def test_other_files_are_read_only_when_allowed(self):
        base = self.file("base")
        create = ["qemu-img", "create", "-f"]
        suite.run([*create, "qcow2", "-b", base, "-F", "raw", self.tmp / "overlay.qcow2"])
        suite.run([*create, "qcow2", "-o", f"data_file={self.tmp / 'data'}", self.tmp / "split.qcow2", "1M"])
        suite.run([*create, "vmdk", "-o", "subformat=monolithicFlat", self.tmp / "flat.vmdk", "1M"])
        for name in ("overlay.qcow2", "split.qcow2", "flat.vmdk"):
            self.assertIn("--allow-backing-files", self.refused(self.tmp / name))
        self.assertIn(str(base), self.refused(self.tmp / "overlay.qcow2", "--format", "qcow2"))
        self.assertTrue(self.imported(self.tmp / "overlay.qcow2", "--allow-backing-files") == DISK)
        suite.run(["qemu-img", "convert", "-O", "vmdk", base, self.tmp / "whole.vmdk"])
        self.assertTrue(self.imported(self.tmp / "whole.vmdk") == DISK)

    def test_vhd(self):
        self.cairn("volume", "import", "v", self.file("disk.raw"))
        self.assertIn("(vpc)", self.cairn("volume", "export", "v", self.tmp / "out.vhd"))
        self.assertIn("--format raw", self.cairn("volume", "export", "v", self.tmp / "out.img"))
        self.cairn("volume", "remove", "v")
        self.assertTrue(self.imported(self.tmp / "out.vhd") == DISK)
        image = bytearray((self.tmp / "out.vhd").read_bytes())
        image[63] = 4  # the disk type
        self.assertIn("differencing", self.refused(self.file("changes.vhd", image), "--allow-backing-files"))

    def test_luns_beyond_255_are_those_that_initiators_use(self):
        self.cairn("volume", "create", "high", "1MiB", "--no-target")
        self.cairn("target", "create", "many")
        target = self.json("target", "attach", "many", "high", "--number", "257")
        lun = target["volumes"][0]["lun"]
        self.assertIn(f"Lun:{lun} ", suite.run(["iscsi-ls", "-s", f"iscsi://{self.node.endpoint('iscsi')}"]).stdout)
        self.assertIn(f"-lun-{lun}\n", self.cairn("volume", "show", "high"))
        self.cairn("volume", "import", "high", self.file("disk.raw"), "--overwrite")
        self.cairn("volume", "export", "high", self.tmp / "out.raw")
        self.assertTrue((self.tmp / "out.raw").read_bytes() == DISK)


if __name__ == "__main__":
    suite.main()
