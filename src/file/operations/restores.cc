// Operations that restore a backup: docs/internals/backup-files.md. Imports need no request id, because a restore
// gives each record only one value between two fences.
#include <algorithm>

#include "file/leader/keys.h"
#include "file/operations/inodes.h"
#include "file/operations/operations.h"

namespace cairn::file {
namespace {

FsResult<void> require_staged(const Call& call) {
  if (!is_staged_name(call.transaction.settings().config.name)) return Status::not_permitted;
  const Node node = call.request.node;
  if (node.snapshot != 0 || node.inode == 0 || node.inode == kSnapshotsInode || node.inode > INT64_MAX)
    return Status::invalid;
  return {};
}

}  // namespace

FsResult<void> perform(const Call& call, const op::Fence& /*operation*/) {
  ++call.transaction.edit_settings().config.exports_revision;
  return {};
}

FsResult<void> perform(const Call& call, const op::Publish& operation) {
  TRY(require_staged(call));
  Config& config = call.transaction.edit_settings().config;
  config.name = operation.name;
  config.exports = operation.exports;
  return perform(call, op::Fence());
}

FsResult<void> perform(const Call& call, const op::ImportInode& operation) {
  TRY(require_staged(call));
  Transaction& transaction = call.transaction;
  const uint64_t number = call.request.node.inode;
  const Attributes& wanted = operation.attributes;
  TRY(const auto old, transaction.find<Inode>(keys::inode(number)));
  File file{call.request.node, old.value_or(Inode())};
  if (wanted.type == FileType::none) {
    if (!old || old->dead) return {};
    file.attributes().links = 0;
    return destroy(transaction, file);
  }
  if (file.inode.dead) return Status::try_again;  // The worker is removing it.
  TRY(transaction.grow(Transaction::Growth::metadata));
  if (!old) ++transaction.header.files;
  if (file.attributes().type == FileType::regular)
    TRY(change_attributes(transaction, file, Caller(), {.size = wanted.type == FileType::regular ? wanted.size : 0}));
  const uint64_t allocated = file.attributes().allocated;
  file.attributes() = wanted;
  file.attributes().allocated = allocated;
  file.inode.parent = operation.parent;
  file.inode.entries = operation.entries;
  file.inode.target = operation.target;
  save(transaction, file);
  // New files must not get the number of an imported one.
  transaction.header.next_number = std::max(transaction.header.next_number, file.node.visible_id() + 1);
  return {};
}

FsResult<void> perform(const Call& call, const op::ImportName& operation) {
  TRY(require_staged(call));
  if (operation.name.size() > kMaxNameBytes) return Status::name_too_long;
  Transaction& transaction = call.transaction;
  const uint64_t directory = call.request.node.inode;
  const std::string key = keys::name(directory, operation.name);
  TRY(const auto old, transaction.find<Name>(key));
  if (operation.inode == 0) {
    if (!old) return {};
    transaction.erase(key);
    transaction.erase(keys::listed(directory, old->cookie));
    return {};
  }
  TRY(const File file, load_file(transaction, {operation.inode}, Caller()));
  TRY(transaction.grow(Transaction::Growth::metadata));
  const uint64_t cookie = old ? old->cookie : transaction.take_number();
  transaction.put(key, Name{.inode = operation.inode, .cookie = cookie});
  transaction.put(keys::listed(directory, cookie), Listed{operation.inode, file.attributes().type, operation.name});
  return {};
}

FsResult<void> perform(const Call& call, const op::ImportXattr& operation) {
  TRY(require_staged(call));
  Transaction& transaction = call.transaction;
  FsResult<File> file = load_file(transaction, call.request.node, Caller());
  if (file.status() == Status::stale && !operation.value) return {};
  if (!file) return file.error();
  TRY(Xattrs xattrs, find_xattrs(transaction, *file));
  std::erase_if(xattrs.list, [&](const Xattr& xattr) { return xattr.name == operation.name; });
  if (operation.value) {
    TRY(transaction.grow(Transaction::Growth::metadata));
    xattrs.list.insert(std::ranges::lower_bound(xattrs.list, operation.name, {}, &Xattr::name),
                       {operation.name, *operation.value});
  }
  store_xattrs(transaction, *file, xattrs);
  save(transaction, *file);
  return {};
}

}  // namespace cairn::file
