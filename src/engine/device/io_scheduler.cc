#include "engine/device/io_scheduler.h"

#include <algorithm>

#include "base/assert.h"
#include "base/units.h"

namespace cairn::engine {
namespace {

constexpr std::array<int64_t, 4> kClassWeights{8, 4, 2, 1};
constexpr Duration kTargetDiskLatency = milliseconds(60);
constexpr double kDepthStep = 0.25;
constexpr uint64_t kBacklogBytes = 8 * kMiB;
constexpr Duration kStarvedAfter = milliseconds(250);
constexpr Duration kBeyondHelpAfter = seconds(2);
constexpr Duration kLongestCacheDrain = milliseconds(250);
constexpr Duration kTimeBetweenSteps = milliseconds(500);  // also to the first of the next large write
constexpr Duration kClientMemory = milliseconds(200);      // in virtual time: some 20 requests of other classes

// The slow end of sound hard disks: 12 ms for a seek, and 100 MB/s.
constexpr Duration kNominalSeek = milliseconds(12);
Duration nominal_cost(const IoRequest& request) {
  return kNominalSeek + nanoseconds(static_cast<int64_t>(request.length) * 10);
}

bool is_step_of_large_write(const IoRequest* request) {
  return request->io_class == IoClass::journal && !request->durable;
}

}  // namespace

void IoScheduler::add(Queued queued) {
  ASSERT(queued.request->op != IoRequest::Op::discard);
  Lane& lane = lanes_[static_cast<size_t>(queued.request->io_class)];
  // An idle class saves up no credit.
  if (lane.waiting.empty()) lane.start_tag = std::max(lane.start_tag, virtual_time_);
  lane.waiting.push_back(queued);
  lane.bytes += queued.request->length;
}

bool IoScheduler::has_room(Time now) const {
  if (in_flight_.size() >= static_cast<size_t>(depth_)) return false;
  if (in_flight_.empty() || now - in_flight_.back().sent >= kStarvedAfter) return true;
  // A disk prefers requests near its head, so a stream can starve a distant one. Letting the disk run dry ends that.
  return std::ranges::none_of(in_flight_, [now](const InFlight& one) {
    return now - one.sent >= kStarvedAfter && now - one.sent < kBeyondHelpAfter;
  });
}

std::optional<IoScheduler::Queued> IoScheduler::next(Time now) {
  // A client's request waits for all that the disk has already got, so beside clients it gets few reads of others. The
  // journal waits three times for a large write: for the data, a flush and the record. So then it also gets few writes.
  // Clients that fill the queue by themselves gain nothing by that, and need the write-back.
  const Lane& journal = lanes_[static_cast<size_t>(IoClass::journal)];
  const Lane& client = lanes_[static_cast<size_t>(IoClass::client)];
  const bool favours_clients = virtual_time_ - std::max(journal.start_tag, client.start_tag) < kClientMemory &&
                               journal.waiting.size() + client.waiting.size() < kMinDepth;
  const bool holds_writes =
      now < next_step_by_ || std::ranges::any_of(in_flight_, is_step_of_large_write, &InFlight::request);
  const auto yields = [holds_writes](const IoRequest* request) {
    return request->io_class > IoClass::client && (holds_writes || request->op == IoRequest::Op::read);
  };
  const bool holds =
      favours_clients && std::ranges::count_if(in_flight_, yields, &InFlight::request) >= static_cast<int>(depth_ / 4);
  Lane* first = nullptr;
  for (Lane& lane : lanes_) {
    if (lane.waiting.empty() || (holds && yields(lane.waiting.front().request))) continue;
    if (first == nullptr || lane.start_tag < first->start_tag) first = &lane;
  }
  if (first == nullptr || !has_room(now)) return std::nullopt;
  const Queued queued = first->waiting.front();
  const IoRequest& request = *queued.request;
  first->waiting.pop_front();
  first->bytes -= request.length;
  virtual_time_ = std::max(virtual_time_, first->start_tag);
  first->start_tag = virtual_time_ + nominal_cost(request) / kClassWeights[static_cast<size_t>(request.io_class)];
  add_in_flight(request, now);
  return queued;
}

void IoScheduler::add_in_flight(const IoRequest& request, Time now) { in_flight_.push_back({&request, now, work_}); }

std::optional<Duration> IoScheduler::complete(const IoRequest& request, Time now) {
  const bool is_saturated = std::ranges::any_of(lanes_, [](const Lane& lane) { return !lane.waiting.empty(); });
  if (is_saturated) saturated_at_ = now;
  if (is_step_of_large_write(&request)) next_step_by_ = now + kTimeBetweenSteps;
  work_ = work_ + nominal_cost(request);
  if (request.op == IoRequest::Op::write) unflushed_ = std::min(unflushed_ + nominal_cost(request), kLongestCacheDrain);
  // Without FUA, a durable write also waits for all that is in the disk's cache.
  if (request.durable || request.op == IoRequest::Op::flush) {
    work_ = work_ + unflushed_;
    unflushed_ = {};
  }
  const auto found = std::ranges::find(in_flight_, &request, &InFlight::request);
  if (found == in_flight_.end()) return std::nullopt;
  // Arrays and network disks serve many requests at once, and get as many as they serve in time.
  if (now - found->sent > kTargetDiskLatency) {
    depth_ = std::max<double>(depth_ - kDepthStep, kMinDepth);
  } else if (is_saturated && in_flight_.size() >= static_cast<size_t>(depth_)) {
    depth_ = std::min<double>(depth_ + kDepthStep, kMaxDepth);
  }
  const Duration load = work_ - found->work_before - kNominalSeek;
  in_flight_.erase(found);
  if (in_flight_.empty()) work_ = {};
  return load;
}

bool IoScheduler::has_read_backlog() const {
  const Lane& reads = lanes_[static_cast<size_t>(IoClass::client)];
  return reads.waiting.size() >= kBacklogRequests || reads.bytes >= kBacklogBytes;
}

}  // namespace cairn::engine
