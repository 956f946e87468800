#!/usr/bin/env python3
"""The command line takes what people type, prints their text as text, and leaves a trace of each change."""

import json
import os
import pathlib
import pwd
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import node as nodes  # noqa: E402
from cairntest import suite  # noqa: E402
from cairntest.volume_suite import VolumeTest  # noqa: E402


class CommandLine(VolumeTest):
    def test_sizes_are_rounded_up_to_whole_blocks(self):
        self.assertIn("rounded up from 500000000 to 500000256", self.cairn("volume", "create", "a", "500MB"))
        volume = self.json("volume", "create", "b", "1.5GB", "--block", "4k", "--timeout", "5")
        self.assertEqual((volume["bytes"], volume["requested_bytes"], volume["block_bytes"]),
                         (1_500_000_256, 1_500_000_000, 4096))
        self.assertIn("rounded up", self.cairn("volume", "resize", "b", "1.7 GB"))
        self.assertNotIn("rounded", self.cairn("volume", "create", "c", "1GiB", "--block", "4KB"))

    def test_what_a_change_does_not_name_stays(self):
        def limits(*options):
            found = self.json("volume", "limit", "v", *options)["limits"]
            return found["iops"], found["bytes_per_second"]
        self.cairn("volume", "create", "v", "1GiB")
        self.assertEqual(limits("--bandwidth", "200MB/s"), (0, 200_000_000))
        self.assertEqual(limits("--iops", "5k"), (5000, 200_000_000))
        self.assertEqual(limits("--bandwidth", "0"), (5000, 0))
        self.assertEqual(limits("--none"), (0, 0))
        self.assertIn("--bandwidth: '1Gbps'", self.cairn("volume", "limit", "v", "--bandwidth", "1Gbps", code=2))

        def keys(*options):
            host, = self.json("target", "admit", "default", "nqn.host", *options)["hosts"]
            return host["has_secret"], host["has_tls_key"]
        self.assertEqual(keys("--new-secret"), (True, False))
        self.assertEqual(keys("--new-tls-key"), (True, True))
        self.assertEqual(keys("--secret", ""), (False, True))

    def test_all_nouns_have_the_same_verbs(self):
        for create, show, listing, remove in (("create", "show", "list", "remove"), ("add", "info", "ls", "delete")):
            for noun, name, more in (("bucket", "photos", ()), ("target", "db", ()), ("volume", "ls", ("1GiB",)),
                                     ("snapshot", "ls@s", ())):
                self.cairn(noun, create, name, *more)
                self.assertIn(name, self.cairn(noun, show, name))
                self.assertIn(name, self.cairn(noun, listing))
            key = self.json("key", create, "--user", "admin")["access_key"]
            self.assertEqual(self.json("key", show, key)["access_key"], key)
            for noun, name in (("bucket", "photos"), ("target", "db"), ("snapshot", "ls@s"), ("volume", "ls"),
                               ("key", key)):
                self.cairn(noun, remove, name)
                self.cairn(noun, show, name, code=4)
        for noun, member in (("device", "path"), ("node", "name"), ("gateway", "number")):
            name = self.json(noun, "ls")[noun + "s"][0][member]
            self.assertEqual(self.json(noun, "show", name)[member], name)

    def test_a_wrong_word_is_named_with_the_nearest_right_one(self):
        for words, said in (("volumes list", "'cairn' has no command 'volumes'; did you mean 'volume'?"),
                            ("volume delte v", "'cairn volume' has no command 'delte'; did you mean 'remove'?"),
                            ("bucket frobnicate", "no command 'frobnicate'; its commands are list, create"),
                            ("target", "'cairn target' needs a command: list, create"),
                            ("volume limit v --bandwith 1M", "no option '--bandwith'; did you mean '--bandwidth'?")):
            self.assertIn(said, self.cairn(*words.split(), code=2))

    def test_text_of_users_stays_text(self):
        text = "red\x1b[31m\nforged line\x9b"
        key = self.json("key", "create", "--user", "admin", "--note", text)
        self.assertEqual(key["note"], text)
        for shown in (self.cairn("key", "list"), self.cairn("volume", "show", text, code=4),
                      self.cairn("volume", text, code=2)):
            self.assertIn(r"red\x1b[31m\x0aforged line\xc2\x9b", shown)
        self.assertNotRegex(self.node.log(), "\x1b|\x9b|\nforged")

    def test_every_change_is_logged_without_its_secrets(self):
        key = self.json("key", "create", "--user", "admin")
        self.cairn("key", "create", "--user", "admin", "--access-key", "mine", "--secret-key", "my-secret-key")
        self.cairn("volume", "create", "logged", "1GiB")
        self.cairn("target", "admit", "default", "iqn.host", "--secret", "open sesame!")
        self.cairn("target", "admit", "none", "iqn.host", "--secret", "open sesame!", code=4)
        self.cairn("volume", "remove", "logged")
        user = os.environ.get("SUDO_USER") or pwd.getpwuid(os.getuid()).pw_name
        log = self.node.log()
        self.assertRegex(log, rf"\dZ info .* admin: {user} at 127\.0\.0\.1:\d+: DELETE /v1/volumes/logged: done")
        self.assertIn(f'POST /v1/keys {{"access_key":"{key["access_key"]}","user":"admin"}}: done', log)
        self.assertIn("POST /v1/targets/none/admit: failed (404)", log)
        self.assertIn(f"created bucket {self.bucket}", log)
        for secret in (key["secret_key"], "my-secret-key", "sesame"):
            self.assertNotIn(secret, log)

    def test_a_finished_scrub_shows_its_result(self):
        self.s3.put(self.bucket, "k", bytes(range(256)) * 4096)
        self.assertRegex(self.cairn("check", "scrub"), r"^finished +[\d.]+ MiB verified\n(.*\n)*corrupt +0 pages")
        answer = self.json("check", "scrub")
        self.assertEqual((answer["checked_bytes"], answer["seconds_left"]), (answer["total_bytes"], 0))
        self.assertIn("last pass  finished", self.cairn("check", "scrub", "--status"))

    def test_paths_may_be_relative(self):
        def cairn(*arguments, **more):
            return suite.run([nodes.bin_folder() / "cairn", *arguments], cwd=self.node.folder, **more)
        cairn("--data", "data", "device", "add", "./second")
        shown = json.loads(cairn("--data", "data", "--json", "device", "show", "second").stdout)
        self.assertEqual(shown["path"], str(self.node.folder / "second"))
        typo = cairn("--data", "dat", "status", check=False)
        self.assertEqual((typo.returncode, typo.stdout), (3, "cairn: data directory dat does not exist\n"))


if __name__ == "__main__":
    suite.main()
