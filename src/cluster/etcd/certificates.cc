#include "cluster/etcd/certificates.h"

#include <openssl/bn.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <memory>
#include <utility>
#include <vector>

namespace cairn::cluster {
namespace {

struct OpensslFree {
  void operator()(BIO* bio) const { BIO_free(bio); }
  void operator()(BIGNUM* number) const { BN_free(number); }
  void operator()(EVP_PKEY* key) const { EVP_PKEY_free(key); }
  void operator()(X509* certificate) const { X509_free(certificate); }
  void operator()(X509_EXTENSION* extension) const { X509_EXTENSION_free(extension); }
};
template <typename T>
using Owned = std::unique_ptr<T, OpensslFree>;
using CertificateExtensions = std::vector<std::pair<int, std::string>>;

Owned<BIO> reader_of(const std::string& text) {
  return Owned<BIO>(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
}

std::string contents_of(BIO* bio) {
  char* bytes = nullptr;
  const long size = BIO_get_mem_data(bio, &bytes);
  return {bytes, static_cast<size_t>(size)};
}

bool add_extensions(X509* certificate, X509* issuer, const CertificateExtensions& extensions) {
  X509V3_CTX context{};
  X509V3_set_ctx(&context, issuer, certificate, nullptr, nullptr, 0);
  for (const auto& [id, value] : extensions) {
    const Owned<X509_EXTENSION> extension(X509V3_EXT_conf_nid(nullptr, &context, id, value.c_str()));
    if (!extension || X509_add_ext(certificate, extension.get(), -1) != 1) return false;
  }
  return true;
}

// Without an issuer it signs itself.
Result<Certificate> make_certificate(const char* name, const CertificateExtensions& extensions, X509* issuer,
                                     EVP_PKEY* issuer_key) {
  const Owned<EVP_PKEY> key(EVP_EC_gen("P-256"));
  const Owned<X509> owner(X509_new());
  const Owned<BIGNUM> serial(BN_new());
  const Owned<BIO> certificate_text(BIO_new(BIO_s_mem()));
  const Owned<BIO> key_text(BIO_new(BIO_s_mem()));
  X509* made = owner.get();
  X509* signer = issuer == nullptr ? made : issuer;
  const bool done = key && owner && serial && certificate_text && key_text &&
                    X509_set_version(made, X509_VERSION_3) == 1 &&
                    BN_rand(serial.get(), 127, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
                    BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(made)) != nullptr &&
                    ASN1_TIME_set_string_X509(X509_getm_notBefore(made), "20000101000000Z") == 1 &&
                    // RFC 5280, section 4.1.2.5: no expiry.
                    ASN1_TIME_set_string_X509(X509_getm_notAfter(made), "99991231235959Z") == 1 &&
                    // No common name: etcd would take it for a user's, and warn of it at every request.
                    X509_NAME_add_entry_by_txt(X509_get_subject_name(made), "O", MBSTRING_ASC,
                                               reinterpret_cast<const unsigned char*>(name), -1, -1, 0) == 1 &&
                    X509_set_issuer_name(made, X509_get_subject_name(signer)) == 1 &&
                    X509_set_pubkey(made, key.get()) == 1 && add_extensions(made, signer, extensions) &&
                    X509_sign(made, issuer_key == nullptr ? key.get() : issuer_key, EVP_sha256()) > 0 &&
                    PEM_write_bio_X509(certificate_text.get(), made) == 1 &&
                    PEM_write_bio_PrivateKey(key_text.get(), key.get(), nullptr, nullptr, 0, nullptr, nullptr) == 1;
  if (done) return Certificate{contents_of(certificate_text.get()), contents_of(key_text.get())};
  const char* reason = ERR_reason_error_string(ERR_peek_last_error());
  ERR_clear_error();
  return Error(Errc::invalid_argument,
               std::string("can't create a certificate: ") + (reason != nullptr ? reason : "?"));
}

}  // namespace

Result<Certificate> make_authority() {
  return make_certificate("Cairn cluster authority",
                          {{NID_basic_constraints, "critical,CA:TRUE,pathlen:0"},
                           {NID_key_usage, "critical,keyCertSign"},
                           {NID_subject_key_identifier, "hash"}},
                          nullptr, nullptr);
}

Result<Certificate> issue_certificate(const Certificate& authority, const std::string& host) {
  const Owned<X509> issuer(PEM_read_bio_X509(reader_of(authority.certificate).get(), nullptr, nullptr, nullptr));
  const Owned<EVP_PKEY> key(PEM_read_bio_PrivateKey(reader_of(authority.key).get(), nullptr, nullptr, nullptr));
  if (!issuer || !key || X509_check_private_key(issuer.get(), key.get()) != 1) {
    ERR_clear_error();
    return Error(Errc::corrupt, "the cluster's certificate authority is corrupt");
  }
  return make_certificate("Cairn node",
                          {{NID_basic_constraints, "critical,CA:FALSE"},
                           {NID_key_usage, "critical,digitalSignature"},
                           {NID_ext_key_usage, "serverAuth,clientAuth"},
                           {NID_authority_key_identifier, "keyid"},
                           {NID_subject_alt_name, "IP:" + host}},
                          issuer.get(), key.get());
}

}  // namespace cairn::cluster
