#include "srpc/rdma/testing/fake_connection_manager.h"

#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "base/assert.h"
#include "srpc/rdma/testing/fake_objects.h"

namespace cairn::srpc::rdma::testing {
namespace {

constexpr size_t kRequestBytes = 56;
constexpr size_t kAnswerBytes = 196;
constexpr size_t kRefusalBytes = 148;

// The port that has the address; 0: none.
uint8_t port_at(const FakeDevice& device, const Address& address) {
  for (const Port& port : device.ports) {
    if (device.address(port.facts.port, address.port()) == address) return port.facts.port;
  }
  return 0;
}

std::vector<std::byte> padded(std::span<const std::byte> bytes, size_t size, const FakeDevice& device) {
  std::vector<std::byte> all(bytes.begin(), bytes.end());
  if (!device.spec.iwarp) all.resize(size);
  return all;
}

}  // namespace

VerbResult<std::unique_ptr<CmChannel>> FakeConnectionManager::make_channel() {
  const std::lock_guard lock(host_.fabric_.mutex_);
  if (const int error = host_.fault(Verb::create_event_channel, nullptr)) {
    return failed(Verb::create_event_channel, error);
  }
  return std::make_unique<FakeCmChannel>(host_);
}

// --- FakeCmChannel ---

FakeCmChannel::FakeCmChannel(FakeHost& h) : host(h), event_(::eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC | EFD_SEMAPHORE)) {
  ++host.objects_.event_channels;
}

FakeCmChannel::~FakeCmChannel() {
  const std::lock_guard lock(host.fabric_.mutex_);
  if (ids != 0) host.fabric_.blame("an event channel was destroyed before its ids");
  --host.objects_.event_channels;
}

VerbResult<std::unique_ptr<CmId>> FakeCmChannel::make_id() {
  const std::lock_guard lock(host.fabric_.mutex_);
  if (const int error = host.fault(Verb::create_id, nullptr)) return failed(Verb::create_id, error);
  return std::make_unique<FakeCmId>(*this);
}

VerbResult<bool> FakeCmChannel::take_event(CmEvent& event) {
  // What it held goes without the lock: a request that nobody took refuses, and wants it.
  event = {};
  const std::lock_guard lock(host.fabric_.mutex_);
  // Only with an event, or the look after an earlier connection's end could use up a fault meant for the next one.
  if (const int error = events_.empty() ? 0 : host.fault(Verb::get_cm_event, nullptr))
    return failed(Verb::get_cm_event, error);
  uint64_t one = 0;
  // Events that were dropped have left the descriptor readable.
  while (::read(event_.get(), &one, sizeof one) == sizeof one) {
    if (events_.empty()) continue;
    event = std::move(events_.front());
    events_.pop_front();
    return true;
  }
  return false;
}

void FakeCmChannel::tell(CmEvent event) {
  events_.push_back(std::move(event));
  const uint64_t one = 1;
  ASSERT(::write(event_.get(), &one, sizeof one) == sizeof one);
}

std::vector<CmEvent> FakeCmChannel::drop(const CmId& id) {
  std::vector<CmEvent> dropped;
  for (CmEvent& event : events_) {
    if (event.id == &id) dropped.push_back(std::move(event));
  }
  std::erase_if(events_, [&](const CmEvent& event) { return event.id == &id; });
  return dropped;
}

// --- FakeCmId ---

FakeCmId::FakeCmId(FakeCmChannel& channel) : channel_(&channel), host_(channel.host) {
  ++channel_->ids;
  ++host_.objects_.connection_ids;
  host_.fabric_.connection_ids_.push_back(this);
}

FakeCmId::~FakeCmId() {
  // Requests among them refuse, and want the lock.
  std::vector<CmEvent> dropped;
  const std::lock_guard lock(host_.fabric_.mutex_);
  part();
  dropped = channel_->drop(*this);
  std::erase(host_.fabric_.connection_ids_, this);
  --channel_->ids;
  --host_.objects_.connection_ids;
}

