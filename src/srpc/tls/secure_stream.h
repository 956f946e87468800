// SecureStream: TLS for protocols that await their bytes (reactor/stream.h); TlsStream is for SRPC, which is told of
// them.
//
//   SecureStream stream(loop, std::move(lower), context.server(std::move(keys), Tls::required));
//   CO_TRY(co_await stream.handshake(token));       // before anything else
//
// Whoever waits does the work: a receive also sends what the session has to say. Encrypted bytes are gathered on their
// way, up to 64 KiB in either direction: copying them costs less than a system call for each record of 16 KiB.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "reactor/loop.h"
#include "reactor/stream.h"
#include "reactor/sync.h"
#include "srpc/stream/byte_stream.h"
#include "srpc/tls/tls_session.h"

namespace cairn::srpc::tls {

class SecureStream final : public Stream {
 public:
  SecureStream(Loop& loop, std::unique_ptr<Stream> lower, std::unique_ptr<TlsSession> session);

  // Errors: unauthenticated (the key), protocol_error, closed, ...: the stream is of no use then.
  Task<Result<void>> handshake(CancelToken token);
  const TlsSession& session() const { return *session_; }

  using Stream::recv;
  using Stream::send_all;
  Task<Result<size_t>> recv(std::span<std::byte> into, CancelToken token) override;
  Task<Result<size_t>> peek(std::span<std::byte> into, CancelToken token) override;
  Task<Result<size_t>> recv_vectors(std::span<iovec> into, CancelToken token) override;
  Task<Result<void>> send_all(std::span<iovec> from, CancelToken token) override;
  // TLS's goodbye goes out with the next receive, by which one waits for the other side's.
  void shutdown_send() override;
  void close() override;
  std::string peer() const override { return lower_->peer(); }
  // After the handshake.
  void detach() override;
  bool attach(Loop& loop) override;

 private:
  // What the session has for a stream below: bytes that came, and bytes that shall go.
  class Buffers final : public stream::ByteStream {
   public:
    void start(stream::StreamEvents&) override {}
    stream::Moved receive(std::span<iovec> vectors) override;
    stream::Moved send(std::span<iovec> vectors) override;
    void set_receiving(bool) override {}
    void want_flush() override {}
    void shutdown_send() override {}
    const std::string& peer() const override { return nobody_; }

    // For the next bytes; nothing is left of the last ones.
    std::span<std::byte> room();
    void came(size_t n);

    std::vector<std::byte> out;
    bool sending = false;  // `out`, which stays as it is meanwhile

   private:
    std::vector<std::byte> in_;
    size_t begin_ = 0;
    size_t end_ = 0;
    bool ended_ = false;
    std::string nobody_;
  };

  // Sends what is encrypted, or the first part of it. Nobody else is at it.
  Task<Result<void>> push(CancelToken token);
  // Until something has been sent or received, by whomever.
  Task<Result<void>> wait(CancelToken token);
  // Says what is to be said, and waits for more from the other side.
  Task<Result<void>> listen(CancelToken token);
  // After a failure: TLS has words for the other side.
  Task<void> say_why(CancelToken token);
  size_t show_seen(std::span<std::byte> into) const;
  bool has_output() const { return !buffers_.out.empty() || session_->unsent_bytes() > 0; }

  std::unique_ptr<Stream> lower_;
  std::unique_ptr<TlsSession> session_;
  Buffers buffers_;
  std::vector<std::byte> seen_;  // decrypted, and not given out yet
  bool shutdown_owed_ = false;   // of the stream below
  bool closed_ = false;
  std::optional<Event> moved_;  // a send or a receive below has ended; none while it is detached
};

}  // namespace cairn::srpc::tls
