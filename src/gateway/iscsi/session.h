// Session: what an initiator that has logged in can ask for (RFC 7143 section 4.2). A session has one connection, which
// feeds it with PDUs, so that both end together.
//
// A discovery session has no target: it is for SendTargets only.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "block/queue_affinity.h"
#include "gateway/iscsi/pdu_reader.h"
#include "gateway/iscsi/server.h"
#include "gateway/iscsi/task_set.h"
#include "reactor/sync.h"

namespace cairn::iscsi {

class Session {
 public:
  struct Context {
    Server& server;
    Output& output;
    mem::ClientMemory& client_memory;
    const std::string& address;  // for discovery; may be empty
    Scope& scope;
    CancelSource& stalled;
    std::function<bool()> end_if_hung_up;
    std::function<bool()> ping_if_silent;
  };
  Session(const Context& context, const SessionParameters& agreed, std::shared_ptr<const block::Target> target,
          uint32_t first_cmd_sn);

  // Errors: protocol_error: the connection can't go on.
  // Finds the place for the data that follows this header; `reader` is told.
  Result<void> place(PduReader& reader);
  // A whole PDU.
  Task<Result<void>> handle(PduReader& reader);
  // After a logout, when its answer is queued.
  bool logged_out() const { return logged_out_; }

  // Of a volume, for whichever host.
  void hear(Id128 volume, const block::ReservationNotice& notice);
  // Ends all commands, and what SCSI lets end with the nexus.
  Task<void> end();

  const SessionParameters& agreed() const { return agreed_; }
  const CommandWindow& window() const { return window_; }
  // Null in a discovery session.
  scsi::Nexus* nexus() { return nexus_ ? &*nexus_ : nullptr; }
  // The target, or null when it is gone. False: the initiator has no business here any more.
  bool update(std::shared_ptr<const block::Target> target);

  bool has_writes() const { return tasks_ && tasks_->has_writes(); }
  void expire_writes() {
    if (tasks_) tasks_->expire_writes();
  }

  // "Are you there?" Any PDU is an answer.
  void ping();
  // Asks the initiator to log out within this time.
  void ask_to_leave(Duration time);
  // Tells the initiator that the PDU with this header was dropped.
  void reject(const Header& header, RejectReason reason);

  // --- Moves to another reactor: see session_handover.h ---
  struct Move {
    uint32_t to;
    Time until;
  };
  // Null: none has begun.
  Move* move() { return move_ ? &*move_ : nullptr; }
  bool is_idle() const;
  void end_move();
  void save(SessionHandover& handover) const;
  void restore(SessionHandover& handover, std::shared_ptr<const block::Target> target);

 private:
  void sample_affinity(const ScsiCommandPdu& pdu);
  // Whether a request's number is the next one; false: ignored.
  Result<bool> accept(const RequestPdu& pdu);
  // All but commands and their data. Apart, since its frame is too large for the frame cache.
  [[gnu::noinline]] Task<Result<void>> handle_request(const PduReader& reader);
  Result<void> place_command(PduReader& reader);
  void put(PduReader& reader, TaskSet::Place place);
  void nop(const RequestPdu& pdu, std::span<const std::byte> data);
  Result<void> text(const RequestPdu& pdu, std::string_view request);
  Result<void> answer_text(const std::string& request);
  std::string targets(std::string_view which) const;
  Task<void> log_out(const RequestPdu& pdu);
  void clear_commands(Id128 volume);
  // Of one unit or of all, on all gateways.
  Task<Result<void>> reset(std::optional<uint32_t> lun);
  bool pass_over_unsent(const TaskManagementPdu& pdu);
  void begin_managing(const TaskManagementPdu& pdu);
  Task<void> manage(TaskManagementPdu pdu);

  Context context_;
  SessionParameters agreed_;
  CommandWindow window_;
  std::optional<scsi::Nexus> nexus_;
  std::optional<TaskSet> tasks_;
  std::string long_text_;    // a request that goes on
  std::string long_answer_;  // what of an answer the initiator has not asked for yet
  bool ignoring_ = false;    // the command whose data comes now
  bool logged_out_ = false;
  uint32_t next_ping_ = 0;
  std::vector<uint32_t> managing_;  // the tags of task management functions under way
  Semaphore resetting_;
  bool ended_ = false;
  block::QueueAffinity affinity_{agreed_.initiator, static_cast<uint16_t>(agreed_.isid)};
  std::optional<Move> move_;
};

}  // namespace cairn::iscsi
