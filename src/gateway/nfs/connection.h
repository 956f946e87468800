// Connection: one client's calls. They run side by side, and the replies of one round go out in one system call.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "gateway/nfs/record_reader.h"
#include "gateway/nfs/reverse_calls.h"
#include "gateway/nfs/server.h"

namespace cairn::nfs {

class Connection {
 public:
  // Further calls wait in the socket.
  static constexpr uint64_t kMaxCalls = 256;

  Connection(Server& server, Stream& stream, Address peer, Address local);

  // Until the client, an error or the server ends it, and nothing is in flight any more.
  Task<Result<void>> run();

 private:
  struct Outgoing {
    std::string head;
    mem::BufChain data;
    size_t data_at = 0;  // in the head
    uint64_t cost = 0;
    mem::ClientMemory::Grant grant{};
  };

  Task<Result<void>> read_calls();
  // Waits until the call fits into the server's memory.
  Task<Result<void>> reserve(uint64_t cost, uint64_t v3_cost, CancelToken cancel);
  void release(const CallHead& head, uint64_t cost);
  void hang_up();
  Task<void> answer(RpcCall call, uint64_t cost, mem::ClientMemory::Grant grant);
  void enqueue(Outgoing record);
  Task<void> send_replies();
  Task<Result<void>> send(const std::vector<Outgoing>& replies);

  Server& server_;
  Loop& loop_;
  Stream& stream_;
  const Address peer_;
  const Address local_;
  RecordReader reader_;
  // A client that doesn't read its replies holds no more than this.
  const uint64_t share_bytes_;
  Semaphore share_;
  mem::ClientMemory client_memory_;
  std::vector<Outgoing> replies_;
  std::vector<iovec> vectors_;
  bool sending_ = false;
  std::shared_ptr<ReverseCalls> reverse_;
  Scope calls_;
  CancelCallback on_abort_;
};

}  // namespace cairn::nfs
