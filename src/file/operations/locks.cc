// Byte-range locks. They are stored, so they outlive the leader, and need no grace period.
#include <algorithm>
#include <utility>

#include "file/leader/keys.h"
#include "file/monitored/sessions.h"
#include "file/operations/inodes.h"
#include "file/operations/operations.h"

namespace cairn::file {
namespace {

bool overlap(const Lock& a, const Lock& b) { return a.first <= b.last && b.first <= a.last; }
bool adjoin(const Lock& a, const Lock& b) {
  return (a.last != UINT64_MAX && a.last + 1 == b.first) || (b.last != UINT64_MAX && b.last + 1 == a.first);
}

bool conflict(const Lock& held, const Lock& wanted) {
  return wanted.kind != Lock::Kind::none && overlap(held, wanted) &&
         (held.kind == Lock::Kind::exclusive || wanted.kind == Lock::Kind::exclusive);
}

// A file's locks whose sessions are alive.
struct LocksByOwner {
  std::vector<Lock> own;
  std::vector<Lock> others;
  std::vector<Lock> of_other_clients;  // a part of `others`
};

LocksByOwner sort_out(const Locks& locks, const Lock& wanted, const Settings& settings) {
  const SessionRecord* session = settings.find_session(wanted.session);
  LocksByOwner sorted;
  for (const Lock& held : locks.list) {
    const SessionRecord* holder = settings.find_session(held.session);
    if (holder == nullptr) continue;
    const bool same_client =
        holder == session || (session != nullptr && holder->claimant.is_same_boot(session->claimant));
    (same_client && held.owner == wanted.owner ? sorted.own : sorted.others).push_back(held);
    if (!same_client) sorted.of_other_clients.push_back(held);
  }
  return sorted;
}

// In WAL mode, SQLite's connections share an index through a mapping, which no two machines can keep coherent. Each has
// a shared lock on byte 128 of the index while it is open, so that lock is granted to one client at a time. A lock
// doesn't name its file, but the index has 3 bytes at first, and then whole pages.
bool opens_sqlite_index(const Lock& wanted, const Attributes& file) {
  constexpr uint64_t kOpenMark = 128;
  return wanted.kind == Lock::Kind::shared && wanted.first == kOpenMark && wanted.last == kOpenMark &&
         (file.size == 3 || (file.size > 0 && file.size % 4096 == 0));
}

const Lock* find_conflict(const LocksByOwner& locks, const Lock& wanted, const Attributes& file) {
  for (const Lock& held : locks.others) {
    if (conflict(held, wanted)) return &held;
  }
  if (!opens_sqlite_index(wanted, file)) return nullptr;
  // A lock on the whole file is that of another program, such as a backup.
  const auto user = std::ranges::find_if(locks.of_other_clients,
                                         [&](const Lock& held) { return held.first > 0 && held.last == wanted.last; });
  return user == locks.of_other_clients.end() ? nullptr : &*user;
}

bool covers(std::vector<Lock> own, const Lock& wanted) {
  std::ranges::sort(own, {}, &Lock::first);
  uint64_t next = wanted.first;
  for (const Lock& held : own) {
    if (held.first > next || held.last < next) continue;
    if (held.last >= wanted.last) return true;
    next = held.last + 1;
  }
  return false;
}

// The new lock replaces what its owner has in its range, and absorbs adjoining locks of its kind and session.
std::vector<Lock> with_lock(const std::vector<Lock>& own, const Lock& wanted) {
  std::vector<Lock> result;
  Lock merged = wanted;
  for (const Lock& held : own) {
    const bool alike = held.kind == wanted.kind && held.session == wanted.session;
    if (alike && (overlap(held, wanted) || adjoin(held, wanted))) {
      merged.first = std::min(merged.first, held.first);
      merged.last = std::max(merged.last, held.last);
    } else if (overlap(held, wanted)) {
      if (held.first < wanted.first) result.emplace_back(held).last = wanted.first - 1;
      if (held.last > wanted.last) result.emplace_back(held).first = wanted.last + 1;
    } else {
      result.push_back(held);
    }
  }
  if (merged.kind != Lock::Kind::none) result.push_back(merged);
  return result;
}

// The range moves to the new session, with the kinds that are stored. They differ from the client's only if the reply
// to its last change was lost, and it sends that change again.
std::vector<Lock> with_reclaimed(const std::vector<Lock>& own, const Lock& wanted) {
  std::vector<Lock> result = own;
  for (const Lock& held : own) {
    if (!overlap(held, wanted)) continue;
    result = with_lock(result, {wanted.session, wanted.owner, held.kind, std::max(held.first, wanted.first),
                                std::min(held.last, wanted.last)});
  }
  return result;
}

// Its client opens no files, so this checks the rights that an open would.
FsResult<void> use_monitored_session(const Call& call, const File& file, const op::SetLock& operation) {
  const SessionRecord* session = call.transaction.settings().find_session(operation.lock.session);
  if (session == nullptr || !is_monitored(session->claimant)) return {};
  call.transaction.activity().renew(session->id);
  const Caller& caller = call.request.caller;
  const Lock::Kind kind = operation.lock.kind;
  if (operation.only_test || kind == Lock::Kind::none || caller.owns(file.attributes())) return {};
  if (!caller.may(kind == Lock::Kind::shared ? kMayRead : kMayWrite, file.attributes())) return Status::access_denied;
  return {};
}

}  // namespace

FsResult<void> perform(const Call& call, const op::SetLock& operation) {
  Transaction& transaction = call.transaction;
  const Lock& wanted = operation.lock;
  const Settings& settings = transaction.settings();
  if (wanted.first > wanted.last) return Status::invalid;
  if (!operation.only_test && settings.find_session(wanted.session) == nullptr) return Status::session_expired;
  TRY(File file, load_file(transaction, call.request.node, call.request.caller));
  TRY(require_regular(file));
  TRY(use_monitored_session(call, file, operation));
  call.reply.file.after = file.attributes();
  // Nobody can write to a snapshot, so a lock there has nothing to keep out.
  if (file.node.snapshot != 0) return {};
  std::string key = keys::locks(file.node.inode);
  LocksByOwner sorted;
  if (file.inode.has_locks) {
    TRY(const auto stored, transaction.find<Locks>(key));
    if (stored) sorted = sort_out(*stored, wanted, settings);
  }
  if (operation.reclaim && !covers(sorted.own, wanted)) return Status::not_reclaimable;
  if (const Lock* in_the_way = operation.reclaim ? nullptr : find_conflict(sorted, wanted, file.attributes())) {
    call.reply.conflict = *in_the_way;
    return Status::locked;
  }
  call.reply.holds_locks = !sorted.own.empty();
  if (operation.only_test || (wanted.kind == Lock::Kind::none && !file.inode.has_locks)) return {};
  Locks locks{operation.reclaim ? with_reclaimed(sorted.own, wanted) : with_lock(sorted.own, wanted)};
  call.reply.holds_locks = !locks.list.empty();
  locks.list.insert(locks.list.begin(), sorted.others.begin(), sorted.others.end());
  if (locks.list.size() > kMaxLocksOfFile) return Status::too_many_locks;
  const bool has_locks = !locks.list.empty();
  has_locks ? transaction.put(std::move(key), locks) : transaction.erase(std::move(key));
  if (std::exchange(file.inode.has_locks, has_locks) != has_locks) save(transaction, file);
  return {};
}

}  // namespace cairn::file
