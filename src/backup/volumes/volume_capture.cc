#include "backup/volumes/volume_capture.h"

#include <fmt/core.h>

#include <algorithm>
#include <cstring>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "backup/volumes/volume_format.h"
#include "base/assert.h"
#include "block/changed_chunks.h"
#include "block/parallel_calls.h"
#include "block/volume_manager.h"
#include "engine/geometry.h"
#include "file/codec.h"

namespace cairn::backup {
namespace {

constexpr uint64_t kVolumeReadBytes = uint64_t{1} << 20;
constexpr size_t kVolumeChunksPerBatch = 2;
// Bounds the memory of a listing. Each listing asks all of the volume's groups.
constexpr uint64_t kVolumeChunksPerListing = uint64_t{1} << 18;
constexpr uint64_t kVolumeBlocksPerChunk = engine::kChunkBytes / kBlockBytes;

// The blocks of `data`, padded with zeroes. A block of only zeroes stays empty, and is not copied.
std::vector<std::string> split_volume_blocks(const mem::BufChain& data) {
  std::vector<std::string> blocks((data.size() + kBlockBytes - 1) / kBlockBytes);
  size_t offset = 0;
  data.for_each([&](std::span<const std::byte> slice) {
    while (!slice.empty()) {
      const size_t length = std::min(slice.size(), kBlockBytes - offset % kBlockBytes);
      const auto* bytes = reinterpret_cast<const char*>(slice.data());
      if (bytes[0] != 0 || std::memcmp(bytes, bytes + 1, length - 1) != 0) {
        std::string& block = blocks[offset / kBlockBytes];
        block.reserve(kBlockBytes);
        block.resize(offset % kBlockBytes);
        block.append(bytes, length);
      }
      offset += length;
      slice = slice.subspan(length);
    }
  });
  for (std::string& block : blocks) {
    if (!block.empty()) block.resize(kBlockBytes);
  }
  return blocks;
}

// Null: it is gone, or its name now belongs to another snapshot.
const block::SnapshotRecord* find_volume_snapshot(const block::Catalog& catalog, Id128 volume, const Snapshot& wanted) {
  const auto identity = VolumeSnapshotIdentity::decode(wanted.identity);
  const auto found = catalog.snapshots.find({volume, wanted.name});
  if (!identity || found == catalog.snapshots.end()) return nullptr;
  const bool is_same = identity->family == catalog.find(volume)->layer.family &&
                       identity->layer == found->second.layer &&
                       identity->created_unix_ns == found->second.created_unix_ns;
  return is_same ? &found->second : nullptr;
}

// Invariant: the tree equals the snapshot before block `zeroes_begin_`. From there to `next_block_`, the snapshot has
// zeroes that are still to be erased from the tree.
class VolumeCapture {
 public:
  VolumeCapture(const VolumeAccess& access, const Source& source, const Upload& upload, Progress& progress, Id128 clone)
      : access_(access), source_(source), upload_(upload), progress_(progress), clone_(clone) {}

  Task<Result<void>> run() {
    CO_TRY(volume_, co_await access_.open(clone_));
    CO_TRY(plan());
    progress_.phase = changes_->is_incremental() ? "reading changes" : "reading";
    progress_.total_bytes = bytes_;
    progress_.done_bytes = std::min(bytes_, next_block_ * kBlockBytes);
    const uint64_t chunks = (bytes_ + engine::kChunkBytes - 1) / engine::kChunkBytes;
    const uint64_t resumed = (next_block_ + kVolumeBlocksPerChunk - 1) / kVolumeBlocksPerChunk;
    for (uint64_t first = resumed; first < chunks; first += kVolumeChunksPerListing) {
      const uint64_t last = std::min(chunks, first + kVolumeChunksPerListing) - 1;
      CO_TRY(co_await copy_range(static_cast<uint32_t>(first), static_cast<uint32_t>(last)));
    }
    if (changes_->is_incremental()) {
      CO_TRY(co_await erase_zeroes());
    } else {
      CO_TRY(co_await upload_.tree->erase({.begin = volume_block_key(zeroes_begin_)}));
    }
    progress_.done_bytes = bytes_;
    co_return check_intact();
  }

