// PduReader: bytes in any pieces become PDUs. Does no I/O: the connection receives to where vectors() says.
//
//   header ──► extra headers, digest ──► where to? ──► data ──► padding, digest ──► pdu
//      ▲                                 (the owner says)                            │
//      └─────────────────────────────────────────────────────────────────────────────┘
//
// Payload is received straight into memory that its command has; only bytes that came along with headers are copied.
// Behind a PDU without data (a read) some more headers are received at once: at depth they come in rows. Behind one
// with data it is just the next header, so that the next data isn't read with it; unless those have memory already,
// since the last commands had as many (mem/expected_data.h).
#pragma once

#include <sys/uio.h>

#include <array>
#include <cstddef>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "gateway/iscsi/pdu.h"
#include "mem/buf_chain.h"
#include "mem/intake.h"
#include "mem/pool.h"
#include "reactor/receive_plan.h"

namespace cairn::iscsi {

class PduReader final : public ReceivePlan {
 public:
  enum class Step : uint8_t {
    need_bytes,  // vectors(), receive, received()
    need_place,  // the header is there: receive_into(), receive_here() or discard()
    pdu,         // all of it, until the next call of next()
    failed,      // see why(): there is no way on
  };

  // The pool, which outlives the reader, has memory for data that are likely to come.
  explicit PduReader(mem::Pool& pool);

  // Data segments beyond this are refused.
  void set_max_data(uint32_t bytes) { max_data_ = bytes; }
  // From the next PDU on.
  void set_digests(bool header, bool data) {
    header_digest_ = header ? 4 : 0;
    data_digest_ = data ? 4 : 0;
  }

  Step next();
  const Header& header() const { return header_; }
  // After `need_bytes`: nothing of the next PDU has been received.
  bool at_boundary() const { return phase_ == Phase::header && intake_.empty(); }
  std::string_view why() const { return why_; }
  // It has failed for the data's digest: header() is to be trusted.
  bool is_data_spoiled() const { return data_spoiled_; }

  // Memory that stood ready for the data segment, and may have some of it already: receive_into() it. Nothing: take
  // other memory.
  std::optional<mem::Buf> take_expected();
  // `memory` is as large as the data segment.
  void receive_into(mem::BufChain memory);
  // Into the reader's own memory: see data().
  void receive_here();
  void discard();
  // After receive_here().
  std::span<const std::byte> data() const { return small_; }

  std::span<iovec> vectors(bool soon) override;
  void received(size_t bytes);

 private:
  enum class Phase : uint8_t { header, prefix, place, data, trailer, given, failed };

  size_t plan(std::span<iovec> out);
  Step fail(std::string_view why);
  void take_header();
  void begin_data();
  bool is_prefix_right() const;
  bool is_data_right() const;
  size_t trailer_bytes() const { return padding_of(header_.data_bytes) + data_digest_; }

  mem::Pool& pool_;
  uint32_t max_data_ = 8192;
  bool data_spoiled_ = false;
  uint8_t header_digest_ = 0;
  uint8_t data_digest_ = 0;
  Phase phase_ = Phase::header;
  std::string_view why_;
  Header header_{};
  size_t prefix_ = 0;    // from the header to where data begins
  size_t received_ = 0;  // of the data
  size_t ahead_;         // what is read with the next header

  mem::BufChain memory_;
  std::vector<iovec> pieces_;  // where the data goes; none: nowhere
  std::vector<std::byte> small_;
  mem::Intake intake_;
  std::array<iovec, 40> vectors_;
};

}  // namespace cairn::iscsi
