// What a replica does about keys that its metadata store can't read. It goes on following and voting, since applying an
// entry reads nothing, and lets another replica serve the read.
#include <algorithm>
#include <utility>

#include "base/log.h"
#include "replica/group.h"

namespace cairn::replica {
namespace {

// A key that no replica can read must leave the group time for its other requests.
constexpr Duration kPassOnInterval = seconds(1);

}  // namespace

// In a circle, so that two damaged replicas don't keep it from an intact third one.
void Group::pass_leadership_on() {
  if (raft_ == nullptr || !raft_->raft().leads() || raft_->now() < raft_->transferred_at() + kPassOnInterval) return;
  const raft::MemberId self = raft_->raft().self();
  std::vector<raft::MemberId> voters = raft_->raft().log().members().voters;
  std::ranges::rotate(voters, std::ranges::upper_bound(voters, self));
  for (const raft::MemberId member : voters) {
    if (member != self && raft_->transfer(member)) return;
  }
}

Error Group::on_corrupt_keys(Error why) {
  if (raft_ == nullptr || closing_ || !raft_->health() || raft_->raft().log().members().voters.size() < 2) return why;
  LOG(debug, "group {}: another replica must serve a read: {}", id_.value, why.message());
  pass_leadership_on();
  return {Errc::unavailable, "this replica's metadata is corrupt: " + why.message()};
}

// A page ends before a corrupt block, because the next replica may have one elsewhere in the same range.
Task<Result<kv::ScanResult>> Group::scan_readable_keys(kv::ScanOptions options) {
  Result<kv::ScanResult> page = co_await kv_->scan(options);
  while (page.code() == Errc::corrupt && raft_ != nullptr && options.max_items > 1) {
    options.max_items = (std::min<size_t>(options.max_items, 1024) + 3) / 4;
    page = co_await kv_->scan(options);
  }
  co_return or_elsewhere(std::move(page));
}

}  // namespace cairn::replica