VerbResult<void> FakeCmId::call(Verb verb, bool valid) const {
  if (const int error = host_.fault(verb, device_)) return failed(verb, error);
  if (!valid) return failed(verb, EINVAL);
  return {};
}

void FakeCmId::say(CmEvent event) {
  const auto& to = static_cast<const FakeCmId&>(*event.id);
  if (!host_.dead_ && !to.host_.dead_) to.channel_->tell(std::move(event));
}

void FakeCmId::device_removed(const FakeDevice& device) {
  if (device_ != &device || state_ == State::asked) return;
  channel_->tell({.kind = CmEvent::Kind::device_removed, .id = this});
}

VerbResult<void> FakeCmId::move_to(CmChannel& channel) {
  const std::lock_guard lock(host_.fabric_.mutex_);
  if (auto called = call(Verb::migrate_id, true); !called) return called;
  std::vector<CmEvent> events = channel_->drop(*this);
  --channel_->ids;
  channel_ = &dynamic_cast<FakeCmChannel&>(channel);
  ++channel_->ids;
  for (CmEvent& event : events) channel_->tell(std::move(event));
  return {};
}

// --- Listening ---

VerbResult<void> FakeCmId::listen(const Address& at, int /*backlog*/) {
  const std::lock_guard lock(host_.fabric_.mutex_);
  if (auto called = call(Verb::bind_addr, state_ == State::idle && at.valid()); !called) return called;
  if (gid_of(at)) {
    const auto found = std::ranges::find_if(host_.devices_, [&](const FakeDevice& d) { return port_at(d, at) != 0; });
    if (found == host_.devices_.end()) return failed(Verb::bind_addr, EADDRNOTAVAIL);
    device_ = &*found;
    port_ = port_at(*found, at);
  }
  local_ = at;
  if (at.port() == 0) local_.set_port(host_.fabric_.next_port_++);
  const bool used = std::ranges::any_of(host_.fabric_.connection_ids_, [&](const FakeCmId* id) {
    return id->state_ == State::listening && &id->host_ == &host_ && id->local_.port() == local_.port();
  });
  if (used) return failed(Verb::bind_addr, EADDRINUSE);
  if (auto called = call(Verb::listen, true); !called) return called;
  state_ = State::listening;
  return {};
}

FakeCmId* FakeCmId::listener() const {
  const auto& ids = host_.fabric_.connection_ids_;
  const auto found = std::ranges::find_if(ids, [&](const FakeCmId* id) {
    if (id->state_ != State::listening || id->local_.port() != remote_.port()) return false;
    if (id->device_ != nullptr) return id->local_ == remote_;
    return std::ranges::any_of(id->host_.devices_, [&](const FakeDevice& d) { return port_at(d, remote_) != 0; });
  });
  return found == ids.end() ? nullptr : *found;
}

// --- Connecting ---

VerbResult<void> FakeCmId::resolve_address(const Address& from, const Address& to, Duration /*timeout*/) {
  const std::lock_guard lock(host_.fabric_.mutex_);
  if (auto called = call(Verb::resolve_addr, state_ == State::idle && to.valid()); !called) return called;
  for (FakeDevice& device : host_.devices_) {
    for (const Port& port : device.ports) {
      const Address own = device.address(port.facts.port, from.port());
      if (device_ != nullptr || device.removed || port.facts.state != PortState::active) continue;
      if (gid_of(from) && own != from) continue;
      device_ = &device;
      port_ = port.facts.port;
      local_ = own;
      if (local_.port() == 0) local_.set_port(host_.fabric_.next_port_++);
    }
  }
  const bool is_there = std::ranges::any_of(host_.fabric_.hosts_, [&](const FakeHost& host) {
    return std::ranges::any_of(host.devices_, [&](const FakeDevice& device) { return port_at(device, to) != 0; });
  });
  if (device_ == nullptr || !is_there) {
    channel_->tell({.kind = CmEvent::Kind::failed, .id = this, .call = Verb::resolve_addr, .error = EHOSTUNREACH});
    return {};
  }
  remote_ = to;
  state_ = State::resolved;
  channel_->tell({.kind = CmEvent::Kind::address_resolved, .id = this});
  return {};
}

