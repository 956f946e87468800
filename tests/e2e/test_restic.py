#!/usr/bin/env python3
"""restic: backups, a check of all their data, pruning and a restore, as an ordinary user."""

import json
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import payload, suite, tenants  # noqa: E402


def contents(folder):
    return {str(path.relative_to(folder)): payload.file_sha256(path) for path in folder.rglob("*") if path.is_file()}


class Restic(tenants.TenantTest):
    def restic(self, *arguments, cwd=None):
        env = self.client_env(AWS_ACCESS_KEY_ID=self.owner.access_key, AWS_SECRET_ACCESS_KEY=self.owner.secret_key,
                              RESTIC_PASSWORD="for the test")
        return suite.run([suite.need("restic"), "--no-cache", "--repo", f"s3:{self.node.url}/{self.bucket}/repository",
                          *arguments], env=env, cwd=cwd).stdout

    def test_backup_check_prune_and_restore_in_a_versioned_bucket(self):
        self.owner.set_versioning(self.bucket)
        source = self.tmp / "source"
        (source / "deep").mkdir(parents=True)
        for name, size in {"empty": 0, "small": 100, "deep/ünï cöde": 70_000, "large": 40 << 20}.items():
            payload.write_file(source / name, name, size)
        (source / "random").write_bytes(payload.make("random", 20 << 20))
        self.restic("init")
        self.restic("backup", ".", cwd=source)
        (source / "random").unlink()
        (source / "small").write_bytes(b"changed")
        self.restic("backup", ".", cwd=source)
        self.restic("forget", "--keep-last", "1", "--prune")
        self.assertEqual(len(json.loads(self.restic("snapshots", "--json"))), 1)
        self.assertIn("no errors were found", self.restic("check", "--read-data"))
        self.restic("restore", "latest", "--target", self.tmp / "restored")
        self.assertEqual(contents(self.tmp / "restored"), contents(source))


if __name__ == "__main__":
    suite.main()
