// Operations on the sessions of gateways, and on what those hold: open files and byte-range locks.
#include <algorithm>
#include <utility>

#include "file/leader/keys.h"
#include "file/operations/inodes.h"
#include "file/operations/operations.h"

namespace cairn::file {
namespace {

bool have_one_owner(const Lock& a, const Lock& b) { return a.session == b.session && a.owner == b.owner; }
bool overlap(const Lock& a, const Lock& b) { return a.first <= b.last && b.first <= a.last; }
bool adjoin(const Lock& a, const Lock& b) {
  return (a.last != UINT64_MAX && a.last + 1 == b.first) || (b.last != UINT64_MAX && b.last + 1 == a.first);
}

bool conflict(const Lock& held, const Lock& wanted) {
  return wanted.kind != Lock::Kind::none && !have_one_owner(held, wanted) && overlap(held, wanted) &&
         (held.kind == Lock::Kind::exclusive || wanted.kind == Lock::Kind::exclusive);
}

// The new lock replaces what its owner has in its range, and absorbs adjoining locks of its kind.
std::vector<Lock> with_lock(const std::vector<Lock>& locks, const Lock& wanted) {
  std::vector<Lock> result;
  Lock merged = wanted;
  for (const Lock& held : locks) {
    const bool own = have_one_owner(held, wanted);
    if (own && held.kind == wanted.kind && (overlap(held, wanted) || adjoin(held, wanted))) {
      merged.first = std::min(merged.first, held.first);
      merged.last = std::max(merged.last, held.last);
    } else if (own && overlap(held, wanted)) {
      if (held.first < wanted.first) result.emplace_back(held).last = wanted.first - 1;
      if (held.last > wanted.last) result.emplace_back(held).first = wanted.last + 1;
    } else {
      result.push_back(held);
    }
  }
  if (merged.kind != Lock::Kind::none) result.push_back(merged);
  return result;
}

}  // namespace

FsResult<void> hold_open(Transaction& transaction, uint64_t inode, const Hold& hold) {
  const SessionRecord* session = transaction.settings().find_session(hold.session);
  if (session == nullptr) return Status::session_expired;
  transaction.activity().open(inode, hold, *session);
  return {};
}

FsResult<void> perform(const Call& call, const op::BeginSession& operation) {
  Transaction& transaction = call.transaction;
  if (operation.lease_seconds == 0) return Status::invalid;
  if (transaction.settings().find_session(operation.session) != nullptr) return {};
  if (transaction.settings().sessions.size() >= kMaxSessions) return Status::no_space;
  transaction.edit_settings().sessions.push_back({operation.session, operation.lease_seconds});
  transaction.activity().renew(operation.session);
  return {};
}

FsResult<void> perform(const Call& call, const op::RenewSession& operation) {
  const SessionRecord* session = call.transaction.settings().find_session(operation.hold.session);
  if (session == nullptr) return Status::session_expired;
  if (operation.open_inodes.size() > kMaxOpenFilesOfSession) return Status::invalid;
  Activity& activity = call.transaction.activity();
  for (const uint64_t inode : operation.open_inodes) activity.open(inode, operation.hold, *session);
  activity.renew(session->id);
  return {};
}

FsResult<void> perform(const Call& call, const op::EndSession& operation) {
  std::erase_if(call.transaction.edit_settings().sessions,
                [&](const SessionRecord& session) { return session.id == operation.session; });
  call.transaction.wake_worker();
  return {};
}

FsResult<void> perform(const Call& call, const op::Open& operation) {
  TRY(const File file, load_file(call.transaction, call.request.node, call.request.caller));
  call.reply.file.after = file.attributes();
  if (file.node.snapshot != 0) return {};
  return hold_open(call.transaction, file.node.inode, operation.hold);
}

FsResult<void> perform(const Call& call, const op::Close& operation) {
  if (call.request.node.snapshot == 0) call.transaction.activity().close(call.request.node.inode, operation.hold);
  return {};
}

FsResult<void> perform(const Call& call, const op::SetLock& operation) {
  Transaction& transaction = call.transaction;
  const Lock& wanted = operation.lock;
  const Settings& settings = transaction.settings();
  if (wanted.first > wanted.last) return Status::invalid;
  if (settings.find_session(wanted.session) == nullptr) return Status::session_expired;
  TRY(File file, load_file(transaction, call.request.node, call.request.caller));
  TRY(require_regular(file));
  // Nobody can write to a snapshot, so a lock there has nothing to keep out.
  if (file.node.snapshot != 0) return {};
  std::string key = keys::locks(file.node.inode);
  Locks locks;
  if (file.inode.has_locks) {
    TRY(auto stored, transaction.find<Locks>(key));
    if (stored) locks = *std::move(stored);
  }
  std::erase_if(locks.list, [&](const Lock& held) { return settings.find_session(held.session) == nullptr; });
  const auto in_the_way = std::ranges::find_if(locks.list, [&](const Lock& held) { return conflict(held, wanted); });
  if (in_the_way != locks.list.end()) {
    call.reply.conflict = *in_the_way;
    return Status::locked;
  }
  if (operation.only_test || (wanted.kind == Lock::Kind::none && !file.inode.has_locks)) return {};
  locks.list = with_lock(locks.list, wanted);
  if (locks.list.size() > kMaxLocksOfFile) return Status::too_many_locks;
  const bool has_locks = !locks.list.empty();
  has_locks ? transaction.put(std::move(key), locks) : transaction.erase(std::move(key));
  if (std::exchange(file.inode.has_locks, has_locks) != has_locks) save(transaction, file);
  return {};
}

}  // namespace cairn::file