 private:
  struct Piece {
    uint64_t offset = 0;
    std::vector<std::string> blocks{};
  };

  Result<const block::VolumeRecord*> find_clone() const {
    TRY(access_.manager.known());
    if (const block::VolumeRecord* clone = access_.manager.catalog().find(clone_)) return clone;
    return Error(Errc::not_found, fmt::format("the temporary clone of volume '{}' has been removed", source_.name));
  }

  Result<void> plan() {
    TRY(const block::VolumeRecord* clone, find_clone());
    if (access_.manager.may_have_lost(*clone)) {
      return Error(Errc::corrupt,
                   fmt::format("volume '{0}' may have lost data: restore an earlier backup, or run 'cairn volume "
                               "accept-loss {0}' to back up what is left",
                               source_.name));
    }
    bytes_ = clone->bytes;
    last_loss_ = block::last_data_loss(access_.client, clone->layer.pool());
    const auto base = upload_.base ? VolumeSnapshotIdentity::decode(upload_.base->identity) : std::nullopt;
    bool trusts_tree = base && base->last_loss == last_loss_;
    if (!upload_.position.empty()) {
      uint64_t loss_at_checkpoint = 0;
      if (!file::decode(upload_.position, next_block_, loss_at_checkpoint) || loss_at_checkpoint != last_loss_) {
        next_block_ = 0;
        trusts_tree = false;
      }
    }
    zeroes_begin_ = next_block_;
    const block::Catalog& catalog = access_.manager.catalog();
    changes_.emplace(catalog, *clone, trusts_tree ? find_volume_snapshot(catalog, source_.id, *upload_.base) : nullptr);
    return {};
  }

  // Chunks that were lost, or deleted with the clone, would pass for holes or for unchanged.
  Result<void> check_intact() const {
    TRY(const block::VolumeRecord* clone, find_clone());
    if (block::last_data_loss(access_.client, clone->layer.pool()) == last_loss_) return {};
    return Error(Errc::unavailable,
                 fmt::format("the pool of volume '{}' lost a device or was recovered during the backup: see cairn "
                             "health, then back up again",
                             source_.name));
  }

  Task<Result<void>> copy_range(uint32_t first, uint32_t last) {
    // A listing makes many calls, so each gets the client's own deadline.
    const auto list = [&](client::CallContext context) {
      return changes_->list(access_.client, first, last, {.cancel = context.cancel});
    };
    CO_TRY(const std::vector<uint32_t> chunks, co_await access_.retry(list));
    for (size_t at = 0; at < chunks.size(); at += kVolumeChunksPerBatch) {
      CO_TRY(co_await copy_chunks(std::span(chunks).subspan(at, std::min(kVolumeChunksPerBatch, chunks.size() - at))));
      progress_.done_bytes = std::min(bytes_, next_block_ * kBlockBytes);
      if (!upload_.tree->checkpoint_due()) continue;
      CO_TRY(co_await erase_zeroes());
      CO_TRY(check_intact());
      CO_TRY(co_await upload_.tree->checkpoint(file::encode(next_block_, last_loss_)));
    }
    co_return Result<void>();
  }

  Task<Result<void>> copy_chunks(std::span<const uint32_t> chunks) {
    std::vector<Piece> pieces;
    for (const uint64_t chunk : chunks) {
      const uint64_t end = std::min(bytes_, (chunk + 1) * engine::kChunkBytes);
      for (uint64_t offset = chunk * engine::kChunkBytes; offset < end; offset += kVolumeReadBytes)
        pieces.push_back({.offset = offset});
    }
    block::ParallelCalls reads(access_.environment.loop);
    for (Piece& piece : pieces) reads.start([this](Piece* one) { return read(one); }, &piece);
    CO_TRY(co_await reads.join());
    for (Piece& piece : pieces) CO_TRY(co_await store(&piece));
    co_return Result<void>();
  }

