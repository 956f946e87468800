#include "srpc/tls/tls_session.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "srpc/wire.h"

namespace cairn::srpc::tls {
namespace {

using stream::Moved;

constexpr std::byte kSrpc{kMagic & 0xff};
// More than a record, and the most that jemalloc keeps in a thread's cache.
constexpr size_t kSmallInputBytes = 32 * 1024;
constexpr size_t kLargeInputBytes = RecordLayer::kBatchBytes + 2 * kSmallInputBytes;

}  // namespace

TlsSession::TlsSession(std::unique_ptr<Handshake> handshake, Tls policy, TlsMetrics* metrics)
    : policy_(policy), metrics_(metrics), handshake_(std::move(handshake)) {
  ASSERT(policy == Tls::required || (policy == Tls::allowed && handshake_->side() == Side::server));
}

TlsSession::~TlsSession() {
  if (handshake_ != nullptr && first_seen_ && metrics_ != nullptr) metrics_->failed(HandshakeFailure::unfinished);
}

std::span<std::byte> TlsSession::input_room(size_t wanted_bytes) {
  ASSERT(input_.size() < kSmallInputBytes);  // read() has left less than a record.
  return input_.room((wanted_bytes <= kMaxContentBytes ? kSmallInputBytes : kLargeInputBytes) - input_.size());
}

void TlsSession::received(Moved result) {
  input_.add(result.how == Moved::How::some ? result.bytes : 0);
  if (result.how != Moved::How::some && result.how != Moved::How::would_block) input_end_ = std::move(result);
}

Moved TlsSession::read(VectorCursor& into, Read mode) {
  if (handshake_ != nullptr) {
    advance_handshake();
    // From here on the two understand each other, if only for a goodbye.
    if (plain_ && policy_ == Tls::required) {
      if (metrics_ != nullptr) metrics_->failed(HandshakeFailure::plain);
      return {Moved::How::refused, 0, "this server requires TLS", false, CloseReason::tls_failed};
    }
  }
  if (records_) {
    Moved state = records_->read(input_, into, mode);
    if (state.how != Moved::How::would_block) return state;
  } else if (plain_ && !input_.empty()) {
    const size_t copied = into.fill(input_.bytes());
    if (mode == Read::consume) input_.drop(copied);
    return {Moved::How::some};
  } else if (failure_) {
    return *failure_;
  }
  return input_end_ ? after_last_input() : Moved{Moved::How::would_block};
}

void TlsSession::advance_handshake() {
  if (!first_seen_ && !input_.empty()) {
    first_seen_ = true;
    const std::byte first = input_.bytes()[0];
    const auto type = static_cast<ContentType>(first);
    if (type != ContentType::handshake && handshake_->side() == Side::server) {
      plain_ = true;
      return handshake_.reset();
    }
    if (type != ContentType::handshake && type != ContentType::alert) {
      return fail_handshake(
          {HandshakeFailure::plain, CloseReason::tls_failed,
           first == kSrpc ? "the server does not accept TLS" : "the server's response is neither TLS nor SRPC"});
    }
  }
  if (auto failure = handshake_->advance(input_, output_)) return fail_handshake(*std::move(failure));
  if (!handshake_->finished()) return;
  records_.emplace(handshake_->take_keys());
  identity_ = handshake_->identity();
  cipher_ = handshake_->cipher();
  channel_binding_ = handshake_->channel_binding();
  handshake_.reset();
  if (metrics_ != nullptr) metrics_->handshakes.add();
}

void TlsSession::fail_handshake(Handshake::Failure failure) {
  if (metrics_ != nullptr) metrics_->failed(failure.kind);
  failure_ = Moved{.how = Moved::How::failed, .error = std::move(failure.message), .reason = failure.reason};
  identity_ = handshake_->identity();
  handshake_.reset();
}

Moved TlsSession::after_last_input() {
  if (plain_ || !first_seen_) return *input_end_;
  const std::string why = input_end_->how == Moved::How::end
                              ? "cut off: the connection closed without a TLS close_notify"
                              : input_end_->error;
  if (records_) return {Moved::How::failed, 0, why};
  fail_handshake({HandshakeFailure::unfinished, CloseReason::connection_lost, "TLS handshake " + why});
  return *failure_;
}

Moved TlsSession::write(std::span<const iovec> vectors) {
  ASSERT(!plain_);
  if (!records_) return failure_.value_or(Moved{Moved::How::would_block});
  return records_->write(VectorCursor(vectors), output_, records_per_key_);
}

void TlsSession::say_end() {
  if (records_) records_->close(output_);
}

void TlsSession::say_failure() {
  if (records_ && records_->has_failed()) say_end();
}

}  // namespace cairn::srpc::tls
