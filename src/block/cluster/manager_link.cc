// ClusterGateway's dealings with the volume manager.
#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "block/cluster_gateway.h"
#include "block/gateways/gateway_numbers.h"
#include "block/gateways/gateway_steps.h"
#include "block/gateways/gateway_wire.h"
#include "reactor/deadline.h"
#include "reactor/turn.h"
#include "replica/small_or_data.h"

namespace cairn::block {
namespace {

constexpr Duration kManagerRetryPause = milliseconds(100);
constexpr Duration kNumberRetryPause = seconds(5);
constexpr Duration kNumberTimeout = seconds(5);
// The manager may have to wait out the lease of this gateway's last process.
constexpr Duration kJoinTimeout = seconds(8);
constexpr Duration kNextTimeout = seconds(3);
constexpr Duration kHeartbeat = milliseconds(500);
constexpr Duration kReserveTimeout = seconds(25);
// Long enough for an election in the system group and then of a manager.
constexpr Duration kManagerWait = seconds(15);
// While the system group responds, a manager will be elected, but busy disks or demoted nodes delay that.
constexpr Duration kManagerWaitWithQuorum = seconds(30);
constexpr Duration kPingTimeout = seconds(1);
// The admin API gives its own calls 30 s.
constexpr Duration kAdminTimeout = seconds(40);

bool worth_repeating(Errc code) {
  return code == Errc::unavailable || code == Errc::busy || client::outcome_unknown(code);
}

Error no_manager() {
  return {Errc::unavailable,
          "no volume manager can be reached; it needs a quorum of the system group: see `cairn health`"};
}

}  // namespace

methods::WireSession ClusterGateway::wire_session() const {
  return {.process = session_.process, .sequence = session_.sequence, .gateway = own_.number};
}

void ClusterGateway::note_problem(const Error& error) {
  const bool is_new = !problem_ || problem_->code() != error.code();
  problem_ = error;
  if (own_.direct && is_direct_refusal(error.code())) return context_.on_refused(error);
  if (own_.direct && is_new && error.code() == Errc::busy) LOG(info, "waiting: {}", error.message());
  if (is_new && !worth_repeating(error.code())) LOG(warn, "this node is not serving volumes: {}", error.message());
}

Task<void> ClusterGateway::follow_managers() {
  Loop& loop = context_.loop;
  while (!scope_.token().cancelled()) {
    wake_link_.reset();
    const control::NodeEntry* node = manager_ ? context_.map().find_node(manager_->node) : nullptr;
    if (node == nullptr || ending_) {
      // The manager's node has been removed, and only a gateway can succeed it.
      if (manager_ && own_.number == 0 && !own_.direct && !ending_) (void)co_await find_number(scope_.token());
      Deadline soon(loop, loop.now() + kHeartbeat, scope_.token());
      (void)co_await wake_link_.wait(soon.token());
      continue;
    }
    const auto link = std::make_shared<Link>(manager_->epoch, connect(*node));
    link_ = link;
    // A manager that has a new address can begin its term before the map says so.
    const auto has_moved = [this, id = node->id, address = node->address] {
      const control::NodeEntry* now = context_.map().find_node(id);
      return now != nullptr && now->address != address;
    };
    // The next manager takes this node's joining as proof that the last one's cleaner has stopped.
    if (context_.manager != nullptr) co_await context_.manager->yield_to(link->epoch);
    while (!link->over.cancelled() && !has_moved()) {
      const Result<void> joined = co_await join(link.get());
      if (joined) co_await serve(link);
      if (link->over.cancelled()) break;
      note_problem(joined.error());
      const Duration refused_pause = own_.direct ? kHeartbeat : kNumberRetryPause;
      (void)co_await loop.sleep(worth_repeating(joined.code()) ? kManagerRetryPause : refused_pause, link->over);
    }
    link->joined = false;
    link_.reset();
    scope_.spawn(&srpc::Channel::close, link->channel);
  }
}

Task<Result<void>> ClusterGateway::find_number(CancelToken token) {
  const client::CallContext call{.deadline = context_.loop.now() + kNumberTimeout, .cancel = token};
  auto number = co_await number_of_gateway(context_.client, context_.identity, call, 1);
  if (number.code() == Errc::no_space) {
    // There may be no manager left to do that.
    CO_TRY(co_await forget_gateways(context_.client, context_.map().removed_nodes, call));
    co_return std::move(number).error().with_context("this node serves no NVMe or iSCSI hosts");
  }
  CO_TRY(own_.number, std::move(number));
  co_return Result<void>{};
}

Task<Result<void>> ClusterGateway::join(Link* link) {
  if (own_.number == 0 && !own_.direct) CO_TRY(co_await find_number(link->over));
  if (ending_) co_return Error(Errc::unavailable, "the session is ending");
  // Hosts would be sent to a path that gets no lease.
  if (!listed_ && !roster_readable_) co_return Error(Errc::unavailable, "the system group can't be reached");
  // An attempt that failed may have been stored all the same; its session is never used.
  if (!listed_) ++session_.sequence;
  srpc::Message<methods::VolumesJoinRequest> request;
  request.meta = {.session = wire_session(),
                  .epoch = link->epoch,
                  .identity = context_.identity,
                  .resumes = static_cast<uint8_t>(listed_),
                  .survivor = static_cast<uint8_t>(has_served_ && context_.manager != nullptr)};
  const std::string own = encode_gateway(own_);
  CO_TRY(request.data, co_await replica::metadata_chain(&context_.pool, own, mem::Purpose::internal, link->over));
  CO_TRY(co_await link->channel->call<methods::VolumesJoin>(
      std::move(request), {.deadline = context_.loop.now() + kJoinTimeout, .cancel = link->over}));
  if (link->over.cancelled() || ending_) co_return Error(Errc::cancelled);
  managed_at_ = context_.loop.now();
  if (!has_hosts_ && !listed_) contact_ = granted_at_ = managed_at_;
  LOG(info, "{} {} the volume manager of epoch {}", own_.name(), listed_ ? "rejoins" : "joins", link->epoch);
  listed_ = link->joined = true;
  problem_.reset();
  wake_watch_.set();
  co_return Result<void>{};
}

// Never gives up by itself: the roster tells when the session or the manager's epoch is over.
Task<void> ClusterGateway::serve(std::shared_ptr<Link> link) {
  Loop& loop = context_.loop;
  std::shared_ptr<RunningStep> step;
  uint64_t last_step = 0;
  methods::GatewayNextRequest last{};
  std::string answer;
  while (!link->over.cancelled()) {
    auto data = co_await replica::metadata_chain(&context_.pool, answer, mem::Purpose::internal, link->over);
    srpc::Message<methods::VolumesNextRequest> request;
    request.meta = {.session = wire_session(), .epoch = link->epoch, .last = last};
    if (data) request.data = *std::move(data);
    auto reply = co_await link->channel->call<methods::VolumesNext>(
        std::move(request), {.deadline = loop.now() + kNextTimeout, .cancel = link->over});
    if (!reply || link->over.cancelled()) {
      wake_watch_.set();
      (void)co_await loop.sleep(kHeartbeat / 2, link->over);
      continue;
    }
    managed_at_ = loop.now();
    answer.clear();
    if (step == nullptr) {
      const auto kind = static_cast<methods::StepKind>(reply->meta.kind);
      if (kind == methods::StepKind::none || reply->meta.step == last_step) continue;
      last_step = reply->meta.step;
      step = std::make_shared<RunningStep>(loop);
      scope_.spawn(&ClusterGateway::run_step, this, link, step, kind, replica::metadata_bytes(reply->data),
                   loop.now() + milliseconds(reply->meta.milliseconds));
    }
    Deadline soon(loop, loop.now() + kHeartbeat, link->over);
    if (!co_await step->ended.wait(soon.token())) {
      // A reactor that hangs must not keep the manager waiting with heartbeats.
      co_await check_reactors();
      last.begun = last_step;
      continue;
    }
    const Result<std::string> result = std::move(std::exchange(step, nullptr)->answer);
    last = {.done = last_step, .begun = 0, .status = static_cast<uint16_t>(result.code())};
    answer = result ? *result : result.error().message();
  }
}

Task<void> ClusterGateway::run_step(std::shared_ptr<Link> link, std::shared_ptr<RunningStep> step,
                                    methods::StepKind kind, std::string about, Time until) {
  (void)co_await stepping_.take();
  const Turn turn(stepping_);
  if (link->over.cancelled()) co_return;
  auto result = co_await perform_step(this, kind, std::move(about), until, &link->pieces);
  if (!result) {
    step->answer = std::move(result).error();
  } else {
    step->answer = std::move(result->answer);
    if (result->applied && result->applied->paths) paths_ = *result->applied->paths;
    if (result->applied && result->applied->complete) {
      has_hosts_ = true;
      if (!std::exchange(has_served_, true) && context_.on_first_served) co_await context_.on_first_served(own_.number);
    }
  }
  step->ended.set();
}

Task<Result<void>> ClusterGateway::reserve(Id128 volume, ReservationCommand command, Time deadline) {
  Loop& loop = context_.loop;
  const uint64_t drops = drops_;
  deadline = std::min(deadline, loop.now() + kReserveTimeout);
  Deadline until(loop, deadline, scope_.token());
  if (!co_await reserving_.take(1, until.token())) co_return no_manager();
  const Turn turn(reserving_);
  const Id128 id = Id128::random(loop.rng());
  const std::string bytes = encode_reservation({.volume = volume, .command = std::move(command)});
  Error failure = no_manager();
  do {
    srpc::Message<methods::VolumesReserveRequest> request;
    CO_TRY(request.data,
           co_await replica::metadata_chain(&context_.pool, bytes, mem::Purpose::internal, until.token()));
    // The host is gone, and may have done otherwise since.
    if (drops != drops_) break;
    const std::shared_ptr<Link> link = link_;
    if (link == nullptr || !link->joined || loop.now() >= lease_.until) continue;
    request.meta = {.session = wire_session(), .command = id, .attempt = ++attempts_};
    auto reply = co_await link->channel->call<methods::VolumesReserve>(std::move(request),
                                                                       {.deadline = deadline, .cancel = link->over});
    if (reply) co_return Result<void>{};
    if (!worth_repeating(reply.code())) co_return std::move(reply).error();
    if (client::outcome_unknown(reply.code())) failure = std::move(reply).error();
  } while (co_await loop.sleep(kManagerRetryPause, until.token()));
  co_return failure;
}

Task<Result<void>> ClusterGateway::join_family(Id128 volume, Id128 relative, Time deadline) {
  const std::shared_ptr<Link> link = link_;
  if (link == nullptr || !link->joined) co_return no_manager();
  CO_TRY(co_await link->channel->call<methods::VolumesFamily>({.meta = {.volume = volume, .relative = relative}},
                                                              {.deadline = deadline, .cancel = link->over}));
  co_return Result<void>{};
}

Task<Result<std::string>> ClusterGateway::ask_manager(std::string request, bool read_only) {
  Loop& loop = context_.loop;
  Deadline until(loop, loop.now() + kManagerWaitWithQuorum, scope_.token());
  Time quorum_seen = loop.now();
  do {
    if (roster_readable_) quorum_seen = loop.now();
    if (loop.now() >= quorum_seen + kManagerWait) break;
    const std::shared_ptr<Link> link = link_;
    // A node that has formed the cluster keeps its hosts, and they would miss a change from before its join.
    if (link == nullptr || (has_hosts_ && !listed_)) continue;
    // A request to a manager that has stalled would have an unknown outcome; this way it waits for the next one.
    Deadline soon(loop, loop.now() + kPingTimeout, link->over);
    if (!co_await link->channel->ping(soon.token())) continue;
    srpc::Message<srpc::None> message;
    CO_TRY(message.data,
           co_await replica::metadata_chain(&context_.pool, request, mem::Purpose::internal, until.token()));
    if (link->over.cancelled()) continue;
    const auto reply = co_await link->channel->call<methods::VolumesAdmin>(
        std::move(message), {.deadline = loop.now() + kAdminTimeout, .cancel = link->over});
    if (reply) co_return replica::metadata_bytes(reply->data);
    if (!worth_repeating(reply.code())) co_return reply.error();
    if (client::outcome_unknown(reply.code()) && !read_only) {
      co_return Error(Errc::closed, "the volume manager failed during the request: check whether the change was made");
    }
  } while (!hurried_ && co_await loop.sleep(kManagerRetryPause, until.token()));
  co_return no_manager();
}

}  // namespace cairn::block
