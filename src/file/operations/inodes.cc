#include "file/operations/inodes.h"

#include <algorithm>
#include <utility>

#include "engine/geometry.h"
#include "file/leader/keys.h"
#include "file/operations/acls.h"

namespace cairn::file {
namespace {

// More are left to a job.
constexpr uint64_t kMappingsDroppedAtOnce = 4;
constexpr uint32_t kGroupExecute = 010;

FsResult<File> snapshots_directory(Transaction& transaction) {
  TRY(const auto stored, transaction.find<SnapshotsChange>(std::string(keys::kSnapshotsChange)));
  const Config& config = transaction.settings().config;
  // Clients keep a listing until these times change. Earlier releases don't store them.
  const int64_t derived =
      (config.snapshots.empty() ? config.created_unix_ns : config.snapshots.back().created_unix_ns) +
      static_cast<int64_t>(transaction.header.sweeps_wanted);
  const int64_t changed = std::max(derived, stored ? stored->ctime : 0);
  const Attributes attributes{.type = FileType::directory,
                              .mode = 0555,
                              .links = static_cast<uint32_t>(2 + config.snapshots.size()),
                              .size = engine::kPageBytes,
                              .atime = changed,
                              .mtime = changed,
                              .ctime = changed};
  return File{{kSnapshotsInode}, {.attributes = attributes, .parent = kRootInode}};
}

void clear_set_id_bits(Attributes& attributes, const Caller& caller) {
  attributes.mode &= ~kSetUid;
  const bool is_member = caller.is_privileged() || caller.is_in(attributes.gid);
  if ((attributes.mode & kGroupExecute) != 0 || !is_member) attributes.mode &= ~kSetGid;
}

FsResult<void> cut_mappings(Transaction& transaction, File& file, uint64_t from) {
  Inode& inode = file.inode;
  if (from >= inode.chunks) return {};
  if (inode.cut != Inode::kNoCut || inode.chunks - from > kMappingsDroppedAtOnce) {
    inode.cut = std::min(inode.cut, from);
    transaction.put(keys::job(file.node.inode), Job());
    transaction.wake_worker();
    return {};
  }
  for (uint64_t index = from; index < inode.chunks; ++index) TRY(drop_mapping(transaction, file, index));
  inode.chunks = from;
  return {};
}

// No chunk is changed: a late request of a deposed leader could destroy what has been written since.
FsResult<void> shrink(Transaction& transaction, File& file, uint64_t size) {
  const uint64_t index = size / engine::kChunkBytes;
  const auto length = static_cast<uint32_t>(size % engine::kChunkBytes);
  TRY(cut_mappings(transaction, file, length == 0 ? index : index + 1));
  if (length == 0 || index >= std::min(file.inode.chunks, file.inode.cut)) return {};
  TRY(auto mapping, transaction.find<Mapping>(keys::mapping(file.node.inode, index)));
  if (!mapping || mapping->length <= length) return {};
  const uint64_t before = mapping->allocated();
  mapping->length = length;
  mapping->units &= UINT64_MAX >> (63 - (length - 1) / engine::kUnitBytes);
  mapping->stamp = transaction.take_number();
  mapping->writable_in = 0;
  if (mapping->is_inline()) mapping->data.resize(length);
  save_mapping(transaction, file, index, *mapping, before);
  if (!mapping->is_inline() && mapping->allocated() < before) {
    transaction.put(keys::trim(file.node.inode, index, mapping->chunk), Job());
    transaction.wake_worker();
  }
  return {};
}

FsResult<void> check_changes(const File& file, const Caller& caller, const AttributeChanges& changes) {
  const Attributes& now = file.attributes();
  const bool owns = caller.owns(now);
  if (changes.size) {
    TRY(require_data_access(file, caller, kMayWrite));
    if (*changes.size > kMaxFileBytes) return Status::file_too_large;
  }
  if (caller.is_privileged()) return {};
  if (changes.uid && (!owns || *changes.uid != now.uid)) return Status::not_permitted;
  if (changes.gid && (!owns || (*changes.gid != now.gid && !caller.is_in(*changes.gid)))) return Status::not_permitted;
  if (owns) return {};
  // Linux's client clears the set-id bits itself when somebody else writes to a file.
  const bool only_drops_set_id = changes.mode && caller.may(kMayWrite, now) && (*changes.mode & 07777) != now.mode &&
                                 ((*changes.mode ^ now.mode) & 07777 & ~(now.mode & (kSetUid | kSetGid))) == 0;
  if (changes.mode && !only_drops_set_id) return Status::not_permitted;
  for (const std::optional<int64_t>& time : {changes.atime, changes.mtime}) {
    if (time && *time != AttributeChanges::kNow) return Status::not_permitted;
    if (time && !caller.may(kMayWrite, now)) return Status::access_denied;
  }
  return {};
}

}  // namespace

FsResult<File> load_file(Transaction& transaction, Node node, const Caller& caller) {
  if (node == Node{kSnapshotsInode}) return snapshots_directory(transaction);
  if (node.snapshot != 0 && !transaction.settings().has_snapshot_between(node.snapshot, node.snapshot + 1))
    return Status::stale;
  TRY(auto inode, transaction.find<Inode>(keys::inode(node.inode), node.snapshot));
  if (!inode || inode->dead || (inode->attributes.links == 0 && !caller.trusted && !caller.sees_unlinked))
    return Status::stale;
  File file{node, *std::move(inode)};
  if (node.snapshot == 0 && file.inode.writer != 0 && file.inode.writer != transaction.incarnation()) {
    // Clients must not go on using data that they have cached under the stored times.
    file.inode.writer = 0;
    touch_mtime(transaction, file);
    save(transaction, file);
  }
  TRY(load_acl_rights(transaction, file, caller));
  return file;
}

FsResult<File> load_to_change(Transaction& transaction, Node node, const Caller& caller) {
  FsResult<File> file = load_file(transaction, node, caller);
  if (file && (node.snapshot != 0 || node.inode == kSnapshotsInode)) return Status::read_only;
  if (file && transaction.settings().config.smb_only && !caller.smb) return Status::read_only;
  return file;
}

void save(Transaction& transaction, const File& file) {
  Inode stored = file.inode;
  stored.attributes.acl_rights = 0;
  transaction.put(keys::inode(file.node.inode), stored);
}

FsResult<Xattrs> find_xattrs(Transaction& transaction, const File& file) {
  if (!file.inode.has_xattrs) return Xattrs();
  TRY(auto xattrs, transaction.find<Xattrs>(keys::xattrs(file.node.inode), file.node.snapshot));
  return std::move(xattrs).value_or(Xattrs());
}

void store_xattrs(Transaction& transaction, File& file, const Xattrs& xattrs) {
  const bool had_some = std::exchange(file.inode.has_xattrs, !xattrs.list.empty());
  if (file.inode.has_xattrs) {
    transaction.put(keys::xattrs(file.node.inode), xattrs);
  } else if (had_some) {
    transaction.erase(keys::xattrs(file.node.inode));
  }
}

void touch_ctime(const Transaction& transaction, File& file) {
  file.attributes().ctime = std::max(transaction.now, file.attributes().ctime + 1);
}

void touch_mtime(const Transaction& transaction, File& file) {
  touch_ctime(transaction, file);
  file.attributes().mtime = file.attributes().ctime;
}

FsResult<void> touch_snapshots_directory(Transaction& transaction) {
  TRY(File directory, snapshots_directory(transaction));
  touch_ctime(transaction, directory);
  transaction.put(std::string(keys::kSnapshotsChange), SnapshotsChange{directory.attributes().ctime});
  return {};
}

void note_modification(const Transaction& transaction, File& file, const Caller& caller) {
  if (is_staged_name(transaction.settings().config.name)) return;  // A restore has already set the times.
  touch_mtime(transaction, file);
  if (!caller.is_privileged()) clear_set_id_bits(file.attributes(), caller);
}

FsResult<void> require_regular(const File& file) {
  if (file.attributes().type == FileType::regular) return {};
  return file.attributes().is_directory() ? Status::is_directory : Status::invalid;
}

FsResult<void> require_data_access(const File& file, const Caller& caller, uint32_t wanted) {
  TRY(require_regular(file));
  const Attributes& attributes = file.attributes();
  // A client reads a program to execute it.
  const bool executes = wanted == kMayRead && caller.may(kMayExecute, attributes);
  if (caller.owns(attributes) || caller.may(wanted, attributes) || executes) return {};
  return Status::access_denied;
}

FsResult<void> change_attributes(Transaction& transaction, File& file, const Caller& caller,
                                 const AttributeChanges& changes) {
  TRY(check_changes(file, caller, changes));
  Attributes& attributes = file.attributes();
  touch_ctime(transaction, file);
  if (changes.size && *changes.size != attributes.size) {
    if (*changes.size < attributes.size) TRY(shrink(transaction, file, *changes.size));
    attributes.size = *changes.size;
    note_modification(transaction, file, caller);
  }
  if ((changes.uid || changes.gid) && !attributes.is_directory() && !caller.trusted)
    clear_set_id_bits(attributes, caller);
  attributes.uid = changes.uid.value_or(attributes.uid);
  attributes.gid = changes.gid.value_or(attributes.gid);
  if (changes.mode && attributes.type != FileType::symlink) {
    attributes.mode = *changes.mode & 07777;
    if (!caller.is_privileged() && !caller.is_in(attributes.gid)) attributes.mode &= ~kSetGid;
  }
  const auto time_of = [&](int64_t time) { return time == AttributeChanges::kNow ? attributes.ctime : time; };
  if (changes.atime) attributes.atime = time_of(*changes.atime);
  if (changes.mtime) attributes.mtime = time_of(*changes.mtime);
  file.inode.writer = 0;  // These times will be stored.
  return {};
}

void save_mapping(Transaction& transaction, File& file, uint64_t index, const Mapping& mapping,
                  uint64_t allocated_before) {
  const uint64_t change = mapping.allocated() - allocated_before;  // modulo 2^64
  file.attributes().allocated += change;
  transaction.header.bytes += change;
  file.inode.chunks = std::max(file.inode.chunks, index + 1);
  transaction.put(keys::mapping(file.node.inode, index), mapping);
}

FsResult<void> drop_mapping(Transaction& transaction, File& file, uint64_t index) {
  std::string key = keys::mapping(file.node.inode, index);
  TRY(const auto mapping, transaction.find<Mapping>(key));
  if (!mapping) return {};
  file.attributes().allocated -= mapping->allocated();
  transaction.header.bytes -= mapping->allocated();
  transaction.erase(std::move(key));
  retire_chunk(transaction, file, *mapping);
  return {};
}

FsResult<void> freeze_chunk(Transaction& transaction, uint64_t inode, uint64_t offset, Id128 chunk) {
  std::string key = keys::mapping(inode, offset / engine::kChunkBytes);
  TRY(auto mapping, transaction.find<Mapping>(key));
  if (mapping && mapping->chunk == chunk && std::exchange(mapping->writable_in, 0) != 0)
    transaction.put(std::move(key), *mapping);
  return {};
}

void retire_chunk(Transaction& transaction, const File& file, const Mapping& mapping) {
  if (mapping.is_inline()) return;
  if (mapping.born <= transaction.settings().newest_snapshot()) {
    transaction.put(keys::retained(mapping.chunk), Retained{.born = mapping.born, .dropped = transaction.header.epoch});
    return;
  }
  const int64_t delay = transaction.activity().may_be_written(file.node.inode) ? kDeleteDelay.ns : 0;
  transaction.put(keys::scheduled(keys::kGarbage, transaction.now + delay, mapping.chunk), Job());
  transaction.wake_worker();
}

FsResult<void> remove_link(Transaction& transaction, File& file) {
  Attributes& attributes = file.attributes();
  attributes.links = attributes.is_directory() ? 0 : attributes.links - 1;
  touch_ctime(transaction, file);
  if (attributes.links == 0) {
    if (!transaction.may_be_open(file.node.inode)) return destroy(transaction, file);
    transaction.put(keys::job(file.node.inode), Job());
    transaction.wake_worker();
  }
  save(transaction, file);
  return {};
}

FsResult<void> destroy(Transaction& transaction, File& file) {
  TRY(cut_mappings(transaction, file, 0));
  if (file.inode.cut != Inode::kNoCut) {
    file.inode.dead = true;
    save(transaction, file);
    return {};
  }
  transaction.erase(keys::inode(file.node.inode));
  if (file.inode.has_xattrs) transaction.erase(keys::xattrs(file.node.inode));
  if (file.inode.has_locks) transaction.erase(keys::locks(file.node.inode));
  --transaction.header.files;
  return {};
}

}  // namespace cairn::file
