#!/usr/bin/env python3
"""`cairn migrate minio` with the exports of a real MinIO. Both then get the same requests, and must allow the same."""

import datetime
import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import minio, node as nodes, suite  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402
from cairntest.tenants import User, answer, content_md5, policy, statement  # noqa: E402
from cairntest.webhook import Receiver  # noqa: E402

SECRET = "a secret with spaces"
ALL = statement("Allow", "s3:*", "*")
# None has NotAction: conda-forge's MinIO accepts such a policy, and then fails to export anything.
POLICIES = {
    "star": [statement("Allow", "s3:*", "data/*")],
    "bare": [statement("Allow", "s3:*", "data")],
    "suffix": [statement("Allow", "s3:*", "*-logs/*")],
    "no-read": [ALL, statement("Deny", ["s3:GetObject", "s3:DeleteObject"], "data/*")],
    "no-purge": [ALL, statement("Deny", "s3:DeleteObjectVersion", "data/*")],
    "no-tags": [ALL, statement("Deny", "s3:*Tagging", "data/*")],
    "no-data": [ALL, statement("Deny", "s3:*", "data/*")],
    "no-secret": [statement("Deny", "s3:*", "data/secret/*")],
    "versions": [statement("Allow", ["s3:GetObjectVersion", "s3:DeleteObjectVersion", "s3:ListBucketVersions"], "*")],
    "lister": [statement("Allow", ["s3:ListBucket", "s3:DeleteObject"], ["data", "data/*"])],
    "home": [statement("Allow", "s3:ListBucket", "data", Condition={"StringLike": {"s3:prefix": "${aws:username}/*"}}),
             statement("Allow", ["s3:GetObject", "s3:PutObject"], "data/${aws:username}/*")],
    "in-prefix": [statement("Allow", "s3:*", "*", Condition={"StringLike": {"s3:prefix": ["", "in-prefix/*"]}})],
    "off-prefix": [ALL, statement("Deny", "s3:*", "*", Condition={"StringNotLike": {"s3:prefix": "off-prefix/*"}})],
    "not-prefix": [ALL, statement("Deny", "s3:*", "*", Condition={"StringLike": {"s3:prefix": "not-prefix/*"}})],
    "only-tls": [ALL, statement("Deny", "s3:PutObject", "*", Condition={"Bool": {"aws:SecureTransport": "false"}})],
}
TAG_POLICIES = {f"{effect}-{key}".lower(): [
    *more, statement(effect, "s3:*", "*", Condition={"StringEquals": {f"s3:{key}ObjectTag/a": "b"}})]
    for effect, more in (("Allow", []), ("Deny", [ALL])) for key in ("Existing", "Request")}
BUILT_IN = ["readonly", "readwrite", "writeonly", "consoleAdmin"]
# With their policies. Each of the above has a user of its own name.
OTHER_USERS = {"no-policy": None, "disabled": "readwrite", "member": "readwrite", "suspended": "readwrite",
               "admin": "home"}
ACCOUNTS = ["inherits", "narrowed", "too-wide", "switched-off", "expires", "of-root", "of-root-narrowed"]
TAGS = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"


