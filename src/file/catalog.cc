#include "file/catalog.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/log.h"
#include "base/printable.h"
#include "client/losses.h"
#include "client/outages.h"
#include "client/pagers.h"
#include "control/pool_names.h"
#include "control/sealed.h"
#include "file/catalog_key.h"
#include "file/codec.h"
#include "file/exports.h"
#include "file/snapshots/stored_records.h"
#include "kv/prefix_store.h"

namespace cairn::file {
namespace {

constexpr uint8_t kEntryType = 75;
constexpr uint8_t kEntryVersion = 1;
constexpr uint8_t kLabeledEntryVersion = 2;
constexpr size_t kMaxCatalogNameBytes = 63;

struct CatalogEntry {
  Id128 id{};
  ResourceLabels labels{};
};

// The id; with labels, a list of their names and values in turn follows.
std::string seal_entry(const CatalogEntry& entry) {
  if (entry.labels.empty()) return control::seal(kEntryType, kEntryVersion, encode(entry.id));
  std::vector<std::string> texts;
  for (const auto& [name, value] : entry.labels) texts.insert(texts.end(), {name, value});
  return control::seal(kEntryType, kLabeledEntryVersion, encode(entry.id, texts));
}

Result<CatalogEntry> unseal_entry(std::string_view sealed) {
  TRY(const std::string_view bytes, control::unseal(kEntryType, kLabeledEntryVersion, "file system name", sealed));
  CatalogEntry entry;
  std::vector<std::string> texts;
  if (!decode(bytes, entry.id) && (!decode(bytes, entry.id, texts) || texts.size() % 2 != 0))
    return Error(Errc::corrupt, "file system name: can't be parsed");
  for (size_t i = 0; i < texts.size(); i += 2) entry.labels.emplace(texts[i], texts[i + 1]);
  return entry;
}

Result<Id128> id_in_entry(std::string_view sealed) {
  TRY(const CatalogEntry entry, unseal_entry(sealed));
  return entry.id;
}

std::string pool_of_file_system(const control::ClusterMap& map, Id128 id) {
  const std::optional<control::PoolId> pool = control::pool_of_keyed_id(map, id);
  return std::string(pool ? control::name_of(map, *pool) : "");
}

// Such names go into paths, commands and other programs' configuration files as they are.
Result<void> check_catalog_name(std::string_view what, std::string_view name, std::string_view punctuation) {
  const auto is_alphanumeric = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
  };
  if (!name.empty() && name.size() <= kMaxCatalogNameBytes && is_alphanumeric(name.front()) &&
      std::ranges::all_of(name, [&](char c) { return is_alphanumeric(c) || punctuation.contains(c); })) {
    return {};
  }
  return Error(Errc::invalid_argument,
               fmt::format("the name of {} must have 1 to {} letters, digits or characters of '{}', and begin with a "
                           "letter or a digit",
                           what, kMaxCatalogNameBytes, punctuation));
}

Error no_file_system(const std::string& name) {
  return {Errc::not_found, fmt::format("there is no file system '{}'; 'cairn fs list' shows all", printable(name))};
}

Result<void> as_result(Status status, const std::string& name) {
  switch (status) {
    case Status::ok:
      return {};
    case Status::stale:
      return no_file_system(name);
    case Status::no_space:
      return Error(Errc::no_space, "the pool is full: delete data or add a device");
    case Status::unavailable:
      return Error(Errc::unavailable, fmt::format("file system '{}' does not respond; see 'cairn health'", name));
    default:
      return Error(Errc::io_error, fmt::format("file system '{}': {}; see 'cairn status' and the node's log", name,
                                               std::strerror(errno_of(status))));
  }
}

}  // namespace

Result<void> check_file_system_name(std::string_view name) { return check_catalog_name("a file system", name, "._-"); }

std::vector<Export> default_exports() { return {{.network = "127.0.0.0/8"}, {.network = "::1/128"}}; }

Task<Result<std::optional<std::string>>> Catalog::read_entry(const std::string& name, CallContext context) {
  if (name.size() > kMaxCatalogNameBytes) co_return std::optional<std::string>();
  co_return co_await files_.client().kv_get(files_.client().system_group(), catalog_key(name), context);
}

