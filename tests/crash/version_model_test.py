#!/usr/bin/env python3
"""The model of versions accepts what may happen and finds what must not."""

import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent))
from model import Violation  # noqa: E402
from version_model import EXPIRING, NULL, TRIMMED, History, Lock, Version, with_newest  # noqa: E402

NOW = 100
A, B, C, D = (Version(name, "etag " + name) for name in "abcd")
MARKER = Version("m", None)


def history(key, *states):
    made = History(key)
    made.may_become(*states)
    return made


class HistoryTest(unittest.TestCase):
    def assert_finds(self, text, made, *seen):
        with self.assertRaisesRegex(Violation, text):
            made.observe(seen, NOW)

    def test_a_request_without_a_response_is_decided_by_the_first_listing(self):
        for first, later in (((B, A), (A,)), ((A,), (B, A))):
            made = history("key", (A,), (B._replace(id=None), A))
            made.observe(first, NOW)
            self.assert_finds("is gone|is unknown", made, *later)

    def test_a_deleted_version_must_not_return(self):
        made = history("key", (B, A))
        made.may_become((A,))
        self.assert_finds("deleted version b is back", made, B, A)

    def test_order_content_and_locks_must_stay(self):
        self.assert_finds("out of order", history("key", (B, A)), A, B)
        self.assert_finds("changed", history("key", (A,)), A._replace(etag="other"))
        self.assert_finds("changed", history("key", (A._replace(lock=Lock(hold=True)),)), A)

    def test_a_null_version_replaces_only_the_null_version(self):
        old, new = Version(NULL, "old"), Version(NULL, "new")
        self.assertEqual(with_newest((A, old), new), (new, A))
        self.assertEqual(with_newest((old,), A), (A, old))

    def test_trimming_spares_what_is_locked_or_recent(self):
        self.assertEqual(history(TRIMMED, (D, C, B, A)).observe((D, C, B), NOW), 1)
        self.assert_finds("nothing has deleted", history(TRIMMED, (D, C, B, A)), D, C)
        for lock in (Lock(hold=True), Lock("GOVERNANCE", NOW + 1), Lock("COMPLIANCE", NOW + 1)):
            self.assert_finds("locked version a", history(TRIMMED, (D, C, B, A._replace(lock=lock))), D, C, B)
        expired = A._replace(lock=Lock("COMPLIANCE", NOW))
        self.assertEqual(history(TRIMMED, (D, C, B, expired)).observe((D, C, B), NOW), 1)

    def test_expiry_adds_markers_and_removes_only_those_that_hide_nothing(self):
        self.assertEqual(history(EXPIRING, (A,)).observe((MARKER, A), NOW), 1)
        self.assertEqual(history(EXPIRING, (MARKER,)).observe((), NOW), 1)
        self.assert_finds("is gone", history(EXPIRING, (MARKER, A)), A)
        self.assert_finds("unknown", history("key", (A,)), MARKER, A)


if __name__ == "__main__":
    unittest.main(verbosity=2)
