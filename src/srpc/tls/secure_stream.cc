#include "srpc/tls/secure_stream.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/assert.h"

namespace cairn::srpc::tls {

using stream::Moved;

namespace {

constexpr size_t kFirstRoom = 4 * 1024;
constexpr size_t kMost = 64 * 1024;

Error error_of(const Moved& moved) { return Error(errc_of(moved.reason), moved.error); }

}  // namespace

// --- Between the session and the stream below ---

Moved SecureStream::Buffers::receive(std::span<iovec> vectors) {
  if (begin_ == end_) return {ended_ ? Moved::How::end : Moved::How::would_block};
  size_t total = 0;
  for (const iovec& vector : vectors) {
    const size_t n = std::min(vector.iov_len, end_ - begin_);
    // cairn-allow(memcpy): encrypted bytes
    if (n > 0) std::memcpy(vector.iov_base, in_.data() + begin_, n);
    begin_ += n;
    total += n;
  }
  return {Moved::How::some, total};
}

Moved SecureStream::Buffers::send(std::span<iovec> vectors) {
  if (sending || out.size() >= kMost) return {Moved::How::would_block};
  const size_t before = out.size();
  for (const iovec& vector : vectors) {
    const auto* bytes = static_cast<const std::byte*>(vector.iov_base);
    out.insert(out.end(), bytes, bytes + vector.iov_len);
  }
  return {Moved::How::some, out.size() - before};
}

std::span<std::byte> SecureStream::Buffers::room() {
  ASSERT(begin_ == end_);
  // It grows with a peer that fills it.
  if (in_.empty() || (end_ == in_.size() && in_.size() < kMost)) in_.resize(std::max(kFirstRoom, 2 * in_.size()));
  begin_ = end_ = 0;
  return in_;
}

void SecureStream::Buffers::came(size_t n) {
  end_ = n;
  ended_ = n == 0;
}

// --- The stream ---

SecureStream::SecureStream(Loop& loop, std::unique_ptr<Stream> lower, std::unique_ptr<TlsSession> session)
    : lower_(std::move(lower)), session_(std::move(session)), moved_(std::in_place, loop) {
  session_->use(buffers_);
}

Task<Result<void>> SecureStream::handshake(CancelToken token) {
  session_->begin();
  while (!session_->settled()) {
    std::byte first{};
    iovec vector{&first, 1};
    const Moved moved = session_->receive({&vector, 1});
    if (moved.how == Moved::How::some) {
      seen_.push_back(first);
    } else if (moved.how != Moved::How::would_block) {
      co_await say_why(token);
      co_return error_of(moved);
    } else if (!session_->settled()) {
      CO_TRY(co_await listen(token));
    }
  }
  while (has_output()) CO_TRY(co_await push(token));
  co_return Result<void>();
}

Task<Result<void>> SecureStream::push(CancelToken token) {
  ASSERT(!buffers_.sending);
  if (closed_) co_return Error(Errc::closed, "the stream was closed");
  if (buffers_.out.empty()) (void)session_->flush();
  buffers_.sending = true;
  const auto sent = co_await lower_->send_all(buffers_.out, token);
  buffers_.sending = false;
  buffers_.out.clear();
  if (!sent) closed_ = true;  // half of a record may have gone
  moved_->set();
  co_return sent;
}

Task<Result<void>> SecureStream::wait(CancelToken token) {
  if (closed_) co_return Error(Errc::closed, "the stream was closed");
  moved_->reset();
  co_return co_await moved_->wait(token);
}

Task<Result<void>> SecureStream::listen(CancelToken token) {
  while (has_output() && !buffers_.sending) CO_TRY(co_await push(token));
  // The peer makes us answer faster than it takes the answers: a send that is under way must end first.
  if (session_->receive_waits_for_flush() && !session_->flush()) co_return co_await wait(token);
  if (std::exchange(shutdown_owed_, false)) lower_->shutdown_send();
  const auto n = co_await lower_->recv(buffers_.room(), token);
  moved_->set();
  if (!n) co_return n.error();
  buffers_.came(*n);
  co_return Result<void>();
}

Task<void> SecureStream::say_why(CancelToken token) {
  while (has_output() && !buffers_.sending) {
    if (!co_await push(token)) co_return;
  }
}

size_t SecureStream::show_seen(std::span<std::byte> into) const {
  const size_t n = std::min(seen_.size(), into.size());
  std::memcpy(into.data(), seen_.data(), n);  // cairn-allow(memcpy): a protocol's first bytes
  return n;
}

Task<Result<size_t>> SecureStream::recv_vectors(std::span<iovec> into, CancelToken token) {
  if (!seen_.empty()) {
    const size_t n = show_seen({static_cast<std::byte*>(into[0].iov_base), into[0].iov_len});
    seen_.erase(seen_.begin(), seen_.begin() + static_cast<ptrdiff_t>(n));
    co_return n;
  }
  for (;;) {
    const Moved moved = session_->receive(into);
    moved_->set();
    if (moved.how == Moved::How::some) co_return moved.bytes;
    if (moved.how == Moved::How::end) co_return size_t{0};
    if (moved.how != Moved::How::would_block) {
      co_await say_why(token);
      co_return error_of(moved);
    }
    CO_TRY(co_await listen(token));
  }
}

Task<Result<size_t>> SecureStream::recv(std::span<std::byte> into, CancelToken token) {
  iovec vector{into.data(), into.size()};
  co_return co_await recv_vectors({&vector, 1}, token);
}

Task<Result<size_t>> SecureStream::peek(std::span<std::byte> into, CancelToken token) {
  if (seen_.empty()) {
    std::vector<std::byte> first(into.size());
    CO_TRY(const size_t n, co_await recv(first, token));
    first.resize(n);
    seen_ = std::move(first);
  }
  co_return show_seen(into);
}

Task<Result<void>> SecureStream::send_all(std::span<iovec> from, CancelToken token) {
  while (!from.empty()) {
    if (from[0].iov_len == 0) {
      from = from.subspan(1);
      continue;
    }
    const Moved moved = session_->send(from);
    if (moved.how != Moved::How::some && moved.how != Moved::How::would_block) co_return error_of(moved);
    for (size_t left = moved.bytes; left > 0;) {
      const size_t n = std::min(left, from[0].iov_len);
      from[0] = {static_cast<std::byte*>(from[0].iov_base) + n, from[0].iov_len - n};
      left -= n;
      if (from[0].iov_len == 0) from = from.subspan(1);
    }
    if (from.empty()) break;
    // Full; or a receive is sending, or has half of a message that must be whole first.
    CO_TRY(co_await (has_output() && !buffers_.sending ? push(token) : wait(token)));
  }
  while (has_output()) CO_TRY(co_await (buffers_.sending ? wait(token) : push(token)));
  co_return Result<void>();
}

void SecureStream::shutdown_send() {
  session_->say_end();
  shutdown_owed_ = true;
}

void SecureStream::close() {
  closed_ = true;
  moved_->set();
  lower_->close();
}

void SecureStream::detach() {
  ASSERT(session_->settled() && !buffers_.sending);
  moved_ = std::nullopt;
  lower_->detach();
}

bool SecureStream::attach(Loop& loop) {
  moved_.emplace(loop);
  return lower_->attach(loop);
}

}  // namespace cairn::srpc::tls
