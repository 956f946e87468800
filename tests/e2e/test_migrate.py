#!/usr/bin/env python3
"""`cairn migrate minio`, with archives that the test writes in MinIO's format. test_migrate_real.py has real ones."""

import json
import pathlib
import sys
import warnings
import zipfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import suite, tenants  # noqa: E402
from cairntest.tenants import User, answer, policy, statement  # noqa: E402

SECRET = "the secret of a test"


def document(*statements):
    return json.loads(policy(*statements))


def account(parent, own_policy=None, **more):
    return {"parent": parent, "secretKey": SECRET, "status": "on", "sessionPolicy": own_policy,
            "claims": {"sa-policy": "embedded-policy" if own_policy else "inherited-policy"},
            "expiration": "1970-01-01T00:00:00Z", **more}


def iam_files(rights, accounts=None, **more):
    """`rights`: the statements of each user."""
    files = {"users": {name: {"secretKey": SECRET, "status": "enabled"} for name in rights},
             "policies": {name: document(*statements) for name, statements in rights.items() if statements},
             "user_mappings": {name: {"policy": name} for name, statements in rights.items() if statements},
             "svcaccts": accounts or {}, "groups": {}, "group_mappings": {}, **more}
    return {f"iam-assets/{name}.json": json.dumps(content) for name, content in files.items()}


