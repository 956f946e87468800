// ChunkVerifier: verifies and repairs single chunks on request, beside the scrub. Shard::verify() has the contract.
#pragma once

#include <vector>

#include "engine/scrub/mender.h"
#include "engine/verification.h"

namespace cairn::engine {

class ChunkVerifier {
 public:
  ChunkVerifier(ShardState& state, Journal& journal, Mender::Listener& listener)
      : state_(state), listener_(listener), mender_(state, journal, listener) {}

  Task<Result<std::vector<CorruptPage>>> verify(ChunkId chunk, Verification* series, CancelToken token);
  Task<Result<void>> repair(ChunkId chunk, OfferedPages pages, CancelToken token);

 private:
  struct Piece {
    uint32_t index = 0;  // of the unit in the chunk
    UnitSlot slot;
    uint16_t pages = 0;  // that are not known to be intact
  };

  // In the order of the device.
  std::vector<Piece> pieces_of(ChunkId chunk, Verification& series) const;
  // Leaves only the bad pages in each piece.
  Task<Result<void>> read_pieces(std::vector<Piece>* pieces, Verification* series, CancelToken token);

  ShardState& state_;
  Mender::Listener& listener_;
  Mender mender_;
};

}  // namespace cairn::engine
