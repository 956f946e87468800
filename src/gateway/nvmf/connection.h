// Connection: one queue of a host, whatever brings its commands here. What transports (tcp_connection.h,
// rdma/rdma_connection.h) have in common:
//
//   admission ─► Connect ─► authentication ─► commands, each a coroutine of its own, answered in any order ─► the end
//
// When receiving has ended, the commands under way are cancelled and waited for: until then they may use the host's
// data that is being received.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "gateway/nvmf/batch.h"
#include "gateway/nvmf/dhchap.h"
#include "gateway/nvmf/metrics.h"
#include "gateway/nvmf/queue.h"
#include "gateway/nvmf/server.h"
#include "reactor/timer.h"

namespace cairn::nvmf {

class Connection : public HostMemory {
 public:
  // How a host has come.
  struct Way {
    Transport transport{};
    std::string peer{};
    block::Origin from = block::Origin::foreign;
    Address reached_at{};  // this end's address, as the host knows it
  };
  Connection(Server& server, Way way);
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;
  virtual ~Connection();

  void set_retry_delays(bool enabled) { retry_delays_ = enabled; }
  uint64_t number() const { return number_; }
  // What its host asks for on the admin queue.
  void abort(uint16_t command_id, Abortables::Answer answer) { abortables_.abort(command_id, std::move(answer)); }
  // Until the end; counts why.
  Task<void> run();
  // Only the first reason counts.
  void end(CloseReason reason);
  bool is_open() const { return reason_ == CloseReason::count_; }
  // The host's transport has acknowledged all responses. Only while it is open.
  virtual bool is_acknowledged() const { return !busy(); }

 protected:
  // What the host has said of its queue before Connect, which must be true.
  struct Announced {
    uint16_t queue_id = 0;
    uint32_t entries = 0;
  };

  // --- What the transport does ---
  // Until the host, an error or end() ends it.
  virtual Task<void> receive() = 0;
  // After a protocol error: last words.
  virtual Task<void> take_leave() { co_return; }
  // Nothing is sent or received any more; called once or more.
  virtual void close() = 0;
  // It uses memory of commands that have ended, or has something to send. Whenever that may have changed: idle_.set().
  virtual bool busy() const = 0;
  virtual void send(Answer answer, const CompletionEntry& completion) = 0;
  // An answer that was given to send() could still be overtaken by the next. When that has changed: idle_.set().
  virtual bool holds_answers_back() const { return false; }
  // Gets `length` bytes from where the command says that they are, into the request's payload or bytes, which have the
  // room. `unanswered`: the connection ends.
  virtual Task<Status> ask_host(Request& request, uint32_t length) = 0;
  // It is an I/O queue's from now on.
  virtual void become_io_queue() {}

  // --- What it needs for that ---
  void start(Request&& request);
  bool queue_is_full() const { return running_ + held_.size() >= entries_; }
  size_t commands() const { return running_; }
  // A success has nothing else to say: the host may hear of it by its data alone.
  bool may_end_with_data(const Answer& answer) const {
    return !flow_control_ && answer.status.ok() && answer.result == 0;
  }
  Landing landing(const Command& command) const { return queue_ && !move_ ? queue_->landing(command) : Landing::heap; }
  void announce(Announced announced) { announced_ = announced; }
  // It has come by TLS, with the key that `host` has for `subsystem`: it is that host, and may ask for nothing else.
  void prove(std::string host, std::string subsystem);
  const block::Exports& exports() const { return server_.context_.exports; }
  srpc::tls::TlsContext& tls() { return server_.tls_; }
  // "ended the connection": a line in the log, unless there are many.
  void complain(std::string_view what);
  CancelToken listening() override { return listening_; }
  // What was taken by take_room() has been sent.
  void sent(size_t bytes) { outgoing_room_.give(bytes); }

