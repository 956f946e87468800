#include "object/replication/damaged_metadata.h"

#include <utility>

namespace cairn::object {
namespace {

constexpr int kAttemptsToConfirmDamage = 10;
constexpr int kProbedKeys = 3;

// MinIO still lists objects when it has too few drives to read any. A listing suffices only if it shows no other key.
Task<bool> serves_other_keys(const ReplicationLink* link, std::string key) {
  const auto page = co_await link->client->list({.max_keys = 100}, link->call.cancel);
  if (!page) co_return false;
  int probed = 0;
  for (const remote::ListEntry& entry : page->entries) {
    if (entry.key == key || entry.key.empty()) continue;
    const auto other = co_await link->client->head(entry.key, {}, link->call.cancel);
    if (other || is_lasting_failure(other.error())) co_return true;
    if (++probed == kProbedKeys) break;
  }
  co_return probed == 0;
}

}  // namespace

Task<Result<void>> identify_unless_damaged(const ReplicationLink* link, std::string key, RemoteVersion* version) {
  for (int attempt = 1;; ++attempt) {
    Result<void> known = co_await identify(link, key, version);
    if (known.code() != Errc::unavailable) co_return known;
    if (!co_await serves_other_keys(link, key)) co_return known;
    if (attempt == kAttemptsToConfirmDamage)
      co_return Error(Errc::corrupt,
                      "the remote responds, but can't deliver its metadata, so no version of the key is pulled; try "
                      "again, or write the object again: " +
                          known.error().message());
  }
}

}  // namespace cairn::object
