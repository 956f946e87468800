#include "gateway/nvmf/secret.h"

#include <fmt/format.h>
#include <isa-l/crc.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "base/assert.h"
#include "base/base64.h"
#include "base/endian.h"
#include "gateway/nvmf/wire_bytes.h"

namespace cairn::nvmf {
namespace {

const EVP_MD* algorithm(SecretHash hash) {
  switch (hash) {
    case SecretHash::sha384:
      return EVP_sha384();
    case SecretHash::sha512:
      return EVP_sha512();
    default:
      return EVP_sha256();
  }
}

}  // namespace

Result<Secret> Secret::parse(std::string_view text, std::string_view form) {
  // "FORM:0N:BASE64:"
  const size_t begin = form.size() + 4;
  const bool framed = text.size() > begin && text.starts_with(form) && text.substr(form.size(), 2) == ":0" &&
                      text[begin - 1] == ':' && text.ends_with(':');
  const int hash = framed ? text[begin - 2] - '0' : -1;
  const auto decoded = framed ? from_base64(text.substr(begin, text.size() - begin - 1)) : std::nullopt;
  if (hash < 0 || hash > 3 || !decoded || decoded->size() <= sizeof(Le32)) {
    return Error(Errc::invalid_argument, fmt::format("it must have the form {}:01:BASE64:", form));
  }
  const auto bytes = std::as_bytes(std::span(*decoded));
  const auto key = bytes.first(bytes.size() - sizeof(Le32));
  const uint32_t crc = crc32_gzip_refl(0, reinterpret_cast<const unsigned char*>(key.data()), key.size());
  if (read_at<Le32>(bytes, key.size()) != crc) {
    return Error(Errc::invalid_argument, "its checksum is wrong: a character is missing or mistyped");
  }
  return Secret{.hash = static_cast<SecretHash>(hash), .bytes = {key.begin(), key.end()}};
}

size_t digest_bytes(SecretHash hash) { return static_cast<size_t>(EVP_MD_get_size(algorithm(hash))); }

Secret::Bytes digest(SecretHash hash, std::span<const std::byte> text) {
  Secret::Bytes out(digest_bytes(hash));
  ASSERT(EVP_Digest(text.data(), text.size(), reinterpret_cast<unsigned char*>(out.data()), nullptr, algorithm(hash),
                    nullptr) == 1);
  return out;
}

Secret::Bytes hmac(SecretHash hash, std::span<const std::byte> key, std::span<const std::byte> text) {
  Secret::Bytes out(digest_bytes(hash));
  ASSERT(HMAC(algorithm(hash), key.data(), static_cast<int>(key.size()),
              reinterpret_cast<const unsigned char*>(text.data()), text.size(),
              reinterpret_cast<unsigned char*>(out.data()), nullptr) != nullptr);
  return out;
}

void append_text(Secret::Bytes& out, std::string_view text) { append_bytes(out, std::as_bytes(std::span(text))); }

void append_bytes(Secret::Bytes& out, std::span<const std::byte> bytes) {
  out.insert(out.end(), bytes.begin(), bytes.end());
}

}  // namespace cairn::nvmf
