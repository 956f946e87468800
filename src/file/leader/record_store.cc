#include "file/leader/record_store.h"

#include <algorithm>
#include <map>
#include <utility>

#include "control/topology.h"
#include "file/leader/keys.h"
#include "kv/prefix_store.h"

namespace cairn::file {
namespace {

constexpr size_t kCookieAt = 9;  // in the key of a Listed

// Adds what the snapshot has among a page of live or of replaced entries. Returns the highest cookie up to which the
// page is complete.
Result<uint64_t> collect_listed(const kv::ScanResult& page, uint32_t snapshot, std::map<uint64_t, Listed>& found) {
  uint64_t cookie = 0;
  bool replaced = false;
  for (const kv::KeyValue& item : page.items) {
    replaced = item.key.front() == keys::kHistory;
    cookie = keys::number_at<8>(item.key, kCookieAt + (replaced ? 1 : 0));
    if (snapshot != 0) {
      TRY(const uint32_t written_in, epoch_of_record(item.value));
      if (written_in > snapshot || (replaced && keys::replaced_in(item.key) <= snapshot)) continue;
    }
    TRY(found[cookie], unseal_record<Listed>(item.value));
  }
  if (!page.more) return UINT64_MAX;
  return replaced ? cookie - 1 : cookie;  // The next page may have other versions of the last entry.
}

}  // namespace

RecordStore::RecordStore(replica::GroupHost& host, engine::GroupId group, Id128 file_system)
    : host_(host), group_(group), prefix_(keys::prefix(file_system)) {}

Task<Result<std::optional<std::string>>> RecordStore::get(std::string_view key, CancelToken cancel) const {
  CO_TRY(replica::Group * group, host_.find(group_));
  co_return co_await group->kv_get(std::string(prefix_).append(key), cancel);
}

Task<Result<kv::ScanResult>> RecordStore::scan(std::string begin, std::string end, size_t max_items,
                                               CancelToken cancel) const {
  CO_TRY(replica::Group * group, host_.find(group_));
  kv::ScanOptions options{
      .begin = prefix_ + begin, .end = end.empty() ? kv::prefix_end(prefix_) : prefix_ + end, .max_items = max_items};
  CO_TRY(kv::ScanResult page, co_await group->kv_scan(std::move(options), cancel));
  for (kv::KeyValue& item : page.items) item.key.erase(0, prefix_.size());
  co_return page;
}

Task<Result<void>> RecordStore::write(kv::Batch batch, mem::Purpose purpose, CancelToken cancel) const {
  for (kv::Condition& condition : batch.conditions) condition.key.insert(0, prefix_);
  for (kv::Mutation& mutation : batch.mutations) mutation.key.insert(0, prefix_);
  CO_TRY(replica::Group * group, host_.find(group_));
  co_return co_await group->kv_batch(std::move(batch), purpose, cancel);
}

// The live value first: the batch that replaces it also writes the history.
Task<Result<std::optional<std::string>>> RecordStore::get_in(uint32_t snapshot, std::string key,
                                                             CancelToken cancel) const {
  CO_TRY(std::optional<std::string> live, co_await get(key, cancel));
  if (live) {
    CO_TRY(const uint32_t written_in, epoch_of_record(*live));
    if (written_in <= snapshot) co_return live;
  }
  CO_TRY(auto page, co_await scan(keys::history(key, snapshot + 1), keys::history(key, UINT32_MAX), 1, cancel));
  if (page.items.empty()) co_return std::optional<std::string>();
  CO_TRY(const uint32_t written_in, epoch_of_record(page.items.front().value));
  co_return written_in <= snapshot ? std::optional(std::move(page.items.front().value)) : std::nullopt;
}

Task<Result<bool>> RecordStore::list(Node directory, uint64_t cookie, size_t max_entries,
                                     std::vector<DirectoryEntry>& entries, CancelToken cancel) const {
  const std::string end = keys::listed(directory.inode, UINT64_MAX);
  for (const size_t given = entries.size(); cookie != UINT64_MAX && entries.size() == given;) {
    const std::string begin = keys::listed(directory.inode, cookie + 1);
    std::map<uint64_t, Listed> found;
    CO_TRY(const auto live, co_await scan(begin, end, max_entries, cancel));
    const uint64_t listed_to = cookie;
    CO_TRY(cookie, collect_listed(live, directory.snapshot, found));
    // A page may end within the versions of its first entry.
    for (std::string from = keys::kHistory + begin; directory.snapshot != 0;) {
      CO_TRY(const auto old, co_await scan(from, keys::kHistory + end, 2 * kMaxSnapshots, cancel));
      CO_TRY(const uint64_t complete_to, collect_listed(old, directory.snapshot, found));
      if (complete_to > listed_to) {
        cookie = std::min(cookie, complete_to);
        break;
      }
      from = old.items.back().key + '\0';
    }
    for (auto& [at, listed] : found) {
      if (at > cookie) break;
      if (entries.size() - given == max_entries) co_return true;
      entries.push_back({std::move(listed.name), {listed.inode, directory.snapshot}, listed.type, at});
    }
  }
  co_return cookie != UINT64_MAX;
}

bool RecordStore::leads() const {
  const replica::Group* group = host_.own(group_);
  return group != nullptr && group->serves_here() && host_.find(group_).has_value();
}

uint64_t RecordStore::available_bytes() const {
  const replica::Group* group = host_.own(group_);
  if (group == nullptr) return 0;
  const engine::SpaceUsage usage = group->status().usage;
  const uint64_t free = usage.free_bytes + usage.freeing_bytes;
  const control::ClusterMap& map = host_.map();
  if (std::exchange(share_epoch_, map.epoch) != map.epoch) {
    const control::ReplicaEntry& place = map.find_group(group_)->replicas.front();
    shard_share_ = 0;
    for (uint32_t number = 0; number < map.group_count(); ++number) {
      const control::GroupEntry& other = map.groups[number];
      if (other.pool != pool() || std::ranges::count(other.replicas, place) == 0) continue;
      shard_share_ += control::share_of(map, engine::GroupId(number));
    }
    // A shard with narrow volumes may have almost none of the hash range.
    double shards = 0;
    for (const control::DeviceEntry& device : map.devices) shards += device.shards;
    shard_share_ = std::max(shard_share_, 0.25 / shards);
  }
  return static_cast<uint64_t>(static_cast<double>(free - std::min(free, usage.reserve_bytes)) / shard_share_);
}

}  // namespace cairn::file
