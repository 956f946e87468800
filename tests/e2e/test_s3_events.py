#!/usr/bin/env python3
"""Event notifications reach their webhook at least once."""

import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import suite, tenants  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402
from cairntest.webhook import Receiver  # noqa: E402


class Events(tenants.TenantTest):
    def subscribe(self, name, status):
        receiver = self.enterContext(Receiver(status))
        tenants.answer(self.node, "webhook", "create", name, f"http://127.0.0.1:{receiver.server_port}/events")
        self.owner.configure(self.bucket, "notification", (
            f"<NotificationConfiguration><QueueConfiguration><Id>all</Id><Queue>arn:cairn:sqs::{name}:webhook</Queue>"
            "<Event>s3:ObjectCreated:*</Event><Event>s3:ObjectRemoved:*</Event><Filter><S3Key><FilterRule>"
            "<Name>prefix</Name><Value>in/</Value></FilterRule></S3Key></Filter></QueueConfiguration>"
            "</NotificationConfiguration>"))
        return receiver

    def test_events_outlast_a_failing_webhook_and_a_crash(self):
        receiver = self.subscribe("failing", 503)
        self.owner.set_versioning(self.bucket)
        self.far.put(self.bucket, "outside", b"")
        self.assert_code(self.anonymous.request("PUT", self.bucket, "in/refused"), 403)
        put = self.far.put(self.bucket, "in/a b", b"content")
        self.far.configure(self.bucket, "tagging", "<Tagging><TagSet/></Tagging>", key="in/a b")
        self.owner.copy(self.bucket, "in/copy", self.bucket, "outside")
        self.owner.multipart(self.bucket, "in/parts", [b"part"])
        self.anonymous.post_form(self.bucket, tenants.form_body(self.owner.form_fields(self.bucket, "in/form"), b"x"))
        marker = self.far.delete(self.bucket, "in/copy").headers["x-amz-version-id"]
        self.owner.ok("DELETE", self.bucket, "in/copy", query=[("versionId", marker)])
        expected = {("ObjectCreated:Put", "in/a+b"), ("ObjectCreated:Copy", "in/copy"),
                    ("ObjectCreated:CompleteMultipartUpload", "in/parts"), ("ObjectCreated:Post", "in/form"),
                    ("ObjectRemoved:DeleteMarkerCreated", "in/copy"), ("ObjectRemoved:Delete", "in/copy")}
        eventually(lambda: receiver.refused, "the webhook has refused events", 60)
        # More than one request to the webhook takes.
        for number in range(120):
            self.far.put(self.bucket, f"in/{number}", b"")
            expected.add(("ObjectCreated:Put", f"in/{number}"))
        self.node.kill()
        receiver.status = 200
        self.node.start()
        eventually(lambda: receiver.events() >= expected, "every event has arrived", 120)
        self.assertEqual(receiver.events(), expected)
        record = next(record for record in receiver.accepted if record["s3"]["object"]["key"] == "in/a+b")
        self.assertEqual((record["userIdentity"]["principalId"], record["responseElements"]["x-amz-request-id"]),
                         (self.owner.name, put.headers["x-amz-request-id"]))
        self.assertEqual((record["s3"]["configurationId"], record["s3"]["bucket"]["name"]), ("all", self.bucket))
        self.assertEqual([record["s3"]["object"][name] for name in ("size", "eTag", "versionId")],
                         [7, put.etag, put.headers["x-amz-version-id"]])

    def test_a_rule_with_minio_s_arn_gets_minio_s_messages(self):
        receiver = self.enterContext(Receiver(200))
        tenants.answer(self.node, "webhook", "create", "app", f"http://127.0.0.1:{receiver.server_port}/")
        self.owner.set_versioning(self.bucket)
        self.owner.configure(self.bucket, "object-lock", "<ObjectLockConfiguration><ObjectLockEnabled>Enabled"
                                                         "</ObjectLockEnabled></ObjectLockConfiguration>")
        self.owner.configure(self.bucket, "notification", (
            "<NotificationConfiguration><QueueConfiguration><Queue>arn:minio:sqs::app:webhook</Queue>"
            "<Event>s3:ObjectCreated:*</Event><Event>s3:ObjectCreated:PutTagging</Event>"
            "<Event>s3:ObjectRemoved:*</Event></QueueConfiguration></NotificationConfiguration>"))
        key = 'new/my "cat".jpg'
        put = self.owner.put(self.bucket, key, b"cat", {"content-type": "image/jpeg", "x-amz-meta-taken-by": "ann"})
        self.owner.configure(self.bucket, "tagging", "<Tagging><TagSet/></Tagging>", key=key)
        self.owner.configure(self.bucket, "legal-hold", "<LegalHold><Status>OFF</Status></LegalHold>", key=key)
        self.owner.delete(self.bucket, key)
        names = ["s3:ObjectCreated:Put", "s3:ObjectCreated:PutTagging", "s3:ObjectCreated:PutLegalHold",
                 "s3:ObjectRemoved:DeleteMarkerCreated"]
        eventually(lambda: len(receiver.messages) >= len(names), "every event has arrived", 60)
        self.assertEqual([(message["EventName"], message["Key"], [record["eventName"] for record in message["Records"]])
                          for message in receiver.messages], [(name, f"{self.bucket}/{key}", [name]) for name in names])
        created = receiver.messages[0]["Records"][0]["s3"]["object"]
        del created["sequencer"]
        self.assertEqual(created, {"key": "new%2Fmy+%22cat%22.jpg", "size": 3, "eTag": put.etag,
                                   "contentType": "image/jpeg",
                                   "userMetadata": {"content-type": "image/jpeg", "X-Amz-Meta-Taken-By": "ann"},
                                   "versionId": put.headers["x-amz-version-id"]})


if __name__ == "__main__":
    suite.main()
