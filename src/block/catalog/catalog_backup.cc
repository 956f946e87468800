#include "block/catalog_backup.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "block/targets/member_numbers.h"
#include "client/losses.h"
#include "client/pagers.h"
#include "kv/batch.h"
#include "kv/prefix_store.h"

namespace cairn::block {
namespace {

constexpr const char* kBackupVersionKey = "L/backups";
constexpr const char* kBackupsExistKey = "L/backups-exist";
constexpr const char* kBackupsRestoredKey = "L/backups-restored";
constexpr std::string_view kBackups = "L/backup/";
constexpr size_t kBackupDigits = 20;

// By key. Unlike a Catalog, they need not fit together, which they don't after a crash within a restore.
using LooseRecords = std::map<std::string, Record>;

std::string backup_key(uint64_t family, uint64_t version) {
  return fmt::format("{}{:020}{:020}", kBackups, family, version);
}

std::vector<kv::Batch> in_batches(std::vector<kv::Mutation> mutations) {
  std::vector<kv::Batch> batches;
  size_t bytes = 0;
  for (kv::Mutation& mutation : mutations) {
    const size_t size =
        sizeof(kv::MutationHeader) + mutation.key.size() + (mutation.value ? mutation.value->size() : 0);
    if (batches.empty() || bytes + size > kv::kMaxBatchBytes / 2) {
      batches.emplace_back();
      bytes = 0;
    }
    bytes += size;
    batches.back().mutations.push_back(std::move(mutation));
  }
  return batches;
}

Task<Result<LooseRecords>> read_records(client::Client& client, engine::GroupId group, std::string prefix,
                                        client::CallContext context) {
  LooseRecords records;
  for (client::KeyPager pages(client, group, {.begin = prefix + "v", .end = prefix + "w"}); pages.more();) {
    CO_TRY(const auto items, co_await pages.next(context));
    for (const kv::KeyValue& item : items) {
      const std::string key = item.key.substr(prefix.size());
      CO_TRY(records[key], decode_record(key, item.value));
    }
  }
  co_return records;
}

std::set<Id128> volumes_among(const LooseRecords& records) {
  std::set<Id128> ids;
  for (const auto& [key, record] : records) {
    if (const auto* volume = std::get_if<VolumeRecord>(&record)) ids.insert(volume->id);
  }
  return ids;
}

void replace_family(LooseRecords& records, const CatalogBackup::Family& backup) {
  std::set<Id128> members;  // one may have come from another family
  for (const Record& record : backup.records) {
    if (const auto* volume = std::get_if<VolumeRecord>(&record)) members.insert(volume->id);
  }
  std::erase_if(records, [&](const auto& item) {
    if (const auto* layer = std::get_if<LayerRecord>(&item.second)) return layer->id.family == backup.family;
    if (const auto* snapshot = std::get_if<SnapshotRecord>(&item.second)) return members.contains(snapshot->volume);
    const auto* volume = std::get_if<VolumeRecord>(&item.second);
    return volume != nullptr && (volume->layer.family == backup.family || members.contains(volume->id));
  });
  for (const Record& record : backup.records) {
    // The catalog has forgotten that this one was renamed or removed.
    if (auto holder = records.extract(key_of(record))) {
      if (auto* volume = std::get_if<VolumeRecord>(&holder.mapped())) {
        volume->name = volume->name.substr(0, 24) + "-" + volume->id.to_string();
        records[volume->key()] = *volume;
      }
    }
    records[key_of(record)] = record;
  }
}

void drop_remains_of_volumes(LooseRecords& records) {
  const std::set<Id128> volumes = volumes_among(records);
  std::erase_if(records, [&](const auto& item) {
    if (const auto* snapshot = std::get_if<SnapshotRecord>(&item.second)) return !volumes.contains(snapshot->volume);
    const auto* reservation = std::get_if<ReservationRecord>(&item.second);
    return reservation != nullptr && !volumes.contains(reservation->volume);
  });
  for (auto& [key, record] : records) {
    auto* target = std::get_if<TargetRecord>(&record);
    if (target == nullptr) continue;
    for (const auto members = target->members; const auto& [number, volume] : members) {
      if (!volumes.contains(volume)) detach_member(*target, volume);
    }
  }
}

// Any registrant may have been preempted since. All lose their registrations to a placeholder that holds the
// reservation, so hosts must arbitrate again, as after the death of a holder. No key stays, because multipath software
// registers again by itself while it finds its key.
void revoke_registrations(LooseRecords& records) {
  const Registrant placeholder{.host = "nvme:" + std::string(32, 'f'), .key = UINT64_MAX};
  for (auto& [key, record] : records) {
    auto* reservation = std::get_if<ReservationRecord>(&record);
    if (reservation == nullptr || reservation->state.registrants.empty() || reservation->state.is_spc2()) continue;
    ReservationState& state = reservation->state;
    if (state.type == ReservationType::none) state.type = ReservationType::write_exclusive_registrants;
    if (state.type < ReservationType::write_exclusive_all) state.holder = placeholder.host;
    state.registrants = {placeholder};
    state.keep_through_power_loss = true;  // The nodes that are left have often restarted.
    ++state.generation;
    LOG(warn, "volume {} may have lost a preemption; its hosts must register again, and preempt the key {:#x}",
        reservation->volume.to_string(), placeholder.key);
  }
}

// New keys come first, so that no volume is lost if the last batches are.
std::vector<kv::Mutation> mutations_between(const LooseRecords& from, const LooseRecords& to) {
  std::vector<kv::Mutation> mutations;
  for (const auto& [key, record] : to) {
    if (!from.contains(key)) mutations.push_back({key, encode(record)});
  }
  for (const auto& [key, record] : from) {
    const auto now = to.find(key);
    if (now == to.end()) {
      mutations.push_back({key, std::nullopt});
    } else if (now->second != record) {
      mutations.push_back({key, encode(now->second)});
    }
  }
  return mutations;
}

}  // namespace

Task<Result<bool>> CatalogBackup::is_restored(client::Client& client, CallContext context) {
  if (client::last_loss(client, client.system_group()) == 0) co_return true;
  CO_TRY(const auto mark, co_await client.kv_get(client.system_group(), kBackupsRestoredKey, context));
  co_return client::loss_in_mark(mark) >= client::last_loss(client, client.system_group());
}

bool CatalogBackup::is_outdated() const { return loss_ != client::last_loss(client_, client_.system_group()); }

Task<Result<void>> CatalogBackup::restore(CallContext context) {
  const engine::GroupId system = client_.system_group();
  CO_TRY(const auto exist, co_await client_.kv_get(system, kBackupsExistKey, context));
  any_exist_ = exist.has_value();
  const uint64_t loss = client::last_loss(client_, system);
  CO_TRY(const auto text, co_await client_.kv_get(system, kBackupVersionKey, context));
  const std::optional<uint64_t> version = parse_decimal(text.value_or("0"));
  if (!version) co_return Error(Errc::corrupt, "the version of the volume catalog's backups is malformed");
  version_ = *version;
  CO_TRY(const bool restored, co_await is_restored(client_, context));
  if (!restored) CO_TRY(co_await restore_families(loss, context));
  loss_ = loss;
  co_return Result<void>{};
}

Task<Result<void>> CatalogBackup::restore_families(uint64_t loss, CallContext context) {
  CO_TRY(const LooseRecords stored, co_await read_records(client_, client_.system_group(), "", context));
  std::set<control::PoolId> pools;
  for (const auto& [key, record] : stored) {
    if (const auto* layer = std::get_if<LayerRecord>(&record)) pools.insert(layer->id.pool());
    if (const auto* volume = std::get_if<VolumeRecord>(&record)) pools.insert(volume->layer.pool());
  }
  Families newest;
  for (engine::GroupId group; group.value < client_.group_count(); ++group) {
    if (!pools.contains(client_.map().find_group(group)->pool)) continue;
    // A single node must start without a device. It has backups only if its key copy had failed.
    const Result<void> searched = co_await find_newer(group, newest, context);
    if (!searched && searched.code() != Errc::device_fenced) co_return searched;
  }
  std::map<uint64_t, const Family*> by_version;
  for (const auto& [family, backup] : newest) by_version[backup.version] = &backup;
  LooseRecords records = stored;
  for (const auto& [version, backup] : by_version) replace_family(records, *backup);
  drop_remains_of_volumes(records);
  CO_TRY(const auto mark, co_await client_.kv_get(client_.system_group(), kBackupsRestoredKey, context));
  // A single node's key copy replaces a lost device without a recovery, and has every preemption.
  const control::GroupEntry* system = client_.map().find_group(client_.system_group());
  if (std::min(system->lost_writes, system->recovered) > client::loss_in_mark(mark)) revoke_registrations(records);
  std::vector<kv::Mutation> mutations = mutations_between(stored, records);
  if (!mutations.empty())
    LOG(warn, "the volume catalog has gone back; restoring {} records from its backups", mutations.size());
  // Above all versions that the system group has forgotten.
  version_ = std::max(version_, loss << 32);
  any_exist_ = true;
  mutations.push_back({kBackupsExistKey, ""});
  mutations.push_back({kBackupVersionKey, std::to_string(version_)});
  mutations.push_back({kBackupsRestoredKey, std::to_string(loss)});
  for (kv::Batch& batch : in_batches(std::move(mutations))) CO_TRY(co_await store_(std::move(batch), context));
  co_return Result<void>{};
}

Task<Result<void>> CatalogBackup::find_newer(engine::GroupId group, Families& newest, CallContext context) {
  const size_t key_bytes = backup_key(0, 0).size();
  const kv::ScanOptions range{.begin = std::string(kBackups), .end = kv::prefix_end(kBackups), .max_items = 1};
  for (client::KeyPager pages(client_, group, range, client::KeyPager::End::empty_page); pages.more();) {
    CO_TRY(const auto items, co_await pages.next(context));
    if (items.empty()) break;
    const std::string& key = items.front().key;
    pages.skip_to(kv::prefix_end(key.substr(0, key_bytes)));
    if (key.size() != key_bytes) continue;  // incomplete
    const auto family = parse_decimal(key.substr(kBackups.size(), kBackupDigits));
    const auto version = parse_decimal(key.substr(kBackups.size() + kBackupDigits));
    if (!family || !version) co_return Error(Errc::corrupt, "a backup of the volume catalog has a malformed key");
    if (*version <= (newest.contains(*family) ? newest.at(*family).version : version_)) continue;
    CO_TRY(const LooseRecords records, co_await read_records(client_, group, key, context));
    // An earlier manager may still be erasing it, from this key on.
    CO_TRY(const auto complete, co_await client_.kv_get(group, key, context));
    if (!complete) continue;
    Family& backup = newest[*family];
    backup = {*family, *version};
    for (const auto& item : records) backup.records.push_back(item.second);
  }
  co_return Result<void>{};
}

Task<Result<CatalogBackup::Family>> CatalogBackup::take(const Catalog& catalog, uint64_t family, CallContext context) {
  Family backup{family, ++version_};
  for (auto at = catalog.layers.lower_bound({family, 0}); at != catalog.layers.end() && at->first.family == family;
       ++at)
    backup.records.emplace_back(at->second);
  for (const auto& [name, volume] : catalog.volumes) {
    if (volume.layer.family != family) continue;
    backup.records.emplace_back(volume);
    for (const SnapshotRecord* snapshot : catalog.snapshots_of(volume.id)) backup.records.emplace_back(*snapshot);
  }
  any_exist_ = true;
  kv::Batch batch{.conditions = {},
                  .mutations = {{kBackupVersionKey, std::to_string(version_)}, {kBackupsExistKey, ""}}};
  CO_TRY(co_await store_(std::move(batch), context));
  co_return backup;
}

Task<Result<void>> CatalogBackup::write(const Family& backup, engine::GroupId group, CallContext context) {
  const std::string key = backup_key(backup.family, backup.version);
  std::vector<kv::Mutation> mutations;
  mutations.reserve(backup.records.size() + 1);
  for (const Record& record : backup.records) mutations.push_back({key + key_of(record), encode(record)});
  mutations.push_back({key, ""});
  for (kv::Batch& batch : in_batches(std::move(mutations)))
    CO_TRY(co_await client_.kv_batch(group, std::move(batch), mem::Purpose::internal, context));
  co_return co_await erase(group, backup_key(backup.family, 0), key, context);
}

Task<Result<void>> CatalogBackup::erase(engine::GroupId group, std::string begin, std::string end,
                                        CallContext context) {
  for (client::KeyPager pages(client_, group, {.begin = std::move(begin), .end = std::move(end), .keys_only = true});
       pages.more();) {
    CO_TRY(const auto items, co_await pages.next(context));
    if (items.empty()) break;
    // Proves that these are not the backups of a later manager.
    CO_TRY(co_await store_({}, context));
    if (is_outdated()) co_return Error(Errc::unavailable, "the volume catalog has gone back");
    kv::Batch batch;
    for (const kv::KeyValue& item : items) batch.mutations.push_back({item.key, std::nullopt});
    CO_TRY(co_await client_.kv_batch(group, std::move(batch), mem::Purpose::internal, context));
  }
  co_return Result<void>{};
}

Task<Result<void>> CatalogBackup::erase_all(client::Outages& outages, CancelToken cancel) {
  Result<void> first_error;
  for (engine::GroupId group; group.value < client_.group_count() && !cancel.cancelled(); ++group) {
    if (client_.map().is_coded(group)) continue;
    Result<void> done = outages.check(group);
    if (done) done = co_await erase(group, std::string(kBackups), kv::prefix_end(kBackups), {.cancel = cancel});
    co_await outages.note(group, done.code(), cancel);
    if (first_error) first_error = std::move(done);
  }
  if (cancel.cancelled()) co_return Error(cancel.reason());
  CO_TRY(std::move(first_error));
  kv::Batch batch{.conditions = {}, .mutations = {{kBackupsExistKey, std::nullopt}}};
  CO_TRY(co_await store_(std::move(batch), {.cancel = cancel}));
  any_exist_ = false;
  co_return Result<void>{};
}

}  // namespace cairn::block