VerbResult<void> FakeCmId::resolve_route(Duration /*timeout*/) {
  const std::lock_guard lock(host_.fabric_.mutex_);
  if (auto called = call(Verb::resolve_route, state_ == State::resolved); !called) return called;
  state_ = State::routed;
  channel_->tell({.kind = CmEvent::Kind::route_resolved, .id = this});
  return {};
}

bool FakeCmId::allows(const ConnectOptions& options, size_t private_bytes) const {
  return options.private_data.size() <= private_bytes &&
         options.reads_answered <= device_->spec.limits.reads_answered &&
         options.reads_issued <= device_->spec.limits.reads_issued;
}

FakeCmId::Side FakeCmId::side_of(const VerbsQp& qp, const ConnectOptions& options) const {
  if (!dynamic_cast<const FakeQp&>(qp).speaks_over(*device_)) {
    host_.fabric_.blame("a queue pair was connected over a device that isn't its own");
  }
  return {.gid = device_->ports[port_ - 1U].facts.gids.front().bytes,
          .queue_pair = qp.number(),
          .reads_answered = options.reads_answered,
          .reads_issued = options.reads_issued};
}

VerbResult<void> FakeCmId::connect(const VerbsQp& qp, const ConnectOptions& options) {
  const std::lock_guard lock(host_.fabric_.mutex_);
  const bool valid = state_ == State::routed && allows(options, kRequestBytes);
  if (auto called = call(Verb::connect, valid); !called) return called;
  own_ = side_of(qp, options);
  timeout_ = options.timeout;
  psn_ = host_.fabric_.next_number_++;
  state_ = State::asking;
  if (FakeCmId* const listening = listener()) {
    ask(*listening, options);
  } else {
    state_ = State::ended;
    say({.kind = CmEvent::Kind::failed, .id = this, .call = Verb::connect, .error = ECONNREFUSED});
  }
  return {};
}

void FakeCmId::ask(FakeCmId& listener, const ConnectOptions& options) {
  if (host_.dead_ || listener.host_.dead_) return;
  auto incoming = std::make_unique<FakeCmId>(*listener.channel_);
  incoming->state_ = State::asked;
  for (FakeDevice& device : listener.host_.devices_) {
    if (const uint8_t port = port_at(device, remote_)) {
      incoming->device_ = &device;
      incoming->port_ = port;
    }
  }
  incoming->local_ = remote_;
  incoming->remote_ = host_.claimed_address_.value_or(local_);
  incoming->psn_ = psn_;
  incoming->peer_ = own_;
  incoming->other_ = this;
  other_ = incoming.get();
  say({.kind = CmEvent::Kind::connect_request,
       .id = &listener,
       .incoming = std::move(incoming),
       .private_data = padded(options.private_data, kRequestBytes, *device_),
       .reads_answered = options.reads_issued,
       .reads_issued = options.reads_answered});
}

VerbResult<void> FakeCmId::establish() {
  const std::lock_guard lock(host_.fabric_.mutex_);
  if (auto called = call(Verb::establish, state_ == State::answered && other_ != nullptr); !called) return called;
  state_ = other_->state_ = State::connected;
  say({.kind = CmEvent::Kind::established, .id = other_});
  return {};
}

// --- Queue pairs ---

Path FakeCmId::path() const {
  return {.port = port_,
          .remote_gid = peer_.gid,
          .remote_qpn = peer_.queue_pair,
          .remote_psn = psn_,
          .mtu = device_->ports[port_ - 1U].facts.active_mtu_bytes,
          .reads_answered = std::min(own_.reads_answered, peer_.reads_issued)};
}

Sending FakeCmId::sending() const {
  return {.psn = psn_, .timeout = timeout_, .reads_issued = std::min(own_.reads_issued, peer_.reads_answered)};
}

VerbResult<void> FakeCmId::to_rts(VerbsQp& qp) {
  if (device_->spec.iwarp) return {};
  if (auto set = qp.to_rtr(path()); !set) return set;
  return qp.to_rts(sending());
}

