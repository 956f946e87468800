#!/usr/bin/env python3
"""scripts/test-full, on a small project of its own."""

import contextlib
import importlib.machinery
import io
import pathlib
import sys
import tempfile
import types
import unittest

LIBRARY = pathlib.Path(__file__).resolve().parent.parent / "lib"
sys.path.insert(0, str(LIBRARY))
from cairntest import node as nodes, suite  # noqa: E402

runner = types.ModuleType("runner")
runner.__file__ = str(nodes.ROOT / "scripts/test-full")
importlib.machinery.SourceFileLoader("runner", runner.__file__).exec_module(runner)

SKIPPING = f"""
import sys, unittest
sys.path.insert(0, {str(LIBRARY)!r})
from cairntest import suite
class Needy(unittest.TestCase):
    def test_it(self):
        self.skipTest("needs a tape drive")
suite.main()
"""


class FullRun(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.folder / "release").mkdir()
        (self.folder / "test_needy.py").write_text(SKIPPING)
        tests = {"first": ("a", f"sh -c \"echo >> {self.folder}/runs\""),
                 "second": ("a", f"test -e {self.folder}/repaired"),
                 "third": ("b", "true"),
                 "needy": ("b", f"{sys.executable} -B {self.folder}/test_needy.py")}
        (self.folder / "release/CTestTestfile.cmake").write_text("".join(
            f"add_test({name} {command})\nset_tests_properties({name} PROPERTIES LABELS {label} SKIP_RETURN_CODE 77)\n"
            for name, (label, command) in tests.items()))
        self.stages = [runner.Stage(label, ["-L", label]) for label in "ab"]

    def run_all(self):
        with contextlib.redirect_stdout(io.StringIO()) as printed:
            code = runner.run_stages(runner.Run(self.folder), self.stages, self.stages, fresh=False)
        return code, " ".join(printed.getvalue().split())

    def runs_of_the_first_test(self):
        return len((self.folder / "runs").read_text())

    def test_a_failure_stops_no_later_stage_and_is_all_that_runs_again(self):
        code, printed = self.run_all()
        self.assertEqual(code, 1)
        for text in ("a FAILED 1 1 0 0", "b green 1 0 1 0", "failed: a: second"):
            self.assertIn(text, printed)
        (self.folder / "repaired").touch()
        self.assertEqual((self.run_all()[0], self.runs_of_the_first_test()), (0, 1))
        self.assertEqual((self.run_all()[0], self.runs_of_the_first_test()), (0, 2))

    def test_a_skip_is_listed_with_its_reason(self):
        self.assertRegex(self.run_all()[1], r"skipped: b: \S*test_needy.py: test_it .*: needs a tape drive")

    def test_a_stage_that_ran_nothing_is_not_green(self):
        self.stages = [runner.Stage("skips", ["-R", "needy"]), runner.Stage("empty", ["-L", "none"]),
                       runner.Stage("unbuilt", ["-L", "b"], preparation="false")]
        code, printed = self.run_all()
        self.assertEqual(code, 1)
        for text in ("skips not run 0 0 1 0", "empty not run 0 0 0 0", "unbuilt FAILED"):
            self.assertIn(text, printed)


if __name__ == "__main__":
    suite.main()
