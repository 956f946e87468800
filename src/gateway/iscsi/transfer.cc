#include "gateway/iscsi/transfer.h"

#include "base/assert.h"

namespace cairn::iscsi {
namespace {

Error wrong(const char* what) { return Error(Errc::protocol_error, what); }

}  // namespace

Result<Transfer> Transfer::begin(const SessionParameters& agreed, const ScsiCommandPdu& command, uint64_t needed) {
  const bool writes = (command.flags & ScsiCommandPdu::kWrite) != 0;
  const uint32_t announced = writes ? command.expected_bytes.get() : 0;
  const uint32_t immediate = command.data_bytes;
  const bool more_comes = (command.flags & kFinal) == 0;
  if (immediate > 0 && !agreed.immediate_data) return wrong("immediate data was not negotiated");
  if (more_comes && agreed.initial_r2t) return wrong("unsolicited data was not negotiated");
  if (immediate > std::min(announced, agreed.first_burst)) return wrong("more immediate data than allowed");
  Transfer transfer;
  transfer.needed_ = static_cast<uint32_t>(std::min<uint64_t>(needed, announced));
  transfer.unsolicited_ = more_comes && writes;
  transfer.unasked_most_ = transfer.unsolicited_ ? std::min(announced, agreed.first_burst) : immediate;
  transfer.max_burst_ = agreed.max_burst;
  transfer.max_bursts_ = agreed.max_outstanding_r2t;
  return transfer;
}

Result<void> Transfer::check(const DataOutPdu& pdu) {
  const bool asked = pdu.target_tag != kNoTag;
  if (asked ? bursts_.empty() || bursts_.front().tag != pdu.target_tag : !unsolicited_) {
    return wrong("received data that was not requested");
  }
  const uint32_t next_sn = asked ? bursts_.front().next_data_sn : unsolicited_sn_;
  const uint32_t end = asked ? bursts_.front().end : unasked_most_;
  if (pdu.data_sn != next_sn) broken_ = true;
  if (broken_) return {};
  if (pdu.offset != received_) return wrong("data out of order");
  if (pdu.data_bytes > end - received_) return wrong("received more data than requested");
  const bool ends = (pdu.flags & kFinal) != 0;
  if (asked && ends && received_ + pdu.data_bytes != end) return wrong("received less data than requested");
  return {};
}

void Transfer::take(const DataOutPdu& pdu) {
  if (!broken_) received_ += pdu.data_bytes;
  const bool ends = (pdu.flags & kFinal) != 0;
  if (pdu.target_tag == kNoTag) {
    ++unsolicited_sn_;
    if (ends) unsolicited_ = false;
    return;
  }
  ASSERT(!bursts_.empty());
  ++bursts_.front().next_data_sn;
  if (ends) bursts_.erase(bursts_.begin());
}

std::optional<Transfer::Burst> Transfer::ask(uint32_t tag) {
  if (broken_ || unsolicited_ || bursts_.size() >= max_bursts_) return std::nullopt;
  asked_ = std::max(asked_, received_);
  if (asked_ >= needed_) return std::nullopt;
  const uint32_t end = asked_ + std::min(needed_ - asked_, max_burst_);
  const Burst burst{.tag = tag, .sequence = sequence_++, .begin = asked_, .end = end};
  asked_ = end;
  bursts_.push_back(burst);
  return burst;
}

}  // namespace cairn::iscsi
