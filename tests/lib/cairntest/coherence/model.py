"""What a directory tree must contain."""

import dataclasses

NAMES = ("f0", "f1")


@dataclasses.dataclass(eq=False)
class File:
    data: bytearray
    gid: int
    mode: int = 0o666
    links: int = 1
    mtime: int | None = None  # None: that of its last write
    xattr: bytes = b""
    locks: dict = dataclasses.field(default_factory=dict)  # by client: kind, offset and length

    def resize(self, size):
        self.data = self.data[:size].ljust(size, b"\0")
        self.mtime = None

    def write(self, offset, data):
        self.resize(max(len(self.data), offset + len(data)))
        self.data[offset:offset + len(data)] = data

    def refuses_lock(self, kind, offset, length):
        return any("exclusive" in (kind, its_kind) and its_offset < offset + length and offset < its_offset + its_length
                   for its_kind, its_offset, its_length in self.locks.values())


class Tree:
    """TOP/fixed, and a directory that moves between TOP/moving and TOP/fixed/moved."""

    def __init__(self, top):
        self.directories = [top, f"{top}/fixed", f"{top}/moving"]
        self.vacant = f"{top}/fixed/moved"
        self.files = {}  # by path

    def paths(self):
        return [f"{directory}/{name}" for directory in self.directories for name in NAMES]

    def listing(self, directory):
        if directory not in self.directories:
            return "ENOENT"
        parts = (path.rpartition("/") for path in [*self.files, *self.directories])
        return sorted(name for parent, _, name in parts if parent == directory)

    def remove(self, path):
        if path in self.files:
            self.files.pop(path).links -= 1

    def move_directory(self):
        old, new = self.directories[-1], self.vacant
        for path in list(self.files):
            self.files[path.replace(old, new)] = self.files.pop(path)
        self.directories[-1], self.vacant = new, old
