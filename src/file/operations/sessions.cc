// Operations on the sessions of gateways, and on the files that those hold open.
#include <algorithm>

#include "file/monitored/sessions.h"
#include "file/operations/inodes.h"
#include "file/operations/operations.h"

namespace cairn::file {
namespace {

// A client that has mounted two addresses has a live session for each, so only those of one address are replaced.
void end_replaced_sessions(Transaction& transaction, const SessionRecord& successor, bool ends_reclaim) {
  const Claimant& now = successor.claimant;
  const auto is_replaced = [&](const SessionRecord& other) {
    if (now.client == 0 || other.claimant.client != now.client || other.id == successor.id) return false;
    if (other.claimant.since_unix_ns > now.since_unix_ns) return false;
    return other.claimant.address == now.address && (ends_reclaim || other.claimant.boot != now.boot);
  };
  if (std::ranges::none_of(transaction.settings().sessions, is_replaced)) return;
  std::erase_if(transaction.edit_settings().sessions, is_replaced);
  transaction.wake_worker();
}

FsResult<void> check_share(Transaction& transaction, uint64_t inode, const SessionRecord& session,
                           const op::Open& operation) {
  const Settings& settings = transaction.settings();
  const Activity& activity = transaction.activity();
  const auto is_predecessor = [&](const SessionRecord& other) {
    return other.id != session.id && other.claimant.is_same_boot(session.claimant);
  };
  // Only NFSv4 clients have share reservations, and a plain open conflicts only with a deny mode.
  const auto may_conflict_unseen = [&](const SessionRecord& other) {
    return (other.denies || (operation.added.deny != 0 && other.claimant.client != 0)) &&
           !activity.has_renewed(other.id) && other.id != session.id;
  };
  if (operation.reclaim && std::ranges::none_of(settings.sessions, is_predecessor)) return Status::not_reclaimable;
  for (const Id128 id : activity.conflicts(inode, operation.added)) {
    const SessionRecord* other = settings.find_session(id);
    if (other != nullptr && id != session.id && !(operation.reclaim && is_predecessor(*other)))
      return Status::share_denied;
  }
  if (!operation.reclaim && std::ranges::any_of(settings.sessions, may_conflict_unseen)) return Status::in_grace;
  return {};
}

// Whether the client can't have missed the recall of a delegation. It would have heard of one before its last call to
// an earlier gateway, which may have gone on renewing the session for a lease after that call.
bool is_unchanged_since_failover(Transaction& transaction, const File& file, const SessionRecord& session) {
  return std::ranges::none_of(transaction.settings().sessions, [&](const SessionRecord& other) {
    if (other.id == session.id || !other.claimant.is_same_boot(session.claimant)) return false;
    const Duration uncertain = transaction.activity().silence_of(other.id) + seconds(other.lease_seconds);
    return file.attributes().ctime >= transaction.now - uncertain.ns;
  });
}

FsResult<void> check_open(const File& file, const Caller& caller, const op::Open& operation) {
  TRY(require_regular(file));
  if ((operation.added.access & kMayWrite) != 0 && file.node.snapshot != 0) return Status::read_only;
  // A client reads a program to execute it.
  const uint32_t rights = caller.may(kMayExecute, file.attributes()) ? operation.rights & ~kMayRead : operation.rights;
  if (!caller.may(rights, file.attributes())) return Status::access_denied;
  return {};
}

}  // namespace

FsResult<void> hold_open(Transaction& transaction, uint64_t inode, const Hold& hold) {
  const SessionRecord* session = transaction.settings().find_session(hold.session);
  if (session == nullptr) return Status::session_expired;
  transaction.activity().open({inode}, Activity::ShareChange::add, hold, *session);
  return {};
}

FsResult<void> require_not_denied(const Call& call, Node node, uint32_t access) {
  if (node.snapshot != 0) return {};
  for (const Id128 id : call.transaction.known_activity().conflicts(node.inode, {static_cast<uint8_t>(access)})) {
    // A request with a session has opened the file, so the denial is its own or its predecessor's.
    const SessionRecord* own = call.transaction.settings().find_session(call.request.session);
    if (own != nullptr && own->claimant.client != 0) return {};
    if (call.transaction.settings().find_session(id) != nullptr) return Status::share_denied;
  }
  return {};
}

FsResult<void> perform(const Call& call, const op::BeginSession& operation) {
  Transaction& transaction = call.transaction;
  if (operation.lease_seconds == 0) return Status::invalid;
  if (transaction.settings().find_session(operation.session) != nullptr) return {};
  const SessionRecord session{operation.session, operation.lease_seconds, operation.claimant};
  end_replaced_sessions(transaction, session, operation.ends_reclaim);
  // A client needs a second one to reclaim.
  const auto is_predecessor = [&](const SessionRecord& other) { return other.claimant.is_same_boot(session.claimant); };
  const std::vector<SessionRecord>& all = transaction.settings().sessions;
  if (all.size() >= kMaxSessions * (std::ranges::any_of(all, is_predecessor) ? 2 : 1)) return Status::no_space;
  const auto monitored = static_cast<size_t>(std::ranges::count_if(all, &is_monitored, &SessionRecord::claimant));
  if (is_monitored(session.claimant) && monitored >= kMaxMonitoredSessions) return Status::no_space;
  transaction.edit_settings().sessions.push_back(session);
  transaction.activity().renew(operation.session);
  return {};
}

FsResult<void> perform(const Call& call, const op::RenewSession& operation) {
  const SessionRecord* found = call.transaction.settings().find_session(operation.hold.session);
  if (found == nullptr) return Status::session_expired;
  if (operation.open_files.size() > kMaxOpenFilesOfSession) return Status::invalid;
  const SessionRecord session = *found;
  Activity& activity = call.transaction.activity();
  for (const HeldFile& file : operation.open_files)
    activity.open(file, Activity::ShareChange::add, operation.hold, session);
  activity.renew(session.id);
  if (operation.ends_reclaim) end_replaced_sessions(call.transaction, session, true);
  return {};
}

FsResult<void> perform(const Call& call, const op::EndSession& operation) {
  std::erase_if(call.transaction.edit_settings().sessions,
                [&](const SessionRecord& session) { return session.id == operation.session; });
  call.transaction.wake_worker();
  return {};
}

FsResult<void> perform(const Call& call, const op::Open& operation) {
  Transaction& transaction = call.transaction;
  TRY(const File file, load_file(transaction, call.request.node, call.request.caller));
  call.reply.file.after = file.attributes();
  const bool adds = operation.added != Share();
  if (adds) TRY(check_open(file, call.request.caller, operation));
  if (file.node.snapshot != 0) return {};
  const SessionRecord* found = transaction.settings().find_session(operation.hold.session);
  if (found == nullptr) return Status::session_expired;
  const SessionRecord session = *found;
  if (adds) TRY(check_share(transaction, file.node.inode, session, operation));
  // For the reclaim of a delegation.
  if (operation.reclaim && is_unchanged_since_failover(transaction, file, session))
    call.reply.file.before = file.attributes();
  if (operation.added.deny != 0 && !session.denies)
    std::ranges::find(transaction.edit_settings().sessions, session.id, &SessionRecord::id)->denies = true;
  transaction.activity().open({file.node.inode, operation.share}, Activity::ShareChange::replace, operation.hold,
                              session);
  return {};
}

FsResult<void> perform(const Call& call, const op::Close& operation) {
  if (call.request.node.snapshot == 0) call.transaction.activity().close(call.request.node.inode, operation.hold);
  return {};
}

}  // namespace cairn::file