Task<Result<void>> Catalog::replace_entry(const std::string& name, std::optional<std::string> old,
                                          std::optional<std::string> entry, CallContext context) {
  using Kind = kv::Condition::Kind;
  const auto purpose = entry ? mem::Purpose::client : mem::Purpose::internal;
  kv::Batch batch{.conditions = {{catalog_key(name), old ? Kind::equals : Kind::absent, old.value_or("")}},
                  .mutations = {{catalog_key(name), std::move(entry)}}};
  co_return co_await files_.client().kv_batch(files_.client().system_group(), std::move(batch), purpose, context);
}

Task<Result<FileSystem>> Catalog::describe(const std::string& name, std::optional<std::string> entry,
                                           CallContext context) {
  if (!entry || hides(name)) co_return no_file_system(name);
  CO_TRY(CatalogEntry stored, unseal_entry(*entry));
  const Id128 id = stored.id;
  Reply reply = co_await files_.call({.file_system = id, .operation = op::Describe()}, context);
  CO_TRY(as_result(reply.status, name));
  co_return FileSystem{.id = id,
                       .config = *std::move(reply.config),
                       .usage = reply.usage,
                       .pool = pool_of_file_system(files_.client().map(), id),
                       .labels = std::move(stored.labels),
                       .sessions = reply.offset};
}

FileSystem Catalog::unavailable(const std::string& name, Id128 id, ResourceLabels labels) const {
  return {.id = id,
          .config = {.name = name},
          .pool = pool_of_file_system(files_.client().map(), id),
          .available = false,
          .labels = std::move(labels)};
}

Task<Status> Catalog::change(Id128 id, Operation operation, CallContext context) {
  co_return (co_await files_.call({.file_system = id, .operation = std::move(operation)}, context)).status;
}

Task<Result<FileSystem>> Catalog::find(std::string name, CallContext context) {
  CO_TRY(auto entry, co_await read_entry(name, context));
  co_return co_await describe(name, std::move(entry), context);
}

Task<Result<FileSystem>> Catalog::create(std::string name, op::SetQuota quota, Rng& secrets, CallContext context,
                                         std::string pool, ResourceLabels labels) {
  const bool is_staged = staged_ == Staged::visible && is_staged_name(name);
  if (!is_staged) CO_TRY(check_file_system_name(name));
  CO_TRY(const control::PoolId pool_id, control::replicated_pool_named(files_.client().map(), pool));
  const Error taken(Errc::already_exists, fmt::format("file system '{}' exists already", name));
  CO_TRY(auto old, co_await read_entry(name, context));
  const Result<FileSystem> existing = co_await describe(name, old, context);
  if (existing.code() != Errc::not_found) co_return existing ? taken : existing.error();

  const Id128 id = control::new_keyed_id(files_.client().map(), pool_id, Id128::random(secrets));
  const Config config{.name = name,
                      .handle_key = Id128::random(secrets),
                      .quota_bytes = quota.bytes.value_or(0),
                      .quota_files = quota.files.value_or(0),
                      .exports = is_staged ? std::vector<Export>() : default_exports()};
  CO_TRY(as_result(co_await change(id, op::Format{config, secrets.next() >> 9}, context), name));
  const std::string entry = seal_entry({.id = id, .labels = std::move(labels)});
  const Result<void> named = co_await replace_entry(name, std::move(old), entry, context);
  if (named) co_return co_await describe(name, entry, context);
  if (!client::outcome_unknown(named.code())) (void)co_await change(id, op::Destroy(), context);
  co_return named.code() == Errc::condition_failed ? taken : named.error();
}

Task<Result<std::vector<FileSystem>>> Catalog::list(CallContext context, Selector selects) {
  std::vector<FileSystem> all;
  const kv::ScanOptions range{.begin = std::string(kCatalogPrefix), .end = kv::prefix_end(kCatalogPrefix)};
  for (client::KeyPager pages(files_.client(), files_.client().system_group(), range); pages.more();) {
    CO_TRY(const auto items, co_await pages.next(context));
    std::vector<engine::GroupId> groups;
    std::vector<kv::KeyValue> selected;
    for (const kv::KeyValue& item : items) {
      CO_TRY(const CatalogEntry entry, unseal_entry(item.value));
      const std::string name = item.key.substr(kCatalogPrefix.size());
      if (hides(name) || (selects && !selects(name, entry.labels))) continue;
      groups.push_back(files_.client().group_of_key(entry.id));
      selected.push_back(item);
    }
    client::Outages outages(files_.loop(), files_.client());
    co_await outages.probe(std::move(groups), context.cancel);
    for (const kv::KeyValue& item : selected) {
      const std::string name = item.key.substr(kCatalogPrefix.size());
      CO_TRY(const CatalogEntry entry, unseal_entry(item.value));
      const Id128 id = entry.id;
      Result<FileSystem> one = Errc::unavailable;
      if (!outages.has(files_.client().group_of_key(id))) one = co_await describe(name, item.value, context);
      // A name that has outlived its group's records is listed until it is removed or used again.
      const bool is_removed =
          one.code() == Errc::not_found && client::last_loss(files_.client(), files_.client().group_of_key(id)) == 0;
      if (!is_removed) all.push_back(one ? *std::move(one) : unavailable(name, id, entry.labels));
    }
  }
  co_return all;
}

