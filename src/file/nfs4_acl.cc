#include "file/nfs4_acl.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <map>
#include <string>
#include <utility>

namespace cairn::file {
namespace {

constexpr uint32_t kMaxAces = 2048;  // two for each entry of both POSIX ACLs

constexpr uint32_t kMaxPrincipalBytes = 1024;
constexpr uint32_t kAceNamesGroup = 0x40;

constexpr uint32_t kAceSynchronize = 0x10'0000;
constexpr uint32_t kAceRightsOfAll = 0x2'0080 | kAceSynchronize;  // to read the attributes and the ACL
constexpr uint32_t kAceRightsOfOwner = 0x4'0100;                  // to write them
constexpr uint32_t kAceDeniable = kAceRead | kAceWriteAndAppend | kAceExecute | kAceDeleteChild | kAceSynchronize;

struct SpecialPrincipal {
  uint16_t tag;
  std::string_view name;
};
constexpr std::array<SpecialPrincipal, 3> kSpecialPrincipals = {
    {{kAclOwner, "OWNER@"}, {kAclOwningGroup, "GROUP@"}, {kAclOthers, "EVERYONE@"}}};

bool is_group_tag(uint16_t tag) { return tag == kAclOwningGroup || tag == kAclGroup; }
bool is_masked_tag(uint16_t tag) { return tag == kAclUser || is_group_tag(tag); }

uint32_t ace_rights_of(uint32_t permissions, bool is_directory) {
  uint32_t rights = 0;
  if ((permissions & kMayRead) != 0) rights |= kAceRead;
  if ((permissions & kMayWrite) != 0) rights |= kAceWriteAndAppend | (is_directory ? kAceDeleteChild : 0U);
  if ((permissions & kMayExecute) != 0) rights |= kAceExecute;
  return rights;
}

// Those that the entry mentions, if only in part.
uint32_t permissions_in(const Ace& ace, bool is_directory) {
  uint32_t permissions = 0;
  for (const uint32_t one : {kMayRead, kMayWrite, kMayExecute}) {
    if ((ace.rights & ace_rights_of(one, is_directory)) != 0) permissions |= one;
  }
  return permissions;
}

// In POSIX the first class that matches decides, so each entry is denied what a later class has in addition. The
// denials of groups follow all their grants, since a user can be in several.
void append_aces(Aces& aces, const Acl& acl, uint32_t flags, bool is_directory) {
  const uint32_t mask = acl.mode() >> 3 & 7;
  std::map<uint16_t, uint32_t> by_tag;
  for (const Acl::Entry& entry : acl.entries()) by_tag[entry.tag] |= entry.permissions & mask;
  const uint32_t after_groups = acl.mode() & 7;
  const uint32_t after_users = after_groups | by_tag[kAclOwningGroup] | by_tag[kAclGroup];
  const uint32_t after_owner = after_users | by_tag[kAclUser];
  Aces group_denials;
  for (const Acl::Entry& entry : acl.entries()) {
    if (entry.tag == kAclMask) continue;
    const bool is_owner = entry.tag == kAclOwner;
    const uint32_t id = entry.tag == kAclUser || entry.tag == kAclGroup ? entry.id : UINT32_MAX;
    const uint32_t granted = entry.permissions & (is_masked_tag(entry.tag) ? mask : 7U);
    const uint32_t later = is_owner ? after_owner : entry.tag == kAclUser ? after_users : after_groups;
    if (const uint32_t denied = ace_rights_of(later & ~granted, is_directory); denied != 0)
      (is_group_tag(entry.tag) ? group_denials : aces).push_back({true, flags, denied, entry.tag, id});
    const uint32_t implied = kAceRightsOfAll | (is_owner ? kAceRightsOfOwner : 0U);
    aces.push_back({false, flags, ace_rights_of(granted, is_directory) | implied, entry.tag, id});
  }
  aces.insert(aces.end() - 1, group_denials.begin(), group_denials.end());
}

bool has_posix_form(const Ace& ace, bool is_directory) {
  if (ace.flags != 0 && (!is_directory || (ace.flags & ~kAceInheritOnly) != kAceInherited)) return false;
  if (ace.denies) return (ace.rights & ~kAceDeniable) == 0;
  return (ace_rights_of(permissions_in(ace, is_directory), is_directory) & ~ace.rights) == 0;
}

// Evaluates ACEs in order. For each principal and permission, the first one for it or for EVERYONE@ decides.
class AceEvaluation {
 public:
  explicit AceEvaluation(const Aces& aces) {
    for (const SpecialPrincipal& special : kSpecialPrincipals)
      verdicts_.try_emplace(Principal(special.tag, UINT32_MAX));
    for (const Ace& ace : aces) verdicts_.try_emplace(Principal(ace.tag, ace.id));
  }

  // False: it grants a user or a group what a group has been denied. In POSIX, the denial would not bind someone who
  // matches both.
  bool apply(const Ace& ace, uint32_t permissions) {
    if (ace.tag != kAclOthers) return decide(Principal(ace.tag, ace.id), ace.denies, permissions);
    if ((permissions & ~verdicts_.rbegin()->second.decided) == 0) return true;
    return std::ranges::all_of(verdicts_, [&](const auto& one) { return decide(one.first, ace.denies, permissions); });
  }

