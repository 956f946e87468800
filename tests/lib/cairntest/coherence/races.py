"""Phases in which all clients run at once, each in a new directory. The seed chooses their calls, but not the order."""

import time
from concurrent.futures import ThreadPoolExecutor

from cairntest.coherence.client import Violation, require_equal, shown

STEPS = 12
READS_MAX = 4  # of one reader during one change


def together(work, clients):
    with ThreadPoolExecutor(len(clients)) as threads:
        return list(threads.map(work, clients))


def locked_counter(random, clients, directory):
    """No increment is lost."""
    path = f"{directory}/counter"
    clients[0].expect(None, "create", path, bytes(random.choice((1, 20_000))))
    suffixes = {client: random.choice(("", "_mapped")) if client.protocol.posix else "" for client in clients}

    def count(client):
        with client.opened(path) as handle:
            for _ in range(STEPS):
                with client.locked(handle):
                    value, = client.raw("read" + suffixes[client], handle, 0, 1)
                    client.expect_raw(None, "write" + suffixes[client], handle, 0, bytes([value + 1]))
                time.sleep(0.005)  # The others poll for the lock.
    together(count, clients)
    for client in clients:
        client.expect(bytes([STEPS * len(clients)]), "read", path, 0, 1)


def exclusive_creates(_, clients, directory):
    """One client wins each name."""
    paths = [f"{directory}/{step}" for step in range(STEPS // 2)]
    for path in paths:
        results = together(lambda client: client.call("create", path, client.name.encode()), clients)
        require_equal(sorted(results, key=bool), [None] + ["EEXIST"] * (len(clients) - 1), f"creating {path}")
        for client in clients:
            client.expect(clients[results.index(None)].name.encode(), "read", path, 0, 100)


def appends(random, clients, directory):
    """Each line is there once, in its writer's order, and a reader only ever sees a beginning of the final log."""
    path, width = f"{directory}/log", random.choice((30, 1500))
    clients[0].expect(None, "create", path, b"log\n")
    lines = {client: [f"{client.name} {step}".encode().ljust(width) for step in range(STEPS)]
             for client in clients if client.protocol.atomic_appends}

    def append_and_follow(client):
        seen = []
        for step in range(STEPS):
            if client in lines:
                client.expect(None, "append", path, lines[client][step] + b"\n")
            if not client.protocol.close_to_open:
                seen.append(client.call("read", path, 0, 65536))
        return seen
    all_seen = together(append_and_follow, clients)
    log = clients[0].call("read", path, 0, 65536)
    require_equal(len(log), 4 + len(lines) * STEPS * (width + 1), "the log's length")
    for client, seen in zip(clients, all_seen):
        own = lines.get(client, [])
        require_equal([line for line in log.splitlines() if line in own], own, f"the lines of {client.name}")
        for part in seen:
            require_equal(part, log[:len(part)], f"{client.name}: following the log")


class Versions:
    """One client publishes versions. A reader gets one from the last that was complete to the last that was begun."""

    def __init__(self, random, clients, directory):
        self.directory, self.path = directory, f"{directory}/file"
        self.writer = random.choice(clients)
        self.size = random.choice((1, 20_000))
        # Samba removes a name before it renames over it, and opens a file in several steps.
        media = [self.by_data, self.by_data, self.by_size, self.by_xattr, self.by_listing]
        self.medium = random.choice(media + [self.by_rename] * self.writer.protocol.posix)
        by_name = self.medium in (self.by_listing, self.by_rename)
        self.clients = [client for client in clients if self.medium != self.by_rename or client is self.writer
                        or client.protocol.open_after_removal]
        self.holders = [client for client in clients
                        if not by_name and not client.protocol.close_to_open and random.random() < 0.5]
        self.begun = self.complete = 0
        self.ended = False

    # -- Each gives the calls that publish a version, the call that reads it, and that call's result.

    def by_data(self, target, version):
        return [("write", target, 0, bytes([version]))], ("read", target, 0, 1), bytes([version])

    def by_size(self, target, version):
        return [("write", target, self.size + 1000 * version, b"x")], ("size", target), self.size + 1000 * version + 1

    def by_xattr(self, target, version):
        return [("set_xattr", target, bytes([version]))], ("xattr", target), bytes([version])

    def by_listing(self, _, version):
        names = [f"{one:02}" for one in range(version + 1)]
        return [("create", f"{self.directory}/{names[-1]}", b"x")], ("list", self.directory), [*names, "file"]

    def by_rename(self, path, version):
        changes = [("create", f"{path}.new", bytes([version])), ("rename", f"{path}.new", path)]
        return changes, ("read", path, 0, 1), bytes([version])

    def publish(self, target, version):
        self.begun = version
        for call in self.medium(target, version)[0]:
            self.writer.expect(None, *call)
        self.complete = version

    def check(self, client, target):
        oldest, call = self.complete, self.medium(target, 0)[1]
        found = client.call(*call)
        if found not in [self.medium(target, version)[2] for version in range(oldest, self.begun + 1)]:
            raise Violation(f"{client.name}: {shown(call)} gave {shown(found)}, "
                            f"which is none of the versions {oldest} to {self.begun}")

    def take_part(self, client, target):
        try:
            for version in range(1, STEPS) if client is self.writer else ():
                if not self.ended:
                    self.publish(target, version)
            while client is not self.writer and not self.ended:
                version = self.complete
                for _ in range(READS_MAX):
                    self.check(client, target)
                while self.complete == version and not self.ended:
                    time.sleep(0.0005)
        finally:
            self.ended = True

    def run(self):
        self.writer.expect(None, "create", self.path, bytes(self.size))
        self.publish(self.path, 0)
        targets = {client: client.open(self.path) if client in self.holders else self.path for client in self.clients}
        together(lambda client: self.take_part(client, targets[client]), self.clients)
        for client, target in targets.items():
            self.check(client, target)
            if client in self.holders:
                client.expect_raw(None, "close", target)


def versions(random, clients, directory):
    Versions(random, clients, directory).run()


RACES = (locked_counter, exclusive_creates, appends, versions, versions, versions, versions)
