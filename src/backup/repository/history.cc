#include "backup/repository/history.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "backup/repository/errors.h"
#include "base/bounded_clock.h"
#include "base/decimal.h"
#include "file/codec.h"
#include "reactor/parallel.h"

namespace cairn::backup::repo {
namespace {

Task<Result<std::string>> read_sealed(Bucket& bucket, std::string name) {
  VersionReader versions(bucket, name);
  for (;;) {
    CO_TRY(const auto body, co_await versions.next());
    if (!body) co_return Error(versions.found() ? Errc::corrupt : Errc::not_found);
    std::optional<std::string> plain = bucket.key().unseal(name, *body);
    if (!plain) continue;
    if (static_cast<uint8_t>(plain->front()) > kRecordVersion) {
      co_return Error(Errc::unsupported, fmt::format("{} has a later format; upgrade Cairn to read it", name));
    }
    co_return std::move(*plain);
  }
}

Task<Result<void>> write_sealed(Bucket& bucket, std::string name, std::string plain) {
  const std::string sealed = bucket.key().seal(name, plain);
  co_return co_await bucket.put(name, remote::Body(sealed), {.authenticated = true}, bucket.cancel());
}

// For a manifest that was not found. MinIO keeps listing one that most of its drives have lost.
Task<Result<Manifest>> read_again_if_listed(Bucket& bucket, BackupId id, Error missing) {
  CO_TRY(const StoredObject listed, co_await bucket.find(id.manifest_name()));
  if (listed.original() == nullptr) co_return std::move(missing);
  auto manifest = co_await read_manifest(bucket, id);
  if (manifest.code() != Errc::not_found) co_return std::move(manifest);
  CO_TRY(const StoredObject tombstone, co_await bucket.find(id.tombstone_name()));
  if (tombstone.original() != nullptr) co_return std::move(missing);
  co_return Error(Errc::corrupt, fmt::format("backup {}: its manifest {} is unreadable, although the remote lists it",
                                             id.to_string(), id.manifest_name()));
}

// For a backup that was not removed.
Task<Result<Manifest>> read_live_manifest(Bucket& bucket, BackupId id) {
  auto manifest = co_await read_manifest(bucket, id);
  if (manifest.code() == Errc::not_found) manifest = co_await read_again_if_listed(bucket, id, manifest.error());
  if (is_damaged_object(manifest.code())) bucket.report_damage(id.to_string(), manifest.error());
  co_return std::move(manifest);
}

Task<Result<void>> add_to_listing(Bucket& bucket, BackupId id, const History& history, OnRefusal on_refusal,
                                  BackupListing& listing) {
  const bool may_be_removed = history.at(id.sequence).tombstone.original() != nullptr;
  auto manifest = co_await (may_be_removed ? read_backup : read_live_manifest)(bucket, id);
  if (manifest) {
    // A corrupt tombstone looks like a forged one, which must not hide the backup.
    if (may_be_removed) {
      const Error cause(Errc::corrupt, fmt::format("backup {} may have been removed: its tombstone {} is corrupt",
                                                   id.to_string(), id.tombstone_name()));
      bucket.report_damage(id.to_string(), cause);
      listing.unreadable.push_back(cause.message());
      listing.has_corrupt = true;
    }
    BackupInfo info = co_await describe_backup(bucket, id, *manifest, history.at(id.sequence).manifest);
    listing.backups.push_back(std::move(info));
  } else if (is_damaged_object(manifest.code()) || manifest.code() == Errc::unsupported) {
    listing.unreadable.push_back(manifest.error().message());
    listing.has_corrupt = listing.has_corrupt || is_damaged_object(manifest.code());
  } else if (is_refused_object(manifest.code()) && on_refusal == OnRefusal::skip) {
    listing.unreadable.push_back(fmt::format("backup {}: {}", id.to_string(), manifest.error().message()));
  } else if (manifest.code() != Errc::not_found) {
    co_return std::move(manifest).error();
  }
  co_return Result<void>();
}

}  // namespace

Task<Result<History>> list_history(Bucket& bucket, std::string chain) {
  const std::string prefix = backups_prefix(chain);
  ObjectLister lister(bucket, prefix);
  History history;
  for (;;) {
    CO_TRY(auto object, co_await lister.next());
    if (!object) co_return std::move(history);
    const std::string_view rest = std::string_view(object->name).substr(prefix.size());
    const BackupId id{chain, parse_decimal(rest.substr(0, rest.find('.'))).value_or(0)};
    if (object->name == id.manifest_name()) {
      history[id.sequence].manifest = std::move(*object);
    } else if (object->name == id.tombstone_name()) {
      history[id.sequence].tombstone = std::move(*object);
    }
  }
}

Task<Result<Manifest>> read_manifest(Bucket& bucket, BackupId id) {
  auto plain = co_await read_sealed(bucket, id.manifest_name());
  if (plain) {
    if (auto manifest = Manifest::decode(*plain)) co_return std::move(*manifest);
  } else if (plain.code() == Errc::not_found) {
    co_return Error(Errc::not_found,
                    fmt::format("the remote has no backup {}; `cairn backup list` shows its backups", id.to_string()));
  } else if (plain.code() != Errc::corrupt) {
    co_return std::move(plain).error();
  }
  co_return Error(Errc::corrupt, fmt::format("backup {} cannot be read: its manifest {} is corrupt", id.to_string(),
                                             id.manifest_name()));
}

Task<Result<void>> write_manifest(Bucket& bucket, BackupId id, const Manifest& manifest) {
  const std::string name = id.manifest_name();
  const std::string plain = manifest.encode();
  auto created = co_await bucket.put_if_absent(name, bucket.key().seal(name, plain), {.authenticated = true});
  if (created.code() != Errc::condition_failed) co_return std::move(created);
  auto existing = co_await read_sealed(bucket, name);
  if (existing && *existing == plain) co_return Result<void>();
  if (existing.code() == Errc::corrupt) co_return co_await write_sealed(bucket, name, plain);
  if (!existing && existing.code() != Errc::not_found) co_return std::move(existing).error();
  co_return Error(Errc::unavailable,
                  fmt::format("a copy of this cluster has written backup {} first; the next backup begins a new chain",
                              id.to_string()));
}

Task<Result<std::optional<int64_t>>> read_tombstone(Bucket& bucket, BackupId id) {
  auto plain = co_await read_sealed(bucket, id.tombstone_name());
  if (!plain && plain.code() != Errc::not_found && plain.code() != Errc::corrupt) co_return std::move(plain).error();
  uint8_t version = 0;
  int64_t removed_unix_ns = 0;
  if (!plain || !file::decode(*plain, version, removed_unix_ns)) co_return std::optional<int64_t>();
  co_return std::optional(removed_unix_ns);
}

Task<Result<void>> write_tombstone(Bucket& bucket, BackupId id, int64_t removed_unix_ns) {
  return write_sealed(bucket, id.tombstone_name(), file::encode(kRecordVersion, removed_unix_ns));
}

Task<Result<Manifest>> read_backup(Bucket& bucket, BackupId id) {
  CO_TRY(const auto removed, co_await read_tombstone(bucket, id));
  if (removed) {
    co_return Error(Errc::not_found,
                    fmt::format("backup {} was removed; `cairn backup list` shows the others", id.to_string()));
  }
  co_return co_await read_live_manifest(bucket, id);
}

Task<Result<int64_t>> confirm_lock(Bucket& bucket, BackupId id, int64_t recorded_unix_ns, StoredObject listed) {
  if (recorded_unix_ns == 0 || recorded_unix_ns <= earliest_unix_ns(bucket.environment().wall))
    co_return recorded_unix_ns;
  if (listed.versions.empty()) {
    CO_TRY(listed, co_await bucket.find(id.manifest_name()));
  }
  remote::ListEntry version{.key = id.manifest_name()};  // the current one, if the listing hides it
  if (listed.original() != nullptr) version = *listed.original();
  auto retention = co_await bucket.retention_of(version);
  if (!retention && retention.code() != Errc::unsupported) co_return std::move(retention).error();
  if (!retention || !retention->has_value()) co_return int64_t{0};
  const int64_t until_unix_s = std::max<int64_t>((*retention)->until_unix_s, 0);
  co_return until_unix_s >= recorded_unix_ns / seconds(1).ns ? recorded_unix_ns : seconds(until_unix_s).ns;
}

Task<BackupInfo> describe_backup(Bucket& bucket, BackupId id, const Manifest& manifest, StoredObject listed) {
  BackupInfo info = manifest.to_info(id);
  const auto confirmed = co_await confirm_lock(bucket, id, info.locked_until_unix_ns, std::move(listed));
  info.locked_until_unix_ns = confirmed.value_or(0);
  co_return std::move(info);
}

Task<Result<BackupListing>> list_backups(Bucket& bucket, std::string chain, size_t newest, OnRefusal on_refusal) {
  CO_TRY(check_chain_id(chain));
  CO_TRY(const History history, co_await list_history(bucket, chain));
  const size_t limit = newest == 0 ? history.size() : newest;
  BackupListing listing;
  for (const auto& [sequence, listed] : history) {
    if (listed.tombstone.original() != nullptr) listing.tombstones.push_back(sequence);
  }
  if (history.empty()) {
    const Result<void> visible = co_await bucket.check_not_hidden(backups_prefix(chain));
    if (!visible && visible.code() != Errc::corrupt) co_return visible.error();
    if (!visible) listing.unreadable.push_back(visible.error().message());
  }
  for (auto next = history.rbegin(); next != history.rend() && listing.backups.size() < limit;) {
    std::vector<uint64_t> batch;
    for (; next != history.rend() && listing.backups.size() + batch.size() < limit; ++next) {
      if (next->second.manifest.original() != nullptr) batch.push_back(next->first);
    }
    const auto add = [&](size_t i) { return add_to_listing(bucket, {chain, batch[i]}, history, on_refusal, listing); };
    CO_TRY(co_await in_parallel(bucket.environment().loop, batch.size(), add));
  }
  std::ranges::sort(listing.backups, {}, &BackupInfo::sequence);
  std::ranges::sort(listing.unreadable);
  co_return std::move(listing);
}

}  // namespace cairn::backup::repo
