#!/usr/bin/env python3
"""s3fs: a bucket as a file system. Each mount starts without a cache, so it shows what the node has."""

import contextlib
import os
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import payload, suite, tenants  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402

MIB = 1 << 20


class S3fs(tenants.TenantTest):
    @contextlib.contextmanager
    def mounted(self):
        folder, passwords, log = self.tmp / "mount", self.tmp / "passwords", self.tmp / "s3fs.log"
        folder.mkdir(exist_ok=True)
        passwords.touch(0o600)
        passwords.write_text(f"{self.owner.access_key}:{self.owner.secret_key}\n")
        options = f"url={self.node.url},use_path_request_style,passwd_file={passwords},multipart_size=5,retries=1"
        with open(log, "wb") as output:
            process = subprocess.Popen([suite.need("s3fs"), self.bucket, folder, "-f", "-o", options],
                                       env=self.client_env(), stdout=output, stderr=output)
        try:
            eventually(lambda: process.poll() is not None or os.path.ismount(folder), "s3fs has mounted the bucket", 60)
            self.assertIsNone(process.poll(), log.read_text())
            yield folder
        finally:
            process.terminate()  # s3fs unmounts before it exits.
            process.wait(60)

    def test_files_and_folders_survive_a_remount(self):
        large = bytearray(payload.make("large", 27 * MIB + 5))
        self.owner.put(self.bucket, "implied/from s3", b"no folder object")
        with self.mounted() as root:
            (root / "old/deep").mkdir(parents=True)
            (root / "old/deep/ünï + cöde").write_bytes(b"first")
            with open(root / "old/deep/ünï + cöde", "ab") as file:
                file.write(b", appended")
            (root / "large").write_bytes(large)
            (root / "removed").write_bytes(b"")
            (root / "link").symlink_to("large")
        with self.mounted() as root:
            # s3fs copies the unchanged parts on the server.
            with open(root / "large", "r+b") as file:
                file.seek(11 * MIB)
                file.write(b"patch")
            large[11 * MIB:11 * MIB + 5] = b"patch"
            (root / "old").rename(root / "new")
            (root / "removed").unlink()
            (root / "large").chmod(0o640)
            os.utime(root / "large", (1_000_000_000, 1_000_000_000))
        with self.mounted() as root:
            self.assertEqual(sorted(os.listdir(root)), ["implied", "large", "link", "new"])
            self.assertEqual((root / "new/deep/ünï + cöde").read_bytes(), b"first, appended")
            self.assertEqual((root / "implied/from s3").read_bytes(), b"no folder object")
            self.assertTrue((root / "link").read_bytes() == large)
            status = (root / "large").stat()
            self.assertEqual((status.st_mode & 0o777, status.st_mtime), (0o640, 1_000_000_000))
        self.assertTrue(self.far.get(self.bucket, "large").body == large)


if __name__ == "__main__":
    suite.main()
