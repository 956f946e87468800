#include "gateway/nfs/nlm/service.h"

#include <array>
#include <bit>
#include <utility>

#include "base/sha256.h"
#include "file/floating/address_store.h"
#include "reactor/turn.h"

namespace cairn::nfs::nlm {
namespace {

using file::FsResult;
using file::Status;

constexpr Duration kLockCallTime = seconds(30);

// Linux numbers its owners from 0 for each address that it has mounted, so that address is part of an owner.
uint64_t owner_of(const RpcCall& call, const Arguments& arguments) {
  XdrWriter all;
  all.fixed(bytes_of(host_of(call.local))).u32(arguments.pid).opaque(arguments.owner);
  return std::bit_cast<std::array<uint64_t, 4>>(sha256(all.bytes()))[0];
}

// The same on every gateway, so that a late copy of a call doesn't undo what its owner has done since.
Id128 id_of_lock_call(const RpcCall& call, const file::Lock& lock) {
  XdrWriter all;
  all.fixed(bytes_of(lock.session.bytes)).u64(lock.owner).u32(call.head.xid).u32(call.head.procedure);
  return std::bit_cast<std::array<Id128, 2>>(sha256(all.fixed(call.arguments).bytes()))[0];
}

file::MonitoredHost host_of_call(const RpcCall& call, const Arguments& arguments, const Handle& handle) {
  return {.address = file::host_text(call.peer),
          .file_system = handle.file_system,
          .privileged = call.peer.port() < kFirstUnprivilegedPort,
          .name = arguments.host_name,
          .server = file::host_text(call.local),
          .state = arguments.state};
}

}  // namespace

Service::Service(Reactor& reactor, file::FileClient& files, ExportTable& exports, Registry& registry, Alarms& alarms,
                 Duration idle_time, ReleasePolicy policy)
    : files_(files),
      exports_(exports),
      callbacks_(reactor),
      monitor_(files, callbacks_, registry, alarms, idle_time, policy),
      waiters_(files, callbacks_, registry),
      calls_(registry.counter("nlm_calls_total", "NFSv3 calls that test, take, cancel or free a lock")) {}

Task<void> Service::stop() {
  co_await waiters_.stop();
  co_await monitor_.stop();
}

client::CallContext Service::context_of(const RpcCall& call) const {
  return {files_.loop().now() + kLockCallTime, call.cancel};
}

Task<void> Service::serve(RpcCall& call) {
  ASSERT(serves(call.head.program));
  const uint32_t procedure = call.head.procedure;
  call.accept(Accept::success);
  if (call.head.program == kStatusProgram) {
    co_await serve_status(call);
  } else if (call.head.version != kVersion4) {
    call.refuse_version(kVersion4, kVersion4);
  } else if (has_lock_arguments(procedure)) {
    co_await serve_lock(call);
  } else if (procedure == kFreeAll) {
    co_await serve_restart(call);
  } else if (procedure == kGranted + kResultForm) {
    const std::optional<Pair> result = read_pair(call.arguments);
    result ? waiters_.note_result(call.peer, *result) : call.accept(Accept::garbage_arguments);
  } else if (procedure != kNull) {
    call.accept(Accept::no_procedure);
  }
}

Task<void> Service::serve_status(RpcCall& call) {
  const uint32_t procedure = call.head.procedure;
  if (call.head.version != kStatusVersion) {
    call.refuse_version(kStatusVersion, kStatusVersion);
  } else if (procedure == kNotify) {
    co_await serve_restart(call);
  } else if (call.peer.is_loopback() || host_of(call.peer) == host_of(call.local)) {
    // This machine's own mounts need a real statd, which doesn't start if its ping finds another.
    call.accept(Accept::no_program);
  } else if (procedure == kStat) {
    constexpr uint32_t kUnchangingState = 1;  // A restart of this server loses no lock.
    call.reply.u32(0).u32(kUnchangingState);
  } else if (procedure != kNull) {
    call.accept(Accept::no_procedure);
  }
}

Task<void> Service::serve_restart(RpcCall& call) {
  const std::optional<Pair> host = read_pair(call.arguments);
  if (!host) co_return call.accept(Accept::garbage_arguments);
  const auto state = call.head.program == kStatusProgram ? std::optional(host->number) : std::nullopt;
  // The client repeats it until it gets a reply.
  call.hangs_up = !co_await monitor_.note_restart({call.local, call.peer}, host->text, state, context_of(call));
}

Task<void> Service::serve_lock(RpcCall& call) {
  const std::optional<Arguments> arguments = read_arguments(call.head.procedure, call.arguments);
  if (!arguments) co_return call.accept(Accept::garbage_arguments);
  calls_.add();
  const FsResult<Verdict> verdict = co_await execute(call, *arguments);
  call.hangs_up = verdict.status() == Status::unavailable;
  if (call.hangs_up) co_return;
  const std::string result = encode_result(*arguments, verdict.value_or(Verdict{code_of(verdict.status())}));
  if (!arguments->is_message) {
    call.reply.fixed(result);
  } else if (call.admitted) {  // A datagram's source may be forged, so no other address is ever called.
    const Result<Route> route = co_await callbacks_.find_lock_manager({call.local, call.peer}, call.cancel);
    if (route) callbacks_.send(*route, {kLockProgram, kVersion4, arguments->action + kResultForm}, result);
  }
}

Task<FsResult<Verdict>> Service::execute(RpcCall& call, const Arguments& arguments) {
  const std::optional<Handle> handle = Handle::parse(arguments.handle);
  if (!handle) co_return Status::stale;
  std::optional<file::Lock> lock = arguments.lock();
  if (!lock) co_return Status::file_too_large;
  lock->owner = owner_of(call, arguments);
  // Before anything waits: an interrupted client sends CANCEL or UNLOCK without awaiting its LOCK's reply.
  XdrWriter key;
  key.opaque(host_of_call(call, arguments, *handle).key()).u64(lock->owner).fixed(arguments.handle);
  const std::shared_ptr<Owner> owner = owners_.find_or_add(key.take(), files_.loop());
  if (!co_await owner->turn.take(1, call.cancel)) co_return Status::unavailable;
  const Turn turn(owner->turn);

  if (arguments.action == kCancel && owner->cancel(*lock)) {
    call.admitted = true;  // with its LOCK
    co_return Verdict{Code::granted};
  }
  if (arguments.action == kLock || arguments.action == kUnlock) owner->supersede(*lock);
  CO_TRY(const file::Reply reply, co_await ask_leader(call, arguments, *handle, *lock));
  // The lock may have been granted, here or on another node. Linux unlocks if its CANCEL is denied.
  if (arguments.action == kCancel) co_return Verdict{reply.ok() && reply.holds_locks ? Code::denied : Code::granted};
  if (arguments.action == kUnlock && reply.status == Status::stale) co_return Verdict{Code::granted};
  if (reply.status == Status::locked && arguments.blocks) {
    waiters_.add(owner, {arguments, {call.local, call.peer}, handle->file_system, handle->node(), *lock});
    co_return Verdict{Code::blocked};
  }
  co_return Verdict{code_of(reply.status), reply.conflict.value_or(file::Lock())};
}

Task<FsResult<Grant>> Service::admit(RpcCall& call, const Handle& handle, bool writes, bool from_cache) {
  std::optional<Grant> grant = from_cache ? exports_.admit_from_cache(handle.file_system, call) : std::nullopt;
  // A read-only export may be writable by now.
  if (!grant || (writes && grant->read_only)) {
    CO_TRY(grant, co_await exports_.admit(handle.file_system, call, context_of(call)));
  }
  call.admitted = true;
  if (!exports_.is_authentic(handle, *grant)) co_return Status::stale;
  if (writes && grant->read_only) co_return Status::read_only;
  co_return *std::move(grant);
}

Task<FsResult<file::Reply>> Service::ask_leader(RpcCall& call, const Arguments& arguments, const Handle& handle,
                                                file::Lock& lock) {
  const client::CallContext context = context_of(call);
  const file::MonitoredHost host = host_of_call(call, arguments, handle);
  const bool locks = arguments.action == kLock;
  const bool only_test = !locks && arguments.action != kUnlock;
  for (bool from_cache = true;; from_cache = false) {
    CO_TRY(const Grant grant, co_await admit(call, handle, locks && arguments.exclusive, from_cache));
    CO_TRY(lock.session, co_await monitor_.session_of(host, {call.local, call.peer}, locks, context));
    if (lock.session.is_zero() && arguments.action != kTest) co_return file::Reply();  // It holds nothing.
    file::Request request = grant.request(handle.node(), file::op::SetLock{.lock = lock, .only_test = only_test});
    request.caller.sees_unlinked = !locks;  // Other clients may have the file open, and wait for this lock.
    request.session = lock.session;
    if (!only_test) request.id = id_of_lock_call(call, lock);
    file::Reply reply = co_await files_.call(std::move(request), context);
    if (reply.status == Status::unavailable) co_return reply.status;
    if (reply.status == Status::session_expired) {
      CO_TRY(co_await monitor_.forget(host.key(), context));
    } else if (reply.status != Status::exports_changed) {
      co_return reply;
    }
  }
}

}  // namespace cairn::nfs::nlm
