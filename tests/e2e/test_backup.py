#!/usr/bin/env python3
"""Remotes, schedules and backups through the CLI and the admin API. The node's own S3 gateway is the remote."""

import io
import json
import os
import pathlib
import subprocess
import sys
import tarfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import nfs, nvme, payload, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.admin_api import AdminApi  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402

MIB = 1 << 20
PAGE = 4096
full_only = unittest.skipUnless(os.environ.get("CAIRN_TEST_FULL"), "only in make test-full")


class Backups(suite.NodeTest):
    needs_process = True
    device_size = "1GiB"

    def setUp(self):
        super().setUp()
        self.api = AdminApi(self.node)
        self.name = f"r{self._count}"
        self.key = self.tmp / "key"
        self.url = f"{self.node.url}/{self.bucket}"
        self.access = ("--access-key", self.node.access_key)
        self.remote = ("--remote", self.name)
        self.offline = ("--url", self.url, *self.access, "--key-file", self.key)
        self.assertIn("Keep a copy", self.cairn("remote", "create", self.name, *self.offline[1:]))

    def execute(self, *words, code=0, secret=None):
        # An offline command must work without a valid token.
        token = "none" if "backup" in words and "--url" in words else self.api.token
        env = dict(os.environ, CAIRN_ENDPOINT=self.node.endpoint("admin"), CAIRN_TOKEN=token)
        line = f"{self.node.secret_key if secret is None else secret}\n".encode()
        done = subprocess.run([nodes.bin_folder() / "cairn", *words], input=line, capture_output=True, env=env,
                              timeout=200, check=False)
        self.assertEqual(done.returncode, code, f"{words}\n{done.stdout[-2000:]}\n{done.stderr}")
        return done

    def cairn(self, *words, **options):
        done = self.execute(*words, **options)
        return (done.stdout + done.stderr).decode()

    def json(self, *words, **options):
        return json.loads(self.execute("--json", *words, **options).stdout)

    def host(self, volume):
        target = self.api.ok("POST", "/v1/targets", {"name": f"{volume}-host"})
        self.api.ok("POST", f"/v1/targets/{volume}-host/attach", {"volume": volume})
        return self.enterContext(nvme.Host(self.node.endpoint("nvmf"), target["nqn"], 1, 0))

    def new_volume(self, name):
        self.api.ok("POST", "/v1/volumes", {"name": name, "bytes": 4 * MIB, "target": None})
        host = self.host(name)
        host.write(MIB, payload.make(1, PAGE))
        return host

    def back_up(self, *selection):
        return self.json("backup", "create", *selection, *self.remote)["id"]

    def listed(self, *words):
        return [backup["id"] for backup in self.json("backup", "list", *words)["backups"]]

    def protection(self, name):
        return next(one["state"] for one in self.api.ok("GET", "/v1/protection")["sources"] if one["name"] == name)

    def test_a_volume_comes_back_with_and_without_a_cluster(self):
        host = self.new_volume("disk")
        self.assertEqual(self.protection("disk"), "none")
        first = self.back_up("--volume", "disk")
        host.write(MIB, payload.make(2, PAGE))
        second = self.back_up("--volume", "disk")
        self.assertEqual(self.protection("disk"), "local")
        self.assertRegex(self.cairn("status"), r"Off-site: 0 of .* have a healthy copy")
        for source in (self.remote, self.offline):
            self.assertEqual(self.listed("--volume", "disk", *source), [first, second])
            self.assertEqual(self.json("backup", "show", first, *source),
                             self.api.ok("GET", f"/v1/backups/{first}?remote={self.name}"))
            self.assertEqual(self.json("backup", "verify", first, *source), {"id": first, "ok": True, "damage": []})

        job = self.json("backup", "restore", first, *self.remote, "--as", "copy")
        self.assertEqual(self.api.ok("GET", f"/v1/backup-jobs/{job['id']}")["state"], "done")
        self.assertEqual(self.host("copy").read(MIB, PAGE), payload.make(1, PAGE))

        image, wanted = self.tmp / "image", bytes(MIB) + payload.make(2, PAGE) + bytes(3 * MIB - PAGE)
        self.assertEqual(self.json("backup", "extract", second, *self.offline, "--output", image)["bytes"], 4 * MIB)
        self.assertIn("already exists",
                      self.cairn("backup", "extract", first, *self.offline, "--output", image, code=5))
        self.assertTrue(image.read_bytes() == wanted)
        self.assertLess(image.stat().st_blocks * 512, MIB)
        self.assertTrue(self.execute("backup", "extract", second, *self.offline, "--output", "-").stdout == wanted)
        self.cairn("backup", "remove", first, *self.remote)
        self.assertEqual(self.listed("--volume", "disk", *self.remote), [second])

    def test_a_restore_is_not_more_open_than_its_source(self):
        self.cairn("volume", "create", "open", "4MiB")
        self.cairn("volume", "create", "closed", "4MiB", "--no-target")
        for source, name, *more in (("open", "open-2"), ("open", "open-3", "--no-target"), ("closed", "closed-2")):
            self.cairn("backup", "restore", self.back_up("--volume", source), *self.remote, "--as", name, *more)
        self.assertEqual([len(self.json("volume", "show", name)["targets"])
                          for name in ("open-2", "open-3", "closed-2")], [1, 0, 0])
        self.cairn("fs", "create", "kept")
        self.cairn("backup", "restore", self.back_up("--fs", "kept"), *self.remote, "--as", "kept-2")
        for network in ("127.0.0.0/8", "::1/128"):
            self.cairn("fs", "revoke", "kept", network)
        self.cairn("backup", "restore", self.back_up("--fs", "kept"), *self.remote, "--as", "kept-3")
        self.assertEqual([len(self.json("fs", "show", name)["exports"]) for name in ("kept-2", "kept-3")], [2, 0])

    def test_the_removal_of_a_scheduled_sources_last_backup_is_reported(self):
        self.new_volume("only")
        self.cairn("schedule", "create", "only", "--volume", "only", "--every", "1d", *self.remote)
        self.addCleanup(self.cairn, "schedule", "remove", "only")
        self.cairn("schedule", "run", "only")
        for backup in self.listed("--volume", "only", *self.remote):
            self.cairn("backup", "remove", backup, *self.remote)
        self.assertEqual(self.protection("only"), "overdue")
        self.assertIn("backup_overdue", [one["code"] for one in self.json("health", code=1)["problems"]])
        self.cairn("schedule", "run", "only")
        self.assertEqual(self.protection("only"), "local")

    def test_the_clone_of_an_export_is_no_source(self):
        self.api.ok("POST", "/v1/volumes", {"name": "v.copy-1", "bytes": MIB, "labels": {"image-copy": "1"}})
        # Another case leaves a damaged backup, which decides the exit code.
        status = self.node.cli("backup", "status").stdout
        self.assertIn("Off-site:", status)
        self.assertNotIn("v.copy-1", status)

    def test_files_are_listed_restored_and_extracted(self):
        self.cairn("fs", "create", "home")
        client = self.enterContext(nfs.Client(self.node.endpoint("nfs")))
        root = client.mount("/home")
        folder = client.mkdir(root, "docs")
        for name in (b"a b&c", b"\xfe", b"\xff"):
            client.write(client.create(folder, name), 0, name * 100)
        backup = self.back_up("--fs", "home")
        self.assertIn(f"for backups to {self.name}", self.cairn("fs", "show", "home"))
        cursors = [""]
        for _ in range(3):
            page = self.api.ok("GET",
                               f"/v1/backups/{backup}/files?remote={self.name}&path=/docs&limit=1&after={cursors[-1]}")
            cursors.append(page["next_after"])
        self.assertEqual(cursors[1:], ["a%20b%26c", "%FE", None])
        self.assertEqual(self.json("backup", "files", backup, "/docs", *self.remote),
                         self.json("backup", "files", backup, "/docs", *self.offline))
        chosen = ("--path", "/docs/a b&c")
        self.cairn("backup", "restore", backup, *self.remote, "--into", "home", "--directory", "/back", *chosen)
        self.assertEqual(client.read(client.lookup(root, "back", "docs", "a b&c")), b"a b&c" * 100)
        packed = self.execute("backup", "extract", backup, *self.offline, "--output", "-", *chosen).stdout
        with tarfile.open(fileobj=io.BytesIO(packed)) as archive:
            self.assertEqual([archive.extractfile(one).read() for one in archive if one.isfile()], [b"a b&c" * 100])

    def test_a_remote_keeps_its_secrets_and_refuses_wrong_ones(self):
        self.assertEqual(self.key.stat().st_mode & 0o777, 0o600)
        other = self.tmp / "other"
        create = ("remote", "create", "second", self.url, *self.access, "--key-file")
        self.assertIn("a new key was tried", self.cairn(*create, other, code=1))
        self.cairn(*create, self.key, secret="wrong", code=1)
        self.assertIn("standard input", self.cairn(*create, other, secret="", code=2))
        self.assertIn("cannot be changed", self.cairn("remote", "set", self.name, "--key-file", other, code=1))
        self.cairn("remote", "create", self.name, self.url + "/new", *self.access, "--key-file", other, code=5)
        self.assertIn("no backup repository",
                      self.cairn("remote", "set", self.name, "--url", self.url + "/new", code=4))
        self.assertEqual(list(self.tmp.iterdir()), [self.key])
        self.assertEqual(list(self.s3.list_keys(self.bucket)), ["cairn-backup/repository"])

        self.assertEqual(self.json("remote", "set", self.name, "--rate-limit", "1MiB/s")["rate_limit_bytes_per_second"],
                         MIB)
        self.assertEqual(self.api.ok("POST", f"/v1/remotes/{self.name}/check"),
                         {"versioning": False, "object_lock_days": 0})
        audit = "".join(line for line in self.node.log().splitlines() if "/v1/remotes" in line)
        self.assertIn('"key":"(hidden)"', audit)
        for secret in (self.key.read_text().strip(), self.node.secret_key):
            self.assertNotIn(secret, audit + str(self.api.ok("GET", "/v1/remotes")))

    def test_a_change_of_a_schedule_keeps_what_it_does_not_name(self):
        self.new_volume("db")
        self.cairn("schedule", "create", "s", "--every", "300d", "--volume", "db", "--keep-daily", "3", *self.remote)
        eventually(lambda: self.api.ok("GET", "/v1/schedules/s")["last_success_unix_ns"], "its first run")
        self.assertIn("paused", self.cairn("schedule", "pause", "s"))
        changed = self.json("schedule", "set", "s", "--keep-last", "2", "--label", "a=b", "--label", "c=d")
        self.assertEqual([changed[name] for name in ("keep", "volumes", "labels", "remote", "paused")],
                         [{"last": 2, "hourly": 0, "daily": 3, "weekly": 0}, [], {"a": "b", "c": "d"}, self.name, True])
        for wrong in ({"keep": {"monthly": 1}}, {"keep": {"last": 2**32 + 1}}, {"volumes": "db"},
                      {"interval_seconds": 0}):
            self.assertEqual(self.api.call("POST", "/v1/schedules/s/update", wrong).status, 400, wrong)
        self.assertIn("schedule s uses", self.cairn("remote", "remove", self.name, code=5))
        self.cairn("schedule", "remove", "s")
        eventually(lambda: self.api.call("DELETE", f"/v1/remotes/{self.name}").status == 200, "the remote is unused")
        self.assertEqual(len(self.listed("--volume", "db", *self.offline)), 1)

    def test_labels_select_what_is_backed_up(self):
        self.new_volume("tagged")
        self.cairn("fs", "create", "tagged")
        for kind in ("volume", "fs"):
            self.assertEqual(self.cairn(kind, "label", "tagged"), "no labels\n")
            self.assertEqual(self.cairn(kind, "label", "tagged", "tier=gold", "x=y"), "tier=gold\nx=y\n")
            self.assertEqual(self.cairn(kind, "label", "tagged", "--remove", "x"), "tier=gold\n")
        self.assertEqual(len(self.json("backup", "create", "--label", "tier=gold", *self.remote)["backups"]), 3)
        self.assertIn("volume label", self.cairn("backup", "create", "--label", "x=y", *self.remote, code=4))
        cluster = self.json("backup", "list", *self.remote)["backups"][0]["cluster"]
        self.cairn("backup", "restore", "--all", "--dry-run", "--cluster", cluster[:8], *self.remote)

    def test_a_remote_that_looks_empty_says_why(self):
        self.assertIn("had no backups", self.cairn("remote", "create", "typo", self.url + "/typo", *self.offline[2:]))
        self.s3.put(self.bucket, "cairn-backup/chains", b"stray")
        self.assertIn("may hide", self.cairn("backup", "list", *self.remote, code=1))

    @full_only
    def test_damage_is_named_and_leaves_no_partial_file(self):
        self.new_volume("harmed")
        backup = self.back_up("--volume", "harmed")
        packs = self.s3.list_keys(self.bucket, prefix=f"cairn-backup/chains/{backup[:16]}/packs/")
        pack = max(packs, key=lambda key: len(self.s3.get(self.bucket, key).body))
        self.s3.delete(self.bucket, pack)
        for source in (self.remote, self.offline):
            self.assertIn(pack.rsplit("/", 1)[1], self.json("backup", "verify", backup, *source, code=1)["damage"][0])
        self.assertRegex(self.cairn("backup", "status", code=1), r"harmed +damaged")
        self.cairn("backup", "extract", backup, *self.offline, "--output", self.tmp / "image", code=1)
        self.assertEqual(list(self.tmp.iterdir()), [self.key])
        job = self.json("backup", "restore", backup, *self.remote, "--as", "half", code=1)
        self.assertEqual(job["error"]["code"], "corrupt")
        self.cairn("volume", "show", "half", code=4)

    @full_only
    def test_a_promoted_standby_has_the_newest_backup(self):
        host = self.new_volume("main")
        job = self.json("backup", "restore", self.back_up("--volume", "main"), *self.remote,
                        "--as", "spare", "--standby")
        self.assertRegex(self.cairn("backup", "jobs"), job["id"] + " +restore")
        self.cairn("volume", "show", "spare", code=4)
        host.write(0, payload.make(3, PAGE))
        self.back_up("--volume", "main")
        self.assertEqual(self.json("backup", "promote", job["id"])["state"], "done")
        self.assertEqual(self.host("spare").read(0, PAGE), payload.make(3, PAGE))

    @full_only
    def test_wrong_usage_names_the_cure(self):
        for words, cure in (("backup list", "--remote NAME"), ("backup create --remote r", "--configuration"),
                            ("backup restore x --remote r", "--as NAME"),
                            ("backup restore x --remote r --into home", "--directory"),
                            ("backup restore x --remote r --as y --dry-run", "--all"),
                            ("backup list --remote r --as-of yesterday", "2027-03-01"),
                            ("backup prune --remote r --foreign-chain x", "--yes"),
                            ("schedule create s --every 24 --all", "add a unit"),
                            ("schedule create s --every 1M --all", "30d"),
                            ("schedule create s --every 1h --remote r", "--volume"),
                            ("schedule create s --every 1h --label a", "NAME=VALUE")):
            self.assertIn(cure, self.cairn(*words.split(), code=2))
        for query in ("kind=bucket", "newest=-1", "remote=twice", "unknown=1"):
            self.assertEqual(self.api.call("GET", f"/v1/backups?remote={self.name}&{query}").status, 400, query)


if __name__ == "__main__":
    suite.main()
