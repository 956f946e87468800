#include "remote/registry.h"

#include <fmt/format.h>

#include "base/printable.h"
#include "client/pagers.h"
#include "control/cluster_map.h"
#include "control/sealed_message.h"
#include "kv/prefix_store.h"
#include "remote/registry.pb.h"

namespace cairn::remote {
namespace {

constexpr const char* kRemoteKeyPrefix = "T/remote/";
constexpr uint8_t kRemoteType = 184;
constexpr uint8_t kRemoteVersion = 1;

std::string encode_remote(const Remote& remote) {
  proto::Remote record;
  record.set_id(control::id_bytes(remote.id));
  record.set_name(remote.settings.name);
  record.set_url(remote.settings.url);
  record.set_region(remote.settings.region);
  record.set_access_key(remote.settings.access_key);
  record.set_secret_key(remote.settings.secret_key);
  record.set_ca_certificate(remote.settings.ca_certificate);
  record.set_proxy(remote.settings.proxy);
  record.set_rate_limit_bytes_per_s(remote.settings.rate_limit_bytes_per_s);
  record.set_sealing_key(remote.sealing_key);
  record.set_created_unix_s(remote.created_unix_s);
  record.set_revision(remote.revision);
  return control::seal_message(kRemoteType, kRemoteVersion, record);
}

Result<Remote> decode_remote(const std::string& key, std::string_view bytes) {
  const std::string what = fmt::format("the record of remote '{}'", key.substr(key.rfind('/') + 1));
  TRY(const auto record, control::unseal_message<proto::Remote>(kRemoteType, kRemoteVersion, what, bytes));
  TRY(const Id128 id, control::parse_id(record.id(), what));
  return Remote{.id = id,
                .settings = {.name = record.name(),
                             .url = record.url(),
                             .region = record.region(),
                             .access_key = record.access_key(),
                             .secret_key = record.secret_key(),
                             .ca_certificate = record.ca_certificate(),
                             .proxy = record.proxy(),
                             .rate_limit_bytes_per_s = record.rate_limit_bytes_per_s()},
                .sealing_key = record.sealing_key(),
                .created_unix_s = record.created_unix_s(),
                .revision = record.revision()};
}

Error remote_exists(std::string_view name) {
  return {Errc::already_exists, fmt::format("remote '{}' already exists", name)};
}

Error no_such_remote(std::string_view name) {
  return {Errc::not_found, fmt::format("remote '{}' does not exist; see 'cairn remote list'", printable(name))};
}

Task<Result<kv::KeyValue>> read_record(client::Client& client, std::string name, client::CallContext context) {
  if (!is_valid_name(name)) co_return no_such_remote(name);
  const std::string key = kRemoteKeyPrefix + name;
  CO_TRY(auto value, co_await client.kv_get(client.system_group(), key, context));
  if (!value) co_return no_such_remote(name);
  co_return kv::KeyValue{key, *std::move(value)};
}

Task<Result<void>> write_record(client::Client& client, kv::Condition condition, std::optional<std::string> value,
                                Error conflict, client::CallContext context) {
  kv::Batch batch{.conditions = {condition}, .mutations = {{condition.key, std::move(value)}}};
  // As internal, so that a full cluster can still be given a remote to back up to.
  auto written = co_await client.kv_batch(client.system_group(), std::move(batch), mem::Purpose::internal, context);
  if (written.code() == Errc::condition_failed) co_return conflict;
  co_return written;
}

}  // namespace

Task<Result<void>> Registry::check_new(Settings settings, client::CallContext context) {
  if (!is_valid_name(settings.name)) {
    co_return Error(Errc::invalid_argument,
                    "a remote's name has 1 to 63 letters, digits, '.', '-' or '_', and starts with a letter or digit");
  }
  CO_TRY(validate(settings));
  CO_TRY(const auto all, co_await list(context));
  if (all.size() >= kMaxRemotes) {
    co_return Error(Errc::too_large, fmt::format("there are {} remotes, which is the limit; remove one", all.size()));
  }
  for (const Remote& other : all) {
    if (other.settings.name == settings.name) co_return remote_exists(settings.name);
  }
  co_return Result<void>();
}

Task<Result<Remote>> Registry::create(Remote remote, client::CallContext context) {
  CO_TRY(co_await check_new(remote.settings, context));
  const std::string name = remote.settings.name;
  remote.revision = 1;
  const kv::Condition absent{kRemoteKeyPrefix + name, kv::Condition::Kind::absent};
  CO_TRY(co_await write_record(client_, absent, encode_remote(remote), remote_exists(name), context));
  co_return remote;
}

Task<Result<Remote>> Registry::update(Remote remote, client::CallContext context) {
  CO_TRY(validate(remote.settings));
  CO_TRY(const auto record, co_await read_record(client_, remote.settings.name, context));
  CO_TRY(const Remote stored, decode_remote(record.key, record.value));
  Error conflict(Errc::condition_failed,
                 fmt::format("another request has changed remote '{}'; try again", remote.settings.name));
  if (stored.id != remote.id || stored.revision != remote.revision) co_return conflict;
  ++remote.revision;
  const kv::Condition unchanged{record.key, kv::Condition::Kind::equals, record.value};
  CO_TRY(co_await write_record(client_, unchanged, encode_remote(remote), conflict, context));
  co_return remote;
}

Task<Result<Remote>> Registry::get(std::string name, client::CallContext context) {
  CO_TRY(const auto record, co_await read_record(client_, std::move(name), context));
  co_return decode_remote(record.key, record.value);
}

Task<Result<std::vector<Remote>>> Registry::list(client::CallContext context) {
  const kv::ScanOptions range{.begin = kRemoteKeyPrefix, .end = kv::prefix_end(kRemoteKeyPrefix)};
  CO_TRY(const auto items, co_await client::scan_all(client_, client_.system_group(), range, context));
  std::vector<Remote> all;
  for (const kv::KeyValue& item : items) {
    CO_TRY(all.emplace_back(), decode_remote(item.key, item.value));
  }
  co_return all;
}

Task<Result<void>> Registry::remove(std::string name, client::CallContext context) {
  if (!is_valid_name(name)) co_return no_such_remote(name);
  const kv::Condition present{kRemoteKeyPrefix + name, kv::Condition::Kind::present};
  co_return co_await write_record(client_, present, std::nullopt, no_such_remote(name), context);
}

}  // namespace cairn::remote
