// PduReader: turns a host's bytes into PDUs. Pure: it says where the next bytes may go, is told how many came, and
// takes no length on trust. Tests and the fuzzer drive it without a socket.
//
//   loop: next() ─┬─ pdu         look at header(); if it has data_bytes(), say where they go: receive_into()
//                 ├─ data_end    they are there
//                 ├─ need_bytes  vectors() ─ receive ─ advance()
//                 └─ failed      failure() goes to the host, and the connection ends
//
// Headers land in the intake; data lands where it was told to, and nowhere else, as long as the intake doesn't read
// ahead of headers. So it reads ahead only as far as PDUs without data have made likely: a queue of reads gets many
// commands by one system call. A queue of writes does, too, since the data of the next ones have memory before they
// come (mem/expected_data.h). What is in the intake all the same is copied and counted.
#pragma once

#include <sys/uio.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "gateway/nvmf/pdu.h"
#include "mem/intake.h"
#include "mem/pool.h"
#include "reactor/receive_plan.h"

namespace cairn::nvmf {

struct Digests {
  bool header = false;
  bool data = false;
};

class PduReader final : public ReceivePlan {
 public:
  struct Limits {
    uint32_t capsule_data = 0;
    uint32_t h2c_data = 0;
  };
  // The pool, which outlives the reader, has memory for data that are likely to come.
  PduReader(mem::Pool& pool, Limits limits);

  enum class Step : uint8_t { need_bytes, pdu, data_end, failed };
  Step next();

  // After `pdu`, until the next call.
  PduType type() const { return common().type; }
  template <typename Header>
  const Header& header() const {
    static_assert(sizeof(Header) <= sizeof header_ && alignof(Header) == 1);
    return *reinterpret_cast<const Header*>(header_);
  }
  uint32_t data_bytes() const { return data_bytes_; }
  // Memory that stood ready for data_bytes(), and may have some of them already. Nothing: take other memory.
  std::optional<mem::Buf> take_expected();
  // data_bytes() altogether; the memory stays until data_end.
  void receive_into(std::span<const iovec> memory);
  // After `data_end`: the digest was right, or there is none.
  bool intact() const { return intact_; }

  // After the first PDU, an IcReq: others may come.
  void agree(Digests digests);
  void limit_capsule_data(uint32_t bytes) { limits_.capsule_data = bytes; }
  // The next PDU is probably an H2CData.
  void expect_data(bool expected) { data_expected_ = expected; }

  std::span<iovec> vectors(bool soon) override;
  void advance(size_t n);

  const Fatal& failure() const { return failure_; }
  // Of the last PDU, as far as it was read.
  std::span<const std::byte> header_bytes() const { return {header_, header_size_}; }
  // Between two PDUs.
  bool at_boundary() const { return phase_ == Phase::header && intake_.empty(); }

 private:
  enum class Phase : uint8_t { header, given, data, digest, failed };

  const CommonHeader& common() const { return header<CommonHeader>(); }
  size_t header_window() const;
  Step read_header();
  // Both return Step::pdu, or Step::failed.
  Step check_shape(const CommonHeader& head);
  Step check_lengths(const CommonHeader& head);
  Step read_digest();
  void feed(std::span<const std::byte> data);
  size_t plan(std::span<iovec> out);
  Step fail(FatalError error, uint32_t information, std::string text);

  mem::Pool& pool_;
  Limits limits_;
  Digests digests_;
  bool agreed_ = false;
  Phase phase_ = Phase::header;
  Fatal failure_;
  std::byte header_[128] = {};
  size_t header_size_ = 0;

  mem::Intake intake_;
  size_t read_ahead_ = 0;
  bool data_expected_ = false;

  uint32_t data_bytes_ = 0;
  size_t data_left_ = 0;
  bool has_data_digest_ = false;
  bool intact_ = true;
  uint32_t crc_ = 0;
  std::vector<iovec> memory_;  // what is left to fill
  size_t memory_at_ = 0;       // the entry to fill next
  std::array<iovec, 40> vectors_;
};

}  // namespace cairn::nvmf
