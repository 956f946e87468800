"""A client, what its protocol promises (docs/guide/files.md), and the history of all clients' calls."""

import collections
import contextlib
import dataclasses
import pickle
import socket
import subprocess
import sys
import threading
import time
import weakref
import zlib

from cairntest.coherence import system_calls

HANG_SECONDS = 180
DATA_END = 1 << 30  # Locks from here on cover no data, and so don't stop SMB's reads.


class Violation(AssertionError):
    pass


@dataclasses.dataclass(frozen=True)
class Protocol:
    posix: bool = True  # It has mappings, modes and links, and an open file does not depend on its name.
    close_to_open: bool = False  # It sees changes at an open or a lock, and shows its own at the close or unlock.
    atomic_appends: bool = False
    open_after_removal: bool = False


FUSE = Protocol(atomic_appends=True, open_after_removal=True)
SMB = Protocol(posix=False)
NFS = Protocol(close_to_open=True)


def shown(value):
    if isinstance(value, bytes) and len(value) > 8:
        return f"<{len(value)} bytes, {zlib.crc32(value):08x}>"
    return f"({', '.join(map(shown, value))})" if isinstance(value, (tuple, list)) else repr(value)


def require_equal(found, expected, what):
    if found == expected:
        return
    message = f"{what} gave {shown(found)} instead of {shown(expected)}"
    if isinstance(found, bytes) and isinstance(expected, bytes):
        if wrong := [at for at, (one, other) in enumerate(zip(found, expected)) if one != other]:
            message += f"; bytes {wrong[0]} to {wrong[-1]} differ, and begin with {found[wrong[0]:][:8].hex()}"
    raise Violation(message)


class History:
    def __init__(self):
        self.counts = collections.Counter()
        self._last = collections.deque(maxlen=80)
        self._lock = threading.Lock()
        self._began = time.monotonic()

    def begin(self, client, call):
        """The caller appends the result to the entry."""
        with self._lock:
            self.counts[call[0]] += 1
            self._last.append([self.counts.total(), time.monotonic() - self._began, client, call])
            return self._last[-1]

    def __str__(self):
        return "\n".join(f"{number:7} {seconds:8.3f} {client:10} {call[0]}{shown(call[1:])} -> "
                         + (shown(*result) if result else "no result")
                         for number, seconds, client, call, *result in self._last)


class Client:
    def __init__(self, name, protocol, history, calls):
        self.name, self.protocol, self.history, self.calls = name, protocol, history, calls
        self.handles = {}  # by the model's file
        self.files = {}  # the model's, by path
        self.ever_held = weakref.WeakSet()

    def raw(self, *call):
        entry = self.history.begin(self.name, call)
        entry.append(self.calls.call(*call))
        return entry[-1]

    def call(self, name, target, *arguments):
        """With the open or the lock that the protocol needs for this call to be coherent, and with no other."""
        is_path = isinstance(target, str)
        # After a change that Linux has taken for its own (see below), it keeps extended attributes even past the close.
        if self.protocol.close_to_open and is_path and name == "xattr" and self.files.get(target) in self.ever_held:
            if (handle := self.handles.get(self.files[target])) is not None:
                return self.call(name, handle)
            handle = self.open(target)
            found = self.call(name, handle)
            self.expect_raw(None, "close", handle)
            return found
        if self.protocol.close_to_open and is_path and name in ("size", "attributes", "xattr"):
            return self.raw("after_open", name, target, *arguments)
        handle = None if is_path else target
        # While a file is open for writing, Linux takes any change for its own, and another open keeps the old pages.
        if is_path and name in ("read", "write", "append"):
            handle = self.handles.get(self.files.get(target))
        needs_lock = name.endswith("_mapped") or (self.protocol.close_to_open and handle is not None)
        with self.locked(handle) if needs_lock else contextlib.nullcontext():
            return self.raw(name, target, *arguments)

    def expect(self, expected, *call):
        require_equal(self.call(*call), expected, f"{self.name}: {shown(call)}")

    def expect_raw(self, expected, *call):
        require_equal(self.raw(*call), expected, f"{self.name}: {shown(call)}")

    def open(self, path):
        handle = self.raw("open", path)
        if isinstance(handle, str):
            raise Violation(f"{self.name}: opening {path} gave {handle}")
        return handle

    @contextlib.contextmanager
    def opened(self, path):
        handle = self.open(path)
        yield handle
        self.expect_raw(None, "close", handle)

    @contextlib.contextmanager
    def locked(self, handle):
        """Tries count as one operation."""
        call, give_up = ("lock", handle, "exclusive", 0, DATA_END), time.monotonic() + HANG_SECONDS
        entry = self.history.begin(self.name, call)
        while (result := self.calls.call(*call)) == "EAGAIN" and time.monotonic() < give_up:
            time.sleep(0.005)
        entry.append(result)
        require_equal(result, None, f"{self.name}: waiting for a lock")
        try:
            yield
        finally:
            self.expect_raw(None, "lock", handle, "none", 0, DATA_END)


class RemoteCalls:
    """The test's end of system_calls.py. `start` gets the port on loopback to which that must connect."""

    def __init__(self, start):
        with socket.create_server(("127.0.0.1", 0)) as listener:
            listener.settimeout(5 * HANG_SECONDS)
            self.started = start(listener.getsockname()[1])
            self.socket, _ = listener.accept()
        self.socket.settimeout(HANG_SECONDS)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.results = self.socket.makefile("rb")

    def call(self, *call):
        self.socket.sendall(pickle.dumps(call))
        return pickle.load(self.results)

    def close(self):
        self.results.close()
        self.socket.close()


@contextlib.contextmanager
def calls_in(directory):
    command = [sys.executable, system_calls.__file__, directory, "127.0.0.1"]
    calls = RemoteCalls(lambda port: subprocess.Popen([*command, str(port)]))
    try:
        yield calls
    finally:
        calls.close()
        with contextlib.suppress(subprocess.TimeoutExpired):  # One that hangs in a call ends with its mount.
            calls.started.wait(10)
