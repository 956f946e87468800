// CHAP (RFC 1994, RFC 7143 section 12.1.3): who knows the secret can answer a challenge with the digest of it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace cairn::iscsi {

// By their numbers in CHAP_A.
enum class ChapDigest : uint8_t { md5 = 5, sha1 = 6, sha256 = 7, sha3_256 = 8 };

// The first of a comma-separated list that we have.
std::optional<ChapDigest> choose_digest(std::string_view list);

inline constexpr size_t kChallengeBytes = 32;

std::string chap_response(ChapDigest digest, uint8_t id, std::string_view secret, std::string_view challenge);

}  // namespace cairn::iscsi
