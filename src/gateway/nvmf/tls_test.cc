// Hosts that come by TLS, and those who should and don't.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "gateway/nvmf/metrics.h"
#include "gateway/nvmf/testing/rig.h"
#include "gateway/nvmf/wire_bytes.h"

namespace cairn::nvmf {
namespace {

using Bytes = TestHost::Bytes;

const std::string kTlsHost = TestHost::Options{}.nqn;
const std::string kKey = "NVMeTLSkey-1:01:dTfPsDIuweavtUHcLYUV+WzijKmT2THkSoy7rJJLQmXf2yu0:";
const std::string kOtherKey = "NVMeTLSkey-1:01:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh+KfiaR:";
const std::string kLong = "NVMeTLSkey-1:02:mFARiw6TCuhTP8wl45dFUqir9k5DLn0VdjN3vVjxrz/cncEaEYQS1naZI1v+4Wv4X/jLgA==:";

class ByTls : public ::testing::Test {
 protected:
  explicit ByTls(const Options& options = {}) : rig(options) { admit(kKey); }
  void admit(const std::string& key, const std::string& secret = "") {
    rig.target.hosts = {{.name = kTlsHost, .secret = secret, .tls_key = key}, {.name = "nqn.other", .tls_key = key}};
    rig.exports.set(rig.target);
  }
  // From another machine: the key is proof enough.
  std::unique_ptr<TestHost> host(const TestHost::Options& options = {}) {
    return rig.host(options, 0, block::Origin::foreign);
  }
  bool secure(TestHost& end, const std::string& key = kKey, const std::string& subsystem = Rig::kNqn,
              uint8_t version = 1) {
    return rig.run(&TestHost::secure, &end, key, subsystem, version);
  }
  TestHost::Reply connect(TestHost& end, const std::string& subsystem = Rig::kNqn) {
    return rig.run(&TestHost::connect, &end, subsystem, uint16_t{0}, kAnyController);
  }
  uint64_t failures(std::string_view reason) {
    return rig.registry.counter("nvmf_tls_handshake_failures_total", "", "reason=\"" + std::string(reason) + "\"")
        .value();
  }

