"""The S3 servers that tests back up to. Both start again at the same address, with their data."""

from cairntest import cluster, minio, suite, tenants
from cairntest import node as nodes


class CairnSite:
    def __init__(self, test):
        self.server = test.enterContext(cluster.Member("2GiB"))
        self.s3 = tenants.User.create(self.server, "receiver")
        self.kill, self.start = self.server.kill, self.server.start

    def set_quota(self, bucket, size):
        self.server.answer("bucket", "quota", bucket, "--size", size)


class MinioSite:
    def __init__(self, test):
        self.server = test.enterContext(minio.Minio(test.folder / "minio"))
        self.s3 = self.server.root
        self.kill, self.start = self.server.__exit__, self.server.__enter__

    def set_quota(self, bucket, size):
        self.server.mc("quota", "set", f"old/{bucket}", "--size", size)


def create_locked_bucket(s3, bucket):
    s3.ok("PUT", bucket, headers={"x-amz-bucket-object-lock-enabled": "true"})
    s3.configure(bucket, "object-lock",
                 "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
                 "<Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>")


def register(node, name, s3, bucket, key_file=None):
    """Without a key file, the remote is for replication."""
    key = ["--key-file", key_file] if key_file else []
    suite.run([nodes.bin_folder() / "cairn", "--data", node.data, "remote", "create", name,
               f"http://{s3.netloc}/{bucket}", "--access-key", s3.access_key, *key], input=s3.secret_key.encode())


def wait_for_jobs(node):
    def finished():
        return all(job["state"] not in ("queued", "running") for job in node.answer("backup", "jobs")["jobs"])
    cluster.eventually(finished, "the backup jobs finish")


def read_volume(node, name):
    image = node.folder / "export.raw"
    node.answer("volume", "export", name, str(image), "--overwrite")
    return image.read_bytes()
