#include "csi/node/xfs_log.h"

#include <optional>
#include <vector>

#include "base/decimal.h"
#include "csi/common/text.h"

namespace cairn::csi {
namespace {

std::optional<uint64_t> log_position(std::string_view text, uint64_t log_sectors) {
  const std::vector<std::string_view> fields = split_text(text, ':');
  if (fields.size() != 2) return std::nullopt;
  const auto cycle = parse_decimal<uint32_t>(fields[0]);
  const auto sector = parse_decimal<uint32_t>(fields[1]);
  if (!cycle || !sector) return std::nullopt;
  return *cycle * log_sectors + *sector;
}

}  // namespace

DiskActivity xfs_log_activity(std::string_view head, std::string_view tail, uint64_t log_bytes) {
  const uint64_t sectors = log_bytes / 512;
  const std::optional<uint64_t> end = log_position(head, sectors);
  const std::optional<uint64_t> begin = log_position(tail, sectors);
  DiskActivity activity;
  // The kernel writes back metadata to keep a quarter of the log free.
  if (begin && end && *end > *begin + sectors / 4 * 3) activity.directions[1] = {.in_flight = 1, .sectors = *begin};
  return activity;
}

}  // namespace cairn::csi
