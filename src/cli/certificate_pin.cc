#include "cli/certificate_pin.h"

#include <fmt/format.h>
#include <openssl/pem.h>
#include <openssl/x509.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <memory>

#include "base/base64.h"
#include "base/sha256.h"

namespace cairn::cli {

std::expected<std::string, Failure> pin_of_certificate(const std::string& path) {
  const auto failure = [&](std::string_view why) {
    return Failure{
        Exit::error, "io_error",
        fmt::format("can't read the node's certificate {} ({}); run cairn as a user who can, or give --ca-file and an "
                    "--endpoint with the certificate's host name",
                    path, why)};
  };
  std::FILE* const file = std::fopen(path.c_str(), "re");
  if (file == nullptr) return failure(std::strerror(errno));
  const std::unique_ptr<X509, decltype(&X509_free)> certificate(PEM_read_X509(file, nullptr, nullptr, nullptr),
                                                                &X509_free);
  std::fclose(file);
  const X509_PUBKEY* const key = certificate ? X509_get_X509_PUBKEY(certificate.get()) : nullptr;
  const int size = key == nullptr ? 0 : i2d_X509_PUBKEY(key, nullptr);
  if (size <= 0) return failure("it holds no certificate in PEM format");
  std::string der(static_cast<size_t>(size), '\0');
  auto* end = reinterpret_cast<unsigned char*>(der.data());
  i2d_X509_PUBKEY(key, &end);
  return "sha256//" + to_base64(sha256(der));
}

}  // namespace cairn::cli
