// RdmaHost: an initiator over RDMA, for tests: one queue, which can also send what no host should.
//
// Its memory: commands │ completions │ data, a piece for each command identifier.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "gateway/nvmf/command.h"
#include "gateway/nvmf/rdma/private_data.h"
#include "gateway/nvmf/testing/test_host.h"
#include "mem/arena.h"
#include "reactor/reactor.h"
#include "srpc/rdma/connection_manager.h"
#include "srpc/rdma/verbs.h"

namespace cairn::nvmf {

class RdmaHost {
 public:
  using Reply = TestHost::Reply;
  using Data = TestHostData;
  using Options = TestHostOptions;
  static constexpr size_t kPieces = 32;
  static constexpr size_t kPieceBytes = size_t{256} << 10;

  // All outlive it. `device`: its only one.
  RdmaHost(Reactor& reactor, srpc::rdma::Verbs& verbs, srpc::rdma::ConnectionManager& manager, std::string device,
           Options options);
  ~RdmaHost();

  // What an orderly host says of the queue.
  RdmaRequest request(uint16_t queue_id) const;
  // A queue pair. False: refused; refusal() says why, 0 if nothing was said.
  Task<bool> open(Address to, RdmaRequest request);
  uint16_t refusal() const { return refusal_; }
  uint16_t receives() const { return accepted_.receive_queue_size; }

  // The Connect command, on an open queue pair.
  Task<Reply> connect(std::string subsystem, uint16_t queue_id = 0, uint16_t controller_id = 0xffff);
  // Alone: other commands' answers meanwhile are a failure.
  Task<Reply> call(Command command, Data data = {});

  // Sends a command without waiting for anything, its data described as hosts do; returns its identifier.
  uint16_t post(Command command, Data data = {});
  // As it is, with what may follow a command.
  void send(const Command& command, std::span<const std::byte> behind = {}, size_t bytes = sizeof(Command));
  // nullopt: the connection has ended.
  Task<std::optional<CompletionEntry>> next();
  // Until the controller has ended it. False: it doesn't for long.
  Task<bool> ended();
  std::span<std::byte> piece(uint16_t command_id) {
    return memory_.memory().subspan(kDataOffset + command_id % kPieces * kPieceBytes, kPieceBytes);
  }
  // Looks for completions and events.
  void look();
  SglDescriptor describe(uint16_t command_id, size_t bytes) const;
  void disconnect() { (void)id_->disconnect(); }
  // As if it were destroyed, but it may be opened again: making its memory takes longer than a connection.
  void leave();
  void stop_receiving() { receives_stay_away_ = true; }

 private:
  static constexpr size_t kSlot = 16384;
  static constexpr size_t kDataOffset = size_t{1} << 20;

  Task<std::optional<srpc::rdma::CmEvent>> event();
  void post_receive(size_t index);

  Reactor& reactor_;
  srpc::rdma::ConnectionManager& manager_;
  Options options_;
  mem::Arena memory_;
  std::unique_ptr<srpc::rdma::VerbsDevice> device_;
  std::unique_ptr<srpc::rdma::VerbsDomain> domain_;
  std::unique_ptr<srpc::rdma::VerbsMemory> registered_;
  std::unique_ptr<srpc::rdma::VerbsChannel> completions_;
  std::unique_ptr<srpc::rdma::VerbsCq> queue_;
  std::unique_ptr<srpc::rdma::CmChannel> events_;
  std::unique_ptr<srpc::rdma::CmId> id_;
  std::unique_ptr<srpc::rdma::VerbsQp> qp_;
  std::vector<CompletionEntry> arrived_;
  RdmaAccept accepted_;
  uint16_t refusal_ = 0;
  uint16_t next_id_ = 1;
  size_t sent_ = 0;
  bool receives_stay_away_ = false;
  bool over_ = false;
};

}  // namespace cairn::nvmf
