// Operations on a file's attributes and extended attributes.
#include <algorithm>
#include <utility>

#include "file/codec.h"
#include "file/operations/acls.h"
#include "file/operations/inodes.h"
#include "file/operations/operations.h"

namespace cairn::file {
namespace {

FsResult<Xattrs> load_xattrs(const Call& call, const File& file) {
  if (!call.request.caller.may(kMayRead, file.attributes())) return Status::access_denied;
  return find_xattrs(call.transaction, file);
}

FsResult<void> change_xattr(const File& file, Xattrs& xattrs, const Caller& caller, const op::SetXattr& change) {
  if (!caller.may(kMayWrite, file.attributes())) return Status::access_denied;
  const bool existed = std::erase_if(xattrs.list, [&](const Xattr& one) { return one.name == change.name; }) > 0;
  if (!existed && (change.must_exist || !change.value)) return Status::no_xattr;
  if (existed && change.must_be_new) return Status::exists;
  if (change.value) xattrs.list.push_back({change.name, *change.value});
  return {};
}

size_t xattr_bytes_of(const Xattrs& xattrs) {
  constexpr size_t kLengthBytes = 8;
  size_t bytes = 0;
  for (const Xattr& xattr : xattrs.list) bytes += kLengthBytes + xattr.name.size() + xattr.value.size();
  return bytes;
}

FsResult<void> save_with_xattrs(const Call& call, File& file, Xattrs& xattrs, bool may_grow) {
  Transaction& transaction = call.transaction;
  if (may_grow && !xattrs.list.empty()) {
    if (xattr_bytes_of(xattrs) > kMaxXattrBytesOfFile) return Status::no_space;
    TRY(transaction.grow(Transaction::Growth::metadata));
  }
  store_xattrs(transaction, file, xattrs);
  touch_ctime(transaction, file);
  save(transaction, file);
  call.reply.file.after = file.attributes();
  return {};
}

}  // namespace

FsResult<void> perform(const Call& call, const op::GetAttributes& /*operation*/) {
  TRY(File file, load_file(call.transaction, call.request.node, call.request.caller));
  // NFS's COMMIT makes the times stable too, so the next leader must not advance them.
  if (call.request.stability == Stability::stable && file.node.snapshot == 0 && file.inode.writer != 0) {
    file.inode.writer = 0;
    save(call.transaction, file);
  }
  call.reply.file.after = file.attributes();
  return {};
}

FsResult<void> perform(const Call& call, const op::SetAttributes& operation) {
  TRY(File file, load_to_change(call.transaction, call.request.node, call.request.caller));
  call.reply.file.before = file.attributes();
  if (operation.if_ctime && *operation.if_ctime != file.attributes().ctime) return Status::changed;
  if (operation.changes.size) TRY(require_not_denied(call, file.node, kMayWrite));
  TRY(change_attributes(call.transaction, file, call.request.caller, operation.changes));
  save(call.transaction, file);
  call.reply.file.after = file.attributes();
  return {};
}

FsResult<void> perform(const Call& call, const op::Extend& operation) {
  TRY(const File file, load_to_change(call.transaction, call.request.node, call.request.caller));
  const uint64_t size = std::max(file.attributes().size, operation.size);
  return perform(call, op::SetAttributes{{.size = size, .mtime = AttributeChanges::kNow}});
}

FsResult<void> perform(const Call& call, const op::ReadLink& /*operation*/) {
  TRY(File file, load_file(call.transaction, call.request.node, call.request.caller));
  if (file.attributes().type != FileType::symlink) return Status::invalid;
  call.reply.file.after = file.attributes();
  call.reply.data = std::move(file.inode.target);
  return {};
}

FsResult<void> perform(const Call& call, const op::GetXattr& operation) {
  TRY(const File file, load_file(call.transaction, call.request.node, call.request.caller));
  if (is_acl_name(operation.name)) {
    TRY(const std::optional<Acl> acl, load_acl(call.transaction, file, operation.name));
    if (!acl) return Status::no_xattr;
    call.reply.data = acl->bytes();
    return {};
  }
  TRY(Xattrs xattrs, load_xattrs(call, file));
  const auto found = std::ranges::find(xattrs.list, operation.name, &Xattr::name);
  if (found == xattrs.list.end()) return Status::no_xattr;
  call.reply.data = std::move(found->value);
  return {};
}

FsResult<void> perform(const Call& call, const op::ListXattrs& /*operation*/) {
  TRY(const File file, load_file(call.transaction, call.request.node, call.request.caller));
  TRY(const Xattrs xattrs, load_xattrs(call, file));
  for (const Xattr& xattr : xattrs.list) call.reply.data.append(xattr.name).push_back('\0');
  return {};
}

FsResult<void> perform(const Call& call, const op::ReadXattrs& operation) {
  constexpr size_t kMaxBytesOfFile = 2048;
  if (operation.inodes.size() > op::ReadXattrs::kMaxFiles) return Status::invalid;
  std::vector<XattrsOfFile> files;
  bool is_cached = true;
  // It goes on after a miss, so that all records are loaded at once.
  for (const uint64_t inode : operation.inodes) {
    const FsResult<File> file = load_file(call.transaction, {inode}, call.request.caller);
    FsResult<Xattrs> xattrs = file ? load_xattrs(call, *file) : file.status();
    is_cached = is_cached && xattrs.status() != Status::not_cached;
    if (xattrs && xattr_bytes_of(*xattrs) <= kMaxBytesOfFile)
      files.push_back({inode, file->attributes().ctime, std::move(xattrs->list)});
  }
  if (!is_cached) return Status::not_cached;
  call.reply.data = encode(files);
  return {};
}

FsResult<void> perform(const Call& call, const op::SetXattr& operation) {
  Transaction& transaction = call.transaction;
  if (operation.name.empty() || operation.name.contains('\0')) return Status::invalid;
  if (operation.name.size() > kMaxNameBytes) return Status::name_too_long;
  if (operation.value && operation.value->size() > kMaxXattrBytes) return Status::xattr_too_large;
  TRY(File file, load_to_change(transaction, call.request.node, call.request.caller));
  TRY(Xattrs xattrs, find_xattrs(transaction, file));
  call.reply.file.before = file.attributes();
  TRY(is_acl_name(operation.name) ? change_acl(file, xattrs, call.request.caller, operation)
                                  : change_xattr(file, xattrs, call.request.caller, operation));
  return save_with_xattrs(call, file, xattrs, operation.value.has_value());
}

FsResult<void> perform(const Call& call, const op::GetAcls& /*operation*/) {
  TRY(const File file, load_file(call.transaction, call.request.node, call.request.caller));
  TRY(const std::optional<Acl> stored, load_acl(call.transaction, file, kAccessAcl));
  AclPair acls{stored.value_or(Acl::of_mode(file.attributes().mode))};
  TRY(acls.inherited, load_acl(call.transaction, file, kDefaultAcl));
  call.reply.data = acls.bytes();
  call.reply.file.after = file.attributes();
  return {};
}

FsResult<void> perform(const Call& call, const op::SetAcls& operation) {
  TRY(File file, load_to_change(call.transaction, call.request.node, call.request.caller));
  if (!call.request.caller.owns(file.attributes())) return Status::not_permitted;
  TRY(Xattrs xattrs, find_xattrs(call.transaction, file));
  call.reply.file.before = file.attributes();
  const size_t bytes_before = xattr_bytes_of(xattrs);
  const uint32_t set_gid = file.attributes().mode & kSetGid;
  for (const std::string_view name : {kAccessAcl, kDefaultAcl}) {
    const std::optional<std::string>& value = name == kAccessAcl ? operation.access : operation.inherited;
    if (!value) continue;
    const op::SetXattr change{std::string(name), value->empty() ? std::nullopt : value};
    TRY(change_acl(file, xattrs, call.request.caller, change));
  }
  // An NFSv3 client sets the inherited ACLs after each mkdir, also for a user outside the directory's group.
  if (file.attributes().is_directory()) file.attributes().mode |= set_gid;
  return save_with_xattrs(call, file, xattrs, xattr_bytes_of(xattrs) > bytes_before);
}

}  // namespace cairn::file
