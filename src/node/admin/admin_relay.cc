#include "node/admin/admin_relay.h"

#include <fmt/format.h>

#include <utility>

#include "base/units.h"
#include "replica/small_or_data.h"

namespace cairn::node {

AdminRelay::AdminRelay(StorageNode& storage, Registry& registry, const srpc::KeyRing& keys, Id128 node)
    : storage_(storage), keys_(keys), node_(node), metrics_(registry), served_(storage.loop()) {
  storage.server().register_method<Method>(*this, &AdminRelay::on_request,
                                           {.max_concurrent = 64, .max_data = kMiB, .slow_call = kMaxTimeout});
}

void AdminRelay::open(Handler handler) { handler_ = std::move(handler); }

Task<void> AdminRelay::close() {
  closing_.cancel(Errc::closed);
  while (serving_ > 0) {
    served_.reset();
    (void)co_await served_.wait();
  }
}

Task<Result<std::string>> AdminRelay::forward(control::NodeEntry node, std::string request, Duration timeout) {
  Loop& loop = storage_.loop();
  srpc::Channel channel(loop, metrics_, storage_.connectors().make(node, 0),
                        {.poll_group = 0,
                         .client_id = Id128::random(loop.rng()),
                         .connect_timeout = seconds(3),
                         .keepalive = seconds(2),
                         .silence_timeout = seconds(10),
                         .keys = &keys_});
  Result<std::string> response = co_await call(&channel, node.id, std::move(request), timeout);
  co_await channel.close();
  if (response) co_return response;
  co_return std::move(response).error().with_context(fmt::format("node {} at {}", node.name, node.address));
}

Task<Result<std::string>> AdminRelay::call(srpc::Channel* channel, Id128 node, std::string request, Duration timeout) {
  if (!co_await channel->wait_attempt(closing_)) {
    co_return Error(Errc::unavailable, "it does not respond; see cairn health");
  }
  srpc::Message<Id128> message{.meta = node};
  CO_TRY(message.data, co_await replica::metadata_chain(&storage_.pool(), request, mem::Purpose::internal, closing_));
  const auto reply = co_await channel->call<Method>(std::move(message),
                                                    {.deadline = storage_.loop().now() + timeout, .cancel = closing_});
  if (reply) co_return replica::metadata_bytes(reply->data);
  if (reply.code() == Errc::timed_out && timeout < kMaxTimeout) {
    co_return Error(Errc::timed_out, fmt::format("it has not responded within {}", format_duration_exact(timeout)));
  }
  if (!client::outcome_unknown(reply.code())) co_return reply.error();
  co_return Error(Errc::closed, "the connection ended during the request; check whether the change was made");
}

Task<Result<srpc::Message<srpc::None>>> AdminRelay::on_request(srpc::CallContext& context,
                                                               srpc::Message<Id128> request) {
  if (request.meta != node_) co_return Error(Errc::unavailable, "a different node responds at its address");
  if (!handler_ || closing_.cancelled()) co_return Error(Errc::unavailable, "it is starting or stopping");
  ++serving_;
  const std::string response = co_await handler_(replica::metadata_bytes(request.data));
  if (--serving_ == 0) served_.set();
  srpc::Message<srpc::None> reply;
  CO_TRY(reply.data, co_await replica::metadata_chain(&context.pool, response, mem::Purpose::internal, context.cancel));
  co_return reply;
}

}  // namespace cairn::node
