#!/usr/bin/env python3
"""A new node gets the users, buckets, targets, exports, shares and schedules of a lost one."""

import base64
import hashlib
import os
import pathlib
import re
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import nfs, s3, smb, suite  # noqa: E402
from cairntest.admin_api import AdminApi  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402
from cairntest.node import Node  # noqa: E402
from cairntest.tenants import answer  # noqa: E402

RESTORE = ("backup", "restore", "--all", "--remote", "backups")
LIFECYCLE = (b"<LifecycleConfiguration><Rule><ID>yearly</ID><Filter></Filter><Status>Enabled</Status>"
             b"<Expiration><Days>365</Days></Expiration></Rule></LifecycleConfiguration>")


class RestoreOfEverything(unittest.TestCase):
    def setUp(self):
        self.far = self.start()
        for name in ("backups", "replicas"):
            self.far.ok("POST", "/v1/buckets", {"name": name})
        self.far.ok("POST", "/v1/buckets/replicas/versioning", {"versioning": "enabled"})
        self.old = self.start()
        self.add_remote(self.old, "backups", key="a" * 64)

    def start(self):
        return AdminApi(self.enterContext(Node(settings={"reactors": 1, "mode": "economy"})))

    def add_remote(self, api, name, **more):
        far = self.far.node
        api.ok("POST", "/v1/remotes", {"name": name, "url": f"{far.url}/{name}", "access_key": far.access_key,
                                       "secret_key": far.secret_key, **more})

    def run_job(self, api, path, body):
        url = "/v1/backup-jobs/" + api.ok("POST", path, body)["id"]
        eventually(lambda: api.ok("GET", url)["state"] in ("done", "failed"), "the job ends")
        job = api.ok("GET", url)
        self.assertEqual(job["state"], "done", job)
        return {(item["kind"], item["name"]): item["state"] for item in job["items"]}

    def replace(self, api):
        self.run_job(api, "/v1/backups", {"remote": "backups", "all": True})
        self.assertEqual(api.node.stop(), 0)
        new = self.start()
        self.add_remote(new, "backups", key="a" * 64)
        return new

    def restore(self, api, **options):
        return self.run_job(api, "/v1/remotes/backups/restore", options)

    def replicas(self):
        page = self.far.node.s3().ok("GET", "replicas", query=[("versions", "")]).xml
        return [(entry.findtext("Key"), entry.findtext("VersionId")) for entry in page if entry.tag == "Version"]

    def wait_for_replica(self):
        eventually(lambda: self.far.node.s3().head("replicas", "cat").status == 200, "the object is replicated")
        eventually(lambda: not self.old.ok("GET", "/v1/buckets/photos/replication")["scanning"], "the scan ends")

    def test_settings_and_objects(self):
        old = self.old
        alice = old.ok("POST", "/v1/users", {"name": "alice"})
        token = old.new_token("monitor", "viewer")
        old.ok("POST", "/v1/webhooks", {"name": "hook", "url": self.far.node.url})
        old.ok("POST", "/v1/volumes", {"name": "db", "bytes": 1 << 20})
        old.ok("POST", "/v1/file-systems", {"name": "home"})
        old.ok("POST", "/v1/file-systems/home/allow", {"network": "127.9.0.0/16", "read_only": True})
        old.ok("POST", "/v1/schedules", {"name": "daily", "interval_seconds": 86400, "labels": {"app": "none"}})
        client = s3.Client(old.node.endpoint(), alice["access_key"], alice["secret_key"])
        client.create_bucket("photos")
        client.ok("PUT", "photos", query=[("lifecycle", "")], body=LIFECYCLE,
                  headers={"content-md5": base64.b64encode(hashlib.md5(LIFECYCLE).digest()).decode()})
        client.put("photos", "cat", b"purr")
        old.ok("POST", "/v1/buckets/photos/quota", {"bytes": 2})  # It must not stop the pull.
        self.add_remote(old, "replicas")
        old.ok("POST", "/v1/buckets/photos/replication", {"remote": "replicas"})
        self.wait_for_replica()

        def settings(api):
            return ([api.ok("GET", f"/v1/{name}") for name in ("targets", "webhooks", "tokens")],
                    api.ok("GET", "/v1/buckets/photos")["quota"],
                    {rule["network"]: rule for rule in api.ok("GET", "/v1/file-systems/home")["exports"]})

        before = settings(old)
        new = self.replace(old)
        self.assertEqual(self.restore(new, dry_run=True)["objects", "photos"], "planned")
        self.assertEqual(new.call("GET", "/v1/file-systems/home").status, 404)
        for state in ("done", "skipped"):
            self.assertEqual(self.restore(new)["file_system", "home"], state)
            self.assertEqual(settings(new), before)
        client = s3.Client(new.node.endpoint(), alice["access_key"], alice["secret_key"])
        self.assertEqual(client.get("photos", "cat").body, b"purr")
        self.assertIn(b"yearly", client.ok("GET", "photos", query=[("lifecycle", "")]).body)
        self.assertFalse(new.ok("GET", "/v1/buckets/photos/replication")["configured"])
        schedule = AdminApi(new.node, token).ok("GET", "/v1/schedules/daily")
        self.assertEqual((schedule["paused"], schedule["labels"]), (True, {"app": "none"}))

        # A revocation that widens access is refused, so the export is widened first.
        new.ok("POST", "/v1/file-systems/home/allow", {"network": "127.9.0.0/16", "read_only": False})
        new.ok("POST", "/v1/file-systems/home/revoke", {"network": "127.9.0.0/16"})
        self.assert_restore_fails(new, "127.9.0.0/16 allow more")
        new.ok("POST", "/v1/file-systems/home/allow", {"network": "127.8.0.0/15", "read_only": True})
        self.assertEqual(self.restore(new)["exports", "home"], "skipped")
        self.assertNotIn("127.9.0.0/16", settings(new)[2])

    @unittest.skipUnless(os.environ.get("CAIRN_TEST_FULL"), "waits for the periodic check")
    def test_a_new_replication_rule_is_backed_up_automatically(self):
        old = self.old
        old.ok("POST", "/v1/buckets", {"name": "photos"})
        old.node.s3().put("photos", "cat", b"purr")
        self.run_job(old, "/v1/backups", {"remote": "backups"})
        self.add_remote(old, "replicas")
        old.ok("POST", "/v1/buckets/photos/replication", {"remote": "replicas"})
        self.wait_for_replica()
        eventually(lambda: len(old.ok("GET", "/v1/backups?remote=backups")["backups"]) > 1, "a second backup")

        new = self.start()
        self.add_remote(new, "backups", key="a" * 64)
        eventually(lambda: new.node.cli(*RESTORE, "--dry-run").returncode == 0,
                   "a backup shows the end of the scan")
        self.assertEqual(old.node.stop(), 0)
        self.assertEqual(self.restore(new)["objects", "photos"], "done")
        self.assertEqual(new.node.s3().get("photos", "cat").body, b"purr")

    @unittest.skipUnless(os.environ.get("CAIRN_TEST_FULL"), "waits for a scan")
    def test_a_restore_fails_if_all_replicas_are_gone(self):
        old, far = self.old, self.far.node.s3()
        old.ok("POST", "/v1/buckets", {"name": "photos"})
        old.node.s3().put("photos", "cat", b"purr")
        self.add_remote(old, "replicas")
        old.ok("POST", "/v1/buckets/photos/replication", {"remote": "replicas"})
        self.wait_for_replica()
        new = self.replace(old)
        for key, version in self.replicas():
            far.ok("DELETE", "replicas", key, query=[("versionId", version)])
        result = new.node.cli(*RESTORE)
        self.assertNotEqual(result.returncode, 0)
        self.assertIn("the bucket had objects", result.stdout + result.stderr)

    @unittest.skipUnless(os.environ.get("CAIRN_TEST_FULL"), "starts three nodes")
    def test_a_restore_names_what_promoted_standbys_lack(self):
        self.old.ok("POST", "/v1/volumes", {"name": "db", "bytes": 1 << 20})
        self.old.ok("POST", "/v1/file-systems", {"name": "home"})
        self.old.ok("POST", "/v1/file-systems/home/allow", {"network": "127.9.0.0/16"})
        self.old.ok("POST", "/v1/targets", {"name": "vms"})
        self.old.ok("POST", "/v1/targets/vms/attach", {"volume": "db"})
        self.old.ok("POST", "/v1/targets/default/detach", {"volume": "db"})
        targets = self.old.ok("GET", "/v1/targets")
        new = self.replace(self.old)
        for item in new.ok("GET", "/v1/backups?remote=backups")["backups"]:
            if item["kind"] != "configuration":
                job = answer(new.node, "backup", "restore", item["id"], "--remote", "backups",
                             "--as", item["name"], "--standby")
                answer(new.node, "backup", "promote", job["id"])
        new.ok("POST", "/v1/targets", {"name": "default"})
        new.ok("POST", "/v1/targets/default/attach", {"volume": "db"})
        advised = {item["kind"] for item in answer(new.node, *RESTORE)["items"]
                   if "--configuration-only" in (item.get("message") or "")}
        self.assertEqual(advised, {"exports", "target"})
        result = new.node.cli(*RESTORE, "--configuration-only")
        self.assertNotEqual(result.returncode, 0)
        for cure in ("target remove default", "target detach default db"):
            self.assertIn(cure, result.stdout + result.stderr)
        new.ok("DELETE", "/v1/targets/default")
        self.assertEqual(self.restore(new, configuration_only=True)["exports", "home"], "done")
        self.assertEqual(new.ok("GET", "/v1/targets"), targets)
        self.assertIn("127.9.0.0/16", [rule["network"] for rule in new.ok("GET", "/v1/file-systems/home")["exports"]])

    @unittest.skipUnless(os.environ.get("CAIRN_TEST_FULL"), "starts three nodes")
    def test_a_copy_with_wider_exports_fails_the_restore(self):
        def restrict(site):
            for rule in site.ok("GET", "/v1/file-systems/home")["exports"]:
                answer(site.node, "fs", "allow", "home", rule["network"], "--read-only")

        self.old.ok("POST", "/v1/file-systems", {"name": "home"})
        restrict(self.old)
        new = self.replace(self.old)
        item, = (item for item in new.ok("GET", "/v1/backups?remote=backups")["backups"] if item["name"] == "home")
        answer(new.node, "backup", "restore", item["id"], "--remote", "backups", "--as", "home")
        answer(new.node, "fs", "allow", "home", "127.0.0.0/8")
        result = new.node.cli(*RESTORE, "--configuration-only")
        self.assertNotEqual(result.returncode, 0)
        self.assertIn("allow more than the saved", result.stdout + result.stderr)
        restrict(new)
        self.assertEqual(self.restore(new, configuration_only=True)["exports", "home"], "done")

    @unittest.skipUnless(os.environ.get("CAIRN_TEST_FULL"), "starts three nodes")
    def test_a_restore_that_mixes_instants_fails(self):
        for name in ("db", "wal"):
            self.old.ok("POST", "/v1/volumes", {"name": name, "bytes": 1 << 20})
        self.run_job(self.old, "/v1/backups", {"remote": "backups", "all": True, "group": True})
        self.run_job(self.old, "/v1/backups", {"remote": "backups", "volumes": ["db"]})
        self.assertIn("partial", self.old.node.cli("backup", "status").stdout)
        new = self.start()
        self.add_remote(new, "backups", key="a" * 64)
        self.assert_restore_fails(new, "not all volumes of group")
        new.ok("GET", "/v1/volumes/wal")

    def schedule_group(self, name, **selection):
        self.old.ok("POST", "/v1/schedules",
                    {"name": name, "interval_seconds": 300 * 86400, "remote": "backups", "group": True, **selection})
        eventually(lambda: self.old.ok("GET", f"/v1/schedules/{name}")["last_success_unix_ns"], "its first run")

    def start_beside_group(self):
        for name in ("db", "wal"):
            self.old.ok("POST", "/v1/volumes", {"name": name, "bytes": 1 << 20, "labels": {"app": "shop"}})
        self.schedule_group("shop", labels={"app": "shop"})
        new = self.start()
        self.add_remote(new, "backups", key="a" * 64)
        return new

    @unittest.skipUnless(os.environ.get("CAIRN_TEST_FULL"), "starts three nodes")
    def test_an_unreadable_foreign_chain_fails_no_group(self):
        other, far = self.start_beside_group(), self.far.node.s3()
        other.ok("POST", "/v1/file-systems", {"name": "home"})
        answer(other.node, "backup", "create", "--fs", "home", "--remote", "backups")
        chain, = (item["id"][:16] for item in other.ok("GET", "/v1/backups?remote=backups")["backups"]
                  if item["name"] == "home")
        keys = [key.text for key in far.ok("GET", "backups").xml.iter("Key") if chain in key.text]
        far.put("backups", min(key for key in keys if "manifest" in key or "/backups/" in key), b"x" * 300)
        answer(self.old.node, "schedule", "run", "shop")

    @unittest.skipUnless(os.environ.get("CAIRN_TEST_FULL"), "starts three nodes")
    def test_subgroups_that_mix_a_larger_group_are_reported(self):
        new = self.start_beside_group()
        self.assertNotIn(("group", "schedule shop"), self.restore(new, dry_run=True))
        for name in ("db", "wal"):
            self.schedule_group(name, volumes=[name])
        self.assertEqual([name for kind, name in self.restore(new) if kind == "group"], ["schedule shop"])

    @unittest.skipUnless(os.environ.get("CAIRN_TEST_FULL"), "starts three nodes")
    def test_cancelling_accepts_the_last_complete_group(self):
        new = self.start_beside_group()
        complete = {item["id"] for item in new.ok("GET", "/v1/backups?remote=backups")["backups"]}
        self.run_job(self.old, "/v1/backups", {"remote": "backups", "volumes": ["db"]})
        self.assert_restore_fails(new, "is newer, but its group is incomplete")
        job, = (job["id"] for job in new.ok("GET", "/v1/backup-jobs")["jobs"] if job["state"] == "failed")
        answer(new.node, "backup", "cancel", job)
        self.assertEqual(new.ok("GET", f"/v1/backup-jobs/{job}")["state"], "cancelled")
        for name in ("db", "wal"):
            self.assertIn(new.ok("GET", f"/v1/volumes/{name}")["labels"]["cairn/restored-from"], complete)

    @unittest.skipUnless(os.environ.get("CAIRN_TEST_FULL"), "starts three nodes")
    def test_the_labels_of_a_restore_do_not_count(self):
        self.old.ok("POST", "/v1/volumes", {"name": "db", "bytes": 1 << 20,
                                            "labels": {f"l{index}": "x" for index in range(32)}})
        new = self.replace(self.old)
        self.restore(new)
        self.assertEqual(new.node.cli("volume", "label", "db", "l0=y").returncode, 0)
        self.assertNotEqual(new.node.cli("volume", "label", "db", "l32=y").returncode, 0)

    @unittest.skipUnless(os.environ.get("CAIRN_TEST_FULL"), "waits for a pull")
    def test_a_continued_restore_keeps_repairs_in_finished_buckets(self):
        volume = {"name": "db", "bytes": 1 << 20}
        self.old.ok("POST", "/v1/volumes", volume)
        new = self.replace_after_replicating("cat", "cat")
        new.ok("POST", "/v1/volumes", volume)
        self.assert_restore_fails(new, "its name is taken")
        client = new.node.s3()
        bad = client.get("photos", "cat").headers["x-amz-version-id"]
        client.ok("DELETE", "photos", "cat", query=[("versionId", bad)])
        new.ok("DELETE", "/v1/volumes/db")
        answer(new.node, *RESTORE)
        self.assertEqual(client.get("photos", "cat").body, b"0")

    def replicate(self, *keys, body=None, unversioned=()):
        old = self.old
        old.ok("POST", "/v1/buckets", {"name": "photos"})
        for key in unversioned:
            old.node.s3().put("photos", key, body)
        self.add_remote(old, "replicas")
        old.ok("POST", "/v1/buckets/photos/replication", {"remote": "replicas"})
        for index, key in enumerate(keys):
            old.node.s3().put("photos", key, body or b"%d" % index)
        self.assertEqual(old.node.cli("replication", "status", "photos", "--wait").returncode, 0)

    def replace_after_replicating(self, *keys, body=None):
        self.replicate(*keys, body=body)
        return self.replace(self.old)

    def test_a_restore_notices_writes_and_deletions_that_were_undone_by_id(self):
        self.replicate("intact", "later", "undeleted", "undone", "undone", "was-null", body=b"same",
                       unversioned=("null", "was-null"))
        client = self.old.node.s3()
        client.delete("photos", "undeleted")
        answer(self.old.node, "replication", "status", "photos", "--wait")
        for key, path in (("undone", "Version"), ("was-null", "Version"), ("undeleted", "DeleteMarker")):
            listing = client.ok("GET", "photos", query=[("versions", ""), ("prefix", key)]).body.decode()
            newest = re.search(f"<{path}>.*?<VersionId>(.*?)<", listing, re.S)[1]
            client.ok("DELETE", "photos", key, query=[("versionId", newest)])
        time.sleep(11)  # Anything younger may have been in flight at the backup.
        new = self.replace(self.old)
        self.far.node.s3().put("replicas", "later", b"after the backup")
        self.assert_restore_fails(new, "3 of 6 sampled objects, such as 'undeleted', are behind")

    @unittest.skipUnless(os.environ.get("CAIRN_TEST_FULL"), "waits for a pull")
    def test_a_restore_notices_the_loss_of_a_version_with_its_predecessors_etag(self):
        new = self.replace_after_replicating("intact", "intact", "stale", "stale", body=b"same")
        newest = next(version for key, version in self.replicas() if key == "stale")
        self.far.node.s3().ok("DELETE", "replicas", "stale", query=[("versionId", newest)])
        self.assert_restore_fails(new, "1 of 2 sampled objects, such as 'stale'")

    @unittest.skipUnless(os.environ.get("CAIRN_TEST_FULL"), "waits for two pulls")
    def test_a_restore_notices_a_loss_that_no_audit_has_found(self):
        new = self.replace_after_replicating("gone", "hidden", "intact", "stale", "stale")
        far = self.far.node.s3()
        far.delete("replicas", "hidden")
        for lost in ("gone", "stale"):
            newest = next(version for key, version in self.replicas() if key == lost)
            far.ok("DELETE", "replicas", lost, query=[("versionId", newest)])
        result = new.node.cli(*RESTORE)
        self.assertEqual(new.node.s3().get("photos", "intact").body, b"2")
        self.assertNotEqual(result.returncode, 0)
        self.assertIn("2 of 4 sampled objects, such as 'gone'", result.stdout + result.stderr)
        for lost in ("gone", "stale"):
            far.put("replicas", lost, b"again")
        result = new.node.cli("--json", *RESTORE)
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertIn("delete markers hide 1 of 4", result.stdout)
        self.assertIn("2 of 4 sampled objects have a newer version", result.stdout)

    @unittest.skipUnless(os.environ.get("CAIRN_TEST_FULL"), "needs more objects than a sample has")
    def test_a_restore_counts_the_objects_outside_its_sample(self):
        new = self.replace_after_replicating(*(f"{index:04}" for index in range(1001)))
        far = self.far.node.s3()
        far.ok("DELETE", "replicas", "0500", query=[("versionId", dict(self.replicas())["0500"])])
        result = new.node.cli(*RESTORE, timeout=300)
        self.assertNotEqual(result.returncode, 0)
        self.assertIn("only 1000 versions, but at least 1001 objects", result.stdout + result.stderr)
        far.put("replicas", "0000", b"another version")
        result = new.node.cli("--json", *RESTORE, timeout=300)
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertIn("1000 objects now, 1001 at the backup, so some", result.stdout)
        self.assertIn("only 1000 objects were checked by name", result.stdout)

    @unittest.skipUnless(os.environ.get("CAIRN_TEST_FULL"), "waits for a scan")
    def test_cancelling_a_restore_stops_its_pulls(self):
        new = self.replace_after_replicating()
        far = self.far.node.s3()
        for key, version in self.replicas():
            far.ok("DELETE", "replicas", key, query=[("versionId", version)])
        far.ok("DELETE", "replicas")  # The pull waits for it.
        job = new.ok("POST", "/v1/remotes/backups/restore", {})["id"]
        status = "/v1/buckets/photos/replication"
        eventually(lambda: new.call("GET", status).status == 200 and new.ok("GET", status)["pull"], "the pull starts")
        self.assertEqual(new.node.cli("backup", "cancel", job).returncode, 0)
        eventually(lambda: new.ok("GET", f"/v1/backup-jobs/{job}")["state"] == "cancelled", "the job ends")
        self.assertFalse(new.ok("GET", status)["pull"])

    def assert_restore_fails(self, api, *texts):
        result = api.node.cli(*RESTORE)
        self.assertNotEqual(result.returncode, 0)
        for text in texts:
            self.assertIn(text, result.stdout + result.stderr)

    @unittest.skipUnless(os.environ.get("CAIRN_TEST_FULL"), "waits for two pulls")
    def test_a_second_restore_pulls_again_or_fails(self):
        new = self.replace_after_replicating("cat")
        self.restore(new)
        self.far.node.s3().put("replicas", "dog", b"later")
        self.restore(new)
        self.assertEqual(new.node.s3().get("photos", "dog").body, b"later")
        new.ok("POST", "/v1/buckets/photos/replication", {"remote": "replicas"})
        self.assert_restore_fails(new, "adds missing objects")

    @unittest.skipUnless(os.environ.get("CAIRN_TEST_FULL"), "waits for a pull")
    def test_a_restore_names_what_was_never_sent(self):
        old, source = self.old, self.start()
        for api in (old, source):
            api.ok("POST", "/v1/buckets", {"name": "photos"})
        self.add_remote(old, "replicas")
        old.node.s3().put("photos", "cat", b"purr")
        old.ok("POST", "/v1/buckets/photos/replication", {"remote": "replicas"})
        self.wait_for_replica()
        self.add_remote(source, "up", url=f"{old.node.url}/photos/in", access_key=old.node.access_key,
                        secret_key=old.node.secret_key)
        source.node.s3().put("photos", "replica", b"not passed on")
        self.assertEqual(source.node.cli("replication", "enable", "photos", "--remote", "up", "--wait").returncode, 0)
        self.far.ok("POST", "/v1/buckets/replicas/quota", {"bytes": 1024})
        old.node.s3().put("photos", "cat", bytes(50_000))
        # The third is the owner record that the source wrote under in/.
        self.assert_restore_fails(self.replace(old), "2 of 3 sampled", "1 versions were still pending", "only some")

    @unittest.skipUnless(os.environ.get("CAIRN_TEST_FULL"), "waits for a pull")
    def test_a_refused_move_keeps_the_rules(self):
        new, path = self.replace_after_replicating("cat"), "/v1/buckets/photos/replication"
        self.restore(new, before_unix_ns=time.time_ns())
        for name in ("fresh", "unversioned"):
            self.far.ok("POST", "/v1/buckets", {"name": name})
            self.add_remote(new, name)
        self.far.ok("POST", "/v1/buckets/fresh/versioning", {"versioning": "enabled"})
        new.ok("POST", path, {"remote": "fresh"})
        new.ok("DELETE", "/v1/remotes/replicas")
        self.add_remote(new, "alias", url=f"{self.far.node.url}/replicas")
        for route in (path, path + "/allow"):
            for name in ("alias", "unversioned", "replicas"):
                self.assertGreaterEqual(new.call("POST", route, {"remote": name}).status, 400)
                status = new.ok("GET", path)
                self.assertEqual((status["configured"], status["remote"]), (True, "fresh"))

    @unittest.skipUnless(os.environ.get("CAIRN_TEST_FULL"), "waits for a pull")
    def test_no_pull_follows_that_of_a_restore_to_a_date(self):
        new, path = self.replace_after_replicating("cat", body=bytes(8 << 20)), "/v1/buckets/photos/replication"
        self.restore(new, configuration_only=True)
        new.ok("POST", "/v1/remotes/replicas/update", {"rate_limit_bytes_per_second": 200_000})
        new.ok("POST", "/v1/remotes/backups/restore", {"before_unix_ns": time.time_ns()})
        eventually(lambda: new.ok("GET", path)["pull"], "the pull starts")
        self.assertIn("another remote or date",
                      new.node.cli("replication", "pull", "photos", "--remote", "replicas").stderr)

    def test_objects_are_pulled_again_after_their_key_was_replaced(self):
        old = self.old
        self.add_remote(old, "replicas")
        self.far.ok("POST", "/v1/kms/keys", {"name": "k"})
        old.ok("POST", "/v1/buckets", {"name": "photos"})
        for command in ("kms create k", "group create staff", "replication enable photos --remote replicas"):
            answer(old.node, *command.split())
        old.node.s3().put("photos", "a", b"secret", {"x-amz-server-side-encryption": "aws:kms",
                                                     "x-amz-server-side-encryption-aws-kms-key-id": "k"})
        answer(old.node, "replication", "status", "photos", "--wait")
        restriction = {"name": "k", "groups": ["staff"]}
        old.ok("POST", "/v1/kms/restrict", restriction)
        new = self.replace(old)
        answer(new.node, "kms", "create", "k")
        with self.assertRaisesRegex(AssertionError, "another key has this name"):
            self.restore(new)
        new.ok("DELETE", "/v1/kms/keys/k")
        answer(new.node, "kms", "create", "k")
        new.ok("POST", "/v1/kms/restrict", restriction)
        self.restore(new)
        eventually(lambda: new.node.s3().request("GET", "photos", "a").body == b"secret", "it is readable")

    @unittest.skipUnless(smb.can_serve(), "Samba needs root and /dev/fuse")
    def test_an_smb_acl_still_means_the_same_user(self):
        old = self.old
        uids = [smb.add_user(old.node, name)["uid"] for name in ("bob", "alice", "gone")]
        old.ok("DELETE", "/v1/users/gone")
        old.ok("POST", "/v1/file-systems", {"name": "home"})
        old.ok("POST", "/v1/shares", {"name": "home", "file_system": "home", "users": ["alice", "bob"],
                                      "profile": "smb-only"})
        eventually(lambda: smb.state(old.node) == "serving", "Samba serves")
        with smb.Client(old.node, "home") as alice:
            handle = alice.open("diary", smb.FULL_CONTROL)
            alice.write(handle, 0, b"private")
            alice.keep_to_owner(handle)
            alice.close(handle)

        new = self.replace(old)
        self.assertEqual(self.restore(new)["share", "home"], "done")
        self.assertTrue(new.ok("GET", "/v1/file-systems/home")["smb_only"])
        eventually(lambda: smb.state(new.node) == "serving", "Samba serves")
        with smb.Client(new.node, "home") as alice:
            self.assertEqual(alice.read(alice.open("diary"), 0, 7), b"private")
        with smb.Client(new.node, "home", "bob") as bob, self.assertRaisesRegex(smb.SmbError, "ACCESS_DENIED"):
            bob.open("diary", smb.READ)
        self.assertNotIn(smb.add_user(new.node, "carol")["uid"], uids)

    @unittest.skipUnless(smb.can_serve(), "Samba needs root and /dev/fuse")
    def test_a_share_gives_nobody_more_access(self):
        def top_mode(api, **change):
            with nfs.Client(api.node.endpoint("nfs"), 0, 0) as client:
                top = client.mount("/drop")
                if change:
                    client.setattr(top, **change)
                return client.getattr(top).mode

        def grants(api):
            share = api.ok("GET", "/v1/shares/drop")
            return share["users"], share["groups"]

        old = self.old
        smb.add_user(old.node, "bob")
        for command in ("group create staff", "group add-user staff bob", "fs create drop",
                        "share create drop --fs drop", "share allow drop --group staff",
                        "share allow drop bob --read-only", "fs allow drop 127.0.0.1/32 --no-root-squash"):
            answer(old.node, *command.split())
        mode, saved = top_mode(old, mode=0o1777), grants(old)
        new = self.replace(old)
        answer(new.node, "user", "create", "bob")
        self.restore(new)
        self.assertEqual(top_mode(new), mode)
        self.assertEqual(grants(new), ([], []))

        new.ok("DELETE", "/v1/users/bob")
        self.assertEqual(self.restore(new)["share", "drop"], "skipped")
        self.assertEqual(grants(new), ([], []))
        answer(new.node, "share", "allow", "drop", "--group", "staff")
        with self.assertRaisesRegex(AssertionError, "this share grants access"):
            self.restore(new)
        new.ok("DELETE", "/v1/shares/drop")
        self.assertEqual(self.restore(new)["share", "drop"], "done")
        self.assertEqual((grants(new), top_mode(new)), (saved, mode))

    @unittest.skipUnless(smb.can_serve(), "Samba needs root and /dev/fuse")
    def test_taken_names_and_uids_open_no_files(self):
        old = self.old
        uid = smb.add_user(old.node, "alice")["uid"]
        for command in ("fs create win", "share create data --fs win --user alice --profile smb-only"):
            answer(old.node, *command.split())
        new = self.replace(old)
        for command in ("fs create other", "share create data --fs other", "user create alice"):
            answer(new.node, *command.split())
        self.assertEqual(smb.add_user(new.node, "bob")["uid"], uid)
        for options in ({"dry_run": True}, {}):
            with self.assertRaisesRegex(AssertionError, "(?s)(?=.*has its uid)(?=.*SMB-only share is not restored)"):
                self.restore(new, **options)
        self.assertEqual(new.ok("GET", "/v1/file-systems/win")["exports"], [])

        new.ok("DELETE", "/v1/shares/data")
        new.ok("DELETE", "/v1/users/alice")
        smb.set_password(new.node, "bob", smb.PASSWORD, "--uid", "1234")
        self.assertEqual(self.restore(new)["share", "data"], "done")
        restored = new.ok("GET", "/v1/file-systems/win")
        self.assertTrue(restored["smb_only"] and restored["exports"])


if __name__ == "__main__":
    suite.main()
