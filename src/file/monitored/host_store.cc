#include "file/monitored/host_store.h"

#include <fmt/format.h>

#include <string_view>
#include <utility>

#include "client/pagers.h"
#include "control/cluster_map.h"
#include "control/sealed.h"
#include "file/codec.h"
#include "file/monitored/sessions.h"
#include "kv/prefix_store.h"

namespace cairn::file {
namespace {

constexpr std::string_view kHostPrefix = "H/nlm/";
constexpr uint8_t kHostType = 91;
constexpr uint8_t kHostVersion = 1;

std::string seal_host(const MonitoredHost& host) { return control::seal(kHostType, kHostVersion, encode(host)); }

FsResult<MonitoredHost> unseal_host(std::string_view value) {
  const Result<std::string_view> bytes = control::unseal(kHostType, kHostVersion, "NLM client", value);
  MonitoredHost host;
  if (!bytes || !decode(*bytes, host)) return Status::io_error;
  return host;
}

Request request_of_host(const MonitoredHost& host, Operation operation) {
  return {.file_system = host.file_system, .caller = {.trusted = true}, .operation = std::move(operation)};
}

}  // namespace

std::string MonitoredHost::key() const {
  return fmt::format("{}{}/{}/{:d}/{}", kHostPrefix, address, file_system.to_string(), privileged, name);
}

Task<FsResult<std::vector<MonitoredHost>>> HostStore::list(std::string address, CallContext context) {
  client::Client& client = files_.client();
  const std::string prefix = fmt::format("{}{}{}", kHostPrefix, address, address.empty() ? "" : "/");
  const auto items = co_await client::scan_all(client, client.system_group(),
                                               {.begin = prefix, .end = kv::prefix_end(prefix)}, context);
  if (!items) co_return status_of(items.error());
  std::vector<MonitoredHost> all;
  for (const kv::KeyValue& item : *items) {
    CO_TRY(all.emplace_back(), unseal_host(item.value));
  }
  co_return all;
}

Task<FsResult<std::optional<MonitoredHost>>> HostStore::find(std::string key, CallContext context) {
  client::Client& client = files_.client();
  const auto value = co_await client.kv_get(client.system_group(), std::move(key), context);
  if (!value) co_return status_of(value.error());
  if (!*value) co_return std::optional<MonitoredHost>();
  CO_TRY(MonitoredHost host, unseal_host(**value));
  co_return std::optional(std::move(host));
}

// As internal, so that locks can be taken and freed in a full pool.
Task<FsResult<void>> HostStore::replace(const MonitoredHost* old, const MonitoredHost* next, CallContext context) {
  ASSERT(old != nullptr || next != nullptr);
  const std::string key = (old != nullptr ? old : next)->key();
  kv::Batch batch{.conditions = {{key, kv::Condition::Kind::absent, ""}}, .mutations = {{key, std::nullopt}}};
  if (old != nullptr) batch.conditions = {{key, kv::Condition::Kind::equals, seal_host(*old)}};
  if (next != nullptr) batch.mutations = {{key, seal_host(*next)}};
  client::Client& client = files_.client();
  const Result<void> written =
      co_await client.kv_batch(client.system_group(), std::move(batch), mem::Purpose::internal, context);
  if (!written && written.code() != Errc::condition_failed) co_return status_of(written.error());
  co_return FsResult<void>();
}

Task<FsResult<void>> HostStore::add(MonitoredHost host, Duration idle_time, CallContext context) {
  ASSERT(host.session.is_zero());
  host.session = files_.new_id();
  const op::BeginSession begin{host.session, static_cast<uint32_t>(idle_time.ns / seconds(1).ns), kMonitoredClaimant};
  const Reply reply = co_await files_.call(request_of_host(host, begin), context);
  if (!reply.ok()) co_return reply.status;
  co_return co_await replace(nullptr, &host, context);
}

Task<FsResult<void>> HostStore::confirm_state(MonitoredHost host, CallContext context) {
  MonitoredHost confirmed = host;
  confirmed.state_confirmed = true;
  co_return co_await replace(&host, &confirmed, context);
}

Task<FsResult<void>> HostStore::release(MonitoredHost host, CallContext context) {
  ASSERT(!host.session.is_zero());
  const Reply reply = co_await files_.call(request_of_host(host, op::EndSession{host.session}), context);
  if (!reply.ok() && reply.status != Status::stale) co_return reply.status;
  co_return co_await replace(&host, nullptr, context);
}

Task<FsResult<bool>> HostStore::remove_if_ended(MonitoredHost host, CallContext context) {
  Request probe = request_of_host(host, op::GetAttributes());
  probe.session = host.session;
  const Reply reply = co_await files_.call(std::move(probe), context);
  if (reply.ok()) co_return false;
  if (reply.status != Status::session_expired && reply.status != Status::stale) co_return reply.status;
  CO_TRY(co_await replace(&host, nullptr, context));
  co_return true;
}

}  // namespace cairn::file
