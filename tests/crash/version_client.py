"""One client of version_looper.py, with a bucket, keys and a model (version_model.py) of its own."""

import base64
import calendar
import collections
import hashlib
import http.client
import random
import time

from model import Violation
from pattern import Body
from version_model import EXPIRING, KEPT_NONCURRENT, NULL, TRIMMED, History, Lock, Version
from version_model import with_lock, with_newest, without

SIZES = [32, 5000, 20_000, 200_000]
MOST_VERSIONS = 8
COMPLIANCE_SECONDS = 4  # The end of a run waits for them.
DATE = "%Y-%m-%dT%H:%M:%S"
RULES = (f"<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter><Prefix>{EXPIRING}</Prefix></Filter>"
         "<Expiration><Date>2020-01-01T00:00:00Z</Date></Expiration></Rule>"
         f"<Rule><Status>Enabled</Status><Filter><Prefix>{TRIMMED}</Prefix></Filter><NoncurrentVersionExpiration>"
         f"<NewerNoncurrentVersions>{KEPT_NONCURRENT}</NewerNoncurrentVersions></NoncurrentVersionExpiration></Rule>"
         "</LifecycleConfiguration>")


def date_of(seconds):
    return time.strftime(DATE, time.gmtime(seconds)) + "Z"


def lock_of(headers):
    until = headers.get("x-amz-object-lock-retain-until-date")
    return Lock(headers.get("x-amz-object-lock-mode", ""),
                calendar.timegm(time.strptime(until[:19], DATE)) if until else 0,
                headers.get("x-amz-object-lock-legal-hold") == "ON")


def bypass_header(bypass):
    return {"x-amz-bypass-governance-retention": "true"} if bypass else {}


