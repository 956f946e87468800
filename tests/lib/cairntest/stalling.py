"""Disks and processes that stall without an error. Needs root."""

import contextlib
import ctypes
import os
import pathlib
import subprocess
import tempfile
import threading

from cairntest import mounts, suite


class FreezableFileSystem(contextlib.ExitStack):
    def __init__(self, mebibytes):
        super().__init__()
        folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(dir=mounts.image_folder())))
        self.mount = folder / "fs"
        self.mount.mkdir()
        suite.run(["mkfs.ext4", "-q", folder / "image", f"{mebibytes}M"])
        suite.run(["mount", "-o", "loop", folder / "image", self.mount])
        self.callback(mounts.unmount, self.mount)

    @contextlib.contextmanager
    def frozen(self):
        suite.run(["fsfreeze", "--freeze", self.mount])
        try:
            yield
        finally:
            suite.run(["fsfreeze", "--unfreeze", self.mount])


class FreezableDisk(FreezableFileSystem):
    """A loop device whose writes hang while the file system under it is frozen."""

    def __init__(self, mebibytes=512):
        super().__init__(mebibytes + 128)
        suite.run(["fallocate", "-l", f"{mebibytes}M", self.mount / "disk"])
        self.path = suite.run(["losetup", "--find", "--show", self.mount / "disk"]).stdout.strip()
        self.callback(suite.run, ["losetup", "--detach", self.path])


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


def read_thread_files(pid, name):
    """This file of /proc for each thread, by thread ID. Threads that end meanwhile are left out."""
    texts = {}
    for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            texts[int(task.name)] = (task / name).read_text().strip()
    return texts


@contextlib.contextmanager
def hung_thread(node, name):
    """As in a system call that never returns. The process's other threads run on."""
    seize, interrupt, detach, all_threads = 0x4206, 0x4207, 17, 0x40000000  # ptrace(2), waitpid(2)
    thread = next(thread for thread, comm in read_thread_files(node.process.pid, "comm").items() if comm == name)
    libc = ctypes.CDLL(None, use_errno=True)

    def ptrace(request):
        assert libc.ptrace(request, thread, None, None) == 0, os.strerror(ctypes.get_errno())
    ptrace(seize)
    ptrace(interrupt)
    os.waitpid(thread, all_threads)
    try:
        yield
    finally:
        if libc.ptrace(detach, thread, None, None) != 0:
            os.waitpid(thread, all_threads)  # The process has died, and ends only when its tracer has seen that.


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
