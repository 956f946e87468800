// RdmaConnection: a queue over a reliable RDMA connection (NVMe/RDMA Transport Specification).
//
//   host                                       controller
//   SEND  command, and small data    ────────► a receive for each entry of the queue
//         its memory                 ◄═ READ ═ data to be written, into blocks of the pool
//                                    ◄═ WRITE ═ what was read, from where it was read to
//         completion                 ◄──────── SEND, which also takes back the key of that memory
//
// Data that came with a write goes on in the block where it landed, and the receive gets another.
//
// The device may use memory until it has given back what was posted. So the end waits for that, or destroys the queue
// pair; and if that fails, too, the group keeps the memory for good.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "gateway/nvmf/connection.h"
#include "gateway/nvmf/rdma/private_data.h"
#include "gateway/nvmf/rdma/queue_pair.h"
#include "gateway/nvmf/rdma/send_side.h"
#include "srpc/rdma/connection_manager.h"
#include "srpc/rdma/rail.h"

namespace cairn::nvmf {

class RdmaGroup;

class RdmaConnection final : public Connection, private SendSide::Owner {
 public:
  // `tag` names it in completions.
  RdmaConnection(RdmaGroup& group, srpc::rdma::Rail& rail, std::unique_ptr<srpc::rdma::CmId> id, uint32_t tag);
  ~RdmaConnection() override;

  uint32_t tag() const { return tag_; }
  const srpc::rdma::CmId& id() const { return *id_; }
  const srpc::rdma::Rail& rail() const { return rail_; }

  // Makes what the queue needs and tells the host, which answers as many `reads` at a time. On an error that knows
  // nothing yet, and the connection is to end.
  Result<void> accept(const RdmaQueue& queue, uint8_t reads);

  void on_completion(const srpc::rdma::WorkCompletion& completion);
  void on_disconnected() { disconnected_.set(); }

  // What a device may use for ever.
  struct Remains {
    std::unique_ptr<QueuePair> pair;
    std::vector<mem::BufChain> memory;
  };

 private:
  // HostMemory
  bool reaches(const SglDescriptor& descriptor) const override { return descriptor.is_keyed(); }

  // Connection
  Task<void> receive() override;
  void close() override;
  bool busy() const override;
  bool holds_answers_back() const override { return preparing_ > 0; }
  void send(Answer answer, const CompletionEntry& completion) override;
  Task<Status> ask_host(Request& request, uint32_t length) override;

  // SendSide::Owner
  void on_response_sent(size_t room) override { sent(room); }
  void on_post_failed(const srpc::rdma::VerbError& error) override;

  // As far as the device and the connection manager do it.
  srpc::rdma::VerbResult<void> connect_pair();
  srpc::rdma::VerbResult<void> post_receive(uint32_t index);
  void on_capsule(uint32_t index, uint32_t bytes);
  // What came behind the command.
  void take_data(uint32_t index, uint32_t bytes, Request& request);
  void on_failed(srpc::rdma::CompletionStatus status);
  void break_off(std::string_view what);

  // For answers of ours, which aren't in registered memory.
  Task<SendSide::Response> prepare(std::vector<std::byte> bytes, SendSide::Response response);
  static void on_prepared(SendSide::Response response, void* self);
  void respond(SendSide::Response response);

  void watch_progress();
  static void on_stall_time(void* self);
  void destroy_pair();
  static void on_flush_time(void* self) { static_cast<RdmaConnection*>(self)->destroy_pair(); }

  RdmaGroup& group_;
  srpc::rdma::Rail& rail_;
  std::unique_ptr<srpc::rdma::CmId> id_;
  const uint32_t tag_;
  Event disconnected_;

  std::unique_ptr<QueuePair> pair_;  // null: not made, or gone
  std::optional<SendSide> sends_;    // as long as that
  uint32_t receives_ = 0;            // posted
  size_t preparing_ = 0;
  bool closed_ = false;
  bool progress_ = false;  // since the stall timer was armed
  Timer stall_timer_;
  Timer flush_timer_;
};

}  // namespace cairn::nvmf
