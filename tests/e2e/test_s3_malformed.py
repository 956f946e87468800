#!/usr/bin/env python3
"""A malformed policy, rule or form gets S3's error and changes nothing."""

import json
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import suite, tenants  # noqa: E402
from cairntest.tenants import policy, statement  # noqa: E402

ALLOW = statement("Allow", "s3:GetObject", "*", "*")
CORS_RULE = "<CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod></CORSRule>"
LIFECYCLE_RULE = "<Rule><Status>Enabled</Status><Filter/><Expiration><Days>9</Days></Expiration></Rule>"
QUEUE = ("<QueueConfiguration><Queue>arn:cairn:sqs::unused:webhook</Queue><Event>s3:ObjectAcl:Put</Event>"
         "</QueueConfiguration>")
GRANT = ("<Grant><Grantee><URI>http://acs.amazonaws.com/groups/global/AllUsers</URI></Grantee>"
         "<Permission>READ</Permission></Grant>")
LOCK = ("<ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days>"
        "</DefaultRetention></Rule>")
ENCRYPTION = ("<Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm>"
              "</ApplyServerSideEncryptionByDefault></Rule>")


def tags(*keys):
    return "<TagSet>" + "".join(f"<Tag><Key>{key}</Key><Value>v</Value></Tag>" for key in keys) + "</TagSet>"


def grants(text):
    return f"<AccessControlList>{text}</AccessControlList>"


# Subresource, root element, valid content, and invalid contents with their error codes.
DOCUMENTS = [
    ("versioning", "VersioningConfiguration", "<Status>Enabled</Status>", [("<Status>Off</Status>", "MalformedXML")]),
    ("cors", "CORSConfiguration", CORS_RULE, [
        (CORS_RULE * 101, "MalformedXML"), (CORS_RULE + CORS_RULE.replace("GET", "PATCH"), "InvalidRequest"),
        (CORS_RULE.replace("*", "*.*"), "InvalidRequest")]),
    ("lifecycle", "LifecycleConfiguration", LIFECYCLE_RULE, [
        (LIFECYCLE_RULE * 1001, "MalformedXML"), (LIFECYCLE_RULE + LIFECYCLE_RULE.replace("9", "0"), "InvalidArgument"),
        (LIFECYCLE_RULE.replace("<Filter/>", "<Filter><Prefx>tmp/</Prefx></Filter>"), "MalformedXML"),
        (LIFECYCLE_RULE.replace("Expiration", "Transition"), "InvalidStorageClass")]),
    ("notification", "NotificationConfiguration", QUEUE, [
        (QUEUE * 21, "MalformedXML"), (QUEUE.replace("unused", "unknown"), "InvalidArgument"),
        (QUEUE.replace("ObjectAcl", "ObjectRestore"), "InvalidArgument")]),
    ("tagging", "Tagging", tags("a"), [(tags(*range(51)), "InvalidTag"), (tags("b", "b"), "InvalidTag"),
                                       (tags("k" * 129), "InvalidTag")]),
    ("acl", "AccessControlPolicy", grants(GRANT), [(grants(GRANT * 101), "MalformedACLError"),
                                                   (grants(GRANT.replace("READ", "ALL")), "MalformedACLError")]),
    ("object-lock", "ObjectLockConfiguration", LOCK, [(LOCK.replace(">1<", ">0<"), "InvalidRetentionPeriod"),
                                                      (LOCK.replace("GOVERNANCE", "STRICT"), "MalformedXML")]),
    ("encryption", "ServerSideEncryptionConfiguration", ENCRYPTION, [
        (ENCRYPTION.replace("AES256", "DES"), "MalformedXML"),
        (ENCRYPTION.replace("AES256", "aws:kms"), "InvalidArgument")]),
    ("ownershipControls", "OwnershipControls", "<Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule>", [
        ("<Rule><ObjectOwnership>Nobody</ObjectOwnership></Rule>", "InvalidArgument")]),
    ("publicAccessBlock", "PublicAccessBlockConfiguration", "<BlockPublicAcls>true</BlockPublicAcls>", [
        ("<BlockPublicAcls>yes</BlockPublicAcls>", "MalformedXML")]),
]


