#include "gateway/s3/md5/md5_blocks.h"

#include <algorithm>
#include <bit>
#include <cstring>

#include "base/assert.h"

namespace cairn::s3 {
namespace {

static_assert(std::endian::native == std::endian::little);

using Vector = uint32_t __attribute__((vector_size(kMd5Lanes * sizeof(uint32_t))));

// floor(2^32 * abs(sin(step + 1)))
constexpr std::array<uint32_t, 64> kSines = {
    0xd76aa478, 0xe8c7b756, 0x242070db, 0xc1bdceee, 0xf57c0faf, 0x4787c62a, 0xa8304613, 0xfd469501,
    0x698098d8, 0x8b44f7af, 0xffff5bb1, 0x895cd7be, 0x6b901122, 0xfd987193, 0xa679438e, 0x49b40821,
    0xf61e2562, 0xc040b340, 0x265e5a51, 0xe9b6c7aa, 0xd62f105d, 0x02441453, 0xd8a1e681, 0xe7d3fbc8,
    0x21e1cde6, 0xc33707d6, 0xf4d50d87, 0x455a14ed, 0xa9e3e905, 0xfcefa3f8, 0x676f02d9, 0x8d2a4c8a,
    0xfffa3942, 0x8771f681, 0x6d9d6122, 0xfde5380c, 0xa4beea44, 0x4bdecfa9, 0xf6bb4b60, 0xbebfbc70,
    0x289b7ec6, 0xeaa127fa, 0xd4ef3085, 0x04881d05, 0xd9d4d039, 0xe6db99e5, 0x1fa27cf8, 0xc4ac5665,
    0xf4292244, 0x432aff97, 0xab9423a7, 0xfc93a039, 0x655b59c3, 0x8f0ccc92, 0xffeff47d, 0x85845dd1,
    0x6fa87e4f, 0xfe2ce6e0, 0xa3014314, 0x4e0811a1, 0xf7537e82, 0xbd3af235, 0x2ad7d2bb, 0xeb86d391};
constexpr std::array<uint32_t, 16> kRotations = {7, 12, 17, 22, 5, 9, 14, 20, 4, 11, 16, 23, 6, 10, 15, 21};
// A round reads the words of a block at first + stride * step.
constexpr std::array<size_t, 4> kFirstWord = {0, 1, 5, 0};
constexpr std::array<size_t, 4> kWordStride = {1, 5, 3, 7};

// These are inlined by force, so that they are compiled with the instructions of their caller.
template <size_t Step, class Word>
[[gnu::always_inline]] inline void step(std::array<Word, 4>& state, const std::array<Word, 16>& words) {
  constexpr size_t kRound = Step / 16;
  constexpr uint32_t kRotation = kRotations[(kRound * 4) + (Step % 4)];
  Word& a = state[(64 - Step) % 4];
  const Word& b = state[(65 - Step) % 4];
  const Word& c = state[(66 - Step) % 4];
  const Word& d = state[(67 - Step) % 4];
  // `b` is the result of the step before: it is used as late as possible.
  Word sum = a + words[(kFirstWord[kRound] + (kWordStride[kRound] * Step)) % 16] + kSines[Step];
  if constexpr (kRound == 1) sum += c & ~d;
  // Keeps the compiler from moving these additions behind the one that waits for `b`.
  if constexpr (sizeof(Word) == sizeof(uint32_t)) asm("" : "+r"(sum));
  if constexpr (kRound == 0) sum += d ^ (b & (c ^ d));
  if constexpr (kRound == 1) sum += b & d;
  if constexpr (kRound == 2) sum += b ^ (c ^ d);
  if constexpr (kRound == 3) sum += c ^ (b | ~d);
  a = b + ((sum << kRotation) | (sum >> (32 - kRotation)));
}

template <class Word, size_t... Steps>
[[gnu::always_inline]] inline void compress(std::array<Word, 4>& state, const std::array<Word, 16>& words,
                                            std::index_sequence<Steps...> /*steps*/) {
  std::array<Word, 4> next = state;
  (step<Steps>(next, words), ...);
  state = {state[0] + next[0], state[1] + next[1], state[2] + next[2], state[3] + next[3]};
}

// Three perfect shuffles transpose eight vectors of eight words.
[[gnu::always_inline]] inline void transpose(std::span<Vector, kMd5Lanes> rows) {
#pragma GCC unroll 3
  for (int pass = 0; pass < 3; ++pass) {
    std::array<Vector, kMd5Lanes> mixed{};
#pragma GCC unroll 4
    for (size_t row = 0; row < kMd5Lanes / 2; ++row) {
      mixed[2 * row] = __builtin_shufflevector(rows[row], rows[row + 4], 0, 8, 1, 9, 2, 10, 3, 11);
      mixed[(2 * row) + 1] = __builtin_shufflevector(rows[row], rows[row + 4], 4, 12, 5, 13, 6, 14, 7, 15);
    }
    std::memcpy(rows.data(), mixed.data(), sizeof(mixed));  // cairn-allow(memcpy): between registers
  }
}

[[gnu::always_inline]] inline void compress_lanes(std::span<Md5Work* const> lanes, size_t length) {
  std::array<Vector, 4> state{};
  std::array<const std::byte*, kMd5Lanes> sources{};
  for (size_t lane = 0; lane < kMd5Lanes; ++lane) {
    const Md5Work& work = *lanes[lane < lanes.size() ? lane : 0];  // an idle lane repeats the first
    sources[lane] = work.blocks.data();
    for (size_t i = 0; i < state.size(); ++i) state[i][lane] = (*work.state)[i];
  }
  for (size_t at = 0; at < length; at += kMd5Block) {
    std::array<Vector, 16> words{};
#pragma GCC unroll 8
    for (size_t lane = 0; lane < kMd5Lanes; ++lane) {
      // cairn-allow(memcpy): an unaligned load
      std::memcpy(&words[lane], sources[lane] + at, sizeof(Vector));
      // cairn-allow(memcpy): an unaligned load
      std::memcpy(&words[kMd5Lanes + lane], sources[lane] + at + sizeof(Vector), sizeof(Vector));
    }
    transpose(std::span(words).first<kMd5Lanes>());
    transpose(std::span(words).last<kMd5Lanes>());
    compress(state, words, std::make_index_sequence<kSines.size()>());
  }
  for (size_t lane = 0; lane < lanes.size(); ++lane) {
    for (size_t i = 0; i < state.size(); ++i) (*lanes[lane]->state)[i] = state[i][lane];
  }
}

#if defined(__x86_64__)
[[gnu::target("avx2")]] void compress_avx2(std::span<Md5Work* const> lanes, size_t length) {
  compress_lanes(lanes, length);
}

// For its rotation and its logic of three inputs. The vectors stay at 256 bits, which don't lower the clock.
[[gnu::target("avx512f,avx512vl")]] void compress_avx512(std::span<Md5Work* const> lanes, size_t length) {
  compress_lanes(lanes, length);
}
#endif

}  // namespace

Md5Instructions best_md5_instructions() {
#if defined(__x86_64__)
  if (__builtin_cpu_supports("avx512vl")) return Md5Instructions::avx512;
  return __builtin_cpu_supports("avx2") ? Md5Instructions::avx2 : Md5Instructions::baseline;
#else
  return Md5Instructions::baseline;  // NEON
#endif
}

void md5_blocks(Md5State& state, std::span<const std::byte> blocks) {
  Md5State local = state;
  for (size_t at = 0; at < blocks.size(); at += kMd5Block) {
    std::array<uint32_t, 16> words{};
    std::memcpy(words.data(), &blocks[at], kMd5Block);  // cairn-allow(memcpy): an unaligned load
    compress(local, words, std::make_index_sequence<kSines.size()>());
  }
  state = local;
}

void md5_lanes(std::span<Md5Work* const> lanes, [[maybe_unused]] Md5Instructions instructions) {
  ASSERT(!lanes.empty() && lanes.size() <= kMd5Lanes);
  size_t length = SIZE_MAX;
  for (const Md5Work* work : lanes) length = std::min(length, work->blocks.size());
  if (lanes.size() == 1) {
    md5_blocks(*lanes[0]->state, lanes[0]->blocks);
#if defined(__x86_64__)
  } else if (instructions == Md5Instructions::avx512) {
    compress_avx512(lanes, length);
  } else if (instructions == Md5Instructions::avx2) {
    compress_avx2(lanes, length);
#endif
  } else {
    compress_lanes(lanes, length);
  }
  for (Md5Work* work : lanes) work->blocks = work->blocks.subspan(length);
}

}  // namespace cairn::s3