def outcomes(root, user):
    """Whether each request is allowed."""
    allowed = {}

    def send(what, method, bucket="", key=None, body=b"", headers=None, **query):
        headers = {**content_md5(body), **(headers or {})}
        response = user.request(method, bucket, key, list(query.items()), headers, body)
        user.drop()  # MinIO resets the connection after some refusals.
        assert response.status in (200, 204, 403, 404), f"{user.name}: {what} {bucket}/{key}: {response}"
        allowed[f"{what} {bucket}/{key or ''}"] = response.status != 403

    for bucket, key in (("data", "k"), ("data", "secret/k"), ("data", f"{user.name}/k"), ("web-logs", "k"),
                        ("site", "pub/k"), ("site", "pub/hidden"), ("site", "k")):
        version = {"versionId": root.put(bucket, key, b"x").headers.get("x-amz-version-id", "null")}
        for suffix, query in (("", {}), (" version", version)):
            send("get" + suffix, "GET", bucket, key, **query)
            send("put tags" + suffix, "PUT", bucket, key, TAGS, tagging="", **query)
            send("get tags" + suffix, "GET", bucket, key, tagging="", **query)
        send("copy", "PUT", bucket, key + "-copy", headers={"x-amz-copy-source": f"/{bucket}/{key}"})
        send("put", "PUT", bucket, key, b"y")
        send("upload", "POST", bucket, key, uploads="")
        send("delete", "DELETE", bucket, key)
        send("delete version", "DELETE", bucket, key, **version)
    for bucket in ("data", "web-logs", "site"):
        send("head", "HEAD", bucket)
        send("get", "GET", bucket, "missing")
        send("list", "GET", bucket)
        send("list own prefix", "GET", bucket, prefix=f"{user.name}/")
        for name in ("versions", "uploads", "location", "versioning", "policy", "lifecycle", "tagging", "acl"):
            send(name, "GET", bucket, **{name: ""})
        send("put tags", "PUT", bucket, body=TAGS, tagging="")
    send("create", "PUT", f"made-by-{user.name.lower() or 'nobody'}")
    return allowed


