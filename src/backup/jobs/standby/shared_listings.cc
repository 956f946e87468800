#include "backup/jobs/standby/shared_listings.h"

#include <fmt/format.h>

#include <utility>

namespace cairn::backup {

Task<Result<BackupListing>> SharedListings::list(Repository& repository, std::string url, std::string chain,
                                                 size_t newest, CancelToken cancel) {
  const std::string key = fmt::format("{} {} {}", chain, newest, url);
  CO_TRY(const auto lock, co_await reads_.take(key, cancel));
  co_await loop_.yield();  // a search of many chains must not stall the reactor
  const Time now = loop_.now();
  if (now >= next_sweep_) {
    std::erase_if(listings_, [now](const auto& entry) { return entry.second.expires <= now; });
    next_sweep_ = now + lifetime_;
  }
  if (const auto found = listings_.find(key); found != listings_.end() && now < found->second.expires)
    co_return found->second.listing;
  CO_TRY(BackupListing listing, co_await repository.list_readable(std::move(chain), newest));
  listings_[key] = {listing, loop_.now() + lifetime_};
  co_return std::move(listing);
}

}  // namespace cairn::backup