  // --- Moves to another reactor: see queue_handover.h ---
  bool is_moving() const { return move_.has_value(); }
  bool has_queue() const { return queue_ != nullptr; }
  bool abandon_overdue_move();
  // Takes the stream and ends this connection, or abandons the move.
  void hand_over(std::unique_ptr<Stream>& stream, const Batch::Format& format);
  void take_over(QueueHandover& handover);
  void start_held();

  Loop& loop_;
  mem::Pool& pool_;
  const Options& options_;
  const CancelToken stopped_;  // the server's patience is at its end
  Event idle_;

 private:
  // HostMemory
  Task<Status> fetch(Request& request, uint32_t length, Landing landing) override;
  void answer(Answer answer) override;
  Task<bool> drain() override;
  Task<Result<void>> take_room(uint32_t bytes, CancelToken cancel) override;
  bool try_take_room(uint32_t bytes) override { return outgoing_room_.try_take(bytes); }
  void give_room(uint32_t bytes) override { outgoing_room_.give(bytes); }
  mem::ClientMemory* client_memory() override { return way_.transport == Transport::tcp ? &client_memory_ : nullptr; }
  CancelToken serving() override { return serving_; }
  Abortables& abortables() override { return abortables_; }
  void begin_move(uint32_t reactor) override;
  void preempt_held(uint32_t nsid) override;

  static void on_answer(Answer&& answer, void* self);
  Task<Answer> connect(Request request);
  // Both make queue_ if it goes well.
  JoinAnswer connect_admin(const ConnectData& data, Host host, uint32_t keep_alive_ms);
  Task<JoinAnswer> connect_io(ConnectData data, Host host, uint16_t queue_id);
  // Whether the host may use the target; sets authenticator_ if it has a secret. The error is for the log.
  Result<void> admit(const block::Target& target, const std::string& nqn, const Host& host);
  Task<Answer> authenticate(Request request);
  // Its two commands.
  Task<Status> take_authentication(Request& request);
  Status give_authentication(Answer& answer);
  void renew_secrets();
  // After each message, but for those that follow a failure.
  void note_outcome(bool was_proven);
  // For the data of a command that hasn't come with it, or found no memory when it came.
  Task<Status> take_memory(Request& request, uint32_t length);
  Task<Status> fetch_through_heap(Request& request, uint32_t length);

  static void on_connect_time(void* self);
  static void cut(void* self);
  Task<void> settle();
  // Until this queue has sent its answers and no queue of the group has a command in flight.
  Task<void> settle_with_all_queues();

  Server& server_;
  Way way_;
  uint64_t number_;                           // unique in the server group
  CloseReason reason_ = CloseReason::count_;  // count_: it goes on
  CancelSource listening_;                    // cancelled by end()
  CancelSource serving_;                      // cancelled when nobody waits for the commands under way any more

  std::unique_ptr<Queue> queue_;           // null before Connect
  std::unique_ptr<Dhchap> authenticator_;  // null: this host has no secret
  Semaphore authenticating_;               // one message at a time: the last one may still be computed
  std::optional<Announced> announced_;
  std::string proven_host_;  // empty: it hasn't come by TLS
  std::string proven_subsystem_;
  Timer connect_timer_;   // runs while it is no queue: until Connect and a proof, after Disconnect or a wrong one
  uint32_t entries_ = 1;  // of the queue
  uint32_t answered_ = 0;
  bool flow_control_ = true;
  bool retry_delays_ = false;  // of an I/O queue: its host has enabled advanced command retry
  bool draining_ = false;
  size_t running_ = 0;
  Abortables abortables_;
  Semaphore outgoing_room_;
  Semaphore incoming_room_;
  mem::ClientMemory client_memory_;

  struct Move {
    uint32_t to;
    Time until;
  };
  std::optional<Move> move_;
  std::vector<Request> held_;  // that have arrived during the move, with their data on the heap
  bool handed_over_ = false;
};

}  // namespace cairn::nvmf
