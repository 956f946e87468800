#include "backup/volumes/volume_restore.h"

#include <fmt/core.h>

#include <algorithm>
#include <span>
#include <utility>
#include <vector>

#include "backup/volumes/volume_format.h"
#include "base/internal_labels.h"
#include "block/edit_steps.h"
#include "block/parallel_calls.h"
#include "block/volume_manager.h"
#include "control/pool_names.h"
#include "engine/geometry.h"
#include "mem/copy.h"

namespace cairn::backup {
namespace {

constexpr size_t kVolumeWritesInFlight = 16;
// No further write starts beyond this. It is enough to keep an idle cluster busy.
constexpr size_t kVolumeBytesInFlight = size_t{2} << 20;

// Invariant: the volume has the backup's content before `position_`, on stable storage.
class VolumeRestore {
 public:
  VolumeRestore(const VolumeAccess& access, const Restore& restore, const block::RestoreAttempt& attempt,
                uint64_t bytes, Progress& progress)
      : access_(access),
        restore_(restore),
        attempt_(attempt),
        bytes_(bytes),
        progress_(progress),
        position_(attempt.position) {}

  Task<Result<void>> run() {
    CO_TRY(volume_, co_await access_.open(attempt_.volume));
    cursor_ = restore_.backup->tree->scan({.range = {.begin = volume_block_key(position_ / kBlockBytes)},
                                           .with_data = true,
                                           .since = attempt_.has_base ? restore_.previous->tree.get() : nullptr});
    std::vector<Entry> next;
    CO_TRY(co_await fetch(&next));
    while (!next.empty()) {
      const std::vector<Entry> entries = std::exchange(next, {});
      block::ParallelCalls prefetch(access_.environment.loop);
      prefetch.start([this](std::vector<Entry>* to) { return fetch(to); }, &next);
      Result<void> applied = co_await apply(entries);
      Result<void> fetched = co_await prefetch.join();
      CO_TRY(std::move(applied));
      CO_TRY(std::move(fetched));
    }
    co_return Result<void>();
  }

  uint64_t position() const { return std::min(position_, bytes_); }

 private:
  // Adjacent blocks that one request writes or discards.
  struct Run {
    uint64_t offset = 0;
    std::span<const Entry> entries{};

    uint64_t end() const { return offset + entries.size() * kBlockBytes; }
    bool is_removed() const { return entries.front().removed; }
  };

  Task<Result<void>> fetch(std::vector<Entry>* entries) {
    CO_TRY(*entries, co_await cursor_->next());
    co_return Result<void>();
  }

  Result<std::vector<Run>> runs_of(std::span<const Entry> entries) const {
    std::vector<Run> runs;
    const uint64_t piece_bytes = access_.client.background_piece_bytes();
    for (const Entry& entry : entries) {
      TRY(const uint64_t offset, volume_block_offset(entry, entry.removed ? volume_->info().bytes : bytes_));
      const uint64_t boundary = entry.removed ? engine::kChunkBytes : piece_bytes;
      if (offset % boundary != 0 && !runs.empty() && runs.back().end() == offset &&
          runs.back().is_removed() == entry.removed) {
        runs.back().entries = {runs.back().entries.data(), &entry + 1};
      } else {
        runs.push_back({offset, {&entry, 1}});
      }
    }
    return runs;
  }

  Task<Result<void>> apply(std::span<const Entry> entries) {
    CO_TRY(const std::vector<Run> runs, runs_of(entries));
    const auto call = [this](Run run) {
      return access_.retry([this, run](client::CallContext context) { return write(run, context); });
    };
    // Writes that start together share a journal commit.
    for (size_t at = 0; at < runs.size();) {
      block::ParallelCalls writes(access_.environment.loop);
      const size_t end = std::min(runs.size(), at + kVolumeWritesInFlight);
      for (size_t bytes = 0; at < end && bytes < kVolumeBytesInFlight; ++at) {
        const uint64_t cost =
            runs[at].is_removed() ? client::Client::kDeleteBytes : runs[at].entries.size() * kBlockBytes;
        // If it is cancelled, so is the write.
        (void)co_await access_.client.await_turn(cost, access_.cancel);
        bytes += cost;
        writes.start(call, runs[at]);
      }
      CO_TRY(co_await writes.join());
    }
    position_ = runs.back().end();
    progress_.done_bytes = position();
    unsaved_bytes_ += entries.size() * kBlockBytes;
    if (unsaved_bytes_ < access_.environment.tuning.checkpoint_bytes) co_return Result<void>();
    unsaved_bytes_ = 0;
    co_return co_await access_.retry([this](client::CallContext context) {
      return access_.manager.staged().save_position(attempt_.volume, position_, context);
    });
  }

