"""Users of a node, their policies, and a base class for tests in which it matters who sends a request."""

import base64
import hashlib
import hmac
import itertools
import json
import os

from cairntest import cluster, s3, suite

_numbers = itertools.count(1)
FORM_BOUNDARY = "cairn-form-boundary"


def answer(node, *arguments):
    """The JSON of a command that must succeed."""
    done = node.cli("--json", *arguments)
    if done.returncode != 0:
        raise AssertionError(f"cairn {' '.join(map(str, arguments))} ended with {done.returncode}:\n"
                             f"{done.stdout}{done.stderr}")
    return json.loads(done.stdout)


def statement(effect, action, resource, user=None, **more):
    """`resource`: "bucket", "bucket/key" or a list of them. `user`: a name, "*", or None in a user's own policy."""
    names = [resource] if isinstance(resource, str) else resource
    out = {"Effect": effect, "Action": action, "Resource": [f"arn:aws:s3:::{name}" for name in names], **more}
    if user is not None:
        out["Principal"] = "*" if user == "*" else {"AWS": f"arn:aws:iam:::user/{user}"}
    return out


def policy(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def content_md5(body):
    return {"content-md5": base64.b64encode(hashlib.md5(body).digest()).decode()}


def form_body(fields, content):
    parts = [f'name="{name}"\r\n\r\n{value}'.encode() for name, value in fields.items()]
    parts.append(b'name="file"; filename="upload.bin"\r\n\r\n' + content)
    start = f"--{FORM_BOUNDARY}\r\nContent-Disposition: form-data; ".encode()
    return b"".join(start + part + b"\r\n" for part in parts) + f"--{FORM_BOUNDARY}--\r\n".encode()


class User(s3.Client):
    """A client that knows its user's name. Without an access key it signs nothing."""

    def __init__(self, endpoint, name="", access_key=None, secret_key=None, token=None):
        super().__init__(endpoint, access_key, secret_key)
        self.name, self.access_key, self.secret_key, self.token = name, access_key, secret_key, token

    @classmethod
    def create(cls, node, stem):
        made = answer(node, "user", "create", f"{stem}{next(_numbers)}")
        return cls(node.endpoint(), made["user"], made["access_key"], made["secret_key"])

    def at(self, node):
        """The same user at another gateway."""
        return User(node.endpoint(), self.name, self.access_key, self.secret_key, self.token)

    def request(self, method, bucket="", key=None, query=(), headers=None, body=b"", **more):
        if self.access_key:
            token = {"x-amz-security-token": self.token} if self.token else {}
            return super().request(method, bucket, key, query, {**token, **(headers or {})}, body, **more)
        target = "/" + s3.encode(bucket) + ("" if key is None else "/" + s3.encode(key))
        return self.unsigned(method, target + ("?" + s3.canonical_query(query) if query else ""), headers, body)

    def unsigned(self, method, target, headers=None, body=b""):
        return self.send(method, target, {"host": self.netloc, "content-length": str(len(body)), **(headers or {})},
                         body)

    def try_configure(self, bucket, name, document, key=None, version=None, headers=None):
        """A PUT of the subresource `name`."""
        body = document if isinstance(document, bytes) else document.encode()
        query = [(name, "")] + ([("versionId", version)] if version else [])
        return self.request("PUT", bucket, key, query, {**content_md5(body), **(headers or {})}, body)

    def configure(self, bucket, name, document, **more):
        response = self.try_configure(bucket, name, document, **more)
        if response.status not in (200, 204):
            raise s3.S3Error(f"PUT {bucket}?{name}", response)
        return response

    def set_versioning(self, bucket, status="Enabled"):
        self.configure(bucket, "versioning",
                       f"<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>")

    def versions(self, bucket):
        """(key, version ID, whether it is a delete marker) of each version, the newest of a key first."""
        page = self.ok("GET", bucket, query=[("versions", "")]).xml
        return [(entry.findtext("Key"), entry.findtext("VersionId"), entry.tag == "DeleteMarker")
                for entry in page if entry.tag in ("Version", "DeleteMarker")]

    def sign_form(self, document):
        """The fields that sign a form. `document` takes those that need a condition, and returns the form's policy."""
        stamp = s3.now_stamp()
        fields = {"x-amz-algorithm": "AWS4-HMAC-SHA256", "x-amz-date": stamp,
                  "x-amz-credential": f"{self.access_key}/{self.signer.scope(stamp)}"}
        encoded = base64.b64encode(document(fields).encode())
        signature = hmac.new(self.signer._key(stamp), encoded, hashlib.sha256).hexdigest()
        return {**fields, "policy": encoded.decode(), "x-amz-signature": signature}

    def form_fields(self, bucket, key, conditions=(), expiration="2100-01-01T00:00:00Z"):
        if not self.access_key:
            return {"key": key}
        return {"key": key, **self.sign_form(lambda fields: json.dumps({
            "expiration": expiration, "conditions": [{"bucket": bucket}, {"key": key}, fields, *conditions]}))}

    def post_form(self, bucket, body):
        return self.unsigned("POST", f"/{bucket}", {"content-type": f"multipart/form-data; boundary={FORM_BOUNDARY}"},
                             body)

    def assume_role(self, **parameters):
        body = s3.canonical_query({"Action": "AssumeRole", "Version": "2011-06-15", **parameters}.items()).encode()
        headers = {"host": self.netloc, "content-type": "application/x-www-form-urlencoded"}
        if self.token:
            headers["x-amz-security-token"] = self.token
        if self.access_key:
            headers = _StsSigner(self.access_key, self.secret_key).headers("POST", "/", (), headers,
                                                                           hashlib.sha256(body).hexdigest())
        return self.unsigned("POST", "/", headers, body)

    def session(self, **parameters):
        """A client with temporary credentials."""
        response = self.assume_role(**parameters)
        if response.status != 200:
            raise s3.S3Error("AssumeRole", response)
        found = [response.xml.findtext(f".//{name}") for name in ("AccessKeyId", "SecretAccessKey", "SessionToken")]
        return User(self.netloc, self.name, *found)

    def swift(self):
        """A function that sends a Swift request to a path in the user's account."""
        granted = self.unsigned("GET", "/auth/v1.0", {"x-auth-user": f"{self.name}:{self.access_key}",
                                                      "x-auth-key": self.secret_key})
        if granted.status != 200:
            raise s3.S3Error("Swift's authentication", granted)

        def send(method, path, headers=None, body=b""):
            return self.unsigned(method, send.account + path,
                                 {"x-auth-token": granted.headers["x-auth-token"], **(headers or {})}, body)
        send.url = granted.headers["x-storage-url"]
        send.account = send.url[send.url.index("/v1/"):]
        return send


class _StsSigner(s3.Signer):
    def scope(self, stamp):
        return f"{stamp[:8]}/{self.region}/sts/aws4_request"

    def _key(self, stamp):
        key = ("AWS4" + self.secret_key).encode()
        for part in self.scope(stamp).split("/"):
            key = hmac.new(key, part.encode(), hashlib.sha256).digest()
        return key


class TenantTest(suite.NodeTest):
    """`self.bucket` belongs to `self.owner`, who is no administrator. `self.far` is the same user at another gateway
    if the suite runs on a cluster (CAIRN_TEST_NODES), and at the same one otherwise."""

    device_size = "1GiB"
    needs_process = True

    @classmethod
    def setUpClass(cls):
        if "CAIRN_TEST_NODES" not in os.environ:  # Clients find the node again after a restart.
            cls.settings = {"ports.base": cluster.free_ports(), **cls.settings}
        super().setUpClass()
        others = cls.node.others.nodes if hasattr(cls.node, "others") else []
        cls.nodes = [*others, cls.node]
        cls.admin = User(cls.node.endpoint(), "admin", cls.node.access_key, cls.node.secret_key)
        cls.s3 = cls.owner = User.create(cls.node, "owner")
        cls.far = cls.owner.at(cls.nodes[0])
        cls.anonymous = User(cls.nodes[0].endpoint())

    @classmethod
    def new_user(cls, stem="guest"):
        """Made at one gateway, and connected to another."""
        return User.create(cls.node, stem).at(cls.nodes[0])

    def crash(self):
        """Kills the node and starts it again."""
        self.node.kill()
        self.node.start()

    def set_user_policy(self, user, *statements):
        path = self.tmp / f"{user.name}.json"
        path.write_text(policy(*statements))
        answer(self.node, "user", "policy", "set", user.name, path)
