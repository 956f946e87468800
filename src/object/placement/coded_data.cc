#include "object/placement/coded_data.h"

#include <utility>

#include "erasure/stripes.h"
#include "object/commits/commit.h"
#include "object/keys.h"
#include "object/records.h"

namespace cairn::object {

Result<erasure::StripeRun> stripes_of(const Base& base, const DataRef& data) {
  ASSERT(data.striping);
  const control::ErasureCode code = base.client.map().code_of(data.pool());
  if (!code) return Error(Errc::unavailable, "this node's cluster map doesn't have the object's pool yet");
  ASSERT(base.stripes != nullptr);
  const erasure::StripeRun run{.first = data.id.chunk(0), .code = code, .striping = data.striping, .size = data.size};
  const uint64_t in_last = data.size == 0 ? 0 : (data.size - 1) % run.stripe_bytes() + 1;
  if (data.size > erasure::kMaxStripes * run.stripe_bytes() ||
      in_last > uint64_t{code.data} * data.striping.last_fragment_bytes)
    return Error(Errc::corrupt, "an object's size doesn't fit its stripes");
  return run;
}

Task<Result<void>> delete_stripes(const Base& base, DataRef data) {
  CO_TRY(const erasure::StripeRun run, stripes_of(base, data));
  Result<void> first_error;
  for (uint32_t number = 0; number < run.count(); ++number) {
    const CancelToken cancel = base.background.token();
    if (cancel.cancelled()) co_return Error(cancel.reason());
    Result<void> deleted = co_await base.stripes->remove(run.at(number).id, cancel);
    if (first_error) first_error = std::move(deleted);
  }
  co_return first_error;
}

Task<Result<void>> queue_delete(const Base& base, DataRef data) {
  CO_TRY(stripes_of(base, data));
  Commit commit;
  commit.put(keys::garbage(base.wall.unix_ns(), data.id.lease()), GarbageRecord{.data = {data}}.encode());
  co_return co_await commit.run_unless_blocked(base, base.client.system_group(), base.background_call().deadline);
}

}  // namespace cairn::object
