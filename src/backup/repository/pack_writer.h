// PackWriter: collects blocks into packs, and encrypts and uploads those in the background. Calls do not overlap.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "backup/repository/bucket.h"
#include "reactor/scope.h"
#include "reactor/sync.h"

namespace cairn::backup::repo {

// Each kind has packs of its own, so that a scan of a tree reads contiguous ranges.
enum class PackKind : uint8_t { data, content_nodes, table_nodes };

struct CompressedBlock {
  std::string bytes{};
  uint32_t plain_bytes = 0;
  Sha256 hash{};

  static CompressedBlock of(std::string_view plain, const Sha256& digest) {
    return {compress_block(plain), static_cast<uint32_t>(plain.size()), digest};
  }
};

class PackWriter {
 public:
  PackWriter(Bucket& bucket, std::string chain, uint64_t writer);

  // The block can be read after the next flush().
  Task<Result<BlockRef>> add(PackKind kind, CompressedBlock block);
  // Ends the open packs, and waits until the remote has all packs.
  Task<Result<void>> flush();
  // Required before destruction.
  Task<void> close() { return uploads_.close(); }
  uint64_t added_bytes() const { return added_bytes_; }

 private:
  struct Pack {
    Id128 id{};
    std::vector<std::string> blocks{};
    uint32_t bytes = 0;
  };

  Task<Result<void>> start_upload(Pack& pack);
  Task<void> upload(Pack pack);

  Bucket& bucket_;
  std::string chain_;
  uint64_t writer_;
  std::array<Pack, 3> open_;  // by kind
  uint64_t added_bytes_ = 0;
  Result<void> status_;
  Semaphore upload_slots_;
  Scope uploads_;
  CancelCallback on_cancel_;
};

}  // namespace cairn::backup::repo