class Malformed(tenants.TenantTest):
    def assert_all_refused(self, name, valid, invalid):
        self.owner.configure(self.bucket, name, valid)
        before = self.far.ok("GET", self.bucket, query=[(name, "")]).body
        for document, code in invalid:
            with self.subTest(name=name, document=document[:200]):
                self.assert_code(self.owner.try_configure(self.bucket, name, document), 400, code)
                self.assertEqual(self.far.ok("GET", self.bucket, query=[(name, "")]).body, before)

    def test_a_malformed_configuration_leaves_the_old_one(self):
        tenants.answer(self.node, "webhook", "create", "unused", f"{self.node.url}/no-such-bucket")
        for name, root, content, invalid in DOCUMENTS:
            valid = f"<{root}>{content}</{root}>"
            broken = [valid[:-2], f"<Other>{content}</Other>", f"<{root}>{content}<Unknown/></{root}>",
                      f"<{root}>{'<a>' * 1000}{'</a>' * 1000}</{root}>"]
            self.assert_all_refused(name, valid, [
                *[(f"<{root}>{text}</{root}>", code) for text, code in invalid],
                *[(text, "MalformedXML") for text in broken],
                (valid + " " * (256 << 10), "MaxMessageLengthExceeded")])

    def test_a_malformed_policy_leaves_the_old_one(self):
        valid = policy(statement("Deny", "s3:GetObject", "*", "*"))
        invalid = [valid[:-1], "[" * 10_000, policy(), policy(*[ALLOW] * 300),
                   policy(ALLOW).replace('"Effect"', '"Effect": "Deny", "Effect"'),
                   *[policy(ALLOW, {**ALLOW, **change}) for change in (
                       {"Effect": "allow"}, {"Action": "s3:GetObjekt"}, {"Resource": "bucket"}, {"Conditions": {}},
                       {"Principal": {"Service": "x"}}, {"Condition": {"IpAddress": {"aws:SourceIp": "nowhere"}}},
                       {"Condition": {"StringEquals": {"aws:Unknown": "x"}}})]]
        self.assert_all_refused("policy", valid, [(text, "MalformedPolicy") for text in invalid])
        response = self.owner.assume_role(Policy=valid[:-1])
        self.assertEqual((response.status, response.xml.findtext("Error/Code")), (400, "MalformedPolicyDocument"))

    def test_a_malformed_form_leaves_the_old_object(self):
        self.owner.put(self.bucket, "key", b"old")
        fields = self.owner.form_fields(self.bucket, "key")
        whole = tenants.form_body(fields, b"new" * 50_000)

        def with_policy(text):
            return tenants.form_body({"key": "key", **self.owner.sign_form(lambda _: text)}, b"new")
        for body, code in (
                (b"", "MalformedPOSTRequest"), (whole[:100], "MalformedPOSTRequest"),
                (whole[:-1000], "InvalidRequest"),
                (whole.replace(b'name="file"', b'name="key"').replace(b"new" * 50_000, b""), "InvalidArgument"),
                (whole.replace(b'name="key"', b'name="other"'), "InvalidArgument"),
                (tenants.form_body({"x-ignore-a": "a" * 100_000, **fields}, b"new"), "MaxMessageLengthExceeded"),
                (with_policy("{"), "InvalidPolicyDocument"), (with_policy("[" * 5000), "InvalidPolicyDocument"),
                (with_policy(json.dumps({"expiration": "soon", "conditions": []})), "InvalidPolicyDocument")):
            with self.subTest(body=body[:100], code=code):
                self.assert_code(self.anonymous.post_form(self.bucket, body), 400, code)
                self.assertEqual(self.owner.get(self.bucket, "key").body, b"old")
        self.assert_code(self.anonymous.post_form(self.bucket, whole), 204)


if __name__ == "__main__":
    suite.main()
