#include "file/snapshots/snapshot_scan.h"

#include <iterator>
#include <utility>

#include "base/assert.h"
#include "file/leader/keys.h"
#include "file/leader/records.h"
#include "kv/prefix_store.h"

namespace cairn::file {

SnapshotScan::SnapshotScan(Loop& loop, RecordScan records, Snapshots snapshots, const std::string& begin)
    : loop_(loop),
      records_(std::move(records)),
      snapshots_(snapshots),
      live_{.begin = begin, .end = kv::prefix_end(begin.substr(0, 1)), .more = true},
      history_{.end = keys::kHistory + begin} {
  ASSERT(keys::is_versioned(begin));
  ASSERT(snapshots.base <= snapshots.number);
}

Task<Result<void>> SnapshotScan::read_page(Range& range) {
  co_await loop_.yield();
  CO_TRY(kv::ScanResult page, co_await records_(range.begin, range.end));
  range.more = page.more;
  if (page.more) range.begin = page.items.back().key + '\0';
  range.items.assign(std::make_move_iterator(page.items.begin()), std::make_move_iterator(page.items.end()));
  co_return Result<void>();
}

Result<std::optional<SnapshotRecord>> SnapshotScan::take_first() {
  using State = SnapshotRecord::State;
  const bool is_live = history_.items.empty() ||
                       (!live_.items.empty() && live_.items.front().key < keys::live_key(history_.items.front().key));
  std::deque<kv::KeyValue>& items = is_live ? live_.items : history_.items;
  const uint32_t replaced_in = is_live ? UINT32_MAX : keys::replaced_in(items.front().key);
  SnapshotRecord record{std::string(keys::live_key(items.front().key)), std::move(items.front().value)};
  items.pop_front();
  TRY(const uint32_t written_in, epoch_of_record(record.value));
  const auto is_in = [&](uint32_t snapshot) { return written_in <= snapshot && snapshot < replaced_in; };
  const bool in_base = snapshots_.base != 0 && is_in(snapshots_.base);
  const bool in_snapshot = is_in(snapshots_.number);
  // A record that has moved between the two reads is seen twice.
  if ((!in_base && !in_snapshot) || record.key == last_key_) return std::optional<SnapshotRecord>();
  if (in_snapshot) last_key_ = record.key;
  if (in_base) record.state = in_snapshot ? State::unchanged : State::superseded;
  return std::optional(std::move(record));
}

Task<Result<std::optional<SnapshotRecord>>> SnapshotScan::next() {
  for (;;) {
    if (history_.items.empty() && history_.more) {
      CO_TRY(co_await read_page(history_));
    } else if (!history_.items.empty() || !live_.items.empty()) {
      CO_TRY(auto record, take_first());
      if (record) co_return record;
    } else if (live_.more) {
      CO_TRY(co_await read_page(live_));
      // In the history, a zero byte follows the key.
      history_.begin =
          std::exchange(history_.end, keys::kHistory + (live_.more ? live_.items.back().key + '\1' : live_.end));
      history_.more = true;
    } else {
      co_return std::optional<SnapshotRecord>();
    }
  }
}

}  // namespace cairn::file
