// Coder: computes fragments of a stripe from k others, by ISA-L's Reed-Solomon code over a Cauchy matrix. The parity
// bytes are part of the on-disk format.
//
//   Coder coder = Coder::for_parity(code);
//   for (...) coder.add(position, bytes, offset, parity);   // into zeroed memory, in any order
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "control/cluster_map.h"
#include "mem/buf_chain.h"
#include "mem/pool.h"
#include "reactor/task.h"

namespace cairn::erasure {

class Coder {
 public:
  // From the data fragments to the parity fragments.
  static Coder for_parity(control::ErasureCode code);
  // From the k fragments at `sources` to at most m others at `targets`.
  static Coder between(control::ErasureCode code, std::span<const uint32_t> sources, std::span<const uint32_t> targets);

  // Adds what `bytes`, which lie at `offset` of source number `source`, contribute to each target.
  void add(uint32_t source, const mem::BufChain& bytes, size_t offset, std::span<const mem::BufChain> targets);
  // Overwrites the targets, in one pass over all k sources. A shorter source counts as padded with zeroes.
  void compute(std::span<const mem::BufChain> sources, std::span<const mem::BufChain> targets);

 private:
  // `rows`: k coefficients for each target.
  Coder(uint32_t sources, std::vector<uint8_t> rows);

  uint32_t sources_;
  uint32_t targets_;
  std::vector<uint8_t> tables_;
};

// Memory for `count` targets of `bytes` each.
Task<Result<std::vector<mem::BufChain>>> alloc_fragments(mem::Pool* pool, size_t count, uint32_t bytes,
                                                         mem::Purpose purpose, CancelToken cancel);
Task<Result<std::vector<mem::BufChain>>> zeroed_fragments(mem::Pool* pool, size_t count, uint32_t bytes,
                                                          mem::Purpose purpose, CancelToken cancel);

}  // namespace cairn::erasure
