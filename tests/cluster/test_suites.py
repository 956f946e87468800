#!/usr/bin/env python3
"""The S3, NVMe/TCP and iSCSI suites of the single node, against the third node of a cluster."""

import os
import pathlib
import sys
import unittest

TESTS = pathlib.Path(__file__).resolve().parent.parent
sys.path.insert(0, str(TESTS / "lib"))
from cairntest import suite  # noqa: E402

E2E = ("objects", "keys", "listing", "multipart", "uploads", "aws_cli", "boto3", "js_sdk", "s3cmd", "rclone", "volumes",
       "extended_copy", "shared_disks", "s3_permissions", "s3_sharing", "s3_versions", "s3_encryption", "s3_events",
       "capabilities", "restic")


class OnThreeNodes(unittest.TestCase):
    def check(self, path):
        suite.run([sys.executable, path], timeout=1800, env={**os.environ, "CAIRN_TEST_NODES": "3"})


for path in [TESTS / f"e2e/test_{name}.py" for name in E2E] + [TESTS / "iscsi/test_libiscsi.py"]:
    setattr(OnThreeNodes, path.stem, lambda self, path=path: self.check(path))

if __name__ == "__main__":
    suite.main()
