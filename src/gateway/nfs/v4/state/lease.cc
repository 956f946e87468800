#include "gateway/nfs/v4/state/lease.h"

#include <utility>

#include "file/exports.h"
#include "reactor/deadline.h"

namespace cairn::nfs::v4 {
namespace {

namespace op = file::op;

// Often, because a new leader keeps unlinked files, and refuses deny modes, until each session has renewed.
constexpr Duration kLeaderRenewalInterval = seconds(2);

}  // namespace

file::Share Lease::OpenFile::granted() const {
  file::Share all;
  for (const State* state : states) all = all | state->share;
  return all;
}

file::Share Lease::OpenFile::granted_or_in_flight() const {
  file::Share all = granted();
  for (const file::Share share : in_flight) all = all | share;
  return all;
}

Lease::Lease(file::FileClient& files, Id128 file_system, const Address& peer, file::Claimant claimant,
             Duration lease_time)
    : files_(files),
      file_system_(file_system),
      peer_(peer),
      claimant_(claimant),
      lease_time_(lease_time),
      session_(files.new_id()),
      ended_(files.loop()) {}

void Lease::end(Phase how) {
  // Without an export, the client can't reclaim it.
  if (how == Phase::abandoned && revoked_at_) how = Phase::released;
  if (phase_ == Phase::active) phase_ = how;
  ended_.set();
}

Task<file::Reply> Lease::call(file::Node node, file::Operation operation, client::CallContext context,
                              uint64_t exports_revision) {
  file::Reply reply = co_await files_.call({.file_system = file_system_,
                                            .node = node,
                                            .caller = {.trusted = true},
                                            .exports_revision = exports_revision,
                                            .operation = std::move(operation)},
                                           context);
  if (reply.status == file::Status::session_expired) end(Phase::lost);
  co_return reply;
}

Task<file::Status> Lease::begin(bool ends_reclaim, client::CallContext context) {
  if (begun_) co_return file::Status::ok;
  const auto kept_seconds = static_cast<uint32_t>(lease_time_.ns * 3 / 2 / seconds(1).ns);
  const file::Reply reply =
      co_await call({}, op::BeginSession{session_, kept_seconds, claimant_, ends_reclaim}, context);
  begun_ |= reply.ok();
  co_return reply.status;
}

Task<void> Lease::end_reclaim(client::CallContext context) {
  must_end_reclaim_ = true;
  return renew(context);
}

Task<void> Lease::announce(file::Node node, client::CallContext context) {
  const auto found = open_files.find(node);
  if (found == open_files.end()) co_return;
  const file::Share share = found->second.granted_or_in_flight();
  file::Operation change = op::Open{.hold = next_hold(), .share = share};
  if (share == file::Share()) {
    open_files.erase(found);
    change = op::Close{next_hold()};
  }
  // If this fails, the leader forgets a closed file by itself, since no renewal names it.
  if (begun_ && phase_ == Phase::active) (void)co_await call(node, std::move(change), context);
}

Task<void> Lease::renew(client::CallContext context) {
  if (!begun_) co_return;
  op::RenewSession renewal{.hold = next_hold(), .ends_reclaim = must_end_reclaim_};
  const bool ends_reclaim = renewal.ends_reclaim;
  for (const auto& [node, file] : open_files) {
    if (node.snapshot == 0) renewal.open_files.push_back({node.inode, file.granted()});
  }
  file::Reply reply = co_await call({}, renewal, context, exports_revision_);
  if (reply.status == file::Status::exports_changed) {
    exports_revision_ = 0;
    reply = co_await call({}, std::move(renewal), context);
  }
  if (reply.ok() && ends_reclaim) must_end_reclaim_ = false;
  if (reply.status == file::Status::stale) end(Phase::abandoned);  // The file system has been removed.
  if (reply.ok()) co_await check_export(context);
}

Task<void> Lease::check_export(client::CallContext context) {
  if (exports_revision_ == 0) {
    const file::Reply reply = co_await call({}, op::Describe(), context);
    if (!reply.ok()) co_return;
    exports_revision_ = reply.config->exports_revision;
    if (file::find_export(reply.config->exports, peer_) != nullptr) {
      revoked_at_.reset();
    } else if (!revoked_at_) {
      revoked_at_ = files_.loop().now();
    }
  }
  if (open_files.empty() || !revoked_at_ || files_.loop().now() < *revoked_at_ + lease_time_) co_return;
  end(Phase::lost);
  (void)co_await call({}, op::EndSession{session_}, context);
}

Task<void> Lease::renew_regularly(std::shared_ptr<Lease> self, CancelToken cancel) {
  Loop& loop = self->files_.loop();
  const auto context = [&] { return client::CallContext{loop.now() + self->lease_time_, cancel}; };
  uint64_t own_hold = 0;
  for (Time used = loop.now(); self->phase_ == Phase::active && !cancel.cancelled();) {
    Deadline next(loop, loop.now() + kLeaderRenewalInterval, cancel);
    if (co_await self->ended_.wait(next.token()) || cancel.cancelled()) break;
    if (!self->open_files.empty() || self->sequence_ != own_hold) used = loop.now();
    if (used + self->lease_time_ < loop.now()) {
      self->end(Phase::released);
      break;
    }
    own_hold = self->sequence_ + (self->begun_ ? 1 : 0);
    co_await self->renew(context());
  }
  if (self->phase_ == Phase::released) (void)co_await self->call({}, op::EndSession{self->session_}, context());
}

}  // namespace cairn::nfs::v4
