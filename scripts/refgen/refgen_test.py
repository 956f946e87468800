"""In scripts/: python3 -m unittest refgen.refgen_test"""

import contextlib
import io
import pathlib
import runpy
import subprocess
import tempfile
import unittest
from unittest import mock

from refgen import help_text, markdown_pages, metrics, template

ROOT = pathlib.Path(__file__).resolve().parents[2]
HELP = """a: do things
Usage: a [OPTIONS] SUBCOMMAND

Options:
  --name-of-29-columns-x TEXT one space precedes this
  --endpoint [https://]HOST:PORT
                              on the next line

Storage:
  list, ls                    list them

Roles:
  viewer         reads the state and the metrics
"""


class Reference(unittest.TestCase):
    def scratch(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        return pathlib.Path(folder.name)

    def test_help_is_split_into_options_commands_and_footer(self):
        command = help_text.parse(HELP)
        self.assertEqual(command.arguments, [("--name-of-29-columns-x TEXT", "one space precedes this"),
                                             ("--endpoint [https://]HOST:PORT", "on the next line")])
        self.assertEqual(command.listed, {"Storage": [("list, ls", "list them")]})
        self.assertEqual([paragraph.split()[0] for paragraph in command.footer], ["Roles:"])

    def test_metrics_are_found_in_each_form(self):
        source = r'''constexpr const char* kHelp = "By a constant";
            registry.gauge("a_b", kHelp); registry.histogram(
                "a_seconds", "In two "
                "parts", labels); options.add("no_metric", "other_name");
            "# HELP a_total iSCSI text.\n"
            "# TYPE a_total counter\n";'''
        self.assertEqual(dict(metrics.find(source)),
                         {"a_b": "By a constant", "a_seconds": "In two parts (histogram)", "a_total": "iSCSI text"})

    def test_a_row_without_a_table_is_an_error(self):
        with self.assertRaisesRegex(SystemExit, "no table takes new.setting"):
            template.fill("settings", "", ("setting",), {"new.setting": []})

    def test_a_health_code_needs_a_meaning_and_a_page(self):
        root = self.scratch()
        (root / "src/base").mkdir(parents=True)
        code = 'CAIRN_HEALTH_CODE(kA, "a", yes, none, "guide/a")\n'
        for source, error in (("// A.\n" + code, "docs/guide/a.md, which doesn't exist"), ("\n" + code, "no comment")):
            (root / "src/base/health_codes.inc").write_text(source)
            with self.assertRaisesRegex(SystemExit, error):
                markdown_pages.health(root)

    def test_check_fails_until_a_stale_page_is_written(self):
        root = self.scratch()
        (root / "a.md").write_text("old")
        main = runpy.run_path(str(ROOT / "scripts/reference"))["main"]
        main.__globals__.update(ROOT=root, generate=lambda build: {"a.md": "new"})
        for arguments, code, text in ((["--check"], 1, "old"), ([], 0, "new"), (["--check"], 0, "new")):
            with mock.patch("sys.argv", ["reference", *arguments]), contextlib.redirect_stderr(io.StringIO()) as said:
                self.assertEqual((main(), (root / "a.md").read_text()), (code, text))
            self.assertEqual("a.md is stale: run make reference" in said.getvalue(), code == 1)

    def test_groff_accepts_the_man_pages(self):
        pages = sorted((ROOT / "man").glob("*.[18]"))
        self.assertTrue(pages)
        for page in pages:
            done = subprocess.run(["groff", "-man", "-ww", "-z", page], capture_output=True, text=True, check=False)
            self.assertEqual((done.returncode, done.stderr), (0, ""), page)
