#!/usr/bin/env python3
"""Ways to let others in: policies with conditions, ACLs, forms, old signatures and temporary credentials."""

import base64
import email.utils
import hashlib
import hmac
import pathlib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import s3, suite, tenants  # noqa: E402
from cairntest.tenants import policy, statement  # noqa: E402


class Sharing(tenants.TenantTest):
    def setUp(self):
        super().setUp()
        self.owner.put(self.bucket, "key", b"content")

    def reads(self, client, key="key"):
        return client.request("GET", self.bucket, key).status

    def test_a_variable_gives_each_user_a_folder(self):
        ann, ben = self.new_user("ann"), self.new_user("ben")
        self.owner.configure(self.bucket, "policy", policy(
            statement("Allow", ["s3:GetObject", "s3:PutObject"], self.bucket + "/${aws:username}/*", "*"),
            statement("Allow", "s3:ListBucket", self.bucket, "*",
                      Condition={"StringLike": {"s3:prefix": "${aws:username}/*"}})))
        ann.put(self.bucket, f"{ann.name}/diary", b"mine")
        self.assertEqual(list(ann.list_keys(self.bucket, prefix=f"{ann.name}/")), [f"{ann.name}/diary"])
        self.assertEqual([self.reads(client, f"{ann.name}/diary") for client in (ann, self.owner, ben, self.anonymous)],
                         [200, 200, 403, 403])
        # Only those who may list a key learn that it is missing.
        self.assertEqual([self.reads(client, f"{ann.name}/none") for client in (ann, ben)], [404, 403])
        self.assert_code(ann.request("GET", self.bucket), 403, "AccessDenied")

    def test_conditions_see_the_address_and_the_tags(self):
        self.owner.put(self.bucket, "tagged", b"", {"x-amz-tagging": "share=yes"})
        for condition, expected in (({"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}}, [200, 200]),
                                    ({"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}, [403, 403]),
                                    ({"Bool": {"aws:SecureTransport": "true"}}, [403, 403]),
                                    ({"StringEquals": {"s3:ExistingObjectTag/share": "yes"}}, [403, 200])):
            self.owner.configure(self.bucket, "policy", policy(
                statement("Allow", "s3:GetObject", f"{self.bucket}/*", "*", Condition=condition)))
            self.assertEqual([self.reads(self.anonymous, key) for key in ("key", "tagged")], expected, condition)

    def test_a_users_policy_applies_to_the_next_request(self):
        user = self.new_user()
        self.assertEqual(self.reads(user), 403)
        self.set_user_policy(user, statement("Allow", "s3:Get*", f"{self.bucket}/*"))
        self.assertEqual(self.reads(user), 200)
        self.assert_code(user.request("DELETE", self.bucket, "key"), 403, "AccessDenied")
        self.set_user_policy(user, statement("Allow", "s3:Get*", "another/*"))
        self.assertEqual(self.reads(user), 403)

    def test_the_public_access_block_ends_public_grants_only(self):
        friend, stranger = self.new_user(), self.new_user()
        everyone = 'uri="http://acs.amazonaws.com/groups/global/AllUsers"'
        self.owner.configure(self.bucket, "acl", "", key="key",
                             headers={"x-amz-grant-read": f'id="{friend.name}", {everyone}'})
        public = policy(statement("Allow", "s3:GetObject", f"{self.bucket}/*", "*"))
        self.owner.configure(self.bucket, "policy", public)
        self.assertEqual([self.reads(client) for client in (friend, stranger, self.anonymous)], [200, 200, 200])
        switches = "".join(f"<{name}>true</{name}>" for name in (
            "BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets"))
        self.owner.configure(self.bucket, "publicAccessBlock",
                             f"<PublicAccessBlockConfiguration>{switches}</PublicAccessBlockConfiguration>")
        self.assertEqual([self.reads(client) for client in (friend, stranger, self.anonymous)], [200, 403, 403])
        self.assert_code(self.far.try_configure(self.bucket, "policy", public), 403, "AccessDenied")
        self.assert_code(self.far.request("PUT", self.bucket, "new", headers={"x-amz-acl": "public-read"}), 403)

    def test_enforced_ownership_turns_acls_off(self):
        self.owner.put(self.bucket, "key", b"", {"x-amz-acl": "public-read"})
        self.assertEqual(self.reads(self.anonymous), 200)
        self.owner.configure(self.bucket, "ownershipControls", "<OwnershipControls><Rule><ObjectOwnership>"
                             "BucketOwnerEnforced</ObjectOwnership></Rule></OwnershipControls>")
        self.assertEqual(self.reads(self.anonymous), 403)
        self.assert_code(self.far.request("PUT", self.bucket, "key", headers={"x-amz-acl": "public-read"}), 400,
                         "AccessControlListNotSupported")

    def test_a_form_uploads_only_what_its_policy_allows(self):
        fields = self.owner.form_fields(self.bucket, "posted", [["content-length-range", 2, 100_000]])

        def post(fields, content=b"content"):
            return self.anonymous.post_form(self.bucket, tenants.form_body(fields, content))
        self.assert_code(post(fields, b"x"), 400, "EntityTooSmall")
        self.assert_code(post(fields, bytes(100_001)), 400, "EntityTooLarge")
        self.assert_code(post({**fields, "key": "another"}), 403, "AccessDenied")
        self.assert_code(post({**fields, "acl": "public-read"}), 403, "AccessDenied")
        self.assert_code(post({**fields, "x-amz-signature": "0" * 64}), 403, "SignatureDoesNotMatch")
        self.assert_code(post(self.owner.form_fields(self.bucket, "posted", expiration="2020-01-01T00:00:00Z")), 403)
        self.assertEqual(list(self.owner.list_keys(self.bucket)), ["key"])
        content = f"\r\n--{tenants.FORM_BOUNDARY[:-1]}\r\n".encode() * 4000
        self.assert_code(post(fields, content), 204)
        self.assertEqual(self.owner.get(self.bucket, "posted").body, content)

    def test_signature_version_2_in_a_header_and_in_a_link(self):
        path = f"/{self.bucket}/key"

        def sign(when):
            text = f"GET\n\n\n{when}\n{path}".encode()
            return base64.b64encode(hmac.new(self.owner.secret_key.encode(), text, hashlib.sha1).digest()).decode()

        def link(expires):
            return path + "?" + s3.canonical_query([("AWSAccessKeyId", self.owner.access_key),
                                                    ("Expires", str(expires)), ("Signature", sign(expires))])
        date, now = email.utils.formatdate(usegmt=True), int(time.time())
        headers = {"date": date, "authorization": f"AWS {self.owner.access_key}:{sign(date)}"}
        self.assertEqual(self.anonymous.unsigned("GET", path, headers).body, b"content")
        self.assert_code(self.anonymous.unsigned("DELETE", path, headers), 403, "SignatureDoesNotMatch")
        self.assertEqual(self.anonymous.unsigned("GET", link(now + 600)).body, b"content")
        self.assert_code(self.anonymous.unsigned("GET", link(now + 600) + "&acl"), 403, "SignatureDoesNotMatch")
        self.assert_code(self.anonymous.unsigned("GET", link(now - 600)), 403, "AccessDenied")

    def test_a_session_policy_only_takes_rights_away(self):
        reading = policy(statement("Allow", "s3:GetObject", "*"))
        session = self.owner.session(Policy=reading, DurationSeconds="900").at(self.nodes[0])
        self.assertEqual(self.reads(session), 200)
        self.assert_code(session.request("DELETE", self.bucket, "key"), 403, "AccessDenied")
        self.assertEqual(session.assume_role().status, 403)
        self.assertEqual(self.reads(self.new_user().session(Policy=reading)), 403)

    def test_temporary_credentials_need_their_own_token(self):
        session = self.owner.session(Policy=policy(statement("Allow", "s3:GetObject", "*")))
        widened = base64.b64encode(base64.b64decode(session.token).replace(b"s3:GetObject", b"s3:*")).decode()
        for session.token in (None, "not a token", self.owner.session().token, widened):
            self.assert_code(session.request("GET", self.bucket, "key"), 400, "InvalidToken")

    def test_temporary_credentials_expire(self):
        # The shortest session lasts 15 minutes, so the owner signs a token of its own with the key that it has.
        session = self.owner.session()
        claims = base64.b64decode(session.token).decode().split("\n")[1:]

        def expiring_in(seconds):
            text = "\n".join([*claims[:4], str(int(time.time()) + seconds), *claims[5:]])
            secret, signature = (hmac.new(self.owner.secret_key.encode(), f"cairn session {use}\n{text}".encode(),
                                          hashlib.sha256).hexdigest() for use in ("secret", "token"))
            return tenants.User(session.netloc, session.name, session.access_key, secret[:40],
                                base64.b64encode(f"{signature}\n{text}".encode()).decode())
        self.assertEqual(self.reads(expiring_in(600)), 200)
        self.assert_code(expiring_in(-1).request("GET", self.bucket, "key"), 400, "ExpiredToken")

    def test_a_condition_sees_every_value_of_a_repeated_header(self):
        self.owner.configure(self.bucket, "policy", policy(statement(
            "Allow", ["s3:PutObject", "s3:PutObjectAcl"], self.bucket + "/*", "*",
            Condition={"StringEquals": {"s3:x-amz-grant-read": f"id={self.owner.name}"}})))
        allowed = {"x-amz-grant-read": f"id={self.owner.name}"}
        self.assertEqual(self.anonymous.request("PUT", self.bucket, "one", headers=allowed).status, 200)
        both = {**allowed, "X-Amz-Grant-Read": "id=admin"}
        self.assert_code(self.anonymous.request("PUT", self.bucket, "two", headers=both), 403, "AccessDenied")

    def test_parts_are_allowed_by_the_acl_that_their_upload_began_with(self):
        guest, acl = self.new_user(), "bucket-owner-full-control"
        self.owner.configure(self.bucket, "policy", policy(statement(
            "Allow", ["s3:PutObject", "s3:PutObjectAcl"], self.bucket + "/*", guest.name,
            Condition={"StringEquals": {"s3:x-amz-acl": acl}})))
        self.assert_code(guest.request("POST", self.bucket, "big", [("uploads", "")]), 403, "AccessDenied")
        upload = guest.ok("POST", self.bucket, "big", [("uploads", "")], {"x-amz-acl": acl}).xml.findtext("UploadId")
        part = guest.put(self.bucket, "big", b"part", query=[("uploadId", upload), ("partNumber", "1")]).etag
        guest.complete(self.bucket, "big", upload, [(1, part)])
        self.assertEqual(self.owner.get(self.bucket, "big").body, b"part")

    def test_temporary_credentials_end_with_their_user(self):
        user = self.new_user()
        session = user.session()
        session.ok("GET")
        tenants.answer(self.node, "user", "disable", user.name)
        self.assertEqual([client.request("GET").status for client in (user, session)], [403, 403])

    def test_mfa_delete_is_refused_and_leaves_versioning_off(self):
        document = ("<VersioningConfiguration><Status>Enabled</Status><MfaDelete>Enabled</MfaDelete>"
                    "</VersioningConfiguration>")
        self.assert_code(self.owner.try_configure(self.bucket, "versioning", document), 501, "NotImplemented")
        self.assertNotIn(b"Enabled", self.owner.ok("GET", self.bucket, query=[("versioning", "")]).body)

    def test_a_guest_cannot_link_to_what_a_policy_denies_it(self):
        guest = self.new_user()
        self.owner.put(self.bucket, "secret/plan", b"the plan")
        self.set_user_policy(guest, statement("Allow", "s3:*", [self.bucket, f"{self.bucket}/*"]),
                             statement("Deny", "s3:GetObject", f"{self.bucket}/secret/*"))
        send = guest.swift()
        send.account = self.owner.swift().account
        for headers in ({"x-object-manifest": f"{self.bucket}/s"}, {"x-symlink-target": f"{self.bucket}/secret/plan"}):
            self.assertEqual(send("PUT", f"/{self.bucket}/link", {"content-length": "0", **headers}).status, 403)
        allowed = {"content-length": "0", "x-symlink-target": f"{self.bucket}/key"}
        self.assertEqual(send("PUT", f"/{self.bucket}/link", allowed).status, 201)


if __name__ == "__main__":
    suite.main()
