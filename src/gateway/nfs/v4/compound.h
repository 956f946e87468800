// Compound: one COMPOUND call while its operations run, and what those have in common.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "base/time.h"
#include "gateway/nfs/export_table.h"
#include "gateway/nfs/io_metrics.h"
#include "gateway/nfs/v4/arguments.h"
#include "gateway/nfs/v4/attributes.h"
#include "gateway/nfs/v4/state/client_table.h"
#include "gateway/nfs/v4/state/retry_table.h"

namespace cairn::nfs::v4 {

// Which OPENs may get a delegation: none, those with a flag that asks for one, or all without a flag against it.
enum class DelegationPolicy : uint8_t { off, requested, on };

// What all compounds of a reactor use.
struct Shared {
  file::FileClient& files;
  mem::Pool& pool;
  ExportTable& exports;
  const WallClock& wall_clock;
  const Id128 cluster;
  const Duration lease_time;
  DelegationPolicy delegation_policy;
  ClientTable clients;
  RetryTable retries;
  IoMetrics io;
};

// The current or the saved file handle.
struct Target {
  // Without a file system it is the pseudo root, whose entries are the file systems.
  Grant grant{};
  file::Node node{};
  std::optional<file::Attributes> attributes{};  // if an operation has just returned them
  std::optional<StateId> state{};                // the current stateid

  bool is_pseudo_root() const { return grant.file_system.is_zero(); }
};

class Compound {
 public:
  Compound(Shared& all, RpcCall& rpc_call, const CompoundArguments& decoded)
      : shared(all), call(rpc_call), out(rpc_call.reply), arguments(decoded), peer(Peer::of(rpc_call.peer)) {}

  Shared& shared;
  RpcCall& call;
  XdrWriter& out;
  const CompoundArguments& arguments;
  const Peer peer;
  std::shared_ptr<Session> session;
  size_t index = 0;      // of the operation that runs
  Id128 request_id;      // of the same
  bool changes = false;  // the same has called target_to_change()
  std::optional<Target> current;
  std::optional<Target> saved;
  mem::BufChain written;  // the data of the first WRITE, if it came apart

  Opcode opcode() const { return arguments.operations[index].opcode; }
  Client& client() { return *session->client; }
  client::CallContext context() const;
  // For an operation that makes several changes: the id of another one, from 1 to 15.
  Id128 id_of_step(uint8_t step) const;

  // Errors: nofilehandle.
  Outcome<Target*> target();
  // Errors also: isdir, for the pseudo root.
  Outcome<Target*> file();
  // Errors also: rofs.
  Task<Outcome<Target*>> target_to_change();
  // Makes it the current file handle. Errors: access, stale.
  Task<Done> enter(Id128 file_system, file::Node node);

  file::Request request(file::Operation operation) const;
  // True: the exports have changed and still admit the client, so the request has to be made again.
  Task<bool> must_repeat(file::Reply& reply);
  // About the current file. `id`: if zero, the operation's own, where one is needed.
  Task<file::Reply> ask(file::Operation operation, Id128 id = {}, Id128 lease_session = {},
                        file::LeaseClaim claim = {});
  // The same, with a failure as its code.
  Task<Outcome<file::Reply>> require(file::Operation operation, Id128 id = {}, Id128 lease_session = {});
  // NFSv4 tells more kinds of wrong file types apart than the file system does.
  Task<Code> explain(file::Status failure);
  Task<Done> load_attributes();
  AttributeSource source_of(const Target& of, const file::Usage& usage, const file::Aces* acl = nullptr) const;

  // Resolves the current stateid. Errors: bad_stateid, also if it is of another file; old_stateid.
  Outcome<std::shared_ptr<State>> state_of(const Target& of, StateId id);
  // For I/O, which may also use a special stateid. Returns Request::session. Errors also: openmode.
  Outcome<Id128> session_for(const Target& of, StateId id, uint32_t access);
  // Writes it, and makes it the current stateid.
  void return_state(const State& state);

 private:
  Task<file::Status> admit_again();
};

// Errors: inval, badname.
Outcome<std::string> entry_name(std::string_view name);

}  // namespace cairn::nfs::v4
