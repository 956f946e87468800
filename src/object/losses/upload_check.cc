#include "object/losses/upload_check.h"

#include <algorithm>
#include <bit>
#include <map>
#include <set>

#include "client/srpc_client_call.h"
#include "control/sets.h"
#include "erasure/decoding.h"
#include "erasure/stripes.h"
#include "object/losses/suspect_chunks.h"
#include "object/placement/coded_data.h"
#include "reactor/backoff.h"
#include "replica/audit_service.h"

namespace cairn::object {
namespace {

constexpr Duration kStripeCheckTimeout = seconds(10);

// Asks each available group or set only once, so that the calls do not grow with the size of an upload.
class HolderCheck {
 public:
  HolderCheck(const Base& base, client::CallContext context) : base_(base), context_(context) {}

  Task<Result<void>> check(DataRef run) { return run.striping ? check_sets(run) : check_groups(run); }

 private:
  Task<Result<void>> check_groups(DataRef run) {
    for (uint32_t number = 0; number < run.chunk_count(); ++number) {
      const engine::ChunkId chunk = run.id.chunk(number);
      if (!available_.insert(base_.client.group_of_chunk(chunk)).second) continue;
      CO_TRY(co_await base_.client.chunk_read(chunk, 0, 1, context_));
    }
    co_return Result<void>();
  }

  Task<Result<void>> check_sets(DataRef data) {
    CO_TRY(const erasure::StripeRun run, stripes_of(base_, data));
    for (uint32_t number = 0; number < run.count(); ++number) {
      const engine::ChunkId stripe = run.at(number).id;
      const control::ClusterMap& map = base_.client.map();
      const engine::GroupId first = map.group_of_chunk(stripe);
      if (available_.contains(first)) continue;
      const auto is_rebuilding = [&map](engine::GroupId group) { return map.groups[group.value].rebuilding; };
      const auto rebuilding = std::ranges::count_if(control::set_of_stripe(map, stripe), is_rebuilding);
      // A stripe is written with at least k+1 fragments, so it can do without any one position.
      const uint32_t needed = run.code.width() - 1 + static_cast<uint32_t>(rebuilding);
      if (co_await base_.stripes->fragments().have_writable(std::vector(1, stripe), needed, context_.cancel)) {
        available_.insert(first);
        continue;
      }
      client::CallContext call = context_;
      call.time_out_unless_overloaded(base_.loop.now() + kStripeCheckTimeout);
      CO_TRY(co_await base_.stripes->check(stripe, call));
    }
    co_return Result<void>();
  }

  const Base& base_;
  const client::CallContext context_;
  std::set<engine::GroupId> available_;  // A set is named by its first group.
};

// A wiped device stays open for its drain and passes the other checks, so the data must also exist without it. The map
// shows only the drain; the device's node knows the reason. The error is retryable, since the drain may save the data.
class WipedHolderCheck {
 public:
  WipedHolderCheck(const Base& base, client::CallContext context) : base_(base), context_(context) {}

  Task<Result<void>> check(DataRef data) {
    if (base_.stripes == nullptr || std::ranges::none_of(map().devices, &control::DeviceEntry::draining))
      co_return Result<void>();
    if (data.striping) {
      CO_TRY(const erasure::StripeRun run, stripes_of(base_, data));
      for (uint32_t number = 0; number < run.count(); ++number)
        CO_TRY(co_await check_stripe(run.at(number).id, run.code));
      co_return Result<void>();
    }
    for (uint32_t number = 0; number < data.chunk_count(); ++number) {
      const engine::GroupId group = map().group_of_chunk(data.id.chunk(number));
      if (checked_.insert(group).second) CO_TRY(co_await check_group(group));
    }
    co_return Result<void>();
  }

 private:
  using Status = replica::methods::AuditReply;
  static constexpr Duration kProbeTime = milliseconds(250);
  static constexpr Duration kProbePause = milliseconds(50);

  static Error refusal() {
    return {Errc::unavailable, "the uploaded data depends on a wiped device; see cairn health"};
  }
  const control::ClusterMap& map() const { return base_.client.map(); }
  erasure::FragmentClient& fragments() const { return base_.stripes->fragments(); }
  client::CallContext within(Duration timeout) const {
    return {.deadline = base_.loop.now() + timeout, .cancel = context_.cancel};
  }

  // Waits briefly for the replica to have the same map and to be filled. It gets longer to apply entry `applied`, since
  // writes are acknowledged without the slowest replica.
  Task<std::optional<Status>> probe(engine::GroupId group, control::ReplicaEntry place, uint64_t applied) {
    const Time began = base_.loop.now();
    Backoff backoff(base_.loop, {kProbePause}, began + kStripeCheckTimeout, context_.cancel);
    do {
      srpc::Message<replica::methods::AuditRequest> request;
      request.meta.group = group.value;
      request.meta.shard = place.shard;
      request.meta.device = place.device;
      request.meta.epoch = map().groups[group.value].epoch;
      request.meta.any_replica = 1;
      request.meta.chunk.bytes.fill(0xff);  // No chunk follows this id, so nothing is read.
      const auto reply = co_await fragments().storage().call_place<replica::methods::AuditChunks>(
          place, std::move(request), within(seconds(1)));
      if (reply && reply->meta.applied >= applied) co_return reply->meta;
      const bool is_behind = reply && reply->meta.applied > 0;
      if (reply.code() == Errc::closed || (!is_behind && base_.loop.now() >= began + kProbeTime)) break;
    } while (co_await backoff.wait());
    co_return std::nullopt;
  }

