// SecureStream: TLS for protocols that await their bytes (reactor/stream.h); TlsStream is for SRPC, which is told of
// them.
//
//   SecureStream stream(std::move(lower), context.server(std::move(keys), Tls::required));
//
// The handshake takes place within handshake() or the first receive, and must end before the first send.
#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <utility>

#include "reactor/loop.h"
#include "reactor/stream.h"
#include "srpc/tls/tls_session.h"

namespace cairn::srpc::tls {

class SecureStream final : public Stream {
 public:
  SecureStream(std::unique_ptr<Stream> lower, std::unique_ptr<TlsSession> session)
      : lower_(std::move(lower)), session_(std::move(session)) {}

  // Errors: unauthenticated (the key), protocol_error, closed, ...: the stream is of no use then.
  Task<Result<void>> handshake(CancelToken token);
  const TlsSession& session() const { return *session_; }

  using Stream::recv;
  using Stream::send_all;
  // An end without close_notify is Errc::closed.
  Task<Result<size_t>> recv(std::span<std::byte> into, CancelToken token) override;
  Task<Result<size_t>> peek(std::span<std::byte> into, CancelToken token) override;
  Task<Result<size_t>> recv_vectors(std::span<iovec> into, CancelToken token) override;
  // If the token ends it, the entries show what is left, as with a socket. What is encrypted goes out with the next
  // call.
  Task<Result<void>> send_all(std::span<iovec> from, CancelToken token) override;
  // Sends close_notify, unless a send is in flight.
  Task<void> say_end(CancelToken token);
  // That happens in the next receive, by which one waits for the other side's end.
  void shutdown_send() override { shutdown_owed_ = true; }
  void close() override { lower_->close(); }
  std::string peer() const override { return lower_->peer(); }
  // After the handshake.
  void detach() override { lower_->detach(); }
  bool attach(Loop& loop) override { return lower_->attach(loop); }

 private:
  Task<Result<size_t>> read(VectorCursor into, Read mode, CancelToken token);
  Task<Result<void>> flush(CancelToken token);

  std::unique_ptr<Stream> lower_;
  std::unique_ptr<TlsSession> session_;
  bool sending_ = false;  // the session's output, which must stay in place meanwhile
  bool shutdown_owed_ = false;
};

}  // namespace cairn::srpc::tls
