"""A small Swift client that sends what it is told to, and builders for the bodies of Swift's requests."""

import hashlib
import hmac
import io
import json
import tarfile
import time
import weakref

from cairntest import s3

FORM_TYPE = {"Content-Type": "multipart/form-data; boundary=cut-here"}


class Client:
    """Addresses one account. Without a token it is anonymous."""

    def __init__(self, node, account, token=None):
        self.node, self.account, self.token = node, account, token
        self.root = f"/v1/AUTH_{account}"
        self._http = s3.Client(node.endpoint(), "", "")
        weakref.finalize(self, self._http.drop)

    def at(self, account):
        """The same token, sent to another account."""
        return Client(self.node, account, self.token)

    def request(self, method, path="", headers=None, body=b"", query=""):
        fields = {"Host": self._http.netloc, "Content-Length": str(len(body)), **(headers or {})}
        if self.token:
            fields["X-Auth-Token"] = self.token
        target = s3.encode(f"{self.root}/{path}" if path else self.root) + (f"?{query}" if query else "")
        return self._http.send(method, target, fields, body)

    def ok(self, method, path="", headers=None, body=b"", query=""):
        response = self.request(method, path, headers, body, query)
        assert response.status // 100 == 2, f"{method} {path}?{query}: {response}"
        return response

    def listing(self, container="", query=""):
        return json.loads(self.ok("GET", container, query=f"format=json&{query}").body)

    def names(self, container=""):
        return [entry["name"] for entry in self.listing(container)]


def authenticate(node, user, access_key, secret_key, more_headers=None):
    """The response of authentication v1.0."""
    headers = {"Host": node.endpoint(), "Connection": "close", "X-Auth-User": f"{user}:{access_key}",
               "X-Auth-Key": secret_key, **(more_headers or {})}
    return s3.Client(node.endpoint(), "", "").send("GET", "/auth/v1.0", headers)


class User(Client):
    """A new user, signed in to its own account. With `restricted`, a new restricted key of an existing user."""

    def __init__(self, node, name, restricted=False):
        command = ["key", "create", "--user", name, "--restricted"] if restricted else ["user", "create", name]
        done = node.cli("--json", *command)
        assert done.returncode == 0, done.stderr
        key = json.loads(done.stdout)
        self.access_key, self.secret_key = key["access_key"], key["secret_key"]
        response = authenticate(node, name, self.access_key, self.secret_key)
        assert response.status == 200, response
        super().__init__(node, name, response.headers["X-Auth-Token"])
        self.s3 = s3.Client(node.endpoint(), self.access_key, self.secret_key)
        weakref.finalize(self, self.s3.drop)


def tar(files, mode="w"):
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode=mode) as archive:
        for name, data in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(data)
            archive.addfile(entry, io.BytesIO(data))
    return out.getvalue()


def signed_form(key, path, files, max_file_size=1000, max_file_count=2, seconds=600):
    """The body of a form POST to `path`, of FORM_TYPE."""
    fields = {"redirect": "", "max_file_size": max_file_size, "max_file_count": max_file_count,
              "expires": int(time.time()) + seconds}
    message = "\n".join([path, *map(str, fields.values())])
    fields["signature"] = hmac.new(key.encode(), message.encode(), hashlib.sha256).hexdigest()
    parts = [(f'name="{name}"', str(value).encode()) for name, value in fields.items()]
    parts += [(f'name="file"; filename="{name}"', data) for name, data in files.items()]
    return b"".join(f"--cut-here\r\nContent-Disposition: form-data; {names}\r\n\r\n".encode() + data + b"\r\n"
                    for names, data in parts) + b"--cut-here--\r\n"
