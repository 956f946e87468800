"""What earlier releases have stored: the archives in tests/archives, and the content that each must still have."""

import json
import pathlib
import signal
import tempfile

from cairntest import iscsi, nfs, payload, suite, tenants
from cairntest import node as nodes
from cairntest.cluster import Member

FOLDER = nodes.ROOT / "tests/archives"
IQN = "iqn.2026-12.io.cairn:default"
MIB = 1 << 20
BUCKET = "old"
SIZES = (0, 100, 16_384, 70_000, 5 * MIB + 1)
NOISE_BYTES = 12_000
METADATA = ("etag", "last-modified", "content-type", "x-amz-meta-name")


def names(kind):
    """`kind`: node or cluster."""
    return sorted(path.name.removesuffix(".tar.xz") for path in FOLDER.glob(f"{kind}-*.tar.xz"))


def body(seed, size):
    """Each page is different, and all compress well, except for seeds with "noise"."""
    if "noise" in seed:
        return payload.make(seed, size)
    return b"".join(f"{seed} {page}\n".encode().ljust(4096, b".") for page in range(size // 4096 + 1))[:size]


def administrator(node):
    return tenants.User(node.endpoint(), "admin", node.access_key, node.secret_key)


class Content:
    """Each add_ method stores something and records it. A `tag` tells the additions of one program from another's."""

    def __init__(self, record=None):
        self.record = record or {"objects": [], "uploads": [], "volumes": [], "files": [], "users": []}

    def _note(self, client, bucket, key, parts, version=None):
        headers = client.get(bucket, key, query=[("versionId", version)] if version else []).headers
        self.record["objects"].append({"bucket": bucket, "key": key, "parts": parts, "version": version,
                                       "headers": {name: headers[name] for name in METADATA}})

    def put(self, client, bucket, key, size, headers=None, seed=None):
        headers = {"content-type": "text/x-old", "x-amz-meta-name": "kept", **(headers or {})}
        version = client.put(bucket, key, body(seed or key, size), headers).headers.get("x-amz-version-id")
        self._note(client, bucket, key, [(seed or key, size)], version)

    def add_objects(self, node, tag):
        client = administrator(node)
        if not self.record["objects"]:
            client.create_bucket(BUCKET)
        for size in SIZES:
            self.put(client, BUCKET, f"{tag} {size}", size)
        self.put(client, BUCKET, f"{tag} noise", NOISE_BYTES)
        parts = [(f"{tag} first part", 5 * MIB), (f"{tag} last part", 3)]
        client.multipart(BUCKET, f"{tag} parts", [body(*part) for part in parts], {"x-amz-meta-name": "kept"})
        self._note(client, BUCKET, f"{tag} parts", parts)
        key = f"{tag} unfinished"
        upload = client.ok("POST", BUCKET, key, query=[("uploads", "")]).xml.findtext("UploadId")
        etag = client.put(BUCKET, key, body(key, 70_000), query=[("uploadId", upload), ("partNumber", "1")]).etag
        self.record["uploads"].append((key, upload, etag))

    def add_volumes(self, node, tag):
        """A volume that has changed since its snapshot, and a clone of that."""
        lun = len(self.record["volumes"])
        node.answer("volume", "create", tag, "1GiB")
        before = [(offset, f"{tag} before {offset}", size) for offset, size in ((0, 4096), (5 * MIB, 65536))]
        after = [(5 * MIB + 8192, f"{tag} after", 4096), (900 * MIB, f"{tag} far", 65536)]
        with iscsi.Initiator(node.endpoint("iscsi"), IQN, lun) as disk:
            for offset, seed, size in before:
                disk.write(offset, body(seed, size))
            node.answer("snapshot", "create", f"{tag}@then")
            node.answer("volume", "create", f"{tag}-clone", "--from", f"{tag}@then")
            for offset, seed, size in after:
                disk.write(offset, body(seed, size))
        self.record["volumes"] += [before + after, before]

    def add_users_and_versions(self, node, tag):
        made = node.answer("user", "create", tag)
        self.record["users"].append((tag, made["access_key"], made["secret_key"]))
        client = tenants.User(node.endpoint(), tag, made["access_key"], made["secret_key"])
        client.create_bucket(tag)
        client.set_versioning(tag)
        self.put(client, tag, "key", 70_000, seed="older")
        self.put(client, tag, "key", 100, seed="newer")
        self.put(client, tag, "encrypted", 20_000, {"x-amz-server-side-encryption": "AES256"})

    def add_files(self, node, tag):
        node.answer("fs", "create", tag)
        with nfs.Client(node.endpoint("nfs")) as client:
            folder = client.mkdir(client.mount(f"/{tag}"), "folder")
            handles = {name: client.create(folder, name) for name in ("small", "large")}
            for name, size in (("small", 100), ("large", 300_000)):
                client.write(handles[name], 0, body(name, size))
                self.record["files"].append((tag, [".snapshots", "then", "folder", name], name, size))
            node.answer("fs", "snapshot", "create", f"{tag}@then")
            client.write(handles["large"], 0, body("changed", 400_000))
        self.record["files"] += [(tag, ["folder", "small"], "small", 100),
                                 (tag, ["folder", "large"], "changed", 400_000)]

    def add_coded_objects(self, node, tag):
        node.answer("pool", "create", tag, "--erasure", "2+1")
        node.answer("health", "--wait", "5m", timeout=400)
        node.answer("bucket", "create", f"{tag}-coded", "--pool", tag)
        for size in (100, 3 * MIB):
            self.put(administrator(node), f"{tag}-coded", str(size), size)

    def check(self, node):
        client = administrator(node)
        for one in self.record["objects"]:
            query = [("versionId", one["version"])] if one["version"] else []
            reply = client.get(one["bucket"], one["key"], query=query)
            assert reply.body == b"".join(body(*part) for part in one["parts"]), one
            assert {name: reply.headers[name] for name in METADATA} == one["headers"], one
        listed = set(client.list_keys(BUCKET))
        assert all(one["key"] in listed for one in self.record["objects"] if one["bucket"] == BUCKET)
        for name, *key in self.record["users"]:
            user = tenants.User(node.endpoint(), name, *key)
            assert (user.get(name, "key").body, user.request("GET", BUCKET).status) == (body("newer", 100), 403), name
        for lun, writes in enumerate(self.record["volumes"]):
            self._check_volume(node, lun, writes)
        for file_system, path, seed, size in self.record["files"]:
            with nfs.Client(node.endpoint("nfs")) as files:
                assert files.read(files.lookup(files.mount(f"/{file_system}"), *path)) == body(seed, size), path

    @staticmethod
    def _check_volume(node, lun, writes):
        with iscsi.Initiator(node.endpoint("iscsi"), IQN, lun) as disk:
            for start in (0, 5 * MIB, 900 * MIB):
                expected = bytearray(MIB)
                for offset, seed, size in writes:
                    if start <= offset < start + MIB:
                        expected[offset - start:offset - start + size] = body(seed, size)
                assert disk.read(start, MIB) == expected, (lun, start)

    def complete_uploads(self, node):
        client = administrator(node)
        while self.record["uploads"]:
            key, upload, etag = self.record["uploads"].pop()
            client.complete(BUCKET, key, upload, [(1, etag)])
            assert client.get(BUCKET, key).body == body(key, 70_000), key


class Archive:
    """Stopped nodes with the data of an archive, for this build.

    The nodes of a cluster need the ports that they had, and so a network namespace of their own."""

    def __init__(self, name, settings=None, scratch=None):
        self.name, self.nodes = name, []
        with tempfile.TemporaryDirectory(dir=scratch or nodes.scratch_folder()) as unpacked:
            suite.run(["tar", "xf", FOLDER / f"{name}.tar.xz", "--no-same-owner", "-C", unpacked])
            self.description = json.loads(pathlib.Path(unpacked, "archive.json").read_text())
            for number, stored in enumerate(self.description["nodes"]):
                node = Member("256MiB", {**stored["settings"], **(settings or {})}, scratch=scratch)
                for path in pathlib.Path(unpacked, str(number)).iterdir():
                    path.rename(node.folder / path.name)
                if stored["disks"]:
                    node.settings["device.path"] = ",".join(str(node.folder / disk) for disk in stored["disks"])
                self.nodes.append(node)
        self.node, self.content = self.nodes[0], Content(self.description["content"])

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        for node in self.nodes:
            node.__exit__(kind)


def has_own_metadata(node):
    """Whether all devices have taken their metadata over from the data directory. False if the node is dead."""
    try:
        return all(one.get("store", {}).get("location") == "device" for one in node.answer("device", "list")["devices"])
    except AssertionError:
        return False


def killed_at(node, step, *options):
    """Starts the node so that it is killed before its `step`th blocking write, sync, rename or unlink."""
    shim = nodes.bin_folder() / "tests/libkill_at_io.so"
    program = node._command
    node._command = [suite.need("env"), f"LD_PRELOAD={shim}", f"KILL_AT={step}", *program, *options]
    try:
        node.start()
    except nodes.NodeError as error:
        if f"ended with -{signal.SIGKILL.value} " not in str(error):
            raise
    finally:
        node._command = program
