#!/usr/bin/env python3
"""The version that a build reports: from a checkout, from an archive, and in the order of packages."""

import os
import pathlib
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import node as nodes  # noqa: E402
from cairntest import suite  # noqa: E402

SCRIPT = "src/version/write_source.cmake"


class Version(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.output = self.folder / "version.cc"
        self.checkout = self.folder / "checkout"
        (self.checkout / SCRIPT).parent.mkdir(parents=True)
        (self.checkout / ".gitattributes").write_text((nodes.ROOT / ".gitattributes").read_text())
        # If this tree is itself from an archive, its script names a commit.
        lines = (nodes.ROOT / SCRIPT).read_text().splitlines(keepends=True)
        (self.checkout / SCRIPT).write_text("".join(
            'set(commit "$Format:%ct %H$")\n' if line.startswith("set(commit ") else line for line in lines))
        self.git("init")
        self.git("add", ".")
        self.first = self.commit("2030-01-02T05:04:05+02:00")

    def git(self, *arguments, **env):
        env = {"PATH": os.environ["PATH"], "GIT_CONFIG_NOSYSTEM": "1", **env}
        return suite.run(["git", "-c", "user.name=Test", "-c", "user.email=test@cairn.example", *arguments],
                         cwd=self.checkout, env=env).stdout.strip()

    def commit(self, time):
        self.git("commit", "--all", "--allow-empty", "--message=change", GIT_COMMITTER_DATE=time)
        return self.git("rev-parse", "HEAD")[:8]

    def version(self, root, release="0.1.0"):
        suite.run(["cmake", f"-DROOT={root}", f"-DRELEASE={release}", f"-DOUTPUT={self.output}", "-P", root / SCRIPT])
        return self.output.read_text().split('"')[-2]

    def test_a_checkout_names_its_commit_and_its_changes(self):
        (self.checkout / "untracked").touch()
        self.assertEqual(self.version(self.checkout), f"0.1.0+git20300102030405.{self.first}")
        (self.checkout / ".gitattributes").unlink()
        self.assertEqual(self.version(self.checkout), f"0.1.0+git20300102030405.{self.first}.dirty")

    def test_the_source_changes_only_with_the_version(self):
        self.version(self.checkout)
        os.utime(self.output, (1, 1))
        self.version(self.checkout)
        self.assertEqual(self.output.stat().st_mtime, 1)
        second = self.commit("2030-01-03T00:00:00Z")
        self.assertEqual(self.version(self.checkout), f"0.1.0+git20300103000000.{second}")

    def test_an_archive_names_its_own_commit_inside_another_checkout(self):
        self.git("archive", "--prefix=unpacked/", "--output=source.tar", "HEAD")
        suite.run(["tar", "xf", "source.tar"], cwd=self.checkout)
        self.commit("2030-01-03T00:00:00Z")
        self.assertEqual(self.version(self.checkout / "unpacked"), f"0.1.0+git20300102030405.{self.first}")

    def test_a_copy_without_history_names_the_release(self):
        (self.checkout / ".git").rename(self.folder / "history")
        self.assertEqual(self.version(self.checkout), "0.1.0")

    def test_a_later_build_is_a_later_package(self):
        versions = ["0.1.0", self.version(self.checkout)]
        (self.checkout / ".gitattributes").unlink()
        versions.append(self.version(self.checkout))
        self.commit("2030-01-02T03:04:06Z")
        versions += [self.version(self.checkout), "0.1.1", self.version(self.checkout, "0.1.1")]
        for earlier, later in zip(versions, versions[1:]):
            suite.run(["dpkg", "--compare-versions", earlier, "lt", later])

    def test_a_node_reports_the_version_of_its_build(self):
        version = (nodes.bin_folder() / "generated/version/build_version.cc").read_text().split('"')[-2]
        self.assertEqual(suite.run([nodes.bin_folder() / "cairnd", "--version"]).stdout, f"cairnd {version}\n")
        with nodes.Node("1GiB") as node:
            self.assertEqual(node.metric("node_info", version=version), 1)


if __name__ == "__main__":
    suite.main()