class VersionClient:
    """With `locking` the bucket has object lock and lifecycle rules. Otherwise it begins without versioning, which is
    then enabled and suspended at random."""

    def __init__(self, number, seed, locking):
        self.number, self.random, self.locking = number, random.Random(f"{seed} {number}"), locking
        self.bucket = f"versions-{number}"
        prefixes = ("kept/", EXPIRING, TRIMMED) if locking else ("kept/",)
        self.histories = [History(f"{prefix}{i}") for prefix in prefixes for i in range(2)]
        self.versioning = "Enabled" if locking else ""
        self.sizes = {}  # by ETag
        self.stored = set()  # the ETags of all versions that have existed
        self.counts = collections.Counter()
        self.problem = self.s3 = None

    def put_document(self, subresource, text, key=None, query=(), headers=None):
        digest = base64.b64encode(hashlib.md5(text.encode()).digest()).decode()
        return self.s3.request("PUT", self.bucket, key, query=[(subresource, ""), *query], body=text.encode(),
                               headers={"content-md5": digest, **(headers or {})})

    def configure(self, subresource, text):
        if (reply := self.put_document(subresource, text)).status != 200:
            raise Violation(f"{subresource} of {self.bucket}: {reply}")

    def make_bucket(self, webhook_arn):
        self.s3.ok("PUT", self.bucket, headers={"x-amz-bucket-object-lock-enabled": str(self.locking).lower()})
        self.configure("notification", f"<NotificationConfiguration><QueueConfiguration><Queue>{webhook_arn}</Queue>"
                       "<Event>s3:ObjectCreated:*</Event></QueueConfiguration></NotificationConfiguration>")
        if self.locking:
            self.configure("lifecycle", RULES)

    def run(self, stop):
        try:
            while not stop.is_set():
                self.step(self.random.choice(self.histories))
        except (OSError, http.client.HTTPException):
            pass  # The node has been killed.
        except Exception as problem:
            self.problem = problem

    def step(self, history):
        dice = self.random.random()
        version = self.random.choice(history.versions) if history.versions else None
        crowded = len(history.versions) >= MOST_VERSIONS
        if not version or (dice < 0.4 and not crowded):
            self.put(history)
        elif dice < 0.5 and not crowded:
            self.delete(history)
        elif dice < 0.8 or version.etag is None:
            self.delete_version(history, version, bypass=self.random.random() < 0.3)
        elif not self.locking:
            if dice > 0.96:
                self.switch_versioning()
        elif dice < 0.9:
            self.retain(history, version, self.draw_lock()._replace(hold=version.lock.hold), self.random.random() < 0.3)
        else:
            self.hold(history, version, not version.lock.hold)
        self.observe(history)

    def draw_lock(self):
        now = int(time.time())
        retention = self.random.choice([("", 0), ("", 0), ("COMPLIANCE", now + COMPLIANCE_SECONDS),
                                        ("GOVERNANCE", now + 3), ("GOVERNANCE", now + 86_400)])
        return Lock(*retention, hold=self.random.random() < 0.15)

    def change(self, history, after, send, forbidden=lambda now: False, version=None, lock=Lock()):
        """`forbidden` tells whether the lock of `version` forbids the request at a given time. `lock` is the one that
        the request sets. Returns the response if it succeeded."""
        before, began = history.versions, time.time()
        history.may_become(*([before] if forbidden(began + 60) else [before, after]))
        reply = send()
        # A rule may have removed the version meanwhile, and on a slow machine the new lock's date may have passed.
        missed = (reply.status == 404 and version is not None and version.id in history.due
                  or reply.status == 400 and lock.mode and lock.until <= time.time())
        if missed or (reply.status == 403 and forbidden(began)):
            history.may_become(before)
            self.counts["too late" if missed else "refused by a lock"] += 1
            return None
        if reply.status not in (200, 204):
            raise Violation(f"{history.key}, which has {before}: {reply}")
        if forbidden(time.time()):
            raise Violation(f"{history.key}: a lock has not protected {version}")
        history.may_become(after)
        return reply

    def add(self, history, etag, lock, send):
        version = Version(None if self.versioning == "Enabled" else NULL, etag, lock)
        before = history.versions
        reply = self.change(history, with_newest(before, version), send, lock=lock)
        if reply:
            history.may_become(with_newest(before, version._replace(id=reply.headers.get("x-amz-version-id", NULL))))
            self.stored.update([etag] if etag else [])

    def put(self, history):
        data = Body(self.number, 0, len(self.sizes) + 1, self.random.choice(SIZES)).data()
        etag = hashlib.md5(data).hexdigest()
        self.sizes[etag] = len(data)
        lock = self.draw_lock() if self.locking else Lock()
        headers = {"content-md5": base64.b64encode(bytes.fromhex(etag)).decode()}
        if lock.mode:
            headers["x-amz-object-lock-mode"] = lock.mode
            headers["x-amz-object-lock-retain-until-date"] = date_of(lock.until)
        if lock.hold:
            headers["x-amz-object-lock-legal-hold"] = "ON"
        self.add(history, etag, lock,
                 lambda: self.s3.request("PUT", self.bucket, history.key, body=data, headers=headers))
        self.counts["put"] += 1

    def delete(self, history):
        def send():
            return self.s3.request("DELETE", self.bucket, history.key)
        if self.versioning:
            self.add(history, None, Lock(), send)
        else:
            self.change(history, (), send)
        self.counts["delete"] += 1

    def delete_version(self, history, version, bypass):
        def send():
            return self.s3.request("DELETE", self.bucket, history.key, query=[("versionId", version.id)],
                                   headers=bypass_header(bypass))
        self.change(history, without(history.versions, version.id), send,
                    lambda now: version.lock.protects(now, bypass), version)
        self.counts["delete version"] += 1

    def retain(self, history, version, lock, bypass):
        text = f"<Mode>{lock.mode}</Mode><RetainUntilDate>{date_of(lock.until)}</RetainUntilDate>" if lock.mode else ""
        extends = lock.mode == version.lock.mode and lock.until >= version.lock.until

        def send():
            return self.put_document("retention", f"<Retention>{text}</Retention>", history.key,
                                     [("versionId", version.id)], bypass_header(bypass))
        self.change(history, with_lock(history.versions, version.id, lock), send,
                    lambda now: not extends and version.lock.retains(now, bypass), version, lock)
        self.counts["retention"] += 1

    def hold(self, history, version, on):
        def send():
            return self.put_document("legal-hold", f"<LegalHold><Status>{'ON' if on else 'OFF'}</Status></LegalHold>",
                                     history.key, [("versionId", version.id)])
        self.change(history, with_lock(history.versions, version.id, version.lock._replace(hold=on)), send,
                    version=version)
        self.counts["legal hold"] += 1

    def switch_versioning(self):
        wanted = "Suspended" if self.versioning == "Enabled" else "Enabled"
        self.configure("versioning", f"<VersioningConfiguration><Status>{wanted}</Status></VersioningConfiguration>")
        self.versioning = wanted
        self.counts["versioning"] += 1

    def observe(self, history, and_read=False):
        page = self.s3.ok("GET", self.bucket, query=[("versions", ""), ("prefix", history.key)]).xml
        seen = [Version(item.findtext("VersionId"), item.findtext("ETag", "").strip('"') or None, None)
                for item in page if item.tag in ("Version", "DeleteMarker")]
        if and_read:
            seen = list(filter(None, (self.read(history, version) for version in seen)))
        self.counts["by a rule"] += history.observe(seen, time.time())
        self.stored.update(version.etag for version in seen if version.etag)

    def read(self, history, version):
        """The version with its lock. None: it has been removed since it was listed."""
        if version.etag is None:
            return version
        reply = self.s3.ok("GET", self.bucket, history.key, query=[("versionId", version.id)], statuses=(200, 404))
        if reply.status == 404:
            return None
        if hashlib.md5(reply.body).hexdigest() != version.etag:
            raise Violation(f"{history.key}: {version} has other bytes")
        return version._replace(lock=lock_of(reply.headers))

    def check(self):
        """After a restart."""
        self.versioning = self.s3.ok("GET", self.bucket, query=[("versioning", "")]).xml.findtext("Status", "")
        for history in self.histories:
            self.observe(history, and_read=True)
            if history.key.startswith(EXPIRING):
                continue
            newest = history.versions[0].etag if history.versions else None
            if (self.s3.head(self.bucket, history.key).etag or None) != newest:
                raise Violation(f"{history.key}: the current version is not the newest of {history.versions}")

    def usage(self):
        """By the latest listings, as the admin API names it."""
        current = [self.sizes[h.versions[0].etag] for h in self.histories if h.versions and h.versions[0].etag]
        every = [self.sizes[version.etag] for h in self.histories for version in h.versions if version.etag]
        return {"objects": len(current), "bytes": sum(current), "versions": len(every), "version_bytes": sum(every)}

    def overdue(self):
        """What the rules still have to hide or remove."""
        found = []
        for history in self.histories:
            self.observe(history)
            if history.key.startswith(EXPIRING):
                found += [version for version in history.versions[:1] if version.etag]
            if history.key.startswith(TRIMMED):
                found += [v for v in history.versions[1 + KEPT_NONCURRENT:] if not v.lock.protects(time.time())]
        return found

    def delete_what_is_unlocked(self):
        """Returns the versions that are left."""
        for history in self.histories:
            for version in history.versions:
                if version.lock.hold:
                    self.hold(history, version, False)
            for version in reversed(history.versions):
                self.delete_version(history, version, bypass=self.locking)
            self.observe(history)
        return [version for history in self.histories for version in history.versions]