class Migrate(tenants.TenantTest):
    def archive(self, files, name="export.zip"):
        with zipfile.ZipFile(self.tmp / name, "w", zipfile.ZIP_DEFLATED) as out, warnings.catch_warnings():
            warnings.simplefilter("ignore")  # of a name that is given twice
            for path, content in files.items() if isinstance(files, dict) else files:
                out.writestr(path, content)
        return self.tmp / name

    def migrate(self, files, *options):
        """The items of the result, by name."""
        return {item["name"]: item
                for item in answer(self.node, "migrate", "minio", self.archive(files), *options)["items"]}

    def key(self, name, secret=SECRET):
        user = User(self.node.endpoint(), name, name, secret)
        self.addCleanup(user.drop)
        return user

    def status(self, name, method, key=None, **query):
        return self.key(name).request(method, self.bucket, key, list(query.items())).status

    def test_policies_keep_their_meaning(self):
        everything = statement("Allow", "s3:*", f"{self.bucket}/*")
        self.owner.set_versioning(self.bucket)
        version = self.owner.put(self.bucket, "k", b"x").headers["x-amz-version-id"]
        self.migrate(iam_files({
            "star": [everything], "reader": [statement("Allow", "s3:GetObject", "*")], "idle": [],
            "blind": [everything, statement("Deny", ["s3:GetObject", "s3:DeleteObject"], f"{self.bucket}/*")],
            "admin": [statement("Allow", "s3:PutObject", self.bucket + "/${aws:username}/*")],
            "keeper": [{"Effect": "Allow", "NotAction": ["s3:DeleteObject"], "Resource": ["arn:aws:s3:::*"]}],
            "eve@example.org": [everything]}))
        self.assertEqual([self.status("keeper", method, "k", versionId=version) for method in ("GET", "DELETE")],
                         [200, 403])
        self.assertEqual([self.status(name, "GET") for name in ("star", "eve@example.org", "reader", "idle")],
                         [200, 200, 403, 403])
        self.assertEqual([self.status(name, "GET", "k", versionId=version) for name in ("reader", "blind")], [200, 403])
        self.assertEqual(self.status("blind", "DELETE", "k", versionId=version), 403)
        self.assertEqual([self.key(name).request("PUT", "mine").status for name in ("reader", "idle")], [403, 403])
        self.assertEqual([self.status("admin", "PUT", key) for key in ("admin/k", "minio-admin/k")], [200, 403])
        self.assertEqual([name.text for name in self.key("star").ok("GET").xml.iter("Name")], [self.bucket])

    def test_negated_conditions_keep_their_meaning(self):
        only_a = {"ForAllValues:StringNotEquals": {"s3:RequestObjectTagKeys": ["a"]}}
        self.migrate(iam_files({
            "tagger": [statement("Allow", "s3:*", "*"), statement("Deny", "s3:PutObject", "*", Condition=only_a)],
            "pager": [statement("Allow", "s3:ListBucket", "*", Condition={"NumericNotEquals": {"s3:max-keys": 1000}})],
            "linked": [statement("Allow", "s3:ListBucket", "*",
                                 Condition={"ForAllValues:StringLike": {"aws:Referer": ["https://site.example/*"]}})]}))
        self.assertEqual([self.key("tagger").request("PUT", self.bucket, "k", headers={"x-amz-tagging": tags}).status
                          for tags in ("a=1", "a=1&b=2")], [200, 403])
        self.assertEqual([self.status("pager", "GET", **query) for query in ({"max-keys": "5"}, {})], [200, 403])
        self.assertEqual([self.key("linked").request("GET", self.bucket, headers=headers).status
                          for headers in ({"referer": "https://site.example/a"}, {})], [200, 403])

    def test_requests_for_objects_have_no_prefix(self):
        self.migrate(iam_files({
            "inside": [statement("Allow", "s3:*", "*", Condition={"StringLike": {"s3:prefix": "a/*"}})],
            "outside": [statement("Allow", "s3:*", "*"),
                        statement("Deny", "s3:*", "*", Condition={"StringNotLike": {"s3:prefix": "a/*"}})]}))
        for name in ("inside", "outside"):
            self.assertEqual((self.status(name, "GET", prefix="a/"), self.status(name, "PUT", "a/k")), (200, 403))

    def test_conditions_on_tags_deny_what_they_did(self):
        conditions = {"by-value": {"StringEquals": {"s3:ExistingObjectTag/a": "b"}},
                      "by-name": {"ForAnyValue:StringEquals": {"s3:RequestObjectTagKeys": "a"}}}
        items = self.migrate(iam_files({
            name: [statement("Allow", "s3:*", "*"), statement("Deny", "s3:*", "*", Condition=condition)]
            for name, condition in conditions.items()}), "--yes")
        self.assertEqual([len(items[name]["omissions"]) for name in conditions], [0, 1])
        tagged = {"x-amz-tagging": "a=b"}
        self.owner.put(self.bucket, "k", b"x", tagged)
        for name in conditions:
            self.assertEqual((self.status(name, "PUT", "other"), self.status(name, "GET", "k"),
                              self.key(name).request("PUT", self.bucket, "new", headers=tagged).status),
                             (200, 403, 403))

    def test_the_tags_of_an_upload_count_for_its_lock(self):
        self.migrate(iam_files({"locker": [
            statement("Allow", "s3:*", "*", Condition={"StringEquals": {"s3:RequestObjectTag/a": "b"}})]}))
        self.owner.ok("PUT", "vault", headers={"x-amz-bucket-object-lock-enabled": "true"})
        retention = {"x-amz-object-lock-mode": "GOVERNANCE",
                     "x-amz-object-lock-retain-until-date": "2100-01-01T00:00:00Z"}
        for lock in (retention, {"x-amz-object-lock-legal-hold": "ON"}):
            self.assertEqual([self.key("locker").request("PUT", "vault", "k", headers={
                "x-amz-tagging": tags, **lock, **tenants.content_md5(b"")}).status for tags in ("a=b", "a=c")],
                [200, 403])

    def test_a_swift_listing_has_no_prefix_unless_it_gives_one(self):
        self.migrate(iam_files({"lister": [
            statement("Allow", "s3:*", "*", Condition={"StringLike": {"s3:prefix": "*"}})]}))
        self.migrate({"listed/quota.json": "{}"})
        swift = self.key("lister").swift()
        swift.account = self.admin.swift().account
        self.assertEqual([swift("GET", path).status for path in ("/listed", "/listed?prefix=a")], [403, 204])

    def test_a_bucket_responds_as_in_minio(self):
        self.migrate(iam_files({"app": [statement("Allow", ["s3:CreateBucket", "s3:GetObject"], "*")]}))
        self.migrate({"kept/quota.json": "{}"})
        codes = [[self.key("app").request(*request).code for request in (("PUT", name), ("GET", name, "missing"))]
                 for name in ("kept", self.bucket)]
        self.assertEqual(codes, [["BucketAlreadyOwnedByYou", "NoSuchKey"], ["BucketAlreadyExists", "AccessDenied"]])

    def test_what_an_export_cannot_show_is_reported(self):
        command = ["migrate", "minio", self.archive({"web/quota.json": "{}"})]
        self.assertRegex(self.node.cli(*command, "--dry-run").stdout, "(?s)after a day.*--cors-origin.*no bucket pol")
        self.assertIn("at most one *", self.node.cli(*command, "--cors-origin", "*.*").stderr)
        notes = answer(self.node, *command, "--cors-origin", "https://a.example,https://b.example")["notes"]
        self.assertIn("cairn kms create default", "".join(notes))
        self.assertNotIn("CORS", "".join(notes))
        for difference in ("session policy", "s3:GetObjectTagging", "leading slash"):
            self.assertIn(difference, "".join(notes))
        answer(self.node, *command)
        self.assertEqual([self.anonymous.request("OPTIONS", "web", "k", headers={
            "origin": f"https://{name}.example", "access-control-request-method": "PUT"}).status for name in "abc"],
            [200, 200, 403])

    def test_a_policy_that_outgrows_the_limit_leaves_no_old_rights(self):
        accounts = {"narrowed": account("grown")}
        self.migrate(iam_files({"grown": [statement("Allow", "s3:*", "*")]}, accounts))
        self.assertEqual([self.status(name, "PUT", "k") for name in ("grown", "narrowed")], [200, 200])
        long = [statement("Allow", "s3:GetObject", f"bucket-{number}/*") for number in range(250)]
        accounts["narrowed"] = account("grown", document(*long))
        items = self.migrate(iam_files({"grown": long}, accounts), "--yes")
        self.assertEqual([items[name]["change"] for name in ("grown", "narrowed")], ["update", "remove"])
        self.assertEqual([self.status(name, "PUT", "k") for name in ("grown", "narrowed")], [403, 403])

    def test_an_existing_bucket_ignores_public_acls_too(self):
        self.admin.create_bucket("early")
        self.assertEqual(self.migrate({"early/quota.json": "{}"}, "--yes")["early"]["replaced"],
                         ["public access block", "MinIO's defaults"])
        self.admin.put("early", "k", b"x", {"x-amz-acl": "public-read"})
        self.assertEqual(self.anonymous.request("GET", "early", "k").status, 403)

    def test_what_cannot_be_taken_never_widens_access_and_needs_consent(self):
        in_group = {"StringEquals": {"aws:groups": ["g"]}}
        files = iam_files(
            {"doubt": [statement("Allow", "s3:ListBucket", "*", Condition=in_group),
                       statement("Allow", "s3:PutObject", ["*/open", "*/shut", "*/${jwt:sub}"]),
                       statement("Deny", "s3:PutObject", "*/shut", Condition=in_group),
                       {"Effect": "Allow", "Action": ["admin:*"]}],
             "bad\x1b[2Jname": [], self.owner.name: []},
            {"of-foreign": account(self.owner.name), "of-root": account("root")},
            stsuser_mappings={"uid=x": {"policy": "readonly"}})
        refused = self.node.cli("migrate", "minio", self.archive(files))
        self.assertEqual(refused.returncode, 2, refused.stderr)
        for part in ("this Allow is left out", "without that condition", "${jwt:sub}", "admin:*", r"bad\x1b[2Jname",
                     "with other keys", "--root-user root", "LDAP"):
            self.assertIn(part, refused.stdout)
        self.assertNotIn("\x1b", refused.stdout)
        self.assertEqual(self.migrate(files, "--dry-run", "--yes")["doubt"]["change"], "create")
        self.assertEqual(self.node.cli("user", "show", "doubt").returncode, 4)

        items = self.migrate(files, "--yes")
        self.assertEqual([name for name, item in items.items() if item["change"] != "skip"], ["doubt"])
        self.assertEqual(self.status("doubt", "GET"), 403)
        self.assertEqual([self.status("doubt", "PUT", key) for key in ("open", "shut", "x")], [200, 403, 403])
        self.assertEqual([self.status(name, "GET") for name in ("of-foreign", "of-root")], [403, 403])
        self.assertNotIn(SECRET, self.node.log())

    def test_a_repeat_changes_only_what_differs(self):
        rights = {"again": [statement("Allow", "s3:*", "*")]}
        accounts = {"inherits": account("again"), "later": account("again", expiration="2200-01-01T00:00:00Z"),
                    "narrow": account("again", document(statement("Allow", "s3:PutObject", "*"))),
                    "expired": account("again", expiration="2001-01-01T00:00:00Z"),
                    "empty": account("again", document())}
        self.migrate(iam_files(rights, accounts))
        self.assertEqual([self.status(name, "GET") for name in accounts], [200, 200, 403, 403, 403])
        self.assertEqual(self.status("narrow", "PUT", "k"), 200)
        self.assertEqual({item["change"] for item in self.migrate(iam_files(rights, accounts)).values()}, {"none"})

        answer(self.node, "key", "remove", "again")  # as if the first run had been interrupted
        accounts["inherits"]["status"] = "off"
        accounts["later"]["secretKey"] = "another secret"
        files = iam_files({"again": [statement("Allow", "s3:ListBucket", "*")]}, accounts)
        self.assertIn("changes what exists", self.node.cli("migrate", "minio", self.archive(files)).stderr)
        items = self.migrate(files, "--yes")
        self.assertEqual([items[name]["change"] for name in ("again", "inherits", "later", "narrow")],
                         ["update", "remove", "update", "none"])
        self.assertEqual([self.status("again", "GET"), self.status("inherits", "GET")], [200, 403])
        self.assertEqual(self.status("narrow", "PUT", "k"), 403)
        self.assertEqual(self.key("later", "another secret").request("GET", self.bucket).status, 200)

    def test_the_plan_names_the_rules_that_delete_existing_objects(self):
        self.admin.create_bucket("filled")
        files = {"filled/lifecycle.xml": "<LifecycleConfiguration><Rule><ID>r</ID><Status>Enabled</Status><Expiration>"
                                         "<Days>3</Days></Expiration></Rule></LifecycleConfiguration>"}
        self.assertIn("rule 'r' also deletes", " ".join(self.migrate(files, "--dry-run")["filled"]["notes"]))

    def test_an_existing_bucket_keeps_its_versioning_enabled(self):
        for status in ("Enabled", "Suspended"):
            text = f"<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>"
            item = self.migrate({"versioned/versioning.xml": text}, "--yes")["versioned"]
            self.assertEqual(answer(self.node, "bucket", "show", "versioned")["versioning"], "enabled")
        self.assertIn("keeps its versioning", " ".join(item["notes"]))

    def test_rules_that_could_delete_more_than_in_minio_are_disabled(self):
        expire = "<Expiration><Days>3</Days></Expiration>"
        keep, age, unknown = (f"<NoncurrentVersionExpiration><{name}>1</{name}></NoncurrentVersionExpiration>"
                              for name in ("NewerNoncurrentVersions", "NoncurrentDays", "Future"))
        a, b, slash = (f"<Prefix>{prefix}</Prefix>" for prefix in ("a/", "b/", "/a"))
        tag, size = "<Tag><Key>a</Key><Value>b</Value></Tag>", "<ObjectSizeGreaterThan>9</ObjectSizeGreaterThan>"
        on, off = "Enabled", "Disabled"
        buckets = {"apart": [(a, keep, on), (b, keep, on), ("", age, on), (tag, expire, on)],
                   "overlap": [(a, keep, off), ("", keep, off)], "thinned": [(tag, age, on), (a, keep, off)],
                   "by-tag": [(tag, keep, off)], "by-size": [(size, keep, off), (size, expire, off)],
                   "slash": [(slash, expire, off)], "partial": [(a, unknown, None), ("", keep, off)],
                   "held": [("", age, off), ("", expire, on)], "paused": [("", age, on), ("", expire, off)]}
        files = {f"{name}/lifecycle.xml": "<LifecycleConfiguration>" + "".join(
            f"<Rule><ID>{number}</ID><Status>Enabled</Status><Filter>{where}</Filter>{action}</Rule>"
            for number, (where, action, _) in enumerate(rules)) + "</LifecycleConfiguration>"
            for name, rules in buckets.items()}
        files["held/object-lock.xml"] = ("<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>"
                                         "</ObjectLockConfiguration>")
        files["paused/versioning.xml"] = "<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>"
        plan = self.migrate(files, "--dry-run")
        self.migrate(files, "--yes")
        for name, rules in buckets.items():
            self.addCleanup(self.admin.ok, "DELETE", name)
            stored = self.admin.ok("GET", name, query=[("lifecycle", "")]).xml
            statuses = {rule.findtext("ID"): rule.findtext("Status") for rule in stored.iter("Rule")}
            for number, (_, _, status) in enumerate(rules):
                named = f"rule '{number}' is disabled" in " ".join(plan[name]["omissions"])
                self.assertEqual((statuses.get(str(number)), named), (status, status == off), (name, number))

    def test_lifecycle_rules_with_an_empty_filter_or_tag_value(self):
        rules = "".join(f"<Rule><ID>{number}</ID><Status>Enabled</Status>{where}"
                        "<Expiration><Days>1</Days></Expiration></Rule>" for number, where in enumerate(
                            ["<Filter></Filter><Prefix>z</Prefix>", "<Filter><Tag><Key>a</Key></Tag></Filter>"]))
        self.migrate({"terse/lifecycle.xml": f"<LifecycleConfiguration>{rules}</LifecycleConfiguration>"}, "--yes")
        self.addCleanup(self.admin.ok, "DELETE", "terse")
        stored = self.admin.ok("GET", "terse", query=[("lifecycle", "")]).xml
        self.assertEqual([[rule.findtext(name) for name in ("Status", "Prefix", ".//Key", ".//Value")]
                          for rule in stored.iter("Rule")], [["Enabled", "z", None, None], ["Enabled", None, "a", ""]])

    def test_lifecycle_rules_with_a_prefix_beside_a_filter(self):
        tag = "<Tag><Key>a</Key><Value>b</Value></Tag>"
        both = f"<And><Prefix>inner</Prefix>{tag}</And>"
        cases = [("own", tag, "own"), ("", tag, None), ("own", both, "own"), ("", both, "inner")]
        rules = "".join(f"<Rule><ID>{number}</ID><Status>Enabled</Status><Filter>{where}</Filter>"
                        f"<Prefix>{prefix}</Prefix><Expiration><Days>1</Days></Expiration></Rule>"
                        for number, (prefix, where, _) in enumerate(cases))
        self.migrate({"beside/lifecycle.xml": f"<LifecycleConfiguration>{rules}</LifecycleConfiguration>"}, "--yes")
        self.addCleanup(self.admin.ok, "DELETE", "beside")
        stored = self.admin.ok("GET", "beside", query=[("lifecycle", "")]).xml
        self.assertEqual([[rule.findtext(name) for name in ("Status", ".//Prefix", ".//Key")]
                          for rule in stored.iter("Rule")], [["Enabled", merged, "a"] for _, _, merged in cases])

    def test_the_plan_names_statements_that_may_differ(self):
        days = {"NumericLessThan": {"s3:object-lock-remaining-retention-days": 5}}
        items = self.migrate(iam_files({
            "equal": [statement("Allow", "s3:*", ["b", "b/*", "b/*.jpg"],
                                Condition={"Bool": {"aws:SecureTransport": "true"}})],
            "days": [statement("Allow", "s3:*", "*", Condition=days)],
            "upper": [statement("Allow", "s3:*", "*", Condition={"Bool": {"aws:SecureTransport": "False"}})],
            "epoch": [statement("Allow", "s3:*", "*",
                                Condition={"DateGreaterThan": {"aws:EpochTime": "2020-01-01T00:00:00Z"}})],
            "folded": [statement("Allow", "s3:ListBucket", "*",
                                 Condition={"StringEqualsIgnoreCase": {"s3:prefix": "É/"}})],
            "exact": [statement("Deny", "s3:*", "b/dir")], "bytes": [statement("Deny", "s3:*", "b/??")]}), "--dry-run")
        self.assertEqual(items["equal"]["notes"], [])
        for name, part in (("days", "retention-days"), ("exact", "slash at its end"), ("bytes", "one byte"),
                           ("upper", "aws:SecureTransport' may allow"),
                           ("epoch", "aws:EpochTime' may allow"), ("folded", "s3:prefix' may allow")):
            self.assertIn(part, " ".join(items[name]["notes"]))

    def test_an_account_whose_expiry_is_unknown_gets_no_key(self):
        accounts = {"undated": account("veteran")}
        del accounts["undated"]["expiration"]
        items = self.migrate(iam_files({"veteran": [statement("Allow", "s3:*", "*")]}, accounts), "--yes")
        self.assertIn("upgrade MinIO", " ".join(items["undated"]["omissions"]))
        self.assertEqual([self.status(name, "GET") for name in ("veteran", "undated")], [200, 403])

    def test_bucket_settings(self):
        files = {
            "moved/policy.json": policy(statement("Allow", "s3:GetObject", "moved/*", "*"),
                                        statement("Deny", "s3:GetObject", "moved/private", "*")),
            "moved/quota.json": '{"quota": 4096, "size": 0, "rate": 0, "requests": 0, "quotatype": "hard"}',
            "moved/lifecycle.xml": "<LifecycleConfiguration><Rule><ID>r</ID><Status>Enabled</Status><Expiration><Days>3"
                                   "</Days></Expiration><Transition><Days>1</Days></Transition></Rule>"
                                   "<ExpiryUpdatedAt>2026-01-01T00:00:00Z</ExpiryUpdatedAt></LifecycleConfiguration>",
            "moved/tagging.xml": b"<Tagging>\xff", "moved/bucket-encryption.xml": "<", "moved/replication.xml": "<R/>",
            "moved/future.xml": "<F/>", "Not_A_Name/quota.json": "{}", f"{self.bucket}/quota.json": '{"size": 1}'}
        items = self.migrate(files, "--yes")
        self.assertEqual([items[name]["change"] for name in ("moved", "Not_A_Name", self.bucket)],
                         ["create", "skip", "skip"])
        self.assertEqual(len(items["moved"]["omissions"]), 5, items["moved"])
        shown = answer(self.node, "bucket", "show", "moved")
        self.assertEqual((shown["quota"]["bytes"], shown["encryption"]["mode"]), (4096, "sse-s3"))
        self.assertEqual(self.admin.ok("GET", "moved", query=[("lifecycle", "")]).xml.findtext(".//Days"), "3")
        for key in ("public", "private"):
            self.admin.put("moved", key, b"x", {"x-amz-acl": "public-read"})
        self.assertEqual([user.request("GET", "moved", key).status
                          for user in (self.anonymous, self.admin) for key in ("public", "private")],
                         [200, 403, 200, 200])
        self.assertEqual(self.owner.request("GET", "moved", "private").status, 403)

        del files["moved/policy.json"]
        self.assertEqual(self.migrate(files, "--yes")["moved"]["replaced"], ["policy"])
        self.assertEqual(self.anonymous.request("GET", "moved", "public").status, 403)
        self.assertIn("no pool 'far'", self.node.cli("migrate", "minio", self.archive(files), "--pool", "far").stderr)

    def test_a_bad_archive_changes_nothing(self):
        good, iam = self.archive({"untouched/quota.json": "{}"}, "good.zip"), iam_files({"ann": []})
        (self.tmp / "text").write_text("{}")
        (self.tmp / "cut").write_bytes(good.read_bytes()[:-30])
        with zipfile.ZipFile(self.tmp / "flipped", "w") as out:
            out.writestr("bucket/quota.json", '{"size": 1}')
        (self.tmp / "flipped").write_bytes((self.tmp / "flipped").read_bytes().replace(b'"size": 1', b'"size": 2'))
        for given, why in (
                (self.tmp / "missing", "No such file"), (self.tmp, "not a regular file"),
                (self.tmp / "text", "zip archive"), (self.tmp / "cut", "zip archive"),
                (self.tmp / "flipped", "CRC"), (good, "in another archive too"),
                ({"a/b/c.json": ""}, "is not from 'mc admin"), ([("b/quota.json", "")] * 2, "twice"),
                ({"big/policy.json": bytes(33 << 20)}, "unpacks to more than"),
                ({name: text for name, text in iam.items() if "groups" not in name}, "groups.json is missing"),
                ({**iam, "iam-assets/users.json": '{"ann": {"status": 1}}'}, "no string 'secretKey' for 'ann'"),
                ({**iam, "iam-assets/policies.json": '{"p":' * 100_000 + "1" + "}" * 100_000}, "16 levels")):
            path = given if isinstance(given, pathlib.Path) else self.archive(given)
            done = self.node.cli("migrate", "minio", "--yes", good, path)
            self.assertEqual(done.returncode, 1, why)
            self.assertIn(why, done.stderr)
        self.assertEqual(self.node.cli("bucket", "show", "untouched").returncode, 4)


if __name__ == "__main__":
    suite.main()
