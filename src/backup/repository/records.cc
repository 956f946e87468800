#include "backup/repository/records.h"

#include "backup/tree/node.h"
#include "file/codec.h"

namespace cairn::backup::repo {
namespace {

std::vector<LabelRecord> to_records(const ResourceLabels& labels) {
  std::vector<LabelRecord> records;
  records.reserve(labels.size());
  for (const auto& [name, value] : labels) records.push_back({name, value});
  return records;
}

ResourceLabels to_labels(const std::vector<LabelRecord>& records) {
  ResourceLabels labels;
  for (const LabelRecord& record : records) labels[record.name] = record.value;
  return labels;
}

bool has_valid_roots(const Trees& trees) { return is_valid_root(trees.content) && is_valid_root(trees.table); }

}  // namespace

Snapshot SnapshotRecord::to_snapshot() const { return {name, identity, created_unix_ns, to_labels(labels)}; }

Manifest Manifest::of(const BackupInfo& info, const Trees& trees) {
  return {.trees = trees,
          .cluster = info.cluster,
          .kind = info.source.kind,
          .source_id = info.source.id,
          .source_name = info.source.name,
          .source_labels = to_records(info.source.labels),
          .snapshot = {info.snapshot.name, info.snapshot.identity, info.snapshot.created_unix_ns,
                       to_records(info.snapshot.labels)},
          .schedule = info.schedule,
          .group = info.group,
          .group_size = info.group_size,
          .attributes = info.attributes,
          .size_bytes = info.size_bytes,
          .files = info.files,
          .uploaded_bytes = info.uploaded_bytes,
          .completed_unix_ns = info.completed_unix_ns,
          .locked_until_unix_ns = info.locked_until_unix_ns};
}

BackupInfo Manifest::to_info(const BackupId& id) const {
  return {.id = id.to_string(),
          .chain = id.chain,
          .sequence = id.sequence,
          .cluster = cluster,
          .source = {kind, source_id, source_name, to_labels(source_labels)},
          .snapshot = snapshot.to_snapshot(),
          .schedule = schedule,
          .group = group,
          .group_size = group_size,
          .attributes = attributes,
          .size_bytes = size_bytes,
          .files = files,
          .data_bytes = trees.data_bytes,
          .uploaded_bytes = uploaded_bytes,
          .completed_unix_ns = completed_unix_ns,
          .locked_until_unix_ns = locked_until_unix_ns};
}

std::string Manifest::encode() const { return file::encode(kRecordVersion, *this); }

std::optional<Manifest> Manifest::decode(std::string_view bytes) {
  uint8_t version = 0;
  Manifest manifest;
  if (!file::decode(bytes, version, manifest) || version != kRecordVersion) return std::nullopt;
  if (!has_valid_roots(manifest.trees)) return std::nullopt;
  return manifest;
}

std::string ChainState::encode() const { return file::encode(kRecordVersion, *this); }

std::optional<ChainState> ChainState::decode(std::string_view bytes) {
  uint8_t version = 0;
  ChainState state;
  if (!file::decode(bytes, version, state) || version != kRecordVersion) return std::nullopt;
  if (!check_chain_id(state.chain)) return std::nullopt;
  if (state.head ? !has_valid_roots(state.head->trees) : state.head_pending) return std::nullopt;
  if (state.checkpoint && !has_valid_roots(state.checkpoint->trees)) return std::nullopt;
  return state;
}

}  // namespace cairn::backup::repo
