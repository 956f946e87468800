// Connection: one initiator's connection from its accept to its end.
//
//   login requests ──► session ──► logout, or whatever ends it ──► commands end ──► what is queued leaves ──► closed
//
// Three coroutines: this one receives, one sends (Output), one looks at the clock.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "gateway/iscsi/login.h"
#include "gateway/iscsi/output.h"
#include "gateway/iscsi/pdu_reader.h"
#include "gateway/iscsi/server.h"
#include "gateway/iscsi/session.h"
#include "reactor/stream.h"

namespace cairn::iscsi {

class Connection {
 public:
  Connection(Server& server, std::unique_ptr<Stream> stream, block::Origin from, std::string local);

  // Before run(): continues a session from another reactor.
  void resume(SessionHandover& handover, const std::shared_ptr<const block::Target>& target);
  // Until the end of the connection; counts why.
  Task<void> run();
  // Begins the end. The first reason counts.
  void end(CloseReason reason);

  const std::string& peer() const { return peer_; }
  bool is_ending() const { return reason_.has_value(); }

  // Null until it has logged in.
  Session* session() { return session_ ? &*session_ : nullptr; }
  bool is_session(const Server::SessionName& name) const {
    return name_ && name_->initiator_port == name.initiator_port && name_->target == name.target;
  }

 private:
  Task<void> receive();
  // The initiator may have repeated its writes in another session, so those that have not begun must be dropped.
  bool end_if_hung_up();
  // True until a silent initiator sends something. It gets one ping.
  bool ping_if_silent();
  Task<Result<void>> handle_login();
  void answer_login(Login::Answer answer);
  void begin_session();
  void make_session(const SessionParameters& agreed, std::shared_ptr<const block::Target> target);
  void enter_full_feature_phase();
  // Between two PDUs. Returns when the move has ended, or there is input to handle first.
  Task<void> advance_move();
  Task<void> offer_session(uint32_t reactor);
  Task<void> send();
  Task<void> watch();
  void check_liveness(Time now, Time login_until);
  void fail(const Error& error);
  // What is queued leaves, if there is somebody who may still take it.
  Task<void> say_goodbye();
  static void stop_sending(void* self) { static_cast<Connection*>(self)->sending_.cancel(); }

  Server& server_;
  const Options& options_;
  std::unique_ptr<Stream> stream_;  // null while another reactor has it
  std::string peer_;
  std::string local_;
  PduReader reader_;
  CommandWindow login_window_;
  bool resumes_session_ = false;
  mem::ClientMemory client_memory_;
  std::optional<Output> output_;
  std::optional<Login> login_;
  std::optional<Server::SessionName> name_;  // as soon as it is known who comes to which target
  std::optional<Session> session_;
  std::optional<CloseReason> reason_;
  Time last_received_;
  bool pinged_ = false;
  CancelSource receiving_;  // cancelled by end()
  CancelSource sending_;    // nobody waits for what is still queued
  CancelSource stalled_;    // a write's data doesn't come
  CancelCallback on_stop_;
  Scope scope_;
};

}  // namespace cairn::iscsi
