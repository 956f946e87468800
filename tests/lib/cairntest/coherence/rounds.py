"""Calls that are made one at a time, so that the model has the one right result of each.

A round stays with two paths and one range of bytes, so that its changes hit what the clients have just cached."""

from cairntest.coherence.client import DATA_END
from cairntest.coherence.model import File

CHUNK, INLINE_BYTES = 4 << 20, 16 << 10
HANDLES_MAX = 24
SMB_GID = 100


def close(client, file):
    if file not in client.handles:
        return
    handle = client.handles.pop(file)
    if client in file.locks:  # The kernel would release it only some time after the close.
        client.expect_raw(None, "lock", handle, "none", *file.locks.pop(client)[1:])
    client.expect_raw(None, "close", handle)


class Round:
    def __init__(self, random, clients, tree):
        self.random, self.clients, self.tree = random, clients, tree
        self.path = random.choice(tree.paths() + 10 * sorted(tree.files))
        self.other_path = random.choice([path for path in tree.paths() if path != self.path])
        self.file = tree.files.get(self.path)  # the last one that had the path
        end = len(self.file.data) if self.file else 0
        self.length = random.choice((100, 5000, 5000, 20_000, 65536))
        middle = random.choice((0, 0, end, end, random.randint(0, end), INLINE_BYTES, 100_000, CHUNK))
        self.offset = max(0, middle - self.length // 2)

    def play(self):
        for _ in range(self.random.randint(1, 3)):
            observer = self.random.choice(self.clients)
            if self.random.random() < 0.5:
                self.hold(observer)
            self.observe(observer, self.random.randint(0, 6), times=self.random.randint(1, 3))
            for _ in range(self.random.randint(1, 3)):
                self.change(self.random.choice(self.clients))
            self.observe(observer, 5)
            self.observe(self.random.choice(self.clients), 2)

    def is_named(self):
        return self.file is not None and self.tree.files.get(self.path) is self.file

    def hold(self, client):
        if self.is_named() and self.file not in client.handles:
            if len(client.handles) == HANDLES_MAX:
                close(client, next(iter(client.handles)))
            client.handles[self.file] = client.open(self.path)
            client.ever_held.add(self.file)
        return client.handles.get(self.file)

    # -- Observations: the right result, and the call.

    def observations_of(self, client, target, file):
        known = file or File(bytearray(), 0)
        data = bytes(known.data[self.offset:self.offset + self.length])
        found = [(data, "read", target, self.offset, self.length), (len(known.data), "size", target),
                 (known.xattr or "ENODATA", "xattr", target)]
        if client.protocol.posix:
            found.append(((known.mode, known.gid, known.links, known.mtime), "attributes", target))
            if data and not isinstance(target, str):
                found.append((data, "read_mapped", target, self.offset, len(data)))
        return found if file else [("ENOENT", *call) for _, *call in found[:2]]

    def observations(self, client):
        found = self.observations_of(client, self.path, self.tree.files.get(self.path))
        found += self.observations_of(client, self.other_path, self.tree.files.get(self.other_path))[:2]
        for directory in sorted({path.rpartition("/")[0] for path in (self.path, self.other_path)}):
            found.append((self.tree.listing(directory), "list", directory))
        if self.file in client.handles:
            found += self.observations_of(client, client.handles[self.file], self.file)
        # In any order, since one call may refresh the cache for the next.
        self.random.shuffle(found)
        return found

    def observe(self, client, count=None, times=1):
        for observation in self.observations(client)[:count] * times:
            client.expect(*observation)

    # -- Changes. One that is not possible at the moment does nothing.

    def change(self, client):
        if not self.is_named():
            changes = [self.create] + [self.write, self.truncate] * (self.file in client.handles)
        else:
            changes = [self.write] * 4 + [self.append, self.truncate, self.lock, self.lock, self.rename] * 2
            changes += [self.replace, self.set_xattr, self.create, self.remove, self.move_directory, self.release]
            if client.protocol.posix:
                changes += [self.write_mapped] * 3 + [self.chmod, self.chown, self.utime, self.link]
        self.random.choice(changes)(client)

    def target(self, client):
        return self.path if self.is_named() and self.random.random() < 0.5 else self.hold(client)

    def some_offset(self):
        return (self.offset + self.random.randrange(self.length)) & self.random.choice((~0, ~0, ~4095))

    def some_bytes(self):
        return self.random.randbytes(self.random.choice((4096, self.length, self.random.randint(1, self.length))))

    def close_smb_handles(self, *files):
        """Samba goes by the path that it has opened, and sets the time of a write up to two seconds later."""
        for client in self.clients:
            for file in files if not client.protocol.posix else ():
                close(client, file)

    def prepare_removal(self, path):
        for client in self.clients:
            if not client.protocol.open_after_removal:
                close(client, self.tree.files.get(path))

    def create(self, client):
        data = self.some_bytes()
        error = "EEXIST" if self.path in self.tree.files else None if self.path in self.tree.paths() else "ENOENT"
        client.expect(error, "create", self.path, data)
        if not error:
            self.tree.files[self.path] = File(bytearray(data), 0 if client.protocol.posix else SMB_GID)
        self.file = self.tree.files.get(self.path)

    def write(self, client):
        offset, data = self.some_offset(), self.some_bytes()
        client.expect(None, "write", self.target(client), offset, data)
        self.file.write(offset, data)

    def write_mapped(self, client):
        offset = self.some_offset()
        if data := self.some_bytes()[:max(0, len(self.file.data) - offset)]:
            client.expect(None, "write_mapped", self.hold(client), offset, data)
            self.file.write(offset, data)

    def append(self, client):
        data = self.some_bytes()
        client.expect(None, "append", self.path, data)
        self.file.write(len(self.file.data), data)

    def replace(self, client):
        data = self.some_bytes()
        client.expect(None, "replace", self.path, data)
        self.file.resize(0)
        self.file.write(0, data)

    def truncate(self, client):
        # An NFS client sends nothing if its cached size is the wanted one, so it must look first.
        target = self.hold(client) if client.protocol.close_to_open else self.target(client)
        if (size := self.some_offset()) != len(self.file.data):
            if client.protocol.close_to_open:
                client.expect(len(self.file.data), "size", target)
            client.expect(None, "truncate", target, size)
            self.file.resize(size)

    def chmod(self, client):
        self.file.mode = 0o600 | self.random.getrandbits(7)
        client.expect(None, "chmod", self.target(client), self.file.mode)

    def chown(self, client):
        self.file.gid = self.random.randrange(1000, 2000)
        client.expect(None, "chown", self.target(client), -1, self.file.gid)

    def utime(self, client):
        self.close_smb_handles(self.file)
        self.file.mtime = self.random.randrange(1, 10**9)
        client.expect(None, "utime", self.target(client), (1, self.file.mtime))

    def set_xattr(self, client):
        self.file.xattr = self.random.randbytes(self.random.choice((0, 8)) if self.file.xattr else 8)
        client.expect(None, "set_xattr", self.target(client), self.file.xattr)

    def remove(self, client):
        self.prepare_removal(self.path)
        client.expect(None, "remove", self.path)
        self.tree.remove(self.path)

    def link(self, client):
        if self.other_path in self.tree.paths() and self.other_path not in self.tree.files:
            client.expect(None, "link", self.path, self.other_path)
            self.tree.files[self.other_path] = self.file
            self.file.links += 1

    def rename(self, client):
        files = self.tree.files
        old, new = self.random.sample((self.path, self.other_path), 2)
        if old not in files:
            old, new = new, old
        if new in self.tree.paths() and files[old] is not files.get(new):
            self.close_smb_handles(files[old])
            self.prepare_removal(new)
            client.expect(None, "rename", old, new)
            self.tree.remove(new)
            files[new] = files.pop(old)

    def move_directory(self, client):
        self.close_smb_handles(*self.tree.files.values())
        # Within a rename, Linux can't move a directory that it has cached below another parent, and gives ESTALE.
        # A FUSE mount has it moved before the kernel's second try.
        if client.protocol.close_to_open:
            client.expect(self.tree.listing(self.tree.directories[-1]), "list", self.tree.directories[-1])
        client.expect(None, "rename", self.tree.directories[-1], self.tree.vacant)
        self.tree.move_directory()

    def lock(self, client):
        handle, locks = self.hold(client), self.file.locks
        if client in locks:
            client.expect_raw(None, "lock", handle, "none", *locks.pop(client)[1:])
            return
        wanted = self.random.choice(("shared", "exclusive")), DATA_END + self.random.randrange(3), 2
        refused = self.file.refuses_lock(*wanted)
        client.expect_raw("EAGAIN" if refused else None, "lock", handle, *wanted)
        if not refused:
            locks[client] = wanted

    def release(self, client):
        close(client, self.file)
