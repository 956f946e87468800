// IoQueue: NVM commands of one queue, answered from the volumes of its reactor.
//
// Fused commands: the first one waits for the next capsule, which must be the second; then both are one
// compare_and_write(). Their bytes wait outside of the pool and get memory together, so that no pair holds some while
// it waits for more.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "block/exports.h"
#include "block/queue_affinity.h"
#include "gateway/nvmf/controller.h"
#include "gateway/nvmf/metrics.h"
#include "gateway/nvmf/queue.h"
#include "gateway/nvmf/write_expiry.h"
#include "reactor/sync.h"

namespace cairn::nvmf {

class IoQueue final : public Queue, private block::Exports::Listener {
 public:
  struct Identity {
    uint16_t controller_id = 0;
    uint16_t queue_id = 0;
    uint64_t connection = 0;
    std::string target{};
    Host host{};
    block::KnownVolumes known{};  // to its controller when it joined
    block::Origin from = block::Origin::foreign;
    bool host_identifies = false;  // then it uses only namespaces that it has been shown
  };
  // `host` outlives it.
  IoQueue(Server& server, Identity identity, std::shared_ptr<QueueCounts> counts, HostMemory& host);
  ~IoQueue() override;

  Landing landing(const Command& command) const override;
  Task<Answer> execute(Request request) override;
  bool hand_over(QueueHandover& handover) override;
  void set_affinity(const block::QueueAffinity& affinity) { affinity_ = affinity; }
  void reservation_changed(Id128 volume, const std::vector<block::ReservationNotice>& notices) override;

 private:
  enum class Access : uint8_t { none, read, write };
  // What a command is about, or why it can't be done.
  struct Place {
    Status status{};
    std::shared_ptr<block::Volume> volume{};
    block::Range range{};
    uint64_t preemptions = 0;  // of this queue, when it was found
  };
  struct Handler {
    uint8_t opcode;
    Task<Answer> (IoQueue::*run)(Request);
  };
  static const Handler kHandlers[];

  void targets_changed() override;
  void paths_changed() override {}
  bool was_preempted(const Place& since) const;
  void sample_affinity(const Command& command);

  Place find_volume(const Command& command, Access access) const;
  Place find_blocks(const Command& command, Access access) const;
  // The same after a wait for the host. Meanwhile another one may have taken the volume, and what is fenced off mustn't
  // write any more; or the number may be another volume's by now.
  Place find_again(const Place& before, const Command& command, Access access) const;
  // host_.fetch(), which the host may abort.
  Task<Status> fetch(Request& request, uint32_t length, Landing landing);
  // Waits for the volume's turn, before there is memory for the command's data, and finds the place again. Status
  // `unanswered`: the connection ends. May be aborted, too.
  Task<void> wait_for_turn(Place& place, uint64_t bytes, const Command& command, Access access) const;
  // The last step before a write, which an overdue host may have repeated on another path. The host's next Keep Alive
  // or the end of its controller ends the wait. Sets the place as wait_for_turn() does.
  Task<void> wait_for_host(Place& place, const Command& command) const;

  // For reservations: see reservation_commands.cc.
  Place find_registrable(const Command& command) const;
  Answer done(const Command& command, CommandKind kind, Time begun, const Place& place, Status status);
  Time now() const;

  Task<Answer> refuse(Request request, Status status);
  Task<Answer> read(Request request);
  Task<Answer> write(Request request);
  Task<Answer> compare(Request request);
  Task<Answer> write_zeroes(Request request);
  Task<Answer> manage_dataset(Request request);
  Task<Answer> verify(Request request);
  Task<Answer> flush(Request request);
  Task<Answer> near_stripes(Request request);
  Task<Answer> disconnect(Request request);
  Task<Answer> reservation_register(Request request);
  Task<Answer> reservation_acquire(Request request);
  Task<Answer> reservation_release(Request request);
  Task<Answer> reservation_report(Request request);
  Task<Answer> reserve(Request request, uint32_t bytes,
                       Status (*parse)(const Request&, const block::ReservationState&, block::ReservationCommand&));

  Task<Answer> compare_and_write(Request first, Request second);
  Task<Status> swap(Place place, Request& first, Request& second);

  Server& server_;
  const Identity identity_;
  const std::string registrant_;
  const std::shared_ptr<QueueCounts> counts_;
  HostMemory& host_;
  WriteExpiry expiry_;
  block::KnownVolumes known_;
  mutable block::NewMembers unverified_;  // each stays until the host is found in it
  bool shut_out_ = false;
  std::shared_ptr<const block::Target> target_;  // null: it has been removed
  // How often Preempt and Abort has hit this host, and which of these times was the last for a volume.
  uint64_t preemptions_ = 0;
  std::map<Id128, uint64_t> last_preemption_;
  std::optional<Request> fused_first_;
  block::QueueAffinity affinity_{identity_.host.nqn, identity_.queue_id};
  Semaphore comparing_;  // each holds up to a transfer's bytes outside of the pool
};

}  // namespace cairn::nvmf
