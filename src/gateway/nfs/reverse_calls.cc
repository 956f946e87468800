#include "gateway/nfs/reverse_calls.h"

namespace cairn::nfs {

Task<Result<std::string>> ReverseCalls::call(RemoteProcedure procedure, std::string auth_sys, std::string arguments,
                                             CancelToken cancel) {
  if (!is_open()) co_return Error(Errc::closed);
  const std::shared_ptr<ReverseCalls> alive = shared_from_this();
  Pending pending{Event(loop_), Error(Errc::closed)};
  const auto [entry, is_new] = pending_.emplace(++last_xid_, &pending);
  ASSERT(is_new);
  XdrWriter out = begin_call(entry->first, procedure, auth_sys);
  send_(finish_record(out.fixed(arguments)));
  const Result<void> waited = co_await pending.done.wait(cancel);
  pending_.erase(entry);
  if (!waited) co_return waited.error();
  co_return std::move(pending.results);
}

bool ReverseCalls::deliver(std::string_view record) {
  const std::optional<RpcReply> reply = read_reply(record);
  if (!reply || reply->xid == 0 || reply->xid > last_xid_) return false;
  const auto found = pending_.find(reply->xid);
  if (found == pending_.end()) return true;  // Its caller has given up.
  Pending& pending = *found->second;
  pending.results = Error(Errc::protocol_error);
  if (reply->results) pending.results = std::string(*reply->results);
  pending.done.set();
  return true;
}

void ReverseCalls::close() {
  send_ = nullptr;
  for (const auto& [xid, pending] : pending_) pending->done.set();
}

}  // namespace cairn::nfs
