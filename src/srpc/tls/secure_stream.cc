#include "srpc/tls/secure_stream.h"

#include <algorithm>

#include "base/assert.h"

namespace cairn::srpc::tls {

using stream::Moved;

namespace {

Error error_of(const Moved& moved) { return Error(errc_of(moved.reason), moved.error); }

}  // namespace

Task<Result<void>> SecureStream::handshake(CancelToken token) {
  CO_TRY(co_await read(VectorCursor({}), Read::consume, token));
  if (!session_->settled()) co_return Error(Errc::closed, "the peer closed the connection before the TLS handshake");
  co_return co_await flush(token);
}

Task<Result<void>> SecureStream::flush(CancelToken token) {
  ByteQueue& output = session_->output();
  if (output.empty()) co_return Result<void>();
  ASSERT(!sending_);
  iovec unsent{output.bytes().data(), output.size()};
  sending_ = true;
  const Result<void> sent = co_await lower_->send_all(std::span(&unsent, 1), token);
  sending_ = false;
  output.drop(output.size() - (sent ? 0 : unsent.iov_len));
  co_return sent;
}

Task<Result<size_t>> SecureStream::read(VectorCursor into, Read mode, CancelToken token) {
  const size_t wanted = into.left();
  for (;;) {
    const Moved state = session_->read(into, mode);
    if (into.left() < wanted || state.how == Moved::How::some || state.how == Moved::How::end) {
      co_return wanted - into.left();
    }
    if (state.how != Moved::How::would_block) {
      if (!sending_) {
        session_->say_failure();
        (void)co_await flush(token);
      }
      co_return error_of(state);
    }
    if (!sending_ && shutdown_owed_) session_->say_end();
    if (!sending_ && !session_->output().empty()) CO_TRY(co_await flush(token));
    if (!sending_ && std::exchange(shutdown_owed_, false)) lower_->shutdown_send();
    CO_TRY(const size_t bytes, co_await lower_->recv(session_->input_room(wanted), token));
    session_->received({bytes > 0 ? Moved::How::some : Moved::How::end, bytes});
  }
}

Task<Result<size_t>> SecureStream::recv_vectors(std::span<iovec> into, CancelToken token) {
  return read(VectorCursor(into), Read::consume, token);
}

Task<Result<size_t>> SecureStream::recv(std::span<std::byte> into, CancelToken token) {
  const iovec vector{into.data(), into.size()};
  co_return co_await read(VectorCursor({&vector, 1}), Read::consume, token);
}

Task<Result<size_t>> SecureStream::peek(std::span<std::byte> into, CancelToken token) {
  const iovec vector{into.data(), into.size()};
  co_return co_await read(VectorCursor({&vector, 1}), Read::peek, token);
}

Task<Result<void>> SecureStream::send_all(std::span<iovec> from, CancelToken token) {
  if (sending_) co_return Error(Errc::closed, "the TLS connection is being closed");
  for (;;) {
    CO_TRY(co_await flush(token));
    while (!from.empty() && from[0].iov_len == 0) from = from.subspan(1);
    if (from.empty()) co_return Result<void>();
    const Moved written = session_->write(from);
    if (written.how == Moved::How::would_block) co_return Error(Errc::closed, "the TLS handshake has not ended");
    if (written.how != Moved::How::some) co_return error_of(written);
    size_t left = written.bytes;
    for (iovec& vector : from) {
      const size_t taken = std::min(left, vector.iov_len);
      vector = {static_cast<std::byte*>(vector.iov_base) + taken, vector.iov_len - taken};
      left -= taken;
    }
  }
}

Task<void> SecureStream::say_end(CancelToken token) {
  if (sending_) co_return;
  session_->say_end();
  (void)co_await flush(token);
}

}  // namespace cairn::srpc::tls
