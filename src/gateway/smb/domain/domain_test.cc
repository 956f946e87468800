#include "gateway/smb/domain/domain.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "gateway/smb/samba_config.h"
#include "gateway/smb/share_catalog.h"

namespace cairn::smb {
namespace {

Domain corp_domain() {
  return {.user_prefix = "7:S-1-5-21-1-2-3-",
          .dns_name = "corp.test",
          .workgroup = "CORP",
          .sid = "S-1-5-21-1-2-3",
          .password = "old"};
}

TEST(SmbDomain, MapsOnlyItsOwnUsers) {
  EXPECT_EQ(corp_domain().uid_of("7:S-1-5-21-1-2-3-1105").value_or(0), 1'001'105U);
  for (const char* id : {"", "8:S-1-5-21-1-2-3-1105", "7:S-1-5-21-1-2-33-1105", "7:S-1-5-21-1-2-3-100000000"})
    EXPECT_FALSE(corp_domain().uid_of(id)) << id;
}

TEST(SmbDomain, ASecondJoinChangesOnlyThePassword) {
  Shares shares;
  Domain domain = corp_domain();
  ASSERT_TRUE(shares.join(domain));
  domain.password = "new";
  ASSERT_TRUE(shares.join(domain));
  EXPECT_TRUE(decode_shares(encode_shares(shares)).value().domain.value() == domain);
  ++domain.first_id;
  EXPECT_EQ(shares.join(domain).code(), Errc::condition_failed);
  domain.workgroup = "A\n[b]";
  EXPECT_EQ(shares.join(domain).code(), Errc::invalid_argument);
}

TEST(SmbDomain, ARangeStaysWithItsDomainAfterLeavingAndRestoring) {
  Shares left;
  Domain corp = corp_domain();
  corp.first_id = 500'000;
  ASSERT_TRUE(left.join(corp));
  left.domain.reset();
  Shares shares;
  shares.domain_ranges.add_older(decode_shares(encode_shares(left)).value().domain_ranges);
  EXPECT_EQ(shares.domain_ranges.first_id_for(corp.sid), 500'000U);
  EXPECT_TRUE(shares.domain_ranges.check(corp));
  EXPECT_EQ(shares.join(corp_domain()).code(), Errc::condition_failed) << "its ids would be shifted";

  Domain other = corp;
  other.sid = "S-1-5-21-4-5-6";
  EXPECT_EQ(shares.domain_ranges.first_id_for(other.sid), 101'000'000U);
  EXPECT_EQ(shares.join(other).code(), Errc::condition_failed);
  shares.domain_ranges.assign(other);
  EXPECT_TRUE(shares.join(other));
  EXPECT_FALSE(shares.domain_ranges.check(corp));
}

TEST(SmbDomain, SambaKnowsBothPasswordsThroughoutAChange) {
  constexpr int64_t kDayNs = 86'400'000'000'000;
  Domain domain = corp_domain();
  EXPECT_FALSE(domain.is_change_due(29 * kDayNs));
  EXPECT_TRUE(domain.is_change_due(30 * kDayNs));
  domain.next_password = "new";
  domain.finish_change("of an earlier change", kDayNs);
  EXPECT_TRUE(domain.is_change_due(kDayNs));
  EXPECT_THAT(secrets_script(domain), ::testing::HasSubstr("PREV/CORP \\6E\\65\\77\\00\n"));
  domain.finish_change("new", kDayNs);
  EXPECT_THAT(secrets_script(domain), ::testing::HasSubstr("PREV/CORP \\6F\\6C\\64\\00\n"));
  EXPECT_TRUE(domain.without_passwords() == corp_domain().without_passwords());
  EXPECT_FALSE(domain.is_change_due(30 * kDayNs));
  EXPECT_FALSE(domain.has_expired_password(kDayNs));
  EXPECT_TRUE(domain.has_expired_password(2 * kDayNs));
  domain.is_restored = true;
  EXPECT_FALSE(domain.is_change_due(99 * kDayNs));
}

TEST(SmbDomain, NoAliasHidesTheDomain) {
  Domain domain = corp_domain();
  domain.workgroup = "Workgroup";
  EXPECT_THAT(domain_globals(domain), ::testing::HasSubstr("netbios aliases = CAIRN\n"));
}

TEST(SmbDomain, LocalUsersAndThoseOfTheDomainShareNoUid) {
  Shares shares{.accounts = {{"local", {}, 1'001'105, std::string(32, 'a')}}};
  EXPECT_EQ(shares.join(corp_domain()).code(), Errc::condition_failed);
  shares.domain = corp_domain();
  EXPECT_EQ(shares.set_uid(shares.accounts[0], 1'001'107).code(), Errc::invalid_argument);
  shares.set_domain_accounts({Account{"alice@corp", {}, 1'001'106, kVerifiedByDomain}});
  EXPECT_EQ(passwd_file(shares), passwd_file({}) + "alice@corp:x:1001106:100::/:/bin/false\n");
  EXPECT_EQ(smbpasswd_file(shares), "");
}

}  // namespace
}  // namespace cairn::smb
