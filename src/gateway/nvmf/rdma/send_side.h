// SendSide: what a queue pair does for the commands of its queue.
//
//   responses:  WRITE ... WRITE SEND   in order, so the data is there when the completion tells of it
//   fetches:    READ ... READ          as many at a time as both sides agreed on; responses pass those that wait
//
// Memory is held until the device has let go of it, whatever becomes of whoever asked.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "gateway/nvmf/command.h"
#include "gateway/nvmf/rdma/queue_pair.h"
#include "mem/buf_chain.h"
#include "reactor/sync.h"
#include "srpc/rdma/device.h"
#include "srpc/rdma/send_queue.h"

namespace cairn::nvmf {

class SendSide final : private srpc::rdma::SendQueue::Retired {
 public:
  // Of the host, as its command names it.
  struct HostPlace {
    uint64_t address = 0;
    uint32_t key = 0;
  };
  struct Response {
    mem::BufChain data{};  // registered memory
    HostPlace place{};     // where that goes
    CompletionEntry completion{};
    std::optional<uint32_t> released_key{};  // which the host wants taken back
    size_t room = 0;                         // told to the owner when it has arrived
  };
  // In the frame of whoever waits for the data.
  struct Fetch {
    explicit Fetch(Loop& loop) : done(loop) {}
    Event done;
    bool ok = true;
  };
  class Owner {
   public:
    virtual void on_response_sent(size_t room) = 0;
    virtual void on_post_failed(const srpc::rdma::VerbError& error) = 0;

   protected:
    ~Owner() = default;
  };

  // All outlive it.
  SendSide(const srpc::rdma::Device& device, QueuePair& pair, uint64_t id_base, Owner& owner);

  void respond(Response response);
  // Into registered memory that nobody else uses. `fetch` stays in place until it is done.
  void fetch(const mem::BufChain& memory, HostPlace place, Fetch& fetch);

  // Of the request with that number, which was the low half of its id. False: nothing like it is under way.
  bool complete(uint32_t sequence, bool ok);
  // Nothing more is posted. What is under way ends when it comes back, and with it what waits.
  void fail();
  // The queue pair is gone.
  void abandon();

  size_t responses() const { return responses_.size(); }
  bool idle() const { return sends_.empty() && responses_.empty() && fetches_.empty(); }
  // What the device may use.
  std::vector<mem::BufChain> held() const;

 private:
  // A run through some memory here and there.
  struct Walk {
    mem::BufChain memory;
    HostPlace place;
    size_t next = 0;  // slice

    bool ended() const { return next == memory.slices().size(); }
  };
  struct Outgoing {
    Response response;
    Walk walk;
  };
  struct Incoming {
    Walk walk;
    Fetch* fetch;
    size_t arrived = 0;  // slices
  };

  void post_more();
  // Each posts one request, if that may be; false: none, or it failed.
  bool post_response();
  bool post_fetch();
  bool post_step(srpc::rdma::SendRequest::Kind kind, Walk& walk, bool signaled);
  bool post(const srpc::rdma::SendRequest& request);
  void on_retired(srpc::rdma::SendRequest::Kind kind, bool ok) override;
  void end_all();

  const srpc::rdma::Device& device_;
  QueuePair& pair_;
  uint64_t id_base_;
  Owner& owner_;
  srpc::rdma::SendQueue sends_;
  std::deque<Outgoing> responses_;
  size_t responses_posted_ = 0;  // at its front, wholly
  uint32_t next_slot_ = 0;
  std::deque<Incoming> fetches_;
  size_t fetches_posted_ = 0;  // the same
  uint32_t reads_under_way_ = 0;
  bool failed_ = false;
  bool invalidates_ = true;
};

}  // namespace cairn::nvmf
