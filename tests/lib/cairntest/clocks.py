"""A node whose calendar a test can set, and objects that a wrong calendar would destroy."""

import glob
import os

from cairntest import swift, tenants
from cairntest.cluster import Member, eventually

DAY = 86400
YEARS = 1100 * DAY
LIFECYCLE = """<LifecycleConfiguration><Rule><ID>r</ID><Status>Enabled</Status><Filter><Prefix></Prefix></Filter>
<Expiration><Days>400</Days></Expiration>
<NoncurrentVersionExpiration><NoncurrentDays>400</NoncurrentDays></NoncurrentVersionExpiration>
<AbortIncompleteMultipartUpload><DaysAfterInitiation>7</DaysAfterInitiation></AbortIncompleteMultipartUpload>
</Rule></LifecycleConfiguration>"""
LOCK = """<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>
<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>365</Days></DefaultRetention></Rule></ObjectLockConfiguration>"""


class SkewedMember(Member):
    def __init__(self, *arguments, **more):
        super().__init__(*arguments, **more)
        self.set_clock(0)

    def set_clock(self, seconds_ahead):
        (self.folder / "next").write_text(f"{seconds_ahead:+}\n")
        os.replace(self.folder / "next", self.folder / "offset")

    def arguments(self):
        library = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
        if not library:
            raise AssertionError("libfaketime is missing: run scripts/setup.sh")
        # With glibc's malloc, because libfaketime hangs with jemalloc.
        return ["env", f"LD_PRELOAD={library[0]} libc.so.6 libstdc++.so.6", "FAKETIME_CACHE_DURATION=1",
                f"FAKETIME_TIMESTAMP_FILE={self.folder / 'offset'}", "FAKETIME_DONT_FAKE_MONOTONIC=1",
                "FAKETIME_FORCE_MONOTONIC_FIX=0", *super().arguments()]


def wait_for_problem(node, code, present=True):
    def found():
        return [problem for problem in node.health()["problems"] if problem["code"] == code]
    eventually(lambda: bool(found()) == present, f"health {'has' if present else 'no longer has'} {code}")
    return found()


class Perishables:
    """A bucket with lifecycle rules and a default retention. It has two versions, an upload, and a Swift expiry."""

    WHOLE = ["expiring", "locked", "locked", "upload"]

    def __init__(self, node, name):
        self.name = name
        owner = swift.User(node, name)
        self.user = tenants.User(node.endpoint(), name, owner.access_key, owner.secret_key)
        self.user.ok("PUT", name, headers={"x-amz-bucket-object-lock-enabled": "true"})
        self.user.configure(name, "object-lock", LOCK)
        self.user.configure(name, "lifecycle", LIFECYCLE)
        self.version = None

    def fill(self, node, stamp=None):
        user = self.user.at(node)
        for _ in range(2):
            put = user.put(self.name, "locked", b"x", tenants.content_md5(b"x"), stamp=stamp)
        self.version = put.headers["x-amz-version-id"]
        user.ok("POST", self.name, "upload", [("uploads", "")], stamp=stamp)
        token = swift.authenticate(node, self.name, user.access_key, user.secret_key).headers["X-Auth-Token"]
        swift.Client(node, self.name, token).ok("PUT", f"{self.name}/expiring", {"X-Delete-After": str(DAY)}, b"x")
        return self

    def content(self, node, stamp=None):
        """A delete marker is listed as such."""
        pages = [self.user.at(node).ok("GET", self.name, query=[(kind, "")], stamp=stamp).xml
                 for kind in ("versions", "uploads")]
        return ["marker" if entry.tag == "DeleteMarker" else entry.findtext("Key")
                for page in pages for entry in page if entry.find("Key") is not None]

    def delete_version(self, node, stamp=None):
        return self.user.at(node).request("DELETE", self.name, "locked", [("versionId", self.version)], stamp=stamp)
