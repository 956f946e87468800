#include "srpc/server_connection.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "base/reason.h"
#include "srpc/error_reply.h"
#include "srpc/leased_client.h"
#include "srpc/server_metrics.h"

namespace cairn::srpc {
namespace {

// The same whatever was wrong. It is meant for the operator who finds it in the log of an honest client.
constexpr std::string_view kTurnedAway = "give both sides the same cluster key, or none";

Header reply_header(const Header& request, uint16_t status, uint32_t time_us) {
  return {.kind = Kind::reply,
          .method = request.method,
          .status = status,
          .time_us = time_us,
          .request_id = request.request_id};
}

}  // namespace

ServerConnection::ServerConnection(Server& server, uint64_t number, std::unique_ptr<Endpoint> endpoint)
    : server_(server),
      loop_(server.loop_),
      number_(number),
      endpoint_(std::move(endpoint)),
      push_target_(new PushTarget(*this)),
      began_(loop_.now()),
      client_credits_(server.options_.credits),
      timer_(&on_timer, this) {
  server_.metrics_->open.add(1);
}

ServerConnection::~ServerConnection() {
  push_target_->connection_ = nullptr;
  ASSERT(calls_.size() == 0);
  loop_.disarm(timer_);
  server_.metrics_->open.add(-1);
}

void ServerConnection::start() {
  arm_timer();
  endpoint_->limit_version(server_.options_.protocol.version_max);
  endpoint_->start(*this);
}

void ServerConnection::start_placed(const Introduction& introduction) {
  start();
  if (state_ == State::hello) welcome(introduction);
}

void ServerConnection::on_message(Incoming& message) {
  if (state_ == State::closing || state_ == State::closed) return;
  const Header& header = message.header;
  if (state_ == State::hello) {
    if (header.kind == Kind::hello) return on_hello(message);
    return close({CloseReason::bad_sequence, "the first message isn't a hello"});
  }
  if (state_ == State::challenged && header.kind != Kind::goodbye) {
    if (header.kind == Kind::proof) return on_proof(message);
    return close({CloseReason::bad_sequence, "the second message isn't an authentication response"});
  }
  switch (header.kind) {
    case Kind::request:
      return on_request(message);
    case Kind::notice:
      return on_notice(message);
    case Kind::cancel:
      return on_cancel(header.request_id);
    case Kind::ping: {
      Header pong;
      pong.kind = Kind::pong;
      pong.request_id = header.request_id;
      return send(pong, {}, {});
    }
    case Kind::pong:
      return;
    case Kind::goodbye:
      state_ = State::closing;
      close_ = {CloseReason::done, ""};
      return endpoint_->close({CloseReason::done, ""});
    case Kind::hello:
    case Kind::hello_reply:
    case Kind::reply:
    case Kind::credit:
    case Kind::push:
    case Kind::challenge:
    case Kind::proof:
    case Kind::upgrade_offer:
    case Kind::upgrade_answer:
    case Kind::upgrade_switch:
    case Kind::bundle:
      return close({CloseReason::bad_sequence, fmt::format("a client sent a message of kind {}", int(header.kind))});
  }
}

bool ServerConnection::within_credit(const Header& header) {
  const ServerOptions& options = server_.options_;
  if (loop_.now() >= served_until_ && (header.kind != Kind::request || !is_leased(client_id_))) {
    close({CloseReason::connection_lost, "this client's session has been revoked"});
  } else if (client_credits_ == 0) {
    close({CloseReason::over_credit, "the client sent a request without a credit"});
  } else if (header.kind == Kind::request && calls_.size() - notices_running_ >= options.max_calls) {
    close({CloseReason::over_credit, fmt::format("more than {} calls in flight", options.max_calls)});
  } else if (header.data_bytes > options.max_data) {
    close({CloseReason::too_large,
           fmt::format("{} bytes of data, the limit is {}", header.data_bytes, options.max_data)});
  } else if (bytes_running_ > 0 && bytes_running_ + header.data_bytes > options.byte_credits) {
    close({CloseReason::over_credit, fmt::format("more than {} bytes of payload in flight", options.byte_credits)});
  } else if (calls_.find(header.request_id) != nullptr) {
    close({CloseReason::bad_sequence, fmt::format("request id {:x} is already in flight", header.request_id)});
  } else {
    return true;
  }
  return false;
}

void ServerConnection::on_request(Incoming& message) {
  const Header& header = message.header;
  if (!within_credit(header)) return;
  --client_credits_;
  ++owed_credits_;  // the slot is free: what the message said is with its handler now
  const auto extensions = extensions_of(message);
  if (!extensions) return;
  MethodEntry* method = find_method(header.method);
  if (!may_call_) {
    reject(header,
           Error(Errc::permission_denied,
                 "this server needs the cluster key from clients that don't run as its own user or as root"),
           {});
  } else if (method == nullptr) {
    server_.metrics_->unknown_method.add();
    reject(header, Error(Errc::unsupported, fmt::format("this server has no method {:#06x}", header.method.value)), {});
  } else if (extensions->sequence && executed_before(header, *extensions->sequence, *method)) {
    if (state_ != State::open) return;
  } else if (loop_.now() >= served_until_) {
    reject(header, Error(Errc::unavailable, "the client's lease has expired here, or hasn't arrived yet"), {});
  } else if (message.damaged) {
    reject(header, Error(Errc::corrupt, "the request's payload was corrupted in transit"), {});
  } else if (server_.draining_) {
    reject(header, Error(Errc::unavailable, "the server is stopping"), {});
  } else if (header.data_bytes > method->options.max_data) {
    reject(header,
           Error(Errc::too_large, fmt::format("{}: {} bytes of data, the limit is {}", method->name, header.data_bytes,
                                              method->options.max_data)),
           {});
  } else if (message.no_memory) {
    // As long again as it has waited in vain.
    refuse_busy(header, *method, "no memory for the request's payload",
                std::clamp(loop_.now() - message.arrived, method->options.retry_after, seconds(1)));
  } else if (method->running >= method->options.max_concurrent) {
    refuse_busy(header, *method, fmt::format("{} calls of {} are already running", method->running, method->name),
                method->retry_after(method->options.max_concurrent));
  } else if (server_.is_busy()) {
    refuse_busy(header, *method, fmt::format("{} calls are already running", server_.calls_running_),
                method->retry_after(server_.options_.max_running));
  } else {
    start_call(message, *method, *extensions);
  }
  send_owed_credits();
}

void ServerConnection::refuse_busy(const Header& header, MethodEntry& method, std::string why, Duration retry_after) {
  method.busy.add();
  method.calls.add();
  method.errors.add();
  reject(header, Error(Errc::busy, Reason::queue_full, std::move(why)), retry_after);
}

std::optional<Extensions> ServerConnection::extensions_of(Incoming& message) {
  const uint8_t there = message.header.extensions;
  const auto without = [&](uint8_t extension, uint64_t feature) {
    return (there & extension) != 0 && (features_ & feature) == 0;
  };
  if (without(kExtensionSequence, kFeatureSequences) || without(kExtensionTrace, kFeatureTrace) ||
      without(kExtensionBackground, kFeatureBackground)) {
    close({CloseReason::bad_sequence, fmt::format("extensions {:#x} were not negotiated", there)});
    return std::nullopt;
  }
  auto extensions = take_extensions(message.header, message.metadata);
  if (!extensions) {
    close({CloseReason::bad_header, extensions.error().message()});
    return std::nullopt;
  }
  return *extensions;
}

bool ServerConnection::executed_before(const Header& header, const Sequence& sequence, MethodEntry& method) {
  SequenceTable& table = server_.sequences_;
  bool refused = false;
  if (sequences_ == nullptr) {
    sequences_ = table.join(sequence, began_, refused);
    if (sequences_ == nullptr && !refused) {
      reject(header, Error(Errc::busy, "too many clients are making at-most-once calls"), method.options.retry_after);
      return true;
    }
  } else if (sequences_->id() != sequence.channel) {
    close({CloseReason::bad_sequence, "calls of two channels arrived on one connection"});
    return true;
  }
  SequenceTable::Record* record = refused ? nullptr : table.find(*sequences_, sequence, refused);
  if (refused) {
    table.count_refused();
    reject(header,
           Error(Errc::closed, Reason::outcome_forgotten,
                 "the server has forgotten whether it executed this call; the outcome is unknown"),
           {});
    return true;
  }
  if (record == nullptr) return false;
  if (record->method != header.method) {
    reject(
        header,
        Error(Errc::invalid_argument, fmt::format("call {} was first sent with a different method", sequence.number)),
        {});
  } else if (record->running != nullptr) {
    auto* call = new ServerCall(*this, method, header, {});
    add_call(*call, header);
    call->wait_for(*record);
  } else {
    const SequenceTable::Answer& answer = record->answer;
    send(reply_header(header, answer.status, answer.time_us), answer.metadata, mem::BufChain(answer.data));
  }
  return true;
}

void ServerConnection::add_call(ServerCall& call, const Header& header) {
  calls_.insert(call);
  bytes_running_ += header.data_bytes;
  ++server_.calls_running_;
  server_.metrics_->running.add(1);
}

void ServerConnection::start_call(Incoming& message, MethodEntry& method, const Extensions& extensions) {
  if (served_until_ < timer_.at() && is_leased(client_id_)) arm_timer();
  auto* call = new ServerCall(*this, method, message.header, extensions.trace);
  add_call(*call, message.header);
  if (extensions.sequence) {
    call->keep_answer(server_.sequences_.begin(*sequences_, extensions.sequence->number, method.id, *call));
  }
  call->start(message);
}

// Its credit comes back when it was served: as nobody waits for an answer, that is what bounds how many there are.
void ServerConnection::on_notice(Incoming& message) {
  const Header& header = message.header;
  if ((features_ & kFeatureNotices) == 0) return close({CloseReason::bad_sequence, "notices were not negotiated"});
  if (!within_credit(header)) return;
  --client_credits_;
  const auto extensions = extensions_of(message);
  if (!extensions) return;
  MethodEntry* method = find_method(header.method);
  ++notices_running_;
  if (method != nullptr && !server_.draining_ && !server_.is_busy() &&
      method->running < method->options.max_concurrent) {
    return start_call(message, *method, *extensions);
  }
  if (method == nullptr) {
    server_.metrics_->unknown_method.add();
  } else if (!server_.draining_) {
    method->busy.add();
  }
  on_notice_done();
}

MethodEntry* ServerConnection::find_method(MethodId id) {
  MethodEntry* method = may_call_ ? server_.methods_.find(id) : nullptr;
  return method != nullptr && guest_ && !method->options.guests ? nullptr : method;
}

void ServerConnection::on_notice_done() {
  --notices_running_;
  ++owed_credits_;
  send_owed_credits();
}

Result<void> PushTarget::push(MethodId method, std::span<const std::byte> metadata) {
  if (connection_ == nullptr) return Error(Errc::closed, "the connection is closed");
  return connection_->push(method, metadata);
}

Result<void> ServerConnection::push(MethodId method, std::span<const std::byte> metadata) {
  if (state_ != State::open) return Error(Errc::closed, "the connection is closed");
  if ((features_ & kFeaturePush) == 0) return Error(Errc::unsupported, peer() + " does not support pushed messages");
  if (paused_) return Error(Errc::busy, peer() + " is not reading its connection");
  Header header;
  header.kind = Kind::push;
  header.method = method;
  server_.metrics_->pushes.add();
  send(header, metadata, {});
  return {};
}

void ServerConnection::reject(const Header& request, const Error& error, Duration retry_after) {
  send(reply_header(request, static_cast<uint16_t>(error.code()), static_cast<uint32_t>(retry_after.us())),
       encode_error(error, features_), {});
}

void ServerConnection::on_cancel(uint64_t request_id) {
  // One that isn't there was answered while the cancel was on its way.
  if (ServerCall* call = calls_.find(request_id)) call->cancel(Errc::cancelled);
}

void ServerConnection::send(Header header, std::span<const std::byte> metadata, mem::BufChain&& data) {
  if (state_ == State::closed || state_ == State::closing) return;
  header.version = version_;
  if (state_ == State::open) header.map_epoch = server_.map_epoch_;
  header.credits = static_cast<uint16_t>(owed_credits_);
  client_credits_ += owed_credits_;
  owed_credits_ = 0;
  ASSERT(client_credits_ <= server_.options_.credits);
  endpoint_->send(header, metadata, std::move(data));
  if (!paused_ && endpoint_->queued_bytes() > server_.options_.max_unsent_bytes) {
    paused_ = true;
    server_.metrics_->paused.add();
    endpoint_->pause();
    endpoint_->tell_when_sent();
  }
}

void ServerConnection::send_owed_credits() {
  if (state_ != State::open || owed_credits_ * 2 < server_.options_.credits) return;
  Header header;
  header.kind = Kind::credit;
  send(header, {}, {});
}

void ServerConnection::on_sent() {
  if (!paused_ || state_ != State::open) return;
  paused_ = false;
  endpoint_->resume();
}

void ServerConnection::on_call_done(ServerCall& call) {
  calls_.erase(call);
  bytes_running_ -= call.data_bytes();
  ASSERT(server_.calls_running_ > 0);
  --server_.calls_running_;
  server_.metrics_->running.add(-1);
}

void ServerConnection::close(Close why) {
  if (state_ == State::closing || state_ == State::closed) return;
  say_goodbye(why.reason, why.text, why.error_reason);
  end(std::move(why));
}

void ServerConnection::turn_away(std::string cause) {
  say_goodbye(CloseReason::not_authenticated, kTurnedAway);
  end({CloseReason::not_authenticated, std::move(cause)});
}

void ServerConnection::say_goodbye(CloseReason reason, std::string_view text, Reason error_reason) {
  Header header;
  header.kind = Kind::goodbye;
  header.method = MethodId(static_cast<uint16_t>(error_reason));
  header.status = static_cast<uint16_t>(reason);
  send(header, std::as_bytes(std::span(text.substr(0, kMaxMetadata))), {});
}

void ServerConnection::end(Close why) {
  state_ = State::closing;
  close_ = why;
  endpoint_->close(std::move(why));
}

void ServerConnection::announce_drain() {
  if (state_ != State::open) return;
  say_goodbye(CloseReason::draining, "the server is stopping");
}

bool ServerConnection::has_superseded_key() const {
  const KeyRing* ring = server_.options_.keys;
  if (state_ != State::open || !key_fingerprint_ || ring == nullptr || endpoint_->caps().by_reference) return false;
  if (ring->guest() && *key_fingerprint_ == fingerprint_of(*ring->guest())) return false;
  return *key_fingerprint_ != fingerprint_of(ring->proving());
}

void ServerConnection::cancel_calls(Errc reason) {
  // Cancelling runs callbacks, which only post; no call ends inside this loop.
  for (ServerCall* call = calls_.first(); call != nullptr; call = ServerCallTable::next(*call)) call->cancel(reason);
}

void ServerConnection::lose_calls() {
  for (ServerCall* call = calls_.first(); call != nullptr; call = ServerCallTable::next(*call)) call->lose_connection();
}

void ServerConnection::on_closed(const Close& close) {
  // What we said before tells more than the end of the stream.
  if (close_.reason == CloseReason::none) close_ = close;
  state_ = State::closed;
  push_target_->connection_ = nullptr;
  server_.on_connection_closed(*this, close_);
  loop_.disarm(timer_);
  lose_calls();
  if (sequences_ != nullptr) server_.sequences_.leave(*sequences_);
  remove_if_done();
}

void ServerConnection::remove_if_done() {
  if (state_ == State::closed && calls_.size() == 0) server_.remove(*this);
}

void ServerConnection::arm_timer() {
  const ServerOptions& options = server_.options_;
  const Duration wait = state_ == State::hello || state_ == State::challenged
                            ? options.hello_timeout
                            : std::min(options.idle_timeout, options.slow_reader_timeout) / 4;
  const bool lease_runs = is_leased(client_id_) && served_until_ > loop_.now();
  loop_.arm(timer_, std::min(loop_.now() + wait, lease_runs ? served_until_ : Time::never()));
}

void ServerConnection::on_timer(void* self) { static_cast<ServerConnection*>(self)->check_timeouts(); }

void ServerConnection::check_timeouts() {
  if (state_ == State::closing || state_ == State::closed) return;
  const ServerOptions& options = server_.options_;
  const Time now = loop_.now();
  const EndpointStatus status = endpoint_->status();
  if (state_ == State::hello || state_ == State::challenged) {
    return close({CloseReason::hello_timeout,
                  fmt::format("no {} within {} s", state_ == State::hello ? "hello" : "authentication response",
                              options.hello_timeout.seconds())});
  }
  if (now >= served_until_ && is_leased(client_id_)) cancel_calls(Errc::timed_out);
  if (status.send_blocked_since != Time::never() && now - status.send_blocked_since >= options.slow_reader_timeout) {
    return close(
        {CloseReason::slow_reader, fmt::format("the client read none of the {} pending bytes for {} s",
                                               endpoint_->queued_bytes(), options.slow_reader_timeout.seconds())});
  }
  if (!paused_) {
    if (status.receiving_since != Time::never() && now - status.receiving_since >= options.idle_timeout) {
      return close({CloseReason::stalled,
                    fmt::format("a message is still incomplete {} s after it began", options.idle_timeout.seconds())});
    }
    if (now - status.last_received >= options.idle_timeout) {
      return close(
          {CloseReason::idle_timeout, fmt::format("received nothing for {} s", options.idle_timeout.seconds())});
    }
  }
  arm_timer();
}

}  // namespace cairn::srpc
