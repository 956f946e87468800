#include "tools/bench/nvme_connection.h"

#include <fmt/format.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/time.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstddef>
#include <cstring>
#include <utility>

#include "reactor/tcp_setup.h"

namespace cairn::bench {

using namespace nvmf;

namespace {

constexpr size_t kInputBytes = 512 * 1024;
constexpr uint32_t kMaxSetupPdu = 16 * 1024;  // the largest is an Identify page
constexpr uint32_t kLeastMaxData = 4096;      // of MAXH2CDATA
constexpr time_t kPatienceSeconds = 10;

Error wrong_pdu(const CommonHeader& header) {
  return {Errc::protocol_error, fmt::format("received an unexpected PDU of type {:#x} with {} bytes",
                                            static_cast<unsigned>(header.type), header.plen.get())};
}

Error no_answer(int error) {
  if (error == EAGAIN || error == EWOULDBLOCK) {
    return {Errc::timed_out, fmt::format("no response within {} s: is this an NVMe/TCP target?", kPatienceSeconds)};
  }
  return error_from_errno(error, "recv");
}

Error closed() { return {Errc::closed, "the target closed the connection"}; }

// Connect has one status for all its parameters. The result tells which is meant, by its offset.
std::string_view hint_for_connect(uint64_t result) {
  constexpr uint32_t kInData = 1U << 16;  // else in the command
  constexpr uint32_t kQueueId = 42;
  switch (result & 0x1ffff) {
    case kInData | offsetof(ConnectData, subsystem_nqn):
      return ": the target has no such subsystem; specify one with --nqn";
    case kInData | offsetof(ConnectData, host_nqn):
      return ": the target rejects the host NQN as invalid; specify another with --host-nqn";
    case kQueueId:
      return ": the target doesn't have that many queues; specify fewer with --queues";
    default:
      return ": the target rejects a Connect parameter; check --nqn, --host-nqn and --queues";
  }
}

}  // namespace

Error status_error(std::string_view what, uint16_t status, uint64_t result) {
  std::string_view hint;
  if (status == status::connect_invalid.code()) hint = hint_for_connect(result);
  if (status == status::connect_invalid_host.code())
    hint = ": the target doesn't allow this host; specify another with --host-nqn";
  if (status == status::invalid_namespace.code()) hint = ": there is no such namespace; specify one with --namespace";
  if (status == status::write_protected.code()) hint = ": the namespace is read-only";
  if (status == status::reservation_conflict.code()) hint = ": another host has reserved the namespace";
  if (status == status::no_space.code()) hint = ": the target is full";
  return {Errc::io_error, fmt::format("{} failed with status {:03x}h{}", what, status, hint)};
}

NvmeConnection::NvmeConnection(Fd socket) : socket_(std::move(socket)), input_(kInputBytes) {}

Result<NvmeConnection> NvmeConnection::open(const Address& target) {
  Fd socket(::socket(target.family(), SOCK_STREAM | SOCK_CLOEXEC, 0));
  if (!socket) return error_from_errno(errno, "socket");
  const timeval patience{.tv_sec = kPatienceSeconds, .tv_usec = 0};
  setsockopt(socket.get(), SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
  setsockopt(socket.get(), SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof patience);
  if (::connect(socket.get(), target.raw(), target.raw_size()) != 0) {
    return error_from_errno(errno, "connect to " + target.to_string());
  }
  set_up_tcp(socket.get());
  NvmeConnection connection(std::move(socket));
  TRY(connection.agree());
  return connection;
}

Result<void> NvmeConnection::agree() {
  append(output_, IcReq{.common = {.type = PduType::ic_req, .hlen = sizeof(IcReq), .plen = sizeof(IcReq)}});
  TRY(flush());
  TRY(const Bytes pdu, receive_pdu());
  const auto header = read_at<CommonHeader>(pdu, 0);
  if (header.type != PduType::ic_resp || pdu.size() != sizeof(IcResp)) return wrong_pdu(header);
  const auto answer = read_at<IcResp>(pdu, 0);
  if (answer.digests != 0) {
    return Error(Errc::protocol_error, "the target enabled digests, which weren't requested");
  }
  max_data_ = answer.max_h2c_data;
  if (max_data_ < kLeastMaxData)
    return Error(Errc::protocol_error, "the target's maximum data PDU size is below 4 KiB");
  return {};
}

void NvmeConnection::add(const Command& command, std::span<const std::byte> data) {
  CapsuleCmd capsule{.common = {.type = PduType::capsule_cmd, .hlen = sizeof capsule}, .command = command};
  if (!data.empty()) capsule.common.pdo = sizeof capsule;
  capsule.common.plen = static_cast<uint32_t>(sizeof capsule + data.size());
  append(output_, capsule);
  if (!data.empty()) payloads_.push_back({output_.size(), data});
}

void NvmeConnection::add_data(const DataHeader& r2t, std::span<const std::byte> data) {
  DataHeader header = r2t;
  while (!data.empty()) {
    const auto piece = data.first(std::min<size_t>(data.size(), max_data_));
    data = data.subspan(piece.size());
    header.common = {.type = PduType::h2c_data,
                     .flags = data.empty() ? PduFlags::last : uint8_t{0},
                     .hlen = sizeof header,
                     .pdo = sizeof header,
                     .plen = static_cast<uint32_t>(sizeof header + piece.size())};
    header.length = static_cast<uint32_t>(piece.size());
    append(output_, header);
    payloads_.push_back({output_.size(), piece});
    header.offset = header.offset + header.length;
  }
}

Result<void> NvmeConnection::flush() {
  vectors_.clear();
  size_t at = 0;
  for (const Payload& payload : payloads_) {
    vectors_.push_back({output_.data() + at, payload.at - at});
    vectors_.push_back({const_cast<std::byte*>(payload.bytes.data()), payload.bytes.size()});
    at = payload.at;
  }
  if (at < output_.size()) vectors_.push_back({output_.data() + at, output_.size() - at});
  auto sent = send(vectors_);
  output_.clear();
  payloads_.clear();
  return sent;
}

Result<void> NvmeConnection::send(std::span<iovec> vectors) {
  while (!vectors.empty()) {
    msghdr message{};
    message.msg_iov = vectors.data();
    message.msg_iovlen = std::min<size_t>(vectors.size(), IOV_MAX);
    const ssize_t n = ::sendmsg(socket_.get(), &message, MSG_NOSIGNAL);
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) return error_from_errno(errno, "send");
    auto sent = static_cast<size_t>(n);
    for (; !vectors.empty() && sent >= vectors[0].iov_len; vectors = vectors.subspan(1)) sent -= vectors[0].iov_len;
    if (sent > 0) vectors[0] = {static_cast<std::byte*>(vectors[0].iov_base) + sent, vectors[0].iov_len - sent};
  }
  return {};
}

Result<void> NvmeConnection::receive(std::span<std::byte> into) {
  while (!into.empty()) {
    const ssize_t n = ::recv(socket_.get(), into.data(), into.size(), 0);
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) return no_answer(errno);
    if (n == 0) return closed();
    into = into.subspan(static_cast<size_t>(n));
  }
  return {};
}

