#include "gateway/nvmf/batch.h"

#include <utility>

#include "base/crc32c.h"

namespace cairn::nvmf {

void Batch::add(std::span<const std::byte> bytes) { small_.insert(small_.end(), bytes.begin(), bytes.end()); }

void Batch::add_digest(uint32_t crc) {
  const Le32 digest = crc;
  add(std::as_bytes(std::span(&digest, 1)));
}

void Batch::add_header(const Format& format, CommonHeader& header, size_t data_bytes) {
  const bool has_data_digest = format.digests.data && data_bytes > 0;
  size_t before_data = header.hlen;
  if (format.digests.header) {
    header.flags |= PduFlags::header_digest;
    before_data += sizeof(Le32);
  }
  size_t padding = 0;
  if (data_bytes > 0) {
    const size_t alignment = 4 * (size_t{format.alignment} + 1);
    padding = (alignment - before_data % alignment) % alignment;
    header.pdo = static_cast<uint8_t>(before_data + padding);
  }
  if (has_data_digest) header.flags |= PduFlags::data_digest;
  header.plen = static_cast<uint32_t>(before_data + padding + data_bytes + (has_data_digest ? sizeof(Le32) : 0));
  const auto bytes = std::span(reinterpret_cast<const std::byte*>(&header), header.hlen);
  add(bytes);
  if (format.digests.header) add_digest(crc32c(bytes));
  small_.resize(small_.size() + padding);
}

void Batch::add(const Format& format, CapsuleResp response) { add_header(format, response.common, 0); }

void Batch::add(const Format& format, DataHeader header) {
  header.common.hlen = sizeof header;
  add_header(format, header.common, 0);
}

void Batch::add(const Format& format, DataHeader header, mem::BufChain data, mem::ClientMemory::Grant grant) {
  header.common.hlen = sizeof header;
  header.length = static_cast<uint32_t>(data.size());
  add_header(format, header.common, data.size());
  uint32_t crc = 0;
  if (format.digests.data) {
    data.for_each([&](std::span<const std::byte> piece) { crc = crc32c(piece, crc); });
  }
  payload_bytes_ += data.size();
  payloads_.push_back({small_.size(), std::move(data), std::move(grant)});
  if (format.digests.data) add_digest(crc);
}

void Batch::add(const Format& format, DataHeader header, std::span<const std::byte> small_data) {
  header.common.hlen = sizeof header;
  header.length = static_cast<uint32_t>(small_data.size());
  add_header(format, header.common, small_data.size());
  add(small_data);
  if (format.digests.data) add_digest(crc32c(small_data));
}

void Batch::clear() {
  small_.clear();
  payloads_.clear();
  payload_bytes_ = 0;
}

std::span<iovec> Batch::vectors() {
  vectors_.clear();
  size_t from = 0;
  const auto add_small = [&](size_t to) {
    if (to > from) vectors_.push_back({small_.data() + from, to - from});
    from = to;
  };
  for (const Payload& payload : payloads_) {
    add_small(payload.at);
    for (const mem::Buf& buf : payload.data.slices()) {
      vectors_.push_back({const_cast<std::byte*>(buf.data()), buf.size()});
    }
  }
  add_small(small_.size());
  return vectors_;
}

}  // namespace cairn::nvmf
