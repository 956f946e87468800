#include "backup/repository/verifier.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "backup/repository/history.h"
#include "backup/tree/walker.h"

namespace cairn::backup::repo {
namespace {

constexpr size_t kMaxReportedRanges = 100;
// An estimate of the entries of one file, which Trees::data_bytes does not count.
constexpr uint64_t kEntryBytesPerFile = 256;

class Verifier {
 public:
  Verifier(Bucket& bucket, const BackupId& id, Progress& progress)
      : reader_(bucket, id.chain, id.sequence), progress_(progress) {}

  Task<Result<Verification>> run(const Trees& trees) {
    progress_.phase = "verifying";
    progress_.done_bytes = 0;
    progress_.total_bytes = trees.data_bytes;
    CO_TRY(co_await check_tree(trees.content, false));
    CO_TRY(co_await check_tree(trees.table, true));
    co_return std::move(result_);
  }

  // Each backup reads the pack table anyway.
  Task<Result<Verification>> run_share(const Trees& trees, std::string first_key, uint64_t bytes) {
    first_key_ = std::move(first_key);
    limit_bytes_ = bytes;
    CO_TRY(co_await check_tree(trees.content, false));
    co_return std::move(result_);
  }

 private:
  Task<Result<void>> check_tree(const std::string& root, bool is_table) {
    uint64_t passed_bytes = 0;
    Walker walker(reader_, root);
    for (walker.skip_before(first_key_); !walker.done(); walker.skip_before(first_key_)) {
      if (passed_bytes >= limit_bytes_) {
        result_.next_key = walker.item().key;
        break;
      }
      if (walker.level() == 0)
        passed_bytes += walker.item().block ? walker.item().block->plain_bytes : walker.item().encoded_bytes();
      if (walker.level() > 0) {
        Result<void> entered = co_await walker.enter();
        if (entered) {
          if (keys_.empty()) extends_range_ = false;
          continue;
        }
        if (entered.code() != Errc::corrupt) co_return std::move(entered);
        CO_TRY(co_await check_blocks());
        if (is_table) {
          report(entered.error().message() + " (it holds the pack table, which a restore does not need)",
                 {"\xff", "\xff"});
        } else {
          report(entered.error().message(), {walker.item().key, walker.last_key() + '\0'});
        }
      } else if (const Item& entry = walker.item(); entry.block) {
        keys_.push_back(entry.key);
        refs_.push_back(*entry.block);
        batch_bytes_ += entry.block->plain_bytes;
        if (batch_bytes_ >= kReadBatchBytes || refs_.size() == kReadBatchEntries) CO_TRY(co_await check_blocks());
      }
      walker.skip();
    }
    co_return co_await check_blocks();
  }

  Task<Result<void>> check_blocks() {
    CO_TRY(const auto blocks, co_await reader_.read_each(std::exchange(refs_, {})));
    for (size_t i = 0; i < blocks.size(); ++i) {
      if (blocks[i]) {
        extends_range_ = false;
      } else {
        report(blocks[i].error().message(), {keys_[i], keys_[i] + '\0'});
      }
    }
    keys_.clear();
    progress_.done_bytes += std::exchange(batch_bytes_, 0);
    co_return Result<void>();
  }

  void report(std::string cause, KeyRange keys) {
    ++result_.damaged;
    if (extends_range_ && result_.damage.back().cause == cause) {
      result_.damage.back().keys.end = std::move(keys.end);
      return;
    }
    extends_range_ = result_.damage.size() < kMaxReportedRanges;
    if (extends_range_) result_.damage.push_back({std::move(cause), std::move(keys)});
  }

  PackReader reader_;
  Progress& progress_;
  std::string first_key_;
  uint64_t limit_bytes_ = UINT64_MAX;
  std::vector<std::string> keys_;  // of refs_
  std::vector<BlockRef> refs_;
  size_t batch_bytes_ = 0;
  bool extends_range_ = false;  // nothing intact has followed the last reported range
  Verification result_;
};

}  // namespace

Task<Result<Verification>> verify_backup(Bucket& bucket, BackupId id, Progress& progress) {
  CO_TRY(const Manifest manifest, co_await read_backup(bucket, id));
  Verifier verifier(bucket, id, progress);
  CO_TRY(Verification result, co_await verifier.run(manifest.trees));
  // A backup that was removed and pruned meanwhile is not damaged.
  if (result.damaged > 0) CO_TRY(co_await read_backup(bucket, id));
  co_return std::move(result);
}

Task<Result<Verification>> verify_backup_share(Bucket& bucket, BackupId id, std::string first_key, uint64_t shares) {
  CO_TRY(const Manifest manifest, co_await read_backup(bucket, id));
  const uint64_t bytes = (manifest.trees.data_bytes + manifest.files * kEntryBytesPerFile) / shares + 1;
  const uint64_t least_bytes = bucket.environment().tuning.least_share_bytes;
  Progress unused;
  Verifier verifier(bucket, id, unused);
  CO_TRY(Verification result,
         co_await verifier.run_share(manifest.trees, std::move(first_key), std::max(bytes, least_bytes)));
  if (result.damaged > 0) CO_TRY(co_await read_backup(bucket, id));
  co_return std::move(result);
}

}  // namespace cairn::backup::repo
