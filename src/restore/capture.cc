#include "restore/capture.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "backup/backup_manager.h"
#include "backup/jobs/records.h"
#include "base/hex.h"
#include "base/log.h"
#include "base/sha256.h"
#include "block/edit_steps.h"
#include "client/losses.h"
#include "client/outages.h"
#include "client/pagers.h"
#include "client_keys/key_store.h"
#include "file/catalog.h"
#include "file/floating/address_store.h"
#include "gateway/smb/share_catalog.h"
#include "kv/prefix_store.h"
#include "object/records.h"
#include "remote/registry.h"
#include "restore/backup_settings.h"
#include "restore/records.h"
#include "restore/replica_moves.h"

namespace cairn::restore {
namespace {

class Capture {
 public:
  Capture(const Services& services, backup::TreeReader* previous)
      : services_(services), client_(services.client), previous_tree_(previous) {}

  // What refers to others is read before them, so that a concurrent creation leaves no dangling reference.
  Task<Result<Archive>> run(int64_t previous_unix_ns) {
    save_layout();
    CO_TRY(save_volumes());
    CO_TRY(co_await save_client_keys());
    CO_TRY(co_await save_buckets());
    CO_TRY(co_await save_lost_buckets());
    if (services_.files != nullptr) {
      CO_TRY(co_await save_shares());
      CO_TRY(co_await save_file_systems());
    }
    if (services_.backups != nullptr) CO_TRY(co_await save_schedules());
    CO_TRY(const auto remotes, co_await save_remotes());
    CO_TRY(co_await save_copies(remotes));
    if (!archive_[Section::bucket].empty()) {
      CO_TRY(co_await load_previous());
      CO_TRY(co_await save_replicas(services_, previous_[Section::replica], archive_));
    }
    CO_TRY(const Records key_server, co_await scan(object::keys::kKeyServers));
    for (auto accounts = kAccountSections.rbegin(); accounts != kAccountSections.rend(); ++accounts) {
      CO_TRY(archive_[accounts->section], co_await scan(accounts->prefix));
    }
    // The saved keys could need settings that are gone.
    if (archive_[Section::key_server] != key_server) co_return Error(Errc::busy, "the key server is being changed");
    CO_TRY(co_await save_rollback(previous_unix_ns));
    co_return std::move(archive_);
  }

  Task<Result<Archive>> read_pull_settings() {
    CO_TRY(co_await save_buckets());
    CO_TRY(co_await save_remotes());
    CO_TRY(archive_[Section::encryption_key], co_await scan(object::keys::kEncryptionKeys));
    co_return std::move(archive_);
  }

 private:
  Task<Result<std::vector<remote::Remote>>> save_remotes() {
    CO_TRY(auto remotes, co_await remote::Registry(client_).list(services_.call()));
    for (const remote::Remote& one : remotes)
      archive_[Section::remote][one.settings.name] =
          encode_saved(SavedRemote{one.settings, one.sealing_key, one.created_unix_s});
    co_return remotes;
  }

  Task<Result<Records>> scan(std::string_view prefix) {
    Records records;
    const kv::ScanOptions range{.begin = std::string(prefix), .end = kv::prefix_end(prefix)};
    for (client::KeyPager pages(client_, client_.system_group(), range); pages.more();) {
      CO_TRY(auto items, co_await pages.next(services_.call()));
      for (kv::KeyValue& item : items) records[item.key.substr(prefix.size())] = std::move(item.value);
    }
    co_return records;
  }

  void save_layout() {
    const control::ClusterMap& map = client_.map();
    archive_[Section::cluster]["format"] = encode_saved(map.format);
    for (const control::NodeEntry& node : map.nodes) {
      archive_[Section::node][node.name.empty() ? node.id.to_string() : node.name] =
          fmt::format("address '{}', devices: {}", node.address,
                      std::ranges::count(map.devices, node.id, &control::DeviceEntry::node));
    }
    for (const control::PoolEntry& pool : map.pools) {
      if (pool.removed) continue;
      std::string& text = archive_[Section::pool][pool.name];
      text = pool.code == control::ErasureCode()
                 ? fmt::format("replicas: {}", pool.replicas != 0 ? pool.replicas : std::max(map.replicas, 1U))
                 : fmt::format("erasure code {}+{}", pool.code.data, pool.code.parity);
      if (!pool.device_class.empty()) text += ", device class " + pool.device_class;
      for (const std::string& name : pool.storage_classes) text += ", storage class " + name;
    }
  }