Task<Result<void>> Catalog::remove(std::string name, bool with_content, CallContext context) {
  CO_TRY(auto entry, co_await read_entry(name, context));
  if (!entry) co_return no_file_system(name);
  CO_TRY(const Id128 id, id_in_entry(*entry));
  client::Outages outages(files_.loop(), files_.client());
  co_await outages.probe(std::vector(1, files_.client().group_of_key(id)), context.cancel);
  if (!outages.groups().empty()) {
    if (with_content) co_return co_await replace_entry(name, std::move(entry), std::nullopt, context);
    co_return Error(
        Errc::unavailable,
        fmt::format("file system '{}' does not respond; see 'cairn health'. If it is lost, --force removes it", name));
  }
  const Status status = co_await change(id, op::Destroy{with_content}, context);
  if (status == Status::not_empty) {
    co_return Error(Errc::condition_failed,
                    fmt::format("file system '{}' has files or snapshots; --force deletes them with it", name));
  }
  if (status != Status::stale) CO_TRY(as_result(status, name));
  (void)co_await replace_entry(name, std::move(entry), std::nullopt, context);
  co_return Result<void>{};
}

Task<Result<FileSystem>> Catalog::set_quota(std::string name, op::SetQuota quota, CallContext context) {
  CO_TRY(const FileSystem found, co_await find(name, context));
  CO_TRY(as_result(co_await change(found.id, quota, context), name));
  co_return co_await find(name, context);
}

Task<Result<FileSystem>> Catalog::set_labels(std::string name,
                                             std::function<Result<ResourceLabels>(ResourceLabels)> revise,
                                             CallContext context) {
  for (;;) {
    CO_TRY(const auto old, co_await read_entry(name, context));
    CO_TRY(FileSystem found, co_await describe(name, old, context));
    CO_TRY(found.labels, revise(found.labels));
    const std::string entry = seal_entry({.id = found.id, .labels = found.labels});
    const Result<void> replaced = co_await replace_entry(name, old, entry, context);
    if (replaced) co_return found;
    if (replaced.code() != Errc::condition_failed) co_return replaced.error();
  }
}

Task<Result<FileSystem>> Catalog::set_export(std::string name, op::SetExport wanted, CallContext context,
                                             std::optional<bool> server_groups) {
  CO_TRY(wanted.network, canonical_network(wanted.network));
  CO_TRY(const FileSystem found, co_await find(name, context));
  const auto existing = std::ranges::find(found.config.exports, wanted.network, &Export::network);
  const Export* enclosing = find_enclosing_export(found.config.exports, wanted.network);
  if (existing == found.config.exports.end() && !wanted.remove) {
    // Any user of a client can open another port, and claim any user id. On loopback the server knows the real one.
    wanted.privileged_ports = wanted.privileged_ports.value_or(!is_loopback_network(wanted.network));
    if (!server_groups && enclosing != nullptr && enclosing->server_groups) server_groups = true;
  } else if (existing != found.config.exports.end() && wanted.remove && enclosing != nullptr &&
             allows_more(*enclosing, *existing)) {
    co_return Error(Errc::condition_failed,
                    fmt::format("the clients in {0} would get more access, by the export to {1}. Revoke {1} first, or "
                                "give {0} the same options with 'cairn fs allow'",
                                wanted.network, enclosing->network));
  }
  Operation operation = wanted;
  if (server_groups) operation = op::SetExportWithGroups{wanted, *server_groups};
  const Status status = co_await change(found.id, std::move(operation), context);
  if (status == Status::not_found) {
    co_return Error(Errc::not_found, fmt::format("file system '{0}' is not exported to {1}; 'cairn fs show {0}' lists "
                                                 "its networks",
                                                 name, wanted.network));
  }
  if (status == Status::too_many_links)
    co_return Error(Errc::too_large, fmt::format("a file system is exported to at most {} networks", kMaxExports));
  CO_TRY(as_result(status, name));
  co_return co_await find(name, context);
}

