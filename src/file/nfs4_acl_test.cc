#include "file/nfs4_acl.h"

#include <gtest/gtest.h>

namespace cairn::file {
namespace {

constexpr uint32_t kOwningGid = 100;

// RFC 8881 section 6.2.1, for one right of a caller who is not the owner.
bool allows(const Aces& aces, const Caller& caller, uint32_t right) {
  for (const Ace& ace : aces) {
    const bool matches = ace.tag == kAclOthers || (ace.tag == kAclUser && ace.id == caller.uid) ||
                         (ace.tag == kAclGroup && caller.is_in(ace.id)) ||
                         (ace.tag == kAclOwningGroup && caller.is_in(kOwningGid));
    if (matches && (ace.rights & right) != 0) return !ace.denies;
  }
  return false;
}

bool may_read(const Acl& acl, const Caller& caller) {
  const Acl enforced = (acl.mode() & 070) == 0 ? Acl::of_mode(acl.mode()) : acl;
  return (enforced.rights_of(caller, kOwningGid) >> kMayRead & 1) != 0;
}

std::vector<Caller> all_callers() {
  std::vector<Caller> callers;
  callers.reserve(8);
  for (uint32_t bits = 0; bits < 8; ++bits)
    callers.push_back({7 + bits % 2, kOwningGid + bits / 2 % 2, {50 + bits / 4}});
  return callers;
}

TEST(Nfs4Acl, ShowsAModeAsLinuxDoes) {
  const Aces expected = {{false, 0, 0x16'0187, kAclOwner},
                         {false, 0, 0x12'0080, kAclOwningGroup},
                         {true, 0, 1, kAclOwningGroup},
                         {false, 0, 0x12'0081, kAclOthers}};
  EXPECT_EQ(aces_of(AclPair{Acl::of_mode(0604)}, false), expected);
  for (uint32_t mode = 0; mode <= 0777; ++mode) {
    const AclPair acls{Acl::of_mode(mode), Acl::of_mode(mode ^ 0525)};
    EXPECT_EQ(posix_acls_of(aces_of(acls, true), true).value().bytes(), acls.bytes());
  }
}

TEST(Nfs4Acl, ShowsWhatIsEnforcedAndTakesItBack) {
  for (uint32_t readers = 0; readers < 64; ++readers) {
    std::vector<Acl::Entry> entries = {{kAclOwner},        {kAclUser, 0, 7}, {kAclOwningGroup},
                                       {kAclGroup, 0, 50}, {kAclMask},       {kAclOthers}};
    for (Acl::Entry& entry : entries) {
      if ((readers & entry.tag) != 0) entry.permissions = kMayRead;
    }
    const Acl acl = Acl::parse(Acl::bytes_of(entries)).value();
    XdrWriter out;
    write_aces(out, aces_of(AclPair{acl}, false));
    XdrReader reader(out.bytes());
    const Aces shown = read_aces(reader).value();
    const Acl back = posix_acls_of(shown, false).value().access;
    for (const Caller& caller : all_callers()) {
      EXPECT_EQ(allows(shown, caller, 1), may_read(acl, caller)) << readers;
      EXPECT_EQ(may_read(back, caller), may_read(acl, caller)) << readers;
    }
  }
}

TEST(Nfs4Acl, NoListOfFourEntriesGrantsMoreThanItSays) {
  const Aces grants = {{false, 0, 1, kAclUser, 7},
                       {false, 0, 1, kAclOwningGroup},
                       {false, 0, 1, kAclGroup, 50},
                       {false, 0, 1, kAclOthers}};
  const std::vector<Caller> callers = all_callers();
  uint32_t accepted = 0;
  for (uint32_t list = 0; list < 4096; ++list) {
    Aces aces;
    for (uint32_t shift = 0; shift < 12; shift += 3)
      aces.emplace_back(grants[list >> shift & 3]).denies = (list >> shift & 4) != 0;
    const auto acls = posix_acls_of(aces, false);
    if (!acls) continue;
    ++accepted;
    for (const Caller& caller : callers) ASSERT_LE(may_read(acls->access, caller), allows(aces, caller, 1)) << list;
  }
  EXPECT_GT(accepted, 1296U);  // the lists that deny no group
}

}  // namespace
}  // namespace cairn::file
