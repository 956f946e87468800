// TlsStream: the server's side of TLS over another Stream. The handshake takes place within the first read, so the
// limits on the time for a request's head cover it.
//
// Reads and sends take turns, as they do in HTTP/1.1: OpenSSL may have to send while it reads.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "gateway/http/tls/certificate.h"
#include "reactor/stream.h"

struct bio_method_st;
struct bio_st;
struct ssl_st;

namespace cairn::http {

class TlsStream final : public Stream {
 public:
  TlsStream(std::unique_ptr<Stream> lower, const Certificate& certificate);
  ~TlsStream() override;

  using Stream::recv;
  using Stream::send_all;
  Task<Result<size_t>> recv(std::span<std::byte> into, CancelToken token) override { return read(into, false, token); }
  Task<Result<size_t>> peek(std::span<std::byte> into, CancelToken token) override { return read(into, true, token); }
  Task<Result<size_t>> recv_vectors(std::span<iovec> into, CancelToken token) override;
  // If the token ends it, the entries show what is left, as with a socket. The rest goes out with the next call.
  Task<Result<void>> send_all(std::span<iovec> from, CancelToken token) override;
  void shutdown_send() override { lower_->shutdown_send(); }
  void close() override { lower_->close(); }
  std::string peer() const override { return lower_->peer(); }

  // Tells the client that the end is meant. Before shutdown_send() or close().
  Task<void> say_end(CancelToken token);

 private:
  Task<Result<size_t>> read(std::span<std::byte> into, bool keep, CancelToken token);
  Task<Result<void>> flush(CancelToken token);
  Result<void> encrypt(std::span<const std::byte> bytes);

  static int bio_read(bio_st* bio, char* into, int size);
  static int bio_write(bio_st* bio, const char* from, int size);
  static const bio_method_st* bio_method();

  std::unique_ptr<Stream> lower_;
  ssl_st* ssl_;
  // Records as they came, of which OpenSSL hasn't taken [taken_, received_).
  std::vector<char> input_;
  size_t taken_ = 0;
  size_t received_ = 0;
  std::string output_;    // records that aren't sent yet
  std::string gathered_;  // short pieces that share a record
  bool failed_ = false;
};

}  // namespace cairn::http