Task<Result<FileSystem>> Catalog::create_snapshot(std::string name, std::string snapshot, CallContext context) {
  CO_TRY(check_catalog_name("a snapshot", snapshot, "._-:"));
  CO_TRY(const FileSystem found, co_await find(name, context));
  const Status status = co_await change(found.id, op::CreateSnapshot{snapshot}, context);
  if (status == Status::too_many_links)
    co_return Error(Errc::too_large, fmt::format("a file system has at most {} snapshots; remove one", kMaxSnapshots));
  if (status != Status::exists) CO_TRY(as_result(status, name));
  // The call that created an existing one may have timed out here, and its repetition relies on a complete snapshot.
  CO_TRY(as_result(co_await change(found.id, op::AwaitSnapshot(), context), name));
  if (status == Status::exists)
    co_return Error(Errc::already_exists, fmt::format("snapshot '{}@{}' exists already", name, snapshot));
  co_return co_await find(name, context);
}

Task<Result<FileSystem>> Catalog::remove_snapshot(std::string name, std::string snapshot, CallContext context) {
  CO_TRY(const FileSystem found, co_await find(name, context));
  Status status = co_await change(found.id, op::RemoveSnapshot{snapshot}, context);
  const auto held = std::ranges::find(found.config.snapshots, snapshot, &Snapshot::name);
  if (status == Status::locked && held != found.config.snapshots.end()) {
    // A hold only saves the next backup time, so it must not keep an administrator from making room.
    CO_TRY(auto labels, co_await read_snapshot_labels(stored_records(files_.client(), found.id, context)));
    for (const auto& [label, value] : labels[held->number]) {
      if (!label.starts_with(kHoldLabelPrefix)) continue;
      const op::HoldSnapshot release{
          .number = held->number, .holder = label.substr(kHoldLabelPrefix.size()), .release = true};
      CO_TRY(as_result(co_await change(found.id, release, context), name));
    }
    status = co_await change(found.id, op::RemoveSnapshot{snapshot}, context);
  }
  if (status == Status::not_found)
    co_return Error(Errc::not_found, fmt::format("there is no snapshot '{}@{}'", name, printable(snapshot)));
  if (status == Status::locked)
    co_return Error(Errc::condition_failed,
                    fmt::format("a backup of '{}@{}' has just begun; try again", name, snapshot));
  CO_TRY(as_result(status, name));
  co_return co_await find(name, context);
}

Task<Result<void>> Catalog::move_entry(std::string staged_name, FileSystem published, CallContext context) {
  using Kind = kv::Condition::Kind;
  const std::string& name = published.config.name;
  for (;;) {
    CO_TRY(const auto old, co_await read_entry(name, context));
    const Result<FileSystem> existing = co_await describe(name, old, context);
    if (!existing && existing.code() != Errc::not_found) co_return existing.error();
    if (existing && existing->id != published.id)
      co_return Error(Errc::already_exists, fmt::format("file system '{}' exists already", name));
    if (existing) published.labels.insert(existing->labels.begin(), existing->labels.end());
    kv::Batch batch{.conditions = {{catalog_key(name), old ? Kind::equals : Kind::absent, old.value_or("")}},
                    .mutations = {{catalog_key(staged_name), std::nullopt},
                                  {catalog_key(name), seal_entry({.id = published.id, .labels = published.labels})}}};
    client::Client& client = files_.client();
    Result<void> moved =
        co_await client.kv_batch(client.system_group(), std::move(batch), mem::Purpose::internal, context);
    if (moved.code() != Errc::condition_failed) co_return moved;
  }
}

Task<Result<void>> restore_catalog_entry(client::Client& client, std::string name, Id128 id,
                                         client::CallContext context) {
  const std::string entry = seal_entry({.id = id});
  CO_TRY(const auto stored, co_await client.kv_get(client.system_group(), catalog_key(name), context));
  if (stored) co_return id_in_entry(*stored).value_or(Id128()) == id ? Result<void>() : Errc::already_exists;
  kv::Batch batch{.conditions = {{catalog_key(name), kv::Condition::Kind::absent}},
                  .mutations = {{catalog_key(name), entry}}};
  CO_TRY(co_await client.kv_batch(client.system_group(), std::move(batch), mem::Purpose::internal, context));
  LOG(warn, "file system {}: found files without a catalog entry; the file system is restored", name);
  co_return Result<void>{};
}

}  // namespace cairn::file
