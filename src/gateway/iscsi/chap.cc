#include "gateway/iscsi/chap.h"

#include <openssl/evp.h>

#include <array>

#include "base/assert.h"
#include "gateway/iscsi/text.h"

namespace cairn::iscsi {

std::optional<ChapDigest> choose_digest(std::string_view list) {
  while (!list.empty()) {
    const std::string_view one = list.substr(0, list.find(','));
    list.remove_prefix(std::min(one.size() + 1, list.size()));
    const auto number = parse_number(one);
    if (number && *number >= 5 && *number <= 8) return static_cast<ChapDigest>(*number);
  }
  return std::nullopt;
}

std::string chap_response(ChapDigest digest, uint8_t id, std::string_view secret, std::string_view challenge) {
  const std::array methods = {EVP_md5(), EVP_sha1(), EVP_sha256(), EVP_sha3_256()};
  std::string input(1, static_cast<char>(id));
  input.append(secret).append(challenge);
  std::string out(EVP_MAX_MD_SIZE, '\0');
  unsigned size = 0;
  ASSERT(EVP_Digest(input.data(), input.size(), reinterpret_cast<unsigned char*>(out.data()), &size,
                    methods[static_cast<size_t>(digest) - 5], nullptr) == 1);
  out.resize(size);
  return out;
}

}  // namespace cairn::iscsi