  // None: it has too many entries.
  std::optional<Acl> result() const {
    std::vector<Acl::Entry> entries;
    uint32_t mask = 0;
    for (const auto& [principal, verdict] : verdicts_) {
      entries.push_back({principal.first, static_cast<uint16_t>(verdict.granted), principal.second});
      if (is_masked_tag(principal.first)) mask |= verdict.granted;
    }
    // An ACL with an empty mask is ignored, which would give named users the permissions of others.
    if (mask == 0) mask = entries.back().permissions;
    if (entries.size() > kSpecialPrincipals.size()) entries.push_back({kAclMask, static_cast<uint16_t>(mask)});
    return Acl::parse(Acl::bytes_of(std::move(entries)));
  }

 private:
  using Principal = std::pair<uint16_t, uint32_t>;
  struct Verdict {
    uint32_t decided;
    uint32_t granted;
  };

  bool decide(Principal principal, bool denies, uint32_t permissions) {
    Verdict& verdict = verdicts_.at(principal);
    const uint32_t undecided = permissions & ~verdict.decided;
    verdict.decided |= undecided;
    if (denies && is_group_tag(principal.first)) denied_to_groups_ |= undecided;
    if (denies) return true;
    verdict.granted |= undecided;
    return !is_masked_tag(principal.first) || (undecided & denied_to_groups_) == 0;
  }

  std::map<Principal, Verdict> verdicts_;  // EVERYONE@ is the last
  uint32_t denied_to_groups_ = 0;
};

std::optional<Acl> posix_acl_of(const Aces& aces, bool is_directory) {
  AceEvaluation evaluation(aces);
  for (const Ace& ace : aces) {
    if (!evaluation.apply(ace, permissions_in(ace, is_directory))) return std::nullopt;
  }
  return evaluation.result();
}

}  // namespace

std::optional<Aces> read_aces(XdrReader& reader) {
  const uint32_t count = reader.u32();
  if (count > kMaxAces) return std::nullopt;
  Aces aces(count);
  for (Ace& ace : aces) {
    const uint32_t type = reader.u32();
    const uint32_t flags = reader.u32();
    ace = {type == 1, flags & ~kAceNamesGroup, reader.u32()};
    const std::string_view who = reader.opaque(kMaxPrincipalBytes);
    if (!reader.ok()) return std::nullopt;
    if (type > 1) return std::nullopt;
    const auto* const special = std::ranges::find(kSpecialPrincipals, who, &SpecialPrincipal::name);
    if (special != kSpecialPrincipals.end()) {
      ace.tag = special->tag;
      continue;
    }
    ace.tag = (flags & kAceNamesGroup) != 0 ? kAclGroup : kAclUser;
    // Not badowner, after which a Linux client may send names for all owners.
    const auto [end, error] = std::from_chars(who.begin(), who.end(), ace.id);
    if (error != std::errc() || end != who.end()) return std::nullopt;
  }
  return aces;
}

void write_aces(XdrWriter& out, const Aces& aces) {
  out.u32(static_cast<uint32_t>(aces.size()));
  for (const Ace& ace : aces) {
    out.flag(ace.denies).u32(ace.flags | (ace.tag == kAclGroup ? kAceNamesGroup : 0U)).u32(ace.rights);
    const auto* const special = std::ranges::find(kSpecialPrincipals, ace.tag, &SpecialPrincipal::tag);
    out.opaque(special != kSpecialPrincipals.end() ? std::string(special->name) : std::to_string(ace.id));
  }
}

Aces aces_of(const AclPair& acls, bool is_directory) {
  Aces aces;
  // With an empty mask only the mode counts, so named users are not denied what others may do.
  const uint32_t mode = acls.access.mode();
  append_aces(aces, (mode & 070) == 0 && (mode & 7) != 0 ? Acl::of_mode(mode) : acls.access, 0, is_directory);
  if (acls.inherited) append_aces(aces, *acls.inherited, kAceInherited | kAceInheritOnly, is_directory);
  return aces;
}

std::optional<AclPair> posix_acls_of(const Aces& aces, bool is_directory) {
  Aces effective;
  Aces inherited;
  uint32_t inherited_tags = 0;
  for (const Ace& ace : aces) {
    if (!has_posix_form(ace, is_directory)) return std::nullopt;
    if ((ace.flags & kAceInheritOnly) == 0) effective.push_back(ace);
    if (ace.flags == 0) continue;
    inherited.push_back(ace);
    inherited_tags |= ace.tag;
  }
  std::optional<Acl> own = posix_acl_of(effective, is_directory);
  if (!own) return std::nullopt;
  AclPair acls{*std::move(own)};
  if (inherited.empty()) return acls;
  // Like setfacl, it completes a default ACL from the directory's own. Otherwise creators could not use their files.
  for (const Ace& ace : effective) {
    if (ace.id == UINT32_MAX && (inherited_tags & ace.tag) == 0) inherited.push_back(ace);
  }
  acls.inherited = posix_acl_of(inherited, is_directory);
  if (!acls.inherited) return std::nullopt;
  return acls;
}

}  // namespace cairn::file
