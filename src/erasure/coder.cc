#include "erasure/coder.h"

#include <isa-l/erasure_code.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <utility>

#include "base/assert.h"
#include "engine/geometry.h"

namespace cairn::erasure {
namespace {

constexpr size_t kTableBytesPerCoefficient = 32;

// Row p gives the fragment at position p from the data fragments. Any k rows of a Cauchy matrix can be inverted, which
// does not hold for ISA-L's Vandermonde matrix.
std::vector<uint8_t> generator_of(control::ErasureCode code) {
  ASSERT(code.is_valid());
  std::vector<uint8_t> matrix(size_t{code.width()} * code.data);
  gf_gen_cauchy1_matrix(matrix.data(), static_cast<int>(code.width()), static_cast<int>(code.data));
  return matrix;
}

iovec contiguous_at(const mem::BufChain& chain, size_t offset) {
  iovec part{};
  ASSERT(chain.to_iovecs(std::span(&part, 1), offset) == 1);
  return part;
}

}  // namespace

Coder::Coder(uint32_t sources, std::vector<uint8_t> rows)
    : sources_(sources),
      targets_(static_cast<uint32_t>(rows.size() / sources)),
      tables_(rows.size() * kTableBytesPerCoefficient) {
  ASSERT(targets_ >= 1 && targets_ <= control::ErasureCode::kMaxParity);
  ec_init_tables(static_cast<int>(sources_), static_cast<int>(targets_), rows.data(), tables_.data());
}

Coder Coder::for_parity(control::ErasureCode code) {
  std::vector<uint8_t> rows = generator_of(code);
  rows.erase(rows.begin(), rows.begin() + ptrdiff_t{code.data} * code.data);
  return {code.data, std::move(rows)};
}

Coder Coder::between(control::ErasureCode code, std::span<const uint32_t> sources, std::span<const uint32_t> targets) {
  ASSERT(sources.size() == code.data);
  const size_t k = code.data;
  const std::vector<uint8_t> generator = generator_of(code);
  std::vector<uint8_t> of_sources;
  for (const uint32_t position : sources)
    std::ranges::copy(std::span(generator).subspan(position * k, k), std::back_inserter(of_sources));
  std::vector<uint8_t> inverse(k * k);
  const int singular = gf_invert_matrix(of_sources.data(), inverse.data(), static_cast<int>(k));
  ASSERT(singular == 0);
  std::vector<uint8_t> rows(targets.size() * k);
  for (size_t at = 0; at < rows.size(); ++at) {
    for (size_t i = 0; i < k; ++i) rows[at] ^= gf_mul(generator[targets[at / k] * k + i], inverse[i * k + at % k]);
  }
  return {code.data, std::move(rows)};
}

void Coder::add(uint32_t source, const mem::BufChain& bytes, size_t offset, std::span<const mem::BufChain> targets) {
  ASSERT(source < sources_);
  ASSERT(targets.size() == targets_);
  std::array<uint8_t*, control::ErasureCode::kMaxParity> to{};
  for (size_t done = 0; done < bytes.size();) {
    const iovec from = contiguous_at(bytes, done);
    size_t length = from.iov_len;
    for (size_t i = 0; i < targets.size(); ++i) {
      const iovec part = contiguous_at(targets[i], offset + done);
      to[i] = static_cast<uint8_t*>(part.iov_base);
      length = std::min(length, part.iov_len);
    }
    ec_encode_data_update(static_cast<int>(length), static_cast<int>(sources_), static_cast<int>(targets_),
                          static_cast<int>(source), tables_.data(), static_cast<uint8_t*>(from.iov_base), to.data());
    done += length;
  }
}

void Coder::compute(std::span<const mem::BufChain> sources, std::span<const mem::BufChain> targets) {
  ASSERT(sources.size() == sources_);
  ASSERT(targets.size() == targets_);
  std::array<uint8_t*, control::ErasureCode::kMaxData> from{};
  std::array<uint8_t*, control::ErasureCode::kMaxParity> to{};
  std::array<uint8_t, engine::kPageBytes> zeroes{};
  for (size_t done = 0; done < targets.front().size();) {
    size_t length = SIZE_MAX;
    const auto start_of = [&](const mem::BufChain& chain) {
      const iovec part = done < chain.size() ? contiguous_at(chain, done) : iovec{zeroes.data(), zeroes.size()};
      length = std::min(length, part.iov_len);
      return static_cast<uint8_t*>(part.iov_base);
    };
    std::ranges::transform(sources, from.begin(), start_of);
    std::ranges::transform(targets, to.begin(), start_of);
    ec_encode_data(static_cast<int>(length), static_cast<int>(sources_), static_cast<int>(targets_), tables_.data(),
                   from.data(), to.data());
    done += length;
  }
}

Task<Result<std::vector<mem::BufChain>>> alloc_fragments(mem::Pool* pool, size_t count, uint32_t bytes,
                                                         mem::Purpose purpose, CancelToken cancel) {
  // All at once, so that nobody holds one while waiting for the next.
  const size_t stride = engine::round_up(bytes, engine::kPageBytes);
  CO_TRY(mem::BufChain all, co_await pool->alloc_blocks(count * stride, mem::kClassBytes[3], purpose, cancel));
  std::vector<mem::BufChain> fragments;
  fragments.reserve(count);
  for (size_t i = 0; i < count; ++i) fragments.push_back(all.slice(i * stride, bytes));
  co_return fragments;
}

Task<Result<std::vector<mem::BufChain>>> zeroed_fragments(mem::Pool* pool, size_t count, uint32_t bytes,
                                                          mem::Purpose purpose, CancelToken cancel) {
  CO_TRY(auto fragments, co_await alloc_fragments(pool, count, bytes, purpose, cancel));
  for (const mem::BufChain& fragment : fragments) {
    for (mem::Buf slice : fragment.slices()) std::memset(slice.writable(), 0, slice.size());
  }
  co_return fragments;
}

}  // namespace cairn::erasure
