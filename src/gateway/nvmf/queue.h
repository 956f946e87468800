// Queue: what answers the commands of one connection once it is known which queue that is.
#pragma once

#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "gateway/nvmf/abortable.h"
#include "gateway/nvmf/command.h"
#include "gateway/nvmf/status.h"
#include "mem/buf_chain.h"
#include "mem/client_memory.h"
#include "reactor/cancel.h"
#include "reactor/sync.h"
#include "reactor/task.h"

namespace cairn::nvmf {

struct QueueHandover;

// Bytes that a queue may have under way; given back at the end of whoever holds it.
class Room {
 public:
  Room() = default;
  Room(Semaphore& semaphore, uint64_t bytes) : semaphore_(&semaphore), bytes_(bytes) {}
  Room(Room&& other) noexcept : semaphore_(std::exchange(other.semaphore_, nullptr)), bytes_(other.bytes_) {}
  Room& operator=(Room&& other) noexcept {
    std::swap(semaphore_, other.semaphore_);
    std::swap(bytes_, other.bytes_);
    return *this;
  }
  ~Room() {
    if (semaphore_ != nullptr) semaphore_->give(bytes_);
  }

 private:
  Semaphore* semaphore_ = nullptr;
  uint64_t bytes_ = 0;
};

// A command and the data that came with it or was fetched.
struct Request {
  Command command;
  mem::BufChain payload{};         // for a volume: in blocks of the pool
  std::vector<std::byte> bytes{};  // for us, or payload that found no memory when it came
  bool with_data = false;          // in the capsule
  bool damaged = false;            // its digest was wrong: fetch() says so
  bool preempted = false;          // by Preempt and Abort, while a move held it
  Room room{};                     // for payload that the host was asked for
  CancelToken cancel{};            // for what waits for room or memory for the data
};

struct Answer {
  uint16_t cid = 0;
  Status status{};
  uint64_t result = 0;   // dwords 0 and 1
  SglDescriptor data{};  // of its command: where the host wants what follows
  mem::BufChain payload{};
  std::vector<std::byte> bytes{};
  mem::ClientMemory::Grant grant{};  // for the payload
};

inline Answer answer_to(const Command& command, Status status, uint64_t result = 0) {
  return {.cid = command.cid, .status = status, .result = result, .data = command.data};
}

// Where a command's data is wanted.
enum class Landing : uint8_t { pool, heap };

// Gets the data of a command that hasn't come with it.
class HostMemory {
 public:
  // Whether this is how a host names its memory here.
  virtual bool reaches(const SglDescriptor& descriptor) const = 0;
  // Exactly `length` bytes of the host's, into request.payload or request.bytes. Once the host has been asked for them,
  // they are waited for. `unanswered`: the connection ends, or request.cancel was cancelled.
  virtual Task<Status> fetch(Request& request, uint32_t length, Landing landing) = 0;
  // Answers one more command than the one that was given.
  virtual void answer(Answer answer) = 0;
  // For the last command of a queue: no other one begins from now on, and those under way have been answered when it
  // returns. False: the connection ends.
  virtual Task<bool> drain() = 0;
  // Until `bytes` of what this queue has read may be on their way to the host; they count until they are sent.
  virtual Task<Result<void>> take_room(uint32_t bytes, CancelToken cancel) = 0;
  virtual bool try_take_room(uint32_t bytes) = 0;
  virtual void give_room(uint32_t bytes) = 0;
  // Null: the transport can use only the pool.
  virtual mem::ClientMemory* client_memory() = 0;
  // For what waits for the host: cancelled as soon as the host isn't listened to any more. What waits for volumes may
  // go on a little longer.
  virtual CancelToken listening() = 0;
  virtual CancelToken serving() = 0;
  // For whatever of a command may end when the host wants it to.
  virtual Abortables& abortables() = 0;
  // Later commands are held until those in flight have completed, and the queue then moves if it can.
  virtual void begin_move(uint32_t reactor) = 0;
  virtual void preempt_held(uint32_t nsid) = 0;

 protected:
  ~HostMemory() = default;
};

class Queue {
 public:
  virtual ~Queue() = default;
  virtual Landing landing(const Command& command) const = 0;
  // Commands are given in the order of their capsules, and end in any.
  virtual Task<Answer> execute(Request request) = 0;
  // The host has gone, and commands may still be under way.
  virtual void host_left() {}
  // With no command in flight: fills in the queue's part. False: it can't move.
  virtual bool hand_over(QueueHandover& /*handover*/) { return false; }
};

}  // namespace cairn::nvmf
