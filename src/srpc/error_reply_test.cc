#include "srpc/error_reply.h"

#include <gtest/gtest.h>

#include <string>

#include "srpc/testing/any_transport.h"

namespace cairn::srpc {
namespace {

using namespace srpc::testing;

class ErrorReplies : public AnyTransport {
 protected:
  static constexpr Reason kInferred{60001};
  static Error infer(const Error& error) { return {error.code(), kInferred, error.message()}; }

  Error fail(Channel& channel) {
    return client->run(
        +[](Channel* c) -> Task<Error> {
          const auto reply = co_await c->call<Fail>({.meta = {static_cast<uint16_t>(Errc::no_space)}, .tail = "full"});
          co_return reply.error();
        },
        &channel);
  }
};
INSTANTIATE_TEST_SUITE_P(Transports, ErrorReplies, kAllCarriers, &name_of);

TEST_P(ErrorReplies, CarryTheReasonAndItsDetails) {
  const Error error = fail(make_channel({.protocol = {.infer_reason = &infer}}));
  EXPECT_EQ(error.to_string(), "no_space: full");
  EXPECT_EQ(error.reason(), kFailReason);
  EXPECT_EQ(error.details(), kFailDetails);
}

TEST_P(ErrorReplies, OfAnOldServerGetTheReasonThatTheChannelInfers) {
  TearDown();
  start({.protocol = {.features = kFeatureNotices}});
  EXPECT_EQ(fail(make_channel()).reason(), Reason{});
  const Error error = fail(make_channel({.protocol = {.infer_reason = &infer}}));
  EXPECT_EQ(error.to_string(), "no_space: full");
  EXPECT_EQ(error.reason(), kInferred);
}

TEST(ErrorReply, AnOldClientGetsOnlyTheMessage) {
  const auto metadata = encode_error({Errc::busy, kFailReason, "later", kFailDetails}, kFeatureNotices);
  EXPECT_EQ(std::string(reinterpret_cast<const char*>(metadata.data()), metadata.size()), "later");
}

TEST(ErrorReply, ALongMessageIsCutToFit) {
  const auto metadata = encode_error({Errc::busy, kFailReason, std::string(2 * kMaxMetadata, 'x')}, kFeatures);
  EXPECT_EQ(metadata.size(), kMaxMetadata);
  const Error error = decode_error(static_cast<uint16_t>(Errc::busy), metadata, kFeatures);
  EXPECT_EQ(error.reason(), kFailReason);
  EXPECT_EQ(error.message(), std::string(kMaxMetadata - sizeof(WireReason), 'x'));
}

TEST(ErrorReply, OneWithoutRoomForItsReasonBreaksTheProtocol) {
  const std::vector<std::byte> metadata(sizeof(WireReason) - 1);
  EXPECT_EQ(decode_error(static_cast<uint16_t>(Errc::busy), metadata, kFeatures).code(), Errc::protocol_error);
}

}  // namespace
}  // namespace cairn::srpc
