#include "file/windows_acl.h"

#include <algorithm>

namespace cairn::file {
namespace {

// MS-DTYP 2.4.3 and MS-SMB2 2.2.13.1.1.
constexpr uint32_t kWindowsDelete = 0x1'0000;
constexpr uint32_t kWindowsRead = 0x12'0089;
constexpr uint32_t kWindowsWrite = 0x12'0116;
constexpr uint32_t kWindowsFullControl = 0x1f'01ff;
constexpr uint32_t kWindowsWasInherited = 0x80;
// To read attributes and the ACL; to write them, to change the owner, and to delete.
constexpr uint32_t kImpliedByRead = 0x2'0088;
constexpr uint32_t kImpliedByWrite = 0xd'0110;

bool has_all(uint32_t rights, uint32_t wanted) { return (rights & wanted) == wanted; }

// Windows names rights in bundles, such as Modify, whose other parts go with the rights to the data here.
uint32_t data_rights_of(const Ace& ace, bool is_directory) {
  uint32_t rights = ace.rights;
  if (!ace.denies) {
    // Modify lets one delete what is in a folder, since that inherits the right.
    return is_directory && has_all(rights, kAceWriteAndAppend | kWindowsDelete) ? rights | kAceDeleteChild : rights;
  }
  if ((rights & kAceRead) != 0) rights &= ~kImpliedByRead;
  if ((rights & kAceWriteAndAppend) != 0) rights &= ~kImpliedByWrite;
  // Each bundle has the right to read the ACL.
  return (rights & (kAceWriteAndAppend | kAceExecute)) != 0 ? rights & ~(kWindowsWrite & kImpliedByRead) : rights;
}

}  // namespace

Aces windows_aces_of(const AclPair& acls, bool is_directory) {
  Aces aces = aces_of(acls, is_directory);
  for (Ace& ace : aces) {
    if (ace.denies) continue;
    if (has_all(ace.rights, kAceRead)) ace.rights |= kWindowsRead;
    if (has_all(ace.rights, kAceWriteAndAppend)) ace.rights |= kWindowsWrite;
    if (has_all(ace.rights, kAceRead | kAceWriteAndAppend | kAceExecute)) ace.rights = kWindowsFullControl;
  }
  return aces;
}

std::optional<AclPair> posix_acls_of_windows(const Aces& aces, const Attributes& file) {
  Aces plain;
  for (Ace ace : aces) {
    ace.flags &= ~kWindowsWasInherited;
    ace.rights = data_rights_of(ace, file.is_directory());
    plain.push_back(ace);
    // In POSIX, an entry with the owner's uid doesn't apply to the owner.
    if (ace.tag == kAclUser && ace.id == file.uid && (ace.flags & kAceInheritOnly) == 0)
      plain.push_back({ace.denies, 0, ace.rights, kAclOwner});
  }
  const auto is_for_owner = [](const Ace& ace) { return ace.tag == kAclOwner && (ace.flags & kAceInheritOnly) == 0; };
  if (std::ranges::none_of(plain, is_for_owner)) {
    const Aces kept = aces_of({Acl::of_mode(file.mode & 0700)}, file.is_directory());
    plain.push_back(kept.front());
  }
  // Otherwise a default ACL would be completed from entries that are only for the directory itself.
  if (std::ranges::any_of(plain, [](const Ace& ace) { return ace.flags != 0; })) {
    for (const uint16_t tag : {kAclOwningGroup, kAclOthers})
      plain.push_back({false, kAceInherited | kAceInheritOnly, 0, tag});
  }
  return posix_acls_of(plain, file.is_directory());
}

}  // namespace cairn::file