  // Frees its pool memory before it returns, so a slow remote keeps none from the clients.
  Task<Result<void>> read(Piece* piece) {
    const auto length = static_cast<uint32_t>(std::min(kVolumeReadBytes, bytes_ - piece->offset));
    for (uint64_t offset = piece->offset, end = offset + length; offset < end;) {
      const auto part =
          static_cast<uint32_t>(std::min<uint64_t>(end - offset, access_.client.background_piece_bytes()));
      CO_TRY(co_await access_.client.await_turn(part, access_.cancel));
      auto data =
          co_await access_.retry([&](client::CallContext context) { return volume_->read(offset, part, context); });
      if (!data) {
        co_return std::move(data).error().with_context(
            fmt::format("can't read bytes {} to {} of volume '{}'", offset, offset + part - 1, source_.name));
      }
      ASSERT(data->size() == part);
      progress_.read_bytes += part;
      co_await access_.environment.executor.run(
          [&] { std::ranges::move(split_volume_blocks(*data), std::back_inserter(piece->blocks)); });
      offset += part;
    }
    co_return Result<void>();
  }

  Task<Result<void>> store(Piece* piece) {
    const uint64_t first = piece->offset / kBlockBytes;
    ASSERT(first >= next_block_);
    // The chunks that were not listed are unchanged in an incremental pass, and holes otherwise.
    if (first > next_block_ && changes_->is_incremental()) {
      CO_TRY(co_await erase_zeroes());
      zeroes_begin_ = first;
    }
    next_block_ = first;
    for (std::string& block : piece->blocks) {
      if (!block.empty()) {
        CO_TRY(co_await erase_zeroes());
        CO_TRY(co_await upload_.tree->put(volume_block_key(next_block_), {}, std::move(block)));
        ++zeroes_begin_;
      }
      ++next_block_;
    }
    co_return Result<void>();
  }

  Task<Result<void>> erase_zeroes() {
    const uint64_t begin = std::exchange(zeroes_begin_, next_block_);
    if (begin == next_block_) co_return Result<void>();
    co_return co_await upload_.tree->erase({volume_block_key(begin), volume_block_key(next_block_)});
  }

  const VolumeAccess& access_;
  const Source& source_;
  const Upload& upload_;
  Progress& progress_;
  const Id128 clone_;
  std::shared_ptr<block::Volume> volume_;
  std::optional<block::ChangedChunks> changes_;
  uint64_t bytes_ = 0;
  uint64_t last_loss_ = 0;
  uint64_t zeroes_begin_ = 0;
  uint64_t next_block_ = 0;
};

}  // namespace

Task<Result<Captured>> capture_volume(VolumeAccess access, Source source, Snapshot snapshot, Upload upload, Work work) {
  CO_TRY(access.manager.known());
  const block::SnapshotRecord* found = find_volume_snapshot(access.manager.catalog(), source.id, snapshot);
  if (found == nullptr)
    co_return Error(Errc::not_found, fmt::format("snapshot '{}@{}' has been removed", source.name, snapshot.name));
  const block::SnapshotRecord record = *found;
  const block::VolumeRecord volume = *access.manager.catalog().find(source.id);
  const uint32_t width = volume.layer.window() ? volume.width : block::kWidthAll;
  const VolumeAttributes attributes{.bytes = record.bytes,
                                    .block_bytes = volume.block_bytes,
                                    .pool = std::string(access.manager.pool_of(volume)),
                                    .limits = volume.limits,
                                    .width = volume.has_explicit_width ? width : 0};

  block::StagedVolumes& staged = access.manager.staged();
  CO_TRY(const Id128 clone,
         co_await access.retry([&](client::CallContext context) { return staged.clone(work.job, record, context); }));
  VolumeCapture capture(access, source, upload, *work.progress, clone);
  Result<void> captured = co_await capture.run();
  Result<void> removed =
      co_await access.retry([&](client::CallContext context) { return staged.remove(clone, context); });
  CO_TRY(std::move(captured));
  CO_TRY(std::move(removed));
  const auto is_default = [](const auto& place) { return place.first == "default"; };
  co_return Captured{
      .attributes = attributes.encode(),
      .size_bytes = attributes.bytes,
      .has_default_access = std::ranges::any_of(access.manager.catalog().places_of(source.id), is_default)};
}

}  // namespace cairn::backup
