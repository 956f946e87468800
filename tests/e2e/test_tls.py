#!/usr/bin/env python3
"""TLS on the ports of S3, Swift and the admin API, and replacing the certificate of a running node."""

import http.client
import json
import pathlib
import re
import shutil
import socket
import ssl
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import node as nodes  # noqa: E402
from cairntest import payload, suite, tenants  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402
from cairntest.tenants import policy, statement  # noqa: E402

MIB = 1 << 20


class TlsUser(tenants.User):
    """Keeps its one connection, so that a request fails if the server has closed it."""

    def __init__(self, endpoint, context, *credentials):
        super().__init__(endpoint, *credentials)
        self._connection = http.client.HTTPSConnection(self.host, self.port, timeout=self.timeout, context=context)
        self._connection.connect()
        self._connection.auto_open = 0

    def connection(self):
        return self._connection


class TlsTest(unittest.TestCase):
    settings = {}

    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(dir=nodes.scratch_folder())))
        cls.context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        for name in ("first", "second"):
            suite.run([suite.need("openssl"), "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                       "-nodes", "-days", "30", "-subj", f"/CN={name}", "-addext", "subjectAltName=IP:127.0.0.1",
                       "-keyout", f"{name}.key", "-out", f"{name}.pem"], cwd=cls.folder)
            cls.context.load_verify_locations(cls.folder / f"{name}.pem")
        cls.install("first.pem", "first.key")
        cls.node = cls.enterClassContext(nodes.Node("1GiB", {
            "tls.certificate": cls.folder / "served.pem", "tls.key": cls.folder / "served.key", **cls.settings}))

    @classmethod
    def install(cls, certificate, key):
        shutil.copyfile(cls.folder / certificate, cls.folder / "served.pem")
        shutil.copyfile(cls.folder / key, cls.folder / "served.key")

    def client(self, service="s3", context=None):
        client = TlsUser(self.node.endpoint(service), context or self.context, "admin", self.node.access_key,
                         self.node.secret_key)
        self.addCleanup(client.connection().close)
        return client

    def served_names(self):
        """Of the certificates that new connections get."""
        return {self.client(service).connection().sock.getpeercert()["subject"][0][0][1]
                for service in ("s3", "swift", "admin")}

    def status(self, client):
        return client.unsigned("GET", "/v1/status", {"authorization": f"Bearer {self.node.ready['admin_token']}"})


class Expiry(TlsTest):
    def test_health_names_a_certificate_before_and_after_its_end(self):
        def health():
            done = suite.run([nodes.bin_folder() / "cairn", "--data", self.node.data, "--json", "health"], check=False)
            return done.returncode, re.findall(r"certificate_expir\w+", done.stdout)
        for days, expected in ((3, (0, ["certificate_expiring"])), (-1, (1, ["certificate_expired"])), (30, (0, []))):
            suite.run([suite.need("openssl"), "x509", "-in", "first.pem", "-key", "first.key", "-days", str(days),
                       "-out", "signed.pem"], cwd=self.folder)
            self.install("signed.pem", "first.key")
            eventually(lambda wanted=expected: health() == wanted, f"health reports {expected}")


