#include "srpc/rdma/rail.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <utility>

#include "base/assert.h"
#include "base/log.h"

namespace cairn::srpc::rdma {
namespace {

// Of a completion queue, unless the device can't or a connection needs more.
constexpr uint32_t kQueueDepth = 4096;
constexpr size_t kPollBatch = 64;
// Limits of a device or of memory, which keep it from having a shared queue, don't change soon.
constexpr Duration kSharedRetry = seconds(60);

}  // namespace

Rail::Rail(Reactor& reactor, RdmaMetrics& metrics, const Device& device, Events& events, const QueueOptions& options)
    : reactor_(reactor),
      metrics_(metrics),
      device_(device),
      events_(events),
      options_(options),
      ear_(*this),
      grace_(&on_grace, this) {
  // All of them may be filled through one completion queue. And a device may have no such thing.
  const DeviceLimits& limits = device.limits();
  options_.shared_slots = std::min(
      {options_.shared_slots, SharedReceives::kMost, limits.shared_queue_depth, limits.completion_queue_depth / 2});
  if (options_.shared_slots < kMinSlots || !device.has(Role::server)) options_.shared_slots = 0;
}

Rail::~Rail() {
  close();
  if (up_) metrics_.rails_up.add(-1);
}

void Rail::close() {
  reactor_.disarm(grace_);
  if (channel_poll_ != nullptr) std::exchange(channel_poll_, nullptr)->let_go();
  if (news_poll_ != nullptr) std::exchange(news_poll_, nullptr)->let_go();
}

Result<Rail::Choice> Rail::choose(const Address& local) {
  if (removed_) return Error(Errc::unavailable, device_.name() + ": the device was removed; restart to use it again");
  auto port = device_.port();
  if (!port) {
    metrics_.setup_failed(port.error());
    return device_.explain(port.error());
  }
  auto gid = choose_gid(port->facts, local);
  const bool has_address = gid || gid.error().problem != GidProblem::wrong_address;
  if (!has_address) gid = choose_gid(port->facts);
  if (!gid) {
    metrics_.setup_failed(gid.error().problem);
    return Error(Errc::unavailable, gid.error().to_string());
  }
  if (const auto index = device_.options().gid_index; index && !port->facts.iwarp) {
    const auto wanted = std::ranges::find(port->facts.gids, *index, &Gid::index);
    if (wanted == port->facts.gids.end()) {
      metrics_.setup_failed(GidProblem::no_gid);
      return Error(Errc::unavailable,
                   fmt::format("{}: GID index {} is empty; choose another, or none", describe(port->facts), *index));
    }
    gid->index = *index;
    gid->gid = wanted->bytes;
    gid->type = wanted->type;
    gid->why = fmt::format("{} {}", gid_type_name(wanted->type), gid_text(wanted->bytes));
  }
  if (channel_ != nullptr) port_came_back();
  if (device_.options().mtu != 0) gid->path_mtu_bytes = std::min(gid->path_mtu_bytes, device_.options().mtu);
  return Choice{*std::move(port), *std::move(gid), has_address};
}

VerbResult<void> Rail::open() {
  if (channel_ != nullptr) return {};
  TRY(auto news, device_.open_again());
  TRY(channel_, device_.verbs().make_channel());
  news_ = std::move(news);
  news_poll_ = stream::SocketPoll::make(reactor_, news_->async_fd(), ear_);
  news_poll_->arm_in();
  channel_poll_ = stream::SocketPoll::make(reactor_, channel_->fd(), *this);
  channel_poll_->arm_in();
  port_came_back();
  return {};
}

VerbResult<Rail::Queue*> Rail::reserve(uint32_t completions) {
  const auto fits = [&](const auto& queue) { return !queue->broken && queue->depth - queue->reserved >= completions; };
  const auto is_spent = [](const auto& queue) { return queue->broken && queue->reserved == 0; };
  auto found = std::ranges::find_if(queues_, fits);
  if (found == queues_.end()) {
    TRY(auto made, make_queue(completions));
    // Devices have only so many. The others keep their places: poll() may be walking them.
    found = std::ranges::find_if(queues_, is_spent);
    if (found == queues_.end()) found = queues_.emplace(found);
    *found = std::move(made);
  }
  (*found)->reserved += completions;
  return found->get();
}

VerbResult<std::unique_ptr<Rail::Queue>> Rail::make_queue(uint32_t at_least) {
  auto queue = std::make_unique<Queue>();
  const uint32_t most = device_.limits().completion_queue_depth - options_.shared_slots;
  queue->depth = std::max(at_least, std::min(kQueueDepth, most));
  TRY(queue->cq, device_.verbs().make_cq(queue->depth + options_.shared_slots, *channel_));
  // A device that can't tell of completions is found out now, while the connection can still be another.
  TRY(queue->cq->request_notification());
  queue->armed = true;
  return queue;
}

SlotMemory& Rail::slots(Role role, bool shares, uint32_t count) {
  auto& slots = slots_[static_cast<size_t>(role)][shares ? 1 : 0];
  if (slots == nullptr) {
    slots = std::make_unique<SlotMemory>(device_.domain(role), metrics_, size_t{count} * options_.slot_bytes);
  }
  return *slots;
}

SharedReceives* Rail::shared() {
  if (options_.shared_slots == 0) return nullptr;
  if (shared_ != nullptr && shared_->worn_out() && shared_->empty()) shared_.reset();
  if (shared_ == nullptr) make_shared();
  if (shared_ == nullptr || shared_->worn_out()) return nullptr;
  if (shared_->has_room()) return shared_.get();
  metrics_.shared_shortages.add();
  return nullptr;
}

void Rail::make_shared() {
  const Time now = reactor_.now();
  if (now < next_shared_) return;
  auto made = SharedReceives::make(device_, metrics_, ++shared_made_, options_.shared_slots, options_.slot_bytes);
  if (made) {
    shared_ = *std::move(made);
    return;
  }
  next_shared_ = now + kSharedRetry;
  LOG(warn, "srpc: {}; its connections don't use a shared receive queue", device_.explain(made.error()).message());
}

size_t Rail::poll(size_t budget, bool& drained) {
  size_t total = 0;
  // By index: what completes may lead to another connection, and another queue.
  for (size_t q = 0; q < queues_.size(); ++q) {
    Queue* const queue = queues_[q].get();
    if (queue->reserved == 0 || queue->broken) continue;
    for (;;) {
      if (total >= budget) {
        drained = false;
        return total;
      }
      std::array<WorkCompletion, kPollBatch> completions;
      const auto found = queue->cq->poll(completions);
      if (!found) {
        queue->broken = true;
        fail(fmt::format("{}: {}", device_.name(), found.error().to_string()));
        break;
      }
      if (*found > 0) metrics_.polls.add();
      for (size_t i = 0; i < *found; ++i) hand_on(completions[i]);
      total += *found;
      if (*found < completions.size()) break;
    }
  }
  return total;
}

void Rail::hand_on(const WorkCompletion& completion) {
  // Connections are numbered from 1.
  if (completion.id >> 32 != 0) return events_.on_completion(completion);
  if (shared_ != nullptr) shared_->on_completion(completion);
}

bool Rail::arm() {
  for (const auto& queue : queues_) {
    if (queue->reserved == 0 || queue->armed || queue->broken) continue;
    if (auto armed = queue->cq->request_notification(); !armed) {
      // It can't be waited for, and whoever sleeps would never know.
      queue->broken = true;
      fail(fmt::format("{}: {}", device_.name(), armed.error().to_string()));
      return false;
    }
    queue->armed = true;
  }
  bool drained = true;
  return poll(SIZE_MAX, drained) == 0;
}

void Rail::take_events() {
  for (;;) {
    const auto taken = channel_->take_event();
    if (taken && !*taken) return;
    // Whichever queue it was, and also if the event can't be had: one that is armed twice tells twice, at worst.
    for (const auto& queue : queues_) queue->armed = false;
    if (!taken) return fail(fmt::format("{}: {}", device_.name(), taken.error().to_string()));
    metrics_.events.add();
  }
}

// --- The port ---

void Rail::hear_news() {
  for (;;) {
    const auto news = news_->take_news();
    if (!news || news->event == AsyncEvent::none) return;
    if (news->event == AsyncEvent::device_fatal) {
      removed_ = true;
      port_went_down();
      return fail(device_.name() + ": the device was removed or has failed");
    }
    if (news->port != device_.options().port) continue;
    if (news->event == AsyncEvent::port_error) port_went_down();
    if (news->event == AsyncEvent::port_active) port_came_back();
  }
}

void Rail::port_went_down() {
  if (!up_) return;
  up_ = false;
  metrics_.rails_up.add(-1);
  metrics_.port_losses.add();
  reactor_.arm_in(grace_, options_.port_grace);
  LOG(warn, "srpc: {} went down", device_.name());
}

void Rail::port_came_back() {
  if (up_) return;
  up_ = true;
  metrics_.rails_up.add(1);
  reactor_.disarm(grace_);
}

void Rail::on_grace(void* self) {
  auto& rail = *static_cast<Rail*>(self);
  // News may be lost, or late.
  const auto port = rail.device_.port();
  if (port && port->facts.state == PortState::active) return rail.port_came_back();
  rail.fail(rail.device_.name() + ": the port went down and stayed down");
}

void Rail::fail(const std::string& why) {
  if (shared_ != nullptr) shared_->wear_out();
  events_.on_rail_failed(*this, why);
}

}  // namespace cairn::srpc::rdma
