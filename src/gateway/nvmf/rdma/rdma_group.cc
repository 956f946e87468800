#include "gateway/nvmf/rdma/rdma_group.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "gateway/nvmf/wire_bytes.h"

namespace cairn::nvmf {

using srpc::rdma::CmEvent;
using srpc::rdma::Rail;

namespace {

constexpr size_t kPollBudget = 256;
// Of the pool, for data that hosts may send along with commands.
constexpr size_t kBlockShare = 8;

srpc::rdma::QueueOptions queue_options() {
  return {.slot_bytes = sizeof(Command) + sizeof(CompletionEntry),
          // Hosts come back later than SRPC's clients do, and devices repeat what got lost.
          .port_grace = seconds(5)};
}

}  // namespace

void refuse(srpc::rdma::CmId& id, Refusal why) {
  const RdmaReject answer{.status = static_cast<uint16_t>(why)};
  (void)id.reject(bytes_of(answer));
}

RdmaGroup::RdmaGroup(const Context& context, Server& server)
    : context_(context),
      server_(server),
      rail_metrics_(hidden_),
      queue_pairs_(context.registry.gauge("nvmf_rdma_queue_pairs", "RDMA connections from hosts")),
      abandoned_(context.registry.counter("nvmf_rdma_abandoned_total",
                                          "Queue pairs that couldn't be destroyed and whose memory is never freed")),
      blocks_(context.pool, server.options().limits.rdma_capsule_data, context.pool.total_bytes() / kBlockShare,
              context.registry.gauge("nvmf_rdma_capsule_bytes", "Memory reserved for in-capsule data")) {
  for (const auto& device : context.devices) {
    rails_.push_back(std::make_unique<Rail>(context.reactor, rail_metrics_, *device, static_cast<Rail::Events&>(*this),
                                            queue_options()));
  }
}

RdmaGroup::~RdmaGroup() { ASSERT(channel_ == nullptr && connections_.empty()); }

Result<void> RdmaGroup::open() {
  auto channel = context_.manager.make_channel();
  if (!channel) return Error(Errc::unavailable, channel.error().to_string());
  channel_ = *std::move(channel);
  channel_poll_ = srpc::stream::SocketPoll::make(context_.reactor, channel_->fd(), *this);
  channel_poll_->arm_in();
  context_.reactor.add_poller(*this);
  server_.set_rdma(this);
  return {};
}

void RdmaGroup::close() {
  if (channel_ == nullptr) return;
  ASSERT(connections_.empty());
  server_.set_rdma(nullptr);
  context_.reactor.remove_poller(*this);
  std::exchange(channel_poll_, nullptr)->let_go();
  channel_.reset();
  for (const auto& rail : rails_) rail->close();
}

// --- Coming ---

Rail* RdmaGroup::rail_of(const srpc::rdma::CmId& id) const {
  const auto found = std::ranges::find_if(rails_, [&](const auto& rail) {
    const srpc::rdma::RailOptions& options = rail->device().options();
    return options.device == id.device() && options.port == id.port();
  });
  return found == rails_.end() ? nullptr : found->get();
}

void RdmaGroup::take(Arrival arrival) {
  srpc::rdma::CmId& id = *arrival.id;
  const std::string peer = id.remote().to_string();
  const auto complain = [&](std::string_view why) {
    if (auto left_out = complaints_.open(context_.reactor.now())) {
      LOG(warn, "nvmf: refused an RDMA queue for {}: {}{}", peer, why, *left_out);
    }
  };
  Rail* const rail = rail_of(id);
  const auto moved = id.move_to(*channel_);
  if (rail == nullptr || !moved) {
    complain(moved ? id.device() + " was not present when the node started" : moved.error().to_string());
    return refuse(id, Refusal::no_resources);
  }
  if (!server_.admits_one_more(peer)) return refuse(id, Refusal::no_resources);
  auto connection = std::make_unique<RdmaConnection>(*this, *rail, std::move(arrival.id), next_tag_++);
  if (auto accepted = connection->accept(arrival.queue, arrival.reads); !accepted) {
    complain(accepted.error().message());
    refuse(id, Refusal::no_resources);
    connection->end(CloseReason::refused);
  }
  server_.serve(std::move(connection));
}

block::Origin RdmaGroup::origin_of(const srpc::rdma::CmId& host) const {
  if (!host.is_at_remote()) return block::Origin::foreign;
  return block::origin_of(host.remote(), server_.options().open_networks);
}

void RdmaGroup::add(RdmaConnection& connection) {
  connections_.emplace(connection.tag(), &connection);
  queue_pairs_.add(1);
}

void RdmaGroup::remove(const RdmaConnection& connection) {
  connections_.erase(connection.tag());
  queue_pairs_.add(-1);
}

// --- Working ---

size_t RdmaGroup::poll() {
  size_t work = 0;
  bool drained = true;
  for (const auto& rail : rails_) work += rail->poll(kPollBudget, drained);
  return work;
}

bool RdmaGroup::arm() {
  return std::ranges::all_of(rails_, [](const auto& rail) { return rail->arm(); });
}

void RdmaGroup::on_completion(const srpc::rdma::WorkCompletion& completion) {
  const auto found = connections_.find(static_cast<uint32_t>(completion.id >> 32));
  // Of one that was destroyed before it gave back everything.
  if (found != connections_.end()) found->second->on_completion(completion);
}

void RdmaGroup::on_rail_failed(Rail& rail, const std::string& why) {
  LOG(warn, "nvmf: {}; closing its connections", why);
  for (const auto& [tag, connection] : connections_) {
    if (&connection->rail() == &rail) connection->end(CloseReason::host_closed);
  }
}

void RdmaGroup::on_poll_in(bool /*hung_up*/) {
  for (;;) {
    CmEvent event;
    const auto taken = channel_->take_event(event);
    if (!taken || !*taken) return;
    const bool over = event.kind == CmEvent::Kind::disconnected || event.kind == CmEvent::Kind::failed ||
                      event.kind == CmEvent::Kind::device_removed;
    if (!over) continue;
    const auto found =
        std::ranges::find_if(connections_, [&](const auto& entry) { return &entry.second->id() == event.id; });
    if (found != connections_.end()) found->second->on_disconnected();
  }
}

// --- Going ---

void RdmaGroup::keep(RdmaConnection::Remains remains) {
  abandoned_.add();
  remains_.push_back(std::move(remains));
}

}  // namespace cairn::nvmf
