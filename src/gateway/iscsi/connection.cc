#include "gateway/iscsi/connection.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/log.h"
#include "base/typed_text.h"
#include "gateway/iscsi/text.h"

namespace cairn::iscsi {
namespace {

// For an initiator to take our last words.
constexpr Duration kGoodbyeTime = seconds(2);
// After such a pause in receiving, the end of the stream may be hidden behind unread commands.
constexpr Duration kReceivePause = milliseconds(1);
// Below the time after which a host gives up a silent path.
constexpr Duration kSuspectSilence = seconds(2);
// Linux fails over 15 s after the last PDU that it received. It may have been idle for 5 s of them before it sent a
// write, so the write must have expired 10 s after its arrival.
constexpr Duration kEarliestFailover = seconds(10);
constexpr Duration kWritePingAfter = seconds(4);
constexpr Duration kWriteExpiry = seconds(7);
constexpr Duration kWatchInterval = seconds(1);
static_assert(kWriteExpiry + kWatchInterval < kEarliestFailover);

}  // namespace

Connection::Connection(Server& server, std::unique_ptr<Stream> stream, block::Origin from, std::string local)
    : server_(server),
      options_(server.options_),
      stream_(std::move(stream)),
      peer_(stream_->peer()),
      local_(std::move(local)),
      reader_(server.context_.pool),
      login_window_(0, 1),
      client_memory_(server.context_.loop, server.allowance_),
      last_received_(server.context_.loop.now()),
      on_stop_(server.scope_.token(), &stop_sending, this),
      scope_(server.context_.loop) {
  if (!options_.address.empty()) local_ = options_.address;
  output_.emplace(server.context_.loop, *stream_, login_window_, server.metrics_->bytes_sent);
  login_.emplace(server.context_.exports, server.context_.secrets, from, options_.portal_group);
}

void Connection::end(CloseReason reason) {
  if (!reason_) reason_ = reason;
  receiving_.cancel();
}

void Connection::fail(const Error& error) {
  if (error.code() == Errc::protocol_error && !reason_) {
    if (auto left_out = server_.complaints_.open(server_.context_.loop.now())) {
      LOG(warn, "iscsi: {} ({}) violated the protocol: {}{}", session_ ? session_->agreed().initiator : "a client",
          peer_, error.message(), *left_out);
    }
    end(CloseReason::protocol_error);
  } else {
    end(CloseReason::client_gone);
  }
}

Task<void> Connection::run() {
  server_.metrics_->connections.add(1);
  scope_.spawn(&Connection::send, this);
  scope_.spawn(&Connection::watch, this);
  co_await receive();
  if (stream_ == nullptr) {
    // The session goes on elsewhere, and keeps its reservations.
    co_await say_goodbye();
    server_.metrics_->connections.add(-1);
    server_.metrics_->sessions.add(-1);
    co_return;
  }
  if (session_) co_await session_->end();
  co_await say_goodbye();
  stream_->close();
  const CloseReason reason = reason_.value_or(CloseReason::client_gone);
  server_.metrics_->connections.add(-1);
  server_.metrics_->closed(reason);
  if (session_ && session_->nexus() != nullptr) {
    server_.metrics_->sessions.add(-1);
    LOG(info, "iscsi: {} ({}) disconnected from {}: {}", session_->agreed().initiator, peer_, session_->agreed().target,
        close_reason_name(reason));
  }
}

Task<void> Connection::say_goodbye() {
  // The clock isn't needed any more.
  receiving_.cancel();
  output_->finish();
  const bool listens = reason_ == CloseReason::logged_out || reason_ == CloseReason::login_refused ||
                       reason_ == CloseReason::protocol_error || reason_ == CloseReason::stopped;
  // Else its successor may be waiting for our end.
  if (!listens) sending_.cancel();
  Timer timer(&stop_sending, this);
  server_.context_.loop.arm_in(timer, kGoodbyeTime);
  co_await scope_.join();
  server_.context_.loop.disarm(timer);
}

bool Connection::end_if_hung_up() {
  if (!options_.has_hung_up(*stream_)) return false;
  end(CloseReason::client_gone);
  return true;
}

bool Connection::ping_if_silent() {
  if (server_.context_.loop.now() - last_received_ < kSuspectSilence) return false;
  if (session_ && !std::exchange(pinged_, true)) session_->ping();
  return true;
}

Task<void> Connection::receive() {
  while (!reason_) {
    if (output_->is_crowded() && !co_await output_->wait_for_room(receiving_)) co_return;
    if (session_ && server_.context_.loop.now() - last_received_ >= kReceivePause && end_if_hung_up()) co_return;
    Result<void> done;
    switch (reader_.next()) {
      case PduReader::Step::need_bytes: {
        if (session_ && session_->move() != nullptr && reader_.at_boundary()) co_await advance_move();
        if (reason_) co_return;
        const auto got = co_await stream_->recv(reader_, receiving_);
        if (!got || *got == 0) co_return end(CloseReason::client_gone);
        reader_.received(*got);
        server_.metrics_->bytes_received.add(*got);
        last_received_ = server_.context_.loop.now();
        pinged_ = false;
        break;
      }
      case PduReader::Step::need_place:
        if (session_) {
          done = session_->place(reader_);
        } else {
          reader_.receive_here();
        }
        break;
      case PduReader::Step::pdu:
        done = session_ ? co_await session_->handle(reader_) : co_await handle_login();
        if (session_ && session_->logged_out()) co_return end(CloseReason::logged_out);
        break;
      case PduReader::Step::failed:
        // A reject is due even where nothing is recovered (RFC 7143 section 7.8).
        if (reader_.is_data_spoiled()) session_->reject(reader_.header(), RejectReason::data_digest);
        done = Error(Errc::protocol_error, std::string(reader_.why()));
    }
    if (!done) co_return fail(done.error());
  }
}

Task<Result<void>> Connection::handle_login() {
  if (reader_.header().kind() != Opcode::login) {
    if (auto refusal = login_->interrupt()) answer_login(*std::move(refusal));
    co_return Error(Errc::protocol_error, "expected a Login PDU");
  }
  const auto request = as<LoginPdu>(reader_.header());
  if (!login_->has_begun()) {
    output_->set_stat_sn(request.exp_stat_sn);
    // open-iscsi keeps counting when it reconnects. A new session begins with 0 or 1.
    resumes_session_ = request.exp_stat_sn > 1U;
  }
  if (!name_) login_window_ = CommandWindow(request.cmd_sn, 1);
  Login::Answer answer = login_->receive(request, as_text(reader_.data()));
  if (answer.failed) {
    if (auto left_out = server_.complaints_.open(server_.context_.loop.now())) {
      LOG(warn, "iscsi: login of {} ({}) refused: {}{}",
          login_->parameters().initiator.empty() ? "a client" : login_->parameters().initiator, peer_, answer.why,
          *left_out);
    }
    answer_login(std::move(answer));
    end(CloseReason::login_refused);
    co_return Result<void>{};
  }
  if (answer.done && login_->target() != nullptr) {
    // Named first, so that of two that come at once at most one stays.
    name_ = {lower_case(login_->parameters().initiator_port()), login_->parameters().target};
    co_await server_.replace_sessions(*name_, this, receiving_);
    if (reason_) co_return Result<void>{};
  }
  const bool done = answer.done;
  if (done) {
    answer.pdu.tsih = static_cast<uint16_t>(1 + server_.context_.secrets.below(UINT16_MAX));
    begin_session();
  }
  answer_login(std::move(answer));
  if (done) enter_full_feature_phase();
  co_return Result<void>{};
}

void Connection::enter_full_feature_phase() {
  const SessionParameters& agreed = session_->agreed();
  output_->set_digests(agreed.header_digest, agreed.data_digest);
  reader_.set_digests(agreed.header_digest, agreed.data_digest);
  reader_.set_max_data(kOurSegment);
}

void Connection::answer_login(Login::Answer answer) {
  output_->add(answer.pdu, Output::Number::own, std::vector<uint8_t>(answer.text.begin(), answer.text.end()));
}

void Connection::make_session(const SessionParameters& agreed, std::shared_ptr<const block::Target> target) {
  session_.emplace(Session::Context{.server = server_,
                                    .output = *output_,
                                    .client_memory = client_memory_,
                                    .address = local_,
                                    .scope = scope_,
                                    .stalled = stalled_,
                                    .end_if_hung_up = [this] { return end_if_hung_up(); },
                                    .ping_if_silent = [this] { return ping_if_silent(); }},
                   agreed, std::move(target), login_window_.expected());
  output_->set_window(session_->window());
}

void Connection::begin_session() {
  make_session(login_->parameters(), login_->target());
  if (session_->nexus() == nullptr) return;
  if (resumes_session_) session_->nexus()->note_resumed();
  // It may have changed during the login.
  server_.refresh(*this);
  server_.metrics_->sessions.add(1);
  LOG(info, "iscsi: {} ({}) logged in to {}", session_->agreed().initiator, peer_, session_->agreed().target);
}

Task<void> Connection::send() {
  const auto sent = co_await output_->run(options_.send_time, sending_, options_.zero_copy);
  if (!sent) end(sent.code() == Errc::timed_out ? CloseReason::stalled : CloseReason::client_gone);
}

Task<void> Connection::watch() {
  Loop& loop = server_.context_.loop;
  const Time login_until = loop.now() + options_.login_time;
  const Duration look = std::min({options_.ping_after / 2, options_.login_time / 2, kWatchInterval});
  while (co_await loop.sleep(look, receiving_)) check_liveness(loop.now(), login_until);
}

void Connection::check_liveness(Time now, Time login_until) {
  if (stalled_.cancelled()) return end(CloseReason::stalled);
  if (!session_) {
    if (now >= login_until) end(CloseReason::login_timeout);
    return;
  }
  const Duration silence = now - last_received_;
  if (silence >= options_.silence_time) return end(CloseReason::silent);
  const bool writes_wait = silence >= kWritePingAfter && session_->has_writes();
  if (writes_wait && silence >= kWriteExpiry) session_->expire_writes();
  if ((writes_wait || silence >= options_.ping_after) && !std::exchange(pinged_, true)) session_->ping();
}

}  // namespace cairn::iscsi
