#!/usr/bin/env python3
"""What a single node of each earlier release has stored opens whole."""

import pathlib
import shutil
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import archives, smb, suite, tenants  # noqa: E402
from cairntest.archives import BUCKET, Archive  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402


class SingleNodes(unittest.TestCase):
    def test_each_opens_and_takes_the_step_and_needs_no_data_directory(self):
        self.assertGreater(len(archives.names("node")), 7)
        for name in archives.names("node"):
            with self.subTest(name), Archive(name) as archive:
                node, content = archive.node.start(), archive.content
                self.assertEqual(node.answer("status")["format"], 4)
                content.check(node)
                content.complete_uploads(node)
                eventually(lambda: archives.has_own_metadata(node), "the devices have their metadata")
                node.answer("check", "scrub")
                self.assertEqual(node.check_lost()["lost"], 0)
                node.answer("cluster", "upgrade")
                content.add_objects(node, "new")
                node.kill()
                for path in node.data.iterdir():
                    if path.name != "device0":
                        shutil.rmtree(path) if path.is_dir() else path.unlink()
                content.check(node.start())

    def test_an_uncounted_bucket_takes_versioning(self):
        with Archive("node-1f4f67b") as archive:
            client = archives.administrator(archive.node.start())
            self.assertEqual(tenants.User.create(archive.node, "new").request("GET", BUCKET).status, 403)
            enable = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
            eventually(lambda: client.try_configure(BUCKET, "versioning", enable).status == 200, "it is counted")
            keys = list(client.list_keys(BUCKET))
            for key in keys:
                client.put(BUCKET, key, b"newer")
                client.delete(BUCKET, key)
            client = archives.administrator(archive.node.restart())
            self.assertEqual(list(client.list_keys(BUCKET)), [])
            for key, version, _ in client.versions(BUCKET):
                if version != "null":
                    client.ok("DELETE", BUCKET, key, query=[("versionId", version)])
            self.assertEqual(list(client.list_keys(BUCKET)), keys)
            archive.content.check(archive.node)

    def test_smb_accounts_keep_their_uids(self):
        with Archive("node-acaacd5c") as archive:
            node = archive.node.start()
            (name, uid), = archive.content.record["uids"].items()
            self.assertEqual(smb.add_user(node, "bob")["uid"], uid + 1)
            self.assertEqual(node.restart().answer("user", "show", name)["smb"]["uid"], uid)

    def test_a_full_device_says_what_it_lacks_and_goes_on_when_there_is_room(self):
        with Archive("full-1f4f67b", {"engine.checkpoint_interval": "1s"}) as archive:
            node = archive.node.start()
            eventually(lambda: "more free space" in node.cli("status").stdout, "it is reported")
            archive.content.check(node)
            client = node.s3()
            for key in list(client.list_keys("filler")):
                client.delete("filler", key)
            eventually(lambda: archives.has_own_metadata(node), "the device has its metadata")
            archive.content.check(node.restart())


if __name__ == "__main__":
    suite.main()
