// Proofs of hosts, and of ours to them.
#include "gateway/nvmf/dhchap.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "base/endian.h"
#include "base/hex.h"
#include "gateway/nvmf/testing/rig.h"
#include "gateway/nvmf/wire_bytes.h"

namespace cairn::nvmf {
namespace {

using Bytes = Dhchap::Bytes;

const std::string kHost = "nqn.2014-08.org.nvmexpress:uuid:host";
// Made by nvme-cli from the bytes 0 to 31: as it is, and to be transformed by SHA-256.
const std::string kSecret = "DHHC-1:00:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh+KfiaR:";
const std::string kOther = "DHHC-1:02:9Jso/vXJo9mFZ1ODpy5wqDOVfAqLgpcm0IZdLRCNpsIxyS9emctJY2061OwFsPbDyAr+Pw==:";

TEST(DhchapKey, IsReadFromWhatHostsAreGiven) {
  const auto key = DhchapKey::parse(kSecret);
  ASSERT_TRUE(key) << key.error().to_string();
  EXPECT_EQ(key->bytes.size(), 32U);
  EXPECT_EQ(key->bytes[31], std::byte{31});
  EXPECT_EQ(DhchapKey::parse(kOther)->hash, SecretHash::sha384);
  for (const std::string& wrong :
       {std::string("secret"), std::string("DHHC-1:00:"), std::string("DHHC-1:00::"), "DHHC-1:04" + kSecret.substr(9),
        kSecret.substr(0, kSecret.size() - 1), "DHHC-1:00:B" + kSecret.substr(11)}) {
    EXPECT_FALSE(DhchapKey::parse(wrong)) << wrong;
  }
}

// Computed by other means from the specification's formulas.
TEST(DhchapKey, ProvesAsTheSpecificationSays) {
  DhchapKey key = *DhchapKey::parse(kSecret);
  key.hash = SecretHash::sha256;
  const Bytes challenge(32, std::byte{0x11});
  const auto response = [&](const Bytes& shared) {
    return to_hex(Dhchap::respond({.hash = SecretHash::sha256,
                                   .key = key.transformed(kHost),
                                   .challenge = challenge,
                                   .shared = shared,
                                   .sequence = 0x01020304,
                                   .transaction = 0x0506,
                                   .who = "HostHost",
                                   .first_nqn = kHost,
                                   .second_nqn = Rig::kNqn}));
  };
  EXPECT_EQ(response({}), "852716e476ac3260a26143aa7292f6e9ba3f7c305cf0ff051e108bbb1d633a48");
  Bytes shared(256, std::byte{0x22});
  shared[0] = std::byte{0};
  EXPECT_EQ(response(shared), "323782fafc0d23790a26848921973b0374adee236708c9522a1ec783daeb5fd7");
}

class Authentication : public ::testing::Test {
 protected:
  explicit Authentication(Options options = {}) : rig(std::move(options)) {
    rig.target.hosts = {{.name = kHost, .secret = kSecret, .target_secret = kOther}};
    rig.exports.set(rig.target);
  }
  static Command command(uint8_t type, size_t bytes) {
    Command command{.opcode = Admin::fabrics, .nsid = type};
    command.cdw10 = 0xe9010100;
    command.cdw11 = static_cast<uint32_t>(bytes);
    return command;
  }
  uint16_t send(TestHost& host, const Bytes& message) {
    return rig.call(host, command(Fabrics::authentication_send, message.size()), {.out = message}).status;
  }
  Bytes receive(TestHost& host) {
    return rig.call(host, command(Fabrics::authentication_receive, 4096), {.wanted = 4096}).data;
  }
  Bytes negotiate() const {
    Bytes message(72);
    message[4] = std::byte{7};  // transaction
    message[7] = std::byte{1};  // one protocol: DH-HMAC-CHAP
    message[8] = std::byte{1};
    message[10] = std::byte{2};  // SHA-512 or SHA-256
    message[12] = std::byte{3};
    message[13] = std::byte{1};
    message[11] = std::byte{2};  // groups: one that there isn't, and ours
    message[42] = std::byte{9};
    message[43] = static_cast<std::byte>(group);
    return message;
  }
  Bytes proof(const std::string& secret, std::string_view who, const Bytes& challenge, uint32_t sequence) {
    const bool host = who == "HostHost";
    return Dhchap::respond({.hash = SecretHash::sha512,
                            .key = DhchapKey::parse(secret)->transformed(host ? kHost : Rig::kNqn),
                            .challenge = challenge,
                            .shared = shared,
                            .sequence = sequence,
                            .transaction = 7,
                            .who = who,
                            .first_nqn = host ? kHost : Rig::kNqn,
                            .second_nqn = host ? Rig::kNqn : kHost});
  }
  std::unique_ptr<TestHost> unproven() {
    auto admin = rig.host();
    EXPECT_EQ(rig.run(&TestHost::connect, admin.get(), std::string(Rig::kNqn), uint16_t{0}, kAnyController).status, 0);
    return admin;
  }
  // The host's part up to its reply, which isn't sent yet.
  Bytes prepare_reply(TestHost& host, const std::string& secret, bool mutual) {
    EXPECT_EQ(send(host, negotiate()), 0);
    const Bytes challenge = receive(host);
    EXPECT_EQ(challenge[1], std::byte{1});
    EXPECT_EQ(challenge[6], std::byte{64});
    EXPECT_EQ(challenge[9], static_cast<std::byte>(group));
    const auto value_bytes = static_cast<uint16_t>(dh_value_bytes(group));
    EXPECT_EQ(read_at<Le16>(challenge, 10), value_bytes);
    target_value.assign(challenge.begin() + 80, challenge.begin() + 80 + value_bytes);
    Bytes value;
    shared.clear();
    if (group != DhGroup::null) {
      const Bytes exponent = pattern(32, 5);
      value = Power{.group = group, .exponent = exponent}.compute().value();
      shared = Power{.group = group, .base = target_value, .exponent = exponent}.compute().value();
    }
    const Bytes response =
        proof(secret, "HostHost", {challenge.begin() + 16, challenge.begin() + 80}, read_at<Le32>(challenge, 12));
    Bytes reply(16);
    reply[0] = std::byte{1};
    reply[1] = std::byte{2};
    reply[4] = std::byte{7};
    reply[6] = std::byte{64};
    reply[8] = std::byte{mutual};
    reply[11] = static_cast<std::byte>(value_bytes >> 8);
    reply[10] = static_cast<std::byte>(value_bytes);
    reply[12] = std::byte{9};  // our sequence number
    reply.insert(reply.end(), response.begin(), response.end());
    reply.resize(16 + 128, std::byte{0x33});  // and challenge
    append_bytes(reply, value);
    return reply;
  }
  // Our answer to that.
  Bytes respond(TestHost& host, const std::string& secret, bool mutual) {
    EXPECT_EQ(send(host, prepare_reply(host, secret, mutual)), 0);
    return receive(host);
  }
  // The explanation of the failure that a message leads to.
  int refusal(TestHost& host, const Bytes& message) {
    EXPECT_EQ(send(host, message), 0);
    const Bytes answer = receive(host);
    EXPECT_EQ(answer[1], std::byte{0xf1});
    EXPECT_FALSE(is_served(host));
    return std::to_integer<int>(answer[7]);
  }
  bool is_served(TestHost& admin) {
    const auto reply = rig.call(admin, property_get(0x1c));
    return reply.status == 0 && !reply.lost;
  }
  void post(TestHost& host, const Bytes& message) {
    (void)rig.run(&TestHost::post, &host, command(Fabrics::authentication_send, message.size()),
                  TestHost::Data{.out = message});
    settle();
  }
  void settle() {
    for (int i = 0; i < 20; ++i) rig.loop.advance(microseconds(50));
  }
  uint64_t count(std::string_view name, std::string_view labels = {}) {
    return rig.registry.counter(name, "", labels).value();
  }
  int64_t exponentiations() { return rig.registry.gauge("nvmf_exponentiations", "").value(); }
  uint16_t read(TestHost& io) { return rig.call(io, nvm_command(Nvm::read, 1, 0, 1), {.wanted = 512}).status; }

