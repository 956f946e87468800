"""SMB for tests: shares, smbclient, and a client of SMB 2.1 for what smbclient can't do, such as locks."""

import contextlib
import hmac
import json
import os
import pathlib
import socket
import struct
import subprocess

from cairntest import node as nodes
from cairntest import suite, tenants

PASSWORD = "correct horse"
READ, WRITE, READ_ATTRIBUTES, DELETE, FULL_CONTROL = 0x120089, 0x120116, 0x80, 0x10000, 0x1f01ff
WRITE_ATTRIBUTES = 0x100
SHARE_READ, SHARE_WRITE, SHARE_DELETE, SHARE_ALL = 1, 2, 4, 7
LEASE_ALL = 7
STATUSES = {0xC000000D: "INVALID_PARAMETER", 0xC000007F: "DISK_FULL",
            0xC0000016: "MORE_PROCESSING_REQUIRED", 0xC0000022: "ACCESS_DENIED", 0xC0000034: "OBJECT_NAME_NOT_FOUND",
            0xC0000043: "SHARING_VIOLATION", 0xC0000054: "FILE_LOCK_CONFLICT", 0xC0000055: "LOCK_NOT_GRANTED",
            0xC000006D: "LOGON_FAILURE", 0xC00000C9: "NETWORK_NAME_DELETED", 0xC00000CC: "BAD_NETWORK_NAME"}
PENDING = 0x103


def can_serve():
    return os.geteuid() == 0 and os.path.exists("/dev/fuse")


def set_password(node, user, password=PASSWORD, *options):
    done = suite.run([nodes.bin_folder() / "cairn", "--data", node.data, "--json", "user", "password", user, *options],
                     input=password.encode() + b"\n")
    return json.loads(done.stdout)


def add_user(node, user, password=PASSWORD):
    tenants.answer(node, "user", "create", user)
    return set_password(node, user, password)


def state(node):
    return tenants.answer(node, "status")["smb"]["state"]


def descendants(pid):
    """{pid: command's words} of all processes below one."""
    found = {}
    for task in pathlib.Path(f"/proc/{pid}/task").glob("*"):
        with contextlib.suppress(OSError):
            for child in map(int, (task / "children").read_text().split()):
                found[child] = pathlib.Path(f"/proc/{child}/cmdline").read_text().split("\0")
                found.update(descendants(child))
    return found


