#include "gateway/iscsi/pdu_reader.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/assert.h"
#include "base/crc32c.h"
#include "base/endian.h"
#include "mem/copy.h"

namespace cairn::iscsi {
namespace {

constexpr size_t kMaxPrefix = kHeaderBytes + 255 * 4 + 4;
// Data that comes among them must be copied, so it takes some commands without any to get here.
constexpr size_t kHeadersAhead = 40 * kHeaderBytes;
constexpr size_t kIntakeBytes = 4096;
static_assert(kIntakeBytes > 2 * kMaxPrefix);

// Digests are the one thing in little-endian order (RFC 7143 section 13.1).
bool is_digest(std::span<const std::byte> bytes, uint32_t crc) {
  Le32 wanted;
  // cairn-allow(memcpy): framing, never payload
  std::memcpy(&wanted, bytes.data(), sizeof wanted);
  return wanted == crc;
}

}  // namespace

PduReader::PduReader(mem::Pool& pool) : pool_(pool), ahead_(kHeaderBytes), intake_(pool.copied(), kIntakeBytes) {}

PduReader::Step PduReader::fail(std::string_view why) {
  why_ = why;
  phase_ = Phase::failed;
  return Step::failed;
}

PduReader::Step PduReader::next() {
  if (phase_ == Phase::given) phase_ = Phase::header;
  if (phase_ == Phase::header && intake_.has(kHeaderBytes)) {
    take_header();
    // At once: who speaks something else may never send the rest.
    if (header_.data_bytes > max_data_) return fail("the data segment is longer than negotiated");
  }
  if (phase_ == Phase::prefix && intake_.has(prefix_)) {
    if (!is_prefix_right()) return fail("header digest mismatch");
    intake_.drop(prefix_);
    ahead_ = header_.data_bytes > 0 ? kHeaderBytes + header_digest_ : std::min(2 * ahead_, kHeadersAhead);
    // Those of other PDUs belong to commands that are under way.
    intake_.learn(header_.kind() == Opcode::scsi_command ? header_.data_bytes.get() : 0,
                  trailer_bytes() + kHeaderBytes + header_digest_);
    phase_ = header_.data_bytes > 0 ? Phase::place : Phase::given;
  }
  if (phase_ == Phase::data && received_ == header_.data_bytes) phase_ = Phase::trailer;
  if (phase_ == Phase::trailer && intake_.has(trailer_bytes())) {
    data_spoiled_ = !is_data_right();
    if (data_spoiled_) return fail("data digest mismatch");
    intake_.drop(trailer_bytes());
    phase_ = Phase::given;
  }
  switch (phase_) {
    case Phase::place:
      return Step::need_place;
    case Phase::given:
      return Step::pdu;
    case Phase::failed:
      return Step::failed;
    default:
      return Step::need_bytes;
  }
}

void PduReader::take_header() {
  // cairn-allow(memcpy): framing, never payload
  std::memcpy(&header_, intake_.front(kHeaderBytes).data(), kHeaderBytes);
  prefix_ = kHeaderBytes + size_t{4} * header_.ahs_words + header_digest_;
  small_.clear();
  pieces_.clear();
  memory_.clear();
  received_ = 0;
  phase_ = Phase::prefix;
}

bool PduReader::is_prefix_right() const {
  if (header_digest_ == 0) return true;
  const auto covered = intake_.front(prefix_ - header_digest_);
  return is_digest(intake_.front(prefix_).subspan(covered.size()), crc32c(covered));
}

bool PduReader::is_data_right() const {
  if (data_digest_ == 0 || pieces_.empty()) return true;
  uint32_t crc = 0;
  for (const iovec& piece : pieces_) crc = crc32c(piece.iov_base, piece.iov_len, crc);
  const size_t padding = padding_of(header_.data_bytes);
  return is_digest(intake_.front(trailer_bytes()).subspan(padding), crc32c(intake_.front(padding), crc));
}

std::optional<mem::Buf> PduReader::take_expected() {
  ASSERT(phase_ == Phase::place);
  return intake_.take_data(header_.data_bytes);
}

void PduReader::receive_into(mem::BufChain memory) {
  ASSERT(memory.size() == header_.data_bytes);
  memory_ = std::move(memory);
  pieces_.resize(memory_.slices().size());
  memory_.to_iovecs(pieces_);
  begin_data();
}

void PduReader::receive_here() {
  small_.resize(header_.data_bytes);
  pieces_ = {{small_.data(), small_.size()}};
  begin_data();
}

void PduReader::discard() { begin_data(); }

// What came along with the header.
void PduReader::begin_data() {
  ASSERT(phase_ == Phase::place);
  phase_ = Phase::data;
  received_ = intake_.taken();
  if (received_ > 0) return;
  (void)intake_.has(header_.data_bytes);
  size_t left = std::min<size_t>(intake_.size(), header_.data_bytes);
  received_ = left;
  for (const iovec& piece : pieces_) {
    const size_t n = std::min(left, piece.iov_len);
    if (n == 0) break;
    mem::copy_payload(pool_.copied(), {static_cast<std::byte*>(piece.iov_base), n}, intake_.front(n));
    intake_.drop(n);
    left -= n;
  }
  intake_.drop(left);
}

std::span<iovec> PduReader::vectors(bool soon) {
  // Behind data under way comes a header at once.
  intake_.prepare(pool_, soon || phase_ == Phase::data);
  return std::span(vectors_).first(plan(vectors_));
}

size_t PduReader::plan(std::span<iovec> out) {
  if (phase_ == Phase::header || phase_ == Phase::prefix) {
    return intake_.plan(std::max(phase_ == Phase::header ? kHeaderBytes : prefix_, ahead_), out);
  }
  ASSERT(phase_ == Phase::data || phase_ == Phase::trailer);
  size_t count = 0;
  size_t skip = received_;
  size_t planned = received_;
  for (const iovec& piece : pieces_) {
    if (skip >= piece.iov_len) {
      skip -= piece.iov_len;
      continue;
    }
    if (count + 1 == out.size()) return count;
    out[count] = {static_cast<std::byte*>(piece.iov_base) + skip, piece.iov_len - skip};
    planned += out[count++].iov_len;
    skip = 0;
  }
  if (planned < header_.data_bytes) {
    // Nobody wants it: over and over into the same place.
    small_.resize(std::min<size_t>(header_.data_bytes, 65536));
    out[0] = {small_.data(), std::min(small_.size(), header_.data_bytes - received_)};
    return 1;
  }
  return count + intake_.plan(trailer_bytes() + ahead_, out.subspan(count));
}

void PduReader::received(size_t bytes) {
  if (phase_ == Phase::data) {
    const size_t of_data = std::min<size_t>(bytes, header_.data_bytes - received_);
    received_ += of_data;
    bytes -= of_data;
  }
  intake_.received(bytes);
}

}  // namespace cairn::iscsi
