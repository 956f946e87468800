// The algorithm and its names are those of FIPS 180-4, section 6.2.
#include "base/sha256_batch.h"

#if defined(__x86_64__)
#include <cpuid.h>
#endif

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <numeric>

#include "base/assert.h"

namespace cairn {
namespace {

constexpr size_t kShaLanes = 16;
// Unused lanes cost as much as used ones.
constexpr size_t kShaLanesMin = 8;
using ShaInputs = std::array<const char*, kShaLanes>;
using ShaDigests = std::array<Sha256, kShaLanes>;

#if defined(__x86_64__)

constexpr size_t kShaBlockBytes = 64;
constexpr std::array<uint32_t, 8> kShaInitial{0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a,
                                              0x510e527f, 0x9b05688c, 0x1f83d9ab, 0x5be0cd19};
constexpr std::array<uint32_t, 64> kShaConstants{
    0x428a2f98, 0x71374491, 0xb5c0fbcf, 0xe9b5dba5, 0x3956c25b, 0x59f111f1, 0x923f82a4, 0xab1c5ed5,
    0xd807aa98, 0x12835b01, 0x243185be, 0x550c7dc3, 0x72be5d74, 0x80deb1fe, 0x9bdc06a7, 0xc19bf174,
    0xe49b69c1, 0xefbe4786, 0x0fc19dc6, 0x240ca1cc, 0x2de92c6f, 0x4a7484aa, 0x5cb0a9dc, 0x76f988da,
    0x983e5152, 0xa831c66d, 0xb00327c8, 0xbf597fc7, 0xc6e00bf3, 0xd5a79147, 0x06ca6351, 0x14292967,
    0x27b70a85, 0x2e1b2138, 0x4d2c6dfc, 0x53380d13, 0x650a7354, 0x766a0abb, 0x81c2c92e, 0x92722c85,
    0xa2bfe8a1, 0xa81a664b, 0xc24b8b70, 0xc76c51a3, 0xd192e819, 0xd6990624, 0xf40e3585, 0x106aa070,
    0x19a4c116, 0x1e376c08, 0x2748774c, 0x34b0bcb5, 0x391c0cb3, 0x4ed8aa4a, 0x5b9cca4f, 0x682e6ff3,
    0x748f82ee, 0x78a5636f, 0x84c87814, 0x8cc70208, 0x90befffa, 0xa4506ceb, 0xbef9a3f7, 0xc67178f2};

// No function takes or returns one by value, because that calling convention depends on the instruction set.
using ShaVector [[gnu::vector_size(kShaBlockBytes)]] = uint32_t;
using ShaState = std::array<ShaVector, 8>;
using ShaSchedule = std::array<ShaVector, 16>;

// Afterwards w[t] has the big-endian word t of each lane's block.
[[gnu::always_inline]] inline void load_sha_blocks(ShaSchedule& w, const ShaInputs& inputs, size_t offset) {
#pragma unroll
  for (size_t lane = 0; lane < kShaLanes; ++lane) {
    ShaVector x;
    std::memcpy(&x, inputs[lane] + offset, sizeof x);
    w[lane] = x << 24 | (x & 0xff00) << 8 | (x >> 8 & 0xff00) | x >> 24;
  }
  // Four perfect shuffles transpose a matrix of 16 by 16.
#pragma unroll
  for (int pass = 0; pass < 4; ++pass) {
    const ShaSchedule x = w;
#pragma unroll
    for (size_t i = 0; i < 8; ++i) {
      w[2 * i] = __builtin_shufflevector(x[i], x[i + 8], 0, 16, 1, 17, 2, 18, 3, 19, 4, 20, 5, 21, 6, 22, 7, 23);
      w[2 * i + 1] =
          __builtin_shufflevector(x[i], x[i + 8], 8, 24, 9, 25, 10, 26, 11, 27, 12, 28, 13, 29, 14, 30, 15, 31);
    }
  }
}

[[gnu::always_inline]] inline void extend_sha_schedule(ShaSchedule& w) {
#pragma unroll
  for (size_t t = 0; t < 16; ++t) {
    const ShaVector x = w[(t + 1) % 16];
    const ShaVector y = w[(t + 14) % 16];
    w[t] += w[(t + 9) % 16] + ((x >> 7 | x << 25) ^ (x >> 18 | x << 14) ^ x >> 3) +
            ((y >> 17 | y << 15) ^ (y >> 19 | y << 13) ^ y >> 10);
  }
}

[[gnu::always_inline]] inline void compress_sha_blocks(ShaState& state, ShaSchedule& w) {
  ShaState working = state;
  for (size_t first = 0; first < kShaConstants.size(); first += 16) {
    if (first > 0) extend_sha_schedule(w);
#pragma unroll
    for (size_t t = 0; t < 16; ++t) {
      const auto [a, b, c, d, e, f, g, h] = working;
      const ShaVector t1 = h + kShaConstants[first + t] + w[t] + ((e & f) ^ (~e & g)) +
                           ((e >> 6 | e << 26) ^ (e >> 11 | e << 21) ^ (e >> 25 | e << 7));
      const ShaVector t2 =
          ((a & b) ^ (a & c) ^ (b & c)) + ((a >> 2 | a << 30) ^ (a >> 13 | a << 19) ^ (a >> 22 | a << 10));
      working = {t1 + t2, a, b, c, d + t1, e, f, g};
    }
  }
  for (size_t i = 0; i < state.size(); ++i) state[i] += working[i];
}

[[gnu::always_inline]] inline ShaDigests hash_sha_lanes(const ShaInputs& inputs, size_t size) {
  // The incomplete last block is padded with a one, zeroes and the message's length.
  const size_t rest = size % kShaBlockBytes;
  const size_t body_bytes = size - rest;
  const uint64_t bits = std::byteswap(uint64_t{size} * 8);
  const size_t tail_bytes = rest + sizeof bits < kShaBlockBytes ? kShaBlockBytes : 2 * kShaBlockBytes;
  std::array<std::array<char, 2 * kShaBlockBytes>, kShaLanes> padded{};
  ShaInputs tails;
  for (size_t lane = 0; lane < kShaLanes; ++lane) {
    *std::copy_n(inputs[lane] + body_bytes, rest, padded[lane].data()) = '\x80';
    std::memcpy(&padded[lane][tail_bytes - sizeof bits], &bits, sizeof bits);
    tails[lane] = padded[lane].data();
  }

  ShaState state{};
  for (size_t i = 0; i < state.size(); ++i) state[i] += kShaInitial[i];
  for (size_t offset = 0; offset < body_bytes + tail_bytes; offset += kShaBlockBytes) {
    const bool in_body = offset < body_bytes;
    ShaSchedule w;
    load_sha_blocks(w, in_body ? inputs : tails, in_body ? offset : offset - body_bytes);
    compress_sha_blocks(state, w);
  }

  ShaDigests digests;
  for (size_t lane = 0; lane < kShaLanes; ++lane) {
    std::array<uint32_t, 8> words;
    for (size_t i = 0; i < words.size(); ++i) words[i] = std::byteswap(uint32_t{state[i][lane]});
    digests[lane] = std::bit_cast<Sha256>(words);
  }
  return digests;
}

[[gnu::target("avx2")]] ShaDigests hash_sha_avx2(const ShaInputs& inputs, size_t size) {
  return hash_sha_lanes(inputs, size);
}

[[gnu::target("avx512bw"), clang::min_vector_width(512)]] ShaDigests hash_sha_avx512(const ShaInputs& inputs,
                                                                                     size_t size) {
  return hash_sha_lanes(inputs, size);
}

#endif

using ShaKernel = ShaDigests (*)(const ShaInputs&, size_t);

// Null: the method is serial, or this CPU lacks it.
ShaKernel find_sha_kernel([[maybe_unused]] Sha256Method method) {
#if defined(__x86_64__)
  if (method == Sha256Method::avx2 && __builtin_cpu_supports("avx2")) return &hash_sha_avx2;
  if (method == Sha256Method::avx512 && __builtin_cpu_supports("avx512bw")) return &hash_sha_avx512;
#endif
  return nullptr;
}

Sha256Method choose_sha256_method() {
#if defined(__x86_64__)
  // With the SHA extensions, OpenSSL is fast for a batch of any size.
  unsigned features = 0;
  unsigned unused = 0;
  if (__get_cpuid_count(7, 0, &unused, &features, &unused, &unused) != 0 && (features & bit_SHA) != 0)
    return Sha256Method::serial;
#endif
  if (is_supported(Sha256Method::avx512)) return Sha256Method::avx512;
  return is_supported(Sha256Method::avx2) ? Sha256Method::avx2 : Sha256Method::serial;
}

}  // namespace

bool is_supported(Sha256Method method) { return method == Sha256Method::serial || find_sha_kernel(method) != nullptr; }

Sha256Method preferred_sha256_method() {
  // CPUID traps in a virtual machine.
  static const Sha256Method method = choose_sha256_method();
  return method;
}

std::vector<Sha256> sha256_batch(std::span<const std::string_view> messages, Sha256Method method) {
  ASSERT(is_supported(method));
  const ShaKernel kernel = find_sha_kernel(method);
  std::vector<size_t> by_size(messages.size());
  std::iota(by_size.begin(), by_size.end(), size_t{0});
  std::ranges::sort(by_size, {}, [&](size_t index) { return messages[index].size(); });

  std::vector<Sha256> digests(messages.size());
  for (std::span<const size_t> rest = by_size; !rest.empty();) {
    const size_t size = messages[rest.front()].size();
    size_t count = 1;
    while (count < std::min(kShaLanes, rest.size()) && messages[rest[count]].size() == size) ++count;
    if (kernel == nullptr || count < kShaLanesMin) {
      for (const size_t index : rest.first(count)) digests[index] = sha256(messages[index]);
    } else {
      ShaInputs inputs;
      for (size_t lane = 0; lane < kShaLanes; ++lane) inputs[lane] = messages[rest[lane % count]].data();
      const ShaDigests results = kernel(inputs, size);
      for (size_t lane = 0; lane < count; ++lane) digests[rest[lane]] = results[lane];
    }
    rest = rest.subspan(count);
  }
  return digests;
}

}  // namespace cairn
