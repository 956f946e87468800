#!/usr/bin/env python3
"""The cost of each job on a large machine stays within its limit."""

import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import scale, suite  # noqa: E402
from cairntest.scale.rig import Rig  # noqa: E402


class Counts(unittest.TestCase):
    def check(self, job):
        with Rig() as rig:
            for count in job(rig):
                print(f"{count.case}: {count.value:.4g} {count.unit}")
                with self.subTest(count.case):
                    self.assertLessEqual(count.value, count.limit)


for one in scale.JOBS:
    setattr(Counts, f"test_{one.__name__}", lambda self, job=one: self.check(job))

if __name__ == "__main__":
    suite.main()
