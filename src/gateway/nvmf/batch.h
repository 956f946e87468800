// Batch: PDUs that go to a host by one send. Headers and small data are written one behind the other, payload stays
// where it is.
//
//   small: [header][header digest,header ... ][digest ...]
//                  ↑ payload                  ↑ payload
#pragma once

#include <sys/uio.h>

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "gateway/nvmf/pdu.h"
#include "gateway/nvmf/pdu_reader.h"
#include "mem/buf_chain.h"
#include "mem/client_memory.h"
#include "mem/zero_copy.h"

namespace cairn::nvmf {

class Batch {
 public:
  struct Format {
    Digests digests{};
    uint8_t alignment = 0;  // of data, as in IcReq
  };

  // Each sets the header's flags for digests, and its lengths.
  void add(const Format& format, CapsuleResp response);
  void add(const Format& format, DataHeader header);
  void add(const Format& format, DataHeader header, mem::BufChain data, mem::ClientMemory::Grant grant = {});
  void add(const Format& format, DataHeader header, std::span<const std::byte> small_data);
  // As they are.
  void add(std::span<const std::byte> bytes);

  bool empty() const { return small_.empty(); }
  // All but payload.
  size_t small_bytes() const { return small_.size(); }
  // Memory that others wait for.
  size_t payload_bytes() const { return payload_bytes_; }
  void clear();
  // Valid until the batch changes.
  std::span<iovec> vectors();
  void offer_payloads(mem::ZeroCopy* zero_copy, Stream& stream) const {
    for (const Payload& payload : payloads_) mem::offer_payload(zero_copy, stream, payload.data);
  }

 private:
  struct Payload {
    size_t at;  // in small_
    mem::BufChain data;
    mem::ClientMemory::Grant grant;
  };

  void add_header(const Format& format, CommonHeader& header, size_t data_bytes);
  void add_digest(uint32_t crc);

  std::vector<std::byte> small_;
  std::vector<Payload> payloads_;
  std::vector<iovec> vectors_;
  size_t payload_bytes_ = 0;
};

}  // namespace cairn::nvmf
