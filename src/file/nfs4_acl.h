// The attribute `acl` (RFC 8881 section 6) as a view of a file's POSIX ACLs, in the form that Linux's server shows.
//
// Invariant: what aces_of() returns maps back to ACLs that grant the same.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/xdr.h"
#include "file/acl.h"

namespace cairn::file {

inline constexpr uint32_t kAceInherited = 0x3;  // by files and directories
inline constexpr uint32_t kAceInheritOnly = 0x8;

inline constexpr uint32_t kAceRead = 0x1;
inline constexpr uint32_t kAceWriteAndAppend = 0x6;
inline constexpr uint32_t kAceExecute = 0x20;
inline constexpr uint32_t kAceDeleteChild = 0x40;

// nfsace4
struct Ace {
  bool denies = false;
  uint32_t flags = 0;  // without ACE4_IDENTIFIER_GROUP
  uint32_t rights = 0;
  uint16_t tag = 0;  // a AclTag; kAclOthers is EVERYONE@
  uint32_t id = UINT32_MAX;

  bool operator==(const Ace&) const = default;
};
using Aces = std::vector<Ace>;

// None: the reader has failed, or there is a name, an audit or alarm entry, or too many entries.
std::optional<Aces> read_aces(XdrReader& reader);
void write_aces(XdrWriter& out, const Aces& aces);

Aces aces_of(const AclPair& acls, bool is_directory);
// None: POSIX ACLs can't express them. docs/guide/acls.md has the rules.
std::optional<AclPair> posix_acls_of(const Aces& aces, bool is_directory);

}  // namespace cairn::file
