#include "engine/scrub/scrub_mark.h"

#include <algorithm>
#include <span>

#include "engine/sealed_block.h"

namespace cairn::engine {

std::string encode_scrub_mark(const ScrubMark& mark) {
  ScrubMarkOnDisk disk{};
  disk.version = ScrubMarkOnDisk::kVersion;
  disk.flags = static_cast<uint16_t>((mark.is_requested ? ScrubMarkOnDisk::kRequested : 0) |
                                     (mark.was_last_requested ? ScrubMarkOnDisk::kLastRequested : 0));
  disk.after = mark.after;
  disk.passes = mark.passes;
  disk.checked_units = mark.checked_units;
  disk.elapsed_ms = static_cast<uint64_t>(mark.elapsed.ns / 1'000'000);
  disk.crc = crc_without_field(std::as_bytes(std::span(&disk, 1)), offsetof(ScrubMarkOnDisk, crc));
  return {reinterpret_cast<const char*>(&disk), sizeof disk};
}

Result<ScrubMark> decode_scrub_mark(std::string_view value) {
  const auto bytes = std::as_bytes(std::span(value));
  if (bytes.size() < sizeof(ScrubMarkOnDisk)) return Errc::corrupt;
  if (load<Le32>(bytes.subspan(offsetof(ScrubMarkOnDisk, crc))) !=
      crc_without_field(bytes, offsetof(ScrubMarkOnDisk, crc))) {
    return Errc::corrupt;
  }
  const auto disk = load<ScrubMarkOnDisk>(bytes);
  if (disk.version > ScrubMarkOnDisk::kVersion) return Errc::unsupported;
  constexpr uint64_t kMostMs = uint64_t{1} << 40;  // decades
  return ScrubMark{.passes = disk.passes,
                   .after = disk.after,
                   .checked_units = disk.checked_units,
                   .elapsed = milliseconds(static_cast<int64_t>(std::min<uint64_t>(disk.elapsed_ms, kMostMs))),
                   .is_requested = (disk.flags.get() & ScrubMarkOnDisk::kRequested) != 0,
                   .was_last_requested = (disk.flags.get() & ScrubMarkOnDisk::kLastRequested) != 0};
}

}  // namespace cairn::engine
