"""System calls on a mount, for a test that listens at an address: system_calls.py DIRECTORY HOST PORT

This is a process of its own, so that it can run in a guest, and so that a hang or SIGBUS doesn't take the test with it.
A `target` is a descriptor, or a path that is opened for that one call. An error's result is its name."""

import contextlib
import errno
import fcntl
import mmap
import os
import pickle
import socket
import struct
import sys
from concurrent.futures import ThreadPoolExecutor


@contextlib.contextmanager
def opened(target, flags=os.O_RDWR):
    descriptor = os.open(target, flags) if isinstance(target, str) else target
    try:
        yield descriptor
    finally:
        if descriptor != target:
            os.close(descriptor)


def write_all(descriptor, offset, data):
    if os.pwrite(descriptor, data, offset) != len(data):
        raise OSError(errno.EIO, "short write")


class Calls:
    remove, rename, link, fsync = map(staticmethod, (os.unlink, os.rename, os.link, os.fsync))
    mkdir, chmod, chown, utime = map(staticmethod, (os.mkdir, os.chmod, os.chown, os.utime))

    def __init__(self):
        self.mappings = {}

    def call(self, name, *arguments):
        try:
            return getattr(self, name)(*arguments)
        except OSError as error:
            return errno.errorcode[error.errno]

    def at_once(self, calls):
        with ThreadPoolExecutor(len(calls)) as threads:
            return list(threads.map(lambda call: self.call(*call), calls))

    def after_open(self, name, path, *arguments):
        with opened(path, os.O_RDONLY) as descriptor:
            return self.call(name, descriptor, *arguments)

    def open(self, path):
        return os.open(path, os.O_RDWR)

    def close(self, descriptor):
        self.mappings.pop(descriptor, None)
        os.close(descriptor)

    def create(self, path, data):
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o666)
        write_all(descriptor, 0, data)
        os.close(descriptor)

    def read(self, target, offset, length):
        with opened(target, os.O_RDONLY) as descriptor:
            return os.pread(descriptor, length, offset)

    def write(self, target, offset, data):
        with opened(target) as descriptor:
            write_all(descriptor, offset, data)

    def append(self, path, data):
        with opened(path, os.O_WRONLY | os.O_APPEND) as descriptor:
            write_all(descriptor, 0, data)

    def replace(self, path, data):
        with opened(path, os.O_WRONLY | os.O_TRUNC) as descriptor:
            write_all(descriptor, 0, data)

    def truncate(self, target, size):
        os.truncate(target, size)

    def _mapping(self, descriptor, end):
        """It stays, so that its pages can become stale."""
        if len(self.mappings.get(descriptor, b"")) < end:
            self.mappings[descriptor] = mmap.mmap(descriptor, end)
        return self.mappings[descriptor]

    def read_mapped(self, descriptor, offset, length):
        return self._mapping(descriptor, offset + length)[offset:offset + length]

    def write_mapped(self, descriptor, offset, data):
        self._mapping(descriptor, offset + len(data))[offset:offset + len(data)] = data

    def size(self, target):
        return os.stat(target).st_size

    def attributes(self, target):
        """The test sets only times before 2001. Any other one is None."""
        found = os.stat(target)
        return found.st_mode & 0o777, found.st_gid, found.st_nlink, found.st_mtime if found.st_mtime < 1e9 else None

    def xattr(self, target):
        return os.getxattr(target, "user.tag")

    def set_xattr(self, target, value):
        if value:
            os.setxattr(target, "user.tag", value)
        else:
            os.removexattr(target, "user.tag")

    def list(self, path):
        return sorted(os.listdir(path))

    def lock(self, descriptor, kind, offset, length):
        number = {"shared": fcntl.F_RDLCK, "exclusive": fcntl.F_WRLCK, "none": fcntl.F_UNLCK}[kind]
        fcntl.fcntl(descriptor, fcntl.F_OFD_SETLK, struct.pack("hhqqq", number, os.SEEK_SET, offset, length, 0))


def serve(directory, host, port):
    os.chdir(directory)
    os.umask(0)
    calls = Calls()
    with socket.create_connection((host, int(port))) as test, test.makefile("rb") as requests:
        test.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while requests.peek(1):
            test.sendall(pickle.dumps(calls.call(*pickle.load(requests))))


if __name__ == "__main__":
    serve(*sys.argv[1:])
