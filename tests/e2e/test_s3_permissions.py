#!/usr/bin/env python3
"""Every S3 operation, sent by everyone: it needs the actions that the table names, and no others."""

import concurrent.futures
import dataclasses
import pathlib
import re
import sys
import typing

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import node as nodes  # noqa: E402
from cairntest import s3, suite, tenants  # noqa: E402
from cairntest.admin_api import AdminApi  # noqa: E402
from cairntest.tenants import policy, statement  # noqa: E402


def tagging(value):
    return f"<Tagging><TagSet><Tag><Key>k</Key><Value>{value}</Value></Tag></TagSet></Tagging>"


# What a PUT of each subresource sends. Each differs from what a new bucket or object has.
DOCUMENTS = {
    "cors": "<CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod>"
            "</CORSRule></CORSConfiguration>",
    "encryption": "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256"
                  "</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>",
    "lifecycle": "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/><Expiration><Days>9</Days>"
                 "</Expiration></Rule></LifecycleConfiguration>",
    "notification": "<NotificationConfiguration><QueueConfiguration><Queue>arn:cairn:sqs::unused:webhook</Queue>"
                    "<Event>s3:ObjectAcl:Put</Event></QueueConfiguration></NotificationConfiguration>",
    "object-lock": "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
                   "<Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>",
    "ownershipControls": "<OwnershipControls><Rule><ObjectOwnership>BucketOwnerPreferred</ObjectOwnership></Rule>"
                         "</OwnershipControls>",
    "publicAccessBlock": "<PublicAccessBlockConfiguration><BlockPublicAcls>true</BlockPublicAcls>"
                         "</PublicAccessBlockConfiguration>",
    "policy": policy(statement("Deny", "s3:GetBucketWebsite", "*", "*")),
    "replication": "<ReplicationConfiguration><Rule><Status>Disabled</Status><Destination><Bucket>arn:aws:s3:::replicas"
                   "</Bucket></Destination></Rule></ReplicationConfiguration>",
    "tagging": tagging("new"),
    "versioning": "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
    "legal-hold": "<LegalHold><Status>ON</Status></LegalHold>",
    "retention": "<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>2100-01-01T00:00:00Z</RetainUntilDate>"
                 "</Retention>",
    "acl": "",
}
PUBLIC = {"x-amz-acl": "public-read"}


@dataclasses.dataclass
class Case:
    route: str  # method, level and subresource, as in the gateway's table
    operation: str
    actions: str  # all that it needs, without "s3:"
    status: int = 200
    key: str = "key"
    headers: dict = dataclasses.field(default_factory=dict)
    by_version: bool = False
    locked: bool = False  # the bucket has object lock
    send: typing.Callable = None

    def __post_init__(self):
        self.method, self.level, self.subresource = [*self.route.split(), ""][:3]


def delete_several(client, scene):
    body = b"<Delete><Object><Key>key</Key></Object></Delete>"
    response = client.request("POST", scene.bucket, query=[("delete", "")], headers=tenants.content_md5(body),
                              body=body)
    # The request succeeds, and each key has its own outcome.
    denied = response.status == 200 and response.xml.findtext("Error/Code") == "AccessDenied"
    return s3.Response(403, response.headers, b"<Error><Code>AccessDenied</Code></Error>") if denied else response


def post_form(client, scene):
    return client.post_form(scene.bucket, tenants.form_body(client.form_fields(scene.bucket, "new"), b"posted"))


def bucket_cases(subresource, reading, writing=None, deleting=None, missing=200, status=200, **more):
    """`missing`: the status of a GET where nothing is set."""
    yield Case(f"GET bucket {subresource}", "BucketSubresource", reading, missing, **more)
    if writing:
        yield Case(f"PUT bucket {subresource}", "BucketSubresource", writing, status,
                   headers=PUBLIC if subresource == "acl" else {}, **more)
    if deleting:
        yield Case(f"DELETE bucket {subresource}", "BucketSubresource", deleting, 204, **more)


def object_cases(method, subresource, operation, action, status=200, **more):
    route = f"{method} object {subresource}"
    yield Case(route, operation, action, status, **more)
    yield Case(route, operation, action.replace("Object", "ObjectVersion"), status, by_version=True, **more)


