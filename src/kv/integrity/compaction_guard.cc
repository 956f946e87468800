#include "kv/integrity/compaction_guard.h"

#include <vector>

#include "base/log.h"

namespace cairn::kv {
namespace {

constexpr size_t kTablesWorthMerging = 4;
// Deletes shrink the output of a compaction, so it is tried again even if no space has come.
constexpr int kRoundsBetweenRetries = 10;

// RocksDB has no other way to say which table a checksum error is in. Empty: the text names none.
std::string table_named_in(const std::string& text) {
  const size_t suffix = text.rfind(".sst");
  if (suffix == std::string::npos || suffix == 0) return {};
  const size_t start = text.find_last_not_of("0123456789", suffix - 1) + 1;
  return text.substr(start, suffix - start) + ".sst";
}

}  // namespace

void CompactionGuard::note(const rocksdb::Status& status) {
  if (!status.IsCorruption()) return;
  if (const std::string table = table_named_in(status.ToString()); !table.empty()) set_corrupt(table, true);
}

void CompactionGuard::set_corrupt(const std::string& table, bool corrupt) {
  const std::lock_guard lock(mutex_);
  if (!corrupt) {
    corrupt_.erase(table);
  } else if (corrupt_.insert(table).second) {
    LOG(error, "metadata store: table {} is corrupt; see cairn health", table);
  }
}

std::set<std::string> CompactionGuard::corrupt_tables() const {
  const std::lock_guard lock(mutex_);
  return corrupt_;
}

// After a discarded error, RocksDB tries the compaction again a second later.
void CompactionGuard::OnBackgroundError(rocksdb::BackgroundErrorReason reason, rocksdb::Status* status) {
  if (reason != rocksdb::BackgroundErrorReason::kCompaction) return;
  if (status->IsNoSpace() && files_ != nullptr) {
    ran_out_of_space_ = true;
    *status = rocksdb::Status::OK();
  } else if (status->IsCorruption() && !table_named_in(status->ToString()).empty()) {
    note(*status);
    *status = rocksdb::Status::OK();
  }
}

void CompactionGuard::OnTableFileDeleted(const rocksdb::TableFileDeletionInfo& info) {
  set_corrupt(table_named_in(info.file_path), false);
}

bool CompactionGuard::waits_for_space() {
  if (ran_out_of_space_.exchange(false) && rounds_until_retry_ == 0) {
    (void)files_->commit();  // frees the output of the failed compaction
    rounds_until_retry_ = kRoundsBetweenRetries;
    available_at_failure_ = files_->usage().available_bytes;
  } else if (rounds_until_retry_ > 0) {
    const bool has_more = files_->usage().available_bytes > 2 * available_at_failure_;
    rounds_until_retry_ = has_more ? 0 : rounds_until_retry_ - 1;
  }
  return rounds_until_retry_ > 0;
}

void CompactionGuard::maintain(rocksdb::DB& db) {
  const bool is_needed = flushes_ >= kTablesWorthMerging || (files_ != nullptr && files_->full());
  if (deferred_rounds_ > 0) deferred_rounds_ = is_needed ? 0 : deferred_rounds_ - 1;
  if (deferred_rounds_ > 0) return;
  const bool pause = waits_for_space() || !corrupt_tables().empty();
  if (pause != paused_) {
    // The option takes effect even if this fails to write the OPTIONS file, as it does on a full device.
    (void)db.SetOptions({{"disable_auto_compactions", pause ? "true" : "false"}});
    paused_ = db.GetOptions().disable_auto_compactions;
  }
  if (paused_) merge_newest_tables(db, kTablesWorthMerging);
}

// A flush that finds no space fails all writes for seconds. It can't wait for a compaction itself, because it keeps
// that compaction's inputs from being deleted.
void CompactionGuard::make_room(rocksdb::DB& db) const {
  // The pause begins when all scheduled jobs have ended, and have deleted their obsolete files.
  if (files_ == nullptr || !files_->full() || !db.PauseBackgroundWork().ok()) return;
  (void)files_->commit();
  // Even a table of a few deletes takes two units, and a few more might leave no room for the merge.
  if (files_->full()) merge_newest_tables(db, 2);
  (void)db.ContinueBackgroundWork();
}

// A table joins only if it is not much larger than the newer ones together, so each byte is rewritten a logarithmic
// number of times.
void CompactionGuard::merge_newest_tables(rocksdb::DB& db, size_t least) const {
  rocksdb::ColumnFamilyMetaData family;
  db.GetColumnFamilyMetaData(&family);
  const std::set<std::string> corrupt = corrupt_tables();
  const uint64_t room = files_ == nullptr ? UINT64_MAX : files_->usage().available_bytes / 4;
  std::vector<std::string> inputs;
  uint64_t bytes = 0;
  for (const rocksdb::SstFileMetaData& table : family.levels.front().files) {  // newest first
    if (table.being_compacted || corrupt.contains(table_named_in(table.name)) || bytes + table.size > room) break;
    if (!inputs.empty() && table.size > 2 * bytes + kSegmentBytes) break;
    inputs.push_back(table.name);
    bytes += table.size;
  }
  if (inputs.size() < least) return;
  rocksdb::CompactionOptions options;
  options.compression = rocksdb::kDisableCompressionOption;  // that of the database
  if (const auto status = db.CompactFiles(options, inputs, 0); !status.ok()) {
    LOG(debug, "metadata store: can't merge the newest tables: {}", status.ToString());
  }
}

}  // namespace cairn::kv
