#include "node/faults/repair_watch.h"

#include <string>
#include <utility>

#include "control/placement.h"
#include "replica/key_version.h"

namespace cairn::node {
namespace {

constexpr const char* kStoredRepairsCause = "repair_unconfirmed/stored";
constexpr size_t kRepairsPerBatch = 1000;
// Each read of a corrupt key moves the group's leadership.
constexpr Duration kRepairKeysRetry = seconds(30);

}  // namespace

replica::Group* RepairWatch::system_group() const {
  replica::Group* group = host_.find(control::kSystemGroup).value_or(nullptr);
  return group != nullptr && group->serves_here() && group->status().health ? group : nullptr;
}

void RepairWatch::poll() {
  if (scope_.running() == 0 && !scope_.token().cancelled()) scope_.spawn(&RepairWatch::run, this);
}

Task<void> RepairWatch::run() {
  // The next poll repeats a failed attempt.
  if (!repairs_.keys().empty()) (void)co_await publish();
  replica::Group* group = system_group();
  if (group == nullptr) {
    read_at_.reset();
    alarms_.clear(kStoredRepairsCause);
    co_return;
  }
  const uint64_t version = replica::key_version_of(*group);
  if (read_at_ == version || host_.loop().now() < retry_at_) co_return;
  kv::ScanOptions first = replica::UnconfirmedRepair::all_keys();
  first.max_items = 1;
  const auto page = co_await group->copy_keys(std::move(first), scope_.token());
  if (page.code() == Errc::corrupt) retry_at_ = host_.loop().now() + kRepairKeysRetry;
  if (!page) co_return;
  read_at_ = version;
  alarms_.set(kStoredRepairsCause, !page->items.empty(), replica::UnconfirmedRepair::alarm());
}

Task<Result<void>> RepairWatch::publish() {
  kv::Batch batch;
  for (const std::string& key : repairs_.keys()) {
    batch.mutations.push_back({.key = key, .value = ""});
    if (batch.mutations.size() == kRepairsPerBatch) break;
  }
  CO_TRY(co_await client_.kv_batch(control::kSystemGroup, batch, mem::Purpose::internal, {.cancel = scope_.token()}));
  repairs_.forget(std::move(batch.mutations));
  co_return Result<void>();
}

}  // namespace cairn::node
