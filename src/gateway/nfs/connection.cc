#include "gateway/nfs/connection.h"

#include <algorithm>
#include <climits>
#include <utility>

#include "gateway/nfs/v3/wire.h"
#include "gateway/nfs/v4/wire.h"
#include "mem/heap_chain.h"
#include "reactor/deadline.h"

namespace cairn::nfs {
namespace {

constexpr Duration kSendTime = seconds(60);
constexpr uint64_t kMaxShareBytes = 16 << 20;
constexpr std::array<char, 3> kPadding{};

void cancel_calls(void* scope) { static_cast<Scope*>(scope)->cancel(Errc::closed); }

// The most that the reply to a call may carry, beyond its fixed part.
uint32_t reply_data_bytes(const CallHead& head, std::string_view arguments) {
  if (head.version != kVersion4) return v3::reply_bytes_of(head, arguments);
  XdrReader reader(arguments);
  return v4::length_of_plain_read(reader).value_or(0);
}

uint64_t v3_cost_of(const CallHead& head, uint64_t cost) { return head.version == kVersion4 ? 0 : cost; }

}  // namespace

Connection::Connection(Server& server, Stream& stream, Address peer, Address local)
    : server_(server),
      loop_(server.context_.loop),
      stream_(stream),
      peer_(peer),
      local_(local),
      reader_(loop_, stream, server.context_.pool, server.unadmitted_calls_),
      share_bytes_(std::min(server.memory_bytes_ / 2, kMaxShareBytes)),
      share_(loop_, share_bytes_),
      client_memory_(loop_, server.allowance_),
      reverse_(std::make_shared<ReverseCalls>(loop_, [this](std::string record) { enqueue({std::move(record), {}}); })),
      calls_(loop_),
      on_abort_(server.scope_.token(), &cancel_calls, &calls_) {}

Task<Result<void>> Connection::run() {
  const Fence::Guarded guarded(server_.fence_, local_, [this] { hang_up(); });
  Result<void> ended = co_await read_calls();
  reverse_->close();
  // A client sends its calls again on its next connection, and the old ones must not race with those.
  if (!CancelToken(server_.stopping_).cancelled()) calls_.cancel(Errc::closed);
  co_await calls_.join();
  co_return ended;
}

Task<Result<void>> Connection::read_calls() {
  const CancelToken cancel = server_.stopping_;
  for (;;) {
    CO_TRY(RecordReader::Next next, co_await reader_.next(cancel));
    server_.fence_.check_for_stall();
    if (next.head.empty() || calls_.token().cancelled()) co_return Result<void>{};
    XdrReader reader(next.head);
    std::optional<CallHead> head = read_call_head(reader);
    if (!head && next.data_bytes == 0 && reverse_->deliver(next.head)) continue;
    if (!head) co_return Error(Errc::protocol_error, "it sent something that is not an RPC call");
    const uint32_t reply_bytes = reply_data_bytes(*head, reader.rest());
    const uint64_t cost = std::max<uint64_t>({share_bytes_ / kMaxCalls, next.data_bytes,
                                              std::min<size_t>(next.head.size(), kMaxTransferBytes), reply_bytes});
    next.head.erase(0, next.head.size() - reader.rest().size());
    CO_TRY(co_await share_.take(cost, cancel));
    // The server's memory comes last, since the other steps wait for the client.
    mem::ClientMemory::Grant grant = client_memory_.try_in_pool(std::max(next.data_bytes, reply_bytes));
    Result<mem::BufChain> data;
    if (next.data_bytes > 0) {
      CO_TRY(data, co_await reader_.data(next.head, cancel, !grant.in_pool()));
    } else if (!grant) {
      CO_TRY(grant, co_await client_memory_.take(reply_bytes, cancel));
    }
    CO_TRY(co_await reserve(cost, v3_cost_of(*head, cost), cancel));
    if (mem::is_on_heap(*data)) data = co_await mem::copy_to_pool(server_.context_.pool, *std::move(data), cancel);
    if (!data || calls_.token().cancelled()) {
      release(*head, cost);
      co_return data ? Error(Errc::closed) : data.error();
    }
    if (reply_bytes == 0) grant = {};
    calls_.spawn(&Connection::answer, this,
                 RpcCall{*std::move(head), std::move(next.head), *std::move(data), peer_, local_, cost, calls_.token(),
                         reverse_.get()},
                 cost, std::move(grant));
  }
}

Task<Result<void>> Connection::reserve(uint64_t cost, uint64_t v3_cost, CancelToken cancel) {
  if (v3_cost > 0) CO_TRY(co_await server_.v3_memory_.take(v3_cost, cancel));
  Result<void> taken = co_await server_.memory_.take(cost, cancel);
  if (!taken) server_.v3_memory_.give(v3_cost);
  co_return taken;
}

void Connection::release(const CallHead& head, uint64_t cost) {
  server_.memory_.give(cost);
  server_.v3_memory_.give(v3_cost_of(head, cost));
}

void Connection::hang_up() {
  calls_.cancel(Errc::closed);
  stream_.close();
}

Task<void> Connection::answer(RpcCall call, uint64_t cost, mem::ClientMemory::Grant grant) {
  co_await server_.answer(call);
  release(call.head, cost);
  if (call.admitted) reader_.admit();
  if (call.hangs_up) {
    hang_up();
    co_return share_.give(cost);
  }
  if (call.data.empty()) {
    grant = {};
  } else {
    // The length of a READ in an unusual COMPOUND was not known in advance.
    if (!grant) grant = client_memory_.try_in_pool(call.data.size());
    if (!grant.in_pool()) call.data = mem::copy_to_heap(server_.context_.pool, call.data);
  }
  call.reply.set_u32(
      0, kLastFragment | static_cast<uint32_t>(call.reply.size() - kRecordMarkBytes + xdr_padded(call.data.size())));
  const size_t data_at = std::min(call.data_at, call.reply.size());
  enqueue({call.reply.take(), std::move(call.data), data_at, cost, std::move(grant)});
}

void Connection::enqueue(Outgoing record) {
  replies_.push_back(std::move(record));
  if (!std::exchange(sending_, true)) calls_.spawn(&Connection::send_replies, this);
}

Task<void> Connection::send_replies() {
  co_await loop_.yield();
  for (std::vector<Outgoing> replies; !replies_.empty(); replies.clear()) {
    replies.swap(replies_);
    if (!calls_.token().cancelled() && !co_await send(replies)) hang_up();
    for (const Outgoing& reply : replies) share_.give(reply.cost);
  }
  sending_ = false;
}

Task<Result<void>> Connection::send(const std::vector<Outgoing>& replies) {
  vectors_.clear();
  const auto add = [this](const void* bytes, size_t size) {
    if (size > 0) vectors_.push_back({const_cast<void*>(bytes), size});
  };
  for (const Outgoing& reply : replies) {
    mem::offer_payload(server_.context_.zero_copy, stream_, reply.data);
    add(reply.head.data(), reply.data_at);
    reply.data.for_each([&add](std::span<const std::byte> slice) { add(slice.data(), slice.size()); });
    add(kPadding.data(), xdr_padded(reply.data.size()) - reply.data.size());
    add(reply.head.data() + reply.data_at, reply.head.size() - reply.data_at);
  }
  Deadline limit(loop_, loop_.now() + kSendTime, calls_.token());
  for (std::span<iovec> left(vectors_); !left.empty();) {
    const size_t count = std::min<size_t>(left.size(), IOV_MAX);
    CO_TRY(co_await stream_.send_all(left.first(count), limit.token()));
    left = left.subspan(count);
  }
  co_return Result<void>{};
}

}  // namespace cairn::nfs
