#include "tools/bench/onc_connection.h"

#include <fmt/format.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <span>
#include <utility>

#include "base/assert.h"
#include "base/rng.h"
#include "base/time.h"
#include "base/xdr.h"
#include "reactor/tcp_setup.h"

namespace cairn::bench {
namespace {

constexpr uint32_t kFinalFragment = uint32_t{1} << 31;
constexpr size_t kRecordMarkBytes = 4;
constexpr size_t kMaxVerifierBytes = 400;
constexpr size_t kOncInputBytes = 256 << 10;
constexpr size_t kMaxSingleReplyBytes = 8 << 10;
constexpr Duration kSingleCallTime = seconds(30);

// The range of Linux's NFS client. Without a free port or the right to bind one, connect() picks an ordinary one.
void try_privileged_port(int socket, int family) {
  Address local = *Address::parse(family == AF_INET6 ? "::" : "0.0.0.0", 0);
  for (uint16_t port = 1023; port >= 665; --port) {
    local.set_port(port);
    if (::bind(socket, local.raw(), local.raw_size()) == 0 || errno != EADDRINUSE) return;
  }
}

// AUTH_SYS, and an empty verifier.
std::string own_credentials() {
  constexpr uint32_t kAuthSys = 1;
  XdrWriter body;
  body.u32(0).opaque("cairn-bench").u32(::geteuid()).u32(::getegid()).u32(0);
  return XdrWriter().u32(kAuthSys).opaque(body.take()).u32(0).u32(0).take();
}

void append_word(std::string& out, uint32_t value) {
  const Be32 word(value);
  out.append(reinterpret_cast<const char*>(&word), sizeof word);
}

Error not_onc_rpc() { return {Errc::protocol_error, "the response is not ONC RPC: is this an NFS server's port?"}; }

}  // namespace

OncConnection::OncConnection(Fd socket, Program program)
    : socket_(std::move(socket)),
      program_(program),
      credentials_(own_credentials()),
      sequence_(static_cast<uint32_t>(SystemRng().next())),
      input_(kOncInputBytes) {}

Result<OncConnection> OncConnection::open(const Address& server, Program program) {
  Fd socket(::socket(server.family(), SOCK_STREAM | SOCK_CLOEXEC, 0));
  if (!socket) return error_from_errno(errno, "socket");
  const timeval send_time{.tv_sec = 30, .tv_usec = 0};
  const timeval receive_time{.tv_sec = 0, .tv_usec = 200'000};
  ::setsockopt(socket.get(), SOL_SOCKET, SO_SNDTIMEO, &send_time, sizeof send_time);
  ::setsockopt(socket.get(), SOL_SOCKET, SO_RCVTIMEO, &receive_time, sizeof receive_time);
  try_privileged_port(socket.get(), server.family());
  if (::connect(socket.get(), server.raw(), server.raw_size()) != 0) {
    return error_from_errno(errno == EINPROGRESS ? ETIMEDOUT : errno,
                            fmt::format("connect to {} at {}", program.name, server.to_string()));
  }
  set_up_tcp(socket.get());
  return OncConnection(std::move(socket), program);
}

void OncConnection::add(uint8_t tag, uint32_t procedure, std::string_view arguments, std::string_view payload) {
  constexpr uint32_t kCall = 0;
  constexpr uint32_t kRpcVersion = 2;
  const auto head = {++sequence_ << 8 | tag, kCall, kRpcVersion, program_.number, program_.version, procedure};
  const size_t padded = xdr_padded(payload.size());
  const size_t size = 4 * head.size() + credentials_.size() + arguments.size() + padded;
  append_word(output_, kFinalFragment | static_cast<uint32_t>(size));
  for (const uint32_t word : head) append_word(output_, word);
  output_.append(credentials_).append(arguments);
  if (!payload.empty()) payloads_.push_back({output_.size(), payload});
  output_.append(padded - payload.size(), '\0');
}

Result<void> OncConnection::flush() {
  vectors_.clear();
  size_t offset = 0;
  for (const Payload& payload : payloads_) {
    vectors_.push_back({output_.data() + offset, payload.offset - offset});
    vectors_.push_back({const_cast<char*>(payload.bytes.data()), payload.bytes.size()});
    offset = payload.offset;
  }
  if (offset < output_.size()) vectors_.push_back({output_.data() + offset, output_.size() - offset});
  for (std::span<iovec> left(vectors_); !left.empty();) {
    msghdr message{};
    message.msg_iov = left.data();
    message.msg_iovlen = std::min<size_t>(left.size(), IOV_MAX);
    const ssize_t result = ::sendmsg(socket_.get(), &message, MSG_NOSIGNAL);
    if (result < 0 && errno == EINTR) continue;
    if (result < 0) return error_from_errno(errno == EAGAIN ? ETIMEDOUT : errno, "send");
    auto sent = static_cast<size_t>(result);
    for (; !left.empty() && sent >= left[0].iov_len; left = left.subspan(1)) sent -= left[0].iov_len;
    if (sent > 0) left[0] = {static_cast<char*>(left[0].iov_base) + sent, left[0].iov_len - sent};
  }
  output_.clear();
  payloads_.clear();
  return {};
}

Result<bool> OncConnection::read_more(bool sleeps) {
  ASSERT(unread_.empty());
  const ssize_t bytes = ::recv(socket_.get(), input_.data(), input_.size(), sleeps ? 0 : MSG_DONTWAIT);
  if (bytes < 0 && (errno == EAGAIN || errno == EINTR)) return false;
  if (bytes < 0) return error_from_errno(errno, "recv");
  if (bytes == 0) return Error(Errc::closed, "the server closed the connection");
  unread_ = {input_.data(), static_cast<size_t>(bytes)};
  return true;
}

Result<std::optional<OncConnection::Reply>> OncConnection::receive(size_t keep_bytes) {
  const auto take = [this](size_t most) {
    const std::string_view taken = unread_.substr(0, most);
    unread_.remove_prefix(taken.size());
    return taken;
  };
  const size_t limit = keep_bytes + kMaxVerifierBytes;
  while (!unread_.empty()) {
    if (mark_.size() < kRecordMarkBytes) {
      mark_.append(take(kRecordMarkBytes - mark_.size()));
      if (mark_.size() < kRecordMarkBytes) break;
      if (last_fragment_) {
        record_.clear();
        record_bytes_ = 0;
      }
      const uint32_t mark = XdrReader(mark_).u32();
      last_fragment_ = (mark & kFinalFragment) != 0;
      fragment_bytes_left_ = mark & ~kFinalFragment;
      record_bytes_ += fragment_bytes_left_;
      if (record_bytes_ > kMaxReplyBytes || record_bytes_ == 0) return not_onc_rpc();
    }
    const std::string_view piece = take(fragment_bytes_left_);
    record_.append(piece.substr(0, limit - std::min(limit, record_.size())));
    fragment_bytes_left_ -= piece.size();
    if (fragment_bytes_left_ > 0) break;
    mark_.clear();
    if (!last_fragment_) continue;
    TRY(const Reply reply, parse_reply());
    return std::optional(reply);
  }
  return std::optional<Reply>();
}

Result<OncConnection::Reply> OncConnection::parse_reply() const {
  constexpr uint32_t kIsReply = 1;
  constexpr uint32_t kLastUnavailable = 2;  // PROG_UNAVAIL and PROG_MISMATCH
  XdrReader reader(record_);
  const uint32_t xid = reader.u32();
  if (reader.u32() != kIsReply) return not_onc_rpc();
  if (reader.flag()) {
    return Error(Errc::permission_denied,
                 "the server rejects the credentials: it must accept AUTH_SYS, and may need root's source ports");
  }
  reader.u32();
  reader.opaque(kMaxVerifierBytes);
  const uint32_t status = reader.u32();
  if (!reader.ok()) return not_onc_rpc();
  if (status == 0) return Reply{static_cast<uint8_t>(xid), reader.rest(), record_bytes_ - record_.size()};
  if (status > kLastUnavailable)
    return Error(Errc::io_error, fmt::format("the server rejects a call with RPC status {}", status));
  return Error(Errc::unsupported,
               fmt::format("this port doesn't serve {} version {}", program_.name, program_.version));
}

Result<std::string> OncConnection::call(uint32_t procedure, std::string_view arguments) {
  add(0, procedure, arguments);
  TRY(flush());
  const SystemClock clock;
  for (const Time deadline = clock.now() + kSingleCallTime; clock.now() < deadline;) {
    TRY(const std::optional<Reply> reply, receive(kMaxSingleReplyBytes));
    if (reply) return std::string(reply->results);
    TRY(read_more(true));
  }
  return Error(Errc::timed_out, fmt::format("no response from {} within 30 s", program_.name));
}

}  // namespace cairn::bench
