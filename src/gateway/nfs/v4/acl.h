// The attribute `acl` (RFC 8881 section 6) as a view of a file's POSIX ACLs, in the form that Linux's server shows.
//
// Invariant: what aces_of() returns maps back to ACLs that grant the same.
#pragma once

#include <cstdint>
#include <vector>

#include "file/acl.h"
#include "gateway/nfs/v4/wire.h"

namespace cairn::nfs::v4 {

// nfsace4
struct Ace {
  bool denies = false;
  uint32_t flags = 0;  // without ACE4_IDENTIFIER_GROUP
  uint32_t rights = 0;
  uint16_t tag = 0;  // a file::AclTag; kAclOthers is EVERYONE@
  uint32_t id = UINT32_MAX;

  bool operator==(const Ace&) const = default;
};
using Aces = std::vector<Ace>;

// Errors: badxdr; inval, for a name, an audit or alarm entry, or too many entries.
Outcome<Aces> read_aces(XdrReader& reader);
void write_aces(XdrWriter& out, const Aces& aces);

Aces aces_of(const file::AclPair& acls, bool is_directory);
// Errors: inval, if POSIX ACLs can't express them. docs/guide/acls.md has the rules.
Outcome<file::AclPair> posix_acls_of(const Aces& aces, bool is_directory);

}  // namespace cairn::nfs::v4
