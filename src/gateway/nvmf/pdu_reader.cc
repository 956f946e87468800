#include "gateway/nvmf/pdu_reader.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/assert.h"
#include "base/crc32c.h"
#include "mem/copy.h"

namespace cairn::nvmf {
namespace {

constexpr size_t kIntake = 8192;
constexpr size_t kMaxReadAhead = 56 * sizeof(CapsuleCmd);
// With no more commands in a row than this, the data that a host was asked for is likely to come next.
constexpr size_t kFewAhead = 4 * sizeof(CapsuleCmd);
constexpr size_t kDigest = 4;

// What a host may send.
struct Shape {
  PduType type;
  uint8_t hlen;
  uint8_t flags;  // those that it may have
  bool first;     // comes first, and only then
};
constexpr Shape kShapes[] = {
    {PduType::ic_req, sizeof(IcReq), 0, true},
    {PduType::h2c_term_req, sizeof(TermReq), 0, false},
    {PduType::capsule_cmd, sizeof(CapsuleCmd), PduFlags::header_digest | PduFlags::data_digest, false},
    {PduType::h2c_data, sizeof(DataHeader), PduFlags::header_digest | PduFlags::data_digest | PduFlags::last, false},
};

}  // namespace

PduReader::PduReader(mem::Pool& pool, Limits limits)
    : pool_(pool), limits_(limits), intake_(pool.copied(), kIntake), read_ahead_(sizeof(IcReq)) {}

PduReader::Step PduReader::fail(FatalError error, uint32_t information, std::string text) {
  phase_ = Phase::failed;
  failure_ = {error, information, std::move(text)};
  return Step::failed;
}

void PduReader::agree(Digests digests) {
  digests_ = digests;
  agreed_ = true;
  read_ahead_ = sizeof(CapsuleCmd);
}

PduReader::Step PduReader::next() {
  if (phase_ == Phase::given) {
    ASSERT(data_bytes_ == 0);  // or somebody would have said where it goes
    phase_ = Phase::header;
  }
  switch (phase_) {
    case Phase::header:
      return read_header();
    case Phase::digest:
      return read_digest();
    case Phase::data:
      return Step::need_bytes;
    default:
      return Step::failed;
  }
}

PduReader::Step PduReader::read_header() {
  if (!intake_.has(sizeof(CommonHeader))) return Step::need_bytes;
  // cairn-allow(memcpy): framing, never payload
  std::memcpy(header_, intake_.front(sizeof(CommonHeader)).data(), sizeof(CommonHeader));
  header_size_ = sizeof(CommonHeader);
  const CommonHeader head = common();
  if (check_shape(head) == Step::failed) return Step::failed;
  const bool has_digest = digests_.header && head.type != PduType::h2c_term_req;
  const size_t whole = head.hlen + (has_digest ? kDigest : 0);
  if (!intake_.has(whole)) return Step::need_bytes;
  // cairn-allow(memcpy): framing, never payload
  std::memcpy(header_, intake_.front(head.hlen).data(), head.hlen);
  header_size_ = head.hlen;
  if (has_digest) {
    Le32 digest;
    // cairn-allow(memcpy): framing, never payload
    std::memcpy(&digest, intake_.front(whole).data() + head.hlen, sizeof digest);
    if (digest != crc32c(header_, head.hlen)) {
      return fail(FatalError::header_digest, digest, "header digest mismatch");
    }
  }
  if (check_lengths(head) == Step::failed) return Step::failed;
  intake_.drop(whole);
  // The digests aren't payload, but lie where its successor's header is received.
  const size_t between = sizeof(CapsuleCmd) + (digests_.header ? kDigest : 0) + (digests_.data ? kDigest : 0);
  intake_.learn(head.type == PduType::capsule_cmd ? data_bytes_ : 0, between);
  if (agreed_) {
    read_ahead_ = data_bytes_ > 0 ? sizeof(CapsuleCmd) : std::min(2 * read_ahead_, kMaxReadAhead);
  }
  phase_ = Phase::given;
  return Step::pdu;
}

PduReader::Step PduReader::check_shape(const CommonHeader& head) {
  const Shape* shape = std::ranges::find(kShapes, head.type, &Shape::type);
  if (shape == std::end(kShapes)) {
    return fail(FatalError::invalid_header, 0,
                fmt::format("unexpected PDU type {:#x}", static_cast<unsigned>(head.type)));
  }
  if (shape->first == agreed_) {
    return fail(FatalError::sequence, 0, agreed_ ? "a second ICReq" : "the first PDU is not an ICReq");
  }
  if (head.hlen != shape->hlen) {
    return fail(FatalError::invalid_header, 2, fmt::format("invalid header length of {} bytes", head.hlen));
  }
  if ((head.flags & ~shape->flags) != 0) return fail(FatalError::invalid_header, 1, "invalid flags for this PDU type");
  if (head.type == PduType::capsule_cmd || head.type == PduType::h2c_data) {
    if (((head.flags & PduFlags::header_digest) != 0) != digests_.header) {
      return fail(FatalError::invalid_header, 1, "the header digest flag is not as negotiated");
    }
  }
  // Before anybody waits for more of it.
  const uint32_t most = head.type == PduType::ic_req         ? sizeof(IcReq)
                        : head.type == PduType::h2c_term_req ? kMaxTermReq
                        : head.type == PduType::h2c_data     ? sizeof(DataHeader) + limits_.h2c_data + 2 * kDigest
                                                             : sizeof(CapsuleCmd) + limits_.capsule_data + 2 * kDigest;
  if (head.plen < head.hlen) return fail(FatalError::invalid_header, 4, "the PDU is shorter than its header");
  if (head.plen > most) {
    return fail(head.type == PduType::h2c_data ? FatalError::limit_exceeded : FatalError::invalid_header, 4,
                fmt::format("the PDU has {} bytes, but the limit is {}", head.plen.get(), most));
  }
  return Step::pdu;
}

PduReader::Step PduReader::check_lengths(const CommonHeader& head) {
  data_bytes_ = 0;
  if (head.type == PduType::ic_req || head.type == PduType::h2c_term_req) return Step::pdu;
  const uint32_t before = head.hlen + (digests_.header ? kDigest : 0);
  has_data_digest_ = (head.flags & PduFlags::data_digest) != 0;
  const uint32_t after = has_data_digest_ ? kDigest : 0;
  if (head.plen < before + after)
    return fail(FatalError::invalid_header, 4, "the PDU is too short for its header, data and digests");
  data_bytes_ = head.plen - before - after;
  if (has_data_digest_ != (digests_.data && data_bytes_ > 0))
    return fail(FatalError::invalid_header, 1, "the data digest flag is not as negotiated");
  // We ask for no alignment, so there is no padding.
  if (data_bytes_ > 0 && head.pdo != before)
    return fail(FatalError::invalid_header, 3, fmt::format("invalid data offset {}", head.pdo));
  if (head.type == PduType::h2c_data) {
    if (data_bytes_ == 0) return fail(FatalError::invalid_header, 4, "an H2CData without data");
    if (header<DataHeader>().length != data_bytes_)
      return fail(FatalError::invalid_header, 16, "DATAL and PLEN differ");
  }
  return Step::pdu;
}

std::optional<mem::Buf> PduReader::take_expected() {
  ASSERT(phase_ == Phase::given && data_bytes_ > 0);
  return intake_.take_data(data_bytes_);
}

void PduReader::receive_into(std::span<const iovec> memory) {
  ASSERT(phase_ == Phase::given && data_bytes_ > 0);
  memory_.assign(memory.begin(), memory.end());
  memory_at_ = 0;
  phase_ = Phase::data;
  data_left_ = data_bytes_;
  intact_ = true;
  crc_ = 0;
  if (const size_t there = intake_.taken(); there > 0) {
    feed({static_cast<const std::byte*>(memory_.front().iov_base), there});
    return;
  }
  (void)intake_.has(data_left_);
  while (data_left_ > 0 && intake_.size() > 0) {
    const iovec& to = memory_[memory_at_];
    const size_t n = std::min({intake_.size(), data_left_, to.iov_len});
    mem::copy_payload(pool_.copied(), {static_cast<std::byte*>(to.iov_base), n}, intake_.front(n));
    intake_.drop(n);
    feed({static_cast<const std::byte*>(to.iov_base), n});
  }
}

// Of the data, in order, which is where it belongs by now.
void PduReader::feed(std::span<const std::byte> data) {
  if (has_data_digest_) crc_ = crc32c(data, crc_);
  data_left_ -= data.size();
  iovec& to = memory_[memory_at_];
  to = {static_cast<std::byte*>(to.iov_base) + data.size(), to.iov_len - data.size()};
  if (to.iov_len == 0) ++memory_at_;
  if (data_left_ == 0) phase_ = Phase::digest;
}

PduReader::Step PduReader::read_digest() {
  if (has_data_digest_) {
    if (!intake_.has(kDigest)) return Step::need_bytes;
    Le32 digest;
    // cairn-allow(memcpy): framing, never payload
    std::memcpy(&digest, intake_.front(kDigest).data(), sizeof digest);
    intact_ = digest == crc_;
    intake_.drop(kDigest);
  }
  phase_ = Phase::header;
  return Step::data_end;
}

size_t PduReader::header_window() const {
  const size_t digest = digests_.header ? kDigest : 0;
  if (data_expected_ && read_ahead_ <= kFewAhead) return sizeof(DataHeader) + digest;
  return read_ahead_ + digest;
}

std::span<iovec> PduReader::vectors(bool soon) {
  // Behind data under way comes a header at once.
  intake_.prepare(pool_, (soon || phase_ == Phase::data) && !data_expected_);
  return std::span(vectors_).first(plan(vectors_));
}

size_t PduReader::plan(std::span<iovec> out) {
  ASSERT(out.size() >= 2 && phase_ != Phase::failed && phase_ != Phase::given);
  size_t n = 0;
  size_t want = header_window();  // of the intake
  if (phase_ == Phase::data) {
    ASSERT(intake_.size() == 0);
    for (size_t i = memory_at_; i < memory_.size(); ++i) {
      if (n == out.size() - 1) return n;
      out[n++] = memory_[i];
    }
    if (has_data_digest_) want += kDigest;
  } else if (phase_ == Phase::digest) {
    want += kDigest;
  } else if (intake_.size() >= sizeof(CommonHeader)) {
    // The rest of a header that is known.
    want = std::max(want, common().hlen + (digests_.header ? kDigest : 0));
  }
  return n + intake_.plan(want, out.subspan(n));
}

void PduReader::advance(size_t n) {
  while (phase_ == Phase::data && n > 0) {
    const iovec& to = memory_[memory_at_];
    const size_t part = std::min(n, to.iov_len);
    feed({static_cast<const std::byte*>(to.iov_base), part});
    n -= part;
  }
  intake_.received(n);
}

}  // namespace cairn::nvmf
