// Keys as hosts have them, and what is made of them.
#include "gateway/nvmf/tls_key.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/hex.h"

namespace cairn::nvmf {
namespace {

using testing::HasSubstr;

const std::string kPskHost = "nqn.psk-test-host";
const std::string kSubsystem = "nqn.psk-test-subsys";

TEST(TlsKey, IsReadFromWhatHostsAreGiven) {
  // Made by `nvme gen-tls-key`, with --hmac=1 and 2.
  const std::string short_key = "NVMeTLSkey-1:01:dTfPsDIuweavtUHcLYUV+WzijKmT2THkSoy7rJJLQmXf2yu0:";
  const std::string long_key =
      "NVMeTLSkey-1:02:mFARiw6TCuhTP8wl45dFUqir9k5DLn0VdjN3vVjxrz/cncEaEYQS1naZI1v+4Wv4X/jLgA==:";
  EXPECT_EQ(TlsKey::parse(short_key)->bytes.size(), 32U);
  EXPECT_EQ(TlsKey::parse(long_key)->bytes.size(), 48U);
  EXPECT_EQ(TlsKey::parse(long_key)->hash, SecretHash::sha384);

  const auto with = [&](size_t at, char letter) {
    std::string changed = short_key;
    changed[at] = letter;
    return changed;
  };
  const struct {
    std::string text;
    const char* error;
  } wrong[] = {
      {"", "must have the form NVMeTLSkey-1:01:BASE64:"},
      {"secret", "must have the form"},
      {"NVMeTLSkey-1:01:", "must have the form"},
      {"NVMeTLSkey-1:01::", "must have the form"},
      {"NVMeTLSkey-1:01:AAAA:", "must have the form"},
      {"DHHC-1" + short_key.substr(12), "must have the form"},
      {short_key.substr(0, short_key.size() - 1), "must have the form"},
      {short_key + " ", "must have the form"},
      {with(13, '1'), "must have the form"},
      {with(14, '9'), "must have the form"},
      {with(20, '!'), "must have the form"},
      {with(20, 'x'), "checksum is wrong"},
      {with(14, '2'), "48 bytes for SHA-384"},
      {with(14, '3'), "32 bytes for SHA-256"},
  };
  for (const auto& c : wrong) {
    const auto key = TlsKey::parse(c.text);
    ASSERT_FALSE(key) << c.text;
    EXPECT_THAT(key.error().message(), HasSubstr(c.error)) << c.text;
  }
}

// Checked against libnvme 1.16 and against the formulas in another language.
TEST(TlsKey, BecomesWhatTheSpecificationSays) {
  const std::string short_text = "VRLbtnN9AQb2WXW3c9+wEf/DRLz0QuLdbYvEhwtdWwNf9LrZ:";
  const std::string long_text = "VRLbtnN9AQb2WXW3c9+wEf/DRLz0QuLdbYvEhwtdWwP/w0S89ELi3W2LxIcLXVsDn8kXZQ==:";
  const struct {
    std::string key;
    uint8_t version;
    std::string identity;
    const char* secret;
  } cases[] = {
      {"01:" + short_text, 0, "NVMe0R01 nqn.psk-test-host nqn.psk-test-subsys",
       "05c6503551ad136e6ee32e6eeb3f6d500b69701d84ec71e328f65c7f51566f68"},
      {"01:" + short_text, 1,
       "NVMe1R01 nqn.psk-test-host nqn.psk-test-subsys iSbjiStwJ/1TrTvDlt2fjFmzvsytOJelidNnA+X5lEU=",
       "8fc3c0badfd4c0c66fa3ca33aadd0314f85536cc9bc47338b60f3e6e563786ca"},
      {"02:" + long_text, 0, "NVMe0R02 nqn.psk-test-host nqn.psk-test-subsys",
       "f42ba63824cdfe421914c582921f85b5b5b7e2d4df084caeedc9be20b212e8bb0fe8a23e9d59a1c8fc6449da4970a78d"},
      {"02:" + long_text, 1,
       "NVMe1R02 nqn.psk-test-host nqn.psk-test-subsys "
       "QhW2+Rp6RzHlNtCslyRxMnwJ11tKKhz8JCAQpQ+XUD8f9td1VeH5h53yz2wKJG1a",
       "a2b2f943f479fc682555cec89857c80ed004ce92f32a973d5764155bb7e36b17a85368a0666d250afac9282dda2e62ca"},
      {"00:" + short_text, 0, "NVMe0R01 nqn.psk-test-host nqn.psk-test-subsys",
       "ec85300ba827726bd3bc4fc07f3a34aec5fe7c8ccac05fefc2f021c74e0df9ef"},
      {"00:" + long_text, 1,
       "NVMe1R02 nqn.psk-test-host nqn.psk-test-subsys "
       "dyoPfSR5TBRaPMI5/FXUlJv2XMDtmQ7Q9Xrj89aBKbyRYkQeT5V1wNvIpnMDRTQW",
       "1569317890995e207ab4cf148bc53470561e148030cb019b1d87fb4bc5794a791ed5ee68676c952ce5f11f3786e900d4"},
  };
  for (const auto& c : cases) {
    SCOPED_TRACE(c.identity);
    const auto key = TlsKey::parse("NVMeTLSkey-1:" + c.key);
    ASSERT_TRUE(key) << key.error().to_string();
    const auto made = key->pre_shared({.version = c.version, .host = kPskHost, .subsystem = kSubsystem});
    EXPECT_EQ(made.identity, c.identity);
    EXPECT_EQ(to_hex(made.secret), c.secret);
    EXPECT_EQ(made.hash == srpc::tls::PreSharedKey::Hash::sha384, made.secret.size() == 48);
  }
}

TEST(TlsKey, BecomesWhatOlderHostsMakeOfIt) {
  const auto key = TlsKey::parse("NVMeTLSkey-1:01:VRLbtnN9AQb2WXW3c9+wEf/DRLz0QuLdbYvEhwtdWwNf9LrZ:");
  const auto made =
      key->pre_shared({.version = 1, .host = kPskHost, .subsystem = kSubsystem}, TlsKey::Rule::without_lengths);
  EXPECT_EQ(made.identity,
            "NVMe1R01 nqn.psk-test-host nqn.psk-test-subsys 66GuqV08TsAGII39teWUfwQwizjv06Jy8jOcX3NAAzM=");
  EXPECT_EQ(to_hex(made.secret), "b9f5ab2a41ba6e72a23a12066302a2f775fa6c0942c8e0b18ca8ac07edf305e2");
}

TEST(TlsIdentity, IsReadOrRefused) {
  const auto old = TlsIdentity::parse("NVMe0R01 nqn.h nqn.s");
  ASSERT_TRUE(old);
  EXPECT_EQ(old->version, 0);
  EXPECT_EQ(old->host, "nqn.h");
  EXPECT_EQ(old->subsystem, "nqn.s");
  const auto with_digest = TlsIdentity::parse("NVMe1R02 nqn.h nqn.s AAAA");
  ASSERT_TRUE(with_digest);
  EXPECT_EQ(with_digest->version, 1);
  EXPECT_EQ(with_digest->subsystem, "nqn.s");
  // What lacks parts names nobody.
  EXPECT_EQ(TlsIdentity::parse("NVMe0R01 nqn.h")->subsystem, "");
  for (const std::string& wrong : {std::string(), std::string("NVMe0R01"), std::string("srpc1:219fc376cba32998"),
                                   std::string("NVMe2R01 nqn.h nqn.s"), std::string("NVMe1G01 nqn.h nqn.s AAAA"),
                                   "NVMe1R01 " + std::string(224, 'h') + " nqn.s A",
                                   "NVMe0R01 " + std::string(200, 'h') + " " + std::string(200, 's')}) {
    EXPECT_FALSE(TlsIdentity::parse(wrong)) << wrong;
  }
}

}  // namespace
}  // namespace cairn::nvmf
