#include "file/leader/transaction.h"

#include <algorithm>

#include "base/log.h"
#include "file/leader/keys.h"

namespace cairn::file {

FsResult<RecordCache::Value> Transaction::find_bytes(const std::string& key, uint32_t snapshot) {
  if (snapshot == 0) {
    const auto own = std::ranges::find(writes_, key, &kv::Mutation::key);
    if (own != writes_.end()) return RecordCache::Value(own->value);
    if (key.front() == keys::kInode) {
      const uint64_t inode = keys::number_at<8>(key, 1);
      if (request_ != nullptr) TRY(note_inode_read(inode));
      const auto unstable = state_.unstable_files.find(inode);
      if (unstable != state_.unstable_files.end() && !is_unstable_write_) await(unstable->second);
    }
  }
  const std::optional<RecordCache::Entry> entry =
      snapshot == 0 ? state_.cache.find(key) : state_.cache.find(RecordCache::key_in(snapshot, key));
  if (!entry) {
    misses_.push_back({key, snapshot});
    return Status::not_cached;
  }
  await(entry->awaited_batch);
  return entry->value;
}

void Transaction::write(std::string key, std::optional<std::string> value) {
  const auto own = std::ranges::find(writes_, key, &kv::Mutation::key);
  if (own != writes_.end()) {
    own->value = std::move(value);
    return;
  }
  if (writes_.empty()) writes_.reserve(8);
  writes_.push_back({std::move(key), std::move(value)});
}

Settings& Transaction::edit_settings() {
  if (!new_settings_) new_settings_ = std::make_unique<Settings>(state_.settings);
  return *new_settings_;
}

FsResult<std::optional<ReservedChunk>> Transaction::take_reserved_chunk(int64_t needed_until) {
  ASSERT(!takes_reserved_);
  const std::optional<ReservedChunk> chunk = state_.reserve.peek(needed_until);
  if (!chunk) return chunk;
  takes_reserved_ = true;
  // After a jump of the clock, the worker may have given it up.
  TRY(const auto record, find<Job>(keys::scheduled(keys::kCopy, chunk->due, chunk->id)));
  return record ? chunk : std::nullopt;
}

void Transaction::reserve_chunk(const ReservedChunk& chunk) {
  ASSERT(!new_reserved_);
  new_reserved_ = chunk;
  put(keys::scheduled(keys::kCopy, chunk.due, chunk.id), Job());
}

FsResult<void> Transaction::grow(Growth growth) {
  if (store_is_full_) return Status::no_space;
  growth_ = std::max(growth_, growth);
  return {};
}

Status Transaction::unreadable(const Error& error) const {
  LOG(error, "file system {}: {}", state_.settings.config.name, error.to_string());
  return Status::io_error;
}

FsResult<void> Transaction::preserve_for_snapshots() {
  const uint32_t newest = settings().newest_snapshot();
  if (newest == 0) return {};
  for (size_t i = 0, count = writes_.size(); i < count; ++i) {
    if (!keys::is_versioned(writes_[i].key)) continue;
    const std::optional<RecordCache::Entry> old = state_.cache.find(writes_[i].key);
    if (!old) misses_.push_back({writes_[i].key});
    if (!old || !old->value) continue;
    const Result<uint32_t> written_in = epoch_of_record(*old->value);
    if (!written_in) return unreadable(written_in.error());
    if (*written_in > newest) continue;
    // Even a delete takes space then: the store has the value twice until a compaction, and frees nothing.
    TRY(grow(Growth::metadata));
    writes_.push_back({keys::history(writes_[i].key, header.epoch), std::string(*old->value)});
  }
  if (!misses_.empty()) return Status::not_cached;
  return {};
}

}  // namespace cairn::file
