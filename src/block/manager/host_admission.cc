#include "block/manager/host_admission.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "block/direct/last_writer.h"
#include "block/gateways/gateway_numbers.h"
#include "block/manager/waiting.h"
#include "reactor/turn.h"

namespace cairn::block {

Task<Result<void>> HostAdmission::add_gateway(Gateway gateway, HostControl* host, CallContext context, bool is_node) {
  if (!term_.known()) co_return term_.known();
  CO_TRY(co_await wait_for_turn(loop_, &change_lock_, context));
  const Turn turn(change_lock_);
  if (!term_.known()) co_return term_.known();
  CO_TRY(co_await committer_.ensure_settled());
  ASSERT(committer_.settled());
  if (gateway.direct) co_return co_await add_direct(*std::move(gateway.direct), host, context);
  co_await hosts_.add_gateway(std::move(gateway), host, is_node, committer_.catalog());
  co_return Result<void>{};
}

Task<Result<void>> HostAdmission::add_direct(DirectClient client, HostControl* host, CallContext context) {
  ASSERT(change_lock_.available() == 0);
  const Id128 slot = client.slot();
  if (committer_.catalog().find(client.volume) != nullptr && !client.read_only) {
    context.deadline = std::min(context.deadline, loop_.now() + kCatalogStoreTimeout);
    const StoreBatch in_term = [this, context](kv::Batch batch) { return term_.store(std::move(batch), context); };
    CO_TRY(const bool is_last, co_await record_writer(client_, client, in_term, context));
    // To a writer that has been replaced, the volume is gone, also in later updates.
    if (!is_last) client.volume = {};
  }
  co_return co_await hosts_.add_direct(slot, std::move(client), host, committer_.catalog());
}

Task<void> HostAdmission::remove_gateway(uint16_t number, const HostControl* host) {
  (void)co_await change_lock_.take();
  const Turn turn(change_lock_);
  hosts_.await_hosts(committer_.catalog());
  co_await hosts_.remove_gateway(number, host);
}

Task<void> HostAdmission::remove_direct(Id128 slot) {
  (void)co_await change_lock_.take();
  const Turn turn(change_lock_);
  co_await hosts_.remove_direct(slot);
}

Task<void> HostAdmission::publish_leaders(WindowLeaders leaders, CancelToken cancel) {
  if (leaders == hosts_.paths().leaders() || !co_await change_lock_.take(1, cancel)) co_return;
  const Turn turn(change_lock_);
  if (!term_.known()) co_return;
  hosts_.set_leaders(std::move(leaders));
  co_await hosts_.publish_paths();
}

Task<Result<void>> HostAdmission::forget_gateway(uint16_t number, CallContext context) {
  if (hosts_.paths().serves(number)) {
    co_return Error(Errc::condition_failed, fmt::format("gateway {} is running: stop it first", number));
  }
  co_return co_await block::forget_gateway(client_, number, context);
}

}  // namespace cairn::block