COPY = {"x-amz-copy-source": "/{bucket}/key"}
CASES = [
    Case("HEAD bucket", "HeadBucket", "ListBucket"),
    Case("DELETE bucket", "DeleteBucket", "DeleteBucket", 204),
    Case("GET bucket", "ListObjects", "ListBucket"),
    Case("GET bucket versions", "ListObjectVersions", "ListBucketVersions"),
    Case("GET bucket uploads", "ListMultipartUploads", "ListBucketMultipartUploads"),
    Case("POST bucket delete", "DeleteObjects", "DeleteObject", send=delete_several),
    Case("POST bucket", "PostObject", "PutObject", 204, send=post_form),
    *bucket_cases("accelerate", "GetAccelerateConfiguration"),
    *bucket_cases("acl", "GetBucketAcl", "PutBucketAcl"),
    *bucket_cases("cors", "GetBucketCORS", "PutBucketCORS", "PutBucketCORS", 404),
    *bucket_cases("encryption", "GetEncryptionConfiguration", *["PutEncryptionConfiguration"] * 2, 404),
    *bucket_cases("lifecycle", "GetLifecycleConfiguration", *["PutLifecycleConfiguration"] * 2, 404),
    *bucket_cases("location", "GetBucketLocation"),
    *bucket_cases("logging", "GetBucketLogging"),
    *bucket_cases("notification", "GetBucketNotification", "PutBucketNotification"),
    *bucket_cases("object-lock", "GetBucketObjectLockConfiguration", "PutBucketObjectLockConfiguration", locked=True),
    *bucket_cases("ownershipControls", "GetBucketOwnershipControls", *["PutBucketOwnershipControls"] * 2, 404),
    *bucket_cases("policy", "GetBucketPolicy", "PutBucketPolicy", "DeleteBucketPolicy", status=204),
    *bucket_cases("policyStatus", "GetBucketPolicyStatus"),
    *bucket_cases("publicAccessBlock", "GetBucketPublicAccessBlock", *["PutBucketPublicAccessBlock"] * 2, 404),
    *bucket_cases("replication", "GetReplicationConfiguration", *["PutReplicationConfiguration"] * 2, 404),
    *bucket_cases("requestPayment", "GetBucketRequestPayment"),
    *bucket_cases("tagging", "GetBucketTagging", "PutBucketTagging", "PutBucketTagging", 404, 204),
    *bucket_cases("versioning", "GetBucketVersioning", "PutBucketVersioning"),
    *bucket_cases("website", "GetBucketWebsite", missing=404),
    Case("PUT object", "PutObject", "PutObject"),
    Case("PUT object", "PutObject", "PutObject PutObjectAcl", headers=PUBLIC),
    Case("PUT object", "PutObject", "PutObject PutObjectTagging", headers={"x-amz-tagging": "k=new"}),
    Case("PUT object", "PutObject", "PutObject PutObjectLegalHold", locked=True,
         headers={"x-amz-object-lock-legal-hold": "ON"}),
    Case("PUT object", "PutObject", "PutObject PutObjectRetention", locked=True, headers={
        "x-amz-object-lock-mode": "GOVERNANCE", "x-amz-object-lock-retain-until-date": "2100-01-01T00:00:00Z"}),
    Case("PUT object", "CopyObject", "PutObject GetObjectTagging GetObject", key="new", headers=COPY),
    *object_cases("GET", "", "GetObject", "GetObject"),
    *object_cases("HEAD", "", "HeadObject", "GetObject"),
    *object_cases("GET", "attributes", "GetObjectAttributes", "GetObject", headers={"x-amz-object-attributes": "ETag"}),
    *object_cases("DELETE", "", "DeleteObject", "DeleteObject", 204),
    Case("DELETE object", "DeleteObject", "DeleteObjectVersion BypassGovernanceRetention", 204, by_version=True,
         locked=True, headers={"x-amz-bypass-governance-retention": "true"}),
    Case("POST object uploads", "CreateMultipartUpload", "PutObject"),
    Case("PUT object uploadId", "UploadPart", "PutObject"),
    Case("PUT object uploadId", "UploadPartCopy", "PutObject GetObject", headers=COPY),
    Case("POST object uploadId", "CompleteMultipartUpload", "PutObject"),
    Case("DELETE object uploadId", "AbortMultipartUpload", "AbortMultipartUpload", 204),
    Case("GET object uploadId", "ListParts", "ListMultipartUploadParts"),
    *object_cases("GET", "acl", "ObjectSubresource", "GetObjectAcl"),
    *object_cases("PUT", "acl", "ObjectSubresource", "PutObjectAcl", headers=PUBLIC),
    *object_cases("GET", "tagging", "ObjectSubresource", "GetObjectTagging"),
    *object_cases("PUT", "tagging", "ObjectSubresource", "PutObjectTagging"),
    *object_cases("DELETE", "tagging", "ObjectSubresource", "DeleteObjectTagging", 204),
    Case("GET object legal-hold", "ObjectSubresource", "GetObjectLegalHold", locked=True),
    Case("PUT object legal-hold", "ObjectSubresource", "PutObjectLegalHold", locked=True),
    Case("GET object retention", "ObjectSubresource", "GetObjectRetention", locked=True),
    Case("PUT object retention", "ObjectSubresource", "PutObjectRetention", locked=True),
]
# A bucket's policy has no say in these. Each has a test of its own below.
OTHER_ROUTES = {("GET", "service", ""), ("PUT", "bucket", "")}
OTHER_OPERATIONS = {"ListBuckets", "CreateBucket", "Preflight", "AssumeRole"}


