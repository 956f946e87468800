"""Those calls of system_calls.py that SMB has. The structures are those of MS-SMB2 2.2 and MS-FSCC 2.4."""

import contextlib
import struct

from cairntest import smb

OPEN, CREATE, OVERWRITE = 1, 2, 4
END_OF_FILE, NO_EAS = "0xc0000011", "0xc0000052"
ERRORS = {"OBJECT_NAME_NOT_FOUND": "ENOENT", "0xc000003a": "ENOENT", "0xc0000035": "EEXIST", NO_EAS: "ENODATA",
          "LOCK_NOT_GRANTED": "EAGAIN"}


def entries_of(reply):
    """Of a list in which each entry begins with the distance to the next."""
    at, size = struct.unpack_from("<HI", reply, 66)
    while size:
        yield reply[at:]
        size, = struct.unpack_from("<I", reply, at)
        at += size


class SmbCalls:
    def __init__(self, session):
        self.session = session

    def call(self, name, *arguments):
        try:
            return getattr(self, name)(*arguments)
        except smb.SmbError as error:
            return ERRORS.get(error.args[0], error.args[0])

    def open(self, path, access=smb.READ | smb.WRITE, disposition=OPEN):
        name = smb.wide(path.replace("/", "\\"))
        head = struct.pack("<H2xI16xIIII4xHH8x", 57, 2, access, 0x80, smb.SHARE_ALL, disposition, 120, len(name))
        return self.session.call(5, head + name)[128:144]

    def close(self, handle):
        self.session.close(handle)

    @contextlib.contextmanager
    def _opened(self, target, **how):
        handle = self.open(target, **how) if isinstance(target, str) else target
        try:
            yield handle
        finally:
            if handle is not target:
                self.close(handle)

    def _query(self, target, info_class):
        with self._opened(target, access=smb.READ) as handle:
            return self.session.call(16, struct.pack("<HBBI16x16sx", 41, 1, info_class, 4096, handle))

    def _set(self, target, info_class, data, **how):
        with self._opened(target, **how) as handle:
            self.session.set_info(handle, info_class, data)

    def read(self, target, offset, length):
        with self._opened(target, access=smb.READ) as handle:
            try:
                return self.session.read(handle, offset, length)
            except smb.SmbError as error:
                if error.args[0] != END_OF_FILE:
                    raise
                return b""

    def write(self, target, offset, data, **how):
        with self._opened(target, **how) as handle:
            self.session.write(handle, offset, data)

    def create(self, path, data):
        self.write(path, 0, data, disposition=CREATE)

    def replace(self, path, data):
        self.write(path, 0, data, disposition=OVERWRITE)

    def append(self, path, data):
        with self._opened(path) as handle:
            self.write(handle, self.size(handle), data)

    def truncate(self, target, size):
        self._set(target, 20, struct.pack("<Q", size))

    def size(self, target):
        return struct.unpack_from("<Q", self._query(target, 5), 80)[0]

    def xattr(self, target):
        tags = (entry for entry in entries_of(self._query(target, 15)) if entry[8:12] == b"tag\0")
        return next((entry[12:12 + struct.unpack_from("<H", entry, 6)[0]] for entry in tags), "ENODATA")

    def set_xattr(self, target, value):
        self._set(target, 15, struct.pack("<5xBH4s", 3, len(value), b"tag") + value)

    def remove(self, path):
        self._set(path, 13, b"\1", access=smb.DELETE)

    def rename(self, path, new_path):
        with self._opened(path, access=smb.DELETE) as handle:
            self.session.rename(handle, new_path.replace("/", "\\"))

    def list(self, path):
        """The directory must fit into one response."""
        with self._opened(path, access=smb.READ) as handle:
            reply = self.session.call(14, struct.pack("<HB5x16sHHI", 33, 12, handle, 96, 2, 65536) + smb.wide("*"))
        names = (entry[12:12 + entry[8]].decode("utf-16-le") for entry in entries_of(reply))
        return sorted(name for name in names if name not in (".", ".."))

    def lock(self, handle, kind, offset, length):
        flags = {"shared": 0x11, "exclusive": 0x12, "none": 4}[kind]
        self.session.call(10, struct.pack("<HH4x16sQQI4x", 48, 1, handle, offset, length, flags))
