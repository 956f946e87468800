#include "gateway/http/tls/certificate.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>

#include <ctime>

#include "gateway/http/date.h"
#include "srpc/tls/tls_session.h"

namespace cairn::http {
namespace {

template <auto Free>
struct FreeWith {
  void operator()(auto* pointer) const { Free(pointer); }
};
using Bio = std::unique_ptr<BIO, FreeWith<BIO_free>>;
using X509Ptr = std::unique_ptr<X509, FreeWith<X509_free>>;

Bio bio_of(std::string_view text) {
  return Bio(BIO_new_mem_buf(text.empty() ? "" : text.begin(), static_cast<int>(text.size())));
}

// In place of OpenSSL's prompt on the terminal.
int no_passphrase(char* /*buffer*/, int /*size*/, int /*writing*/, void* /*argument*/) { return -1; }

Error bad_pem(std::string_view what) {
  return {Errc::invalid_argument, std::string(what) + " (" + srpc::tls::take_openssl_error() + ")"};
}

}  // namespace

Certificate::Certificate() : context_(srpc::tls::Handshake::make_settings(TLS_server_method())) {}

Certificate::~Certificate() { SSL_CTX_free(context_); }

Result<std::shared_ptr<const Certificate>> Certificate::parse(std::string_view chain, std::string_view key) {
  std::shared_ptr<Certificate> certificate(new Certificate());
  TRY(certificate->load(chain, key));
  return certificate;
}

std::unique_ptr<srpc::tls::TlsSession> Certificate::accept() const {
  return std::make_unique<srpc::tls::TlsSession>(
      std::make_unique<srpc::tls::Handshake>(context_, srpc::tls::Side::server), srpc::Tls::required, nullptr);
}

Result<void> Certificate::load(std::string_view chain, std::string_view key) {
  const Bio certificates = bio_of(chain);
  const auto next = [&] { return X509Ptr(PEM_read_bio_X509(certificates.get(), nullptr, &no_passphrase, nullptr)); };
  const X509Ptr own = next();
  if (!own || SSL_CTX_use_certificate(context_, own.get()) != 1)
    return bad_pem("the certificate file has no usable PEM certificate");
  while (const X509Ptr issuer = next()) {
    if (SSL_CTX_add1_chain_cert(context_, issuer.get()) != 1)
      return bad_pem("a certificate of the chain can't be used");
  }
  if (ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE)
    return bad_pem("the certificate chain is malformed");
  ERR_clear_error();
  const std::unique_ptr<EVP_PKEY, FreeWith<EVP_PKEY_free>> secret(
      PEM_read_bio_PrivateKey(bio_of(key).get(), nullptr, &no_passphrase, nullptr));
  if (!secret) return bad_pem("the key file has no PEM private key without a passphrase");
  if (X509_check_private_key(own.get(), secret.get()) != 1 || SSL_CTX_use_PrivateKey(context_, secret.get()) != 1) {
    return bad_pem("the key doesn't belong to the certificate");
  }
  std::tm end{};
  if (ASN1_TIME_to_tm(X509_get0_notAfter(own.get()), &end) != 1)
    return bad_pem("the certificate has no valid end date");
  expires_unix_s_ = from_civil(end.tm_year + 1900, end.tm_mon + 1, end.tm_mday, end.tm_hour, end.tm_min, end.tm_sec);
  return {};
}

}  // namespace cairn::http
