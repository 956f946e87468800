#include "file/protocol.h"

#include <gtest/gtest.h>

#include <string>

#include "file/codec.h"

namespace cairn::file {
namespace {

TEST(FileProtocolTest, MessagesWithoutAStabilityHaveNoTrailer) {
  EXPECT_EQ(encode_message(Request()), encode(Request()));
  EXPECT_EQ(encode_message(Reply()), encode(Reply()));
  Reply reused{.durability = {.verifier = 7, .unstable = true}};
  ASSERT_TRUE(decode_message(encode(Reply()), reused));
  EXPECT_FALSE(reused.durability.unstable);
}

TEST(FileProtocolTest, TrailersHaveExactlyOneEncoding) {
  Request request;
  ASSERT_TRUE(decode_message(encode_message(Request{.stability = Stability::unstable}), request));
  EXPECT_EQ(request.stability, Stability::unstable);
  EXPECT_FALSE(decode_message(encode(Request(), Stability::unreported), request));
  EXPECT_FALSE(decode_message(encode(Request()) + '\3', request));

  Reply reply;
  const std::string bytes = encode_message(Reply{.durability = {.verifier = 7, .unstable = true}});
  ASSERT_TRUE(decode_message(bytes, reply));
  EXPECT_EQ(reply.durability.verifier, 7U);
  EXPECT_TRUE(reply.durability.unstable);
  EXPECT_FALSE(decode_message(bytes.substr(0, bytes.size() - 1), reply));
  EXPECT_FALSE(decode_message(encode(Reply(), Durability()), reply));
}

}  // namespace
}  // namespace cairn::file