Result<NvmeConnection::Bytes> NvmeConnection::receive_pdu() {
  Bytes pdu(sizeof(CommonHeader));
  TRY(receive(pdu));
  const auto header = read_at<CommonHeader>(pdu, 0);
  if (header.plen < sizeof(CapsuleResp) || header.plen > kMaxSetupPdu) return wrong_pdu(header);
  pdu.resize(header.plen);
  TRY(receive(std::span(pdu).subspan(sizeof header)));
  return pdu;
}

Result<NvmeConnection::Reply> NvmeConnection::call(Command command, const Bytes& out, uint32_t wanted) {
  command.data.type = out.empty() ? SglDescriptor::transport : SglDescriptor::in_capsule;
  command.data.length = out.empty() ? wanted : static_cast<uint32_t>(out.size());
  add(command, out);
  TRY(flush());
  Reply reply;
  for (;;) {
    TRY(const Bytes pdu, receive_pdu());
    const auto header = read_at<CommonHeader>(pdu, 0);
    if (header.type == PduType::capsule_resp) {
      const auto completion = read_at<CapsuleResp>(pdu, 0).completion;
      const auto status = static_cast<uint16_t>(completion.status >> 1 & 0x7ff);
      if (status != 0) return status_error(fmt::format("command {:02x}h", command.opcode), status, completion.result);
      reply.result = completion.result;
      break;
    }
    if (header.type != PduType::c2h_data || header.pdo < sizeof(DataHeader) || header.pdo > pdu.size() ||
        pdu.size() - header.pdo > wanted - reply.data.size()) {
      return wrong_pdu(header);
    }
    reply.data.insert(reply.data.end(), pdu.begin() + header.pdo, pdu.end());
    if ((header.flags & PduFlags::success) != 0) break;
  }
  if (reply.data.size() != wanted) return Error(Errc::protocol_error, "the target returned less data than requested");
  return reply;
}

void NvmeConnection::wait_for_any(std::span<const NvmeConnection> connections, Duration most) {
  std::vector<pollfd> sockets;
  for (const NvmeConnection& connection : connections) sockets.push_back({connection.socket_.get(), POLLIN, 0});
  (void)::poll(sockets.data(), sockets.size(), static_cast<int>(most.ms()));
}

Result<bool> NvmeConnection::receive_some() {
  if (begin_ > 0) {
    std::memmove(input_.data(), input_.data() + begin_, end_ - begin_);  // cairn-allow(memcpy): part of a header
    end_ -= std::exchange(begin_, 0);
  }
  const ssize_t n = ::recv(socket_.get(), input_.data() + end_, input_.size() - end_, MSG_DONTWAIT);
  if (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR)) return false;
  if (n < 0) return error_from_errno(errno, "recv");
  if (n == 0) return closed();
  end_ += static_cast<size_t>(n);
  return true;
}

Result<bool> NvmeConnection::next_header() {
  const size_t skipped = std::min(skip_, end_ - begin_);
  skip_ -= skipped;
  begin_ += skipped;
  if (skip_ > 0 || end_ - begin_ < sizeof header_) return false;
  header_ = read_at<DataHeader>(input_, begin_);
  const CommonHeader& common = header_.common;
  const bool may_have_more = common.type == PduType::c2h_data || common.type == PduType::c2h_term_req;
  if (common.plen < sizeof header_ || (!may_have_more && common.plen != sizeof header_)) return wrong_pdu(common);
  begin_ += sizeof header_;
  skip_ = common.plen - sizeof header_;
  return true;
}

}  // namespace cairn::bench
