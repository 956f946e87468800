#include "upgrade/old_texts.h"

#include <gtest/gtest.h>

#include "base/reason.h"

namespace cairn::upgrade {
namespace {

// The messages are those of the previous release.
TEST(OldTexts, GiveReasonsAndKeepTheRest) {
  const struct {
    Errc code;
    const char* message;
    Reason reason;
    ErrorDetails details{};
  } cases[] = {
      {Errc::busy, "the disk is overloaded", Reason::overloaded},
      {Errc::busy, "no memory for the request's payload", Reason::queue_full},
      {Errc::busy, "16 calls of chunk_list are already running", Reason::queue_full},
      {Errc::busy, "4096 writes are already waiting for the journal", Reason::queue_full},
      {Errc::busy, "another gateway writes the same blocks; send the write again", Reason::late_write},
      {Errc::no_space, "the shard is full, and data is being moved to others", Reason::room_expected},
      {Errc::no_space, "the metadata store is nearly full", Reason::metadata_full},
      {Errc::unauthenticated, "connection closed: not_authenticated: the client key has expired",
       Reason::client_key_revoked},
      {Errc::unavailable, "not here [leader 2, term 5, index 900]", Reason::leader_hint, {2, 5, 900}},
      {Errc::condition_failed, "0", Reason::mismatch},
      {Errc::condition_failed, "4097", Reason::mismatch, {4097}},
      {Errc::io_error, "the disk is overloaded", Reason::none},
      {Errc::unauthenticated, "a recovery has suspended the client key", Reason::none},
      {Errc::condition_failed, "", Reason::none},
      {Errc::condition_failed, "3 copies differ", Reason::none},
      {Errc::unavailable, "x [leader ", Reason::none},
      {Errc::unavailable, "x [leader 2, term 5, index 90", Reason::none},
      {Errc::unavailable, "x [leader 2, term -5, index 9]", Reason::none},
      {Errc::unavailable, "x [leader 2, term 5, index 9] y", Reason::none},
  };
  for (const auto& one : cases) {
    SCOPED_TRACE(one.message);
    const Error error = infer_reason({one.code, one.message});
    EXPECT_EQ(error.code(), one.code);
    EXPECT_EQ(error.message(), one.message);
    EXPECT_EQ(error.reason(), one.reason);
    EXPECT_EQ(error.details(), one.details);
  }
}

}  // namespace
}  // namespace cairn::upgrade
