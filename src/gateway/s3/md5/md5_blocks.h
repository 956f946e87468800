// MD5's compression function (RFC 1321), for one stream or for several at once. Each step needs the result of the one
// before, so one stream leaves most of a core idle, and eight streams in the lanes of a vector take little more time.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>

namespace cairn::s3 {

inline constexpr size_t kMd5Block = 64;
inline constexpr size_t kMd5Lanes = 8;

using Md5State = std::array<uint32_t, 4>;

struct Md5Work {
  Md5State* state = nullptr;
  std::span<const std::byte> blocks;  // a multiple of kMd5Block
};

enum class Md5Instructions : uint8_t { baseline, avx2, avx512 };
Md5Instructions best_md5_instructions();

void md5_blocks(Md5State& state, std::span<const std::byte> blocks);

// Advances 1 to kMd5Lanes streams by the length of the shortest, and takes that much off the front of each.
void md5_lanes(std::span<Md5Work* const> lanes, Md5Instructions instructions);

}  // namespace cairn::s3