  // A device that does not respond is left to the other checks.
  Task<bool> is_wiped(engine::GroupId group, control::ReplicaEntry place) {
    if (const auto known = wiped_.find(place.device); known != wiped_.end()) co_return known->second;
    const control::DeviceEntry* device = map().find_device(place.device);
    if (device == nullptr || !device->draining) co_return false;
    const std::optional<Status> status = co_await probe(group, place, 0);
    const bool wiped = status && status->wiped != 0;
    // The replica may have moved away meanwhile, which says nothing about the device.
    if (status || std::ranges::count(map().groups[group.value].replicas, place) > 0) wiped_[place.device] = wiped;
    co_return wiped;
  }

  Task<Result<void>> check_group(engine::GroupId group) {
    const std::vector<control::ReplicaEntry> places = map().groups[group.value].replicas;
    std::vector<control::ReplicaEntry> others;
    uint64_t applied = 1;  // A new replica is in the map before it has any data.
    for (const control::ReplicaEntry& place : places) {
      if (!co_await is_wiped(group, place)) {
        others.push_back(place);
        continue;
      }
      const std::optional<Status> status = co_await probe(group, place, 0);
      if (status) applied = std::max<uint64_t>(applied, status->applied);
    }
    if (others.size() == places.size()) co_return Result<void>();
    for (const control::ReplicaEntry& place : others) {
      const std::optional<Status> status = co_await probe(group, place, applied);
      if (status && status->wiped == 0) co_return Result<void>();
    }
    co_return refusal();
  }

  // While a position moves, either its owner or its source may have the fragment.
  Task<bool> needs_wiped_device(engine::ChunkId fragment) {
    const engine::GroupId group = map().group_of_chunk(fragment);
    const erasure::Holder owner = erasure::owner_of(map(), group);
    const std::optional<erasure::Holder> source = erasure::source_of(map(), group);
    const bool is_owner_wiped = co_await is_wiped(group, owner.place);
    if (!source) co_return is_owner_wiped;
    const bool is_source_wiped = co_await is_wiped(group, source->place);
    if (is_owner_wiped == is_source_wiped) co_return is_owner_wiped;
    const erasure::Holder other = is_owner_wiped ? *source : owner;
    if (fragments().is_down(other)) co_return true;
    const auto found =
        co_await fragments().read_at(other, fragment, {}, erasure::Use::rebuild, within(kStripeCheckTimeout));
    co_return !found;
  }

  Task<Result<void>> check_stripe(engine::ChunkId stripe, control::ErasureCode code) {
    erasure::Positions excluded = 0;
    for (uint32_t position = 0; position < code.width(); ++position) {
      if (co_await needs_wiped_device(control::fragment_of(stripe, position)))
        excluded |= erasure::position_bit(position);
    }
    if (excluded == 0) co_return Result<void>();
    if (code.width() - static_cast<uint32_t>(std::popcount(excluded)) < code.data) co_return refusal();
    const auto found = co_await erasure::gather(&fragments(), stripe, {}, excluded, 0, erasure::Use::rebuild,
                                                within(kStripeCheckTimeout));
    if (!found) co_return refusal();
    co_return Result<void>();
  }

  const Base& base_;
  const client::CallContext context_;
  std::map<Id128, bool> wiped_;  // by device
  std::set<engine::GroupId> checked_;
};

}  // namespace

Task<Result<std::optional<size_t>>> find_lost_run(const Base* base, std::vector<DataRef> runs, UploadCheck level,
                                                  client::CallContext context) {
  const bool checks_all = level == UploadCheck::all_chunks;
  SuspectChunks suspects(*base, context);
  HolderCheck holders(*base, context);
  WipedHolderCheck wiped(*base, context);
  if (checks_all) co_await suspects.list();
  if (level == UploadCheck::corruption) CO_TRY(co_await suspects.list_holders(runs));
  for (const bool is_last_pass : {false, true}) {
    for (size_t i = 0; i < runs.size(); ++i) {
      if (runs[i].size == 0) continue;
      CO_TRY(co_await base->yield(context.cancel));
      const bool is_suspect = checks_all || suspects.affect(runs[i]);
      const Result<void> stored = co_await (is_suspect ? suspects.check_stored(runs[i]) : holders.check(runs[i]));
      if (stored.code() == Errc::device_fenced || (stored.code() == Errc::io_error && !is_suspect))
        co_return Error(Errc::unavailable, "a device with uploaded data is missing or has failed; see cairn health");
      if (is_data_loss(stored.code())) co_return std::optional(i);
      CO_TRY(stored);
      CO_TRY(co_await wiped.check(runs[i]));
    }
    if (is_last_pass || !checks_all || !co_await suspects.list()) break;
  }
  co_return std::optional<size_t>();
}

}  // namespace cairn::object
