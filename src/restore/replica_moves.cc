#include "restore/replica_moves.h"

#include <algorithm>
#include <utility>

#include "object/records.h"
#include "object/replication.h"
#include "restore/backup_settings.h"
#include "restore/capture.h"
#include "restore/replica_sample.h"

namespace cairn::restore {

Task<void> read_replica_state(const Services& services, std::string name, SavedBucket bucket, SavedReplica& replica) {
  object::Replication* const replication = services.objects.replication();
  if (replication == nullptr || bucket.freshness != Freshness::current) co_return;
  const auto status = co_await replication->status(name, services.object_call(bucket.id));
  if (!status || !status->configured) co_return;
  replica.scanning = status->scanning;
  replica.failed_key = status->failures.empty() ? "" : status->failures.front().key;
  if (status->has_lost_replicas) replica.failed_key = SavedReplica::kLostAtRemote;
  const auto first = co_await services.objects.list_versions(name, {.max_keys = 100}, services.object_call(bucket.id));
  if (!first) co_return;
  replica.has_versions = std::ranges::any_of(first->objects, [](const object::ObjectInfo& info) {
    const object::ReplicationState state = info.replication.state;
    return !info.delete_marker && state != object::ReplicationState::none && state != object::ReplicationState::replica;
  });
}

Task<bool> is_replica_damaged(const Services& services, std::string name, SavedBucket bucket) {
  object::Replication* const replication = services.objects.replication();
  if (replication == nullptr || bucket.freshness != Freshness::current) co_return false;
  const auto status = co_await replication->status(std::move(name), services.object_call(bucket.id));
  if (!status || !status->configured) co_return false;
  co_return !status->failures.empty() || status->has_lost_replicas;
}

Task<bool> is_move_complete(const Services& services, std::string name, SavedBucket bucket, SavedReplica& replica) {
  object::Replication* const replication = services.objects.replication();
  const auto config = object::decode_bucket_config(bucket.config);
  if (replication == nullptr || !config || bucket.freshness != Freshness::current) co_return false;
  const auto sends_existing = [&](const object::ReplicationRule& rule) {
    return rule.enabled && (config->replication.scans_all || rule.existing_objects == true);
  };
  const int64_t scanned_unix_ns = std::exchange(replica.scanned_unix_ns, 0);
  if (std::ranges::none_of(config->replication.rules, sends_existing)) co_return false;
  const auto status = co_await replication->status(std::move(name), services.object_call(bucket.id));
  if (!status || !status->configured || status->scanning) co_return false;
  replica.scanned_unix_ns = scanned_unix_ns != 0 ? scanned_unix_ns : services.wall_clock.unix_ns();
  if (status->failed > 0 || status->truncated) co_return false;
  // A busy bucket always has pending versions, but those of the scan are older than its end.
  co_return status->pending == 0 || status->oldest_pending_unix_ns > replica.scanned_unix_ns;
}

Task<Result<void>> save_replicas(const Services& services, Records previous, Archive& archive) {
  const Records& remotes = archive[Section::remote];
  for (const Section section : {Section::bucket, Section::lost_bucket}) {
    for (const auto& [name, record] : archive[section]) {
      CO_TRY(const auto bucket, decode_saved<SavedBucket>(record));
      auto replica = decode_saved<SavedReplica>(previous[bucket.id.to_string()]).value_or(SavedReplica());
      // A move begins with the removal of the rules, so the record outlives them.
      if (const auto found = remotes.find(replication_remote(bucket)); found != remotes.end()) {
        CO_TRY(const auto remote, decode_saved<SavedRemote>(found->second));
        if (replica.url != remote.settings.url) {
          if (!replica.url.empty()) replica.earlier_urls.push_back(replica.url);
          replica.url = remote.settings.url;
          replica.scanned_unix_ns = 0;
          std::erase(replica.earlier_urls, replica.url);
          const auto config = object::decode_bucket_config(bucket.config);
          replica.scanning =
              config && std::ranges::any_of(config->replication.rules, &object::ReplicationRule::enabled);
        }
        co_await read_replica_state(services, name, bucket, replica);
        const auto sample = co_await sample_replicas(services, name, bucket, archive[Section::bucket].size());
        const std::string sample_name = sample_record_name(bucket.id);
        archive[Section::replica][sample_name] = sample ? *sample : previous[sample_name];
        const auto count = co_await count_replicas(services, name, bucket);
        const std::string count_name = count_record_name(bucket.id);
        archive[Section::replica][count_name] = count ? *count : previous[count_name];
      }
      if (!replica.earlier_urls.empty()) {
        const bool complete = co_await is_move_complete(services, name, bucket, replica);
        if (complete) replica.earlier_urls.clear();
      }
      if (!replica.url.empty()) archive[Section::replica][bucket.id.to_string()] = encode_saved(replica);
      co_await services.clock.yield();
    }
  }
  co_return Result<void>();
}

}  // namespace cairn::restore
