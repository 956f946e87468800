#include "block/lease_service.h"

#include <algorithm>

#include "block/cluster/cluster_records.h"
#include "control/map_history.h"
#include "replica/small_or_data.h"
#include "srpc/leased_client.h"

namespace cairn::block {

void LeaseService::register_with(srpc::Server& server) {
  server.register_method<methods::VolumesLease>(*this, &LeaseService::lease, {.max_concurrent = 256, .max_data = 0});
  server.register_method<methods::VolumesMap>(*this, &LeaseService::map, {.max_concurrent = 16, .max_data = 0});
}

Task<void> LeaseService::close() {
  closed_ = true;
  while (granting_ > 0) (void)co_await granted_.wait();
}

Task<Result<srpc::Message<methods::VolumesLeaseReply>>> LeaseService::lease(
    srpc::CallContext& /*call*/, srpc::Message<methods::VolumesLeaseRequest> request) {
  if (closed_) co_return Error(Errc::unavailable, "the node is stopping");
  const Time now = context_.loop.now();
  const Time until = std::min(Time{static_cast<int64_t>(request.meta.until_ns)}, now + kGatewayLease);
  if (request.meta.incarnation == incarnation_ && srpc::is_leased(request.meta.client) && until > now) {
    if (granting_++ == 0) granted_.reset();
    co_await context_.serve_until(request.meta.client, until);
    if (--granting_ == 0) granted_.set();
  }
  srpc::Message<methods::VolumesLeaseReply> reply;
  reply.meta.incarnation = incarnation_;
  reply.meta.now_ns = static_cast<uint64_t>(context_.loop.now().ns);
  reply.meta.map_epoch = context_.map().epoch;
  co_return reply;
}

Task<Result<srpc::Message<srpc::None>>> LeaseService::map(srpc::CallContext& call,
                                                          srpc::Message<srpc::None> /*request*/) {
  const std::string bytes = control::encode_inline(context_.map());
  srpc::Message<srpc::None> reply;
  CO_TRY(reply.data, co_await replica::metadata_chain(&call.pool, bytes, mem::Purpose::internal, call.cancel));
  co_return reply;
}

}  // namespace cairn::block
