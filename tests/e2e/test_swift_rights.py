#!/usr/bin/env python3
"""Every Swift operation, sent by every kind of requester: who is refused, and that a refusal changes nothing."""

import dataclasses
import json
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import suite, swift  # noqa: E402

# "reader" and "writer" are named by the ACLs of the container "box", and those with "account" by the account's ACL.
ADMINISTER = {"owner", "account-admin"}
CHANGE_ACCOUNT = ADMINISTER | {"account-writer"}
READ_ACCOUNT = CHANGE_ACCOUNT | {"account-reader"}
READ = READ_ACCOUNT | {"reader"}
WRITE = CHANGE_ACCOUNT | {"writer"}

MANIFEST = json.dumps([{"path": "/box/segment"}]).encode()


@dataclasses.dataclass
class Operation:
    allowed: set
    method: str
    path: str = ""
    query: str = ""
    headers: dict = dataclasses.field(default_factory=dict)
    body: bytes = b""
    needs: tuple = ()  # what it uses up: the owner's requests, sent before it


OBJECT = (("PUT", "box/doomed"),)
LARGE_OBJECT = (("PUT", "box/part", {}, b"x"),
                ("PUT", "box/doomed", {}, b'[{"path": "/box/part"}]', "multipart-manifest=put"))
OPERATIONS = [
    Operation(READ_ACCOUNT, "GET"),
    Operation(READ_ACCOUNT, "HEAD"),
    Operation(ADMINISTER, "POST", headers={"X-Account-Meta-Temp-Url-Key": "k"}),
    Operation(set(), "POST", headers={"X-Account-Meta-Quota-Bytes": "1"}),

    Operation(READ, "GET", "box"),
    Operation(READ, "HEAD", "box"),
    Operation(READ_ACCOUNT, "GET", "box", "versions"),
    Operation(READ_ACCOUNT, "GET", "private"),
    Operation(CHANGE_ACCOUNT, "PUT", "new"),
    Operation(CHANGE_ACCOUNT, "POST", "box", headers={"X-Container-Meta-Colour": "red"}),
    Operation(CHANGE_ACCOUNT, "POST", "new", headers={"X-Versions-Enabled": "true"}),
    Operation(ADMINISTER, "POST", "new", headers={"X-Container-Read": ".r:*"}),
    Operation(ADMINISTER, "PUT", "new", headers={"X-Container-Write": "someone"}),
    Operation(ADMINISTER, "POST", "new", headers={"X-Container-Meta-Temp-Url-Key": "k"}),
    Operation(ADMINISTER, "PUT", "archived", headers={"X-History-Location": "private"}),
    Operation(CHANGE_ACCOUNT, "DELETE", "empty", needs=(("PUT", "empty"),)),

    Operation(READ, "GET", "box/segment"),
    Operation(READ, "HEAD", "box/segment"),
    Operation(READ_ACCOUNT, "GET", "box/segment", "version-id=null"),
    Operation(READ, "GET", "box/static"),
    Operation(READ, "GET", "box/link-to-private", "symlink=get"),
    Operation(READ, "GET", "box/static-of-private", "multipart-manifest=get"),
    Operation(READ_ACCOUNT, "GET", "box/link-to-private"),
    Operation(READ_ACCOUNT, "GET", "box/dynamic-of-private"),
    Operation(READ_ACCOUNT, "GET", "private/secret"),

    Operation(WRITE, "PUT", "box/new", body=b"x"),
    Operation(CHANGE_ACCOUNT, "PUT", "private/new", body=b"x"),
    Operation(WRITE, "POST", "box/new", headers={"X-Object-Meta-Colour": "red"}),
    Operation(WRITE, "PUT", "box", "extract-archive=tar", body=swift.tar({"unpacked": b"x"})),
    Operation(CHANGE_ACCOUNT, "PUT", "", "extract-archive=tar", body=swift.tar({"made/unpacked": b"x"})),
    # These write one object, and read or refer to another.
    Operation(READ & WRITE, "PUT", "box/link", headers={"X-Symlink-Target": "private/secret"}),
    Operation(READ & WRITE, "PUT", "box/dynamic", headers={"X-Object-Manifest": "private/"}),
    Operation(READ & WRITE, "POST", "box/dynamic", headers={"X-Object-Manifest": "private/secret"}),
    Operation(READ & WRITE, "PUT", "box/large", "multipart-manifest=put", body=MANIFEST),
    Operation(READ & WRITE, "PUT", "box/copy", headers={"X-Copy-From": "box/segment"}),
    Operation(READ & WRITE, "COPY", "box/segment", headers={"Destination": "box/second-copy"}),

    Operation(WRITE, "DELETE", "box/doomed", needs=OBJECT),
    Operation(WRITE, "DELETE", "box/doomed", "version-id=null", needs=OBJECT),
    Operation(WRITE, "POST", "", "bulk-delete", body=b"box/doomed", needs=OBJECT),
    Operation(READ & WRITE, "DELETE", "box/doomed", "multipart-manifest=delete", needs=LARGE_OBJECT),
]


