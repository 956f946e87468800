#!/usr/bin/env python3
"""A policy protects what its author thinks it does: warnings, limited users and keys, and names that are used again."""

import json
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import suite, tenants  # noqa: E402
from cairntest.tenants import User, answer, policy, statement  # noqa: E402


class UserLimits(tenants.TenantTest):
    def file_with(self, *statements):
        path = self.tmp / "policy.json"
        path.write_text(policy(*statements))
        return path

    def printed(self, *arguments):
        done = self.node.cli(*arguments)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def client_of(self, made):
        return User(self.node.endpoint(), made["user"], made["access_key"], made["secret_key"])

    def read(self, user, key):
        return user.request("GET", self.bucket, key).status

    def test_setting_a_policy_warns_of_its_gaps(self):
        user = self.new_user()
        path = self.file_with(statement("Allow", "s3:*", f"{self.bucket}/*"),
                              statement("Deny", ["s3:GetObject", "s3:DeleteObject"], "misspelt\x1b[2J/*"))
        said = self.printed("user", "policy", "set", user.name, path)
        for part in ("s3:ListBucket", "s3:GetObjectVersion", "s3:DeleteObjectVersion", r"bucket 'misspelt\x1b[2J'",
                     "can also create buckets"):
            self.assertIn(part, said)
        self.assertEqual(len(answer(self.node, "user", "policy", "set", user.name, path)["warnings"]), 4)

        path = self.file_with(statement("Allow", "s3:*", [self.bucket, f"{self.bucket}/*"]))
        self.assertEqual(self.printed("user", "policy", "set", user.name, path, "--limited"),
                         f"set the policy of user {user.name}\n")
        self.assertIn("is limited to what its own policy allows", self.printed(
            "bucket", "policy", "set", self.bucket, self.file_with(statement("Allow", "s3:*", "*", user.name))))

    def test_a_bucket_s_policy_warns_of_a_user_that_does_not_exist(self):
        denial = statement("Deny", "s3:PutObject", f"{self.bucket}/*", "nobody")
        warning = "statement 1 names the user 'nobody', who does not exist"
        self.assertIn(warning, self.printed("bucket", "policy", "set", self.bucket, self.file_with(denial)))
        response = self.owner.configure(self.bucket, "policy", policy(denial))
        self.assertEqual(response.headers["x-cairn-warning"], warning)

        self.owner.configure(self.bucket, "policy", policy(statement("Allow", "s3:*", "*", "awaited")))
        self.assertIn(f"the policy of bucket '{self.bucket}' already", self.printed("user", "create", "awaited"))

    def test_a_limited_user_has_only_what_its_policy_allows(self):
        user = self.new_user()
        user.create_bucket(user.name)
        self.owner.put(self.bucket, "open/k", b"x")
        self.owner.put(self.bucket, "granted", b"x", {"x-amz-grant-read": f"id={user.name}"})
        self.owner.configure(self.bucket, "policy", policy(statement("Allow", "s3:PutObject", "*", user.name)))
        self.set_user_policy(user, statement("Allow", "s3:GetObject", f"{self.bucket}/open/*"))
        session, swift = user.session(), user.swift()

        def besides(number):
            return [user.request("PUT", f"{user.name}-{number}").status, user.request("PUT", user.name, "k").status,
                    user.request("PUT", self.bucket, "k").status, self.read(user, "granted"),
                    user.request("GET").status, session.request("PUT", user.name, "k").status,
                    swift("PUT", f"/{user.name}-swift{number}").status,
                    swift("POST", "", {"x-account-meta-temp-url-key": "k"}).status]

        self.assertTrue(answer(self.node, "user", "update", user.name, "--limited")["limited"])
        self.crash()
        self.assertEqual(besides(1), [403] * 8)
        self.assertEqual(self.read(user, "open/k"), 200)
        self.assertIn("can do nothing", self.printed("user", "policy", "remove", user.name))
        self.assertEqual(self.read(user, "open/k"), 403)
        answer(self.node, "user", "update", user.name, "--no-limited")
        self.assertEqual(besides(2), [200] * 6 + [201, 204])
        self.assertIn("can't be limited", self.node.cli("user", "update", "admin", "--limited").stderr)

    def test_a_key_s_policy_only_takes_rights_away(self):
        self.owner.put(self.bucket, "a", b"x")
        self.owner.put(self.bucket, "b", b"x")
        path = self.file_with(statement("Allow", "s3:GetObject", f"{self.bucket}/a"))
        for name, expected in ((self.owner.name, 200), ("admin", 200), (self.new_user().name, 403)):
            key = self.client_of(answer(self.node, "key", "create", "--user", name, "--policy", path))
            wide = key.session(Policy=policy(statement("Allow", "s3:*", "*")))
            self.assertEqual([self.read(client, k) for client in (key, wide) for k in "ab"], [expected, 403] * 2, name)
            self.assertEqual(key.swift()("PUT", "/container").status, 403)
        self.assertIn("(with a policy)", self.printed("key", "list"))

    def test_a_new_user_inherits_nothing_from_its_name(self):
        old, other, bucket = self.new_user(), self.new_user(), self.bucket
        by_name = {"StringEquals": {"aws:username": old.name}}
        self.owner.configure(bucket, "acl", "", headers={"x-amz-grant-write": f"id={old.name}"})
        old.put(bucket, "owned", b"x", {"x-amz-acl": "bucket-owner-read"})
        self.owner.put(bucket, "granted", b"x", {"x-amz-grant-read": f"id={old.name},id={other.name}"})
        for key in ("principal", "condition"):
            self.owner.put(bucket, key, b"x")
        self.owner.configure(bucket, "policy", policy(
            statement("Allow", "s3:GetObject", f"{bucket}/principal", Principal={"AWS": [old.name, other.name]}),
            statement("Allow", "s3:GetObject", f"{bucket}/condition", "*", Condition=by_name)))
        swift = self.owner.swift()
        self.assertEqual(swift("PUT", "/by-swift", {"x-container-read": f"{old.name},{other.name}"}).status, 201)
        self.assertEqual(swift("PUT", "/by-swift/k").status, 201)
        shared = other.swift()
        account_acl = json.dumps({"admin": [old.name]})
        self.assertEqual(shared("POST", "", {"x-account-access-control": account_acl}).status, 204)
        role = f"arn:aws:iam:::role/{old.name}"
        self.set_user_policy(other, {"Effect": "Allow", "Action": "sts:AssumeRole", "Resource": role})

        def rights(user):
            send = user.swift()
            send.account = shared.account
            return [*(self.read(user, key) for key in ("owned", "granted", "principal", "condition")),
                    user.request("PUT", bucket, "new").status, user.request("GET", "by-swift", "k").status,
                    send("GET", "?format=json").status, other.assume_role(RoleArn=role).status]

        self.assertEqual(rights(old), [200] * 8)
        self.assertIn(f"revoked its grants in the policy of bucket '{bucket}'",
                      self.printed("user", "remove", old.name))
        made = answer(self.node, "user", "create", old.name)
        self.assertEqual(made["warnings"], [])
        new = self.client_of(made)
        self.crash()
        self.assertEqual(rights(new), [403] * 8)
        self.assertEqual([self.read(other, "granted"), self.read(other, "principal"),
                          other.request("GET", "by-swift", "k").status], [200] * 3)

        # A canned ACL names the object's owner, who is the removed user.
        self.owner.configure(bucket, "acl", "", key="owned", headers={"x-amz-acl": "bucket-owner-full-control"})
        self.assertEqual(self.read(new, "owned"), 403)
        self.owner.configure(bucket, "acl", "", key="granted", headers={"x-amz-grant-read": f"id={new.name}"})
        self.assertEqual(self.read(new, "granted"), 200)


if __name__ == "__main__":
    suite.main()
