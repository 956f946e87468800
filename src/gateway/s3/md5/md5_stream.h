// The MD5 of an upload. The uploads of a reactor hash their large pieces together, in the lanes of md5_blocks.h.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "gateway/s3/md5/md5_blocks.h"
#include "reactor/loop.h"
#include "reactor/task.h"

namespace cairn::s3 {

class Md5Batch {
 public:
  explicit Md5Batch(Loop& loop, Md5Instructions instructions = best_md5_instructions())
      : loop_(loop), instructions_(instructions) {}

  // Lets the tasks that are ready add their blocks first. Never waits for a slow client.
  Task<void> compress(Md5Work work);

 private:
  void run();

  Loop& loop_;
  Md5Instructions instructions_;
  std::vector<Md5Work*> queued_;
};

class Md5Stream {
 public:
  // Less is not worth a batch.
  static constexpr size_t kMinBatched = size_t{16} << 10;

  void update(std::span<const std::byte> bytes);
  Task<void> update(Md5Batch& batch, std::span<const std::byte> bytes);
  // The raw digest. Ends the stream.
  std::string finish();

 private:
  // Completes the partial block and keeps the new one. Returns the whole blocks between them, yet to be compressed.
  std::span<const std::byte> whole_blocks(std::span<const std::byte> bytes);

  Md5State state_ = {0x67452301, 0xefcdab89, 0x98badcfe, 0x10325476};
  uint64_t length_ = 0;
  std::array<std::byte, kMd5Block> partial_{};
};

}  // namespace cairn::s3