  // An attempt writes each block only with its final content, so a write that lands late does no harm.
  Task<Result<void>> write(Run run, client::CallContext context) {
    const uint64_t length = std::min(run.end(), volume_->info().bytes) - run.offset;
    if (run.is_removed()) co_return co_await volume_->discard({run.offset, length}, context);
    CO_TRY(mem::Buf buffer, co_await access_.pool.alloc(length, mem::Purpose::client, context.cancel));
    std::span<std::byte> rest = buffer.writable_bytes();
    for (const Entry& entry : run.entries) {
      const size_t part = std::min(rest.size(), kBlockBytes);
      mem::copy_payload(access_.pool.copied(), rest.first(part), std::as_bytes(std::span(entry.data)).first(part));
      rest = rest.subspan(part);
      if (!rest.empty()) co_await access_.environment.loop.yield();  // Clients share this reactor.
    }
    co_return co_await volume_->write(run.offset, std::move(buffer), context);
  }

  const VolumeAccess& access_;
  const Restore& restore_;
  const block::RestoreAttempt attempt_;
  const uint64_t bytes_;
  Progress& progress_;
  uint64_t position_;
  uint64_t unsaved_bytes_ = 0;
  std::shared_ptr<block::Volume> volume_;
  std::unique_ptr<TreeCursor> cursor_;
};

Result<block::StagedContent> plan_volume_restore(const VolumeAccess& access, const Restore& restore, Id128 job) {
  const RestoreTarget& target = restore.target;
  const BackupInfo& backup = restore.backup->info;
  TRY(const VolumeAttributes attributes, VolumeAttributes::of(backup));
  if (!target.paths.empty() || !target.directory.empty())
    return Error(Errc::invalid_argument, "a volume is restored as a whole: give no paths and no directory");
  TRY(block::check_name("volume", target.name));
  if (!restore.update && access.manager.catalog().volumes.contains(target.name))
    return Error(Errc::already_exists, fmt::format("volume '{}' already exists: choose another name", target.name));
  block::StagedContent content{.job = job,
                               .backup = backup.id,
                               .base = restore.previous != nullptr ? restore.previous->info.id : "",
                               .pool = target.pool,
                               .bytes = attributes.bytes,
                               .block_bytes = attributes.block_bytes,
                               .limits = attributes.limits,
                               .labels = backup.source.labels};
  if (target.pool.empty() && control::replicated_pool_named(access.client.map(), attributes.pool))
    content.pool = attributes.pool;
  if (attributes.width != 0) content.width = attributes.width;
  std::erase_if(content.labels, [](const auto& label) {
    return label.first.starts_with("cairn/") && label.first != kDefaultAccessLabel;
  });
  return content;
}

}  // namespace

Task<Result<void>> restore_volume(VolumeAccess access, Restore restore, Work work) {
  CO_TRY(access.manager.known());
  block::StagedVolumes& staged = access.manager.staged();
  if (staged.is_published(work.job)) co_return Result<void>();
  CO_TRY(const block::StagedContent content, plan_volume_restore(access, restore, work.job));
  CO_TRY(const block::RestoreAttempt attempt,
         co_await access.retry([&](client::CallContext context) { return staged.begin_restore(content, context); }));
  work.progress->phase = "restoring";
  work.progress->total_bytes = content.bytes;
  if (!attempt.volume.is_zero()) {
    VolumeRestore writer(access, restore, attempt, content.bytes, *work.progress);
    work.progress->done_bytes = writer.position();
    if (auto written = co_await writer.run(); !written) {
      co_return std::move(written).error().with_context(
          fmt::format("can't restore volume '{}' beyond byte {}", restore.target.name, writer.position()));
    }
    CO_TRY(co_await access.retry(
        [&](client::CallContext context) { return staged.complete_restore(attempt.volume, content, context); }));
  }
  work.progress->done_bytes = content.bytes;
  co_return Result<void>();
}

}  // namespace cairn::backup
