#include "admin/monitoring/history.h"

#include <algorithm>
#include <iterator>

#include "control/sealed.h"
#include "file/codec.h"

namespace cairn::admin {
namespace {

constexpr uint8_t kHistoryType = 99;
constexpr uint8_t kHistoryVersion = 1;

}  // namespace

Traffic& Traffic::operator+=(const Traffic& other) {
  operations += other.operations;
  bytes += other.bytes;
  total_us += other.total_us;
  return *this;
}

Traffic Traffic::since(const Traffic& earlier) const {
  if (operations < earlier.operations || bytes < earlier.bytes || total_us < earlier.total_us) return {};
  return {operations - earlier.operations, bytes - earlier.bytes, total_us - earlier.total_us};
}

Flow& Flow::operator+=(const Flow& other) {
  read += other.read;
  write += other.write;
  return *this;
}

Load& Load::operator+=(const Load& other) {
  volumes += other.volumes;
  objects += other.objects;
  files += other.files;
  devices += other.devices;
  used_bytes += other.used_bytes;
  usable_bytes += other.usable_bytes;
  return *this;
}

Load Load::since(const Load& earlier) const {
  return {.volumes = volumes.since(earlier.volumes),
          .objects = objects.since(earlier.objects),
          .files = files.since(earlier.files),
          .devices = devices.since(earlier.devices),
          .used_bytes = used_bytes,
          .usable_bytes = usable_bytes};
}

History::History() {
  for (size_t range = 0; range < rings_.size(); ++range)
    rings_.at(range).resize(static_cast<size_t>(kHistoryRanges.at(range).slots));
}

size_t History::position(size_t range, int64_t number) {
  return static_cast<uint64_t>(number) % static_cast<uint64_t>(kHistoryRanges.at(range).slots);
}

void History::add(int64_t unix_s, Duration covered, const Load& gained) {
  for (size_t range = 0; range < rings_.size(); ++range) {
    const int64_t number = unix_s / kHistoryRanges.at(range).step_seconds;
    HistorySlot& slot = rings_.at(range)[position(range, number)];
    if (slot.number != number) slot = {.number = number};
    slot.covered_ms += static_cast<uint64_t>(covered.ms());
    slot.load.used_bytes = 0;
    slot.load.usable_bytes = 0;
    slot.load += gained;
  }
}

std::vector<HistorySlot> History::slots(size_t range, int64_t first) const {
  std::vector<HistorySlot> found;
  for (const HistorySlot& slot : rings_.at(range)) {
    const bool is_earlier = slot.covered_ms > 0 && slot.number < first;
    if (is_earlier && (found.empty() || slot.number > found.front().number)) found = {slot};
  }
  for (int64_t number = first; number - first < kHistoryRanges.at(range).slots; ++number) {
    const HistorySlot& slot = rings_.at(range)[position(range, number)];
    if (slot.number == number && slot.covered_ms > 0) found.push_back(slot);
  }
  return found;
}

std::string History::seal() const {
  std::vector<std::vector<HistorySlot>> used;
  for (const std::vector<HistorySlot>& ring : rings_) {
    std::ranges::copy_if(ring, std::back_inserter(used.emplace_back()),
                         [](const HistorySlot& slot) { return slot.covered_ms > 0; });
  }
  return control::seal(kHistoryType, kHistoryVersion, file::encode(used));
}

Result<History> History::unseal(std::string_view sealed) {
  TRY(const std::string_view bytes, control::unseal(kHistoryType, kHistoryVersion, "the metrics history", sealed));
  std::vector<std::vector<HistorySlot>> used;
  if (!file::decode(bytes, used)) return Error(Errc::corrupt, "the metrics history: can't be parsed");
  History history;
  for (size_t range = 0; range < std::min(used.size(), history.rings_.size()); ++range) {
    for (const HistorySlot& slot : used[range]) history.rings_.at(range)[position(range, slot.number)] = slot;
  }
  return history;
}

}  // namespace cairn::admin
