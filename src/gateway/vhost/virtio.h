// What a driver and a block device share in memory: Virtio 1.2, sections 2.7 (split virtqueues) and 5.2.
#pragma once

#include <bit>
#include <cstddef>
#include <cstdint>

namespace cairn::vhost {

static_assert(std::endian::native == std::endian::little);

inline constexpr uint64_t kFeatureSegmentsMax = 1 << 2;
inline constexpr uint64_t kFeatureReadOnly = 1 << 5;
inline constexpr uint64_t kFeatureBlockSize = 1 << 6;
inline constexpr uint64_t kFeatureTopology = 1 << 10;
inline constexpr uint64_t kFeatureMultiQueue = 1 << 12;
inline constexpr uint64_t kFeatureDiscard = 1 << 13;
inline constexpr uint64_t kFeatureWriteZeroes = 1 << 14;
inline constexpr uint64_t kFeatureIndirect = 1 << 28;
inline constexpr uint64_t kFeatureEventIndex = 1 << 29;
inline constexpr uint64_t kFeatureVersion1 = uint64_t{1} << 32;

// QEMU's limit.
inline constexpr uint32_t kMaxQueueSize = 1024;

struct Descriptor {
  static constexpr uint16_t kNext = 1;
  static constexpr uint16_t kWritable = 2;
  static constexpr uint16_t kIndirect = 4;

  uint64_t address = 0;
  uint32_t bytes = 0;
  uint16_t flags = 0;
  uint16_t next = 0;
};

// Both rings are this header, their entries, and the index at which their writer wants its next notification.
struct RingHeader {
  static constexpr uint16_t kNoNotifications = 1;

  uint16_t flags = 0;
  uint16_t index = 0;
};

struct UsedEntry {
  uint32_t head = 0;
  uint32_t written_bytes = 0;
};

// Whatever the block size is.
inline constexpr uint32_t kSectorBytes = 512;
inline constexpr size_t kSerialBytes = 20;

enum class BlockType : uint32_t { read = 0, write = 1, flush = 4, get_id = 8, discard = 11, write_zeroes = 13 };
enum class BlockStatus : uint8_t { ok = 0, io_error = 1, unsupported = 2 };

struct BlockHeader {
  BlockType type{};
  uint32_t reserved = 0;
  uint64_t sector = 0;
};

// Of discard and write_zeroes.
struct SectorRange {
  static constexpr uint32_t kUnmap = 1;

  uint64_t sector = 0;
  uint32_t sectors = 0;
  uint32_t flags = 0;
};

struct BlockConfig {
  uint64_t sectors = 0;
  uint32_t segment_bytes_max = 0;
  uint32_t segments_max = 0;
  uint32_t geometry = 0;
  uint32_t block_bytes = 0;
  uint8_t physical_block_exponent = 0;
  uint8_t alignment_offset = 0;
  uint16_t io_blocks_min = 0;
  uint32_t io_blocks_optimal = 0;
  uint8_t writeback = 0;
  uint8_t unused = 0;
  uint16_t queue_count = 0;
  uint32_t discard_sectors_max = 0;
  uint32_t discard_ranges_max = 0;
  uint32_t discard_alignment_sectors = 0;
  uint32_t zeroes_sectors_max = 0;
  uint32_t zeroes_ranges_max = 0;
  uint8_t zeroes_may_unmap = 0;
  uint8_t padding[7] = {};
};

static_assert(sizeof(Descriptor) == 16 && sizeof(RingHeader) == 4 && sizeof(UsedEntry) == 8);
static_assert(sizeof(BlockHeader) == 16 && sizeof(SectorRange) == 16);
static_assert(offsetof(BlockConfig, queue_count) == 34 && offsetof(BlockConfig, zeroes_may_unmap) == 56);

// For fields that another process uses at the same time. Each is one access, in the program's order.
template <typename T>
T load_shared(const T& field) {
  return __atomic_load_n(&field, __ATOMIC_ACQUIRE);
}
template <typename T>
void store_shared(T& field, T value) {
  __atomic_store_n(&field, value, __ATOMIC_RELEASE);
}
// Between publishing an index and reading the other side's, or both sides could go to sleep.
inline void full_barrier() { __atomic_thread_fence(__ATOMIC_SEQ_CST); }

}  // namespace cairn::vhost
