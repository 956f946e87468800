#include "csi/node/stall_detector.h"

#include <vector>

#include "base/decimal.h"
#include "csi/common/text.h"

namespace cairn::csi {
namespace {

uint64_t counter_at(std::string_view line, size_t index) {
  const std::vector<std::string_view> fields = split_text(line, ' ');
  return index < fields.size() ? parse_decimal<uint64_t>(fields[index]).value_or(0) : 0;
}

}  // namespace

void DiskActivity::add(std::string_view stat, std::string_view in_flight) {
  constexpr size_t kSectorsRead = 2;
  constexpr size_t kSectorsWritten = 6;
  constexpr size_t kSectorsDiscarded = 13;
  auto& [reads, writes] = directions;
  reads.in_flight += counter_at(in_flight, 0);
  writes.in_flight += counter_at(in_flight, 1);
  reads.sectors += counter_at(stat, kSectorsRead);
  writes.sectors += counter_at(stat, kSectorsWritten) + counter_at(stat, kSectorsDiscarded);
}

bool StallDetector::is_stalled(const std::string& device, const DiskActivity& activity, Time now) {
  const std::scoped_lock held(mutex_);
  bool stalled = false;
  for (size_t i = 0; i < activity.directions.size(); ++i) {
    const DiskActivity::Direction& sample = activity.directions[i];
    Progress& progress = disks_[device][i];
    if (!progress.waiting || sample.in_flight == 0 || sample.sectors != progress.sectors)
      progress = {.waiting = sample.in_flight > 0, .sectors = sample.sectors, .since = now};
    stalled = stalled || progress.since + kStallTime <= now;
  }
  return stalled;
}

}  // namespace cairn::csi
