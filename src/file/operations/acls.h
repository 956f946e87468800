// POSIX ACLs, which are stored among a file's extended attributes.
//
// Invariants:
// - A stored ACL is valid. An access ACL is extended, and only a directory has a default ACL.
// - The mode overrides an access ACL's entries for the owner, the mask and others, so chmod changes only the inode.
#pragma once

#include <optional>
#include <string_view>

#include "file/acl.h"
#include "file/operations/inodes.h"

namespace cairn::file {

// `name`: kAccessAcl or kDefaultAcl.
FsResult<std::optional<Acl>> load_acl(Transaction& transaction, const File& file, std::string_view name);
// Sets Attributes::acl_rights.
FsResult<void> load_acl_rights(Transaction& transaction, File& file, const Caller& caller);
// Sets or removes an ACL in `xattrs`, and updates the mode. Saves neither.
FsResult<void> change_acl(File& file, Xattrs& xattrs, const Caller& caller, const op::SetXattr& change);
// Applies the directory's default ACL to a new file. Doesn't save its inode.
FsResult<void> inherit_acls(Transaction& transaction, const File& directory, File& file, uint32_t removed_by_umask);

}  // namespace cairn::file
