#include "file/leader/listing_cache.h"

#include <algorithm>
#include <utility>

namespace cairn::file {

ListingCache::Rest ListingCache::read(Version version, uint64_t cookie, size_t max_entries,
                                      std::vector<DirectoryEntry>& entries) const {
  const auto found = listings_.find(version.directory);
  if (found == listings_.end() || found->second.ctime != version.ctime) return {cookie, max_entries};
  const Listing& listing = found->second;
  const std::span behind(std::ranges::upper_bound(listing.entries, cookie, {}, &Entry::cookie), listing.entries.end());
  const std::span page = behind.first(std::min(behind.size(), max_entries));
  entries.reserve(entries.size() + page.size());
  for (const Entry& entry : page) entries.push_back({entry.name, {entry.inode}, entry.type, entry.cookie});
  return {.cookie = page.empty() ? cookie : page.back().cookie,
          .max_entries = max_entries - page.size(),
          .more = !listing.complete || page.size() < behind.size()};
}

void ListingCache::add(Version version, uint64_t cookie, std::span<const DirectoryEntry> entries, bool more) {
  constexpr size_t kPageOverhead = 128;
  auto found = listings_.find(version.directory);
  if (cookie == 0) {
    found = listings_.try_emplace(version.directory).first;
    bytes_ -= std::exchange(found->second, {.ctime = version.ctime}).bytes;
  }
  if (found == listings_.end()) return;
  Listing& listing = found->second;
  if (listing.ctime != version.ctime || listing.last_cookie() != cookie || listing.complete) return;

  size_t bytes = kPageOverhead;
  for (const DirectoryEntry& entry : entries) bytes += sizeof(Entry) + entry.name.size();
  if (listing.bytes + bytes > max_bytes_) return;
  if (bytes_ + bytes > max_bytes_) {
    std::erase_if(listings_, [version](const auto& other) { return other.first != version.directory; });
    bytes_ = listing.bytes;
  }
  for (const DirectoryEntry& entry : entries)
    listing.entries.push_back({entry.cookie, entry.node.inode, entry.type, entry.name});
  listing.complete = !more;
  listing.bytes += bytes;
  bytes_ += bytes;
}

void ListingCache::clear() {
  listings_ = decltype(listings_)();
  bytes_ = 0;
}

}  // namespace cairn::file
