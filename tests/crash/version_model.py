"""Which versions one key may have. One client changes it, one request at a time, and lifecycle rules work meanwhile.

A state is a tuple of versions, the newest first. After a response there is one state. After a request without a
response there are two, until the next listing shows which one holds.
"""

import typing

from model import Violation

NULL = "null"
EXPIRING, TRIMMED = "expiring/", "trimmed/"
KEPT_NONCURRENT = 2


class Lock(typing.NamedTuple):
    mode: str = ""
    until: int = 0
    hold: bool = False

    def retains(self, now, bypass=False):
        return now < self.until and (self.mode == "COMPLIANCE" or not bypass)

    def protects(self, now, bypass=False):
        return self.hold or self.retains(now, bypass)


class Version(typing.NamedTuple):
    id: typing.Optional[str]  # None: the response that names it was lost
    etag: typing.Optional[str]  # None: a delete marker
    lock: typing.Optional[Lock] = Lock()  # None: the observer didn't look

    def is_seen_as(self, seen):
        same_id = seen.id == self.id if self.id else seen.id != NULL
        return same_id and seen.etag == self.etag and seen.lock in (None, self.lock)


def with_newest(state, version):
    """A null version replaces the null version."""
    return (version, *(old for old in state if version.id != NULL or old.id != NULL))


def without(state, version_id):
    return tuple(version for version in state if version.id != version_id)


def with_lock(state, version_id, lock):
    return tuple(version._replace(lock=lock) if version.id == version_id else version for version in state)


class History:
    """Under EXPIRING a rule hides each current version at once, and removes delete markers that hide nothing. Under
    TRIMMED a rule keeps only KEPT_NONCURRENT noncurrent versions."""

    def __init__(self, key):
        self.key = key
        self.states = [()]
        self.known = set()  # every id that was ever seen or returned
        self.due = set()  # ids that a pass of the trimming rule may have picked

    @property
    def versions(self):
        (state,) = self.states
        return state

    def may_become(self, *states):
        self.states = list(states)
        for state in states:
            if self.key.startswith(TRIMMED):
                self.due.update(version.id for version in state[1 + KEPT_NONCURRENT:])
            self.known.update(version.id for version in state if version.id not in (None, NULL))

    def observe(self, seen, now):
        """`now` is not earlier than the listing. Returns how many changes lifecycle rules have made."""
        problems = []
        for state in self.states:
            try:
                found, changes = self._match(state, seen, now)
            except Violation as problem:
                problems.append(str(problem))
                continue
            self.may_become(found)
            return changes
        raise Violation(f"{self.key}: {'; or '.join(problems)}: saw {seen}, possible were {self.states}")

    def _match(self, state, seen, now):
        expiring = self.key.startswith(EXPIRING)
        left, found, missing, added = list(state), [], [], 0
        for one in seen:
            at = next((i for i, version in enumerate(left)
                       if version.is_seen_as(one) and (version.id or one.id not in self.known)), None)
            if at is not None:
                missing += [(version, False) for version in left[:at]]
                found.append(left[at]._replace(id=one.id))
                del left[:at + 1]
            elif expiring and one.etag is None and one.id not in self.known:
                found.append(one._replace(lock=Lock()))
                added += 1
            elif one.id in self.known and all(version.id != one.id for version in state):
                raise Violation(f"the deleted version {one.id} is back")
            else:
                raise Violation(f"{one} is unknown, changed or out of order")
        for version, is_oldest in missing + [(version, True) for version in left]:
            if version.lock.protects(now):
                raise Violation(f"the locked version {version.id} is gone")
            if version.id not in self.due and not (expiring and version.etag is None and is_oldest):
                raise Violation(f"version {version.id} is gone, and nothing has deleted it")
        return tuple(found), added + len(missing) + len(left)
