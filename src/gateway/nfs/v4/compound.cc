#include "gateway/nfs/v4/compound.h"

#include <utility>

#include "gateway/nfs/stability.h"

namespace cairn::nfs::v4 {
namespace {

using file::Status;

// Below Linux's timeout of 60 s, after which it would close the connection.
constexpr Duration kOperationTime = seconds(45);

}  // namespace

Outcome<std::string> entry_name(std::string_view name) {
  if (name.empty()) return Code::inval;
  if (name == "." || name == ".." || name.contains('/') || name.contains('\0')) return Code::badname;
  return std::string(name);
}

client::CallContext Compound::context() const { return {shared.files.loop().now() + kOperationTime, call.cancel}; }

Id128 Compound::id_of_step(uint8_t step) const {
  Id128 id = request_id;
  id.bytes[0] |= step;
  return id;
}

Outcome<Target*> Compound::target() {
  if (!current) return Code::nofilehandle;
  return &*current;
}

Outcome<Target*> Compound::file() {
  if (current && current->is_pseudo_root()) return Code::isdir;
  return target();
}

Task<Outcome<Target*>> Compound::target_to_change() {
  if (!current) co_return Code::nofilehandle;
  if (current->is_pseudo_root()) co_return Code::rofs;
  // The export may be writable by now.
  if (const Status status = current->grant.read_only ? co_await admit_again() : Status::ok; status != Status::ok)
    co_return code_of(status);
  if (current->grant.read_only) co_return Code::rofs;
  changes = true;
  current->attributes.reset();
  if (saved) saved->attributes.reset();
  co_return &*current;
}

Task<Done> Compound::enter(Id128 file_system, file::Node node) {
  std::optional<Grant> grant = shared.exports.admit_from_cache(file_system, call);
  if (!grant) {
    file::FsResult<Grant> admitted = co_await shared.exports.admit(file_system, call, context());
    if (!admitted) co_return code_of(admitted.error());
    grant = *std::move(admitted);
  }
  call.admitted = true;
  current = Target{*std::move(grant), node};
  co_return Done();
}

Task<Status> Compound::admit_again() {
  file::FsResult<Grant> admitted = co_await shared.exports.admit(current->grant.file_system, call, context());
  if (!admitted) co_return admitted.status();
  current->grant = *std::move(admitted);
  co_return file::Status::ok;
}

file::Request Compound::request(file::Operation operation) const {
  file::Request made = current->grant.request(current->node, std::move(operation));
  made.caller.sees_unlinked = true;
  if (opcode() == Opcode::commit) made.stability = stability_of(call.head, false);
  return made;
}

Task<bool> Compound::must_repeat(file::Reply& reply) {
  ASSERT(reply.status == Status::exports_changed);
  reply.status = co_await admit_again();
  if (reply.ok() && changes && current->grant.read_only) reply.status = Status::read_only;
  co_return reply.ok();
}

Task<file::Reply> Compound::ask(file::Operation operation, Id128 id, Id128 lease_session, file::LeaseClaim claim) {
  if (id.is_zero() && file::needs_id(operation)) id = request_id;
  for (;;) {
    file::Request made = request(operation);
    made.id = id;
    made.session = lease_session;
    made.claim = claim;
    file::Reply reply = co_await shared.files.call(std::move(made), context());
    if (reply.status != Status::exports_changed || !co_await must_repeat(reply)) co_return reply;
  }
}

Task<Outcome<file::Reply>> Compound::require(file::Operation operation, Id128 id, Id128 lease_session) {
  file::Reply reply = co_await ask(std::move(operation), id, lease_session);
  if (!reply.ok()) co_return co_await explain(reply.status);
  co_return reply;
}

Task<Code> Compound::explain(Status failure) {
  if (failure == Status::session_expired) {
    const auto lease = client().leases.find(current->grant.file_system);
    if (lease != client().leases.end()) lease->second->end(Lease::Phase::lost);
  }
  const Opcode what = opcode();
  const bool needs_directory = what == Opcode::lookup || what == Opcode::lookupp || what == Opcode::open;
  const bool needs_regular = what == Opcode::open || what == Opcode::read || what == Opcode::write ||
                             what == Opcode::lockt || what == Opcode::seek || what == Opcode::deallocate;
  if (failure == Status::invalid && what == Opcode::readlink) co_return Code::wrong_type;
  const bool by_type = failure == Status::not_directory ? needs_directory : failure == Status::invalid && needs_regular;
  const file::Reply found = by_type ? co_await ask(file::op::GetAttributes()) : file::Reply{.status = failure};
  if (!found.ok()) co_return code_of(failure);
  const file::FileType type = found.file.after->type;
  if (type == file::FileType::symlink) co_return Code::symlink;
  const bool is_special = type != file::FileType::regular && type != file::FileType::directory;
  // Only after this code does Linux look a FIFO or a device up, and open it itself.
  if (failure == Status::invalid && is_special && what == Opcode::open) co_return Code::symlink;
  co_return failure == Status::invalid&& is_special ? Code::wrong_type : code_of(failure);
}

Task<Done> Compound::load_attributes() {
  if (!current) co_return Code::nofilehandle;
  if (current->attributes) co_return Done();
  if (current->is_pseudo_root()) {
    // Nothing tells when its entries change, so clients must take it for changed every second.
    const int64_t now = shared.wall_clock.unix_ns() / seconds(1).ns * seconds(1).ns;
    current->attributes = {.type = file::FileType::directory,
                           .mode = 0555,
                           .links = 2,
                           .size = mem::kPage,
                           .atime = now,
                           .mtime = now,
                           .ctime = now};
    co_return Done();
  }
  const file::Reply reply = co_await ask(file::op::GetAttributes());
  if (!reply.ok()) co_return code_of(reply.status);
  current->attributes = reply.file.after;
  co_return Done();
}

AttributeSource Compound::source_of(const Target& of, const file::Usage& usage, const file::Aces* acl) const {
  return {of.grant,
          of.node,
          *of.attributes,
          usage,
          static_cast<uint32_t>(shared.lease_time.ns / seconds(1).ns),
          arguments.minor_version,
          acl};
}

Outcome<std::shared_ptr<State>> Compound::state_of(const Target& of, StateId id) {
  if (id == kCurrentState) id = of.state.value_or(kInvalidState);
  TRY(std::shared_ptr<State> state, client().find(id));
  if (state->node != of.node || state->lease->file_system() != of.grant.file_system) return Code::bad_stateid;
  return state;
}

Outcome<Id128> Compound::session_for(const Target& of, StateId id, uint32_t access) {
  if (id == kAnonymousState || id == kBypassState) return Id128();
  TRY(const std::shared_ptr<State> state, state_of(of, id));
  if (((state->open ? state->open : state)->share.access & access) != 0) return state->lease->session();
  // A client reads the rest of a page to write part of it. That is checked against deny modes like I/O without an open.
  if (access == file::kMayRead) return Id128();
  return Code::openmode;
}

void Compound::return_state(const State& state) {
  current->state = client().id_of(state);
  write_state_id(out, *current->state);
}

}  // namespace cairn::nfs::v4
