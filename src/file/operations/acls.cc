#include "file/operations/acls.h"

#include <algorithm>
#include <string>

#include "base/assert.h"

namespace cairn::file {

FsResult<std::optional<Acl>> load_acl(Transaction& transaction, const File& file, std::string_view name) {
  ASSERT(is_acl_name(name));
  TRY(const Xattrs xattrs, find_xattrs(transaction, file));
  const auto found = std::ranges::find(xattrs.list, name, &Xattr::name);
  if (found == xattrs.list.end()) return std::optional<Acl>();
  std::optional<Acl> acl = Acl::parse(found->value);
  if (!acl) return transaction.unreadable(Error(Errc::corrupt, "a file's ACL can't be parsed"));
  if (name == kAccessAcl) acl->set_mode(file.attributes().mode);
  return acl;
}

FsResult<void> load_acl_rights(Transaction& transaction, File& file, const Caller& caller) {
  Attributes& attributes = file.attributes();
  // Linux ignores an ACL whose mask is empty, and NFS must agree with FUSE.
  if (!file.inode.has_xattrs || caller.owns(attributes) || (attributes.mode & 070) == 0) return {};
  TRY(const std::optional<Acl> acl, load_acl(transaction, file, kAccessAcl));
  if (acl) attributes.acl_rights = acl->rights_of(caller, attributes.gid);
  return {};
}

FsResult<void> change_acl(File& file, Xattrs& xattrs, const Caller& caller, const op::SetXattr& change) {
  ASSERT(is_acl_name(change.name));
  Attributes& attributes = file.attributes();
  if (attributes.type == FileType::symlink) return Status::unsupported;
  if (!caller.owns(attributes)) return Status::not_permitted;
  std::erase_if(xattrs.list, [&](const Xattr& one) { return one.name == change.name; });
  if (!change.value) return {};
  if (change.value->size() > Acl::kMaxBytes) return Status::xattr_too_large;
  const std::optional<Acl> acl = Acl::parse(*change.value);
  if (!acl) return Status::invalid;
  if (change.name == kAccessAcl) {
    attributes.mode = (attributes.mode & ~0777U) | acl->mode();
    // Also for a trusted caller, whose kernel leaves this to the file system.
    if (caller.uid != 0 && !caller.is_in(attributes.gid)) attributes.mode &= ~kSetGid;
    if (!acl->is_extended()) return {};
  } else if (!attributes.is_directory()) {
    return Status::access_denied;
  }
  xattrs.list.push_back({change.name, *change.value});
  return {};
}

FsResult<void> inherit_acls(Transaction& transaction, const File& directory, File& file, uint32_t removed_by_umask) {
  ASSERT(directory.attributes().is_directory());
  ASSERT(!file.inode.has_xattrs);
  Attributes& attributes = file.attributes();
  if (attributes.type == FileType::symlink) return {};
  TRY(const std::optional<Acl> acl, load_acl(transaction, directory, kDefaultAcl));
  if (!acl) return {};
  attributes.mode = (attributes.mode | removed_by_umask) & (acl->mode() | ~0777U);
  Xattrs xattrs;
  if (acl->is_extended()) xattrs.list.push_back({std::string(kAccessAcl), acl->bytes()});
  if (attributes.is_directory()) xattrs.list.push_back({std::string(kDefaultAcl), acl->bytes()});
  store_xattrs(transaction, file, xattrs);
  return {};
}

}  // namespace cairn::file
