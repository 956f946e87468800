#include "gateway/nvmf/rdma/rdma_connection.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "gateway/nvmf/rdma/rdma_group.h"
#include "gateway/nvmf/wire_bytes.h"
#include "mem/copy.h"

namespace cairn::nvmf {

using srpc::rdma::CompletionStatus;
using srpc::rdma::VerbError;
using srpc::rdma::VerbResult;

namespace {

// For a queue pair in error to give back what was posted. A device that doesn't is made to.
constexpr Duration kFlushTime = seconds(1);
// READs at a time: more don't make one queue faster, and devices have few.
constexpr uint32_t kMostReads = 16;

}  // namespace

RdmaConnection::RdmaConnection(RdmaGroup& group, srpc::rdma::Rail& rail, std::unique_ptr<srpc::rdma::CmId> id,
                               uint32_t tag)
    : Connection(group.server(), {.transport = Transport::rdma,
                                  .peer = id->remote().to_string(),
                                  .from = group.origin_of(*id),
                                  .reached_at = id->local()}),
      group_(group),
      rail_(rail),
      id_(std::move(id)),
      tag_(tag),
      disconnected_(loop_),
      stall_timer_(&on_stall_time, this),
      flush_timer_(&on_flush_time, this) {
  group_.add(*this);
}

RdmaConnection::~RdmaConnection() {
  destroy_pair();
  loop_.disarm(stall_timer_);
  group_.remove(*this);
}

// --- Coming ---

Result<void> RdmaConnection::accept(const RdmaQueue& queue, uint8_t reads) {
  announce({.queue_id = queue.id, .entries = queue.entries});
  const QueuePair::Shape shape{.entries = queue.entries,
                               .reads = std::min({uint32_t{reads}, rail_.device().limits().reads_issued, kMostReads}),
                               .with_data = queue.id != 0};
  const uint64_t id_base = uint64_t{tag_} << 32;
  TRY(pair_, QueuePair::make(rail_, group_.blocks(), options_.limits, shape, id_base));
  sends_.emplace(rail_.device(), *pair_, id_base, static_cast<SendSide::Owner&>(*this));
  if (auto connected = connect_pair(); !connected) return rail_.device().explain(connected.error());
  return {};
}

VerbResult<void> RdmaConnection::connect_pair() {
  const QueuePair::Shape& shape = pair_->shape();
  TRY(id_->ready(pair_->verbs(), {}));
  for (uint32_t i = 0; i < shape.entries; ++i) TRY(post_receive(i));
  const RdmaAccept answer{.receive_queue_size = shape.entries};
  return id_->accept(pair_->verbs(),
                     {.private_data = bytes_of(answer), .reads_issued = static_cast<uint8_t>(shape.reads)});
}

// --- Commands ---

Task<void> RdmaConnection::receive() { (void)co_await disconnected_.wait(listening()); }

VerbResult<void> RdmaConnection::post_receive(uint32_t index) {
  auto posted = pair_->post_receive(index);
  if (posted) ++receives_;
  return posted;
}

void RdmaConnection::on_completion(const srpc::rdma::WorkCompletion& completion) {
  const bool ok = completion.status == CompletionStatus::success;
  const auto low = static_cast<uint32_t>(completion.id);
  if (!ok) on_failed(completion.status);
  if (pair_ == nullptr) return;
  if ((low & QueuePair::kReceive) != 0) {
    ASSERT(receives_ > 0);
    --receives_;
    if (ok && is_open()) on_capsule(low & ~QueuePair::kReceive, completion.bytes);
  } else {
    progress_ = true;
    (void)sends_->complete(low, ok);
  }
  if (!is_open()) idle_.set();
}

void RdmaConnection::on_capsule(uint32_t index, uint32_t bytes) {
  if (bytes < sizeof(Command)) return break_off("sent a capsule that is shorter than a command");
  if (queue_is_full()) return break_off("sent more commands than the queue size allows");
  // An honest host sends no command before there is room for its completion.
  if (commands() + preparing_ + sends_->responses() >= 2 * size_t{pair_->shape().entries}) {
    return break_off("keeps sending commands but receives no completions");
  }
  Request request{.command = read_at<Command>(pair_->command(index), 0)};
  if (bytes > sizeof(Command)) take_data(index, bytes - static_cast<uint32_t>(sizeof(Command)), request);
  if (auto posted = post_receive(index); !posted) return on_post_failed(posted.error());
  start(std::move(request));
}

void RdmaConnection::take_data(uint32_t index, uint32_t bytes, Request& request) {
  mem::Buf& block = pair_->block(index);
  request.with_data = true;
  if (landing(request.command) == Landing::pool) {
    if (auto another = pool_.try_alloc(block.size())) {
      request.payload.append(std::exchange(block, *std::move(another)).slice(0, bytes));
      return;
    }
  }
  request.bytes.resize(bytes);
  mem::copy_payload(pool_.copied(), request.bytes, block.bytes().first(bytes));
}

Task<Status> RdmaConnection::ask_host(Request& request, uint32_t length) {
  const SglDescriptor& from = request.command.data;
  mem::BufChain memory = request.payload;
  if (!request.bytes.empty()) {
    auto block = co_await pool_.alloc_chain(length, mem::Purpose::client, listening());
    if (!block) co_return block.code() == Errc::cancelled ? status::unanswered : status_of(block.code(), true);
    memory = *std::move(block);
  }
  if (!sends_) co_return status::unanswered;
  watch_progress();
  SendSide::Fetch fetch(loop_);
  sends_->fetch(memory, {.address = from.address, .key = from.key()}, fetch);
  // Not to be cancelled: the end of the queue pair is its end.
  (void)co_await fetch.done.wait();
  if (!fetch.ok || !is_open()) co_return status::unanswered;
  size_t at = 0;
  if (!request.bytes.empty()) {
    memory.for_each([&](std::span<const std::byte> piece) {
      mem::copy_payload(pool_.copied(), std::span(request.bytes).subspan(at, piece.size()), piece);
      at += piece.size();
    });
  }
  co_return status::success;
}

// --- Answers ---

void RdmaConnection::send(Answer answer, const CompletionEntry& completion) {
  SendSide::Response response{.data = std::move(answer.payload), .completion = completion};
  response.room = response.data.size();
  if (answer.data.is_keyed()) {
    response.place = {.address = answer.data.address, .key = answer.data.key()};
    if (answer.data.type == SglDescriptor::keyed_invalidate && rail_.device().limits().releases_keys) {
      response.released_key = response.place.key;
    }
  }
  if (answer.bytes.empty()) return respond(std::move(response));
  ++preparing_;
  prepare(std::move(answer.bytes), std::move(response)).start<&on_prepared>(this);
}

Task<SendSide::Response> RdmaConnection::prepare(std::vector<std::byte> bytes, SendSide::Response response) {
  auto memory = co_await pool_.alloc_chain(bytes.size(), mem::Purpose::client, listening());
  if (memory) {
    mem::copy_payload(pool_.copied(), *memory, bytes);
    response.data = *std::move(memory);
  } else {
    response.completion.status = status_of(memory.code(), false).wire();
  }
  co_return response;
}

void RdmaConnection::on_prepared(SendSide::Response response, void* self) {
  auto& connection = *static_cast<RdmaConnection*>(self);
  --connection.preparing_;
  connection.respond(std::move(response));
  connection.idle_.set();
}

void RdmaConnection::respond(SendSide::Response response) {
  if (!sends_) return;
  watch_progress();
  sends_->respond(std::move(response));
}

// A host may post no receives, and a device then tries for ever.
void RdmaConnection::watch_progress() {
  if (stall_timer_.armed()) return;
  progress_ = false;
  loop_.arm_in(stall_timer_, options_.host_time);
}

void RdmaConnection::on_stall_time(void* self) {
  auto& connection = *static_cast<RdmaConnection*>(self);
  if (!connection.sends_ || connection.sends_->idle()) return;
  if (!connection.progress_) return connection.end(CloseReason::stalled);
  connection.watch_progress();
}

// --- The end ---

void RdmaConnection::on_failed(CompletionStatus status) {
  if (!is_open()) return;
  switch (status) {
    case CompletionStatus::flushed:
    case CompletionStatus::retries_exceeded:  // the host is gone
      return end(CloseReason::host_closed);
    case CompletionStatus::local_length:
      return break_off("sent a capsule that is too large");
    case CompletionStatus::remote_access:
      return break_off("specified memory that the target can't access (remote access error)");
    default:
      return break_off(fmt::format("is no longer reachable: {}", srpc::rdma::status_name(status)));
  }
}

void RdmaConnection::break_off(std::string_view what) {
  complain(what);
  end(CloseReason::protocol_error);
}

void RdmaConnection::on_post_failed(const VerbError& error) {
  complain(fmt::format("lost its connection: {}", rail_.device().explain(error).message()));
  end(CloseReason::host_closed);
}

bool RdmaConnection::busy() const {
  return preparing_ > 0 || (sends_ && !sends_->idle()) || (closed_ && receives_ > 0);
}

void RdmaConnection::close() {
  if (std::exchange(closed_, true)) return;
  // The host may have gone first, or never have been told.
  (void)id_->disconnect();
  if (pair_ == nullptr) return;
  const bool flushes = pair_->verbs().to_error().has_value();
  sends_->fail();
  loop_.arm_in(flush_timer_, flushes ? kFlushTime : Duration{});
}

void RdmaConnection::destroy_pair() {
  loop_.disarm(flush_timer_);
  if (pair_ == nullptr) return;
  if (const auto destroyed = pair_->verbs().destroy(); !destroyed) {
    LOG(error, "nvmf: {}; the queue pair's memory stays allocated because the device may still access it",
        rail_.device().explain(destroyed.error()).message());
    group_.keep({.pair = std::move(pair_), .memory = sends_->held()});
  }
  sends_->abandon();
  sends_.reset();
  pair_.reset();
  receives_ = 0;
  idle_.set();
}

}  // namespace cairn::nvmf
