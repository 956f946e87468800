#!/usr/bin/env python3
"""Single sign-on and AssumeRoleWithWebIdentity, with npm's oidc-provider, Kubernetes, Chromium and boto3."""

import concurrent.futures
import importlib.util
import json
import os
import pathlib
import socket
import sys
import tempfile
import unittest
import urllib.error
import urllib.request

# Debian's python3-boto3 belongs to Debian's interpreter.
if importlib.util.find_spec("boto3") is None and sys.executable != "/usr/bin/python3":
    os.execv("/usr/bin/python3", ["/usr/bin/python3", *sys.argv])

import boto3  # noqa: E402
import botocore.config  # noqa: E402
import botocore.credentials  # noqa: E402
import botocore.exceptions  # noqa: E402

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import browser, health, kubernetes, oidc, suite, tenants  # noqa: E402
from cairntest.admin_api import AdminApi  # noqa: E402
from cairntest.cluster import Cluster, eventually  # noqa: E402

ANN, NAMESAKE, EVE = "1001", "1002", "1003"
ACCOUNTS = {ANN: {"preferred_username": "ann", "name": "Ann Lee", "groups": ["/staff", "/ops"]},
            NAMESAKE: {"preferred_username": "ann", "groups": ["/staff"]},
            EVE: {"preferred_username": "eve", "groups": ["sales"]}}
SELF, SHOP = "arn:aws:iam:::user/self", "arn:aws:iam:::role/shop"


def allow_reading(pattern):
    return json.dumps({"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{pattern}"}]})


def client(service, node, key="unused", secret="unused", token=None):
    """Always with credentials and an endpoint, so that boto3 looks for neither elsewhere."""
    config = botocore.config.Config(retries={"max_attempts": 0}, proxies={}, s3={"addressing_style": "path"})
    return boto3.client(service, "us-east-1", endpoint_url=node.url, aws_access_key_id=key,
                        aws_secret_access_key=secret, aws_session_token=token, config=config)


def outcome(function, *arguments, **options):
    try:
        function(*arguments, **options)
    except botocore.exceptions.ClientError as error:
        return error.response["Error"]["Code"]
    return "ok"


def reads(s3):
    return outcome(lambda: s3.get_object(Bucket="data", Key="k")["Body"].read())


class Tab:
    """Makes the requests of the console's page."""

    def __init__(self, node):
        self.origin, self.opener, self.csrf = f"http://{node.endpoint('admin')}", oidc.new_opener(), ""

    def send(self, path, body=None):
        data = None if body is None else json.dumps(body).encode()
        try:
            response = self.opener.open(urllib.request.Request(self.origin + path, data, {"X-Cairn-Csrf": self.csrf}),
                                        timeout=90)
        except urllib.error.HTTPError as refusal:
            response = refusal
        with response:
            return response.status, json.load(response)

    def fetch_code(self, account):
        request = {"provider": "corp", "redirect_uri": self.origin + "/"}
        status, start = self.send("/console/oidc", request)
        assert status == 200, start
        back = oidc.sign_in(start["url"], account)
        assert back.pop("state") == start["state"]
        return {**request, **back, "verifier": start["verifier"]}

    def log_in(self, account):
        session = self.send("/console/oidc/code", self.fetch_code(account))[1]
        self.csrf = session.get("csrf_token", "")
        return session


class Federated(unittest.TestCase):
    """Credentials come from one node, and are used at another."""

    def setUp(self):
        self.tmp = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.nodes = self.enterContext(Cluster(3)).nodes
        self.first, self.second = self.nodes[:2]
        self.cairn, self.api = self.first.answer, AdminApi(self.first)
        self.cairn("bucket", "create", "data")
        self.first.s3().put("data", "k", b"x")
        self.cairn("policy", "create", "read", self.file("policy", allow_reading("data/*")))
        self.cairn("user", "create", "shop", "--service-account", "--attach", "read")

    def file(self, name, text):
        (self.tmp / name).write_text(text + "\n")
        return str(self.tmp / name)

    def assume(self, token, role=SELF, **more):
        got = client("sts", self.first).assume_role_with_web_identity(
            RoleArn=role, RoleSessionName="test", WebIdentityToken=token, **more)["Credentials"]
        return client("s3", self.second, got["AccessKeyId"], got["SecretAccessKey"], got["SessionToken"])

    def failing_step(self, name, *options):
        done = self.first.cli("--json", "oidc", "test", name, *options)
        last = json.loads(done.stdout)["steps"][-1]
        self.assertEqual(done.returncode, 0 if last["ok"] else 1)
        return None if last["ok"] else last["step"]

    def assert_refused(self, text, *words):
        done = self.first.cli(*words)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        self.assertIn(text, done.stderr)


