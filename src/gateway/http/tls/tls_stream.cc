#include "gateway/http/tls/tls_stream.h"

#include <openssl/err.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <cstring>

#include "base/log.h"

namespace cairn::http {
namespace {

constexpr size_t kRecordBytes = 16 * 1024;
constexpr size_t kFirstInputBytes = 4096;
// Received or sent at once: few system calls, and still within the core's cache.
constexpr size_t kTlsBurstBytes = 128 * 1024;

long bio_control(BIO* /*bio*/, int command, long /*number*/, void* /*pointer*/) {
  return command == BIO_CTRL_FLUSH ? 1 : 0;
}

}  // namespace

const BIO_METHOD* TlsStream::bio_method() {
  static const BIO_METHOD* const method = [] {
    BIO_METHOD* const made = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "http");
    ASSERT(made != nullptr);
    BIO_meth_set_read(made, &bio_read);
    BIO_meth_set_write(made, &bio_write);
    BIO_meth_set_ctrl(made, &bio_control);
    return made;
  }();
  return method;
}

int TlsStream::bio_read(BIO* bio, char* into, int size) {
  auto& self = *static_cast<TlsStream*>(BIO_get_data(bio));
  BIO_clear_retry_flags(bio);
  const size_t n = std::min(static_cast<size_t>(size), self.received_ - self.taken_);
  if (n == 0) {
    BIO_set_retry_read(bio);
    return -1;
  }
  std::memcpy(into, self.input_.data() + self.taken_, n);  // cairn-allow(memcpy): encrypted records, for OpenSSL
  self.taken_ += n;
  return static_cast<int>(n);
}

int TlsStream::bio_write(BIO* bio, const char* from, int size) {
  static_cast<TlsStream*>(BIO_get_data(bio))->output_.append(from, static_cast<size_t>(size));
  return size;
}

TlsStream::TlsStream(std::unique_ptr<Stream> lower, const Certificate& certificate)
    : lower_(std::move(lower)), ssl_(SSL_new(certificate.context())), input_(kFirstInputBytes) {
  BIO* const bio = BIO_new(bio_method());
  ASSERT(ssl_ != nullptr && bio != nullptr);
  BIO_set_data(bio, this);
  BIO_set_init(bio, 1);
  SSL_set_bio(ssl_, bio, bio);
  SSL_set_accept_state(ssl_);
}

TlsStream::~TlsStream() { SSL_free(ssl_); }

Task<Result<void>> TlsStream::flush(CancelToken token) {
  if (output_.empty()) co_return Result<void>();
  iovec unsent{output_.data(), output_.size()};
  Result<void> sent = co_await lower_->send_all(std::span(&unsent, 1), token);
  output_.erase(0, output_.size() - unsent.iov_len);
  failed_ = failed_ || (!sent && !token.cancelled());
  co_return sent;
}

Task<Result<size_t>> TlsStream::read(std::span<std::byte> into, bool keep, CancelToken token) {
  while (!failed_) {
    size_t n = 0;
    ERR_clear_error();
    const int done =
        keep ? SSL_peek_ex(ssl_, into.data(), into.size(), &n) : SSL_read_ex(ssl_, into.data(), into.size(), &n);
    const int why = SSL_get_error(ssl_, done);
    if (why != SSL_ERROR_NONE && why != SSL_ERROR_WANT_READ && why != SSL_ERROR_ZERO_RETURN) {
      failed_ = true;
      LOG(debug, "http: TLS with {} failed: {}", peer(), take_openssl_error());
    }
    if (!output_.empty()) CO_TRY(co_await flush(token));  // the handshake's, or an alert
    if (why == SSL_ERROR_NONE || why == SSL_ERROR_ZERO_RETURN) co_return n;
    if (failed_) break;
    // Only a client that fills the buffer gets a larger one.
    if (received_ == input_.size()) input_.resize(std::min(input_.size() * 4, kTlsBurstBytes));
    taken_ = received_ = 0;
    CO_TRY(received_, co_await lower_->recv(std::as_writable_bytes(std::span(input_)), token));
    // HTTP's own framing tells whether something is missing.
    if (received_ == 0) co_return size_t{0};
  }
  co_return Error(Errc::closed, "the TLS connection has failed");
}

Task<Result<size_t>> TlsStream::recv_vectors(std::span<iovec> into, CancelToken token) {
  const auto first = std::ranges::find_if(into, [](const iovec& vector) { return vector.iov_len > 0; });
  ASSERT(first != into.end());
  return read({static_cast<std::byte*>(first->iov_base), first->iov_len}, false, token);
}

Result<void> TlsStream::encrypt(std::span<const std::byte> bytes) {
  size_t written = 0;
  if (bytes.empty() || (!failed_ && SSL_write_ex(ssl_, bytes.data(), bytes.size(), &written) == 1)) return {};
  failed_ = true;
  return Error(Errc::closed, "the TLS connection has failed: " + take_openssl_error());
}

Task<Result<void>> TlsStream::send_all(std::span<iovec> from, CancelToken token) {
  if (!output_.empty()) CO_TRY(co_await flush(token));
  for (iovec& vector : from) {
    for (std::span rest(static_cast<const std::byte*>(vector.iov_base), vector.iov_len); !rest.empty();) {
      const bool gathers = !gathered_.empty() || rest.size() < kRecordBytes;
      const size_t n = std::min(rest.size(), gathers ? kRecordBytes - gathered_.size() : kRecordBytes);
      if (gathers) gathered_.append(reinterpret_cast<const char*>(rest.data()), n);
      if (gathered_.size() == kRecordBytes) {
        CO_TRY(encrypt(std::as_bytes(std::span(gathered_))));
        gathered_.clear();
      }
      if (!gathers) CO_TRY(encrypt(rest.first(n)));
      rest = rest.subspan(n);
      vector = {static_cast<std::byte*>(vector.iov_base) + n, rest.size()};
      if (output_.size() >= kTlsBurstBytes) CO_TRY(co_await flush(token));
    }
  }
  CO_TRY(encrypt(std::as_bytes(std::span(gathered_))));
  gathered_.clear();
  co_return co_await flush(token);
}

Task<void> TlsStream::say_end(CancelToken token) {
  if (failed_ || SSL_is_init_finished(ssl_) != 1) co_return;
  (void)SSL_shutdown(ssl_);
  ERR_clear_error();
  (void)co_await flush(token);
}

}  // namespace cairn::http
