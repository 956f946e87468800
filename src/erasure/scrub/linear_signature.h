// LinearSignature: a hash of a unit that is linear over GF(256), the field of the erasure code. The signature of a
// parity unit is therefore the parity of the signatures of its data units, which does not hold for a CRC.
//
// Each of its four bytes is a weighted sum of the unit's bytes. No weight is zero, so one wrong byte always shows. The
// weights are products of three pseudo-random factors, which lets ISA-L do most of the work, and lets any other error
// pass with a probability of at most (3/255)^4. They are part of the on-disk format.
//
//   64 KiB ── sum of 32 rows ──▶ 2 KiB ── sum of 32 rows ──▶ 64 bytes ── sum ──▶ 1 byte
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "engine/unit_signer.h"

namespace cairn::erasure {

class LinearSignature {
 public:
  LinearSignature();

  // See engine::UnitSigner::sign().
  engine::UnitSignature of(std::span<const std::byte> pages);

 private:
  static constexpr size_t kSums = sizeof(engine::UnitSignature);

  std::vector<uint8_t> first_tables_;
  std::array<std::vector<uint8_t>, kSums> second_tables_;
  std::array<std::vector<uint8_t>, kSums> last_weights_;
};

}  // namespace cairn::erasure
