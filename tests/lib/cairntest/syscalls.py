"""System calls that Python lacks, and a base class for tests that make them on FUSE mounts."""

import contextlib
import ctypes
import errno
import os
import struct
import unittest

from cairntest import files

KEEP_SIZE, PUNCH_HOLE, COLLAPSE_RANGE, ZERO_RANGE = 1, 3, 8, 16
ACCESS_ACL, DEFAULT_ACL = "system.posix_acl_access", "system.posix_acl_default"
_libc = ctypes.CDLL(None, use_errno=True)


def _check(result):
    if result:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def fallocate(descriptor, mode, offset, length):
    _check(_libc.fallocate(descriptor, mode, ctypes.c_long(offset), ctypes.c_long(length)))


def exchange(first, second):
    at_cwd, rename_exchange = -100, 2
    _check(_libc.renameat2(at_cwd, bytes(first), at_cwd, bytes(second), rename_exchange))


def acl(mode, users=None, groups=None, mask=None):
    """The extended attribute. `users` and `groups` map ids to permissions."""
    entries = [(1, -1, mode >> 6), (4, -1, mode >> 3 & 7), (32, -1, mode & 7)]
    entries += [(tag, *item) for tag, named in ((2, users), (8, groups)) for item in (named or {}).items()]
    if users or groups or mask is not None:
        entries.append((16, -1, 7 if mask is None else mask))
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", tag, bits, who) for tag, who, bits in sorted(entries))


def outcome(call, *arguments):
    """Its result, or the name of its error."""
    try:
        return call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno].replace("ENOTSUP", "EOPNOTSUPP")


@contextlib.contextmanager
def as_user(uid, gid, groups=(), umask=0o022):
    own_groups, own_umask = os.getgroups(), os.umask(umask)
    os.setgroups(groups)
    os.setresgid(gid, gid, 0)
    os.setresuid(uid, uid, 0)
    try:
        yield
    finally:
        os.setresuid(0, 0, 0)
        os.setresgid(0, 0, 0)
        os.setgroups(own_groups)
        os.umask(own_umask)


@unittest.skipUnless(os.geteuid() == 0 and os.path.exists("/dev/fuse"), "mounting needs root and /dev/fuse")
class MountTest(files.FileTest):
    settings = {"reactors": 1, "mode": "economy"}

    def mount(self, *options):
        return self.enterContext(files.mounted(self.node, self.name, *options))[0]

    def open(self, path, flags=os.O_RDWR | os.O_CREAT):
        descriptor = os.open(path, flags)
        self.addCleanup(os.close, descriptor)
        return descriptor