class RealMinio(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        minio.programs()
        cls.node = cls.enterClassContext(nodes.Node("1GiB"))
        cls.receivers = [cls.enterClassContext(Receiver(200)) for _ in range(2)]
        old_hook, new_hook = (f"http://127.0.0.1:{receiver.server_port}/" for receiver in cls.receivers)
        cls.old = cls.enterClassContext(minio.Minio(cls.node.folder / "minio", old_hook))
        cls.admin = User(cls.node.endpoint(), "admin", cls.node.access_key, cls.node.secret_key)
        cls.make_buckets(cls.old.mc)
        cls.make_users(cls.old.mc)
        cls.command = ["migrate", "minio", *cls.old.export(), "--root-user", minio.ROOT_USER, "--cors-origin", "*"]
        cls.refused = cls.node.cli(*cls.command)
        cls.buckets_after_refusal = answer(cls.node, "bucket", "list")["buckets"]
        cls.first = answer(cls.node, *cls.command, "--yes")
        answer(cls.node, "webhook", "create", "hook", new_hook)
        cls.second = answer(cls.node, *cls.command, "--yes")
        cls.third = answer(cls.node, *cls.command)

    @classmethod
    def make_buckets(cls, mc):
        mc("mb", "old/data", "old/web-logs", "old/site", "old/plain", "old/tuned")
        mc("mb", "--with-lock", "old/vault")
        mc("version", "enable", "old/data")
        mc("retention", "set", "--default", "compliance", "2d", "old/vault")
        mc("encrypt", "set", "sse-s3", "old/vault")
        mc("version", "enable", "old/tuned", "--excluded-prefixes", "tmp/")
        mc("quota", "set", "old/tuned", "--size", "1GiB")
        mc("tag", "set", "old/tuned", "team=a")
        mc("encrypt", "set", "sse-kms", minio.KMS_KEY, "old/tuned")
        mc("ilm", "rule", "add", "old/tuned", "--expire-days", "3", "--prefix", "x/", "--tags", "a=b",
           "--size-gt", "1KiB")
        mc("ilm", "rule", "add", "old/tuned", "--noncurrent-expire-days", "2", "--expire-delete-marker")
        mc("ilm", "rule", "add", "old/tuned", "--expire-days", "9", "--expire-all-object-versions")
        mc("event", "add", "old/tuned", "arn:minio:sqs::hook:webhook", "--prefix", "u/*/${v}?/", "--suffix", "*.jpg")
        cls.old.root.configure("site", "policy", policy(
            statement("Allow", "s3:GetObject", "site/pub/*", "*"), statement("Allow", "s3:ListBucket", "site", "*"),
            statement("Deny", "s3:GetObject", "site/pub/hidden", "*"),
            statement("Allow", "s3:PutObject", "site/*", Principal={"AWS": ["no-policy"]})))

    @classmethod
    def make_users(cls, mc):
        for name, statements in {**POLICIES, **TAG_POLICIES}.items():
            (cls.old.folder / name).write_text(policy(*statements))
            mc("admin", "policy", "create", "old", name, name)
        for name in [*POLICIES, *TAG_POLICIES, *BUILT_IN, *OTHER_USERS]:
            mc("admin", "user", "add", "old", name, SECRET)
            if attached := OTHER_USERS.get(name, name):
                mc("admin", "policy", "attach", "old", attached, "--user", name)
        mc("admin", "user", "disable", "old", "disabled")
        for group, member in (("staff", "member"), ("former", "suspended")):
            mc("admin", "group", "add", "old", group, member)
            mc("admin", "policy", "attach", "old", "no-secret", "--group", group)
        mc("admin", "group", "disable", "old", "former")
        next_month = datetime.date.today() + datetime.timedelta(days=30)
        for name, parent, *options in (
                ("inherits", "no-read"), ("narrowed", "member", "--policy", "star"), ("switched-off", "readwrite"),
                ("too-wide", "readonly", "--policy", "star"), ("expires", "star", "--expiry", next_month),
                ("of-root", minio.ROOT_USER), ("of-root-narrowed", minio.ROOT_USER, "--policy", "lister")):
            mc("admin", "user", "svcacct", "add", "old", parent, "--access-key", name, "--secret-key", SECRET, *options)
        mc("admin", "user", "svcacct", "disable", "old", "switched-off")

    def test_both_allow_the_same_requests(self):
        differences, seen = [], set()
        for name in ["", *POLICIES, *BUILT_IN, *OTHER_USERS, *ACCOUNTS]:
            theirs = outcomes(self.old.root, User(self.old.endpoint, name, name, SECRET))
            ours = outcomes(self.admin, User(self.node.endpoint(), name, name, SECRET))
            differences += [f"{name or 'anonymous'}: {what}: only {'Cairn' if ours[what] else 'MinIO'} allows it"
                            for what in theirs if theirs[what] != ours[what]]
            seen.update(theirs.values())
        self.assertEqual(seen, {True, False})
        self.assertFalse(differences, "\n" + "\n".join(differences))

    def test_conditions_on_tags_allow_the_same(self):
        def allowed(root, user):
            for stored in ("a=b", "a=c"):
                for method, query, headers, body in (
                        ("GET", [], {}, b""), ("HEAD", [], {}, b""), ("DELETE", [], {}, b""), ("PUT", [], {}, b""),
                        ("PUT", [], {"x-amz-tagging": "a=b"}, b""), ("PUT", [("tagging", "")], {}, TAGS),
                        ("PUT", [("tagging", "")], {}, TAGS.replace(b">b<", b">c<")),
                        ("GET", [("tagging", "")], {}, b""), ("DELETE", [("tagging", "")], {}, b""),
                        ("GET", [("acl", "")], {}, b""), ("PUT", [("acl", "")], {"x-amz-acl": "private"}, b"")):
                    root.put("plain", "k", b"x", {"x-amz-tagging": stored})
                    if user.request(method, "plain", "k", query, {**headers, **content_md5(body)}, body).status != 403:
                        yield f"{user.name}: {stored}: {method} {query} {headers} {body}"
                    user.drop()
        theirs, ours = ({what for name in TAG_POLICIES for what in allowed(root, User(root.netloc, name, name, SECRET))}
                        for root in (self.old.root, self.admin))
        self.assertTrue(ours)
        self.assertEqual(ours, theirs)

    def test_both_respond_alike_to_what_clients_rely_on(self):
        asking = {"origin": "https://app.example", "access-control-request-method": "PUT",
                  "access-control-request-headers": "x-amz-date"}
        for endpoint in (self.old.endpoint, self.node.endpoint()):
            self.assertEqual(User(endpoint, "star", "star", SECRET).request("PUT", "data").code,
                             "BucketAlreadyOwnedByYou")
            headers = User(endpoint).request("OPTIONS", "data", "k", headers=asking).headers
            self.assertEqual([headers[f"access-control-allow-{name}"].lower()
                              for name in ("origin", "credentials", "headers")],
                             [asking["origin"], "true", "x-amz-date"])
        self.assertIn("stale_uploads_expiry=24h", self.old.mc("admin", "config", "get", "old", "api"))
        self.assertIn("x-amz-abort-date", self.admin.ok("POST", "plain", "k", [("uploads", "")]).headers)

    def test_event_filters_are_patterns(self):
        wanted = ["u/a/${v}1/k.jpg", "u/a/b/${v}2/.jpg"]
        for root, receiver in zip((self.old.root, self.admin), self.receivers):
            for key in ("u/k.jpg", "u/a/${v}12/k.jpg", "u/a/${v}1/k.png", *wanted):
                root.put("tuned", key)
            eventually(lambda: len(receiver.events()) >= len(wanted), "the events have arrived", 60)
            self.assertEqual({message["Key"] for message in receiver.messages}, {f"tuned/{key}" for key in wanted})

    def test_what_is_left_out_is_listed_before_any_change(self):
        self.assertEqual((self.refused.returncode, self.buckets_after_refusal), (2, []))
        for part in ("admin:*", "exclude prefixes", "ExpiredObjectAllVersions", "s3:ObjectAccessed:*",
                     "webhook create hook", "could delete what MinIO keeps"):
            self.assertIn(part, self.refused.stdout)
        self.assertEqual({item["name"] for item in self.first["items"] if item["omissions"]}, {"consoleAdmin", "tuned"})

    def test_a_repeat_adds_only_what_has_become_possible(self):
        changed = {item["name"]: item["replaced"] for item in self.second["items"] if item["change"] != "none"}
        self.assertEqual(changed, {"tuned": ["notifications"]})
        self.assertEqual({item["change"] for item in self.third["items"]}, {"none"})

    def test_buckets_have_their_settings(self):
        tuned, vault, plain = (answer(self.node, "bucket", "show", name) for name in ("tuned", "vault", "plain"))
        self.assertEqual((tuned["versioning"], tuned["quota"]["bytes"], tuned["encryption"]),
                         ("enabled", 1 << 30, {"mode": "sse-kms", "key": minio.KMS_KEY}))
        self.assertEqual(vault["object_lock"], {"enabled": True, "mode": "compliance", "days": 2, "years": 0})
        self.assertEqual((vault["encryption"]["mode"], plain["versioning"], plain["has_policy"]),
                         ("sse-s3", "off", False))
        self.assertEqual(self.admin.put("tuned", "k", b"x").headers["x-amz-server-side-encryption"], "aws:kms")
        for name, left_out in (("tagging", []), ("lifecycle", ["ExpiredObjectAllVersions"]),
                               ("notification", ["Id", "s3:ObjectAccessed:*"])):
            documents = [root.ok("GET", "tuned", query=[(name, "")]).xml for root in (self.old.root, self.admin)]
            if name == "lifecycle":
                documents[0].find("Rule/Status").text = "Disabled"  # The first rule has a size filter.
            theirs, ours = (sorted((leaf.tag, leaf.text) for leaf in document.iter()
                                   if len(leaf) == 0 and leaf.text and not {leaf.tag, leaf.text} & set(left_out))
                            for document in documents)
            self.assertTrue(ours)
            self.assertEqual(ours, theirs)


if __name__ == "__main__":
    suite.main()
