#!/usr/bin/env python3
"""The runbooks for deleted data, leaked keys, attacks and a lost site, as test_runbooks.py does for the others."""

import pathlib
import re
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import files, offsite, raw_srpc, suite, tenants  # noqa: E402
from cairntest.admin_api import AdminApi  # noqa: E402
from cairntest.cluster import Member  # noqa: E402
from cairntest.runbook import BLOCK, OBJECTS, RunbookTest  # noqa: E402


class DeletedData(RunbookTest):
    runbook = "deleted-data"

    def test_a_file_a_volume_and_an_object_return(self):
        self.node = self.enterContext(Member("512MiB"))
        self.add_remote()
        self.create_volume("vm1")
        self.node.answer("fs", "create", "home")
        root, _ = self.enterContext(files.mounted(self.node, "home"))
        (root / "plan.txt").write_bytes(BLOCK)
        self.schedule_backups()
        self.follow("A file, volume or object was deleted")
        self.assertTrue(self.node.answer("schedule", "show", "daily")["paused"])

        (root / "plan.txt").unlink()
        backup = self.newest_backup("--fs", "home")
        self.follow("A file, from a snapshot", MOUNT=root, SNAPSHOT=backup["snapshot"], FILE="plan.txt")
        self.follow("A file, from a backup", FILE_SYSTEM="home", BACKUP_ID=backup["id"])
        for path in ("plan.txt", "restored/plan.txt"):
            self.assertTrue((root / path).read_bytes() == BLOCK, path)

        self.write_volume("vm1", bytes(4096))
        backup = self.newest_backup("--volume", "vm1")
        self.follow("Data inside a volume", VOLUME="vm1", SNAPSHOT=backup["snapshot"], NEW_VOLUME="clone")
        self.node.answer("target", "attach", "default", "clone")
        self.assert_volume("clone")
        self.node.answer("volume", "remove", "vm1", "--snapshots")
        self.follow("A whole volume or file system", BACKUP_ID=backup["id"], TARGET="default")
        self.assert_volume("vm1")

        owner = tenants.User.create(self.node, "owner")
        owner.create_bucket("data")
        owner.set_versioning("data")
        owner.put("data", "report", BLOCK)
        owner.delete("data", "report")
        self.follow("An object", BUCKET="data", OBJECT="report", VERSION_ID=owner.versions("data")[1][1])
        self.assertTrue(owner.get("data", "report").body == BLOCK)
        self.follow("Finish")
        self.assertFalse(self.node.answer("schedule", "show", "daily")["paused"])
        self.assert_finished()


class LeakedKey(RunbookTest):
    runbook = "leaked-key"

    def test_each_kind_of_secret_is_refused_afterwards(self):
        self.node = self.enterContext(Member("256MiB"))
        user, first_key = tenants.User.create(self.node, "app"), self.node.s3()
        self.put_objects(user)
        printed = self.follow("An S3 access key", ACCESS_KEY=user.access_key, USER=user.name)
        self.assertEqual(user.request("GET", "data", "k0").status, 403)
        user = tenants.User(self.node.endpoint(), user.name, *re.findall(r"(?im)^\s*\w+ key:? +(\S+)$", printed))

        admin = AdminApi(self.node)
        viewer = AdminApi(self.node, admin.new_token("monitor", "viewer"))
        viewer.ok("GET", "/v1/status")
        self.follow("A named token", TOKEN_NAME="monitor")
        self.assertEqual(viewer.call("GET", "/v1/status").status, 401)

        self.create_volume("vm1")
        self.create_client_key("host", "vm1")
        self.connect_with("host")
        self.follow("The client key of a mount or hypervisor", CLIENT_KEY="host")
        self.assertRaises(raw_srpc.Goodbye, self.connect_with, "host")

        self.assert_objects(first_key)
        self.follow("The cluster's secrets")
        self.assertEqual(admin.call("GET", "/v1/status").status, 401)
        self.assertEqual(first_key.request("GET", "data", "k0").status, 403)
        self.assertIn("DELETE /v1/tokens/monitor", self.follow("See what the attacker did"))
        self.assert_objects(user)
        self.assert_finished()


class Ransomware(RunbookTest):
    runbook = "ransomware"

    def test_a_client_and_then_the_cluster_are_taken_over(self):
        self.node = self.enterContext(Member("512MiB"))
        far, user = self.add_remote(), tenants.User.create(self.node, "web")
        self.put_objects(user)
        user.set_versioning("data")
        self.create_volume("vm1")
        self.schedule_backups()
        snapshot = self.newest_backup("--volume", "vm1")["snapshot"]
        self.values["DATE"] = time.strftime("%FT%TZ", time.gmtime(time.time() + 1))
        time.sleep(2)

        self.write_volume("vm1", b"x" * 4096)
        user.put("data", "k0", b"encrypted")
        user.delete("data", "k1")
        self.node.answer("schedule", "run", "daily")
        self.follow("1. Stop the damage", USER=user.name)
        self.assertEqual(user.request("PUT", "data", "k2").status, 403)
        self.follow("2. If only clients were attacked", VOLUME="vm1", SNAPSHOT=snapshot)
        self.assert_volume("vm1")
        self.follow("2. If only clients were attacked", BUCKET="data", DIRECTORY="rescued")
        self.assertTrue({path.name: path.read_bytes() for path in (self.folder / "rescued").iterdir()} == OBJECTS)

        self.node.kill()
        for key in far.list_keys("backups"):
            far.delete("backups", key)
        self.node = self.enterContext(Member("512MiB"))
        self.follow("3. If the attacker controlled the cluster")
        self.assert_volume("vm1")
        self.assert_finished()


class LostSite(RunbookTest):
    runbook = "lost-site"

    def test_a_new_node_has_the_data_and_protects_it(self):
        self.node = self.enterContext(Member("512MiB"))
        far, user = self.add_remote(), tenants.User.create(self.node, "app")
        far.create_bucket("copies")
        far.set_versioning("copies")
        self.put_objects(user)
        user.set_versioning("data")
        offsite.register(self.node, "data-copy", far, "copies/data")
        self.node.answer("replication", "enable", "data", "--remote", "data-copy", "--wait")
        self.create_volume("vm1")
        self.schedule_backups()
        self.node.kill()

        self.node = self.enterContext(Member("512MiB"))
        self.follow("2. Restore")
        self.assert_volume("vm1")
        self.assert_objects(user.at(self.node))
        self.follow("4. Protect the new cluster", BUCKET="data", BUCKET_REMOTE="data-copy")
        self.follow("4. Protect the new cluster")
        self.assertEqual({source["state"] for source in self.node.answer("backup", "status")["sources"]}, {"ok"})
        self.assert_finished()


if __name__ == "__main__":
    suite.main()