def status_of(response):
    """The response to a manifest or to a bulk request has the status for each object in its body."""
    if response.status == 400 and response.body.endswith(b", 403 Forbidden\n"):
        return 403
    if response.status != 200 or b'"Response Status"' not in response.body:
        return response.status
    report = json.loads(response.body)
    return int((report["Errors"][0][1] if report["Errors"] else report["Response Status"])[:3])


class Rights(suite.NodeTest):
    settings = {"reactors": 1}

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        owner = cls.owner = swift.User(cls.node, "owner")
        names = ["stranger", "reader", "writer", "account-reader", "account-writer", "account-admin"]
        cls.requesters = {name: swift.User(cls.node, name).at("owner") for name in names}
        cls.requesters.update(owner=owner, anonymous=swift.Client(cls.node, "owner"),
                              restricted=swift.User(cls.node, "owner", restricted=True))
        owner.ok("POST", "", {"X-Account-Access-Control": json.dumps(
            {"read-only": ["account-reader"], "read-write": ["account-writer"], "admin": ["account-admin"]})})
        owner.ok("PUT", "box", {"X-Container-Read": "reader", "X-Container-Write": "writer",
                                "X-Container-Meta-Temp-Url-Key": "sesame"})
        owner.ok("PUT", "private")
        owner.ok("PUT", "private/secret", body=b"the secret")
        owner.ok("PUT", "box/segment", body=b"segment")
        owner.ok("PUT", "box/static", body=MANIFEST, query="multipart-manifest=put")
        owner.ok("PUT", "box/static-of-private", body=b'[{"path": "/private/secret"}]', query="multipart-manifest=put")
        owner.ok("PUT", "box/dynamic-of-private", {"X-Object-Manifest": "private/secret"})
        owner.ok("PUT", "box/link-to-private", {"X-Symlink-Target": "private/secret"})

    def state(self):
        """The metadata and the listings of the account and of all its containers."""
        responses = [self.owner.ok("GET", name, query="format=json") for name in ["", *self.owner.names()]]
        return [(response.body, [field for field in response.headers.items()
                                 if field[0].startswith(("X-Account", "X-Container", "X-Versions", "X-History"))])
                for response in responses]

    def prepare(self, operation):
        for request in operation.needs:
            self.owner.ok(*request)

    def send(self, name, operation):
        headers = {"Accept": "application/json", **operation.headers}
        return status_of(self.requesters[name].request(operation.method, operation.path, headers, operation.body,
                                                       operation.query))

    def test_every_operation_by_every_requester(self):
        for operation in OPERATIONS:
            with self.subTest(f"{operation.method} {operation.path}?{operation.query} {operation.headers}"):
                self.prepare(operation)
                before = self.state()
                refused = self.requesters.keys() - operation.allowed
                self.assertEqual({name: self.send(name, operation) for name in refused},
                                 {name: 401 if name == "anonymous" else 403 for name in refused})
                self.assertEqual(self.state(), before)
                for name in sorted(operation.allowed):
                    self.prepare(operation)
                    self.assertIn(self.send(name, operation), range(200, 300), name)

    def test_a_manifest_lends_no_rights_to_its_segments(self):
        response = self.requesters["reader"].request("GET", "box/static-of-private")
        self.assertIn(response.status, (403, 409))
        self.assertNotIn(b"the secret", response.body)

    def test_only_administrators_see_keys_and_acls(self):
        for name in READ:
            headers = self.requesters[name].ok("HEAD", "box").headers
            for header in ("X-Container-Meta-Temp-Url-Key", "X-Container-Read", "X-Container-Write"):
                self.assertEqual(header in headers, name in ADMINISTER, (name, header))
        for name in READ_ACCOUNT:
            self.assertEqual("X-Account-Access-Control" in self.requesters[name].ok("HEAD").headers, name in ADMINISTER)

    def test_a_refusal_does_not_tell_what_exists(self):
        for path in ("private", "missing", "private/secret", "private/missing", "missing/missing"):
            self.assertEqual(self.requesters["stranger"].request("GET", path).status, 403, path)
        self.assertEqual(self.requesters["stranger"].at("nobody").request("GET").status, 403)


if __name__ == "__main__":
    suite.main()
