#include "file/catalog.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/printable.h"
#include "control/pool_names.h"
#include "control/sealed_message.h"
#include "file/exports.h"
#include "kv/prefix_store.h"

namespace cairn::file {
namespace {

constexpr std::string_view kCatalogPrefix = "F/";
constexpr uint8_t kEntryType = 75;
constexpr uint8_t kEntryVersion = 1;
constexpr size_t kMaxCatalogNameBytes = 63;

std::string catalog_key(const std::string& name) { return std::string(kCatalogPrefix).append(name); }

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
  if (!entry) co_return no_file_system(name);
  CO_TRY(const std::string_view bytes, control::unseal(kEntryType, kEntryVersion, "file system name", *entry));
  CO_TRY(const Id128 id, control::parse_id(bytes, "file system name"));
  Reply reply = co_await files_.call({.file_system = id, .operation = op::Describe()}, context);
  CO_TRY(as_result(reply.status, name));
  const control::ClusterMap& map = files_.client().map();
  const std::optional<control::PoolId> pool = control::pool_of_keyed_id(map, id);
  co_return FileSystem{id, *std::move(reply.config), reply.usage,
                       std::string(pool ? control::name_of(map, *pool) : "")};
}

Task<Status> Catalog::change(Id128 id, Operation operation, CallContext context) {
  co_return (co_await files_.call({.file_system = id, .operation = std::move(operation)}, context)).status;
}

Task<Result<FileSystem>> Catalog::find(std::string name, CallContext context) {
  CO_TRY(auto entry, co_await read_entry(name, context));
  co_return co_await describe(name, std::move(entry), context);
}

Task<Result<FileSystem>> Catalog::create(std::string name, op::SetQuota quota, Rng& secrets, CallContext context,
                                         std::string pool) {
  CO_TRY(check_catalog_name("a file system", name, "._-"));
  CO_TRY(const control::PoolId pool_id, control::pool_named(files_.client().map(), pool));
  const Error taken(Errc::already_exists, fmt::format("file system '{}' exists already", name));
  CO_TRY(auto old, co_await read_entry(name, context));
  const Result<FileSystem> existing = co_await describe(name, old, context);
  if (existing.code() != Errc::not_found) co_return existing ? taken : existing.error();

  const Id128 id = control::new_keyed_id(files_.client().map(), pool_id, Id128::random(secrets));
  const Config config{.name = name,
                      .handle_key = Id128::random(secrets),
                      .quota_bytes = quota.bytes.value_or(0),
                      .quota_files = quota.files.value_or(0),
                      .exports = {{.network = "127.0.0.0/8"}, {.network = "::1/128"}}};
  CO_TRY(as_result(co_await change(id, op::Format{config, secrets.next() >> 9}, context), name));
  const std::string entry = control::seal(kEntryType, kEntryVersion, control::id_bytes(id));
  const Result<void> named = co_await replace_entry(name, std::move(old), entry, context);
  if (named) co_return co_await describe(name, entry, context);
  if (!client::outcome_unknown(named.code())) (void)co_await change(id, op::Destroy(), context);
  co_return named.code() == Errc::condition_failed ? taken : named.error();
}

Task<Result<std::vector<FileSystem>>> Catalog::list(CallContext context) {
  std::vector<FileSystem> all;
  for (kv::ScanOptions next{.begin = std::string(kCatalogPrefix), .end = kv::prefix_end(kCatalogPrefix)};;) {
    CO_TRY(const auto page, co_await files_.client().kv_scan(files_.client().system_group(), next, context));
    for (const kv::KeyValue& item : page.items) {
      Result<FileSystem> one = co_await describe(item.key.substr(kCatalogPrefix.size()), item.value, context);
      if (one.code() == Errc::not_found) continue;
      CO_TRY(all.emplace_back(), std::move(one));
    }
    if (!page.more) co_return all;
    next.begin = page.items.back().key + '\0';
  }
}

Task<Result<void>> Catalog::remove(std::string name, bool with_content, CallContext context) {
  CO_TRY(auto entry, co_await read_entry(name, context));
  CO_TRY(const FileSystem found, co_await describe(name, entry, context));
  const Status status = co_await change(found.id, op::Destroy{with_content}, context);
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

Task<Result<FileSystem>> Catalog::set_export(std::string name, op::SetExport wanted, CallContext context) {
  CO_TRY(wanted.network, canonical_network(wanted.network));
  CO_TRY(const FileSystem found, co_await find(name, context));
  const Status status = co_await change(found.id, wanted, context);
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
  if (status == Status::exists)
    co_return Error(Errc::already_exists, fmt::format("snapshot '{}@{}' exists already", name, snapshot));
  if (status == Status::too_many_links)
    co_return Error(Errc::too_large, fmt::format("a file system has at most {} snapshots; remove one", kMaxSnapshots));
  CO_TRY(as_result(status, name));
  CO_TRY(as_result(co_await change(found.id, op::AwaitSnapshot(), context), name));
  co_return co_await find(name, context);
}

Task<Result<FileSystem>> Catalog::remove_snapshot(std::string name, std::string snapshot, CallContext context) {
  CO_TRY(const FileSystem found, co_await find(name, context));
  const Status status = co_await change(found.id, op::RemoveSnapshot{snapshot}, context);
  if (status == Status::not_found)
    co_return Error(Errc::not_found, fmt::format("there is no snapshot '{}@{}'", name, printable(snapshot)));
  CO_TRY(as_result(status, name));
  co_return co_await find(name, context);
}

}  // namespace cairn::file