  Rig rig;
};

TEST_F(ByTls, WritesAndReadsBack) {
  for (const bool digests : {false, true}) {
    auto queues = rig.connect({.digests = {digests, digests}, .tls_key = kKey}, 1);
    Bytes data(1 << 20);
    for (size_t i = 0; i < data.size(); ++i) data[i] = static_cast<std::byte>(i * 7 + i / 4096);
    EXPECT_EQ(rig.call(*queues.io, nvm_command(Nvm::write, 2, 0, 256), {.out = data, .in_capsule = false}).status, 0);
    EXPECT_EQ(rig.call(*queues.io, nvm_command(Nvm::read, 2, 0, 256), {.wanted = data.size()}).data, data);
  }
}

TEST_F(ByTls, TakesEachKindOfKeyAndIdentity) {
  for (const std::string& key :
       {kKey, kLong, "NVMeTLSkey-1:00" + kKey.substr(15), "NVMeTLSkey-1:00" + kLong.substr(15)}) {
    for (const uint8_t version : {uint8_t{0}, uint8_t{1}}) {
      SCOPED_TRACE(key + " " + std::to_string(version));
      admit(key);
      auto end = host();
      ASSERT_TRUE(secure(*end, key, Rig::kNqn, version));
      EXPECT_EQ(connect(*end).status, 0);
    }
  }
}

TEST_F(ByTls, AHostWithAKeyDoesNotComeWithout) {
  for (const auto from : {block::Origin::trusted, block::Origin::foreign}) {
    auto plain = rig.host({}, 0, from);
    EXPECT_EQ(connect(*plain).status, status::connect_invalid_host.code());
  }
  // Nor do its I/O queues.
  auto queues = rig.connect({.tls_key = kKey});
  auto io = rig.host();
  EXPECT_EQ(rig.run(&TestHost::connect, io.get(), std::string(Rig::kNqn), uint16_t{2}, queues.controller_id).status,
            status::connect_invalid_host.code());
}

TEST_F(ByTls, ItIsWhoItsKeySays) {
  // The other host's key is the same, and still it is another host.
  auto other = host({.nqn = "nqn.other"});
  ASSERT_TRUE(secure(*other));
  EXPECT_EQ(connect(*other).status, 0);
  auto liar = host();
  ASSERT_TRUE(secure(*liar));
  liar->rename("nqn.other");
  EXPECT_EQ(connect(*liar).status, status::connect_invalid_host.code());

  block::Target second{.id = Id128::random(rig.loop.rng()), .name = "second", .hosts = rig.target.hosts};
  rig.exports.set(second);
  auto strayed = host();
  ASSERT_TRUE(secure(*strayed));
  EXPECT_EQ(connect(*strayed, second.nqn()).status, status::connect_invalid_host.code());
}

TEST_F(ByTls, TheTargetsMayBeAskedForEitherWay) {
  for (const bool by_tls : {false, true}) {
    auto end = host();
    if (by_tls) {
      ASSERT_TRUE(secure(*end, kKey, kDiscoveryNqn));
    }
    ASSERT_EQ(rig.run(&TestHost::connect_and_enable, end.get(), std::string(kDiscoveryNqn)).status, 0);
    const auto page = rig.call(*end, admin_command(Admin::get_log_page, 0x70 | 767U << 16), {.wanted = 3072}).data;
    ASSERT_EQ(page.size(), 3072U);
    EXPECT_EQ(read_at<Le64>(page, 8), 2U);
    EXPECT_EQ(page[2048 + 768], std::byte{2});  // by TLS 1.3
  }
}

TEST_F(ByTls, WrongKeysEndTheConnection) {
  for (const auto& [key, subsystem, version, nqn] :
       {std::tuple(kOtherKey, std::string(Rig::kNqn), uint8_t{0}, kTlsHost),  // it knows the name, not the key
        {kOtherKey, std::string(Rig::kNqn), uint8_t{1}, kTlsHost},
        {kKey, std::string("nqn.2026-12.io.cairn:none"), uint8_t{1}, kTlsHost},
        {kKey, std::string(Rig::kNqn), uint8_t{1}, std::string("nqn.nobody")}}) {
    auto end = host({.nqn = nqn});
    EXPECT_FALSE(secure(*end, key, subsystem, version));
    EXPECT_TRUE(connect(*end).lost);
  }
  EXPECT_EQ(failures("key"), 4U);
  EXPECT_EQ(rig.servers[0]->connections(), 0U);
}

TEST_F(ByTls, AKeyThatIsTakenAwayEndsTheController) {
  auto queues = rig.connect({.tls_key = kKey});
  rig.target.hosts = {{.name = kTlsHost}};
  rig.exports.set(rig.target);
  EXPECT_EQ(rig.run(&TestHost::next, queues.admin.get()), std::nullopt);
  EXPECT_EQ(rig.run(&TestHost::next, queues.io.get()), std::nullopt);
}

TEST_F(ByTls, TheHostMayHaveASecretBesides) {
  admit(kKey, "DHHC-1:00:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh+KfiaR:");
  auto end = host();
  ASSERT_TRUE(secure(*end));
  const auto connected = connect(*end);
  EXPECT_EQ(connected.status, 0);
  EXPECT_EQ(connected.result >> 16, 2U);
  EXPECT_EQ(rig.call(*end, property_set(0x14, 0x460001)).status, status::authentication_required.code());
}

TEST_F(ByTls, GarbageAndSilenceEnd) {
  const auto bytes = [](std::string_view text) {
    const auto said = std::as_bytes(std::span(text));
    return Bytes(said.begin(), said.end());
  };
  for (const std::string_view said :
       {std::string_view("\x16garbage garbage garbage"), std::string_view("\x16\x03\x01\x00\x04\x01\xff\xff\xff", 9),
        std::string_view("\x16\x03\x01\x02\x00\x01", 6),  // and no more
        std::string_view("\x16")}) {
    auto end = host();
    EXPECT_TRUE(rig.run(&TestHost::send, end.get(), bytes(said)));
    rig.loop.advance(seconds(16));
    EXPECT_EQ(rig.servers[0]->connections(), 0U);
  }
  auto silent = host();
  rig.loop.advance(seconds(16));
  EXPECT_EQ(rig.servers[0]->connections(), 0U);
}

class OnlyByTls : public ByTls {
 protected:
  OnlyByTls() : ByTls({.tls_required = true}) {}
};

TEST_F(OnlyByTls, AHostWithoutAKeyHasNoVolumes) {
  rig.target.hosts = {};
  rig.exports.set(rig.target);
  auto plain = rig.host();
  EXPECT_EQ(connect(*plain).status, status::connect_invalid_host.code());
  auto asking = rig.host();
  ASSERT_EQ(rig.run(&TestHost::connect_and_enable, asking.get(), std::string(kDiscoveryNqn)).status, 0);
  const auto page = rig.call(*asking, admin_command(Admin::get_log_page, 0x70 | 255U << 16), {.wanted = 1024}).data;
  EXPECT_EQ(read_at<Le64>(page, 8), 1U);  // discovery itself
  admit(kKey);
  (void)rig.connect({.tls_key = kKey});
}

}  // namespace
}  // namespace cairn::nvmf