  Rig rig;
  DhGroup group = DhGroup::ffdhe2048;  // that the host offers
  // Of the last transaction.
  Bytes target_value;
  Bytes shared;
};

class InEachGroup : public Authentication, public ::testing::WithParamInterface<uint8_t> {
 protected:
  InEachGroup() { group = static_cast<DhGroup>(GetParam()); }
};
INSTANTIATE_TEST_SUITE_P(Authentication, InEachGroup, ::testing::Range<uint8_t>(0, 6));

TEST_P(InEachGroup, EachQueueProvesItAnew) {
  auto admin = rig.host();
  const auto connected = rig.run(&TestHost::connect, admin.get(), std::string(Rig::kNqn), uint16_t{0}, kAnyController);
  EXPECT_EQ(connected.status, 0);
  EXPECT_EQ(connected.result >> 16, 2U);
  EXPECT_EQ(rig.call(*admin, property_set(0x14, 0x460001)).status, status::authentication_required.code());
  EXPECT_EQ(respond(*admin, kSecret, false)[1], std::byte{3});
  EXPECT_EQ(rig.call(*admin, property_set(0x14, 0x460001)).status, 0);

  auto io = rig.host({}, 1);
  EXPECT_EQ(rig.run(&TestHost::connect, io.get(), std::string(Rig::kNqn), uint16_t{1},
                    static_cast<uint16_t>(connected.result))
                .status,
            0);
  EXPECT_EQ(read(*io), status::authentication_required.code());
  // Here the host wants to know whom it talks to.
  const Bytes success = respond(*io, kSecret, true);
  const Bytes ours = proof(kOther, "Controller", Bytes(64, std::byte{0x33}), 9);
  EXPECT_TRUE(std::ranges::equal(std::span(success).subspan(16, 64), ours));
  EXPECT_EQ(read(*io), status::authentication_required.code());
  Bytes confirmation(16);
  confirmation[0] = std::byte{1};
  confirmation[1] = std::byte{4};
  confirmation[4] = std::byte{7};
  EXPECT_EQ(send(*io, confirmation), 0);
  EXPECT_EQ(read(*io), 0);
  rig.loop.advance(seconds(20));
  EXPECT_EQ(read(*io), 0);
  EXPECT_EQ(count("nvmf_authentications_total", "group=\"" + std::string(dh_group_name(group)) + "\""), 2U);
}

TEST_P(InEachGroup, AWrongProofIsOneTry) {
  auto admin = unproven();
  const Bytes failure = respond(*admin, kOther, false);
  EXPECT_EQ(failure[1], std::byte{0xf1});
  EXPECT_EQ(failure[7], std::byte{1});
  EXPECT_EQ(send(*admin, negotiate()), 0);
  EXPECT_EQ(receive(*admin)[1], std::byte{0xf1});
  EXPECT_EQ(rig.call(*admin, property_get(0x1c)).status, status::authentication_required.code());
  EXPECT_EQ(rig.dh_helper.begun(), group == DhGroup::null ? 0U : 2U);
  EXPECT_EQ(count("nvmf_authentication_failures_total"), 1U);
  rig.loop.advance(seconds(16));
  EXPECT_EQ(rig.run(&TestHost::next, admin.get()), std::nullopt);
}

TEST_F(Authentication, MessagesOutOfOrderOrShape) {
  const auto outcome = [&](const std::vector<Bytes>& messages) {
    auto admin = unproven();
    for (const Bytes& message : messages) EXPECT_EQ(send(*admin, message), 0);
    const Bytes answer = receive(*admin);
    EXPECT_EQ(answer[1], std::byte{0xf1});
    return std::to_integer<int>(answer[7]);
  };
  const auto changed = [&](size_t at, uint8_t value) {
    Bytes message = negotiate();
    message[at] = std::byte{value};
    return message;
  };
  EXPECT_EQ(outcome({}), 7);
  EXPECT_EQ(outcome({Bytes(3)}), 6);
  EXPECT_EQ(outcome({Bytes(16)}), 6);
  EXPECT_EQ(outcome({negotiate(), negotiate()}), 7);
  EXPECT_EQ(outcome({changed(6, 1)}), 3);   // a secure channel
  EXPECT_EQ(outcome({changed(8, 9)}), 2);   // another protocol
  EXPECT_EQ(outcome({changed(10, 0)}), 4);  // no hash
  EXPECT_EQ(outcome({changed(43, 6)}), 5);  // no group that there is
  EXPECT_EQ(outcome({changed(1, 0x42)}), 7);
}

TEST_P(InEachGroup, RepliesOfOtherLengthsAreRefused) {
  const size_t right = dh_value_bytes(group);
  for (const size_t said : {size_t{0}, right - 1, right + 4, size_t{0xffff}}) {
    if (said == right) continue;
    auto admin = unproven();
    Bytes reply = prepare_reply(*admin, kSecret, false);
    reply[10] = static_cast<std::byte>(said);
    reply[11] = static_cast<std::byte>(said >> 8);
    reply.resize(4096);
    EXPECT_EQ(refusal(*admin, reply), 6) << said;
  }
  auto admin = unproven();
  Bytes reply = prepare_reply(*admin, kSecret, false);
  reply.pop_back();
  EXPECT_EQ(refusal(*admin, reply), 6);
}

TEST_F(Authentication, ValuesThatGiveTheSharedOneAwayAreRefused) {
  for (const auto& [fill, last] : {std::pair{0, 0}, {0, 1}, {0xff, 0xff}}) {
    auto admin = unproven();
    Bytes reply = prepare_reply(*admin, kSecret, false);
    std::fill(reply.begin() + 144, reply.end(), static_cast<std::byte>(fill));
    reply.back() = static_cast<std::byte>(last);
    EXPECT_EQ(refusal(*admin, reply), 6) << last;
  }
}

TEST_F(Authentication, AValueThatWasChangedOnItsWayProvesNothing) {
  auto admin = unproven();
  Bytes reply = prepare_reply(*admin, kSecret, false);
  reply.back() ^= std::byte{1};
  EXPECT_EQ(refusal(*admin, reply), 1);
}

TEST_F(Authentication, AHostIsServedWhileItProvesItselfAnew) {
  auto admin = unproven();
  ASSERT_EQ(respond(*admin, kSecret, false)[1], std::byte{3});
  const Bytes first_value = target_value;
  rig.target.hosts[0].secret = kOther;
  rig.exports.set(rig.target);
  const Bytes reply = prepare_reply(*admin, kOther, false);
  EXPECT_NE(target_value, first_value);
  EXPECT_TRUE(is_served(*admin));
  EXPECT_EQ(send(*admin, reply), 0);
  EXPECT_EQ(receive(*admin)[1], std::byte{3});
  group = DhGroup::null;
  EXPECT_EQ(respond(*admin, kOther, false)[1], std::byte{3});
  rig.loop.advance(seconds(16));
  EXPECT_TRUE(is_served(*admin));

  EXPECT_EQ(refusal(*admin, prepare_reply(*admin, kSecret, false)), 1);
  rig.loop.advance(seconds(16));
  settle();
  EXPECT_EQ(rig.servers[0]->connections(), 0U);
}

TEST_F(Authentication, MessagesWaitForTheOneThatIsComputed) {
  auto admin = unproven();
  const Bytes reply = prepare_reply(*admin, kSecret, false);
  rig.dh_helper.hold();
  post(*admin, reply);
  post(*admin, reply);
  EXPECT_FALSE(is_served(*admin));
  rig.dh_helper.release();
  for (int i = 0; i < 2; ++i) ASSERT_TRUE(rig.run(&TestHost::next, admin.get()));
  EXPECT_EQ(receive(*admin)[7], std::byte{7});
  EXPECT_EQ(rig.dh_helper.begun(), 2U);
}

TEST_F(Authentication, AConnectionEndsOnlyWhenTheHelperIsDoneWithIt) {
  auto admin = unproven();
  const Bytes reply = prepare_reply(*admin, kSecret, false);
  rig.dh_helper.hold();
  post(*admin, reply);
  post(*admin, negotiate());
  admin->close();
  settle();
  EXPECT_EQ(rig.servers[0]->connections(), 1U);
  rig.dh_helper.release();
  settle();
  EXPECT_EQ(rig.servers[0]->connections(), 0U);
  EXPECT_EQ(rig.servers[0]->controllers(), 0U);
  EXPECT_EQ(exponentiations(), 0);
}

class CrowdedAuthentication : public Authentication {
 protected:
  CrowdedAuthentication() : Authentication({.max_exponentiations = 3}) {}
};

TEST_F(CrowdedAuthentication, StrangersQueueNoMoreThanThereIsRoomFor) {
  auto known = unproven();
  ASSERT_EQ(respond(*known, kSecret, false)[1], std::byte{3});
  const size_t before = rig.dh_helper.begun();
  rig.dh_helper.hold();
  std::vector<std::unique_ptr<TestHost>> strangers;
  for (int i = 0; i < 5; ++i) post(*strangers.emplace_back(unproven()), negotiate());
  EXPECT_EQ(exponentiations(), 3);
  EXPECT_EQ(rig.dh_helper.begun(), before + 1);
  EXPECT_EQ(count("nvmf_connections_closed_total", "reason=\"too_many\""), 2U);
  EXPECT_TRUE(is_served(*known));

  // Who leaves takes its work along.
  strangers[1]->close();
  settle();
  EXPECT_EQ(exponentiations(), 2);
  rig.dh_helper.release();
  settle();
  EXPECT_EQ(rig.dh_helper.begun(), before + 2);
  EXPECT_EQ(respond(*unproven(), kSecret, false)[1], std::byte{3});
}

TEST_F(CrowdedAuthentication, StrangersDontEndAHostThatProvesItselfAnew) {
  auto known = unproven();
  ASSERT_EQ(respond(*known, kSecret, false)[1], std::byte{3});
  rig.dh_helper.hold();
  std::vector<std::unique_ptr<TestHost>> strangers;
  for (int i = 0; i < 3; ++i) post(*strangers.emplace_back(unproven()), negotiate());
  post(*known, negotiate());
  EXPECT_TRUE(is_served(*known));
  rig.dh_helper.release();
  ASSERT_TRUE(rig.run(&TestHost::next, known.get()));
  EXPECT_EQ(receive(*known)[1], std::byte{1});
}

TEST_F(Authentication, WhoHasOnlySaidItsNameGoesWhenASecretIsWanted) {
  const auto entries = std::exchange(rig.target.hosts, {});
  rig.exports.set(rig.target);
  auto admin = unproven();
  ASSERT_TRUE(is_served(*admin));
  rig.target.hosts = entries;
  rig.exports.set(rig.target);
  settle();
  EXPECT_EQ(rig.servers[0]->connections(), 0U);
}

TEST(Dhchap, WithoutAHelperOnlyTheNullGroupWillDo) {
  SeededRng rng(1);
  for (const uint8_t offered : {uint8_t{1}, uint8_t{2}}) {
    Bytes message(72);
    message[7] = message[8] = message[10] = message[12] = message[42] = std::byte{1};
    message[11] = std::byte{offered};  // 2,048 bits, and then none
    Dhchap dhchap(rng, {}, false);
    dhchap.take(message);
    EXPECT_FALSE(dhchap.wanted());
    EXPECT_EQ(dhchap.failed(), offered == 1);
  }
}

TEST_F(Authentication, ASecretThatIsNoneKeepsTheHostOut) {
  rig.target.hosts = {{.name = kHost, .secret = "open sesame"}};
  rig.exports.set(rig.target);
  auto admin = rig.host();
  EXPECT_EQ(rig.run(&TestHost::connect, admin.get(), std::string(Rig::kNqn), uint16_t{0}, kAnyController).status,
            status::connect_invalid_host.code());
}

}  // namespace
}  // namespace cairn::nvmf
