#!/usr/bin/env python3
"""Users, quotas, policies, keys and TLS as `cairn` manages them, and as boto3 then finds them."""

import http.server
import importlib.util
import json
import os
import pathlib
import pty
import queue
import subprocess
import sys
import tempfile
import threading
import unittest

# The first python3 on PATH need not be Debian's, for which scripts/setup.sh installs boto3.
if importlib.util.find_spec("boto3") is None and sys.executable != "/usr/bin/python3":
    os.execv("/usr/bin/python3", ["/usr/bin/python3", *sys.argv])

import boto3  # noqa: E402
from botocore.client import Config  # noqa: E402
from botocore.exceptions import ClientError  # noqa: E402

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import cluster, node as nodes, suite  # noqa: E402
from cairntest.admin_api import AdminApi  # noqa: E402

for variable in [name for name in os.environ if name.startswith("AWS_")]:
    del os.environ[variable]
os.environ.update(AWS_EC2_METADATA_DISABLED="true", AWS_CONFIG_FILE=os.devnull, AWS_SHARED_CREDENTIALS_FILE=os.devnull)
SESSION = boto3.session.Session()


def client(node, key):
    config = Config(s3={"addressing_style": "path"}, retries={"max_attempts": 0}, proxies={})
    return SESSION.client("s3", endpoint_url=node.url, region_name="us-east-1", config=config,
                          aws_access_key_id=key["access_key"], aws_secret_access_key=key["secret_key"])


def buckets_of(s3):
    return [bucket["Name"] for bucket in s3.list_buckets()["Buckets"]]


def policy(effect, action, bucket, **more):
    statement = {"Effect": effect, "Action": action, "Resource": [f"arn:aws:s3:::{bucket}", f"arn:aws:s3:::{bucket}/*"]}
    return json.dumps({"Version": "2012-10-17", "Statement": [{**statement, **more}]}, indent=2) + "\n"


class CommandTest(unittest.TestCase):
    node = None

    def cairn(self, *arguments, code=0, node=None, env=None, **more):
        """What the command prints. It finds the node by its data directory, unless `env` is given."""
        clean = {name: value for name, value in os.environ.items() if not name.startswith("CAIRN_")}
        own = {"CAIRN_DATA": str((node or self.node).data)} if env is None else env
        more = more or {"stdin": subprocess.DEVNULL}
        done = subprocess.run([nodes.bin_folder() / "cairn", *arguments], env={**clean, **own}, capture_output=True,
                              text=True, timeout=120, check=False, cwd=(node or self.node).folder, **more)
        self.assertEqual(done.returncode, code, f"cairn {arguments}: {done.stdout}{done.stderr}")
        return done.stdout + done.stderr

    def json(self, *arguments, **more):
        return json.loads(self.cairn("--json", *arguments, **more))

    def refused(self, code, call, **arguments):
        with self.assertRaises(ClientError) as caught:
            call(**arguments)
        self.assertEqual(caught.exception.response["Error"]["Code"], code)


