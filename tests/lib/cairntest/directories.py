"""Directories of a test's own: OpenLDAP's slapd, and Samba as a domain controller."""

import contextlib
import http.client
import json
import os
import pathlib
import signal
import socket
import subprocess
import sys
import urllib.parse

from cairntest import network, suite, tenants
from cairntest import node as nodes
from cairntest.admin_api import AdminApi
from cairntest.cluster import eventually, free_ports

PASSWORD = "Correct-Horse-7"
SLAPD_CONF = """include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/nis.schema
include /etc/ldap/schema/inetorgperson.schema
modulepath /usr/lib/ldap
moduleload back_mdb
moduleload ppolicy
TLSCertificateFile {folder}/cert.pem
TLSCertificateKeyFile {folder}/key.pem
# As Active Directory, it accepts a name with an empty password.
allow bind_anon_dn
sizelimit size.soft=500 size.hard=500 size.prtotal=600
database mdb
dbnosync
maxsize 100000000
directory {folder}
suffix dc=corp
rootdn cn=root,dc=corp
rootpw {password}
access to attrs=userPassword by * auth
access to dn.children="ou=people,dc=corp" by group="cn=people,dc=corp" read by * auth
access to dn.children="ou=groups,dc=corp" by group="cn=groups,dc=corp" read
access to * by * read
"""


def make_certificate(folder, names):
    suite.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=directory", "-addext",
               f"subjectAltName={names}", "-keyout", folder / "key.pem", "-out", folder / "cert.pem"])
    return folder / "cert.pem"


def cairn(node, *arguments, password=PASSWORD, check=True):
    """A command that reads a password."""
    return suite.run([nodes.bin_folder() / "cairn", "--data", node.data, "--json", *arguments],
                     input=password.encode() + b"\n", check=check)


def log_in(node, user, password=PASSWORD):
    """The reply to the request of `cairn login`, which the console verifies in the same way."""
    return AdminApi(node).send("POST", "/console/token", {"user": user, "password": password})


def console_request(node, method, path, body=None, headers=None):
    with contextlib.closing(http.client.HTTPConnection(node.endpoint("admin"), timeout=90)) as connection:
        connection.request(method, path, body and json.dumps(body), headers or {})
        response = connection.getresponse()
        response.body = json.load(response)
        return response


def assume_role(node, user, password=PASSWORD):
    form = {"Action": "AssumeRoleWithLDAPIdentity", "Version": "2011-06-15", "LDAPUsername": user,
            "LDAPPassword": password}
    return tenants.User(node.endpoint()).unsigned("POST", "/", {"content-type": "application/x-www-form-urlencoded"},
                                                  urllib.parse.urlencode(form).encode())


def let_group_read(node, group):
    node.s3().create_bucket("docs")
    node.s3().put("docs", "k", b"x")
    text = tenants.policy(tenants.statement("Allow", "s3:GetObject", "docs/*"))
    api = AdminApi(node)
    api.ok("POST", "/v1/policies", {"name": "read", "policy": text})
    api.ok("POST", "/v1/policies/read/attach", {"group": group})


class Person:
    """A user's console session, CLI login, own access key and temporary credentials."""

    def __init__(self, node, user):
        self.node = node
        self.api = AdminApi(node)
        login = log_in(node, user)
        assert login.status == 200, login
        self.api.token = login.body["token"]
        key = self.api.ok("POST", "/v1/self/keys", {})
        issued = assume_role(node, user).xml
        self.keys = [(key["access_key"], key["secret_key"]),
                     [issued.findtext(f".//{name}") for name in ("AccessKeyId", "SecretAccessKey", "SessionToken")]]
        session = console_request(node, "POST", "/console/session", {"user": user, "password": PASSWORD})
        assert session.status == 200, session.body
        self.console = {"Cookie": session.headers["Set-Cookie"].split(";")[0],
                        "X-Cairn-Csrf": session.body["csrf_token"]}

    def access(self):
        """Whether each of the four works, after let_group_read()."""
        clients = (tenants.User(self.node.endpoint(), "", *key) for key in self.keys)
        return [console_request(self.node, "GET", "/v1/self", headers=self.console).status == 200,
                self.api.send("GET", "/v1/self").status == 200,
                *(client.request("GET", "docs", "k").status == 200 for client in clients)]


class _Server:
    def __init__(self, folder, command, host, ports):
        self.folder, self.command, self.host, self.ports = folder, command, host, ports
        self.process = None

    def start(self):
        with open(self.folder / "server.log", "ab") as log:
            self.process = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *map(str, self.command)],
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log)

        def listens(port):
            assert self.process.poll() is None, (self.folder / "server.log").read_text()
            with socket.socket() as probe:
                return probe.connect_ex((self.host, port)) == 0
        eventually(lambda: all(map(listens, self.ports)), "the directory listens")

    def stop(self):
        self.process.kill()
        self.process.wait()

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.stop()


