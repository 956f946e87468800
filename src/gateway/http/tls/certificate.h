// Certificate: a server's certificate chain and key, as OpenSSL needs them for TLS 1.2 and 1.3. Immutable, so that
// reactors can share it; connections keep the one that they began with.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "base/status.h"

struct ssl_ctx_st;

namespace cairn::srpc::tls {
class TlsSession;
}  // namespace cairn::srpc::tls

namespace cairn::http {

class Certificate {
 public:
  // Both in PEM, the server's certificate first. Errors: invalid_argument, with the reason.
  static Result<std::shared_ptr<const Certificate>> parse(std::string_view chain, std::string_view key);
  Certificate(const Certificate&) = delete;
  Certificate& operator=(const Certificate&) = delete;
  ~Certificate();

  // The server's side of a new connection.
  std::unique_ptr<srpc::tls::TlsSession> accept() const;
  int64_t expires_unix_s() const { return expires_unix_s_; }

 private:
  Certificate();
  Result<void> load(std::string_view chain, std::string_view key);

  ssl_ctx_st* context_;
  int64_t expires_unix_s_ = 0;
};

}  // namespace cairn::http
