#include "gateway/smb/cluster_lock.h"

#include <utility>

namespace cairn::smb {
namespace {

constexpr uint32_t kLockLeaseSeconds = 8;
constexpr Duration kLockSafeTime = seconds(kLockLeaseSeconds - 1);
constexpr Duration kLockRenewalInterval = milliseconds(500);

}  // namespace

// The cluster's id is as random as that of any other file system.
ClusterLock::ClusterLock(file::FileClient& files, Id128 cluster)
    : files_(files), file_system_(cluster), session_(files.new_id()) {}

Task<file::Reply> ClusterLock::call(file::Node node, file::Operation operation, client::CallContext context) {
  return files_.call(
      {.file_system = file_system_, .node = node, .caller = {.trusted = true}, .operation = std::move(operation)},
      context);
}

Task<file::Status> ClusterLock::take(client::CallContext context) {
  namespace op = file::op;
  file::Reply found = co_await call({}, op::Lookup{"ctdb"}, context);
  if (!found.ok()) {
    (void)co_await call({}, op::Format{.chunk_family = files_.loop().rng().next() >> 9}, context);
    found = co_await call({}, op::Create{.name = "ctdb", .reuse = true}, context);
    if (!found.ok()) co_return found.status;
  }
  for (;;) {
    renewed_ = files_.loop().now();
    file::Reply reply = co_await call({}, op::BeginSession{session_, kLockLeaseSeconds}, context);
    if (reply.ok()) reply = co_await call({}, op::RenewSession{{session_}}, context);
    const file::Lock whole_file{.session = session_, .kind = file::Lock::Kind::exclusive};
    if (reply.ok()) reply = co_await call(found.node, op::SetLock{whole_file}, context);
    // An election may have used up the lease.
    const bool is_late = reply.ok() && files_.loop().now() > renewed_ + kLockSafeTime / 2;
    if (!is_late && reply.status != file::Status::session_expired) co_return reply.status;
  }
}

Task<void> ClusterLock::hold(CancelToken cancel) {
  Loop& loop = files_.loop();
  while (co_await loop.sleep(kLockRenewalInterval, cancel)) {
    const Time sent = loop.now();
    const client::CallContext context{.deadline = renewed_ + kLockSafeTime, .cancel = cancel};
    if (!(co_await call({}, file::op::RenewSession{{session_}}, context)).ok()) co_return;
    renewed_ = sent;
  }
}

Task<void> ClusterLock::release() {
  (void)co_await call({}, file::op::EndSession{session_}, {.deadline = files_.loop().now() + seconds(1)});
}

}  // namespace cairn::smb
