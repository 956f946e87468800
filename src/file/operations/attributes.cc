// Operations on a file's attributes and extended attributes.
#include <algorithm>
#include <utility>

#include "file/leader/keys.h"
#include "file/operations/inodes.h"
#include "file/operations/operations.h"

namespace cairn::file {
namespace {

FsResult<Xattrs> load_xattrs(const Call& call, const File& file, uint32_t wanted) {
  if (!call.request.caller.may(wanted, file.attributes())) return Status::access_denied;
  if (!file.inode.has_xattrs) return Xattrs();
  TRY(auto xattrs, call.transaction.find<Xattrs>(keys::xattrs(file.node.inode), file.node.snapshot));
  return std::move(xattrs).value_or(Xattrs());
}

FsResult<void> check_xattr_room(const Xattrs& xattrs) {
  constexpr size_t kLengthBytes = 8;
  size_t bytes = 0;
  for (const Xattr& xattr : xattrs.list) bytes += kLengthBytes + xattr.name.size() + xattr.value.size();
  if (bytes > kMaxXattrBytesOfFile) return Status::no_space;
  return {};
}

}  // namespace

FsResult<void> perform(const Call& call, const op::GetAttributes& /*operation*/) {
  TRY(const File file, load_file(call.transaction, call.request.node, call.request.caller));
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

FsResult<void> perform(const Call& call, const op::ReadLink& /*operation*/) {
  TRY(File file, load_file(call.transaction, call.request.node, call.request.caller));
  if (file.attributes().type != FileType::symlink) return Status::invalid;
  call.reply.file.after = file.attributes();
  call.reply.data = std::move(file.inode.target);
  return {};
}

FsResult<void> perform(const Call& call, const op::GetXattr& operation) {
  TRY(const File file, load_file(call.transaction, call.request.node, call.request.caller));
  TRY(Xattrs xattrs, load_xattrs(call, file, kMayRead));
  const auto found = std::ranges::find(xattrs.list, operation.name, &Xattr::name);
  if (found == xattrs.list.end()) return Status::no_xattr;
  call.reply.data = std::move(found->value);
  return {};
}

FsResult<void> perform(const Call& call, const op::ListXattrs& /*operation*/) {
  TRY(const File file, load_file(call.transaction, call.request.node, call.request.caller));
  TRY(const Xattrs xattrs, load_xattrs(call, file, kMayRead));
  for (const Xattr& xattr : xattrs.list) call.reply.data.append(xattr.name).push_back('\0');
  return {};
}

FsResult<void> perform(const Call& call, const op::SetXattr& operation) {
  Transaction& transaction = call.transaction;
  if (operation.name.empty() || operation.name.contains('\0')) return Status::invalid;
  if (operation.name.size() > kMaxNameBytes) return Status::name_too_long;
  if (operation.value && operation.value->size() > kMaxXattrBytes) return Status::xattr_too_large;
  TRY(File file, load_to_change(transaction, call.request.node, call.request.caller));
  TRY(Xattrs xattrs, load_xattrs(call, file, kMayWrite));
  const bool existed = std::erase_if(xattrs.list, [&](const Xattr& one) { return one.name == operation.name; }) > 0;
  if (!existed && (operation.must_exist || !operation.value)) return Status::no_xattr;
  if (existed && operation.must_be_new) return Status::exists;
  if (operation.value) {
    xattrs.list.push_back({operation.name, *operation.value});
    TRY(check_xattr_room(xattrs));
    TRY(transaction.grow(Transaction::Growth::metadata));
  }
  call.reply.file.before = file.attributes();
  file.inode.has_xattrs = !xattrs.list.empty();
  std::string key = keys::xattrs(file.node.inode);
  file.inode.has_xattrs ? transaction.put(std::move(key), xattrs) : transaction.erase(std::move(key));
  touch_ctime(transaction, file);
  save(transaction, file);
  call.reply.file.after = file.attributes();
  return {};
}

}  // namespace cairn::file
