#include "block/gateway_link.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "block/gateways/gateway_steps.h"
#include "block/gateways/gateway_wire.h"
#include "reactor/deadline.h"
#include "replica/map_transfer.h"
#include "replica/old_clients.h"
#include "replica/small_or_data.h"
#include "srpc/server.h"

namespace cairn::block {
namespace {

using methods::StepKind;

// More than the node waits before it answers.
constexpr Duration kNextTime = seconds(3);
constexpr Duration kJoinTime = seconds(2);
// While a step takes its time.
constexpr Duration kSignOfLife = milliseconds(500);
constexpr Duration kLeaveTime = milliseconds(500);
constexpr Duration kLinkRetryPause = milliseconds(200);
// A node that starts again is back by then. Hosts give up a silent path after 5 s or more, and repeat what they sent
// here on another one: what still waits here must not be done later. More than the node goes on serving us after a
// question: what it takes to answer, and 3 s.
constexpr Duration kPatience = milliseconds(4500);

}  // namespace

std::shared_ptr<srpc::Channel> GatewayLink::connect(Id128 client) const {
  return std::make_shared<srpc::Channel>(context_.loop, context_.metrics, context_.connectors.make(context_.node, 0),
                                         srpc::ChannelOptions{.poll_group = 0,
                                                              .client_id = client,
                                                              .connect_timeout = kJoinTime,
                                                              .backoff_max = kLinkRetryPause,
                                                              .keepalive = seconds(1),
                                                              .silence_timeout = seconds(3),
                                                              .keys = context_.keys,
                                                              .protocol = replica::kClusterProtocol});
}

Task<Result<GatewayLink::Place>> GatewayLink::find_place(Id128 gateway, Time deadline) {
  const auto channel = connect(Id128::random(context_.loop.rng()));
  auto reply = co_await channel->call<methods::GatewayNumber>({.meta = {gateway}},
                                                              {.deadline = deadline, .cancel = scope_.token()});
  auto map = reply ? co_await replica::receive_map(channel.get(), std::move(reply->data), scope_.token())
                   : Result<control::ClusterMap>(reply.error());
  co_await channel->close();
  if (!map) co_return std::move(map).error();
  Place place{.number = reply->meta.number, .map = *std::move(map)};
  if (place.number == 0 || place.number > Paths::kMostGateways)
    co_return Error(Errc::protocol_error, "the node assigned an invalid gateway number");
  co_return place;
}

void GatewayLink::start(Id128 gateway, Gateway own) { scope_.spawn(&GatewayLink::run, this, gateway, std::move(own)); }

Task<void> GatewayLink::close() { co_await scope_.close(); }

Task<void> GatewayLink::run(Id128 gateway, Gateway own) {
  Errc said = Errc::ok;
  contact_ = Time::never();
  do {
    if (context_.loop.now() >= bar_at()) co_await bar();
    // Of the time before: they end soon, or when bar() has let them.
    if (steps_.running() > 0) continue;
    const bool anew = contact_ == Time::never();
    const auto channel = connect(Id128::random(context_.loop.rng()));
    const Id128 client = srpc::limited_client(context_.loop.rng());
    if (const auto joined = co_await join(channel.get(), {gateway, client, anew}, &own); joined) {
      LOG(info, "joined the node at {} as {}", context_.node.address, own.name());
      if (context_.loop.now() >= bar_at()) co_await bar();
      co_await context_.reactors.begin(client);
      channel_ = channel;
      session_ = std::make_unique<CancelSource>();
      const auto ended = co_await serve(channel.get());
      channel_.reset();
      said = Errc::ok;
      const bool leaves = scope_.token().cancelled();
      if (!leaves)
        LOG(warn, "lost the connection to the node at {}: {}", context_.node.address, ended.error().to_string());
      co_await context_.reactors.lose();
      // Barring covers only suspended volumes. A write that waited for the next session could outlast its host's
      // patience.
      if (contact_ == Time::never()) co_await bar();
      // So that hosts are told at once.
      if (leaves)
        (void)co_await channel->call<methods::GatewayLeave>({}, {.deadline = context_.loop.now() + kLeaveTime});
    } else if (joined.code() == Errc::unsupported && context_.on_cluster) {
      context_.on_cluster();
    } else if (own.direct && is_direct_refusal(joined.code())) {
      context_.on_refused(joined.error());
    } else if (std::exchange(said, joined.code()) != joined.code() && !scope_.token().cancelled()) {
      LOG(warn, "can't join the node at {}; retrying: {}", context_.node.address, joined.error().to_string());
    }
    co_await channel->close();
  } while (co_await context_.loop.sleep(kLinkRetryPause, scope_.token()));
  co_await context_.reactors.bar();
  co_await steps_.join();
}

Task<void> GatewayLink::bar() {
  contact_ = Time::never();
  co_await context_.reactors.bar();
}

Time GatewayLink::bar_at() const { return contact_ == Time::never() ? contact_ : contact_ + kPatience; }

Task<Result<void>> GatewayLink::join(srpc::Channel* channel, methods::GatewayJoinRequest who, const Gateway* own) {
  srpc::Message<methods::GatewayJoinRequest> request{.meta = who};
  CO_TRY(request.data, co_await replica::metadata_chain(&context_.pool, encode_gateway(*own), mem::Purpose::internal,
                                                        scope_.token()));
  const Time deadline =
      std::min(context_.loop.now() + kJoinTime, std::max(bar_at(), context_.loop.now() + kLinkRetryPause));
  CO_TRY(co_await channel->call<methods::GatewayJoin>(std::move(request),
                                                      {.deadline = deadline, .cancel = scope_.token()}));
  co_return Result<void>{};
}

void GatewayLink::join_again() {
  if (session_) session_->cancel(Errc::closed);
}

Task<Result<void>> GatewayLink::serve(srpc::Channel* channel) {
  CancelSource& session = *session_;
  // Both end it.
  CancelCallback closing(
      scope_.token(), [](void* source) { static_cast<CancelSource*>(source)->cancel(Errc::cancelled); }, &session);
  const CancelToken token = session;
  if (scope_.token().cancelled()) co_return Error(Errc::cancelled);
  update_ = {};
  knows_all_ = false;
  last_ = 0;
  std::shared_ptr<Step> step;
  srpc::Message<methods::GatewayNextRequest> request;
  for (;;) {
    // A reactor that stands still may have old calls of its hosts before it: no sign of life without it.
    (void)co_await context_.reactors.on_all([](HostControl&) -> Task<Result<void>> { co_return Result<void>{}; });
    const Time asked = context_.loop.now();
    CO_TRY(auto reply, co_await channel->call<methods::GatewayNext>(std::move(request),
                                                                    {.deadline = asked + kNextTime, .cancel = token}));
    // That the node answers is worth nothing to hosts before it has told what there is.
    answered_ = asked;
    if (knows_all_) contact_ = answered_;
    if (context_.loop.now() >= bar_at()) co_await bar();
    request = {};
    request.meta.done = last_;
    if (step == nullptr) {
      const auto kind = static_cast<StepKind>(reply.meta.kind);
      if (kind == StepKind::none || reply.meta.step == last_) continue;
      last_ = reply.meta.step;
      step = std::make_shared<Step>(context_.loop);
      steps_.spawn(&GatewayLink::run_step, this, step, kind, replica::metadata_bytes(reply.data),
                   context_.loop.now() + milliseconds(reply.meta.milliseconds));
    }
    Deadline soon(context_.loop, context_.loop.now() + kSignOfLife, token);
    if (!co_await step->ended.wait(soon.token())) {
      if (token.cancelled()) co_return Error(token.reason());
      request.meta.begun = last_;
      continue;
    }
    const Result<std::string> brought = std::move(std::exchange(step, nullptr)->brought);
    request.meta.done = last_;
    request.meta.status = static_cast<uint16_t>(brought.code());
    const std::string& bytes = brought ? *brought : brought.error().message();
    CO_TRY(request.data, co_await replica::metadata_chain(&context_.pool, bytes, mem::Purpose::internal, token));
  }
}

Task<void> GatewayLink::run_step(std::shared_ptr<Step> step, StepKind kind, std::string about, Time until) {
  auto result = co_await perform_step(&context_.reactors, kind, std::move(about), until, &update_);
  if (result && result->applied) {
    knows_all_ = true;
    contact_ = answered_;
    served_.set();
  }
  step->brought = result ? Result<std::string>(std::move(result->answer)) : std::move(result).error();
  // It will have to be told all anew.
  if (!step->brought && kind != StepKind::pause) join_again();
  step->ended.set();
}

Task<Result<void>> GatewayLink::reserve(Id128 volume, ReservationCommand command, Time deadline) {
  const auto channel = channel_;
  if (channel == nullptr) co_return Error(Errc::unavailable, "the node is unreachable");
  srpc::Message<srpc::None> request;
  const std::string bytes = encode_reservation({.volume = volume, .command = std::move(command)});
  CO_TRY(request.data, co_await replica::metadata_chain(&context_.pool, bytes, mem::Purpose::internal, scope_.token()));
  CO_TRY(co_await channel->call<methods::GatewayReserve>(
      std::move(request),
      {.deadline = std::min(deadline, context_.loop.now() + seconds(30)), .cancel = scope_.token()}));
  co_return Result<void>{};
}

Task<Result<void>> GatewayLink::join_family(Id128 volume, Id128 relative, Time deadline) {
  const auto channel = channel_;
  if (channel == nullptr) co_return Error(Errc::unavailable, "the node is unreachable");
  CO_TRY(co_await channel->call<methods::GatewayFamily>({.meta = {.volume = volume, .relative = relative}},
                                                        {.deadline = deadline, .cancel = scope_.token()}));
  co_return Result<void>{};
}

}  // namespace cairn::block
