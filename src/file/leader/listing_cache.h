// ListingCache: the entries of directories that have been listed lately. A scan of the store costs several times what
// the rest of a listing does.
//
// A listing belongs to one ctime of its directory, which every change of an entry raises. So nothing has to be
// invalidated. Invariant: a listing has all entries from the first to its last cookie, in order.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <unordered_map>
#include <vector>

#include "file/types.h"

namespace cairn::file {

class ListingCache {
 public:
  static constexpr size_t kMaxBytes = size_t{4} << 20;

  struct Version {
    uint64_t directory = 0;
    int64_t ctime = 0;
  };
  // What is left to scan of a page.
  struct Rest {
    uint64_t cookie = 0;
    size_t max_entries = 0;
    bool more = true;  // false: the directory ends here
  };

  explicit ListingCache(size_t max_bytes = kMaxBytes) : max_bytes_(max_bytes) {}

  // Appends what it has of the page behind `cookie`.
  Rest read(Version version, uint64_t cookie, size_t max_entries, std::vector<DirectoryEntry>& entries) const;
  // Offers what a scan behind `cookie` has found. It is kept if it begins or continues a listing, and fits.
  void add(Version version, uint64_t cookie, std::span<const DirectoryEntry> entries, bool more);
  void clear();

 private:
  struct Entry {
    uint64_t cookie = 0;
    uint64_t inode = 0;
    FileType type = FileType::none;
    std::string name;
  };
  struct Listing {
    int64_t ctime = 0;
    std::vector<Entry> entries{};
    size_t bytes = 0;
    bool complete = false;

    uint64_t last_cookie() const { return entries.empty() ? 0 : entries.back().cookie; }
  };

  const size_t max_bytes_;
  std::unordered_map<uint64_t, Listing> listings_;  // by directory
  size_t bytes_ = 0;
};

}  // namespace cairn::file
