// TaskSet: the SCSI commands of one session that are under way.
//
//   header ─► admitted, or refused ─► its data ─► performed ─► answered
//                      │                             ▲
//                      └── still waits for data that is on its way (RFC 7143 section 11.4.2)
//
// Each is one coroutine in the connection's scope. Aborting one waits for its end: a write that was handed to the
// volume is let finish, so that nothing of it happens after the abort was confirmed.
//
// Memory. A session has an eighth of the pool at most, what it reads counted until it is sent. A write waits for its
// memory before it sends an R2T. Receiving never waits, since that would hide pings and a disconnect: unsolicited data
// that finds no memory is staged on the heap, at most FirstBurstLength for each command in the window.
// mem::ClientMemory keeps many stalled sessions from using up the pool.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/time.h"
#include "gateway/iscsi/command_window.h"
#include "gateway/iscsi/metrics.h"
#include "gateway/iscsi/output.h"
#include "gateway/iscsi/parameters.h"
#include "gateway/iscsi/pdu_reader.h"
#include "gateway/iscsi/scsi/command.h"
#include "gateway/iscsi/scsi/nexus.h"
#include "gateway/iscsi/transfer.h"
#include "mem/pool.h"
#include "reactor/scope.h"
#include "reactor/sync.h"

namespace cairn::iscsi {

class TaskSet {
 public:
  struct Context {
    Loop& loop;
    mem::Pool& pool;
    Output& output;
    mem::ClientMemory& client_memory;
    CommandWindow& window;
    const SessionParameters& agreed;
    scsi::Nexus& nexus;
    ServerMetrics& metrics;
    Scope& scope;
    Duration data_time;     // for an initiator to send what it was asked for
    CancelSource& stalled;  // cancelled when it doesn't
    std::function<bool()> end_if_hung_up;
    std::function<bool()> ping_if_silent;
  };
  explicit TaskSet(const Context& context);
  TaskSet(const TaskSet&) = delete;
  TaskSet& operator=(const TaskSet&) = delete;
  // Nothing is under way.
  ~TaskSet();

  // Where the data segment of a PDU goes.
  using Place = mem::BufChain;  // empty: nowhere

  // A command's header, whose number was accepted; its data, if it has any, follows in `reader`.
  Result<Place> begin(const ScsiCommandPdu& pdu, PduReader& reader);
  // All of that PDU is there.
  void start(const ScsiCommandPdu& pdu);

  Result<Place> begin(const DataOutPdu& pdu);
  void finish(const DataOutPdu& pdu);

  // Those of one tag or unit, or all. Returns when they have ended; they are not answered.
  struct Which {
    std::optional<uint32_t> tag{};
    std::optional<uint32_t> lun{};
    // Those that use this volume's medium. Not those about reservations: they can't be called back, so their initiator
    // must hear what came of them.
    std::optional<Id128> medium{};
  };
  Task<void> abort(Which which);
  // The same without waiting: none of them begins another change.
  void call_off(const Which& which);
  // Nothing more comes: all of them end, also one whose data was just arriving.
  Task<void> end();
  // Whether a command that changes the medium is in flight, and not aborted.
  bool has_writes() const;
  // The initiator may repeat those commands on another path, so none of them begins or confirms another change. Unlike
  // aborted commands, they get a response, which makes an initiator that was only stalled send them again.
  void expire_writes();
  bool has(uint32_t tag) const { return tasks_.contains(tag); }
  size_t size() const { return tasks_.size(); }

 private:
  struct Entry {
    Entry(const ScsiCommandPdu& command, Loop& loop) : pdu(command), began(loop.now()), data_there(loop) {}
    ScsiCommandPdu pdu;
    Time began;
    std::optional<uint32_t> lun{};
    Id128 volume{};
    scsi::Admission admission{};
    Transfer transfer{};
    mem::BufChain data{};
    mem::ClientMemory::Grant grant{};  // Invariant: it has one before it asks for data
    Event data_there;
    CancelSource cancel{};
    std::shared_ptr<block::Volume> awaited{};  // whose limits it has to wait for, first of all
    uint64_t granted = 0;                      // of memory_
    bool started = false;                      // its PDU is complete
    bool staged = false;                       // `data` has room only for the unsolicited data.
    bool aborted = false;
    bool executing = false;  // Its handler has been called.
    bool expired = false;
  };

  static bool matches(const Entry& entry, const Which& which);
  void remove(const Entry& entry);
  Task<void> run(Entry* entry);
  Task<scsi::Reply> perform(Entry& entry);
  Task<Result<void>> gather(Entry& entry);
  void ask_for_data(Entry& entry);
  bool take_memory(Entry& entry, PduReader& reader);
  uint64_t share_for(uint64_t bytes) const { return std::min(bytes, most_memory_); }
  Task<Result<void>> wait_for_share(Entry& entry, uint64_t bytes, CancelToken token);
  bool try_share(Entry& entry, uint64_t bytes);
  Task<Result<void>> wait_for_room(Entry& entry, CancelToken token);
  Task<Result<void>> wait_for_data(Entry& entry);
  Task<Result<void>> wait_for_initiator(CancelToken token);
  Task<Result<void>> unstage(Entry& entry);
  void refuse_for_memory(Entry& entry);
  Place place_for(Entry& entry, uint32_t offset, uint32_t bytes) const;
  void answer(Entry& entry, scsi::Reply reply);
  void send_data(Entry& entry, const scsi::Reply& reply, uint32_t bytes, uint8_t residual_flags, uint32_t residual);

  Context context_;
  std::unordered_map<uint32_t, std::unique_ptr<Entry>> tasks_;  // by the initiator's tag
  uint32_t next_tag_ = 0;
  uint64_t most_memory_;
  Semaphore memory_;
  Event changed_;
};

}  // namespace cairn::iscsi
