// TlsSession: one TLS connection, without I/O. TlsStream and SecureStream move its input and output. It outlives them
// when a connection goes to another thread.
//
//   server:  first byte ─ TLS ──> Handshake ──> RecordLayer
//               └─ not TLS ──> plain: the bytes pass as they are (Tls::allowed), or are refused (Tls::required)
//   client:                    Handshake ──> RecordLayer
//   Any of them may fail; then nothing is received any more.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>

#include "srpc/stream/byte_stream.h"
#include "srpc/tls/byte_queue.h"
#include "srpc/tls/handshake.h"
#include "srpc/tls/record_layer.h"
#include "srpc/tls/tls_metrics.h"
#include "srpc/tls/tls_policy.h"

namespace cairn::srpc::tls {

class TlsSession {
 public:
  // `policy` is a server's. `metrics` may be null, and is used until the handshake has ended.
  TlsSession(std::unique_ptr<Handshake> handshake, Tls policy, TlsMetrics* metrics);
  TlsSession(const TlsSession&) = delete;
  TlsSession& operator=(const TlsSession&) = delete;
  ~TlsSession();

  // Where to receive, for a reader that wants so many bytes. It stays in place until received() has told the result.
  std::span<std::byte> input_room(size_t wanted_bytes);
  void received(stream::Moved result);
  // Advances the handshake, which may add output; a client's first call begins it. Then as RecordLayer::read(), so a
  // full cursor gets `some` when the handshake has ended.
  stream::Moved read(VectorCursor& into, Read mode = Read::consume);
  bool holds_input() const { return !input_.empty(); }

  // Encrypts a batch. would_block during the handshake. Not for a plain connection.
  stream::Moved write(std::span<const iovec> vectors);
  // Nothing more will be written. Adds close_notify, or the alert for a failure.
  void say_end();
  // After read() has failed: adds the alert, if a record was at fault. An input that was cut off leaves the output
  // open.
  void say_failure();
  // What is to be sent. After the handshake, only write() and those two move it.
  ByteQueue& output() { return output_; }

  // It is known how the bytes travel: encrypted, or plain.
  bool settled() const { return plain_ || records_.has_value(); }
  bool plain() const { return plain_; }
  // Nobody but a TLS peer is ever served.
  bool only_tls() const { return policy_ == Tls::required || records_.has_value(); }

  void set_records_per_key(uint64_t records) { records_per_key_ = records; }
  // Of the key that both sides have proved to know, once ready. After a failure, on a server: what the client has named
  // last, if anything. It may be any bytes.
  const std::string& identity() const { return identity_; }
  // "TLS_AES_128_GCM_SHA256", once ready.
  const std::string& cipher() const { return cipher_; }
  // See Endpoint.
  const std::string& channel_binding() const { return channel_binding_; }

 private:
  void advance_handshake();
  void fail_handshake(Handshake::Failure failure);
  stream::Moved after_last_input();

  const Tls policy_;
  TlsMetrics* const metrics_;
  std::unique_ptr<Handshake> handshake_;  // null when it has ended
  std::optional<RecordLayer> records_;
  std::optional<stream::Moved> failure_;  // of the handshake
  bool first_seen_ = false;
  bool plain_ = false;

  ByteQueue input_;
  ByteQueue output_;
  std::optional<stream::Moved> input_end_;
  uint64_t records_per_key_ = uint64_t{1} << 23;  // AES-GCM allows 2^24.5 (RFC 8446, 5.5).

  std::string identity_;
  std::string cipher_;
  std::string channel_binding_;
};

}  // namespace cairn::srpc::tls