  Result<void> save_volumes() {
    const block::VolumeManager& manager = services_.volumes;
    TRY(manager.known());
    for (const auto& [name, volume] : manager.catalog().volumes) {
      if (block::is_staged(volume)) continue;
      archive_[Section::volume][name] = encode_saved(SavedSource{volume.id, std::string(manager.pool_of(volume))});
    }
    for (const auto& [name, target] : manager.catalog().targets) archive_[Section::target][name] = target.encode();
    return {};
  }

  // Only for the report: a key is bound to this cluster and to the ids of what it opens.
  Task<Result<void>> save_client_keys() {
    client_keys::KeyStore store(services_.clock, client_, services_.call());
    CO_TRY(const auto keys, co_await store.list());
    for (const client_keys::KeyRecord& key : keys) {
      std::string& text = archive_[Section::client_key][key.name];
      for (const client_keys::Resource& volume : key.volumes) text += " --volume " + volume.name;
      for (const client_keys::Resource& file_system : key.file_systems) text += " --fs " + file_system.name;
      if (key.read_only) text += " --read-only";
    }
    co_return Result<void>();
  }

  Task<Result<void>> save_buckets() {
    CO_TRY(const Records entries, co_await scan(object::keys::kBuckets));
    std::set<engine::GroupId> unreachable;  // Each costs only one timeout.
    for (const auto& [name, bytes] : entries) {
      CO_TRY(const auto entry, object::BucketRecord::decode(bytes));
      const engine::GroupId group = client_.group_of_key(entry.id);
      Result<object::BucketPtr> found = Errc::unavailable;
      if (!unreachable.contains(group)) found = co_await services_.objects.find_bucket(name, services_.object_call());
      if (client::is_unreachable(found.code())) unreachable.insert(group);
      if (found) {
        const object::Bucket& bucket = **found;
        CO_TRY(std::string config, object::encode_bucket_config(bucket.config));
        archive_[Section::bucket][name] = encode_saved(SavedBucket{
            bucket.id, bucket.info.pool, Freshness::current, bucket.info.user, bucket.info.owner, std::move(config)});
      } else if (found.code() != Errc::not_found) {
        CO_TRY(co_await keep_previous(Section::bucket, name, SavedBucket{.id = entry.id}));
      }
      co_await services_.clock.yield();
    }
    co_return Result<void>();
  }

  // Any lookup, such as that of save_buckets(), replaces a lost bucket's entry with a note that has no id.
  Task<Result<void>> save_lost_buckets() {
    CO_TRY(const Records notes, co_await scan(object::keys::kLostBuckets));
    for (const auto& [name, note] : notes) {
      const bool unused = !archive_[Section::bucket].contains(name);
      if (unused) CO_TRY(co_await keep_previous(Section::bucket, name, SavedBucket()));
      CO_TRY(co_await load_previous());
      const Section section = previous_[Section::lost_bucket].contains(name) ? Section::lost_bucket : Section::bucket;
      auto lost = decode_saved<SavedBucket>(previous_[section][name]);
      CO_TRY(const auto current, decode_saved<SavedBucket>(archive_[Section::bucket][name]));
      if (!lost || lost->id == current.id || lost->freshness == Freshness::unknown) continue;
      // A new bucket has its name. With the same remote, it is the restored one.
      if (const std::string remote = replication_remote(current);
          !remote.empty() && remote == replication_remote(*lost))
        continue;
      lost->freshness = Freshness::earlier;
      // The new bucket is gone too. If it has replicas, it may have been lost rather than deleted.
      const bool replaces = unused && replication_remote(current).empty();
      archive_[replaces ? Section::bucket : Section::lost_bucket][name] = encode_saved(*lost);
    }
    co_return Result<void>();
  }

