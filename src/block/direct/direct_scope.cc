#include "block/direct_scope.h"

#include <algorithm>

#include "block/cluster/cluster_records.h"
#include "block/cluster/fence_barrier.h"
#include "block/direct/last_writer.h"
#include "block/gateways/gateway_wire.h"

namespace cairn::block {
namespace {

constexpr size_t kIdentityBytesOfKey = 8;
constexpr size_t kMaxGuestValueBytes = 256;
constexpr size_t kMaxJoinBytes = 8192;

std::string key_of_slot(Id128 slot) { return SessionRecord{.direct = DirectClient{.volume = slot}}.key(); }

}  // namespace

Id128 reader_identity(const srpc::PublicKey& key, Id128 identity) {
  for (size_t i = 0; i < kIdentityBytesOfKey; ++i) identity.bytes[i] = std::to_integer<uint8_t>(key[i]);
  return identity;
}

bool DirectScope::may_read(std::string_view record) const {
  if (record == ManagerRecord::key()) return true;
  const auto slot = Id128::parse(record.substr(record.rfind('/') + 1));
  if (slot && record == key_of_slot(reader_identity(key, *slot))) return true;
  return std::ranges::any_of(volumes, [&](Id128 volume) {
    // Whoever knows the id of the writer's session can end it.
    return (!read_only && record == key_of_slot(volume)) || record == writer_key(volume) ||
           record == last_guest_key(volume) || record == handover_key(volume);
  });
}

bool DirectScope::may_apply(const kv::Batch& batch) const {
  const auto is_own = [this](const std::string& record) {
    return std::ranges::any_of(
        volumes, [&](Id128 volume) { return record == last_guest_key(volume) || record == handover_key(volume); });
  };
  return !read_only && std::ranges::all_of(batch.conditions, is_own, &kv::Condition::key) &&
         std::ranges::all_of(batch.mutations, [&](const kv::Mutation& mutation) {
           return is_own(mutation.key) && mutation.value && mutation.value->size() <= kMaxGuestValueBytes;
         });
}

bool DirectScope::may_join(std::string_view gateway) const {
  if (gateway.size() > kMaxJoinBytes) return false;
  const Result<Gateway> decoded = decode_gateway(gateway);
  if (!decoded || !decoded->direct) return false;
  const DirectClient& client = *decoded->direct;
  if (std::ranges::count(volumes, client.volume) == 0) return false;
  return client.read_only ? client.identity == reader_identity(key, client.identity) : !read_only;
}

Task<bool> await_accepted_writes(Loop& loop, client::Client& client, CancelToken cancel) {
  co_return (co_await send_fence_barrier(loop, client, cancel)).empty();
}

}  // namespace cairn::block
