#include "srpc/relay/shared_connection.h"

#include <algorithm>
#include <coroutine>
#include <span>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "mem/loan.h"
#include "reactor/sync.h"
#include "srpc/error_reply.h"
#include "srpc/extensions.h"

namespace cairn::srpc::relay {
namespace {

// Cancels a scope instead of connecting a second time.
class SingleUseConnector final : public Connector {
 public:
  SingleUseConnector(std::unique_ptr<Connector> connector, Scope& scope)
      : connector_(std::move(connector)), scope_(scope) {}

  Task<Result<std::unique_ptr<Endpoint>>> connect(CancelToken token) override {
    if (!std::exchange(is_used_, true)) co_return co_await connector_->connect(token);
    scope_.cancel();
    Event never(scope_.loop());
    co_return (co_await never.wait(token)).error();
  }
  bool retry_after(CloseReason refusal) override {
    is_used_ = !connector_->retry_after(refusal);
    return !is_used_;
  }
  const std::string& address() const override { return connector_->address(); }

 private:
  const std::unique_ptr<Connector> connector_;
  Scope& scope_;
  bool is_used_ = false;
};

// A call whose metadata is not decoded. It counts as repeatable so that it stays pending when the connection is lost:
// its caller must see that loss, and not take it for the server's response.
class OpaqueCall final : private detail::PendingCall {
 public:
  OpaqueCall(Channel& channel, RelayedMessage& request, std::span<const std::byte> metadata, const CallOptions& options,
             RelayedMessage& reply)
      : PendingCall(channel, request.header.method, Manner::repeatable, options),
        metadata_(metadata),
        data_(std::move(request.data)),
        reply_(reply) {}

  bool await_ready() const noexcept { return false; }
  bool await_suspend(std::coroutine_handle<> handle) { return submit(handle); }
  Result<void> await_resume() { return ok() ? Result<void>() : Result<void>(take_error()); }

 private:
  size_t request_metadata_bytes() const override { return metadata_.size(); }
  // cairn-allow(memcpy): metadata, never payload
  void encode_request(std::span<std::byte> out) const override { std::ranges::copy(metadata_, out.begin()); }
  mem::BufChain& request_data() override { return data_; }
  bool decode_reply(std::span<const std::byte> metadata, mem::BufChain&& data) override {
    reply_.metadata.assign(metadata.begin(), metadata.end());
    reply_.data = std::move(data);
    return true;
  }

  const std::span<const std::byte> metadata_;
  mem::BufChain data_;
  RelayedMessage& reply_;
};

ChannelOptions shared_options(ChannelOptions options) {
  options.backoff_min = {};         // The next attempt reports the loss.
  options.max_queued = UINT32_MAX;  // The credits of each channel bound the queue.
  return options;
}

}  // namespace

SharedConnection::SharedConnection(const Context& context, const Destination& destination)
    : context_(context),
      features_(destination.options.protocol.features & ~uint64_t{kFeatureNotices | kFeaturePush | kFeatureSequences}),
      calls_(context.loop),
      channel_(context.loop, context.metrics,
               std::make_unique<SingleUseConnector>(destination.make_connector(), calls_),
               shared_options(destination.options)) {}

Task<void> SharedConnection::run(CancelToken stop) {
  const CancelCallback on_stop(stop, [](void* scope) { static_cast<Scope*>(scope)->cancel(); }, &calls_);
  has_connected_ = (co_await channel_.wait_connected(calls_.token())).has_value();
  if (has_connected_) {
    for (const auto& link : links_) greet(link);
    Event never(context_.loop);
    (void)co_await never.wait(calls_.token());
  }
  ASSERT(!is_usable());
  const Close why{has_connected_ ? CloseReason::connection_lost : CloseReason::connect_failed,
                  stop.cancelled() ? "this process is stopping" : channel_.last_error()};
  for (const auto& link : std::exchange(links_, {})) {
    link->connection = nullptr;
    disconnect(link, why);
  }
  co_await channel_.close();
  co_await calls_.join();
}

void SharedConnection::add(const std::shared_ptr<RelayLink>& link) {
  ASSERT(link->connection == nullptr);
  link->connection = this;
  links_.push_back(link);
  if (has_connected_) greet(link);
}

void SharedConnection::remove(const std::shared_ptr<RelayLink>& link) {
  ASSERT(link->connection == this);
  link->connection = nullptr;
  for (const auto& [id, source] : link->calls) source->cancel();
  std::erase(links_, link);
  if (links_.empty()) calls_.cancel();
}

void SharedConnection::greet(const std::shared_ptr<RelayLink>& link) const {
  HelloReplyBody body = channel_.agreed();
  // Errors are encoded anew here, so they have reasons even if the server sends none.
  body.features = (body.features | kFeatureReasons) & features_;
  // Each reply returns one credit.
  body.credits = static_cast<uint16_t>(std::min<uint32_t>(body.max_calls, UINT16_MAX));
  const auto bytes = std::as_bytes(std::span(&body, 1)).first(kOpenHelloReplyBytes);
  deliver(link, {.header = {.kind = Kind::hello_reply}, .metadata = {bytes.begin(), bytes.end()}});
}

void SharedConnection::forward(const std::shared_ptr<RelayLink>& link, RelayedMessage message) {
  const uint64_t id = message.header.request_id;
  if (message.header.kind == Kind::request) {
    calls_.spawn(&SharedConnection::call, this, link, std::move(message));
  } else if (message.header.kind == Kind::cancel) {
    if (const auto found = link->calls.find(id); found != link->calls.end()) found->second->cancel();
  } else {
    // The shared connection has its own keepalive, so a ping only asks whether this reactor runs.
    ASSERT(message.header.kind == Kind::ping);
    deliver(link, {.header = {.kind = Kind::pong, .request_id = id}});
  }
}

Task<void> SharedConnection::call(std::shared_ptr<RelayLink> link, RelayedMessage request) {
  context_.calls.add();
  std::span<const std::byte> metadata(request.metadata.data(), request.metadata.size());
  const auto extensions = take_extensions(request.header, metadata);
  ASSERT(extensions && !extensions->sequence);
  const uint64_t id = request.header.request_id;
  RelayedMessage reply{.header = {.kind = Kind::reply, .credits = 1, .request_id = id}};
  ErrorDetail detail;
  const bool is_background = (request.header.extensions & kExtensionBackground) != 0;
  CancelSource cancel;
  link->calls.emplace(id, &cancel);
  const Result<void> done = co_await OpaqueCall(channel_, request, metadata,
                                                {.deadline = request.deadline,
                                                 .cancel = cancel,
                                                 .map_epoch = request.header.map_epoch,
                                                 .reply_memory = std::move(request.reply_memory),
                                                 .trace = extensions->trace,
                                                 .detail = &detail,
                                                 .load = is_background ? &reply.header.time_us : nullptr},
                                                reply);
  link->calls.erase(id);
  if (link->connection == nullptr) co_return;
  if (!done) {
    reply.header.status = static_cast<uint16_t>(done.code());
    reply.header.time_us = static_cast<uint32_t>(detail.retry_after.us());
    const std::vector<std::byte> error = encode_error(done.error(), features_);
    reply.metadata.assign(error.begin(), error.end());
    reply.data = std::move(detail.data);
  }
  reply.header.map_epoch = channel_.peer_map_epoch();
  reply.data = mem::lend(context_.pool, std::move(reply.data));
  deliver(link, std::move(reply));
}

}  // namespace cairn::srpc::relay
