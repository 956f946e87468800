// SHA-256 of many messages at once. OpenSSL's interface hashes one at a time, which leaves vector registers unused.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "base/sha256.h"

namespace cairn {

// `serial` is OpenSSL. The others hash one message in each lane of a vector.
enum class Sha256Method : uint8_t { serial, avx2, avx512 };

bool is_supported(Sha256Method method);
Sha256Method preferred_sha256_method();

// The digests, in the order of `messages`. Only messages of equal size share a vector, so 16 of them are fastest.
std::vector<Sha256> sha256_batch(std::span<const std::string_view> messages,
                                 Sha256Method method = preferred_sha256_method());

}  // namespace cairn
