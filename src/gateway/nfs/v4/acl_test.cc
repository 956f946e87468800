#include "gateway/nfs/v4/acl.h"

#include <gtest/gtest.h>

namespace cairn::nfs::v4 {
namespace {

using file::Acl;

constexpr uint32_t kOwningGid = 100;

// RFC 8881 section 6.2.1, for one right of a caller who is not the owner.
bool allows(const Aces& aces, const file::Caller& caller, uint32_t right) {
  for (const Ace& ace : aces) {
    const bool matches = ace.tag == file::kAclOthers || (ace.tag == file::kAclUser && ace.id == caller.uid) ||
                         (ace.tag == file::kAclGroup && caller.is_in(ace.id)) ||
                         (ace.tag == file::kAclOwningGroup && caller.is_in(kOwningGid));
    if (matches && (ace.rights & right) != 0) return !ace.denies;
  }
  return false;
}

bool may_read(const Acl& acl, const file::Caller& caller) {
  const Acl enforced = (acl.mode() & 070) == 0 ? Acl::of_mode(acl.mode()) : acl;
  return (enforced.rights_of(caller, kOwningGid) >> file::kMayRead & 1) != 0;
}

std::vector<file::Caller> all_callers() {
  std::vector<file::Caller> callers;
  callers.reserve(8);
  for (uint32_t bits = 0; bits < 8; ++bits)
    callers.push_back({7 + bits % 2, kOwningGid + bits / 2 % 2, {50 + bits / 4}});
  return callers;
}

TEST(Nfs4Acl, ShowsAModeAsLinuxDoes) {
  const Aces expected = {{false, 0, 0x16'0187, file::kAclOwner},
                         {false, 0, 0x12'0080, file::kAclOwningGroup},
                         {true, 0, 1, file::kAclOwningGroup},
                         {false, 0, 0x12'0081, file::kAclOthers}};
  EXPECT_EQ(aces_of(file::AclPair{Acl::of_mode(0604)}, false), expected);
  for (uint32_t mode = 0; mode <= 0777; ++mode) {
    const file::AclPair acls{Acl::of_mode(mode), Acl::of_mode(mode ^ 0525)};
    EXPECT_EQ(posix_acls_of(aces_of(acls, true), true).value().bytes(), acls.bytes());
  }
}

TEST(Nfs4Acl, ShowsWhatIsEnforcedAndTakesItBack) {
  for (uint32_t readers = 0; readers < 64; ++readers) {
    std::vector<Acl::Entry> entries = {{file::kAclOwner},        {file::kAclUser, 0, 7}, {file::kAclOwningGroup},
                                       {file::kAclGroup, 0, 50}, {file::kAclMask},       {file::kAclOthers}};
    for (Acl::Entry& entry : entries) {
      if ((readers & entry.tag) != 0) entry.permissions = file::kMayRead;
    }
    const Acl acl = Acl::parse(Acl::bytes_of(entries)).value();
    XdrWriter out;
    write_aces(out, aces_of(file::AclPair{acl}, false));
    XdrReader reader(out.bytes());
    const Aces shown = read_aces(reader).value();
    const Acl back = posix_acls_of(shown, false).value().access;
    for (const file::Caller& caller : all_callers()) {
      EXPECT_EQ(allows(shown, caller, 1), may_read(acl, caller)) << readers;
      EXPECT_EQ(may_read(back, caller), may_read(acl, caller)) << readers;
    }
  }
}

TEST(Nfs4Acl, NoListOfFourEntriesGrantsMoreThanItSays) {
  const Aces grants = {{false, 0, 1, file::kAclUser, 7},
                       {false, 0, 1, file::kAclOwningGroup},
                       {false, 0, 1, file::kAclGroup, 50},
                       {false, 0, 1, file::kAclOthers}};
  const std::vector<file::Caller> callers = all_callers();
  uint32_t accepted = 0;
  for (uint32_t list = 0; list < 4096; ++list) {
    Aces aces;
    for (uint32_t shift = 0; shift < 12; shift += 3)
      aces.emplace_back(grants[list >> shift & 3]).denies = (list >> shift & 4) != 0;
    const auto acls = posix_acls_of(aces, false);
    if (!acls) continue;
    ++accepted;
    for (const file::Caller& caller : callers)
      ASSERT_LE(may_read(acls->access, caller), allows(aces, caller, 1)) << list;
  }
  EXPECT_GT(accepted, 1296U);  // the lists that deny no group
}

}  // namespace
}  // namespace cairn::nfs::v4