class OneNode(CommandTest):
    @classmethod
    def setUpClass(cls):
        cls.node = cls.enterClassContext(nodes.Node("1GiB", cluster.SETTINGS))
        cls.admin = client(cls.node, cls.node.ready)

    def user_with_bucket(self, name):
        s3 = client(self.node, self.json("user", "create", name))
        s3.create_bucket(Bucket=name)
        return s3

    def test_a_user_sees_only_its_own_buckets(self):
        alice, bob = self.user_with_bucket("alice"), self.user_with_bucket("bob")
        self.cairn("bucket", "create", "given", "--user", "alice")
        self.cairn("bucket", "create", "kept")
        alice.put_object(Bucket="given", Key="k", Body=b"12345")
        self.assertEqual((buckets_of(alice), buckets_of(bob)), (["alice", "given"], ["bob"]))
        self.refused("AccessDenied", bob.get_object, Bucket="given", Key="k")
        self.refused("AccessDenied", bob.delete_bucket, Bucket="kept")
        self.assertEqual(self.admin.get_object(Bucket="given", Key="k")["Body"].read(), b"12345")
        self.assertRegex(self.cairn("user", "list"), r"alice +enabled +2 +1 +5 B")
        self.assertRegex(self.cairn("bucket", "show", "given"), r"owner +alice")

        alice.put_bucket_acl(Bucket="given", ACL="private")
        self.cairn("bucket", "owner", "given", "bob")
        self.assertEqual((buckets_of(alice), buckets_of(bob)), (["alice"], ["bob", "given"]))
        self.refused("AccessDenied", alice.list_objects_v2, Bucket="given")
        self.refused("AccessDenied", alice.get_object, Bucket="given", Key="k")
        self.assertEqual(bob.get_object(Bucket="given", Key="k")["Body"].read(), b"12345")
        self.assertEqual(self.json("user", "show", "bob")["usage"]["bytes"], 5)

    def test_keys_have_their_user_s_rights(self):
        self.user_with_bucket("carol")
        self.assertIn("administrator and can do everything", self.cairn("key", "create", "--user", "admin"))
        self.cairn("key", "create", "--user", "", code=1)
        self.assertIn("--user", self.cairn("key", "create", code=1))
        self.cairn("key", "create", "--user", "nobody", code=4)
        second = self.json("key", "create", "--user", "carol")
        self.assertEqual(buckets_of(client(self.node, second)), ["carol"])
        self.assertRegex(self.cairn("key", "list"), second["access_key"] + " +carol")
        restricted = client(self.node, self.json("key", "create", "--user", "carol", "--restricted"))
        self.refused("AccessDenied", restricted.list_objects_v2, Bucket="carol")

    def test_disable_and_remove(self):
        dave = self.user_with_bucket("dave")
        self.cairn("user", "disable", "dave")
        with self.assertRaises(ClientError) as caught:
            dave.list_buckets()
        self.assertEqual(caught.exception.response["ResponseMetadata"]["HTTPStatusCode"], 403)
        self.cairn("user", "update", "dave", "--display-name", "Dave <&>")
        self.assertTrue(self.json("user", "show", "dave")["disabled"])
        self.cairn("user", "enable", "dave")
        self.assertEqual(dave.list_buckets()["Owner"]["DisplayName"], "Dave <&>")

        self.assertIn("owns bucket 'dave'", self.cairn("user", "remove", "dave", code=5))
        dave.delete_bucket(Bucket="dave")
        self.cairn("user", "remove", "dave")
        self.cairn("user", "show", "dave", code=4)
        self.cairn("user", "create", "dave")
        self.refused("InvalidAccessKeyId", dave.list_buckets)

    def test_quotas_count_all_versions(self):
        erin = self.user_with_bucket("erin")
        self.cairn("bucket", "versioning", "erin", "enable")
        self.assertEqual(erin.get_bucket_versioning(Bucket="erin")["Status"], "Enabled")
        erin.put_object(Bucket="erin", Key="k", Body=bytes(1000))
        for noun in ("user", "bucket"):
            self.cairn(noun, "quota", "erin", "--size", "1.5k")
            self.assertIn("1.50 KiB, 2000 objects", self.cairn(noun, "quota", "erin", "--objects", "2k"))
            for wrong in ([], ["--size", ""], ["--size", "much"], ["--objects", "-1"], ["--none", "--size", "1"]):
                self.cairn(noun, "quota", "erin", *wrong, code=2)
            self.refused("QuotaExceeded", erin.put_object, Bucket="erin", Key="k", Body=bytes(1000))
            self.cairn(noun, "quota", "erin", "--none")
        erin.put_object(Bucket="erin", Key="k", Body=bytes(1000))
        self.assertEqual(self.json("bucket", "show", "erin")["usage"],
                         {"objects": 1, "bytes": 1000, "versions": 2, "version_bytes": 2000})

    def test_quotas_count_the_parts_of_incomplete_uploads(self):
        paula = self.user_with_bucket("paula")
        self.cairn("user", "quota", "paula", "--size", "1.5k")
        upload = {"Bucket": "paula", "Key": "k"}
        upload["UploadId"] = paula.create_multipart_upload(**upload)["UploadId"]
        paula.upload_part(**upload, PartNumber=1, Body=bytes(1024))
        self.refused("QuotaExceeded", paula.upload_part, **upload, PartNumber=2, Body=bytes(1024))
        self.refused("QuotaExceeded", paula.put_object, Bucket="paula", Key="other", Body=bytes(1024))
        for noun in ("user", "bucket"):
            self.assertEqual(self.json(noun, "show", "paula")["incomplete_uploads"], {"count": 1, "bytes": 1024})
            self.assertIn("1 incomplete, with 1", self.cairn(noun, "show", "paula"))
        paula.abort_multipart_upload(**upload)
        paula.put_object(Bucket="paula", Key="other", Body=bytes(1024))

    def test_a_user_s_policy(self):
        frank = self.user_with_bucket("frank")
        self.cairn("bucket", "create", "library")
        self.admin.put_object(Bucket="library", Key="k", Body=b"x")
        text = policy("Allow", "s3:GetObject", "library")
        self.cairn("user", "policy", "set", "frank", "-", input=text)
        self.assertEqual(frank.get_object(Bucket="library", Key="k")["Body"].read(), b"x")
        self.refused("AccessDenied", frank.put_object, Bucket="library", Key="k", Body=b"y")

        file = self.node.folder / "policy.json"
        for content, why in ((b"", "empty"), (b"\xff\xfe{", "UTF-8"), (b"{" * 30000, "longer than"),
                             (policy("Allow", "s3:GetObjetc", "library").encode(), "s3:GetObjetc")):
            file.write_bytes(content)
            self.assertIn(why, self.cairn("user", "policy", "set", "frank", file, code=1))
        self.assertIn("No such file", self.cairn("user", "policy", "set", "frank", "missing.json", code=1))
        self.assertEqual(self.cairn("user", "policy", "show", "frank"), text)
        self.assertIn("no user '.'", self.cairn("user", "policy", "remove", ".", code=4))
        self.cairn("user", "policy", "rm", "frank")
        self.cairn("user", "policy", "show", "frank", code=4)
        self.refused("AccessDenied", frank.get_object, Bucket="library", Key="k")

    def test_the_way_out_of_a_policy_that_locks_everybody_out(self):
        grace = self.user_with_bucket("grace")
        text = policy("Deny", "s3:*", "grace", Principal="*")
        grace.put_bucket_policy(Bucket="grace", Policy=text)
        for s3 in (grace, self.admin):
            self.refused("AccessDenied", s3.list_objects_v2, Bucket="grace")
        self.assertEqual(self.json("bucket", "policy", "show", "grace")["policy"], text)
        self.cairn("bucket", "policy", "remove", "grace")
        self.assertEqual(grace.list_objects_v2(Bucket="grace")["KeyCount"], 0)

    def test_a_policy_is_replaced_only_if_it_is_the_expected_one(self):
        self.user_with_bucket("edith")
        api = AdminApi(self.node)
        api.ok("POST", "/v1/policies", {"name": "edith", "policy": policy("Allow", "s3:*", "edith")})
        for path, stored, more in (("/v1/users/edith/policy", "", {}),
                                   ("/v1/buckets/edith/policy", "", {"Principal": {"AWS": "edith"}}),
                                   ("/v1/policies/edith/update", policy("Allow", "s3:*", "edith"), {})):
            first, second = (policy("Allow", action, "edith", **more) for action in ("s3:GetObject", "s3:PutObject"))
            api.ok("POST", path, {"policy": first, "replaces": stored})
            self.assertEqual(api.call("POST", path, {"policy": second, "replaces": stored}).status, 409)
            self.assertEqual(api.ok("GET", path.removesuffix("/update"))["policy"], first)

    def test_removing_an_encryption_key_needs_consent(self):
        self.admin.create_bucket(Bucket="sealed")
        self.cairn("kms", "create", "payroll")
        self.cairn("kms", "create", "payroll", code=5)
        self.admin.put_object(Bucket="sealed", Key="k", Body=b"x", ServerSideEncryption="aws:kms",
                              SSEKMSKeyId="payroll")
        self.assertIn("--yes", self.cairn("kms", "remove", "payroll", code=2))
        ours, theirs = pty.openpty()
        with open(ours, "wb", buffering=0) as keyboard, open(theirs, "rb") as terminal:
            keyboard.write(b"n\n")
            asked = subprocess.run([nodes.bin_folder() / "cairn", "--data", self.node.data, "kms", "remove", "payroll"],
                                   stdin=terminal, stderr=terminal, timeout=60, check=False)
        self.assertEqual(asked.returncode, 1)
        self.assertEqual(self.json("kms", "show", "payroll")["name"], "payroll")
        self.assertEqual(self.admin.get_object(Bucket="sealed", Key="k")["Body"].read(), b"x")
        self.admin.put_bucket_encryption(Bucket="sealed", ServerSideEncryptionConfiguration={"Rules": [
            {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "payroll"}}]})
        self.assertIn("bucket 'sealed'", self.cairn("kms", "remove", "payroll", "--yes", code=5))
        self.admin.delete_bucket_encryption(Bucket="sealed")
        self.cairn("kms", "remove", "payroll", "--yes")
        self.refused("KMS.NotFoundException", self.admin.get_object, Bucket="sealed", Key="k")

    def test_a_webhook_gets_its_token_and_the_log_no_secret(self):
        received = queue.Queue()

        class Receiver(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                self.rfile.read(int(self.headers["Content-Length"]))
                received.put((self.path, self.headers["Authorization"]))
                self.send_response(204)
                self.end_headers()

            def log_message(self, *_):
                pass

        server = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), Receiver))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        url = f"http://127.0.0.1:{server.server_port}/secret-path"
        arn = self.json("webhook", "create", "hook", url, "--token-file", "-", input="secret-token\n")["arn"]
        key = self.json("user", "create", "heidi", "--secret-key", "secret-of-heidi")
        heidi = client(self.node, key)
        heidi.create_bucket(Bucket="heidi")
        rules = {"QueueConfigurations": [{"QueueArn": arn, "Events": ["s3:ObjectCreated:*"]}]}
        heidi.put_bucket_notification_configuration(Bucket="heidi", NotificationConfiguration=rules)
        heidi.put_object(Bucket="heidi", Key="k", Body=b"x")
        self.assertEqual(received.get(timeout=60), ("/secret-path", "Bearer secret-token"))
        self.assertIn(arn, self.cairn("webhook", "show", "hook"))
        self.cairn("webhook", "remove", "hook")
        cluster.eventually(lambda: "DELETE /v1/webhooks/hook: done" in self.node.log(), "the removal is logged")
        self.assertRegex(self.node.log(), f"POST /v1/users .*{key['access_key']}.*heidi")
        self.assertNotRegex(self.node.log(), "secret-(path|token|of-heidi)")


