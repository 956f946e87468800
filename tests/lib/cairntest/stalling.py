"""Disks and processes that stall without an error. Needs root."""

import contextlib
import pathlib
import subprocess
import tempfile
import threading

from cairntest import mounts, suite


class FreezableDisk(contextlib.ExitStack):
    """A loop device whose writes hang while the file system under it is frozen."""

    def __init__(self, mebibytes=512):
        super().__init__()
        folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(dir=mounts.image_folder())))
        self.mount = folder / "fs"
        self.mount.mkdir()
        suite.run(["mkfs.ext4", "-q", folder / "image", f"{mebibytes + 128}M"])
        suite.run(["mount", "-o", "loop", folder / "image", self.mount])
        self.callback(mounts.unmount, self.mount)
        suite.run(["fallocate", "-l", f"{mebibytes}M", self.mount / "disk"])
        self.path = suite.run(["losetup", "--find", "--show", self.mount / "disk"]).stdout.strip()
        self.callback(suite.run, ["losetup", "--detach", self.path])

    @contextlib.contextmanager
    def frozen(self):
        suite.run(["fsfreeze", "--freeze", self.mount])
        try:
            yield
        finally:
            suite.run(["fsfreeze", "--unfreeze", self.mount])


@contextlib.contextmanager
def hung_store_reads(node):
    """The metadata store reads with pread, and the engine through io_uring."""
    tracer = subprocess.Popen([suite.need("strace"), "-fqqq", "-o", "/dev/null", "-e", "trace=pread64", "-e",
                               "inject=pread64:delay_enter=600s", "-P", node.data / "device0",
                               "-p", str(node.process.pid)])
    try:
        yield
    finally:
        tracer.kill()
        tracer.wait()


@contextlib.contextmanager
def paused(node):
    node.pause()
    try:
        yield
    finally:
        node.resume()


@contextlib.contextmanager
def stuttering(stall, seconds=0.4, between=0.02):
    """Enters the context manager stall() for `seconds`, again and again."""
    done = threading.Event()

    def run():
        while not done.wait(between):
            with stall():
                done.wait(seconds)
    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()
