"""npm's oidc-provider as a process, and logins there without a browser."""

import base64
import hashlib
import json
import pathlib
import secrets
import subprocess
import urllib.parse
import urllib.request

from cairntest import suite
from cairntest.cluster import eventually, free_ports

ROOT = pathlib.Path(__file__).resolve().parents[3]
FOLDER = "tests/cluster/oidc"
CLIENT_SECRET = "needs: 100% +encoding"


def base64url(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def new_opener():
    return urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor())


def sign_in(url, account):
    """Follows an authorization request, and returns the parameters of the redirect back."""
    opener = new_opener()
    with opener.open(url, timeout=60) as form, opener.open(f"{form.url}?account={account}", timeout=60) as page:
        return dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(page.url).query))


class Provider:
    """It has the clients "cairn" and "other". As localhost, it is another site than the nodes at 127.0.0.1."""

    def __init__(self, folder, redirect_uris, accounts):
        suite.run([ROOT / "scripts/npm-install", FOLDER])
        self.issuer = f"http://localhost:{free_ports()}"
        self.file, self.log = folder / "provider.json", folder / "provider.log"
        self.redirect_uris, self.accounts = redirect_uris, dict(accounts)
        self.clients, self.process, self.subject_types = [], None, ["public"]

    def save(self):
        self.file.write_text(json.dumps({"issuer": self.issuer, "clients": self.clients, "accounts": self.accounts,
                                         "subjectTypes": self.subject_types}))

    def set_account(self, account, **claims):
        self.accounts[account] = {**self.accounts.get(account, {}), **claims}
        self.save()

    def start(self, algorithm="RS256"):
        self.clients = [{"client_id": name, "client_secret": CLIENT_SECRET, "redirect_uris": self.redirect_uris,
                         "id_token_signed_response_alg": algorithm} for name in ("cairn", "other")]
        self.save()
        with open(self.log, "w") as log:
            self.process = subprocess.Popen([suite.need("node"), ROOT / FOLDER / "provider.mjs", self.file],
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        eventually(lambda: self.process.poll() is not None or "listening" in self.log.read_text(), "the provider runs")
        assert self.process.poll() is None, self.log.read_text()

    def stop(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def id_token(self, account, client="cairn", claims=("preferred_username", "groups")):
        verifier, redirect = secrets.token_urlsafe(32), self.redirect_uris[0]
        query = urllib.parse.urlencode({
            "response_type": "code", "client_id": client, "redirect_uri": redirect, "scope": "openid",
            "claims": json.dumps({"id_token": dict.fromkeys(claims)}), "code_challenge_method": "S256",
            "code_challenge": base64url(hashlib.sha256(verifier.encode()).digest())})
        body = {"grant_type": "authorization_code", "code": sign_in(f"{self.issuer}/auth?{query}", account)["code"],
                "code_verifier": verifier, "redirect_uri": redirect}
        basic = base64.b64encode(f"{client}:{urllib.parse.quote(CLIENT_SECRET)}".encode()).decode()
        request = urllib.request.Request(f"{self.issuer}/token", urllib.parse.urlencode(body).encode(),
                                         {"Authorization": f"Basic {basic}"})
        with new_opener().open(request, timeout=60) as response:
            return json.load(response)["id_token"]
