#include "object/commits/settled_data.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "object/records/record_fields.h"

namespace cairn::object {
namespace {

constexpr int kSerialPoolShift = 56;
constexpr uint64_t kSerialCounterMask = (uint64_t{1} << kSerialPoolShift) - 1;

void subtract_range(SerialRanges& ranges, SerialRange cut) {
  SerialRanges rest;
  for (const SerialRange& range : ranges) {
    if (range.first < cut.first) rest.push_back({range.first, std::min(range.last, cut.first - 1)});
    if (range.last > cut.last) rest.push_back({std::max(range.first, cut.last + 1), range.last});
  }
  ranges = std::move(rest);
}

void unsettle(SerialRanges& settled, uint64_t serial) {
  subtract_range(settled, {serial, serial});
  if (settled.size() <= SettledData::kMaxRanges) return;
  settled.erase(std::ranges::min_element(settled, {}, [](SerialRange range) { return range.last - range.first; }));
}

}  // namespace

std::string encode_settled(const SerialRanges& settled) {
  proto::Settled message;
  for (const SerialRange& range : settled) {
    message.add_first(range.first);
    message.add_last(range.last);
  }
  return seal(RecordType::settled, message);
}

Result<SerialRanges> decode_unsettled(std::string_view bytes) {
  TRY(const auto message, unseal<proto::Settled>(RecordType::settled, "record of settled data", bytes));
  if (!std::ranges::equal(message.first(), message.last(), std::less_equal<>()))
    return Error(Errc::corrupt, "a record of settled data has an invalid range");
  SerialRanges unsettled(1);
  for (int i = 0; i < message.first_size(); ++i) subtract_range(unsettled, {message.first(i), message.last(i)});
  return unsettled;
}

SettledData::Hold::Hold(std::shared_ptr<SettledData> data, DataId id) : data_(std::move(data)), serial_(id.serial()) {
  if (data_) data_->held_.insert(serial_);
}

SettledData::Hold::~Hold() {
  if (data_) data_->held_.erase(data_->held_.find(serial_));
}

void SettledData::note_issued(DataId id) {
  const uint64_t serial = id.serial();
  if (pools_[serial >> kSerialPoolShift]) return;
  pools_.set(serial >> kSerialPoolShift);
  unleaked_.push_back({serial, serial | kSerialCounterMask});
  std::ranges::sort(unleaked_, {}, &SerialRange::first);
}

void SettledData::note_leaked(DataId id) { unsettle(unleaked_, id.serial()); }

SerialRanges SettledData::settled_below(uint64_t counter) const {
  SerialRanges settled;
  for (const SerialRange& range : unleaked_) {
    const uint64_t end = (range.first & ~kSerialCounterMask) | counter;
    if (range.first < end) settled.push_back({range.first, std::min(range.last, end - 1)});
  }
  for (const uint64_t serial : held_) unsettle(settled, serial);
  return settled;
}

}  // namespace cairn::object