VerbResult<void> FakeCmId::ready(VerbsQp& qp, Access access) {
  State state{};
  {
    const std::lock_guard lock(host_.fabric_.mutex_);
    if (auto called = call(Verb::init_qp_attr, device_ != nullptr && state_ != State::ended); !called) return called;
    state = state_;
  }
  return state == State::answered || state == State::connected ? to_rts(qp) : qp.to_init(port_, access);
}

VerbResult<void> FakeCmId::accept(VerbsQp& qp, const ConnectOptions& options) {
  {
    const std::lock_guard lock(host_.fabric_.mutex_);
    const bool valid = state_ == State::asked && allows(options, kAnswerBytes);
    if (auto called = call(Verb::accept, valid); !called) return called;
    own_ = side_of(qp, options);
    timeout_ = options.timeout;
  }
  if (auto set = to_rts(qp); !set) return set;
  const std::lock_guard lock(host_.fabric_.mutex_);
  // The client may have gone meanwhile.
  if (other_ == nullptr) return failed(Verb::accept, EINVAL);
  other_->peer_ = own_;
  state_ = other_->state_ = State::answered;
  CmEvent answer{.kind = CmEvent::Kind::connect_response,
                 .id = other_,
                 .private_data = padded(options.private_data, kAnswerBytes, *device_),
                 .reads_answered = options.reads_issued,
                 .reads_issued = options.reads_answered};
  if (device_->spec.iwarp) {
    for (const FakeCmId* side : {this, std::as_const(other_)}) {
      FakeQp* const pair = host_.fabric_.find(side->own_.gid, side->own_.queue_pair);
      if (pair != nullptr) pair->connect(side->path(), side->sending());
    }
    state_ = other_->state_ = State::connected;
    answer.kind = CmEvent::Kind::established;
    say({.kind = CmEvent::Kind::established, .id = this});
  }
  say(std::move(answer));
  return {};
}

// --- The end ---

VerbResult<void> FakeCmId::reject(std::span<const std::byte> private_data) {
  const std::lock_guard lock(host_.fabric_.mutex_);
  const bool valid = state_ == State::asked && private_data.size() <= kRefusalBytes;
  if (auto called = call(Verb::reject, valid); !called) return called;
  refuse(private_data);
  return {};
}

void FakeCmId::refuse(std::span<const std::byte> private_data) {
  state_ = State::ended;
  FakeCmId* const refused = std::exchange(other_, nullptr);
  if (refused == nullptr) return;
  refused->state_ = State::ended;
  refused->other_ = nullptr;
  say({.kind = CmEvent::Kind::failed,
       .id = refused,
       .private_data = padded(private_data, kRefusalBytes, *device_),
       .call = Verb::connect,
       .error = ECONNREFUSED});
}

VerbResult<void> FakeCmId::disconnect() {
  const std::lock_guard lock(host_.fabric_.mutex_);
  if (auto called = call(Verb::disconnect, state_ >= State::answered); !called) return called;
  if (state_ != State::connected) {
    part();
  } else {
    end_queue_pairs();
    state_ = State::parting;
    other_->state_ = State::left;
    say({.kind = CmEvent::Kind::disconnected, .id = other_});
  }
  return {};
}

// An iWARP device ends the queue pairs with the connection.
void FakeCmId::end_queue_pairs() {
  if (device_ == nullptr || !device_->spec.iwarp) return;
  for (const Side* side : {&own_, &peer_}) {
    FakeQp* const pair = host_.fabric_.find(side->gid, side->queue_pair);
    if (pair != nullptr) pair->fail();
  }
}

void FakeCmId::part() {
  const State was = std::exchange(state_, State::ended);
  if (other_ == nullptr) return;
  // Who was asked and hasn't accepted yet finds out when it does.
  if (was == State::asked || was == State::answered) return refuse({});
  FakeCmId* const there = std::exchange(other_, nullptr);
  there->state_ = State::ended;
  there->other_ = nullptr;
  if (was == State::connected) end_queue_pairs();
  if (was == State::connected || was == State::left) say({.kind = CmEvent::Kind::disconnected, .id = there});
}

}  // namespace cairn::srpc::rdma::testing
