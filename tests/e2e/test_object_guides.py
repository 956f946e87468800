#!/usr/bin/env python3
"""Every code block of the guides to objects runs as it is written, and does what its page says.

Only placeholders and addresses are filled in. A block that its page's test does not take fails that test.
"""

import json
import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import coded, guide, node as nodes, payload, suite, tenants  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402
from cairntest.webhook import Receiver  # noqa: E402


def client_of(node, made):
    return tenants.User(node.endpoint(), made["user"], made["access_key"], made["secret_key"])


def members_of(sample, path=()):
    """The paths of all members of a JSON document."""
    if isinstance(sample, list):
        return members_of(sample[0], path)
    if not isinstance(sample, dict):
        return {path}
    return {found for name, value in sample.items() for found in members_of(value, (*path, name))}


class Guides(unittest.TestCase):
    """Each test has a node of its own, because the pages use the same names."""

    def open(self, name, user="alice", node=None):
        self.page = guide.Page(name)
        self.node = self.enterContext(node or nodes.Node(device_size="512MiB", settings={"reactors": 1}))
        self.tmp = self.node.folder / "home"
        self.tmp.mkdir()
        self.admin = tenants.User(self.node.endpoint(), "admin", self.node.access_key, self.node.secret_key)
        self.user = self.new_user(user) if user else self.admin
        self.values = {"127.0.0.1:9000": self.node.endpoint()}

    def assert_all_taken(self):
        self.assertEqual(self.page.left, {}, "these recipes did not run")

    def new_user(self, name):
        return client_of(self.node, tenants.answer(self.node, "user", "create", name))

    def environment(self):
        return suite.NodeTest.client_env(
            self, HOME=str(self.tmp), XDG_CONFIG_HOME=str(self.tmp / ".config"),
            PATH=f"{nodes.bin_folder()}:/usr/bin:/bin",
            CAIRN_ENDPOINT=f"http://{self.node.endpoint('admin')}", CAIRN_TOKEN=self.node.ready["admin_token"],
            AWS_ACCESS_KEY_ID=self.user.access_key, AWS_SECRET_ACCESS_KEY=self.user.secret_key, AWS_PAGER="")

    def shell(self, recipe, **values):
        script = (f"shopt -s expand_aliases\nalias aws='aws --endpoint-url {self.node.url}'\n"
                  + guide.fill(recipe, {**self.values, **values}))
        return suite.run(["bash", "-euo", "pipefail", "-c", script], env=self.environment(), cwd=self.tmp).stdout

    def follow(self, heading, **values):
        return self.shell(self.page.take(heading), **values)

    def with_keys(self, recipe):
        """Both keys of the user, where a recipe has two ellipses."""
        return recipe.replace("...", self.user.access_key, 1).replace("...", self.user.secret_key, 1)

    def write(self, name, content):
        path = self.tmp / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content if isinstance(content, bytes) else guide.fill(content, self.values).encode())

    def shown(self, bucket):
        return tenants.answer(self.node, "bucket", "show", bucket)

    def test_s3(self):
        self.open("s3", user=None)
        self.assertIn("alice", self.follow("Get an access key"))
        self.assertIn("alice", self.follow("Manage buckets"))
        self.write("Pictures/cat.jpg", b"cat")
        self.shell(self.with_keys(self.page.take("Set up a client")), **{"/tmp/back": "back"})
        self.assertEqual((self.tmp / "back/cat.jpg").read_bytes(), b"cat")
        boto3 = guide.fill(self.page.take("Set up a client"), self.values)
        self.write(".s3cfg", self.with_keys(self.page.take("Set up a client")))
        self.write(".config/rclone/rclone.conf", self.with_keys(self.page.take("Set up a client")))
        for command in ("s3cmd ls s3://photos/holiday/", "rclone ls cairn:photos"):
            self.assertIn("cat.jpg", self.shell(command))

        self.follow("Upload from a browser")
        signing = boto3 + self.page.take("Upload from a browser") + "import json; print(json.dumps([url, form]))"
        url, form = json.loads(suite.run(["/usr/bin/python3", "-c", signing], env=self.environment()).stdout)
        put = self.admin.unsigned("PUT", url.removeprefix(self.node.url), {"origin": "https://app.example.org"}, b"a")
        self.assertEqual((put.status, put.headers["access-control-expose-headers"]), (200, "ETag"))
        self.assertEqual(self.admin.post_form("photos", tenants.form_body(form["fields"], b"b")).status, 204)
        self.assertEqual(list(self.admin.list_keys("photos", prefix="new/")), ["new/a.jpg", "new/upload.bin"])

        tenants.answer(self.node, "pool", "create", "fast")
        self.shell("aws s3 rb --force s3://photos")
        self.sign_in_to_swift()
        for start in ("cairn bucket create photos --pool", "aws s3api create-bucket", "swift post photos"):
            self.shell(self.page.inline(start))
            self.assertEqual(self.shown("photos")["pool"], "fast", start)
            self.admin.ok("DELETE", "photos")
        self.assert_all_taken()

    def sign_in_to_swift(self):
        self.values["swift post"] = (f"swift --auth {self.node.url}/auth/v1.0 --user {self.user.name}:"
                                     f"{self.user.access_key} --key={self.user.secret_key} post")

    def test_versioning(self):
        self.open("versioning")
        self.user.create_bucket("photos")
        self.user.put("photos", "a.jpg", b"old")
        self.follow("Versioning", VERSION="null")
        self.assertEqual(((self.tmp / "old.jpg").read_bytes(), self.shown("photos")["versioning"]), (b"old", "enabled"))
        self.write("db.dump", payload.make("dump", 9 << 20))
        self.follow("Object lock")
        headers = self.user.head("backups", "db.dump").headers
        self.assertEqual((headers["x-amz-object-lock-mode"], headers["x-amz-object-lock-legal-hold"]),
                         ("GOVERNANCE", "ON"))
        self.follow("Lifecycle rules")
        self.assertIn('rule-id="logs"', self.user.put("photos", "logs/today").headers["x-amz-expiration"])
        self.assert_all_taken()

    def test_encryption(self):
        self.open("encryption")
        self.user.create_bucket("photos")
        self.write("report.pdf", b"report")
        self.follow("Encrypt a bucket by default")
        self.assertEqual(self.user.put("photos", "k").headers["x-amz-server-side-encryption"], "AES256")
        self.follow("Named keys")
        self.assertEqual(self.user.head("photos", "report.pdf").headers["x-amz-server-side-encryption-aws-kms-key-id"],
                         "payroll")
        self.user.put("photos", "cat.jpg", b"cat")
        self.follow("Re-encrypt objects")
        copies = [self.user.head("photos", key).headers for key in ("cat.jpg", "report.pdf")]
        self.assertEqual([copy["x-amz-server-side-encryption"] for copy in copies], ["AES256", "aws:kms"])
        restrict, release = self.page.take("Restrict a key").splitlines()
        self.shell(f"cairn group create accounting; cairn group create auditors; {restrict}")
        self.assertEqual(self.user.request("GET", "photos", "report.pdf").status, 403)
        self.shell(release)
        self.assertEqual(self.user.get("photos", "report.pdf").body, b"report")
        self.follow("Customer keys")
        self.assertEqual((self.tmp / "back.pdf").read_bytes(), b"report")
        self.assertEqual(self.user.head("photos", "report.pdf").status, 400)
        self.assert_all_taken()

    def test_notifications(self):
        self.open("notifications")
        receiver = self.enterContext(Receiver(200))
        self.user.create_bucket("photos")
        self.follow("Set up a webhook", **{"127.0.0.1:8080": f"127.0.0.1:{receiver.server_port}"})
        rule = self.page.take("Set up a webhook")
        samples = {"arn:cairn:": "Receive events", "arn:minio:": "Receivers written for MinIO"}
        for count, (arn, heading) in enumerate(samples.items()):
            self.shell(rule, **{"arn:cairn:": arn})
            self.user.put("photos", "new/my cat.jpg", b"cat",
                          {"content-type": "image/jpeg", "x-amz-meta-owner": "alice"})
            eventually(lambda: len(receiver.messages) > count, "the event has arrived", 60)
            sample, message = json.loads(self.page.take(heading)), receiver.messages[count]
            self.assertLessEqual(members_of(sample), members_of(message))
            self.assertEqual(*[(each["Records"][0]["eventName"], each["Records"][0]["s3"]["object"]["key"])
                               for each in (sample, message)])
        self.assert_all_taken()

    def test_users(self):
        self.open("users", user=None)
        spare = tenants.answer(self.node, "key", "create", "--user", "admin")["access_key"]
        self.assertIn("host a", self.follow("Manage users and keys", KEY=spare))
        self.user, bob = self.new_user("alice"), self.new_user("bob")
        anonymous = tenants.User(self.node.endpoint())
        for bucket in ("photos", "backups"):
            self.user.create_bucket(bucket)
        self.user.put("photos", "holiday/a", b"a")
        self.user.put("photos", "public", b"p", {"x-amz-acl": "public-read"})
        self.follow("Share a bucket")
        self.assertEqual(bob.get("photos", "holiday/a").body, b"a")
        self.follow("Share a bucket")
        self.assertEqual((bob.request("PUT", "backups", "k").status, bob.request("PUT", "bobs").status), (200, 403))
        self.assertEqual(anonymous.request("GET", "photos", "public").status, 200)
        self.follow("Public access")
        self.assertEqual(anonymous.request("GET", "photos", "public").status, 403)
        self.follow("ACLs and object ownership")
        self.assertEqual(self.user.request("PUT", "photos", "k", headers={"x-amz-grant-read": "id=bob"}).code,
                         "AccessControlListNotSupported")
        granted = json.loads(self.follow("Temporary credentials"))["Credentials"]
        session = tenants.User(self.node.endpoint(), "alice", granted["AccessKeyId"], granted["SecretAccessKey"],
                               granted["SessionToken"])
        self.assertEqual([session.request("PUT", "photos", key).status for key in ("new/k", "k")], [200, 403])
        self.follow("Quotas and usage")
        self.assertEqual(self.shown("photos")["quota"], {"bytes": 100 << 30, "objects": 1000000})
        for file, action in (("read-only.json", "s3:GetObject"), ("uploads.json", "s3:PutObject")):
            statement = {"Effect": "Allow", "Action": action, "Resource": "arn:aws:s3:::*"}
            self.write(file, json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
        self.follow("Limit a user or a key")
        self.assertEqual(self.user.request("PUT", "made-after-the-limit-was-lifted").status, 200)
        self.assert_all_taken()

    def test_swift(self):
        self.open("swift", user="ann")
        bob, carl = self.new_user("bob"), self.new_user("carl")
        self.values.update(ACCESS_KEY=self.user.access_key, SECRET_KEY=self.user.secret_key)
        self.write("holiday/cat.jpg", b"cat")
        self.write("disk.img", b"disk")
        first = self.page.take("Set up a client")
        self.assertIn("holiday/cat.jpg", self.shell(first))
        self.write(".config/rclone/rclone.conf", self.page.take("Set up a client"))
        self.assertEqual(self.shell("rclone -q cat cairn:backups/disk.img"), "disk")
        link = self.shell(first.splitlines()[0] + "\n" + self.page.take("Share a container")).strip()
        self.assertEqual(bob.unsigned("GET", link).body, b"disk")
        self.assertEqual(bob.unsigned("GET", "/v1/AUTH_ann/photos/holiday/cat.jpg").body, b"cat")
        self.assertEqual(bob.request("PUT", "photos", "k").status, 200)
        as_carl = carl.swift()
        as_carl.account = "/v1/AUTH_ann"
        self.assertEqual(as_carl("GET", "/backups/disk.img").body, b"disk")
        self.page.take("Use Keystone")  # test_swift_keystone.py runs it.
        self.assert_all_taken()

    def test_migration(self):
        self.open("migration", user=None, node=coded.Disks(6, 256))
        self.follow("Migrate from MinIO or Ceph")
        source = self.enterContext(nodes.Node(device_size="256MiB", settings={"reactors": 1}))
        old = client_of(source, tenants.answer(source, "user", "create", "alice"))
        self.values.update({"https://old.example.org": source.url, "OLD_ACCESS_KEY": old.access_key,
                            "OLD_SECRET_KEY": old.secret_key})
        objects = {"small": b"x", "empty": b"", "in-parts": payload.make("parts", (5 << 20) + 1), "one-part": b"part"}
        for bucket in ("photos", "backups"):
            old.create_bucket(bucket)
            for key, body in objects.items():
                headers = {"content-type": "image/jpeg", "x-amz-meta-owner": "alice"}
                if "part" in key:
                    old.multipart(bucket, key, [part for part in (body[:5 << 20], body[5 << 20:]) if part], headers)
                else:
                    old.put(bucket, key, body, headers)
        self.follow("1. Create the users")
        self.user = old.at(self.node)

        # First as MinIO has it, without CORS rules, and without a policy.
        configure = self.page.take("2. Create and configure the buckets")
        self.shell(configure)
        self.user.ok("DELETE", "photos")
        old.configure("photos", "policy", tenants.policy(tenants.statement("Allow", "s3:GetObject", "photos/*", "*")))
        old.configure("photos", "cors", "<CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin>"
                                        "<AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>")
        self.shell(configure)
        self.user.ok("PUT", "backups", headers={"x-amz-bucket-object-lock-enabled": "true"})
        self.user.configure("backups", "object-lock", (
            "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
            "<Mode>GOVERNANCE</Mode><Days>30</Days></DefaultRetention></Rule></ObjectLockConfiguration>"))

        remotes = self.page.take("3. Copy the objects")
        self.write(".config/rclone/rclone.conf", remotes)
        for bucket, lock in (("photos", None), ("backups", "GOVERNANCE")):
            copy = self.page.take("3. Copy the objects")
            self.shell(copy + copy)
            self.assertEqual(len(self.user.versions(bucket)), len(objects), "a second run copies nothing")
            for key, body in objects.items():
                got = self.user.get(bucket, key)
                self.assertEqual((got.body == body, got.headers["content-type"], got.headers["x-amz-meta-owner"],
                                  got.headers.get("x-amz-object-lock-mode")), (True, "image/jpeg", "alice", lock), key)
        public = self.user.unsigned("GET", "/photos/small", {"origin": "https://app.example.org"})
        self.assertEqual((public.body, public.headers["access-control-allow-origin"]), (b"x", "*"))
        self.assertEqual(self.shown("photos")["pool"], "objects")
        self.assertIn("0 differences found", self.shell(self.page.inline("rclone check")))
        self.assertIn(f"Total Objects: {len(objects)}", self.shell(self.page.inline("aws s3 ls")))

        self.write(".config/rclone/rclone.conf", remotes + f"[swift]\ntype = swift\nauth = {source.url}/auth/v1.0\n"
                                                           "user = alice:OLD_ACCESS_KEY\nkey = OLD_SECRET_KEY\n")
        self.shell(f"rclone sync swift:photos cairn:container {self.page.inline('--no-gzip')}")
        self.assertTrue(all(self.user.get("container", key).body == body for key, body in objects.items()))
        self.assert_all_taken()


if __name__ == "__main__":
    suite.main()
