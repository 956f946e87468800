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
  EXPECT_THAT(secrets_dump(decode_shares(encode_shares(shares)).value().domain.value()),
              testing::HasSubstr("PREV/CORP\"\ndata(4) = \"\\6F\\6C\\64\\00\"\n}\n"));
  ++domain.first_id;
  EXPECT_EQ(shares.join(domain).code(), Errc::condition_failed);
  domain.workgroup = "A\n[b]";
  EXPECT_EQ(shares.join(domain).code(), Errc::invalid_argument);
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
