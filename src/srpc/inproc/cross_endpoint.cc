#include "srpc/inproc/cross_endpoint.h"

#include <utility>

#include "base/assert.h"
#include "mem/loan.h"

namespace cairn::srpc::inproc {
namespace {

// Messages delivered in one round; the rest waits for the next, so that others get their turn.
constexpr size_t kCrossBudget = 64;

}  // namespace

void Parcel::arrive(RemoteWork& work) {
  std::unique_ptr<Parcel> self(&static_cast<Parcel&>(work));
  CrossLink::Side& side = self->link->side(self->to);
  if (side.endpoint != nullptr) {
    side.endpoint->receive(std::move(self));
  } else if (self->what == What::close) {
    (new Parcel(self->link, 1 - self->to, What::closed))->send();
  }
}

CrossEndpoint::CrossEndpoint(const Context& context, std::shared_ptr<CrossLink> link, int side, std::string peer)
    : context_(context),
      link_(std::move(link)),
      side_(side),
      peer_(std::move(peer)),
      last_received_(context_.reactor.now()),
      blocked_since_(context_.reactor.now()),
      posted_(context_.reactor, &on_posted, this) {
  ASSERT(own().reactor == &context_.reactor);
  own().endpoint = this;
}

CrossEndpoint::~CrossEndpoint() {
  own().endpoint = nullptr;
  if (!told_peer_) tell(Parcel::What::close);
}

void CrossEndpoint::start(EndpointEvents& events) {
  ASSERT(events_ == nullptr);
  events_ = &events;
  posted_.post();
}

size_t CrossEndpoint::queued_bytes() const {
  return link_->sides[static_cast<size_t>(side_)].undelivered.load(std::memory_order_relaxed);
}

// --- Sending ---

void CrossEndpoint::send(Header header, std::span<const std::byte> metadata, mem::BufChain&& data, mem::BufChain&&) {
  ASSERT(metadata.size() <= kMaxMetadata && data.size() <= kMaxData);
  if (!open_ || peer_closed_) return;
  auto parcel = std::make_unique<Parcel>(link_, 1 - side_, Parcel::What::message);
  header.metadata_bytes = static_cast<uint16_t>(metadata.size());
  header.data_bytes = static_cast<uint32_t>(data.size());
  parcel->header = header;
  parcel->metadata.assign(metadata.begin(), metadata.end());
  parcel->data = mem::lend(context_.pool, std::move(data));
  parcel->weight = kHeaderBytes + metadata.size() + parcel->data.size();
  if (own().undelivered.fetch_add(parcel->weight) == 0) blocked_since_ = context_.reactor.now();
  parcel.release()->send();
}

void CrossEndpoint::tell_when_sent() {
  // The other side looks at these two in the opposite order, so one of us sees both.
  own().wants_drained.store(true);
  if (own().undelivered.load() > 0 || !own().wants_drained.exchange(false)) return;
  drained_ = true;
  posted_.post();
}

// --- Receiving ---

void CrossEndpoint::receive(std::unique_ptr<Parcel> parcel) {
  switch (parcel->what) {
    case Parcel::What::message:
      if (!open_) return;  // and what it carried goes home
      last_received_ = context_.reactor.now();
      parcel->header.batch = 0;
      inbox_.push_back(std::move(parcel));
      // In place of a post: this is a round's turn already. Behind others, it waits for its own.
      if (inbox_.size() == 1) return deliver();
      break;
    case Parcel::What::drained:
      if (open_ && events_ != nullptr) events_->on_sent();
      return;
    case Parcel::What::close:
      tell(Parcel::What::closed);
      peer_closed_ = true;
      paused_ = false;  // a paused end that waits for its peer to read would never hear of it
      break;
    case Parcel::What::closed:
      answered_ = true;
      break;
  }
  posted_.post();
}

void CrossEndpoint::deliver() {
  if (events_ == nullptr) return;
  if (std::exchange(drained_, false) && open_) events_->on_sent();
  for (size_t n = 0; n < kCrossBudget && open_ && !paused_ && !inbox_.empty(); ++n) {
    const std::unique_ptr<Parcel> parcel = std::move(inbox_.front());
    inbox_.pop_front();
    if (other().undelivered.fetch_sub(parcel->weight) == parcel->weight && other().wants_drained.exchange(false)) {
      tell(Parcel::What::drained);
    }
    Incoming message{parcel->header, parcel->metadata, std::move(parcel->data), false, last_received_};
    events_->on_message(message);
  }
  if (open_ && !inbox_.empty()) {
    if (!paused_) posted_.post();
    return;
  }
  // The end comes behind what was sent before it, and when the other side has no parcel for us any more.
  const bool nothing_comes = told_peer_ ? answered_ : peer_closed_;
  if (!nothing_comes || told_closed_) return;
  told_closed_ = true;
  told_peer_ = true;  // if not, it has closed itself
  if (std::exchange(open_, false)) close_ = {CloseReason::peer_closed, peer_ + " closed the connection"};
  inbox_.clear();
  events_->on_closed(close_);
}

void CrossEndpoint::resume() {
  paused_ = false;
  posted_.post();
}

void CrossEndpoint::close(Close close) {
  if (!open_) return;
  open_ = false;
  close_ = std::move(close);
  inbox_.clear();
  if (!std::exchange(told_peer_, true)) tell(Parcel::What::close);
  posted_.post();
}

EndpointStatus CrossEndpoint::status() const {
  return {.last_received = paused_ ? context_.reactor.now() : last_received_,
          .receiving_since = Time::never(),
          .send_blocked_since = queued_bytes() == 0 ? Time::never() : blocked_since_};
}

}  // namespace cairn::srpc::inproc
