// Extraction of a volume's backup as a raw image.
#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "backup/volumes/volume_backup.h"
#include "backup/volumes/volume_format.h"

namespace cairn::backup {
namespace {

constexpr size_t kImageWriteBytes = size_t{1} << 20;

}  // namespace

Task<Result<void>> extract_image(OpenBackup* backup, Output* output, Progress* progress) {
  CO_TRY(const VolumeAttributes volume, VolumeAttributes::of(backup->info));
  Progress unused;
  if (progress == nullptr) progress = &unused;
  progress->phase = "extracting";
  progress->total_bytes = volume.bytes;
  const auto cursor = backup->tree->scan({.with_data = true});
  std::string pending;
  uint64_t end = 0;  // of the output, with `pending`
  while (true) {
    progress->done_bytes = end;
    auto entries = co_await cursor->next();
    if (!entries) {
      co_return std::move(entries).error().with_context(
          fmt::format("can't extract volume '{}' beyond byte {}", backup->info.source.name, end));
    }
    if (entries->empty()) break;
    for (const Entry& entry : *entries) {
      CO_TRY(const uint64_t offset, volume_block_offset(entry, volume.bytes));
      if (offset < end) co_return Error(Errc::corrupt, "the backup's blocks are out of order");
      if (!pending.empty() && (offset > end || pending.size() >= kImageWriteBytes))
        CO_TRY(co_await output->write(std::exchange(pending, {})));
      if (offset > end) CO_TRY(co_await output->write_zeroes(offset - end));
      end = std::min(volume.bytes, offset + kBlockBytes);
      pending.reserve(kImageWriteBytes);
      pending.append(entry.data, 0, end - offset);
    }
  }
  if (!pending.empty()) CO_TRY(co_await output->write(std::move(pending)));
  if (end < volume.bytes) CO_TRY(co_await output->write_zeroes(volume.bytes - end));
  progress->done_bytes = volume.bytes;
  co_return Result<void>();
}

}  // namespace cairn::backup
