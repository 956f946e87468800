#include "object/replication/remote_reads.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

namespace cairn::object {
namespace {

constexpr int kAttemptsToConfirmDamage = 10;
constexpr size_t kProbedKeys = 8;

Error undeliverable(std::string_view part, const Error& cause) {
  return {Errc::corrupt,
          fmt::format("the remote responds, but can't deliver its {}; try again, or write the object again: {}", part,
                      cause.message())};
}

Task<bool> responds_for(const ReplicationLink* link, std::string key) {
  const auto info = co_await link->client->head(std::move(key), {}, link->call.cancel);
  co_return info || is_lasting_failure(info.error());
}

// MinIO still lists objects when it has too few drives to read any. A listing suffices only if it shows no other key.
// `readable` is the key that was found so last time.
Task<bool> serves_other_keys(const ReplicationLink* link, std::string key, std::string* readable) {
  if (!readable->empty()) co_return co_await responds_for(link, *readable);
  auto page = co_await link->client->list({}, link->call.cancel);
  if (!page) co_return false;
  std::vector<remote::ListEntry>& others = page->entries;
  std::erase_if(others, [&](const remote::ListEntry& entry) { return entry.key == key || entry.key.empty(); });
  // Spread over the page from its end, because neighbours may share the damage.
  const size_t probes = std::min(others.size(), kProbedKeys);
  for (size_t i = 0; i < probes; ++i) {
    const std::string& other = others[others.size() - 1 - i * others.size() / probes].key;
    if (!co_await responds_for(link, other)) continue;
    *readable = other;
    co_return true;
  }
  co_return others.empty();
}

}  // namespace

Task<Result<remote::ObjectInfo>> head_remote_version(const ReplicationLink* link, std::string key,
                                                     std::string version_id) {
  std::string readable;
  for (int attempt = 1;; ++attempt) {
    Result<remote::ObjectInfo> info = co_await link->client->head(key, {.version_id = version_id}, link->call.cancel);
    if (info.code() != Errc::unavailable) co_return info;
    if (!co_await serves_other_keys(link, key, &readable)) co_return info;
    if (attempt == kAttemptsToConfirmDamage) co_return undeliverable("metadata", info.error());
  }
}

Task<Result<remote::GetResult>> read_remote_range(ReplicationContext* context, const ReplicationLink* link,
                                                  std::string key, remote::GetOptions range) {
  for (int attempt = 1;; ++attempt) {
    Result<remote::GetResult> got = co_await link->client->get(key, range, link->call.cancel);
    if (got.code() != Errc::unavailable) co_return got;
    const auto described = co_await head_remote_version(link, key, range.version_id);
    if (described.code() == Errc::corrupt) co_return described.error();
    if (!described) co_return got;
    if (attempt == kAttemptsToConfirmDamage) co_return undeliverable("data", got.error());
    CO_TRY(co_await context->core.loop.sleep(context->options.poll / 4, link->call.cancel));
  }
}

}  // namespace cairn::object
