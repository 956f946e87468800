#include "gateway/nvmf/rdma/send_side.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/assert.h"

namespace cairn::nvmf {

using srpc::rdma::SendRequest;

// Whoever waits for a limit must hear of a completion, so half of each is signaled at the latest.
SendSide::SendSide(const srpc::rdma::Device& device, QueuePair& pair, uint64_t id_base, Owner& owner)
    : device_(device),
      pair_(pair),
      id_base_(id_base),
      owner_(owner),
      sends_(pair.send_depth(), std::max(1U, std::min(pair.send_depth(), pair.shape().reads) / 2), *this) {}

void SendSide::respond(Response response) {
  if (failed_) return;
  Walk walk{.memory = std::move(response.data), .place = response.place};
  responses_.push_back({std::move(response), std::move(walk)});
  post_more();
}

void SendSide::fetch(const mem::BufChain& memory, HostPlace place, Fetch& fetch) {
  ASSERT(!memory.empty());
  if (failed_) {
    fetch.ok = false;
    return fetch.done.set();
  }
  fetches_.push_back({.walk = {.memory = memory, .place = place}, .fetch = &fetch});
  post_more();
}

// --- Posting ---

void SendSide::post_more() {
  while (!failed_ && !sends_.full() && (post_response() || post_fetch())) continue;
}

bool SendSide::post_response() {
  if (responses_posted_ == responses_.size()) return false;
  Outgoing& next = responses_[responses_posted_];
  if (!next.walk.ended()) return post_step(SendRequest::Kind::write, next.walk, false);
  if (responses_posted_ == pair_.shape().entries) return false;
  const auto slot = pair_.responses().subspan(next_slot_ * sizeof(CompletionEntry), sizeof(CompletionEntry));
  // cairn-allow(memcpy): a completion entry
  std::memcpy(slot.data(), &next.response.completion, slot.size());
  if (!post({.kind = SendRequest::Kind::send,
             .local = slot,
             .local_key = pair_.slots_key(),
             .released_key = invalidates_ ? next.response.released_key : std::nullopt,
             .signaled = true,
             .inlined = slot.size() <= pair_.verbs().inline_bytes()})) {
    return false;
  }
  ++responses_posted_;
  next_slot_ = (next_slot_ + 1) % pair_.shape().entries;
  return true;
}

bool SendSide::post_fetch() {
  if (fetches_posted_ == fetches_.size() || reads_under_way_ == pair_.shape().reads) return false;
  Walk& walk = fetches_[fetches_posted_].walk;
  if (!post_step(SendRequest::Kind::read, walk, walk.next + 1 == walk.memory.slices().size())) return false;
  ++reads_under_way_;
  if (walk.ended()) ++fetches_posted_;
  return true;
}

bool SendSide::post_step(SendRequest::Kind kind, Walk& walk, bool signaled) {
  const mem::Buf& buf = walk.memory.slices()[walk.next];
  const auto keys = device_.keys(srpc::rdma::Role::server, buf.bytes());
  ASSERT(keys);
  // The device writes there for a READ, and nobody else has it. For a WRITE it only reads.
  const std::span<std::byte> local(const_cast<std::byte*>(buf.data()), buf.size());
  if (!post({.kind = kind,
             .local = local,
             .local_key = keys->local,
             .remote_address = walk.place.address,
             .remote_key = walk.place.key,
             .signaled = signaled})) {
    return false;
  }
  walk.place.address += buf.size();
  ++walk.next;
  return true;
}

bool SendSide::post(const SendRequest& request) {
  auto posted = sends_.post(pair_.verbs(), request, id_base_);
  // Some providers refuse SEND with invalidate although the device's flags promise it, as older bnxt_re do. It only
  // saves the host an invalidation of its own.
  if (!posted && request.released_key) {
    invalidates_ = false;
    SendRequest plain = request;
    plain.released_key.reset();
    posted = sends_.post(pair_.verbs(), plain, id_base_);
  }
  if (posted) return true;
  failed_ = true;
  owner_.on_post_failed(posted.error());
  return false;
}

// --- Completions ---

bool SendSide::complete(uint32_t sequence, bool ok) {
  if (!sends_.complete(sequence, ok)) return false;
  post_more();
  return true;
}

void SendSide::on_retired(SendRequest::Kind kind, bool ok) {
  if (kind == SendRequest::Kind::send) {
    ASSERT(responses_posted_ > 0);
    const size_t room = responses_.front().response.room;
    responses_.pop_front();
    --responses_posted_;
    owner_.on_response_sent(room);
  } else if (kind == SendRequest::Kind::read) {
    ASSERT(reads_under_way_ > 0);
    --reads_under_way_;
    Incoming& first = fetches_.front();
    first.fetch->ok = first.fetch->ok && ok;
    if (++first.arrived == first.walk.memory.slices().size()) {
      Fetch& fetch = *first.fetch;
      fetches_.pop_front();
      --fetches_posted_;
      fetch.done.set();
    }
  }
  if (failed_ && sends_.empty()) end_all();
}

void SendSide::fail() {
  failed_ = true;
  if (sends_.empty()) end_all();
}

void SendSide::abandon() {
  failed_ = true;
  sends_.abandon();
  end_all();
}

void SendSide::end_all() {
  for (const Incoming& incoming : fetches_) {
    incoming.fetch->ok = false;
    incoming.fetch->done.set();
  }
  fetches_.clear();
  responses_.clear();
  fetches_posted_ = responses_posted_ = 0;
}

std::vector<mem::BufChain> SendSide::held() const {
  std::vector<mem::BufChain> all;
  all.reserve(responses_.size() + fetches_.size());
  for (const Outgoing& outgoing : responses_) all.push_back(outgoing.walk.memory);
  for (const Incoming& incoming : fetches_) all.push_back(incoming.walk.memory);
  return all;
}

}  // namespace cairn::nvmf