def make_certificate(stem, name):
    """Self-signed. Returns the paths of the certificate and the key."""
    certificate, key = stem.with_suffix(".crt"), stem.with_suffix(".key")
    suite.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
               "-subj", f"/CN={name}", "-addext", f"subjectAltName=DNS:{name}", "-out", certificate, "-keyout", key])
    return certificate, key


class Tls(CommandTest):
    """The certificate has the name localhost, and the node announces 127.0.0.1."""

    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.certificate, cls.key = make_certificate(cls.folder / "node", "localhost")
        settings = {**cluster.SETTINGS, "tls.certificate": cls.certificate, "tls.key": cls.key}
        cls.node = cls.enterClassContext(nodes.Node("1GiB", settings))
        cls.address = cls.node.endpoint("admin")
        cls.name = cls.address.replace("127.0.0.1", "localhost")

    def remote(self, endpoint, *arguments, code=0, **env):
        env["CAIRN_TOKEN"] = self.node.ready["admin_token"]
        return self.cairn("--endpoint", endpoint, *arguments, "user", "list", code=code, env=env)

    def test_the_data_directory_is_enough(self):
        for endpoint in ([], ["--endpoint", self.address], ["--endpoint", self.name]):
            self.assertIn("admin", self.cairn(*endpoint, "user", "list"))

    def test_others_verify_the_issuer_and_the_name(self):
        self.remote(f"https://{self.name}", "--ca-file", self.certificate)
        self.remote(self.name, CAIRN_CA_FILE=str(self.certificate))
        other, _ = make_certificate(self.folder / "other", "localhost")
        for endpoint, arguments in ((self.name, []), (self.name, ["--ca-file", other]),
                                    (self.address, ["--ca-file", self.certificate])):
            self.assertIn("can't verify the certificate", self.remote(f"https://{endpoint}", *arguments, code=1))
        self.assertIn("must name a PEM file", self.remote(self.name, "--ca-file", self.folder / "missing", code=2))

    def test_the_wrong_scheme_is_explained(self):
        self.assertIn(f"use the endpoint https://{self.address}", self.remote(self.address, code=2))
        with nodes.Node("1GiB", cluster.SETTINGS) as plain:
            self.assertIn("use http://", self.remote(f"https://{plain.endpoint('admin')}", code=1))

    def test_only_the_node_s_certificate_is_trusted_also_after_a_renewal(self):
        renewed, renewed_key = make_certificate(self.folder / "renewed", "localhost")
        # Without its key the node can't load it, and goes on with the previous one.
        renewed.replace(self.certificate)
        for endpoint, why in ((self.address, "has another certificate"), (self.name, "can't verify")):
            self.assertIn(why, self.cairn("--endpoint", endpoint, "user", "create", "never", code=1))
        renewed_key.replace(self.key)
        self.assertNotIn("never", self.cairn("user", "list"))


