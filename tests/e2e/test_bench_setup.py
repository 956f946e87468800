#!/usr/bin/env python3
"""What bench/run.py does before it measures."""

import os
import pathlib
import sys
import unittest
from unittest import mock

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / "bench"), str(ROOT / "tests/lib")]
import run  # noqa: E402
from cairntest import minio, suite  # noqa: E402


class Peers(unittest.TestCase):
    def test_minio_is_installed_while_there_is_a_network(self):
        with (mock.patch.object(minio, "programs") as install, mock.patch.dict(os.environ),
              mock.patch.object(sys, "argv", ["run.py", "erasure"]),
              mock.patch.object(run, "leave_pacing", side_effect=InterruptedError)):
            self.assertRaises(InterruptedError, run.main)
        install.assert_called_once()


if __name__ == "__main__":
    suite.main()
