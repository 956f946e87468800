// Operations on a whole file system.
#include <algorithm>

#include "engine/geometry.h"
#include "file/leader/keys.h"
#include "file/operations/inodes.h"
#include "file/operations/operations.h"

namespace cairn::file {

FsResult<void> perform(const Call& call, const op::Format& operation) {
  Transaction& transaction = call.transaction;
  if (transaction.header.sequence != 0) return {};  // Its id is random, so this is a retry.
  TRY(transaction.grow(Transaction::Growth::metadata));
  transaction.header.chunk_family = operation.chunk_family;
  transaction.header.files = 1;
  Config& config = transaction.edit_settings().config;
  config = operation.config;
  config.created_unix_ns = transaction.now;
  // Like /tmp, because root is squashed by default and could not hand the directory to anybody.
  const Attributes root{.type = FileType::directory,
                        .mode = kSticky | 0777,
                        .links = 2,
                        .size = engine::kPageBytes,
                        .atime = transaction.now,
                        .mtime = transaction.now,
                        .ctime = transaction.now};
  save(transaction, {{kRootInode}, {.attributes = root, .parent = kRootInode}});
  transaction.activity().note_new_file_system();
  return {};
}

FsResult<void> perform(const Call& call, const op::Describe& /*operation*/) {
  const Header& header = call.transaction.header;
  call.transaction.await(header.sequence);
  call.reply.config = call.transaction.settings().config;
  call.reply.offset = call.transaction.settings().sessions.size();
  const uint64_t quota = call.reply.config->quota_files;
  // Without a quota there is no limit, but programs expect a number.
  const uint64_t available_files = quota == 0 ? INT32_MAX : quota - std::min(quota, header.files);
  call.reply.usage = {.bytes = header.bytes, .files = header.files, .available_files = available_files};
  return {};
}

FsResult<void> perform(const Call& call, const op::SetQuota& operation) {
  Config& config = call.transaction.edit_settings().config;
  config.quota_bytes = operation.bytes.value_or(config.quota_bytes);
  config.quota_files = operation.files.value_or(config.quota_files);
  return {};
}

FsResult<void> perform(const Call& call, const op::SetExport& operation) {
  Config& config = call.transaction.edit_settings().config;
  if (operation.network == kSmbOnlyExport) {
    config.smb_only = !operation.remove;
    return {};
  }
  ++config.exports_revision;
  auto found = std::ranges::find(config.exports, operation.network, &Export::network);
  if (operation.remove) {
    if (found == config.exports.end()) return Status::not_found;
    config.exports.erase(found);
    return {};
  }
  if (found == config.exports.end()) {
    if (config.exports.size() >= kMaxExports) return Status::too_many_links;
    found = config.exports.insert(found, {.network = operation.network});
  }
  found->read_only = operation.read_only.value_or(found->read_only);
  found->root_squash = operation.root_squash.value_or(found->root_squash);
  found->privileged_ports = operation.privileged_ports.value_or(found->privileged_ports);
  return {};
}

FsResult<void> perform(const Call& call, const op::SetExportWithGroups& operation) {
  TRY(perform(call, operation.change));
  std::vector<Export>& exports = call.transaction.edit_settings().config.exports;
  const auto found = std::ranges::find(exports, operation.change.network, &Export::network);
  if (found == exports.end()) return Status::invalid;
  found->server_groups = operation.server_groups;
  return {};
}

FsResult<void> perform(const Call& call, const op::CreateSnapshot& operation) {
  Transaction& transaction = call.transaction;
  TRY(touch_snapshots_directory(transaction));
  std::vector<Snapshot>& snapshots = transaction.edit_settings().config.snapshots;
  if (std::ranges::find(snapshots, operation.name, &Snapshot::name) != snapshots.end()) return Status::exists;
  if (snapshots.size() >= kMaxSnapshots) return Status::too_many_links;
  snapshots.push_back({operation.name, transaction.header.epoch++, transaction.now});
  return {};
}

FsResult<void> perform(const Call& call, const op::CreateLabeledSnapshot& operation) {
  TRY(perform(call, op::CreateSnapshot{operation.name}));
  call.transaction.edit_settings().config.snapshots.back().created_unix_ns = operation.created_unix_ns;
  const uint32_t number = call.transaction.settings().newest_snapshot();
  call.transaction.put(keys::numbered(keys::kSnapshotLabels, number), SnapshotLabels{operation.labels});
  return {};
}

FsResult<void> perform(const Call& call, const op::HoldSnapshot& operation) {
  Transaction& transaction = call.transaction;
  if (!transaction.settings().has_snapshot_between(operation.number, operation.number + 1)) return {};
  const std::string key = keys::numbered(keys::kSnapshotLabels, operation.number);
  TRY(const auto stored, transaction.find<SnapshotLabels>(key));
  SnapshotLabels labels = stored.value_or(SnapshotLabels());
  const std::string name = std::string(kHoldLabelPrefix) + operation.holder;
  std::erase_if(labels.list, [&](const Label& label) { return label.name == name; });
  if (!operation.release) labels.list.push_back({.name = name});
  transaction.put(key, labels);
  return {};
}

FsResult<void> perform(const Call& call, const op::AwaitSnapshot& /*operation*/) {
  const uint32_t newest = call.transaction.settings().newest_snapshot();
  if (call.transaction.activity().has_writes_up_to(newest)) return Status::try_again;
  return {};
}

FsResult<void> perform(const Call& call, const op::RemoveSnapshot& operation) {
  Transaction& transaction = call.transaction;
  TRY(touch_snapshots_directory(transaction));
  std::vector<Snapshot>& snapshots = transaction.edit_settings().config.snapshots;
  const auto found = std::ranges::find(snapshots, operation.name, &Snapshot::name);
  if (found == snapshots.end()) return Status::not_found;
  const std::string labels_key = keys::numbered(keys::kSnapshotLabels, found->number);
  TRY(const auto labels, transaction.find<SnapshotLabels>(labels_key));
  if (labels) {
    const auto is_hold = [](const Label& label) { return label.name.starts_with(kHoldLabelPrefix); };
    if (std::ranges::any_of(labels->list, is_hold)) return Status::locked;
    transaction.erase(labels_key);
  }
  snapshots.erase(found);
  ++transaction.header.sweeps_wanted;
  transaction.wake_worker();
  return {};
}

FsResult<void> perform(const Call& call, const op::Destroy& operation) {
  Transaction& transaction = call.transaction;
  TRY(const File root, load_file(transaction, {kRootInode}, call.request.caller));
  const bool has_content = root.inode.entries > 0 || transaction.settings().newest_snapshot() != 0;
  if (has_content && !operation.with_content) return Status::not_empty;
  transaction.header.destroyed = true;
  transaction.edit_settings() = {};
  transaction.wake_worker();
  return {};
}

}  // namespace cairn::file