  // What is missing after a recovery may never have been deleted. It is noted until its name is used again.
  Task<Result<void>> save_rollback(int64_t previous_unix_ns) {
    const uint64_t loss = client::last_loss(client_, client_.system_group());
    if (loss == 0) co_return Result<void>();
    CO_TRY(co_await load_previous());
    archive_[Section::cluster]["loss"] = encode_saved(loss);
    const bool recovered = previous_[Section::cluster]["loss"] != encode_saved(loss);
    Records notes = previous_[Section::rolled_back];
    for (const auto& [section, kind] : kNamedSections) {
      for (const auto& [name, record] : previous_[section]) {
        if (!recovered) break;
        SavedRollback note{previous_unix_ns};
        if (section == Section::volume || section == Section::file_system) {
          if (const auto source = decode_saved<SavedSource>(record)) note.source = source->id;
        }
        notes[SavedRollback::key(section, name)] = encode_saved(note);
      }
      for (const auto& [name, record] : archive_[section]) notes.erase(SavedRollback::key(section, name));
    }
    archive_[Section::rolled_back] = std::move(notes);
    co_return Result<void>();
  }

  Task<Result<void>> load_previous() {
    if (previous_tree_ == nullptr) co_return Result<void>();
    Result<Archive> read = co_await read_archive(*previous_tree_);
    previous_tree_ = nullptr;
    // A damaged backup must not prevent the one that replaces it.
    if (read.code() == Errc::corrupt) co_return Result<void>();
    CO_TRY(previous_, std::move(read));
    co_return Result<void>();
  }

  Task<Result<void>> save_shares() {
    CO_TRY(smb::Shares all, co_await smb::ShareCatalog(*services_.files, services_.call()).read());
    if (all.sid_cluster.is_zero()) all.sid_cluster = client_.map().cluster;
    all.is_split = false;
    if (all.revision > 0) archive_[Section::smb]["shares"] = smb::encode_shares(all);
    for (const smb::Share& share : all.shares) archive_[Section::share_name][share.name] = "share";
    for (const smb::Account& account : all.accounts) archive_[Section::smb_account_name][account.user] = "account";
    co_return Result<void>();
  }

  Task<Result<void>> save_file_systems() {
    // With one deadline for all, the last ones of a long list would count as unavailable.
    CO_TRY(const auto all, co_await file::Catalog(*services_.files).list({.cancel = services_.cancel}));
    for (const file::FileSystem& one : all) {
      SavedSource saved{one.id, one.pool};
      for (const file::Export& rule : one.config.exports)
        saved.exports.push_back(
            {rule.network, rule.read_only, rule.root_squash, rule.privileged_ports, rule.server_groups});
      archive_[Section::file_system][one.config.name] = encode_saved(saved);
      if (!one.available) CO_TRY(co_await keep_previous(Section::file_system, one.config.name, saved));
    }
    CO_TRY(const auto addresses, co_await file::AddressStore(client_).list(services_.call()));
    for (const file::FloatingAddress& address : addresses) archive_[Section::address][address.name] = "floating";
    co_return Result<void>();
  }

  Task<Result<void>> save_schedules() {
    CO_TRY(const auto all, co_await services_.backups->schedules(services_.call()));
    for (const backup::ScheduleStatus& status : all) {
      SavedSchedule saved{status.schedule};
      for (const auto& [name, value] : status.schedule.selection.labels) saved.labels.push_back({name, value});
      archive_[Section::schedule][status.schedule.name] = encode_saved(saved);
    }
    co_return Result<void>();
  }

  // A restore may know the remote by another name and URL, so the chain of the configuration identifies it.
  Task<Result<void>> save_copies(const std::vector<remote::Remote>& remotes) {
    CO_TRY(const Records records, co_await scan(backup::CopyRecord::kPrefix));
    std::map<Id128, std::string> chains;  // by remote
    std::vector<backup::CopyRecord> copies;
    for (const auto& [key, bytes] : records) {
      backup::CopyRecord copy;
      if (!backup::decode_manager_record(bytes, copy)) co_return Error(Errc::corrupt, "a backup record is corrupt");
      const auto at = std::ranges::find(remotes, copy.remote_id, &remote::Remote::id);
      if (copy.source.kind == backup::SourceKind::configuration) {
        chains[copy.remote_id] = copy.chain;
      } else if (at != remotes.end() && copy.has_backup_at(at->settings.url)) {
        copies.push_back(std::move(copy));
      }
    }
    for (const backup::CopyRecord& copy : copies)
      archive_[Section::offsite_copy][chains[copy.remote_id] + "/" + copy.source.id.to_string()] =
          encode_saved(copy.snapshot_unix_ns);
    co_return Result<void>();
  }