class Slapd(_Server):
    """The bind account reads ou=people and ou=groups while it is in the groups of those names."""

    def __init__(self, folder):
        port = free_ports()
        self.plain_url, self.url = f"ldap://127.0.0.1:{port}", f"ldaps://127.0.0.1:{port + 1}"
        self.certificate = make_certificate(folder, "IP:127.0.0.1")
        (folder / "slapd.conf").write_text(SLAPD_CONF.format(folder=folder, password=PASSWORD))
        urls = f"{self.plain_url} {self.url} ldaps://127.0.0.2:{port + 1}"
        super().__init__(folder, [suite.need("/usr/sbin/slapd"), "-d", "none", "-f", folder / "slapd.conf", "-h", urls],
                         "127.0.0.1", [port, port + 1])

    def __enter__(self):
        self.start()
        self.change("dn: dc=corp\nobjectClass: domain\ndc: corp",
                    f"dn: cn=cairn,dc=corp\nobjectClass: person\nsn: cairn\nuserPassword: {PASSWORD}")
        for part in ("people", "groups"):
            self.change(f"dn: ou={part},dc=corp\nobjectClass: organizationalUnit",
                        f"dn: cn={part},dc=corp\nobjectClass: groupOfNames\nmember: cn=cairn,dc=corp")
        return self

    def change(self, *records):
        suite.run([suite.need("ldapmodify"), "-a", "-x", "-H", self.plain_url, "-D", "cn=root,dc=corp", "-w", PASSWORD],
                  input="\n\n".join(records).encode() + b"\n")

    def replace(self, dn, attribute, value):
        self.change(f"dn: {dn}\nchangetype: modify\nreplace: {attribute}\n{attribute}: {value}")

    def restart_with(self, directive):
        """It precedes the database's access rules, and replaces that of an earlier call."""
        self.stop()
        text = SLAPD_CONF.format(folder=self.folder, password=PASSWORD)
        (self.folder / "slapd.conf").write_text(text.replace("access to", f"{directive}\naccess to", 1))
        self.start()

    def add_users(self, *names):
        self.change(*(f"dn: uid={name},ou=people,dc=corp\nobjectClass: inetOrgPerson\ncn: {name}\nsn: {name}\n"
                      f"userPassword: {PASSWORD}" for name in names))

    def options(self, **changes):
        given = {"url": self.url, "ca_file": self.certificate, "bind_dn": "cn=cairn,dc=corp", "base": "dc=corp",
                 "group_base": "ou=groups,dc=corp", "refresh": "5s", **changes}
        return [f"--{name.replace('_', '-')}={value}" for name, value in given.items()]


def enter_own_mounts():
    """Runs the test again in a mount namespace, which DomainController needs."""
    if os.environ.get("CAIRN_TEST_MOUNTS") != "own":
        os.environ["CAIRN_TEST_MOUNTS"] = "own"
        os.execvp("unshare", ["unshare", "--mount", "--propagation", "private", sys.executable, *sys.argv])


class DomainController(_Server):
    """Of corp.test, on the bridge of network.py. It is the only DNS server of the test and its nodes."""

    def __init__(self, folder):
        assert os.environ.get("CAIRN_TEST_MOUNTS") == os.environ.get("CAIRN_TEST_NETWORK") == "own"
        address, self.config = f"{network.SUBNET}.254", folder / "etc/smb.conf"
        self.certificate = make_certificate(folder, "DNS:dc.corp.test")
        # It stays empty for the provisioning, which would take the server in it for a forwarder.
        (folder / "resolv.conf").touch()
        suite.run(["mount", "--bind", folder / "resolv.conf", "/etc/resolv.conf"])
        for path in ("/run/samba", "/var/lib/samba", "/var/log/samba", "/var/cache/samba"):
            suite.run(["mount", "--mkdir", "-t", "tmpfs", "-o", "mode=755", "tmpfs", path])
        options = {"interfaces": f"lo {address}/24", "bind interfaces only": "yes", "tls cafile": self.certificate,
                   "tls certfile": self.certificate, "tls keyfile": folder / "key.pem", "prefork children": 1}
        suite.run([suite.need("samba-tool"), "domain", "provision", "--configfile=/dev/null", f"--targetdir={folder}",
                   "--realm=CORP.TEST", "--domain=CORP", "--host-name=dc", f"--host-ip={address}",
                   f"--adminpass={PASSWORD}", *(f"--option={name}={value}" for name, value in options.items())], 900)
        (folder / "resolv.conf").write_text(f"nameserver {address}\n")
        (folder / "krb5.conf").write_text("[libdefaults]\ndefault_realm = CORP.TEST\ndns_lookup_kdc = true\n")
        self.kerberos = {"KRB5_CONFIG": str(folder / "krb5.conf")}
        self.tool("user", "create", "reader", PASSWORD)
        super().__init__(folder, ["unshare", "--pid", "--kill-child", "--mount-proc", "/usr/sbin/samba", "--foreground",
                                  "--no-process-group", "--debug-stdout", f"--configfile={self.config}"],
                         address, [53, 88, 135, 445, 636])

    def stop(self):
        # unshare waits for its child, which is the last process of the namespace to end.
        if self.process.poll() is None:
            pid = self.process.pid
            for child in pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
                os.kill(int(child), signal.SIGKILL)
        self.process.wait()

    def tool(self, *arguments):
        return suite.run(["samba-tool", *arguments, f"--configfile={self.config}"]).stdout

    def kinit(self, user):
        """The path of the user's ticket cache."""
        cache = self.folder / f"{user}.tickets"
        suite.run([suite.need("kinit"), "-c", cache, user], input=PASSWORD.encode() + b"\n", env=self.kerberos)
        return cache

    def add_to(self, node):
        """With the default time between syncs."""
        return json.loads(cairn(node, "ldap", "create", "corp", "--active-directory", "--url=ldaps://dc.corp.test",
                                "--ca-file", self.certificate, "--bind-dn=reader@corp.test",
                                "--base=dc=corp,dc=test").stdout)
