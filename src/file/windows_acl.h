// A Windows ACL as a view of a file's POSIX ACLs. Samba translates between its SIDs and the principals of NFSv4, whose
// rights and flags are those of Windows.
//
// Invariant: an ACL that is accepted gives nobody more than it says, except that an owner without an entry keeps its
// rights. It can take them back at any time, in Windows too.
#pragma once

#include <optional>

#include "file/acl.h"
#include "file/nfs4_acl.h"
#include "file/types.h"

namespace cairn::file {

Aces windows_aces_of(const AclPair& acls, bool is_directory);
// None: POSIX ACLs can't express them. docs/guide/acls.md has the rules.
std::optional<AclPair> posix_acls_of_windows(const Aces& aces, const Attributes& file);

}  // namespace cairn::file