class Scene:
    """A bucket with what one case needs."""

    def __init__(self, node, owner, bucket, case):
        self.owner, self.bucket, self.case, self.upload = owner, bucket, case, None
        owner.ok("PUT", bucket, headers={"x-amz-bucket-object-lock-enabled": "true"} if case.locked else {})
        if (case.by_version and not case.locked) or case.subresource == "replication":
            owner.set_versioning(bucket)
        if case.subresource == "replication" and case.method != "GET":
            admin = AdminApi(node)
            admin.ok("POST", "/v1/remotes", {"name": bucket, "url": f"{node.url}/replicas/{bucket}",
                                             "access_key": node.access_key, "secret_key": node.secret_key})
            admin.ok("POST", f"/v1/buckets/{bucket}/replication/allow", {"remote": bucket})
        if case.operation == "DeleteBucket":
            return
        headers = {"x-amz-tagging": "k=old", **tenants.content_md5(b"old")}
        if case.locked:
            headers.update({"x-amz-object-lock-legal-hold": "OFF", "x-amz-object-lock-mode": "GOVERNANCE",
                            "x-amz-object-lock-retain-until-date": "2099-01-01T00:00:00Z"})
        self.version = owner.put(bucket, "key", b"old", headers).headers["x-amz-version-id"]
        if case.subresource == "uploadId":
            self.upload = owner.ok("POST", bucket, "key", query=[("uploads", "")]).xml.findtext("UploadId")
            self.part = owner.put(bucket, "key", b"part", query=[("uploadId", self.upload), ("partNumber", "1")]).etag
        if (case.method, case.level) == ("DELETE", "bucket") and case.subresource != "policy":
            owner.configure(bucket, case.subresource, DOCUMENTS[case.subresource])

    def send(self, client):
        case = self.case
        if case.send:
            return case.send(client, self)
        query = [(case.subresource, self.upload or "")] if case.subresource else []
        if case.by_version:
            query.append(("versionId", self.version))
        if case.operation.startswith("UploadPart"):
            query.append(("partNumber", "2"))
        body = b""
        if case.operation == "CompleteMultipartUpload":
            body = s3.complete_xml([(1, self.part)])
        elif case.method == "PUT" and "x-amz-copy-source" not in case.headers:
            body = DOCUMENTS.get(case.subresource, "new").encode()
        headers = {name: value.format(bucket=self.bucket) for name, value in case.headers.items()}
        return client.request(case.method, self.bucket, case.key if case.level == "object" else None, query,
                              {**headers, **(tenants.content_md5(body) if body else {})}, body)

    def state(self):
        """What the case could change, as the owner sees it."""
        case = self.case
        asked = [(None, ("versions", "")), (None, ("uploads", ""))]
        if self.upload:
            asked.append(("key", ("uploadId", self.upload)))
        elif case.subresource in DOCUMENTS:
            asked.append(("key" if case.level == "object" else None, (case.subresource, "")))
        responses = [self.owner.request("GET", self.bucket, key, [query]) for key, query in asked]
        return [response.body if response.status == 200 else response.code for response in responses]

    def set_policy(self, *statements):
        self.owner.configure(self.bucket, "policy", policy(*statements))


