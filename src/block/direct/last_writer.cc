#include "block/direct/last_writer.h"

#include <set>
#include <utility>

#include "control/cluster_map.h"
#include "control/sealed.h"

namespace cairn::block {
namespace {

constexpr uint8_t kWriterType = 39;
constexpr uint8_t kWriterVersion = 1;

Result<DirectClient> decode_writer(std::string_view stored) {
  TRY(const std::string_view bytes, control::unseal(kWriterType, kWriterVersion, "a volume's last writer", stored));
  return DirectClient::decode(bytes);
}

}  // namespace

uint64_t generation_floor(const client::Client& client) {
  const control::GroupEntry* group = client.map().find_group(client.system_group());
  return group == nullptr ? 0 : group->losses_at_lost_writes * kGenerationsPerLoss;
}

std::string writer_key(Id128 volume) { return "gw/writer/" + volume.to_string(); }

std::string last_guest_key(Id128 volume) { return writer_key(volume) + "/guest"; }

std::string handover_key(Id128 volume) { return writer_key(volume) + "/offer"; }

Task<Result<std::optional<DirectClient>>> load_last_writer(client::Client& client, Id128 volume,
                                                           client::CallContext context) {
  CO_TRY(const auto stored, co_await client.kv_get(client.system_group(), writer_key(volume), context));
  if (!stored) co_return std::optional<DirectClient>();
  co_return decode_writer(*stored);
}

Task<Result<bool>> record_writer(client::Client& client, DirectClient writer, StoreBatch store,
                                 client::CallContext context) {
  const std::string key = writer_key(writer.volume);
  kv::Batch batch{.conditions = {{.key = key, .kind = kv::Condition::Kind::absent}},
                  .mutations = {{key, control::seal(kWriterType, kWriterVersion, writer.encode())}}};
  CO_TRY(const auto stored, co_await client.kv_get(client.system_group(), key, context));
  if (writer.generation < generation_floor(client)) co_return false;
  if (stored) {
    CO_TRY(const DirectClient last, decode_writer(*stored));
    if (last.generation > writer.generation) co_return false;
    if (last.generation == writer.generation) co_return last.identity == writer.identity;
    batch.conditions.front() = {.key = key, .kind = kv::Condition::Kind::equals, .value = *stored};
  }
  CO_TRY(co_await store(std::move(batch)));
  co_return true;
}

void forget_writers(const CatalogChange& change, kv::Batch& batch) {
  // A renamed volume's record goes, and comes back under another key.
  std::set<Id128> staying;
  for (const auto& [key, record] : change) {
    if (const auto* volume = get_if<VolumeRecord>(record.after)) staying.insert(volume->id);
  }
  for (const auto& [key, record] : change) {
    const auto* volume = get_if<VolumeRecord>(record.before);
    if (volume == nullptr || staying.contains(volume->id)) continue;
    batch.mutations.push_back({writer_key(volume->id), {}});
    batch.mutations.push_back({last_guest_key(volume->id), {}});
    batch.mutations.push_back({handover_key(volume->id), {}});
  }
}

}  // namespace cairn::block
