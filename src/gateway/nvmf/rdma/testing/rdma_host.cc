#include "gateway/nvmf/rdma/testing/rdma_host.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/assert.h"
#include "gateway/nvmf/wire_bytes.h"

namespace cairn::nvmf {

using srpc::rdma::CmEvent;

namespace {

constexpr uint64_t kReceive = uint64_t{1} << 32;
constexpr uint32_t kDepth = 128;
constexpr Duration kPatience = seconds(30);

}  // namespace

RdmaHost::RdmaHost(Reactor& reactor, srpc::rdma::Verbs& verbs, srpc::rdma::ConnectionManager& manager,
                   std::string device, Options options)
    : reactor_(reactor),
      manager_(manager),
      options_(std::move(options)),
      memory_(*mem::Arena::create(kDataOffset + kPieces * kPieceBytes)),
      device_(*verbs.open(device)),
      domain_(*device_->make_domain()),
      registered_(*domain_->register_memory(memory_.memory(), {.remote_read = true, .remote_write = true})),
      completions_(*device_->make_channel()),
      queue_(*device_->make_cq(4 * kDepth, *completions_)) {}

RdmaHost::~RdmaHost() {
  qp_.reset();
  id_.reset();
}

void RdmaHost::leave() {
  qp_.reset();
  id_.reset();
  std::array<srpc::rdma::WorkCompletion, 16> left;
  while (*queue_->poll(left) > 0) {
  }
  arrived_.clear();
  over_ = false;
}

RdmaRequest RdmaHost::request(uint16_t queue_id) const {
  return {.queue_id = queue_id,
          .receive_queue_size = static_cast<uint16_t>(options_.entries),
          .send_queue_size = static_cast<uint16_t>(options_.entries - 1)};
}

Task<std::optional<CmEvent>> RdmaHost::event() {
  const Time end = reactor_.now() + kPatience;
  while (reactor_.now() < end) {
    CmEvent event;
    if (*events_->take_event(event)) co_return event;
    (void)co_await reactor_.sleep(microseconds(20));
  }
  co_return std::nullopt;
}

Task<bool> RdmaHost::open(Address to, RdmaRequest request) {
  events_ = *manager_.make_channel();
  id_ = *events_->make_id();
  ASSERT(id_->resolve_address({}, to, seconds(5)));
  if ((co_await event())->kind != CmEvent::Kind::address_resolved) co_return false;
  ASSERT(id_->resolve_route(seconds(5)));
  if ((co_await event())->kind != CmEvent::Kind::route_resolved) co_return false;
  qp_ = *device_->make_qp(*domain_, *queue_, {.sends = kDepth, .receives = kDepth}, nullptr);
  ASSERT(id_->ready(*qp_, {.remote_read = true, .remote_write = true}));
  for (size_t i = 0; i < options_.entries; ++i) post_receive(i);
  ASSERT(id_->connect(*qp_, {.private_data = bytes_of(request), .reads_answered = 16}));
  const auto answer = co_await event();
  if (!answer || answer->kind != CmEvent::Kind::connect_response) {
    if (answer && answer->private_data.size() >= sizeof(RdmaReject)) {
      refusal_ = read_at<RdmaReject>(answer->private_data, 0).status;
    }
    co_return false;
  }
  accepted_ = read_at<RdmaAccept>(answer->private_data, 0);
  // The target may have ended the connection since it accepted.
  co_return id_->ready(*qp_, {.remote_read = true, .remote_write = true}) && id_->establish();
}

// --- Commands ---

void RdmaHost::post_receive(size_t index) {
  const auto slot =
      memory_.memory().subspan(kDataOffset / 2 + index * sizeof(CompletionEntry), sizeof(CompletionEntry));
  (void)qp_->post(
      srpc::rdma::ReceiveRequest{.id = kReceive | index, .local = slot, .local_key = registered_->local_key()});
}

SglDescriptor RdmaHost::describe(uint16_t command_id, size_t bytes) const {
  const auto* const at = memory_.memory().data() + kDataOffset + command_id % kPieces * kPieceBytes;
  const uint32_t key = registered_->remote_key();
  SglDescriptor descriptor{.address = reinterpret_cast<uintptr_t>(at), .type = SglDescriptor::keyed};
  descriptor.length = static_cast<uint32_t>(bytes) | key << 24;
  for (size_t i = 0; i < 3; ++i) descriptor.more[i] = static_cast<uint8_t>(key >> (8 * i + 8));
  return descriptor;
}

uint16_t RdmaHost::post(Command command, Data data) {
  command.cid = next_id_++;
  if (!data.out.empty() && data.in_capsule) {
    command.data = {.length = static_cast<uint32_t>(data.out.size()), .type = SglDescriptor::in_capsule};
    send(command, data.out);
    return command.cid;
  }
  ASSERT(data.out.size() <= kPieceBytes && data.wanted <= kPieceBytes);
  std::ranges::copy(data.out, piece(command.cid).begin());
  command.data = describe(command.cid, std::max(data.out.size(), data.wanted));
  send(command);
  return command.cid;
}

void RdmaHost::send(const Command& command, std::span<const std::byte> behind, size_t bytes) {
  const auto slot = memory_.memory().subspan(sent_++ % (kDataOffset / 2 / kSlot) * kSlot, kSlot);
  std::ranges::copy(bytes_of(command), slot.begin());
  std::ranges::copy(behind, slot.begin() + sizeof command);
  (void)qp_->post(srpc::rdma::SendRequest{
      .id = sent_, .local = slot.first(bytes + behind.size()), .local_key = registered_->local_key()});
}

void RdmaHost::look() {
  std::array<srpc::rdma::WorkCompletion, 16> found;
  while (const size_t n = *queue_->poll(found)) {
    for (const auto& completion : std::span(found).first(n)) {
      if (completion.status != srpc::rdma::CompletionStatus::success) {
        over_ = true;
      } else if ((completion.id & kReceive) != 0) {
        const size_t index = completion.id & ~kReceive;
        arrived_.push_back(
            read_at<CompletionEntry>(memory_.memory(), kDataOffset / 2 + index * sizeof(CompletionEntry)));
        if (!receives_stay_away_) post_receive(index);
      }
    }
  }
  CmEvent event;
  while (*events_->take_event(event)) over_ = over_ || event.kind == CmEvent::Kind::disconnected;
}

Task<std::optional<CompletionEntry>> RdmaHost::next() {
  const Time end = reactor_.now() + kPatience;
  for (;;) {
    look();
    if (!arrived_.empty()) {
      const CompletionEntry first = arrived_.front();
      arrived_.erase(arrived_.begin());
      co_return first;
    }
    if (over_) co_return std::nullopt;
    ASSERT(reactor_.now() < end);
    (void)co_await reactor_.sleep(microseconds(20));
  }
}

Task<bool> RdmaHost::ended() {
  const Time end = reactor_.now() + kPatience;
  while (!over_ && reactor_.now() < end) {
    look();
    (void)co_await reactor_.sleep(microseconds(20));
  }
  co_return over_;
}

Task<RdmaHost::Reply> RdmaHost::connect(std::string subsystem, uint16_t queue_id, uint16_t controller_id) {
  ConnectData data;
  std::ranges::fill(data.host_id, options_.id);
  data.controller_id = controller_id;
  set_text(data.subsystem_nqn, subsystem, '\0');
  set_text(data.host_nqn, options_.nqn, '\0');
  Command command{.opcode = Admin::fabrics, .nsid = Fabrics::connect};
  command.cdw10 = uint32_t{queue_id} << 16;
  command.cdw11 = options_.entries - 1;
  command.cdw12 = options_.keep_alive_ms;
  co_return co_await call(command, {.out = to_bytes(data), .in_capsule = false});
}

Task<RdmaHost::Reply> RdmaHost::call(Command command, Data data) {
  const size_t wanted = data.wanted;
  const uint16_t id = post(command, std::move(data));
  const auto completion = co_await next();
  if (!completion) co_return Reply{.lost = true};
  ASSERT(completion->cid == id);
  Reply reply{.status = static_cast<uint16_t>(completion->status >> 1 & 0x7ff), .result = completion->result};
  if (reply.status == 0) {
    const auto from = piece(id).first(wanted);
    reply.data.assign(from.begin(), from.end());
  }
  co_return reply;
}

}  // namespace cairn::nvmf
