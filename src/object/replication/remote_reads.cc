#include "object/replication/remote_reads.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "reactor/backoff.h"

namespace cairn::object {
namespace {

constexpr int kAttemptsToConfirmDamage = 10;
constexpr size_t kFirstPageProbes = 8;
constexpr int kProbedPages = 16;

Error undeliverable(std::string_view part, const Error& cause) {
  return {Errc::corrupt,
          fmt::format("the remote responds, but can't deliver its {}; try again, or write the object again: {}", part,
                      cause.message())};
}

Task<bool> responds_for(const ReplicationLink* link, const remote::ListEntry* version) {
  const auto info = co_await link->client->head(version->key, {.version_id = version->version_id}, link->call.cancel);
  co_return info || is_lasting_failure(info.error());
}

// It takes a read, because MinIO still lists objects when it has too few drives to read any. `readable` keeps the
// version that was found.
Task<bool> serves_other_keys(const ReplicationLink* link, std::string key, remote::ListEntry* readable) {
  if (!readable->key.empty()) co_return co_await responds_for(link, readable);
  remote::ListOptions options;
  for (int pages = 0; pages < kProbedPages; ++pages) {
    auto page = co_await link->client->list_versions(options, link->call.cancel);
    if (!page) co_return false;
    std::vector<remote::ListEntry>& others = page->entries;
    std::erase_if(others,
                  [&](const auto& entry) { return entry.key == key || entry.key.empty() || entry.is_delete_marker; });
    // Spread over the page from its end, because neighbours may share the damage.
    const size_t probes = std::min(others.size(), pages == 0 ? kFirstPageProbes : 1);
    for (size_t i = 0; i < probes; ++i) {
      remote::ListEntry& other = others[others.size() - 1 - i * others.size() / probes];
      if (!co_await responds_for(link, &other)) continue;
      *readable = std::move(other);
      co_return true;
    }
    if (page->cursor.empty()) break;
    options.cursor = std::move(page->cursor);
  }
  co_return false;
}

}  // namespace

Task<Result<remote::ObjectInfo>> head_remote_version(const ReplicationLink* link, std::string key,
                                                     std::string version_id) {
  remote::ListEntry readable;
  for (int attempt = 1;; ++attempt) {
    Result<remote::ObjectInfo> info = co_await link->client->head(key, {.version_id = version_id}, link->call.cancel);
    if (info.code() != Errc::unavailable) co_return info;
    if (!co_await serves_other_keys(link, key, &readable)) co_return info;
    if (attempt == kAttemptsToConfirmDamage) co_return undeliverable("metadata", info.error());
  }
}

Task<Result<remote::GetResult>> read_remote_range(ReplicationContext* context, const ReplicationLink* link,
                                                  std::string key, remote::GetOptions range) {
  Backoff backoff(context->core.loop, {context->options.poll / 4}, Time::never(), link->call.cancel);
  for (int attempt = 1;; ++attempt) {
    Result<remote::GetResult> got = co_await link->client->get(key, range, link->call.cancel);
    if (got.code() != Errc::unavailable) co_return got;
    const auto described = co_await head_remote_version(link, key, range.version_id);
    if (described.code() == Errc::corrupt) co_return described.error();
    if (!described) co_return got;
    if (attempt == kAttemptsToConfirmDamage) co_return undeliverable("data", got.error());
    CO_TRY(co_await backoff.wait());
  }
}

}  // namespace cairn::object
