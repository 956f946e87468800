// The Connect command: the first of every connection, which says which queue it is.
#include <algorithm>
#include <optional>
#include <utility>

#include "base/log.h"
#include "gateway/nvmf/admin_queue.h"
#include "gateway/nvmf/connection.h"
#include "gateway/nvmf/io_queue.h"
#include "gateway/nvmf/wire_bytes.h"

namespace cairn::nvmf {
namespace {

// Where the parameter is that is wrong: in the command or in its data.
JoinAnswer invalid(uint32_t offset) { return {status::connect_invalid, offset}; }
JoinAnswer invalid_data(uint32_t offset) { return {status::connect_invalid, offset | 1U << 16}; }

constexpr uint64_t kAuthenticationWanted = 1U << 17;
constexpr uint32_t kDhchapProtocol = 0xe9010100;  // SECP, SPSP1, SPSP0
constexpr uint32_t kMaxAuthenticationData = 4096;

std::optional<std::string> read_nqn(const char (&field)[256]) {
  const std::string_view text(field, sizeof field);
  const size_t end = text.find('\0');
  if (end > kMaxNqn || !text.starts_with("nqn.")) return std::nullopt;
  return std::string(text.substr(0, end));
}

// `subsystem`: as the host has named it, which is what it computes its response with.
Result<Dhchap::Parties> parties_of(const std::string& subsystem, const block::HostEntry& entry,
                                   const std::string& host) {
  Dhchap::Parties parties{.host = host, .subsystem = subsystem};
  TRY(parties.host_key, DhchapKey::parse(entry.secret));
  if (!entry.target_secret.empty()) {
    TRY(parties.our_key, DhchapKey::parse(entry.target_secret));
  }
  return parties;
}

}  // namespace

Task<Answer> Connection::connect(Request request) {
  const Command command = request.command;
  Answer answer = answer_to(command, status::success);
  const auto refuse = [&answer](const JoinAnswer& why) {
    answer.status = why.status;
    answer.result = why.result;
    return std::move(answer);
  };
  if (command.opcode != Admin::fabrics || command.fabrics_type() != Fabrics::connect) {
    co_return refuse({status::sequence_error});
  }
  const auto fetched = co_await fetch(request, sizeof(ConnectData), Landing::heap);
  if (!fetched.ok()) co_return refuse({fetched});
  const auto data = read_at<ConnectData>(request.bytes, 0);

  const uint16_t format = command.cdw10 & 0xffff;
  const uint16_t queue_id = command.cdw10 >> 16;
  const uint32_t entries = (command.cdw11 & 0xffff) + 1;
  if (format != 0) co_return refuse({status::connect_incompatible});
  if (entries < 2 || entries > options_.limits.queue_entries) co_return refuse(invalid(44));
  if (announced_ && queue_id != announced_->queue_id) co_return refuse(invalid(42));
  if (announced_ && entries > announced_->entries) co_return refuse(invalid(44));
  auto host_nqn = read_nqn(data.host_nqn);
  if (!host_nqn) co_return refuse(invalid_data(offsetof(ConnectData, host_nqn)));
  Host host{.nqn = *std::move(host_nqn)};
  set_bytes(host.id, data.host_id);

  JoinAnswer joined{.status = status::connect_invalid_host, .why = "the TLS key belongs to another host or subsystem"};
  if (proven_host_.empty() || (host.nqn == proven_host_ && read_nqn(data.subsystem_nqn) == proven_subsystem_)) {
    joined = queue_id == 0 ? connect_admin(data, std::move(host), command.cdw12)
                           : co_await connect_io(data, std::move(host), queue_id);
  }
  if (!joined.status.ok()) {
    if (auto left_out = server_.complaints_.open(loop_.now())) {
      LOG(warn, "nvmf: refused queue {} of {} from {}: status {:#x}{}{}{}", queue_id, data.host_nqn, way_.peer,
          joined.status.code(), joined.why.empty() ? "" : ", ", joined.why, *left_out);
    }
    co_return refuse(joined);
  }
  entries_ = entries;
  flow_control_ = (command.cdw11 >> 16 & 4) == 0;
  answer.result = joined.result;
  if (authenticator_ == nullptr) {
    loop_.disarm(connect_timer_);
  } else {
    answer.result |= kAuthenticationWanted;
  }
  co_return answer;
}

JoinAnswer Connection::connect_admin(const ConnectData& data, Host host, uint32_t keep_alive_ms) {
  // Controllers are made for whoever connects; there are none to choose from.
  if (data.controller_id != kAnyController) return invalid_data(offsetof(ConnectData, controller_id));
  const auto nqn = read_nqn(data.subsystem_nqn);
  if (!nqn) return invalid_data(offsetof(ConnectData, subsystem_nqn));
  Controller::Identity identity{.nqn = *nqn,
                                .host = std::move(host),
                                .transport = way_.transport,
                                .from = way_.from,
                                .connection = number_,
                                .peer = way_.peer};
  if (*nqn != kDiscoveryNqn) {
    const auto& targets = server_.context_.exports.targets();
    const auto at = std::ranges::find_if(targets, [&](const auto& entry) { return entry.second->has_nqn(*nqn); });
    if (at == targets.end()) return invalid_data(offsetof(ConnectData, subsystem_nqn));
    if (auto admitted = admit(*at->second, *nqn, identity.host); !admitted) {
      return {.status = status::connect_invalid_host, .why = admitted.error().message()};
    }
    identity.target = at->first;
  }
  identity.id = server_.new_controller_id(identity.target);
  if (identity.id == 0)
    return {.status = status::connect_busy, .why = "this reactor has no controller id left for the subsystem"};
  identity.keep_alive = milliseconds(keep_alive_ms);
  if (keep_alive_ms == 0 && way_.transport == Transport::rdma && *nqn == kDiscoveryNqn) {
    identity.keep_alive = options_.discovery_time;
  }
  // Address translations don't know RDMA.
  if (way_.transport == Transport::tcp) identity.addresses = options_.advertised;
  if (identity.addresses.empty() && way_.reached_at.valid()) identity.addresses.push_back(way_.reached_at);
  const JoinAnswer answer{.result = identity.id};
  if (auto left_out = server_.arrivals_.open(loop_.now())) {
    LOG(info, "nvmf: {} at {} connected to {}, controller {}{}", identity.host.nqn, way_.peer, *nqn, identity.id,
        *left_out);
  }
  queue_ = std::make_unique<AdminQueue>(server_, std::move(identity), *this);
  return answer;
}

Task<JoinAnswer> Connection::connect_io(ConnectData data, Host host, uint16_t queue_id) {
  const auto nqn = read_nqn(data.subsystem_nqn);
  if (!nqn) co_return invalid_data(offsetof(ConnectData, subsystem_nqn));
  const auto counts = std::make_shared<QueueCounts>();
  JoinAnswer answer = co_await server_.join({.controller_id = data.controller_id,
                                             .queue_id = queue_id,
                                             .nqn = *nqn,
                                             .host = host,
                                             .server = server_.index_,
                                             .connection = number_,
                                             .counts = counts});
  if (!answer.status.ok()) co_return answer;
  const auto& targets = server_.context_.exports.targets();
  const auto target = targets.find(answer.target);
  const Result<void> admitted = target == targets.end() ? Error(Errc::not_found, "the target has been removed")
                                                        : admit(*target->second, *nqn, host);
  if (!admitted) {
    server_.leave(data.controller_id, queue_id, number_);
    co_return JoinAnswer{.status = status::connect_invalid_host, .why = admitted.error().message()};
  }
  queue_ = std::make_unique<IoQueue>(server_,
                                     IoQueue::Identity{.controller_id = data.controller_id,
                                                       .queue_id = queue_id,
                                                       .connection = number_,
                                                       .target = answer.target,
                                                       .host = std::move(host),
                                                       .known = std::move(answer.known),
                                                       .from = way_.from,
                                                       .host_identifies = answer.host_identifies},
                                     counts, *this);
  retry_delays_ = answer.retry_delays;
  become_io_queue();
  co_return answer;
}

Result<void> Connection::admit(const block::Target& target, const std::string& nqn, const Host& host) {
  if (options_.tls_required && way_.from != block::Origin::keyed) {
    return Error(Errc::permission_denied, "the host connected without TLS, which volumes.nvme_tls requires");
  }
  if (!target.admits(host.nqn, way_.from)) return Error(Errc::permission_denied, target.refusal(host.nqn, way_.from));
  const block::HostEntry* entry = target.find_host(host.nqn);
  if (entry == nullptr || entry->secret.empty()) return {};
  TRY(auto parties, parties_of(nqn, *entry, host.nqn));
  authenticator_ = std::make_unique<Dhchap>(loop_.rng(), std::move(parties), server_.dh_queue_.has_value());
  return {};
}

Task<Answer> Connection::authenticate(Request request) {
  const Command command = request.command;
  const uint8_t type = command.opcode == Admin::fabrics ? command.fabrics_type() : 0;
  const uint32_t length = command.data.bytes();
  if (type != Fabrics::authentication_send && type != Fabrics::authentication_receive) {
    co_return answer_to(command, status::authentication_required);
  }
  if (command.cdw10 != kDhchapProtocol || length == 0 || length > kMaxAuthenticationData || length != command.cdw11) {
    co_return answer_to(command, status::invalid_field);
  }
  if (!co_await authenticating_.take(1, request.cancel)) co_return answer_to(command, status::unanswered);
  const Room turn(authenticating_, 1);
  // The one before may have left its message half taken when the connection ended.
  if (!is_open()) co_return answer_to(command, status::unanswered);
  Answer answer = answer_to(command, status::success);
  if (type == Fabrics::authentication_send) {
    answer.status = co_await take_authentication(request);
  } else {
    answer.status = give_authentication(answer);
  }
  co_return answer;
}

Task<Status> Connection::take_authentication(Request& request) {
  const Status fetched = co_await fetch(request, request.command.data.bytes(), Landing::heap);
  if (!fetched.ok() || authenticator_->failed()) co_return fetched;
  if (authenticator_->passed()) renew_secrets();
  const bool was_proven = authenticator_->proven();
  authenticator_->take(request.bytes);
  if (auto power = authenticator_->wanted()) {
    const auto asker = was_proven ? DhQueue::Asker::proven : DhQueue::Asker::stranger;
    auto result = co_await server_.dh_queue_->compute(*std::move(power), asker, request.cancel);
    if (!result && is_open()) {
      // Not by a message of failure: Linux takes that for a wrong secret and never comes back.
      complain("was disconnected: too many hosts are authenticating at once");
      end(CloseReason::too_many);
    }
    if (!is_open()) co_return status::unanswered;
    authenticator_->computed(*std::move(result));
  }
  note_outcome(was_proven);
  co_return status::success;
}

Status Connection::give_authentication(Answer& answer) {
  if (!reaches(answer.data)) return status::invalid_sgl_type;
  const bool was_proven = authenticator_->proven();
  const bool had_failed = authenticator_->failed();
  Dhchap::Bytes message = authenticator_->answer();
  if (!had_failed) note_outcome(was_proven);
  if (message.size() > answer.data.bytes()) return status::invalid_sgl_length;
  message.resize(answer.data.bytes());
  answer.bytes = std::move(message);
  return status::success;
}

// A host proves itself anew when it was given another secret, which the target has by then.
void Connection::renew_secrets() {
  const Dhchap::Parties& old = authenticator_->parties();
  for (const auto& [id, target] : exports().targets()) {
    const block::HostEntry* entry = target->has_nqn(old.subsystem) ? target->find_host(old.host) : nullptr;
    if (entry == nullptr) continue;
    if (auto parties = parties_of(old.subsystem, *entry, old.host)) authenticator_->renew(*std::move(parties));
    return;
  }
}

void Connection::note_outcome(bool was_proven) {
  if (authenticator_->passed()) {
    server_.metrics_->authenticated(authenticator_->group());
    if (!was_proven) loop_.disarm(connect_timer_);
  } else if (authenticator_->failed()) {
    server_.metrics_->authentication_failures.add();
    complain("failed to authenticate: the host secret or the target secret does not match");
    // It has the time to ask why.
    if (was_proven && is_open()) loop_.arm_in(connect_timer_, options_.connect_time);
  }
}

}  // namespace cairn::nvmf