class TlsOnly(TlsTest):
    def test_s3_swift_and_the_admin_api_speak_tls(self):
        self.assertTrue(self.node.ready["tls"])
        self.client().create_bucket("both")
        self.client().put("both", "key", b"content")
        swift = self.client("swift").swift()
        self.assertTrue(swift.url.startswith("https://"), swift.url)
        self.assertEqual(swift("GET", "/both/key").body, b"content")
        self.assertEqual(json.loads(self.status(self.client("admin")).body)["cluster_id"],
                         self.node.ready["cluster_id"])

    def test_the_consoles_cookie_stays_on_tls(self):
        link = suite.run([nodes.bin_folder() / "cairn", "--data", self.node.data, "--json", "console"]).stdout
        origin, code = json.loads(link)["url"].split("/#login=")
        self.assertEqual(origin, f"https://{self.node.endpoint('admin')}")
        connection = self.client("admin").connection()
        connection.request("POST", "/console/session", json.dumps({"code": code}))
        self.assertRegex(connection.getresponse().headers["Set-Cookie"], "; Secure$")

    def test_bodies_of_any_size_pass_in_both_versions_of_tls(self):
        self.client().create_bucket("sizes")
        for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
            context = ssl.create_default_context(cafile=self.folder / "served.pem")
            context.minimum_version = context.maximum_version = version
            client = self.client(context=context)
            for size in (0, 1, 16383, 16384, 16385, MIB + 1, 24 * MIB + 5):
                body = payload.make(f"{version} {size}", size)
                client.put("sizes", "key", body)
                self.assertTrue(client.get("sizes", "key").body == body, (version, size))
            self.assertEqual(client.get("sizes", "key", {"range": "bytes=99999-299999"}).body, body[99_999:300_000])

    def test_plain_http_is_not_served(self):
        plain = tenants.User(self.node.endpoint(), "admin", self.node.access_key, self.node.secret_key)
        try:
            self.assertEqual(plain.request("PUT", "plain").status, 400)
        except (ConnectionError, http.client.HTTPException):
            pass  # Closing the connection is a refusal, too.
        self.assertEqual(self.client().request("HEAD", "plain").status, 404)

    def test_a_stalled_handshake_holds_up_nobody(self):
        with socket.create_connection(self.node.address) as stalled:
            stalled.sendall(b"\x16\x03\x01\x02")
            self.client().ok("GET")

    def test_an_upload_that_is_cut_off_stores_nothing(self):
        client = self.client()
        client.create_bucket("cut")
        target = client.presigned("PUT", "cut", "key")
        with self.client().connection().sock as cut:
            cut.sendall(f"PUT {target} HTTP/1.1\r\nHost: {client.netloc}\r\nContent-Length: {2 * MIB}\r\n\r\n".encode())
            cut.sendall(bytes(MIB))
            cut.shutdown(socket.SHUT_WR)
            while cut.recv(4096):
                pass
        self.assertEqual(list(client.list_keys("cut")), [])


class Reload(TlsTest):
    def test_only_a_usable_certificate_replaces_the_old_one_and_connections_stay(self):
        client, admin, body = self.client(), self.client("admin"), payload.make("reload", MIB)
        client.create_bucket("reload")
        upload = client.connection()
        upload.putrequest("PUT", client.presigned("PUT", "reload", "key"))
        upload.putheader("Content-Length", str(len(body)))
        upload.endheaders(body[:1000])

        logged = len(self.node.log())
        self.install("second.pem", "first.key")
        eventually(lambda: "doesn't belong to the certificate" in self.node.log()[logged:], "a warning", 30)
        self.assertEqual(self.served_names(), {"first"})
        self.install("second.pem", "second.key")
        eventually(lambda: self.served_names() == {"second"}, "the new certificate is served", 30)

        upload.send(body[1000:])
        response = upload.getresponse()
        self.assertEqual((response.status, response.read()), (200, b""))
        self.assertEqual(client.get("reload", "key").body, body)
        self.assertEqual(self.status(admin).status, 200)


class TlsAndPlain(TlsTest):
    settings = {"tls.allow_plain": "on"}

    def test_one_port_serves_both_and_a_policy_can_insist_on_tls(self):
        secure, plain = self.client(), self.node.s3()
        plain.create_bucket("strict")
        plain.put("strict", "key", b"content")
        secure.configure("strict", "policy", policy(
            statement("Deny", "s3:*", "strict/*", "*", Condition={"Bool": {"aws:SecureTransport": "false"}})))
        self.assertEqual([client.request("GET", "strict", "key").status for client in (secure, plain)], [200, 403])


if __name__ == "__main__":
    suite.main()