  // An outage of one pool must neither stop these backups nor drop its settings from them.
  template <typename Saved>
  Task<Result<void>> keep_previous(Section section, std::string name, Saved saved) {
    if (services_.cancel.cancelled()) co_return Error(Errc::cancelled);
    if (previous_tree_ != nullptr) {
      LOG(warn,
          "backup: can't read the settings of '{}'; unavailable buckets and file systems keep their last saved ones",
          name);
      CO_TRY(co_await load_previous());
    }
    const auto earlier = decode_saved<Saved>(previous_[section][name]);
    const bool known =
        earlier && (saved.id.is_zero() || earlier->id == saved.id) && earlier->freshness != Freshness::unknown;
    if (known) saved = *earlier;
    saved.freshness = known ? Freshness::earlier : Freshness::unknown;
    archive_[section][name] = encode_saved(saved);
    co_return Result<void>();
  }

  const Services& services_;
  client::Client& client_;
  backup::TreeReader* previous_tree_;  // null once it is read, or if there is none
  Archive previous_;
  Archive archive_;
};

}  // namespace

Task<Result<Archive>> capture_archive(Services services, backup::TreeReader& previous, int64_t previous_unix_ns) {
  Capture capture(services, &previous);
  co_return co_await capture.run(previous_unix_ns);
}

std::string replication_remote(const SavedBucket& bucket) {
  const auto config = object::decode_bucket_config(bucket.config);
  return config ? config->replication.remote : "";
}

Task<Result<std::set<std::string>>> list_pull_prerequisites(Services services, backup::TreeReader* saved,
                                                            std::set<Id128>& moving) {
  Archive archive;
  if (saved != nullptr) {
    CO_TRY(archive, co_await read_archive(*saved));
  } else {
    Capture capture(services, nullptr);
    CO_TRY(archive, co_await capture.read_pull_settings());
  }
  std::set<std::string> all;
  for (const auto& [name, record] : archive[Section::bucket]) {
    CO_TRY(const auto bucket, decode_saved<SavedBucket>(record));
    const auto config = object::decode_bucket_config(bucket.config);
    if (!config || config->replication.remote.empty()) continue;
    const std::string& remote = config->replication.remote;
    const std::string place =
        to_hex(sha256(file::encode(bucket.id, config->object_lock, remote, archive[Section::remote][remote])));
    all.insert(place);
    // The end of a move or scan needs a backup too, or restores would go on failing.
    auto replica =
        decode_saved<SavedReplica>(archive[Section::replica][bucket.id.to_string()]).value_or(SavedReplica());
    if (!replica.earlier_urls.empty() || replica.scanning || !replica.failed_key.empty()) moving.insert(bucket.id);
    if (saved == nullptr) replica.scanning = true;
    bool complete = saved != nullptr && replica.earlier_urls.empty();
    if (saved == nullptr && moving.contains(bucket.id)) {
      complete = co_await is_move_complete(services, name, bucket, replica);
      co_await read_replica_state(services, name, bucket, replica);
    }
    // So does new damage, or a restore would not report it.
    bool damaged = !replica.failed_key.empty();
    if (saved == nullptr && !moving.contains(bucket.id)) damaged = co_await is_replica_damaged(services, name, bucket);
    if (damaged) all.insert("damaged " + place);
    if (!replica.scanning) all.insert("scanned " + place);
    if (!replica.scanning && replica.failed_key.empty()) all.insert("sent " + place);
    if (complete) all.insert("complete " + place);
    co_await services.clock.yield();
  }
  if (all.empty()) co_return all;
  // A pull encrypts each version with the key that it had.
  // After a rewrap, the old record may need a transit key that is about to be deleted.
  for (const auto& [name, record] : archive[Section::encryption_key]) all.insert("key " + to_hex(sha256(record)));
  co_return all;
}

}  // namespace cairn::restore
