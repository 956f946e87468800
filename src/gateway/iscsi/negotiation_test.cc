// The rules of logins, text requests and logouts that common initiators never put to the test (RFC 7143 chapter 6).
#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "gateway/iscsi/chap.h"
#include "gateway/iscsi/testing/initiator.h"

namespace cairn::iscsi {
namespace {

class Negotiation : public ::testing::Test {
 protected:
  using Pairs = std::vector<std::pair<std::string, std::string>>;
  using Reply = testing::Initiator::Reply;

  Reply step(uint8_t flags, const Pairs& pairs) {
    host_.send(host_.login_pdu(flags), testing::Initiator::text(pairs));
    return host_.next().value();
  }
  Reply begin(uint8_t flags, Pairs pairs = {}) {
    pairs.emplace_back("InitiatorName", testing::kIqn);
    pairs.emplace_back("TargetName", testing::kTarget);
    return step(flags, pairs);
  }
  // Up to the challenge. Returns the right response.
  std::string begin_chap(const std::string& secret, const std::string& target_secret) {
    rig_.export_volumes({{.name = std::string(testing::kIqn), .secret = secret, .target_secret = target_secret}});
    begin(0x00, {{"AuthMethod", "CHAP"}});
    const Reply asked = step(0x00, {{"CHAP_A", "5"}});
    const auto id = static_cast<uint8_t>(parse_number(value(asked, "CHAP_I").value()).value());
    const std::string challenge = parse_binary(value(asked, "CHAP_C").value()).value();
    return hex_constant(chap_response(ChapDigest::md5, id, secret, challenge));
  }
  Reply ask(uint8_t flags, uint32_t target_tag, const std::string& text) {
    host_.send(RequestPdu{.opcode = 0x44, .flags = flags, .task_tag = 2, .target_tag = target_tag}, text);
    return host_.next().value();
  }
  static int status(const Reply& reply) {
    const auto pdu = as<LoginResponsePdu>(reply.pdu);
    return pdu.status_class << 8 | pdu.status_detail;
  }
  static std::optional<std::string> value(const Reply& reply, std::string_view key) {
    const std::vector<KeyValue> pairs = parse_text(reply.data).value();
    for (const KeyValue& pair : pairs) {
      if (pair.key == key) return std::string(pair.value);
    }
    return std::nullopt;
  }

