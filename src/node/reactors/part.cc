#include "node/reactors/part.h"

#include <unistd.h>

#include <optional>
#include <utility>

#include "cluster/join/token.h"

namespace cairn::node {
namespace {

srpc::KeyRing keys_of(const Part::Shared& shared) {
  srpc::KeyRing keys(shared.directory.cluster_keys());
  keys.set_enabled(shared.platform.settings.srpc_keys == "required");
  keys.allow_client_tls();
  if (shared.map.is_cluster()) keys.set_guest(cluster::guest_key_of(keys.proving()));
  return keys;
}

StorageNode::Options storage_options(const Part::Shared& shared, uint32_t index, const srpc::KeyRing* keys) {
  const uint64_t cache = shared.resources.engine_cache_bytes / shared.resources.reactors;
  return {.node = shared.directory.identity().node_id,
          .life = shared.life,
          .poll_group = static_cast<uint16_t>(index),
          .map = shared.map,
          .shard = {.cache_bytes = cache,
                    .dirty_bytes = cache / 4 * 3,
                    .map_bytes = shared.resources.engine_map_bytes / shared.resources.reactors,
                    .checkpoint_interval = shared.platform.settings.engine_checkpoint_interval,
                    .discard = shared.platform.settings.engine_discard == "auto",
                    .scrub_interval = shared.platform.settings.engine_scrub_interval,
                    .index_quota = &shared.index_quota},
          .keys = keys,
          .owner = shared.platform.settings.srpc_keys == "auto" ? std::optional(::geteuid()) : std::nullopt,
          .change_log_bytes = shared.platform.settings.store_change_log,
          .copying_reactors = &shared.copying_reactors};
}

}  // namespace

Part::Part(const Shared& shared, Core core)
    : PartBase(shared.platform, std::move(core), keys_of(shared), shared.directory.identity().node_id),
      remotes_(remote::make_curl_factory(shared.remote_transfers, reactor(), shared.wall_clock)),
      devices_({reactor(), index(), shared.resources.reactors, shared.store, shared.helpers}, storage_),
      storage_({reactor(), registry(), pool(), shared.wall_clock, transports(), &lease_clock_, &shared.file_cache},
               storage_options(shared, index(), key_ring())) {
  transports().follow(shared.map);
  key_copy_ = shared.store.view("flush/", shared.helpers, reactor(), key_copy_registry_, "");
  storage_.set_key_copy(*key_copy_);
}

void Part::replace_keys(std::vector<srpc::SharedKey> next) {
  keys().replace(std::move(next));
  if (keys().guest()) keys().set_guest(cluster::guest_key_of(keys().proving()));
}

void Part::require_keys() {
  keys().set_enabled(true);
  keys().set_guest(cluster::guest_key_of(keys().proving()));
  storage_.server().close_unauthenticated();
  follow_encryption();
}

void Part::follow_encryption() {
  const bool was_required = transports().requires_auto_tls();
  transports().follow(storage_.client().map());
  if (transports().requires_auto_tls() && !was_required) storage_.server().close_plain();
}

}  // namespace cairn::node