def has_ended(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "Z"
    except OSError:
        return True


def client_options(node):
    """Without these, smbclient would use the configuration and the databases of the machine's Samba."""
    places = ("lock directory", "state directory", "cache directory", "private dir")
    return ["--configfile=/dev/null", *(f"--option={place}={node.folder}" for place in places)]


def smbclient(node, share, commands, *options, user="alice", password=PASSWORD, check=True):
    """Its output. Without a share, it lists them."""
    host, _, port = node.endpoint("smb").rpartition(":")
    target = [f"//{host}/{share}", "-c", commands] if share else ["-g", "-L", host]
    done = suite.run([suite.need("smbclient"), *client_options(node), "-t", 120, "-p", port, "-U", user, *options,
                      *target], env={"PASSWD": password, "LC_ALL": "C.UTF-8"}, check=check)
    if check and "NT_STATUS_" in done.stdout:
        raise AssertionError(f"smbclient {commands}:\n{done.stdout}")
    return done.stdout


class SmbError(Exception):
    """Its argument is the status, by name if STATUSES has it."""


def wide(text):
    return text.encode("utf-16-le")


def ntlm_response(challenge_message, user, password):
    """MS-NLMP 2.2.1.3 and 3.3.2, without a key exchange."""
    length, _, at = struct.unpack_from("<HHI", challenge_message, 40)
    nt_hash = subprocess.run(["openssl", "dgst", "-md4", "-provider", "legacy", "-binary"], input=wide(password),
                             capture_output=True, check=True).stdout
    key = hmac.digest(nt_hash, wide(user.upper()), "md5")
    blob = b"\1\1" + bytes(14) + os.urandom(8) + bytes(4) + challenge_message[at:at + length] + bytes(4)
    head, tail = b"NTLMSSP\0" + struct.pack("<I", 3), b""
    for field in (b"", hmac.digest(key, challenge_message[24:32] + blob, "md5") + blob, b"", wide(user), b"", b""):
        head += struct.pack("<HHI", len(field), len(field), 64 + len(tail))
        tail += field
    return head + struct.pack("<I", 0x80201) + tail


def create_contexts(contexts):
    """MS-SMB2 2.2.13.2."""
    out = b""
    for number, (name, data) in enumerate(contexts.items(), 1):
        padded = data + bytes(-len(data) % 8)
        out += struct.pack("<IHHHHI4s4x", 0 if number == len(contexts) else 24 + len(padded), 16, 4, 0, 24, len(data),
                           name) + padded
    return out


class Client:
    """One connection to one share, with one request at a time. A handle is its 16 bytes."""

    def __init__(self, node, share, user="alice", password=PASSWORD, guid=None, timeout=120):
        host, _, port = node.endpoint("smb").rpartition(":")
        self.socket = socket.create_connection((host, int(port)), timeout)
        self.input = self.socket.makefile("rb")
        self.guid = guid or os.urandom(16)
        self.message_id = self.session = self.tree = 0
        self.granted = {}  # the contexts of the last open
        try:
            self.call(0, struct.pack("<HHHHI16sQH", 36, 1, 1, 0, 0, self.guid, 0, 0x210))
            reply = self.set_up(b"NTLMSSP\0" + struct.pack("<II16x", 1, 0x80205), "MORE_PROCESSING_REQUIRED")
            self.set_up(ntlm_response(reply[reply.index(b"NTLMSSP\0"):], user, password))
            self.connect(share)
        except BaseException:
            self.__exit__()
            raise

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.input.close()
        self.socket.close()

    def call(self, command, body, allowed=None):
        """The response, with its header."""
        message = struct.pack("<4sHHIHHIIQIIQ16x", b"\xfeSMB", 64, 1, 0, command, 8, 0, 0, self.message_id, 0,
                              self.tree, self.session) + body
        self.message_id += 1
        self.socket.sendall(struct.pack(">I", len(message)) + message)
        while True:
            reply = self.input.read(int.from_bytes(self.input.read(4), "big"))
            if len(reply) < 64:
                raise ConnectionError("the server has closed the connection")
            status, message_id, session = struct.unpack_from("<8xI12xQ8xQ", reply)
            if status != PENDING and message_id == self.message_id - 1:
                break
        name = STATUSES.get(status, hex(status))
        if status != 0 and name != allowed:
            raise SmbError(name)
        self.session = session
        return reply

    def set_up(self, token, allowed=None):
        return self.call(1, struct.pack("<HBBIIHHQ", 25, 0, 1, 0, 0, 88, len(token), 0) + token, allowed)

    def connect(self, share):
        path, self.tree = wide(f"\\\\cairn\\{share}"), 0
        self.tree, = struct.unpack_from("<I", self.call(3, struct.pack("<HHHH", 9, 0, 72, len(path)) + path), 36)

    def open(self, name, access=READ | WRITE, share=SHARE_ALL, lease_key=None, durable=False, reconnect=None):
        """Creates the file if there is none. With a key, it asks for all kinds of lease."""
        contexts = {b"RqLs": struct.pack("<16sI12x", lease_key, LEASE_ALL)} if lease_key else {}
        if durable or reconnect:
            contexts[b"DHnC" if reconnect else b"DHnQ"] = reconnect or bytes(16)
        path, more = wide(name), create_contexts(contexts)
        padded = path + bytes(8 - len(path) % 8)
        head = struct.pack("<HBBI16xIIIIIHHII", 57, 0, 0xff if lease_key else 0, 2, access, 0x80, share, 3, 0x40,
                           120, len(path), 120 + len(padded) if more else 0, len(more))
        reply = self.call(5, head + padded + more)
        self.granted = {}
        at, step = struct.unpack_from("<II", reply, 144)
        while step:
            step, name_at, data_at, size = struct.unpack_from("<IH4xHI", reply, at)
            self.granted[reply[at + name_at:][:4]] = reply[at + data_at:][:size]
            at += step
        return reply[128:144]

    def is_disconnected(self):
        """From its share, or from the server."""
        try:
            self.close(self.open("f", READ))
        except SmbError as error:
            return error.args[0] == "NETWORK_NAME_DELETED"
        except ConnectionError:
            return True
        return False

    def lease(self):
        """That the last open got."""
        return int.from_bytes(self.granted.get(b"RqLs", b"")[16:20], "little")

    def close(self, handle):
        self.call(6, struct.pack("<HHI16s", 24, 0, 0, handle))

    def read(self, handle, offset, length):
        reply = self.call(8, struct.pack("<HBBIQ16s17x", 49, 80, 0, length, offset, handle))
        at, size = struct.unpack_from("<BxI", reply, 66)
        return reply[at:at + size]

    def write(self, handle, offset, data, write_through=False):
        self.call(9, struct.pack("<HHIQ16s12xI", 49, 112, len(data), offset, handle, write_through) + data)

    def flush(self, handle):
        self.call(7, struct.pack("<HHI16s", 24, 0, 0, handle))

    def lock(self, handle, offset, length):
        """Exclusively, without waiting."""
        self.call(10, struct.pack("<HHI16sQQI4x", 48, 1, 0, handle, offset, length, 0x12))

    def set_info(self, handle, info_class, data):
        self.call(17, struct.pack("<HBBIH6x16s", 33, 1, info_class, len(data), 96, handle) + data)

    def rename(self, handle, name):
        """Replaces what has that name."""
        self.set_info(handle, 10, struct.pack("<B15xI", 1, len(wide(name))) + wide(name) + bytes(4))

    def keep_to_owner(self, handle):
        """Replaces the ACL by one that has only the file's owner (MS-DTYP 2.4.6)."""
        owner = self.call(16, struct.pack("<HBBI8xI4x16sx", 41, 3, 0, 512, 1, handle))[92:]
        self.set_acl(handle, {owner: FULL_CONTROL})

    def set_acl(self, handle, grants, denials=None):
        """Both map binary SIDs to rights."""
        entries = [(kind, *one) for kind, rights in ((1, denials or {}), (0, grants)) for one in rights.items()]
        aces = b"".join(struct.pack("<BBHI", kind, 0, 8 + len(sid), rights) + sid for kind, sid, rights in entries)
        descriptor = struct.pack("<HH12xIHHI", 1, 0x9004, 20, 2, 8 + len(aces), len(entries)) + aces
        self.call(17, struct.pack("<HBBIH2xI16s", 33, 3, 0, len(descriptor), 96, 4, handle) + descriptor)

    def file_system_name(self, handle):
        reply = self.call(16, struct.pack("<HBBI16x16sx", 41, 2, 5, 512, handle))
        return reply[84:].decode("utf-16-le")


class Assertions:
    """For a TestCase."""

    def assert_status(self, status, call, *arguments, **more):
        with self.assertRaises(SmbError) as caught:
            call(*arguments, **more)
        self.assertEqual(caught.exception.args[0], status)
