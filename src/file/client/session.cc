#include "file/client/session.h"

#include <utility>

namespace cairn::file {
namespace {

// Often, because a new leader keeps every unlinked file until each session has renewed.
constexpr int64_t kRenewalsPerLease = 10;

}  // namespace

Session::Session(FileClient& files, Id128 file_system, uint32_t lease_seconds, std::function<void()> on_expired)
    : files_(files),
      file_system_(file_system),
      lease_seconds_(lease_seconds),
      on_expired_(std::move(on_expired)),
      id_(files.new_id()),
      renewals_(files.loop()) {}

Task<Reply> Session::call(Node node, Operation operation, client::CallContext context) {
  return files_.call(
      {.file_system = file_system_, .node = node, .caller = {.trusted = true}, .operation = std::move(operation)},
      context);
}

Task<Status> Session::begin(client::CallContext context) {
  const Reply reply = co_await call({}, op::BeginSession{id_, lease_seconds_}, context);
  if (reply.ok() && renewals_.running() == 0) renewals_.spawn(&Session::renew_regularly, this);
  co_return reply.status;
}

Task<void> Session::end(client::CallContext context) {
  co_await renewals_.close();
  (void)co_await call({}, op::EndSession{id_}, context);
}

Task<Status> Session::replace_expired(Id128 expired, client::CallContext context) {
  if (id_ == expired) {
    id_ = files_.new_id();
    on_expired_();
  }
  co_return co_await begin(context);
}

Task<Status> Session::renew(client::CallContext context) {
  op::RenewSession renewal{next_hold()};
  for (const auto& [inode, count] : open_counts_) renewal.open_files.push_back({inode});
  const Id128 id = id_;
  const uint64_t sequence = sequence_;
  only_local_.clear();
  const Reply reply = co_await call({}, std::move(renewal), context);
  if (reply.ok()) std::erase_if(unreported_, [sequence](const auto& open) { return open.second < sequence; });
  if (reply.status == Status::session_expired) co_return co_await replace_expired(id, context);
  co_return reply.status;
}

Task<void> Session::renew_regularly() {
  Loop& loop = files_.loop();
  while (co_await loop.sleep(Duration{seconds(lease_seconds_).ns / kRenewalsPerLease}, renewals_.token()))
    (void)co_await renew({.deadline = loop.now() + seconds(lease_seconds_), .cancel = renewals_.token()});
}

Task<Reply> Session::open(Request request, client::CallContext context) {
  // Half, because opens in flight are not counted yet.
  if (open_counts_.size() >= kMaxOpenFilesOfSession / 2) co_return Reply{.status = Status::too_many_open_files};
  for (;;) {
    const Hold hold = next_hold();
    auto* create = std::get_if<op::Create>(&request.operation);
    create != nullptr ? void(create->hold = hold) : void(request.operation = op::Open{hold});
    // An Open counts at once, so that a close of the same file meanwhile doesn't take it for the last one.
    const bool counted = create == nullptr && request.node.snapshot == 0;
    if (counted) ++open_counts_[request.node.inode];
    Reply reply = co_await files_.call(request, context);
    if (reply.ok() && create != nullptr) ++open_counts_[reply.node.inode];
    if (reply.ok()) only_local_.erase(reply.node.inode);
    if (!reply.ok() && counted && --open_counts_[request.node.inode] == 0) open_counts_.erase(request.node.inode);
    if (reply.status != Status::session_expired || !request.session.is_zero()) co_return reply;
    if (const Status begun = co_await replace_expired(hold.session, context); begun != Status::ok)
      co_return Reply{.status = begun};
  }
}

Task<void> Session::close(Node node, client::CallContext context) {
  if (node.snapshot != 0 || --open_counts_[node.inode] > 0) co_return;
  open_counts_.erase(node.inode);
  unreported_.erase(node.inode);
  if (only_local_.erase(node.inode) > 0) co_return;
  (void)co_await call(node, op::Close{next_hold()}, context);  // Otherwise it expires.
}

bool Session::open_locally(uint64_t inode) {
  if (open_counts_.size() >= kMaxOpenFilesOfSession / 2) return false;
  if (open_counts_[inode]++ == 0) only_local_.insert(inode);
  unreported_.try_emplace(inode, ++sequence_);
  return true;
}

Task<Status> Session::report_open(uint64_t inode, LeaseClaim claim, client::CallContext context) {
  if (!unreported_.contains(inode)) co_return Status::ok;
  only_local_.erase(inode);
  const Hold hold = next_hold();
  claim.flushes = true;
  const Reply reply = co_await files_.call({.file_system = file_system_,
                                            .node = {inode},
                                            .caller = {.trusted = true},
                                            .operation = op::Open{hold},
                                            .claim = claim},
                                           context);
  if (reply.status == Status::unavailable) co_return reply.status;
  const auto open = unreported_.find(inode);
  if (open != unreported_.end() && open->second < hold.sequence) unreported_.erase(open);
  co_return Status::ok;
}

Task<Status> Session::report_opens(LeaseClaim claim, client::CallContext context) {
  Status status = Status::ok;
  while (!unreported_.empty() && status == Status::ok)
    status = co_await report_open(unreported_.begin()->first, claim, context);
  co_return status;
}

Task<Reply> Session::set_lock(Node node, op::SetLock operation, client::CallContext context) {
  operation.lock.session = id_;
  Reply reply = co_await call(node, operation, context);
  if (reply.status == Status::session_expired) (void)co_await replace_expired(operation.lock.session, context);
  co_return reply;
}

}  // namespace cairn::file
