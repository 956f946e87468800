#include "file/windows_acl.h"

#include <gtest/gtest.h>

namespace cairn::file {
namespace {

constexpr uint32_t kFullBundle = 0x1f'01ff;
constexpr uint32_t kModifyBundle = 0x13'01bf;
constexpr uint32_t kWriteBundle = 0x12'0116;
constexpr uint32_t kReadBundle = 0x12'0089;

Attributes owned_by_7(FileType type, uint32_t mode) {
  Attributes file;
  file.type = type;
  file.mode = mode;
  file.uid = 7;
  return file;
}

TEST(WindowsAcl, TakesBackWhatItShows) {
  for (uint32_t mode = 0; mode <= 0777; ++mode) {
    const AclPair acls{Acl::of_mode(mode), Acl::of_mode(mode ^ 0525)};
    const auto again = posix_acls_of_windows(windows_aces_of(acls, true), owned_by_7(FileType::directory, 0));
    EXPECT_EQ(again.value().bytes(), acls.bytes());
  }
}

TEST(WindowsAcl, RefusesWhatItCouldNotEnforce) {
  const Ace everyone_reads{false, 0, kReadBundle, kAclOthers};
  for (const Aces& aces : {Aces{{true, 0, kFullBundle, kAclGroup, 50}, everyone_reads},
                           Aces{{false, 0, kReadBundle | 4, kAclUser, 8}},  // may only append
                           Aces{{true, 0, 0x1'0000, kAclUser, 8}},          // may not delete
                           Aces{{false, 0, kWriteBundle, kAclUser, 8}},     // may add files, and delete none
                           Aces{{false, 1, kReadBundle, kAclUser, 8}}})     // is inherited only by files
    EXPECT_FALSE(posix_acls_of_windows(aces, owned_by_7(FileType::directory, 0755)));
}

TEST(WindowsAcl, GivesNoMoreThanItsEntries) {
  const Attributes file = owned_by_7(FileType::regular, 0664);
  EXPECT_EQ(posix_acls_of_windows({}, file).value().access.mode(), 0600U);
  const Aces denial = {{true, 0, kWriteBundle, kAclUser, 8}, {false, 0, kModifyBundle, kAclOthers}};
  const Acl acl = posix_acls_of_windows(denial, file).value().access;
  EXPECT_EQ(acl.entries().at(1).permissions, kMayRead | kMayExecute);

  const Aces folder = {{false, kAceInherited, kModifyBundle, kAclUser, 7}, {false, 0, kReadBundle, kAclOthers}};
  const AclPair acls = posix_acls_of_windows(folder, owned_by_7(FileType::directory, 0)).value();
  EXPECT_EQ(acls.access.mode() & 0707, 0704U);
  EXPECT_EQ(acls.inherited.value().mode() & 0707, 0700U);
}

}  // namespace
}  // namespace cairn::file
