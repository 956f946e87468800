#include "cluster/join/token.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cluster/testing/model_cluster.h"

namespace cairn::cluster {
namespace {

class JoinTokenTest : public testing::Test {
 protected:
  SeededRng rng_{1};
  const std::vector<srpc::SharedKey> keys_ = {srpc::SharedKey::random(rng_)};
  const JoinToken token_ = JoinToken::issue(keys_[0], Id128{{1}}, {"192.0.2.1:7400", "[2001:db8::1]:7400"}, 1000);
};

TEST_F(JoinTokenTest, IsFoundInWhatPeoplePasteOrSave) {
  const std::string word = token_.to_string();
  std::string utf16 = "\xff\xfe";
  for (const char c : word) utf16.append({c, '\0'});
  for (const std::string& text :
       {word, " " + word + "\r\n", "\xef\xbb\xbf" + word, R"({"join_token": ")" + word + "\"}",
        "cairnd --join " + word + "\n\nThe token", utf16,
        word.substr(0, 50) + "\r\n  " + word.substr(50, 60) + "\n" + word.substr(110) + "\nThe token"}) {
    const auto parsed = JoinToken::parse(text);
    ASSERT_TRUE(parsed) << text;
    EXPECT_EQ(parsed->to_string(), word);
  }
}

TEST_F(JoinTokenTest, EveryTypoAndTruncationIsNoticed) {
  const std::string word = token_.to_string();
  for (size_t at = 0; at < word.size(); ++at) {
    std::string typo = word;
    typo[at] = typo[at] == 'A' ? 'B' : 'A';
    EXPECT_EQ(JoinToken::parse(typo).code(), Errc::invalid_argument) << at;
    EXPECT_EQ(JoinToken::parse(word.substr(0, at)).code(), Errc::invalid_argument) << at;
  }
}

TEST_F(JoinTokenTest, ExpiresAndCannotBeProlonged) {
  methods::JoinRequest request = token_.request(rng_);
  EXPECT_TRUE(check_request(request, keys_, 999));
  EXPECT_THAT(check_request(request, keys_, 1000).error().message(), testing::HasSubstr("expired"));
  JoinToken prolonged = token_;
  prolonged.expires_unix_s = 5000;
  EXPECT_THAT(check_request(prolonged.request(rng_), keys_, 1000).error().message(), testing::HasSubstr("wrong"));
  const std::vector<srpc::SharedKey> others = {srpc::SharedKey::random(rng_)};
  EXPECT_EQ(check_request(request, others, 999).code(), Errc::permission_denied);
}

TEST_F(JoinTokenTest, OnlyItsHolderOpensTheInvitation) {
  const Invitation invitation{{"key file", "admin token", "access", "secret", {"certificate", "key"}},
                              cluster_of(3).map};
  const Id128 nonce = Id128::random(rng_);
  std::string sealed = seal_invitation(invitation, token_.secret, nonce, rng_).value();
  EXPECT_THAT(sealed, testing::Not(testing::HasSubstr("admin token")));
  const auto opened = open_invitation(sealed, token_.secret, nonce);
  ASSERT_TRUE(opened);
  EXPECT_TRUE(opened->secrets == invitation.secrets && opened->map == invitation.map);
  EXPECT_EQ(open_invitation(sealed, token_.guest_key, nonce).code(), Errc::corrupt);
  EXPECT_EQ(open_invitation(sealed, token_.secret, Id128{}).code(), Errc::corrupt);
  EXPECT_EQ(open_invitation("short", token_.secret, nonce).code(), Errc::corrupt);
  sealed.back() ^= 1;
  EXPECT_EQ(open_invitation(sealed, token_.secret, nonce).code(), Errc::corrupt);
}

}  // namespace
}  // namespace cairn::cluster