@unittest.skipUnless(cluster.FULL, "part of make test-full")
class ThreeNodes(CommandTest):
    def test_changes_are_in_force_on_all_gateways_when_the_command_returns(self):
        members = self.enterContext(cluster.Cluster(3)).nodes
        self.node = members[0]
        key = self.json("user", "create", "alice")
        gateways = [client(member, key) for member in members]
        gateways[1].create_bucket(Bucket="shared")

        def statuses():
            out = []
            for s3 in gateways:
                try:
                    response = s3.put_object(Bucket="shared", Key=os.urandom(8).hex(), Body=b"x")
                except ClientError as error:
                    response = error.response
                out.append(response["ResponseMetadata"]["HTTPStatusCode"])
            return out

        # Keeps the gateways' caches filled: a command takes longer than they last.
        stop = threading.Event()

        def keep_warm():
            while not stop.wait(0.02):
                statuses()

        warmer = threading.Thread(target=keep_warm)
        warmer.start()
        self.addCleanup(warmer.join)
        self.addCleanup(stop.set)

        (self.node.folder / "user.json").write_text(policy("Deny", "s3:PutObject", "shared"))
        (self.node.folder / "bucket.json").write_text(policy("Deny", "s3:PutObject", "shared", Principal="*"))
        self.assertEqual(statuses(), [200] * 3)
        for index, (forbid, allow) in enumerate((
                ("user disable alice", "user enable alice"),
                ("user policy set alice user.json", "user policy remove alice"),
                ("bucket policy set shared bucket.json", "bucket policy remove shared"),
                ("user quota alice --objects 1", "user quota alice --none"),
                ("bucket quota shared --size 1", "bucket quota shared --none"),
                ("bucket owner shared admin", "bucket owner shared alice"))):
            self.cairn(*forbid.split(), env={"CAIRN_DATA": str(members[index % 3].data)})
            self.assertEqual(statuses(), [403] * 3, forbid)
            self.cairn(*allow.split(), node=members[(index + 1) % 3])
            self.assertEqual(statuses(), [200] * 3, allow)

        self.cairn("bucket", "owner", "shared", "admin")
        self.cairn("bucket", "policy", "set", "shared", "-",
                   input=policy("Allow", "s3:PutObject", "shared", Principal={"AWS": "arn:aws:iam:::user/alice"}))
        self.assertEqual(statuses(), [200] * 3)
        self.cairn("user", "remove", "alice", node=members[2])
        self.assertEqual(statuses(), [403] * 3)

    def test_a_cluster_forms_and_forwards_with_tls(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        certificate, key = make_certificate(folder / "node", "storage.example.org")
        settings = {"tls.certificate": certificate, "tls.key": key}
        self.node = self.enterContext(cluster.Member(settings=settings))
        token = self.json("cluster", "init")["join_token"]
        others = [self.enterContext(cluster.Member(settings=settings, token=token)) for _ in range(2)]
        self.cairn("health", "--wait", "100s")
        for index, member in enumerate([self.node, *others]):
            self.cairn("volume", "create", f"volume{index}", "1GiB", node=member)
        self.assertEqual(len(self.json("volume", "list", node=others[1])["volumes"]), 3)


if __name__ == "__main__":
    suite.main()