class People(Federated):
    def setUp(self):
        super().setUp()
        self.provider = oidc.Provider(self.tmp, [Tab(node).origin + "/" for node in self.nodes], ACCOUNTS)
        self.addCleanup(self.provider.stop)
        self.provider.start()
        self.secret = ("--client-secret-file", self.file("secret", oidc.CLIENT_SECRET))
        self.cairn("oidc", "create", "corp", "--issuer", self.provider.issuer, "--client-id", "cairn", *self.secret)
        self.assertEqual(self.failing_step("corp"), "groups")
        self.cairn("group", "create", "staff", "--attach", "read", "--provider", "corp", "--outside-group", "/staff")
        self.cairn("group", "create", "ops", "--role", "viewer", "--provider", "corp", "--outside-group", "/ops")

    def test_in_chromium(self):
        browser.run("single-sign-on", self.nodes)
        ann = self.api.ok("GET", "/v1/users/ann%40corp")
        self.assertEqual([ann[name] for name in ("provider", "display_name", "groups", "role", "limited")],
                         ["corp", "Ann Lee", ["ops", "staff"], "viewer", True])
        self.assertRegex(self.second.log(), r"login ann@corp at \S+ logged in")

    def test_a_user_follows_the_provider(self):
        tab = Tab(self.second)
        self.assertEqual(tab.log_in(ANN)["role"], "viewer")
        key = tab.send("/v1/self/keys", {})[1]
        stored = client("s3", self.first, key["access_key"], key["secret_key"])
        temporary = self.assume(self.provider.id_token(ANN))
        self.assertEqual([reads(stored), reads(temporary)], ["ok", "ok"])
        self.assertEqual(outcome(temporary.create_bucket, Bucket="mine"), "AccessDenied")
        self.assertRegex(Tab(self.first).log_in(NAMESAKE)["name"], r"^ann-\w{8}@corp$")
        self.assert_refused("from an identity provider", "group", "add-user", "staff", "shop")
        self.assertEqual(self.api.call("POST", "/v1/users/ann%40corp/password", {"password": "a long one"}).status, 400)

        self.provider.set_account(ANN, preferred_username="admin", groups=["/staff"])
        self.assertEqual(Tab(self.first).log_in(ANN)["name"], "ann@corp")
        self.assertEqual(tab.send("/v1/status")[0], 403)
        self.provider.set_account(ANN, groups=[])
        self.assertIn("in no group", Tab(self.first).log_in(ANN)["error"]["message"])
        self.assertEqual([reads(stored), reads(temporary), tab.send("/v1/self")[0]], ["AccessDenied"] * 2 + [401])
        self.provider.set_account(ANN, groups=["/staff"])
        tab.log_in(ANN)
        self.assertEqual(reads(stored), "ok")

        self.cairn("oidc", "update", "corp", "--suspend-after", "1s")
        eventually(lambda: reads(stored) == "AccessDenied", "the absent user's key is suspended")
        self.assertTrue(self.api.ok("GET", "/v1/users/ann%40corp")["suspended"])
        self.cairn("oidc", "update", "corp", "--suspend-after", "never")
        self.cairn("user", "disable", "ann@corp")
        self.assert_refused("could create it again", "user", "remove", "ann@corp")
        self.assertIn("disabled", tab.log_in(ANN)["error"]["message"])

    def test_whoever_may_no_longer_log_in_is_suspended(self):
        self.cairn("oidc", "update", "corp", "--allow-anyone")
        tabs = {account: Tab(self.second) for account in (ANN, NAMESAKE, EVE)}
        for account, tab in tabs.items():
            tab.log_in(account)
        self.assertIn("suspended 1 users", self.first.cli("oidc", "update", "corp", "--no-allow-anyone").stdout)
        self.assertEqual([tab.send("/v1/self")[0] for tab in tabs.values()], [200, 200, 401])
        self.assertIn("suspended 1 users", self.first.cli("group", "remove", "staff").stdout)
        self.assertEqual([tab.send("/v1/self")[0] for tab in tabs.values()], [200, 401, 401])

    def user_with_key(self, account):
        name = Tab(self.first).log_in(account)["name"]
        key = self.cairn("key", "create", "--user", name)
        return tenants.User(self.second.endpoint(), name, key["access_key"], key["secret_key"])

    def test_enabling_a_provider_revives_nothing_that_a_key_has_issued(self):
        ann = self.user_with_key(ANN)

        def statuses(session, swift):
            swift.account = "/v1/AUTH_admin"
            return [session.request("GET", "data", "k").status, swift("GET", "/data/k").status]
        issued = ann.session(), ann.swift()
        self.assertEqual(statuses(*issued), [200, 200])
        self.cairn("oidc", "disable", "corp")
        self.cairn("oidc", "enable", "corp")
        self.assertEqual(statuses(*issued), [403, 401])
        self.assertEqual(statuses(ann.session(), ann.swift()), [200, 200])

    def test_a_login_does_not_outlast_the_removal_of_its_group(self):
        token, sts = self.provider.id_token(NAMESAKE), client("sts", self.second)

        def log_in():
            return outcome(sts.assume_role_with_web_identity, RoleArn=SELF, RoleSessionName="test",
                           WebIdentityToken=token)

        def is_suspended():
            return self.api.ok("GET", "/v1/users/ann@corp")["suspended"]
        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(1))
        for _ in range(5):
            self.assertEqual(log_in(), "ok")
            removal = pool.submit(self.cairn, "group", "remove", "staff")
            while not removal.done() and not is_suspended():
                pass
            log_in()
            removal.result()
            self.assertTrue(is_suspended())
            self.cairn("group", "create", "staff", "--provider", "corp", "--outside-group", "/staff")

    def test_bad_tokens_and_codes_are_refused(self):
        token, foreign = self.provider.id_token(ANN), self.provider.id_token(ANN, "other")
        header, claims, signature = token.split(".")
        unsigned = oidc.base64url(b'{"alg":"none"}') + f".{claims}."
        for bad in ("no token", foreign, unsigned, unsigned + signature, f"{header}.{claims}.{foreign.split('.')[2]}"):
            self.assertEqual(outcome(self.assume, bad), "InvalidIdentityToken", bad)
        for role in (SHOP, "arn:aws:iam:::role/admin", "arn:aws:iam:::role/nobody"):
            self.assertEqual(outcome(self.assume, token, role), "AccessDenied")
        self.assertEqual(outcome(self.assume, self.provider.id_token(EVE)), "AccessDenied")
        self.provider.set_account(NAMESAKE, token_seconds=1)
        brief = self.provider.id_token(NAMESAKE)
        eventually(lambda: outcome(self.assume, brief) == "ExpiredTokenException", "the token expires")

        whole, narrow = self.assume(token), self.assume(token, Policy=allow_reading("data/other"))
        self.assertEqual(outcome(self.assume, self.provider.id_token(ANN, claims=["name"])), "AccessDenied")
        self.assertEqual([reads(whole), reads(narrow)], ["ok", "AccessDenied"])

        tab = Tab(self.first)
        for wrong in ({"verifier": "v" * 43}, {"iss": self.provider.issuer + "/other"}, {"iss": ""}):
            self.assertEqual(tab.send("/console/oidc/code", {**tab.fetch_code(ANN), **wrong})[0], 401, wrong)
        code = tab.fetch_code(ANN)
        self.assertEqual([tab.send("/console/oidc/code", code)[0] for _ in range(2)], [200, 401])

    def test_sts_takes_get_requests(self):
        target = "/?Action=AssumeRoleWithWebIdentity&Version=2011-06-15&WebIdentityToken="
        anonymous = tenants.User(self.first.endpoint())
        issued = anonymous.unsigned("GET", target + self.provider.id_token(ANN))
        self.assertEqual((issued.status, issued.headers["cache-control"]), (200, "no-store"))
        key = [issued.xml.findtext(f".//{name}") for name in ("AccessKeyId", "SecretAccessKey", "SessionToken")]
        self.assertEqual(reads(client("s3", self.second, *key)), "ok")
        self.assertEqual(anonymous.unsigned("GET", target + "bad").xml.findtext("Error/Code"), "InvalidIdentityToken")

    def test_an_outage_and_new_signing_keys(self):
        old, tab = self.provider.id_token(ANN), Tab(self.second)
        temporary = self.assume(old)
        tab.log_in(ANN)
        self.provider.stop()
        self.first.restart()
        eventually(lambda: outcome(self.assume, old) == "IDPCommunicationError", "STS names the outage")
        self.assertEqual(Tab(self.first).send("/console/session", {"token": self.api.token})[0], 200)
        self.assertEqual([reads(temporary), tab.send("/v1/status")[0]], ["ok", 200])
        self.assertEqual(self.failing_step("corp"), "discovery")
        self.assertEqual(health.wait_for(self.first, "oidc_unavailable")["cure"], "cairn oidc test corp")

        self.provider.start("ES256")
        new = self.provider.id_token(ANN)
        eventually(lambda: outcome(self.assume, new) == "ok", "the new key works")
        eventually(lambda: tab.log_in(ANN).get("name"), "a node with the old keys fetches the new", interval=6)
        # Each reactor learns of the outage's end by itself.
        refusal = eventually(lambda: {outcome(self.assume, old)} - {"IDPCommunicationError"}, "the outage ends")
        self.assertEqual(refusal, {"InvalidIdentityToken"})
        eventually(lambda: "oidc_unavailable" not in health.problems(self.first), "the warning ends")

    def test_health_names_a_refused_client_secret(self):
        self.cairn("oidc", "update", "corp", self.secret[0], self.file("expired", "expired"))
        eventually(lambda: "name" not in Tab(self.first).log_in(ANN), "logins fail")
        health.wait_for(self.first, "oidc_unavailable", "step 'client'")
        self.assertEqual(self.first.cli("health").returncode, 1)
        self.cairn("oidc", "update", "corp", *self.secret)
        eventually(lambda: "oidc_unavailable" not in health.problems(self.first), "the alarm ends")

    def test_a_provider_with_pairwise_subjects_keeps_its_client(self):
        self.assume(self.provider.id_token(ANN))
        self.cairn("oidc", "update", "corp", "--client-id", "other")
        self.provider.stop()
        self.provider.subject_types.append("pairwise")
        self.provider.start()
        self.assert_refused("pairwise", "oidc", "update", "corp", "--client-id", "cairn")

    def test_the_life_of_a_provider(self):
        token = self.provider.id_token(ANN)
        self.assertIn("/staff", self.api.ok("POST", "/v1/oidc-providers/corp/test", {"token": token})
                      ["steps"][3]["detail"])
        self.assertEqual(self.failing_step("corp", "--jwt-file", self.file("jwt", "no token")), "token")
        silent = self.enterContext(socket.socket())
        silent.bind(("127.0.0.1", 0))
        issuer = self.provider.issuer
        for option, wrong, right, step in (("--issuer", issuer + "/", issuer, "discovery"),
                                           ("--proxy", f"http://127.0.0.1:{silent.getsockname()[1]}", "", "discovery"),
                                           ("--keys-url", issuer + "/nothing", "", "keys"),
                                           (self.secret[0], self.file("wrong", "wrong"), self.secret[1], "client")):
            self.cairn("oidc", "update", "corp", option, wrong)
            self.assertEqual(self.failing_step("corp"), step, option)
            self.cairn("oidc", "update", "corp", option, right)
        self.assertIsNone(self.failing_step("corp"))
        self.assertNotIn(oidc.CLIENT_SECRET, str(self.api.ok("GET", "/v1/oidc-providers/corp")) + self.first.log())

        trust = {"provider": "corp", "audience": "other", "subject": EVE}
        self.assertEqual(self.api.ok("POST", "/v1/users/shop/trust", trust)["role_arn"], SHOP)
        self.assertEqual(self.api.call("POST", "/v1/users/admin/trust", trust).status, 400)
        self.assertEqual(self.api.call("POST", "/v1/users/shop/trust", {**trust, "subject": "*"}).status, 400)
        person, role, tab = self.assume(token), self.assume(self.provider.id_token(EVE, "other"), SHOP), Tab(self.first)
        self.assertEqual(tab.log_in(ANN)["name"], "ann@corp")
        self.assert_refused("temporary credentials from 'corp'", "cluster", "rotate-keys")
        for _ in range(2):
            self.cairn("cluster", "rotate-keys", "--keep-s3", timeout=600)
            for node in self.nodes:
                node.ready = json.loads(node.ready_path.read_text())
        self.assertEqual([reads(person), reads(role), tab.send("/v1/self")[0]], ["ok", "ok", 401])
        self.cairn("cluster", "rotate-keys", "--revoke-s3", timeout=600)
        for node in self.nodes:
            node.ready = json.loads(node.ready_path.read_text())
        self.assertEqual([reads(person), reads(role)], ["InvalidToken"] * 2)
        person, role = self.assume(token), self.assume(self.provider.id_token(EVE, "other"), SHOP)

        self.assert_refused("has users or roles", "oidc", "remove", "corp")
        self.cairn("oidc", "disable", "corp")
        self.assertEqual(tab.send("/console/oidc")[1], {"providers": []})
        self.assertEqual(outcome(self.assume, token), "InvalidIdentityToken")
        self.cairn("oidc", "enable", "corp")
        self.assertEqual([reads(person), reads(role), reads(self.assume(token))], ["InvalidToken"] * 2 + ["ok"])
        self.cairn("oidc", "disable", "corp")
        self.cairn("oidc", "remove", "corp")
        self.assertEqual(self.cairn("user", "show", "ann@corp")["provider"], "(removed)")


