// The end of monitored sessions that hold no lock. Locks have no index by session, so this reads them all.
#include <algorithm>
#include <set>

#include "file/leader/keys.h"
#include "file/leader/worker.h"
#include "file/monitored/sessions.h"

namespace cairn::file {

Task<Result<void>> Worker::expire_monitored_sessions() {
  constexpr size_t kLockRecordsOfPage = 256;
  const Time began = space_.context_.loop.now();
  std::set<Id128> idle;
  for (const SessionRecord& session : space_.state_.settings.sessions) {
    if (is_monitored(session.claimant) && space_.state_.activity.has_expired(session)) idle.insert(session.id);
  }
  if (idle.empty()) co_return Result<void>();
  // The scan must see every lock that was taken before `began`.
  CO_TRY(co_await space_.confirm(space_.state_.header.sequence, cancel_));
  std::set<Id128> holders;
  for (std::string begin = keys::locks(0);;) {
    CO_TRY(const auto page, co_await space_.store_.scan(begin, keys::locks(UINT64_MAX), kLockRecordsOfPage, cancel_));
    for (const kv::KeyValue& item : page.items) {
      const auto locks = unseal_record<Locks>(item.value);
      if (!locks) continue;  // Nobody can lock that file, and the worker's other jobs must go on.
      for (const Lock& lock : locks->list) holders.insert(lock.session);
    }
    if (!page.more) break;
    begin = page.items.back().key + '\0';
  }
  co_return co_await transact([&](Transaction& transaction) {
    Activity& activity = transaction.activity();
    for (const SessionRecord& session : transaction.settings().sessions) {
      if (is_monitored(session.claimant) && holders.contains(session.id)) activity.renew(session.id);
    }
    // A lock that was taken since `began` has renewed its session, which shows for one lease.
    const auto ends = [&](const SessionRecord& session) {
      return idle.contains(session.id) && activity.has_expired(session) &&
             space_.context_.loop.now() < began + seconds(session.lease_seconds);
    };
    if (std::ranges::any_of(transaction.settings().sessions, ends))
      std::erase_if(transaction.edit_settings().sessions, ends);
    return FsResult<void>();
  });
}

}  // namespace cairn::file
