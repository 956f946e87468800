#include "block/gateway_service.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "block/direct/guest_record.h"
#include "block/direct/last_writer.h"
#include "block/gateways/gateway_numbers.h"
#include "block/gateways/gateway_wire.h"
#include "block/manager/waiting.h"
#include "reactor/backoff.h"
#include "reactor/deadline.h"
#include "replica/small_or_data.h"

namespace cairn::block {
namespace {

// How long gateway_next waits for something to do. It is a sign of life, too.
constexpr Duration kHold = seconds(1);
constexpr Duration kHostsKept = seconds(5);
constexpr Duration kLook = milliseconds(250);
constexpr Duration kIntroduction = seconds(30);

Error not_open() { return Error(Errc::unavailable, "the node is not serving volumes yet: try again"); }

}  // namespace

void GatewayService::register_with(srpc::Server& server) {
  server.register_method<methods::GatewayNumber>(*this, &GatewayService::number, {.max_concurrent = 16, .max_data = 0});
  server.register_method<methods::GatewayJoin>(*this, &GatewayService::join,
                                               {.max_concurrent = 16, .slow_call = seconds(60)});
  server.register_method<methods::GatewayNext>(
      *this, &GatewayService::next, {.max_concurrent = 4 * DirectClient::kMaxSessions, .slow_call = seconds(5)});
  server.register_method<methods::GatewayLeave>(*this, &GatewayService::leave, {.max_concurrent = 16, .max_data = 0});
  server.register_method<methods::GatewayReserve>(*this, &GatewayService::reserve, {.max_concurrent = 256});
  server.register_method<methods::GatewayFamily>(*this, &GatewayService::join_family,
                                                 {.max_concurrent = 256, .max_data = 0});
}

Task<void> GatewayService::close() {
  manager_ = nullptr;
  co_await scope_.close();
  while (changing_ > 0) (void)co_await changed_.wait();
}

Result<std::shared_ptr<GatewayService::Session>> GatewayService::find(Id128 client) {
  const auto found = sessions_.find(client);
  if (found == sessions_.end())
    return Error(Errc::not_found, "this gateway has not joined, or its session has expired");
  return found->second;
}

GatewayService::Reply<methods::GatewayNumber> GatewayService::number(srpc::CallContext& context,
                                                                     Request<methods::GatewayNumber> request) {
  CO_TRY(const uint16_t number, co_await number_of_gateway(context_.client, request.meta.id,
                                                           {.deadline = context.deadline, .cancel = context.cancel}));
  srpc::Message<methods::GatewayNumberReply> reply;
  reply.meta.number = number;
  CO_TRY(reply.data,
         co_await replica::metadata_chain(&context_.pool, context_.map(), mem::Purpose::internal, context.cancel));
  co_return reply;
}

GatewayService::Reply<methods::GatewayJoin> GatewayService::join(srpc::CallContext& context,
                                                                 Request<methods::GatewayJoin> request) {
  if (retired_) {
    co_return Error(Errc::unsupported, "the node is part of a cluster: upgrade this gateway to the node's release");
  }
  if (context_.old_clients != nullptr) context_.old_clients->note(context);
  CO_TRY(Gateway gateway, decode_gateway(replica::metadata_bytes(request.data)));
  uint16_t number = 0;
  std::optional<DirectClient> last_writer;
  bool is_handover = false;
  if (gateway.direct) {
    CO_TRY(last_writer, co_await load_last_writer(context_.client, gateway.direct->volume,
                                                  {.deadline = context.deadline, .cancel = context.cancel}));
    CO_TRY(is_handover, co_await is_successor(context_.client, *gateway.direct, last_writer,
                                              {.deadline = context.deadline, .cancel = context.cancel}));
  } else {
    CO_TRY(number, co_await number_of_gateway(context_.client, request.meta.id,
                                              {.deadline = context.deadline, .cancel = context.cancel}));
  }
  if (manager_ == nullptr) co_return not_open();
  // Its hosts know it by that.
  if (gateway.number != number) {
    co_return Error(
        Errc::condition_failed,
        fmt::format("gateway {} was removed and has been assigned the number {}: restart it", gateway.number, number));
  }
  if (context.client_id.is_zero() || sessions_.contains(context.client_id) || !srpc::is_limited(request.meta.client)) {
    co_return Error(Errc::invalid_argument, "a gateway must use new client ids each time it joins");
  }
  // What it was before must have ended: it has forgotten what it was told.
  const auto earlier = [&] {
    return std::ranges::find_if(sessions_,
                                [&](const auto& one) { return one.second->remote.gateway().slot() == gateway.slot(); });
  };
  for (auto found = earlier(); found != sessions_.end(); found = earlier()) {
    if (gateway.direct) CO_TRY(gateway.direct->check_succeeds(*found->second->remote.gateway().direct, is_handover));
    found->second->remote.fail();
    CO_TRY(co_await gone_.wait(context.cancel));
  }
  if (manager_ == nullptr) co_return not_open();
  if (gateway.direct) {
    const auto is_direct = [](const auto& one) { return one.second->remote.gateway().direct.has_value(); };
    CO_TRY(check_direct_admission(std::ranges::count_if(sessions_, is_direct)));
    CO_TRY(takeovers_.admit(*gateway.direct, last_writer, is_handover, context_.loop.now()));
    LOG(info, "{} joined", gateway.name());
  } else {
    LOG(info, "gateway {} of {} joined: NVMe {}, iSCSI {}", gateway.number, context.peer,
        gateway.nvmf.empty() ? "off" : gateway.nvmf, gateway.iscsi.empty() ? "off" : gateway.iscsi);
  }
  auto& session = sessions_[context.client_id];
  session = std::make_shared<Session>(context_.loop, std::move(gateway), request.meta.client);
  session->joining.spawn(&GatewayService::introduce, this, session.get(), request.meta.anew != 0);
  const Time due = session->remote.due();
  scope_.spawn(&GatewayService::watch, this, context.client_id, session.get());
  co_await context_.serve_until(request.meta.client, due);
  co_return srpc::Message<srpc::None>();
}

Task<void> GatewayService::introduce(Session* session, bool anew) {
  RemoteGateway& remote = session->remote;
  VolumeManager& manager = *manager_;
  // Once it serves, the reservations of its new hosts look like those of the old ones.
  if (anew && !remote.gateway().direct) {
    const auto release = [&] { return manager.release_hosts_of(remote.gateway().number); };
    const auto is_alive = [&](Errc) {
      return !session->leaves && !remote.failed() && context_.loop.now() < remote.due();
    };
    if (!co_await retry(context_.loop, {kCatalogRetryInterval}, Time::never(), scope_.token(), release, is_alive))
      co_return remote.fail();
  }
  const auto added = co_await manager.admission().add_gateway(
      remote.gateway(), &remote, {.deadline = context_.loop.now() + kIntroduction, .cancel = scope_.token()});
  if (added) co_return;
  LOG(warn, "can't send the volume catalog to {}, so it must rejoin: {}", remote.gateway().name(),
      added.error().to_string());
  remote.fail();
}

Task<void> GatewayService::watch(Id128 client, Session* session) {
  RemoteGateway& remote = session->remote;
  VolumeManager& manager = *manager_;
  const uint16_t number = remote.gateway().number;
  const std::optional<DirectClient>& direct = remote.gateway().direct;
  for (Time due = remote.due(); !session->leaves && !remote.failed() && context_.loop.now() < remote.due();) {
    if (!co_await context_.loop.sleep(kLook, scope_.token())) break;
    if (std::exchange(due, remote.due()) != remote.due()) co_await context_.serve_until(session->client, remote.due());
  }
  if (session->leaves) {
    LOG(info, "{} is leaving", remote.gateway().name());
  } else if (!scope_.token().cancelled()) {
    LOG(warn, "{} is disconnected{}", remote.gateway().name(), remote.failed() ? "" : ": its session timed out");
  }
  // Also when the node stops: a change that is under way relies on it.
  co_await context_.expel(session->client);
  remote.end();
  co_await session->joining.join();
  co_await (direct ? manager.admission().remove_direct(direct->slot())
                   : manager.admission().remove_gateway(number, &remote));
  co_await remote.join();
  if (!scope_.token().cancelled() && !direct) scope_.spawn(&GatewayService::release_later, this, number);
  sessions_.erase(client);
  gone_.set();
  gone_.reset();
}

// When it isn't back by then, it has let its hosts go.
Task<void> GatewayService::release_later(uint16_t number) {
  if (!co_await context_.loop.sleep(kHostsKept, scope_.token())) co_return;
  (void)co_await retry(
      context_.loop, {kHostsKept}, Time::never(), scope_.token(), [&] { return release_unless_back(number); },
      [](Errc) { return true; });
}

Task<Result<void>> GatewayService::release_unless_back(uint16_t number) {
  const auto is_back = [number](const auto& one) { return one.second->remote.gateway().number == number; };
  if (manager_ == nullptr || std::ranges::any_of(sessions_, is_back)) co_return Result<void>{};
  co_return co_await manager_->release_hosts_of(number);
}

GatewayService::Reply<methods::GatewayNext> GatewayService::next(srpc::CallContext& context,
                                                                 Request<methods::GatewayNext> request) {
  CO_TRY(const std::shared_ptr<Session> session, find(context.client_id));
  if (session->remote.failed()) co_return Error(Errc::not_found, "this gateway's session has expired: it must rejoin");
  if (request.meta.begun != 0) {
    session->remote.hear();
    co_return srpc::Message<methods::GatewayNextReply>();
  }
  const Errc status = errc_from_wire(request.meta.status);
  std::string bytes = replica::metadata_bytes(request.data);
  Result<std::string> brought = std::move(bytes);
  if (status != Errc::ok) brought = Error(status, *std::move(brought));
  CO_TRY(RemoteGateway::Step step,
         co_await session->remote.next(request.meta.done, std::move(brought), kHold, context.cancel));
  srpc::Message<methods::GatewayNextReply> reply;
  reply.meta.step = step.number;
  reply.meta.kind = static_cast<uint8_t>(step.kind);
  reply.meta.milliseconds = static_cast<uint32_t>(std::max<int64_t>(0, (step.until - context_.loop.now()).ms()));
  CO_TRY(reply.data,
         co_await replica::metadata_chain(&context_.pool, step.about, mem::Purpose::internal, context.cancel));
  co_return reply;
}

GatewayService::Reply<methods::GatewayLeave> GatewayService::leave(srpc::CallContext& context,
                                                                   Request<methods::GatewayLeave> /*request*/) {
  CO_TRY(const std::shared_ptr<Session> session, find(context.client_id));
  session->leaves = true;
  co_return srpc::Message<srpc::None>();
}

GatewayService::Reply<methods::GatewayReserve> GatewayService::reserve(srpc::CallContext& context,
                                                                       Request<methods::GatewayReserve> request) {
  if (auto known = find(context.client_id); !known) co_return std::move(known).error();
  if (manager_ == nullptr) co_return not_open();
  CO_TRY(VolumeReservation wanted, decode_reservation(replica::metadata_bytes(request.data)));
  if (changing_++ == 0) changed_.reset();
  auto reserved = co_await manager_->reserve(wanted.volume, std::move(wanted.command), {.deadline = context.deadline});
  if (--changing_ == 0) changed_.set();
  if (!reserved) co_return std::move(reserved).error();
  co_return srpc::Message<srpc::None>();
}

GatewayService::Reply<methods::GatewayFamily> GatewayService::join_family(srpc::CallContext& context,
                                                                          Request<methods::GatewayFamily> request) {
  CO_TRY(find(context.client_id));
  if (manager_ == nullptr) co_return not_open();
  if (changing_++ == 0) changed_.reset();
  auto joined =
      co_await manager_->join_family(request.meta.volume, request.meta.relative, {.deadline = context.deadline});
  if (--changing_ == 0) changed_.set();
  if (!joined) co_return std::move(joined).error();
  co_return srpc::Message<srpc::None>();
}

}  // namespace cairn::block