class Kubernetes(Federated):
    def test_service_accounts(self):
        server = self.enterContext(kubernetes.ApiServer(self.tmp)).start()
        server.kubectl("create", "namespace", "shop")
        for name in ("web-1", "batch"):
            server.kubectl("create", "serviceaccount", name, "--namespace=shop")

        def token(name, audience="cairn"):
            return server.kubectl("create", "token", name, "--namespace=shop", f"--audience={audience}")

        issuer = json.loads(server.kubectl("get", "--raw=/.well-known/openid-configuration"))["issuer"]
        keys = self.file("keys", server.kubectl("get", "--raw=/openid/v1/jwks"))
        self.cairn("oidc", "create", "k8s", "--issuer", issuer, "--keys-file", keys)
        trust = ("k8s", "--user", "shop", "--audience", "cairn", "--subject", "system:serviceaccount:shop:web-*")
        self.cairn("oidc", "trust", *trust)

        # What boto3 does in a pod with AWS_WEB_IDENTITY_TOKEN_FILE.
        got = botocore.credentials.AssumeRoleWithWebIdentityCredentialFetcher(
            lambda *_, **__: client("sts", self.first), pathlib.Path(self.file("token", token("web-1"))).read_text,
            SHOP).fetch_credentials()
        pod = client("s3", self.second, got["access_key"], got["secret_key"], got["token"])
        self.assertEqual([reads(pod), outcome(pod.delete_object, Bucket="data", Key="k")], ["ok", "AccessDenied"])
        self.assertEqual(outcome(self.assume, token("batch"), SHOP), "AccessDenied")
        self.assertEqual(outcome(self.assume, token("web-1", "vault"), SHOP), "AccessDenied")
        self.assertEqual(outcome(self.assume, token("web-1")), "InvalidIdentityToken")

        server.kubectl("create", "clusterrolebinding", "keys", "--group=system:unauthenticated",
                       "--clusterrole=system:service-account-issuer-discovery")
        self.cairn("oidc", "update", "k8s", "--keys-file", "",
                   "--keys-url", f"https://127.0.0.1:{server.port}/openid/v1/jwks")
        self.assertEqual(self.failing_step("k8s"), "keys")
        self.cairn("oidc", "update", "k8s", "--issuer-ca-file", str(self.tmp / "apiserver.crt"))
        eventually(lambda: self.failing_step("k8s") is None, "the API server gives out its keys")
        self.assertEqual(reads(self.assume(token("web-1"), SHOP)), "ok")
        self.cairn("oidc", "untrust", *trust)
        self.assertEqual(reads(pod), "InvalidToken")


if __name__ == "__main__":
    suite.main()