  testing::Rig rig_;
  testing::Initiator host_{rig_};
};

TEST_F(Negotiation, WhoHasOnlySaidItsNameGoesWhenASecretIsWanted) {
  ASSERT_EQ(status(begin(0x87)), 0);
  rig_.export_volumes({{.name = std::string(testing::kIqn)}});
  EXPECT_FALSE(host_.is_closed());
  rig_.export_volumes({{.name = std::string(testing::kIqn), .secret = "of the host 12"}});
  EXPECT_TRUE(host_.is_closed());
}

TEST_F(Negotiation, ASecretThatIsWantedDuringTheLoginCounts) {
  ASSERT_EQ(status(begin(0x81, {{"AuthMethod", "None"}})), 0);
  rig_.export_volumes({{.name = std::string(testing::kIqn), .secret = "of the host 12"}});
  host_.send(host_.login_pdu(0x87));
  (void)host_.next();
  EXPECT_TRUE(host_.is_closed());
}

TEST_F(Negotiation, ASessionOutlastsAChangeOfItsSecret) {
  ASSERT_EQ(status(step(0x81, {{"CHAP_N", "me"}, {"CHAP_R", begin_chap("of the host 12", "")}})), 0);
  ASSERT_EQ(status(step(0x87, {})), 0);
  rig_.export_volumes({{.name = std::string(testing::kIqn), .secret = "another one 12"}});
  EXPECT_FALSE(host_.is_closed());
}

TEST_F(Negotiation, TheFirstBurstIsNoLongerThanAnyOther) {
  const Reply reply = begin(0x87, {{"FirstBurstLength", "65536"}, {"MaxBurstLength", "4096"}});
  EXPECT_EQ(value(reply, "FirstBurstLength"), "4096");
}

TEST_F(Negotiation, AKeyIsNegotiatedOnce) {
  ASSERT_EQ(status(begin(0x04, {{"MaxBurstLength", "4096"}})), 0);
  EXPECT_EQ(status(step(0x87, {{"MaxBurstLength", "8192"}})), 0x0200);
}

TEST_F(Negotiation, OnlyUnknownKeysAreNotUnderstood) {
  const Reply security = begin(0x81, {{"AuthMethod", "None"}, {"X-com.example.a", "1"}});
  EXPECT_EQ(security.data,
            testing::Initiator::text(
                {{"X-com.example.a", "NotUnderstood"}, {"AuthMethod", "None"}, {"TargetPortalGroupTag", "1"}}));
  const Reply operational = begin(0x87, {{"X#NodeArchitecture", "Example/1"}});
  ASSERT_EQ(status(operational), 0);
  EXPECT_EQ(value(operational, "X#NodeArchitecture"), std::nullopt);
  const Reply later =
      ask(kFinal, kNoTag,
          testing::Initiator::text({{"X-com.example.b", "1"}, {"InitiatorAlias", "a"}, {"MaxBurstLength", "512"}}));
  EXPECT_EQ(later.data, testing::Initiator::text({{"X-com.example.b", "NotUnderstood"}, {"MaxBurstLength", "Reject"}}));
}

TEST_F(Negotiation, NoLoginResponseIsLongerThanTheInitiatorTakes) {
  Pairs many;
  for (int i = 0; i < 600; ++i) many.emplace_back("X-" + std::to_string(i), "");
  const Reply reply = begin(0x87, many);
  EXPECT_LE(reply.data.size(), 8192U);
  EXPECT_EQ(status(reply), 0x0200);
}

TEST_F(Negotiation, LoginResponsesAreNumberedWhateverIsAcknowledged) {
  const uint32_t first = begin(0x81).pdu.stat_sn;
  host_.exp_stat_sn = first;
  EXPECT_EQ(step(0x87, {}).pdu.stat_sn.get(), first + 1);
}

TEST_F(Negotiation, AChallengeWithoutAResponseEndsTheLogin) {
  begin_chap("of the host 12", "of the target");
  EXPECT_EQ(status(step(0x81, {{"CHAP_N", "me"}, {"CHAP_I", "9"}, {"CHAP_C", "0x0123"}})), 0x0207);
}

TEST_F(Negotiation, OneSecretDoesNotServeBothDirections) {
  const std::string response = begin_chap("of both of them", "of both of them");
  EXPECT_EQ(status(step(0x81, {{"CHAP_N", "me"}, {"CHAP_R", response}, {"CHAP_I", "9"}, {"CHAP_C", "0x0123"}})),
            0x0201);
}

TEST_F(Negotiation, ATextResponseIsFinalOnlyIfItsRequestIs) {
  ASSERT_TRUE(host_.login());
  const Reply open = ask(0, kNoTag, "SendTargets=");
  EXPECT_EQ(open.pdu.flags, 0);
  ASSERT_NE(open.pdu.target_tag.get(), kNoTag);
  const Reply last = ask(kFinal, open.pdu.target_tag, "");
  EXPECT_EQ(last.pdu.flags, kFinal);
  EXPECT_EQ(last.pdu.target_tag.get(), kNoTag);
}

TEST_F(Negotiation, ATextGoesOnByOurTagAndBeginsAnewWithout) {
  ASSERT_TRUE(host_.login());
  const uint32_t tag = ask(0x40, kNoTag, "SendTar").pdu.target_tag;
  EXPECT_EQ(value(ask(kFinal, tag, "gets="), "TargetName"), testing::kTarget);
  ask(0x40, kNoTag, "Half");
  EXPECT_EQ(value(ask(kFinal, kNoTag, "SendTargets="), "TargetName"), testing::kTarget);
}

TEST_F(Negotiation, ALogoutClosesOnlyTheConnectionThatItNames) {
  LoginPdu login = host_.login_pdu();
  login.cid = 5;
  host_.send(login, testing::Initiator::text({{"InitiatorName", std::string(testing::kIqn)},
                                              {"TargetName", std::string(testing::kTarget)}}));
  ASSERT_TRUE(host_.next());
  const auto log_out = [&](uint32_t cid) {
    host_.send(RequestPdu{.opcode = 0x46, .flags = 0x81, .task_tag = 3, .target_tag = cid << 16});
    return host_.next().value().pdu.specific[0];
  };
  EXPECT_EQ(log_out(6), 1);  // CID not found
  ASSERT_FALSE(host_.is_closed());
  EXPECT_EQ(log_out(5), 0);
  EXPECT_TRUE(host_.is_closed());
}

}  // namespace
}  // namespace cairn::iscsi