class Permissions(tenants.TenantTest):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.stranger, cls.granted = cls.new_user("stranger"), cls.new_user("granted")
        # No case leads to an event for it. If one did, it would go to the node itself.
        tenants.answer(cls.node, "webhook", "create", "unused", f"{cls.node.url}/no-such-bucket")
        root = tenants.User(cls.node.endpoint(), "admin", cls.node.access_key, cls.node.secret_key)
        root.create_bucket("replicas")
        root.set_versioning("replicas")

    def for_each_case(self, check):
        """Several at a time, because each change of a bucket's configuration waits for the gateways' caches."""
        with concurrent.futures.ThreadPoolExecutor(24) as pool:
            runs = [pool.submit(lambda name, case: check(Scene(self.node, self.owner, name, case)),
                                f"{self.bucket}-{n}", case)
                    for n, case in enumerate(CASES)]
        for case, run in zip(CASES, runs):
            with self.subTest(route=case.route, actions=case.actions):
                run.result()

    def assert_refused(self, scene, client):
        response = scene.send(client)
        self.assertEqual((response.status, response.code or response.headers["x-amz-error-code"]),
                         (403, "AccessDenied"), f"{client.name or 'anonymous'}: {response}")

    def assert_served(self, scene, client):
        writes = scene.case.method not in ("GET", "HEAD")
        before = scene.state() if writes else None
        self.assert_code(scene.send(client), scene.case.status)
        if writes:
            self.assertNotEqual(scene.state(), before, "the state does not show what this operation changes")

    def test_the_table_has_every_operation_of_the_gateway(self):
        folder = nodes.ROOT / "src/gateway/s3"
        found = re.findall(r'"([A-Z]+)",\s*Level::(\w+)(?:,\s*"([^"]*)")?', (folder / "operation.cc").read_text())
        routes = set(found)
        found = re.findall(r'\{"([\w-]+)", "([A-Z]+)"', (folder / "object_subresources.cc").read_text())
        routes |= {(method, "object", name) for name, method in found}
        table = (folder / "subresources.cc").read_text().split("kBucketSubresources[] = {")[1].split("\n};")[0]
        signs = {"GET": "Action::get_", "PUT": "Action::put_", "DELETE": r"&clear_|\.change ="}
        for row in table.split("\n    {")[1:]:
            routes |= {(method, "bucket", row.split('"')[1]) for method, sign in signs.items() if re.search(sign, row)}
        self.assertEqual({(case.method, case.level, case.subresource) for case in CASES} | OTHER_ROUTES, routes)
        operations = set(re.findall(r'^s3_requests_total\{.*operation="(\w+)"', self.node.metrics_text(), re.MULTILINE))
        self.assertEqual({case.operation for case in CASES} | OTHER_OPERATIONS, operations)

    def test_others_need_exactly_the_actions_of_an_operation(self):
        # A user without any policy would own what they write, and so could tag it and share it.
        lacker = self.new_user("lacker")
        self.set_user_policy(lacker, statement("Allow", "s3:*", "unrelated"))

        def check(scene):
            needed = [f"s3:{action}" for action in scene.case.actions.split()]
            resources = [scene.bucket, f"{scene.bucket}/*"]
            for lacking in needed:
                everything_else = statement("Allow", None, resources, lacker.name, NotAction=lacking)
                del everything_else["Action"]
                scene.set_policy(everything_else, statement("Allow", needed, resources, self.granted.name))
                before = scene.state()
                self.assert_refused(scene, self.anonymous)
                self.assert_refused(scene, lacker)
                self.assertEqual(scene.state(), before)
            self.assert_served(scene, self.granted)
        self.for_each_case(check)

    def test_without_a_policy_only_the_owner_is_served(self):
        def check(scene):
            if scene.case.subresource == "policy":
                scene.set_policy(statement("Deny", "s3:GetBucketLogging", scene.bucket, "*"))
            before = scene.state()
            self.assert_refused(scene, self.anonymous)
            self.assert_refused(scene, self.stranger)
            self.assertEqual(scene.state(), before)
            self.assert_served(scene, self.far)
        self.for_each_case(check)

    def test_a_deny_overrides_every_right(self):
        def check(scene):
            resources = [scene.bucket, f"{scene.bucket}/*"]
            action = "s3:" + scene.case.actions.split()[-1]
            # The condition lets the owner look at the state, at which the same action may be needed.
            deny = statement("Deny", action, resources, "*", Condition={"Null": {"aws:UserAgent": "true"}})
            scene.set_policy(statement("Allow", "s3:*", resources, "*"), deny)
            scene.owner = observer
            before = scene.state()
            self.assert_refused(scene, self.anonymous)
            self.assert_refused(scene, self.granted)
            if scene.case.subresource == "policy":  # An owner can't lock themselves out.
                self.assertEqual(scene.state(), before)
                self.assert_served(scene, self.far)
                return
            self.assert_refused(scene, self.far)
            self.assert_refused(scene, self.admin)
            self.assertEqual(scene.state(), before)
        observer = self.owner.at(self.node)
        send = observer.send
        observer.send = lambda method, target, headers, *more: send(method, target, {**headers, "user-agent": "a"},
                                                                    *more)
        self.for_each_case(check)

    def test_users_create_and_see_only_their_own_buckets(self):
        def listed(client):
            return [name.text for name in client.ok("GET").xml.iterfind("Buckets/Bucket/Name")]
        user = self.new_user()
        self.assertEqual(listed(user), [])
        self.assert_code(self.anonymous.request("GET"), 403, "AccessDenied")
        self.assert_code(self.anonymous.request("PUT", "nobodys"), 403, "AccessDenied")
        self.assert_code(user.request("PUT", self.bucket), 409, "BucketAlreadyExists")
        user.create_bucket("their-own")
        self.assertEqual(listed(user), ["their-own"])
        self.assertNotIn("their-own", listed(self.owner))
        self.set_user_policy(user, statement("Deny", ["s3:CreateBucket", "s3:ListAllMyBuckets"], "*"))
        self.assert_code(user.request("GET"), 403, "AccessDenied")
        self.assert_code(user.request("PUT", "their-second"), 403, "AccessDenied")
        self.assertEqual({"nobodys", "their-own", "their-second"} & set(listed(self.admin)), {"their-own"})

    def test_a_bucket_is_listed_for_whoever_may_list_its_top_folder(self):
        user = self.new_user()
        top = {"StringEquals": {"s3:prefix": ["", "home/"], "s3:delimiter": "/"}}
        self.set_user_policy(user, statement("Allow", "s3:ListBucket", self.bucket, Condition=top))
        self.assertEqual([name.text for name in user.ok("GET").xml.iterfind("Buckets/Bucket/Name")], [self.bucket])

    def test_links_have_the_scheme_that_a_proxy_names(self):
        body = tenants.form_body(self.owner.form_fields(self.bucket, "k"), b"data")
        posted = self.owner.unsigned("POST", f"/{self.bucket}", {
            "content-type": f"multipart/form-data; boundary={tenants.FORM_BOUNDARY}", "x-forwarded-proto": "https"},
            body)
        self.assertRegex(posted.headers["location"], "^https://")

    def test_a_preflight_needs_a_cors_rule_and_grants_nothing(self):
        asking = {"origin": "http://page.example", "access-control-request-method": "GET"}
        self.owner.put(self.bucket, "key", b"private")
        self.assert_code(self.anonymous.request("OPTIONS", self.bucket, "key", headers=asking), 403, "AccessForbidden")
        self.owner.configure(self.bucket, "cors", DOCUMENTS["cors"])
        self.assert_code(self.anonymous.request("OPTIONS", self.bucket, "key", headers=asking), 200)
        self.assert_code(self.anonymous.request("GET", self.bucket, "key", headers=asking), 403, "AccessDenied")

    def test_assuming_another_users_role_needs_that_action(self):
        user, role = self.new_user(), f"arn:aws:iam:::role/{self.owner.name}"
        allow = {"Effect": "Allow", "Action": "sts:AssumeRole", "Resource": role}
        self.assertEqual(self.anonymous.assume_role(RoleArn=role).status, 403)
        self.assertEqual(user.assume_role(RoleArn=role).status, 403)
        self.set_user_policy(user, allow)
        session = user.session(RoleArn=role)
        session.put(self.bucket, "key", b"as the owner")
        self.set_user_policy(user, allow, {**allow, "Effect": "Deny"})
        self.assertEqual(user.assume_role(RoleArn=role).status, 403)
        self.assert_code(session.request("GET", self.bucket, "key"), 403, "AccessDenied")


if __name__ == "__main__":
    suite.main()
