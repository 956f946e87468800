// Operations on opens and byte-range locks. A client may end while one of them waits for the leader.
#include <algorithm>
#include <utility>

#include "gateway/nfs/v4/operations/delegations.h"
#include "gateway/nfs/v4/operations/operations.h"

namespace cairn::nfs::v4 {
namespace {

namespace op = file::op;
using Claim = args::Open::Claim;
using Creation = args::Open::Creation;
using file::Status;

constexpr uint32_t kShareBits = 3;
constexpr uint32_t kKnownAccessBits = 0x3'0000 | kWantedDelegationBits | kShareBits;

Outcome<file::Share> share_of(uint32_t access, uint32_t deny) {
  if ((access & kShareBits) == 0 || (access & ~kKnownAccessBits) != 0 || deny > kShareBits) return Code::inval;
  const auto rights = [](uint32_t bits) {
    return static_cast<uint8_t>(((bits & 1) != 0 ? file::kMayRead : 0) | ((bits & 2) != 0 ? file::kMayWrite : 0));
  };
  return file::Share{rights(access), rights(deny)};
}

Done check_phase(const Client& client, bool reclaims) {
  if (client.ended) return Code::expired;
  if (reclaims == client.reclaim_complete) return reclaims ? Code::no_grace : Code::grace;
  if (!client.has_room_for_state()) return Code::nospc;
  return {};
}

// How an OPEN has come to its file.
struct Arrival {
  file::Transition directory{};
  bool created = false;
  std::optional<uint64_t> size{};  // to be set once the file is open, since a deny mode may forbid it
};

Task<Outcome<file::Reply>> create_file(Compound& compound, const args::Open& operation, Id128 id, Arrival& arrival) {
  CO_TRY(co_await compound.target_to_change());
  op::Create create{.name = std::string(operation.name),
                    .reuse = operation.creation == Creation::unchecked,
                    .verifier = operation.verifier};
  // So that a repetition can tell whether the file is its own.
  if (create.reuse) create.verifier = hash_of(bytes_of(id.bytes)) | 1;
  CO_TRY(create.initial, read_changes(operation.attributes, compound.arguments.minor_version));
  const std::optional<uint64_t> size = std::exchange(create.initial.size, std::nullopt);
  CO_TRY(file::Reply reply, co_await compound.require(create, id));
  if (!reply.file.after) co_return Code::stale;
  arrival.created = reply.created;
  // Of a file that exists, only a truncation counts.
  if (size && (*size == 0) != arrival.created) arrival.size = size;
  co_return reply;
}

// Makes the named file the current one.
Task<Outcome<Arrival>> find_or_create(Compound& compound, const args::Open& operation, Id128 id) {
  CO_TRY(std::string name, entry_name(operation.name));
  Arrival arrival;
  Outcome<file::Reply> reply = Code::noent;
  if (operation.creation != Creation::none) reply = co_await create_file(compound, operation, id, arrival);
  // What can't be created may exist, as a file that can be read or as one of another type.
  const bool may_exist = reply.code() == Code::exist || reply.code() == Code::rofs;
  if (operation.creation == Creation::none || (operation.creation == Creation::unchecked && may_exist)) {
    if (compound.current->is_pseudo_root()) co_return operation.creation == Creation::none ? Code::isdir : Code::rofs;
    const Code refusal = reply.code();
    compound.changes = false;
    reply = co_await compound.require(op::Lookup{std::move(name)});
    if (reply.code() == Code::noent) co_return refusal;
    if (reply) reply->directory.before = reply->directory.after;
  }
  if (!reply) co_return reply.error();
  arrival.directory = reply->directory;
  compound.current = Target{std::move(compound.current->grant), reply->node};
  co_return arrival;
}

// The leader tells only clients apart, and not one client's owners.
Done check_own_opens(const Lease::OpenFile& file, uint64_t owner, file::Share share) {
  // An owner's own deny mode counts, too (RFC 8881 section 9.7), unless it repeats what it has.
  const auto conflicts = [&](const State* state) {
    return !state->is_delegation && state->share.conflicts_with(share) &&
           (state->owner != owner || state->share != share);
  };
  if (std::ranges::any_of(file.states, conflicts)) return Code::share_denied;
  if (std::ranges::any_of(file.in_flight, [share](file::Share other) { return other.conflicts_with(share); }))
    return Code::delay;
  return {};
}

Task<Done> ask_to_open(Compound& compound, Lease& lease, op::Open open, const Arrival& arrival,
                       DelegationOffer& offer) {
  const Status begun = co_await lease.begin(compound.client().reclaim_complete, compound.context());
  if (begun != Status::ok) co_return code_of(begun);
  file::Reply reply = co_await offer.ask(lease.shared_from_this(), open, arrival.size.has_value());
  if (reply.status == Status::share_denied) co_return open.reclaim ? Code::reclaim_conflict : Code::share_denied;
  if (reply.ok() && arrival.size) {
    const op::SetAttributes resize{{.size = arrival.size, .mtime = file::AttributeChanges::kNow}};
    const bool may_write = (open.added.access & file::kMayWrite) != 0;
    reply = co_await compound.ask(resize, compound.id_of_step(1), may_write ? lease.session() : Id128());
  }
  if (!reply.ok()) co_return co_await compound.explain(reply.status);
  compound.current->attributes = reply.file.after;
  co_return compound.client().ended ? Code::expired : Done();
}

// A client follows a symlink, and opens a device itself, only if it is told that the file is none of ours to open.
Task<Code> refusal_to_write(Compound& compound, Code refusal) {
  compound.changes = false;
  if (!co_await compound.load_attributes()) co_return refusal;
  const file::FileType type = compound.current->attributes->type;
  co_return type == file::FileType::regular ? refusal : type == file::FileType::directory ? Code::isdir : Code::symlink;
}

Task<Outcome<std::shared_ptr<State>>> open_current(Compound& compound, uint64_t owner, op::Open open, Arrival arrival,
                                                   DelegationOffer& offer) {
  if ((open.added.access & file::kMayWrite) != 0) {
    const Outcome<Target*> writable = co_await compound.target_to_change();
    if (!writable) co_return co_await refusal_to_write(compound, writable.error());
  }
  Client& client = compound.client();
  CO_TRY(check_phase(client, open.reclaim));
  const file::Node node = compound.current->node;
  const std::shared_ptr<Lease> lease =
      compound.shared.clients.lease_of(client, compound.current->grant.file_system, compound.call.peer);
  // The entry stays while this OPEN is in flight.
  Lease::OpenFile& file = lease->open_files[node];
  CO_TRY(check_own_opens(file, owner, open.added));
  const auto in_flight = file.in_flight.insert(file.in_flight.end(), open.added);
  const Done opened = co_await ask_to_open(compound, *lease, open, arrival, offer);
  file.in_flight.erase(in_flight);
  if (!opened) {
    co_await lease->announce(node, compound.context());
    co_return opened.error();
  }
  std::shared_ptr<State> state = client.find_or_add(lease, node, owner, nullptr);
  state->share = state->share | open.added;
  state->advance();
  co_return state;
}

Task<Outcome<std::shared_ptr<State>>> find_and_open(Compound& compound, const args::Open& operation, op::Open open,
                                                    Id128 id, Arrival& arrival, DelegationOffer& offer) {
  if (operation.claim == Claim::name) {
    CO_TRY(arrival, co_await find_or_create(compound, operation, id));
  }
  CO_TRY(compound.file());
  // Its creator may use a file whatever its mode. Before a reclaim, the mode may have been changed.
  open.rights = arrival.created || open.reclaim ? 0 : open.added.access;
  if (operation.delegation) {
    CO_TRY(const std::shared_ptr<State> delegated, compound.state_of(*compound.current, *operation.delegation));
    if (!delegated->is_delegation) co_return Code::bad_stateid;
    CO_TRY(co_await confirm_delegation(compound, *delegated->lease));
  }
  co_return co_await open_current(compound, hash_of(operation.owner), open, arrival, offer);
}

// Errors: inval.
Outcome<file::Lock> range_of(const args::Lock& operation) {
  const bool to_end = operation.length == UINT64_MAX;
  if (operation.length == 0 || (!to_end && operation.length > UINT64_MAX - operation.offset)) return Code::inval;
  return file::Lock{.kind = operation.kind,
                    .first = operation.offset,
                    .last = to_end ? UINT64_MAX : operation.offset + operation.length - 1};
}

Task<Done> report_lock(Compound& compound, const file::Reply& reply) {
  if (reply.conflict) {
    const file::Lock& held = *reply.conflict;
    compound.out.u64(held.first).u64(held.last == UINT64_MAX ? UINT64_MAX : held.last - held.first + 1);
    compound.out.u32(held.kind == file::Lock::Kind::shared ? 1 : 2)
        .u64(0)
        .opaque({});  // Only a hash of its owner is known.
  }
  co_return reply.ok() ? Done() : co_await compound.explain(reply.status);
}

// The state that a LOCK or LOCKU changes.
Outcome<std::shared_ptr<State>> lock_state_of(Compound& compound, const args::Lock& operation) {
  TRY(std::shared_ptr<State> state, compound.state_of(*compound.current, operation.state));
  if (state->is_delegation || operation.owner.has_value() == (state->open != nullptr)) return Code::bad_stateid;
  if (operation.kind == file::Lock::Kind::none) return state;
  TRY(check_phase(compound.client(), operation.reclaim));
  const uint32_t needed = operation.kind == file::Lock::Kind::shared ? file::kMayRead : file::kMayWrite;
  if (((state->open ? state->open : state)->share.access & needed) == 0) return Code::openmode;
  if (!operation.owner) return state;
  return compound.client().find_or_add(state->lease, state->node, hash_of(*operation.owner), state);
}

}  // namespace

Task<Done> perform(Compound& compound, const args::Open& operation) {
  enum ResultFlag : uint32_t { kPosixLocks = 4, kPreservesUnlinked = 8 };
  CO_TRY(compound.target());
  op::Open open{.reclaim = operation.claim == Claim::previous};
  CO_TRY(open.added, share_of(operation.access, operation.deny));
  CO_TRY(check_phase(compound.client(), open.reclaim));
  if (operation.claim == Claim::handle && operation.creation != Creation::none) co_return Code::inval;
  Arrival arrival;
  DelegationOffer offer(compound, operation);
  const Target start = *compound.current;
  auto state = co_await find_and_open(compound, operation, open, compound.request_id, arrival, offer);
  // Somebody has replaced the file between the two steps. The first two ids are taken.
  for (uint8_t step = 2; step < 16 && state.code() == Code::stale && operation.claim == Claim::name; ++step) {
    compound.current = start;
    state = co_await find_and_open(compound, operation, open, compound.id_of_step(step), arrival, offer);
  }
  if (!state) co_return state.error();
  compound.return_state(**state);
  write_change(compound.out, arrival.directory);
  compound.out.u32(kPosixLocks | kPreservesUnlinked);
  const Bitmap& mask = operation.attributes.mask;
  write_bitmap(compound.out, arrival.created ? mask : arrival.size ? only_size(mask) : Bitmap());
  offer.write_result();
  co_return Done();
}

Task<Done> perform(Compound& compound, const args::Downgrade& operation) {
  CO_TRY(const Target* target, compound.target());
  CO_TRY(const std::shared_ptr<State> state, compound.state_of(*target, operation.state));
  if (!state->is_open()) co_return Code::bad_stateid;
  CO_TRY(const file::Share share, share_of(operation.access, operation.deny));
  if ((state->share | share) != state->share) co_return Code::inval;
  state->share = share;
  state->advance();
  compound.return_state(*state);
  co_await state->lease->announce(state->node, compound.context());
  co_return Done();
}

Task<Done> perform(Compound& compound, const args::Close& operation) {
  CO_TRY(Target * target, compound.target());
  CO_TRY(const std::shared_ptr<State> state, compound.state_of(*target, operation.state));
  if (!state->is_open()) co_return Code::bad_stateid;
  Client& client = compound.client();
  Lease& lease = *state->lease;
  const uint32_t sequence = state->sequence;
  for (auto locks = client.locks_under(*state); !locks.empty(); locks = client.locks_under(*state)) {
    const State& held = *locks.back();
    if (held.may_hold_locks) {
      const op::SetLock release{{.session = lease.session(), .owner = held.owner}};
      if ((co_await lease.call(held.node, release, compound.context())).status == Status::unavailable)
        co_return Code::delay;
    }
    client.remove(held);
  }
  if (state->sequence != sequence) co_return Code::old_stateid;  // It has been opened again meanwhile.
  client.remove(*state);
  co_await lease.announce(state->node, compound.context());
  target->state = kInvalidState;
  write_state_id(compound.out, kInvalidState);
  co_return Done();
}

Task<Done> perform(Compound& compound, const args::Lock& operation) {
  CO_TRY(const Target* target, compound.file());
  CO_TRY(file::Lock lock, range_of(operation));
  Client& client = compound.client();
  if (compound.opcode() == Opcode::lockt) {
    if (!client.reclaim_complete) co_return Code::grace;
    const auto lease = client.leases.find(target->grant.file_system);
    if (lease != client.leases.end()) lock.session = lease->second->session();
    lock.owner = hash_of(*operation.owner);
    const file::Reply reply = co_await compound.ask(op::SetLock{.lock = lock, .only_test = true});
    co_return co_await report_lock(compound, reply);
  }
  if (const auto lease = client.leases.find(target->grant.file_system);
      lease != client.leases.end() && lock.kind == file::Lock::Kind::shared) {
    CO_TRY(co_await confirm_delegation(compound, *lease->second));
  }
  CO_TRY(const std::shared_ptr<State> state, lock_state_of(compound, operation));
  lock.session = state->lease->session();
  lock.owner = state->owner;
  const bool held_before = std::exchange(state->may_hold_locks, true);
  const file::Reply reply = co_await compound.ask(op::SetLock{.lock = lock, .reclaim = operation.reclaim});
  if (reply.ok()) {
    state->may_hold_locks = reply.holds_locks;
    state->advance();
    compound.return_state(*state);
  } else if (reply.status != Status::unavailable && !held_before) {
    state->may_hold_locks = false;
    if (state->sequence == 0) client.remove(*state);
  }
  co_return co_await report_lock(compound, reply);
}

Task<Done> perform(Compound& compound, const args::FreeState& operation) {
  const bool is_current = operation.state == kCurrentState && compound.current && compound.current->state;
  const StateId id = is_current ? *compound.current->state : operation.state;
  if (compound.client().forget_revoked(id)) co_return Done();
  CO_TRY(const std::shared_ptr<State> state, compound.client().find(id));
  if (!state->open || state->may_hold_locks) co_return Code::locks_held;
  compound.client().remove(*state);
  co_return Done();
}

Task<Done> perform(Compound& compound, const args::TestStates& operation) {
  compound.out.u32(static_cast<uint32_t>(operation.states.size()));
  for (const StateId& state : operation.states)
    compound.out.u32(std::to_underlying(compound.client().find(state).code()));
  co_return Done();
}

}  // namespace cairn::nfs::v4
