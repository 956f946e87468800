#include "file/leader/idle_sessions.h"

#include <algorithm>
#include <set>

#include "file/leader/keys.h"
#include "file/monitored/sessions.h"

namespace cairn::file {

Task<Result<void>> IdleSessions::expire() {
  constexpr size_t kLockRecordsOfPage = 256;
  const Time began = worker_.loop.now();
  std::set<Id128> idle;
  for (const SessionRecord& session : worker_.state.settings.sessions) {
    if (is_monitored(session.claimant) && worker_.state.activity.has_expired(session)) idle.insert(session.id);
  }
  if (idle.empty()) co_return Result<void>();
  // The scan must see every lock that was taken before `began`.
  CO_TRY(co_await worker_.confirm());
  std::set<Id128> holders;
  for (std::string begin = keys::locks(0);;) {
    CO_TRY(const auto page,
           co_await worker_.store.scan(begin, keys::locks(UINT64_MAX), kLockRecordsOfPage, worker_.cancel));
    for (const kv::KeyValue& item : page.items) {
      const auto locks = unseal_record<Locks>(item.value);
      if (!locks) continue;  // Nobody can lock that file, and the worker's other jobs must go on.
      for (const Lock& lock : locks->list) holders.insert(lock.session);
    }
    if (!page.more) break;
    begin = page.items.back().key + '\0';
  }
  co_return co_await worker_.transact([&](Transaction& transaction) {
    Activity& activity = transaction.activity();
    for (const SessionRecord& session : transaction.settings().sessions) {
      if (is_monitored(session.claimant) && holders.contains(session.id)) activity.renew(session.id);
    }
    // A lock that was taken since `began` has renewed its session, which shows for one lease.
    const auto ends = [&](const SessionRecord& session) {
      return idle.contains(session.id) && activity.has_expired(session) &&
             worker_.loop.now() < began + seconds(session.lease_seconds);
    };
    if (std::ranges::any_of(transaction.settings().sessions, ends))
      std::erase_if(transaction.edit_settings().sessions, ends);
    return FsResult<void>();
  });
}

}  // namespace cairn::file
