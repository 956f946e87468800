#include "gateway/nvmf/tcp_connection.h"

#include <fmt/format.h>
#include <linux/sockios.h>
#include <sys/ioctl.h>

#include <algorithm>
#include <array>
#include <span>
#include <utility>

#include "gateway/nvmf/host_keys.h"
#include "gateway/nvmf/tls_key.h"
#include "reactor/deadline.h"
#include "srpc/tls/secure_stream.h"

namespace cairn::nvmf {
namespace {

// After a C2HTermReq, for the host to read it and close. What it still sends would otherwise reset the connection, and
// the reset may overtake our last words.
constexpr Duration kLingerTime = seconds(1);
// Answers without payload that a host doesn't take, until no more of its commands are received. Payload has a limit of
// its own.
constexpr size_t kMaxWaiting = 64 * 1024;
// The first byte of a TLS connection: a record of a handshake. An ICReq begins with its type, 0.
constexpr std::byte kTlsHandshake{22};

std::string for_log(std::string_view said) {
  if (said.empty()) return "(none)";
  std::string text(said.substr(0, 500));
  std::ranges::replace_if(text, [](char c) { return c < ' ' || c > '~'; }, '?');
  return text;
}

}  // namespace

TcpConnection::TcpConnection(Server& server, std::unique_ptr<Stream> stream, block::Origin from, Address reached_at)
    : Connection(server, {.transport = Transport::tcp, .peer = stream->peer(), .from = from, .reached_at = reached_at}),
      stream_(std::move(stream)),
      reader_(pool_, {.capsule_data = kAdminCapsuleData, .h2c_data = options_.limits.h2c_data}) {
  if (auto* plain = dynamic_cast<SocketStream*>(stream_.get())) socket_fd_ = plain->socket().fd();
}

bool TcpConnection::is_acknowledged() const {
  int unacknowledged_bytes = 0;
  if (socket_fd_ >= 0 && ::ioctl(socket_fd_, SIOCOUTQ, &unacknowledged_bytes) != 0) return false;
  return !busy() && unacknowledged_bytes == 0;
}

Task<bool> TcpConnection::look_for_tls() {
  std::byte first{};
  const auto n = co_await stream_->peek({&first, 1}, listening());
  if (!n || *n == 0 || !is_open()) co_return false;
  if (first != kTlsHandshake) co_return true;

  auto session = tls().server(std::make_unique<HostKeys>(exports()), srpc::Tls::required);
  // Linux 6.12 ends a connection whose key is changed, and takes 40 seconds to come back.
  session->set_records_per_key(UINT64_MAX);
  auto secure = std::make_unique<srpc::tls::SecureStream>(std::move(stream_), std::move(session));
  srpc::tls::SecureStream& by_tls = *secure;
  stream_ = std::move(secure);
  const auto shaken = co_await by_tls.handshake(listening());
  if (!is_open() || shaken.code() == Errc::closed) co_return false;
  const std::string& identity = by_tls.session().identity();
  if (!shaken) {
    complain(
        fmt::format("failed the TLS handshake: {}; PSK identity: {}", shaken.error().message(), for_log(identity)));
    end(CloseReason::refused);
    co_return false;
  }
  const auto proven = TlsIdentity::parse(identity);
  ASSERT(proven);
  prove(std::string(proven->host), std::string(proven->subsystem));
  co_return true;
}

Task<void> TcpConnection::receive() {
  if (!has_queue() && !co_await look_for_tls()) co_return;
  start_held();
  for (;;) {
    if (gathering_.small_bytes() > kMaxWaiting && !co_await wait_for_room()) co_return;
    bool goes_on = true;
    dispatching_ = true;
    const auto step = reader_.next();
    switch (step) {
      case PduReader::Step::pdu:
        goes_on = begin_pdu();
        break;
      case PduReader::Step::data_end:
        goes_on = end_data();
        break;
      case PduReader::Step::failed:
        goes_on = fail(reader_.failure());
        break;
      case PduReader::Step::need_bytes:
        break;
    }
    dispatching_ = false;
    if (!goes_on || !is_open()) co_return;
    if (step != PduReader::Step::need_bytes) continue;
    if (!gathering_.empty()) flush_soon();
    reader_.expect_data(!transfers_.empty());
    if (is_moving()) {
      if (!co_await receive_while_moving()) co_return;
      continue;
    }
    const auto n = co_await stream_->recv(reader_, listening());
    // After end() the memory that this went to may be somebody else's.
    if (!n || *n == 0 || !is_open()) co_return;
    reader_.advance(*n);
  }
}

Task<bool> TcpConnection::wait_for_room() {
  flush();
  while (gathering_.small_bytes() > kMaxWaiting) {
    idle_.reset();
    if (!co_await idle_.wait(listening())) co_return false;
  }
  co_return is_open();
}

bool TcpConnection::begin_pdu() {
  switch (reader_.type()) {
    case PduType::ic_req:
      return begin_connection(reader_.header<IcReq>());
    case PduType::capsule_cmd:
      return begin_capsule();
    case PduType::h2c_data:
      return begin_host_data();
    default: {
      const auto& request = reader_.header<TermReq>();
      complain(
          fmt::format("terminated the connection: error {} at {:#x}", request.error.get(), request.information.get()));
      end(CloseReason::host_error);
      return false;
    }
  }
}

bool TcpConnection::begin_connection(const IcReq& request) {
  if (request.version != 0) {
    return fail({FatalError::unsupported_parameter, 8,
                 fmt::format("unsupported PDU format version {}", request.version.get())});
  }
  if (request.alignment > 31)
    return fail({FatalError::invalid_header, 10, "the requested data alignment exceeds 128 bytes"});
  format_ = {.digests = {.header = (request.digests & 1) != 0, .data = (request.digests & 2) != 0},
             .alignment = request.alignment};
  reader_.agree(format_.digests);
  IcResp response;
  response.digests = request.digests & 3;
  response.max_h2c_data = options_.limits.h2c_data;
  gathering_.add(std::as_bytes(std::span(&response, 1)));
  return true;
}

bool TcpConnection::begin_capsule() {
  if (queue_is_full()) return fail({FatalError::sequence, 0, "more commands than the queue size allows"});
  incoming_ = {.command = reader_.header<CapsuleCmd>().command};
  const uint32_t bytes = reader_.data_bytes();
  if (bytes == 0) {
    start(std::move(incoming_));
    return true;
  }
  incoming_.with_data = true;
  iovec memory{};
  if (landing(incoming_.command) == Landing::pool) {
    auto buf = reader_.take_expected();
    if (!buf) {
      // Receiving doesn't wait for memory: what others wait for may be behind this in the stream.
      if (auto fresh = pool_.try_alloc(bytes)) buf = *std::move(fresh);
    }
    if (buf) {
      memory = {buf->writable(), bytes};
      incoming_.payload.append(*std::move(buf));
    }
  }
  if (memory.iov_len == 0) {
    incoming_.bytes.resize(bytes);
    memory = {incoming_.bytes.data(), bytes};
  }
  reader_.receive_into({&memory, 1});
  return true;
}

bool TcpConnection::begin_host_data() {
  const auto& header = reader_.header<DataHeader>();
  const auto transfer = transfers_.find(header);
  if (!transfer) return fail(transfer.error());
  filling_ = *transfer;
  reader_.receive_into(transfers_.place(*filling_, header.length));
  return true;
}

bool TcpConnection::end_data() {
  if (filling_ != nullptr) {
    Transfers::received(*std::exchange(filling_, nullptr), reader_.data_bytes(), reader_.intact());
    return true;
  }
  incoming_.damaged = !reader_.intact();
  start(std::move(incoming_));
  return true;
}

bool TcpConnection::fail(const Fatal& fatal) {
  complain("violated the protocol, closing: " + fatal.text);
  TermReq request;
  const auto header = reader_.header_bytes();
  request.common.plen = static_cast<uint32_t>(sizeof request + header.size());
  request.error = static_cast<uint16_t>(fatal.error);
  request.information = fatal.information;
  gathering_.add(std::as_bytes(std::span(&request, 1)));
  gathering_.add(header);
  end(CloseReason::protocol_error);
  return false;
}

Task<void> TcpConnection::take_leave() {
  flush();
  Deadline deadline(loop_, loop_.now() + kLingerTime, stopped_);
  while (send_under_way_) {
    idle_.reset();
    if (!co_await idle_.wait(deadline.token())) co_return;
  }
  stream_->shutdown_send();
  std::array<std::byte, 4096> nothing;
  for (;;) {
    const auto n = co_await stream_->recv(nothing, deadline.token());
    if (!n || *n == 0) co_return;
  }
}

void TcpConnection::send(Answer answer, const CompletionEntry& completion) {
  const size_t bytes = answer.payload.size() + answer.bytes.size();
  if (bytes > 0) {
    DataHeader header{.common = {.type = PduType::c2h_data, .flags = PduFlags::last}, .cid = answer.cid};
    const bool done = may_end_with_data(answer);
    if (done) header.common.flags |= PduFlags::success;
    if (answer.bytes.empty()) {
      gathering_.add(format_, header, std::move(answer.payload), std::move(answer.grant));
    } else {
      gathering_.add(format_, header, answer.bytes);
    }
    if (done) return flush_soon();
  }
  gathering_.add(format_, CapsuleResp{.completion = completion});
  flush_soon();
}

Task<Status> TcpConnection::ask_host(Request& request, uint32_t length) {
  std::vector<iovec> memory(request.bytes.empty() ? request.payload.slices().size() : 1);
  if (request.bytes.empty()) {
    request.payload.to_iovecs(memory);
  } else {
    memory[0] = {request.bytes.data(), length};
  }
  Transfer transfer(loop_, request.command.cid, length, memory);
  const uint16_t tag = transfers_.add(transfer);
  gathering_.add(
      format_,
      DataHeader{
          .common = {.type = PduType::r2t}, .cid = request.command.cid, .ttag = tag, .offset = 0, .length = length});
  flush_soon();
  Deadline deadline(loop_, loop_.now() + options_.host_time, listening());
  const auto received = co_await transfer.done.wait(deadline.token());
  transfers_.remove(tag);
  if (!received) {
    end(CloseReason::stalled);
    co_return status::unanswered;
  }
  co_return transfer.damaged ? status::transport_error : status::success;
}

// --- Sending ---

void TcpConnection::flush_soon() {
  if (send_under_way_ || flush_posted_ || dispatching_) return;
  // Nothing else is coming: nothing is gained by waiting.
  if (commands() == 0) return flush();
  flush_posted_ = true;
  loop_.post(
      [](void* self) {
        auto& connection = *static_cast<TcpConnection*>(self);
        connection.flush_posted_ = false;
        connection.flush();
        connection.idle_.set();
      },
      this);
}

void TcpConnection::flush() {
  if (send_under_way_ || gathering_.empty()) return;
  send_under_way_ = true;
  std::swap(gathering_, sending_);
  send_batch().start<&TcpConnection::on_sent>(this);
}

Task<Result<void>> TcpConnection::send_batch() {
  Deadline deadline(loop_, loop_.now() + options_.host_time);
  sending_.offer_payloads(options_.zero_copy, *stream_);
  co_return co_await stream_->send_all(sending_.vectors(), deadline.token());
}

void TcpConnection::on_sent(Result<void> result, void* self) {
  auto& connection = *static_cast<TcpConnection*>(self);
  connection.send_under_way_ = false;
  connection.sent(connection.sending_.payload_bytes());
  connection.sending_.clear();
  if (!result) {
    connection.gathering_.clear();
    connection.end(result.code() == Errc::timed_out ? CloseReason::stalled : CloseReason::host_closed);
  }
  connection.flush();
  connection.idle_.set();
}

}  // namespace cairn::nvmf
