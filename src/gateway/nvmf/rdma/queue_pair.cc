#include "gateway/nvmf/rdma/queue_pair.h"

#include <algorithm>
#include <utility>

namespace cairn::nvmf {

Result<std::unique_ptr<QueuePair>> QueuePair::make(srpc::rdma::Rail& rail, CapsuleBlocks& blocks, const Limits& limits,
                                                   const Shape& shape, uint64_t id_base) {
  std::unique_ptr<QueuePair> pair(new QueuePair(rail, blocks, shape, id_base));
  TRY(pair->set_up(limits));
  return pair;
}

QueuePair::QueuePair(srpc::rdma::Rail& rail, CapsuleBlocks& owner, const Shape& shape, uint64_t id_base)
    : rail_(rail),
      block_owner_(owner),
      shape_(shape),
      id_base_(id_base),
      // Data and completion of each command.
      send_depth_(std::min(2U * shape.entries + shape.reads, rail.device().limits().queue_pair_depth)) {}

Result<void> QueuePair::set_up(const Limits& limits) {
  const auto failed = [this](const srpc::rdma::VerbError& error) { return rail_.device().explain(error); };
  if (auto opened = rail_.open(); !opened) return failed(opened.error());
  auto completions = rail_.reserve(send_depth_ + shape_.entries);
  if (!completions) return failed(completions.error());
  completions_ = *completions;
  srpc::rdma::SlotMemory& memory = rail_.slots(srpc::rdma::Role::server, false, limits.queue_entries);
  auto slots = memory.take();
  if (!slots) return failed(slots.error());
  slot_memory_ = &memory;
  slots_ = *slots;
  if (shape_.with_data && !block_owner_.take(shape_.entries, blocks_)) {
    return Error(Errc::busy, "no memory is left for in-capsule data (nvmf_rdma_capsule_bytes)");
  }
  const srpc::rdma::QpDepths depths{
      .sends = send_depth_, .receives = shape_.entries, .receive_pieces = 2, .inline_bytes = sizeof(CompletionEntry)};
  auto qp = rail_.device().verbs().make_qp(rail_.device().domain(srpc::rdma::Role::server), *completions_->cq, depths,
                                           nullptr);
  if (!qp) return failed(qp.error());
  qp_ = *std::move(qp);
  return {};
}

// The device has let go of the rest when the queue pair is gone.
QueuePair::~QueuePair() {
  qp_.reset();
  block_owner_.give_back(std::move(blocks_));
  if (slot_memory_ != nullptr) slot_memory_->give_back(slots_);
  if (completions_ != nullptr) srpc::rdma::Rail::release(*completions_, send_depth_ + shape_.entries);
}

srpc::rdma::VerbResult<void> QueuePair::post_receive(uint32_t index) {
  srpc::rdma::ReceiveRequest request{.id = id_base_ | kReceive | index,
                                     .local = slots_.bytes.subspan(index * sizeof(Command), sizeof(Command)),
                                     .local_key = slots_.key};
  if (!blocks_.empty()) {
    request.rest = blocks_[index].writable_bytes();
    request.rest_key = rail_.device().keys(srpc::rdma::Role::server, request.rest)->local;
  }
  return qp_->post(request);
}

}  // namespace cairn::nvmf
