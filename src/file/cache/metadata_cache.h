// MetadataCache: what a client knows of the files on which it has leases, and answers requests from.
//
// Invariant: all that it has of a file belongs to the ctime in that file's attributes.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "file/protocol.h"

namespace cairn::file {

class MetadataCache {
 public:
  static constexpr size_t kMaxFiles = kMaxLeasesOfHolder - 2 * kMaxLeasesOfMessage;
  static constexpr size_t kMaxContentBytes = size_t{64} << 20;
  // Unused leases would keep other clients from getting any.
  static constexpr Duration kMaxIdleTime = seconds(600);

  explicit MetadataCache(const Clock& clock) : clock_(clock) {}

  // For a trusted caller.
  std::optional<Reply> answer(const Request& request);
  const LeasedFile* find(uint64_t inode) const;
  bool has_name(uint64_t directory, const std::string& name, uint64_t inode) const;
  // False also if that is not known.
  bool lacks_xattr(uint64_t inode, const std::string& name) const;
  // This file, and others that were listed with it and whose xattrs are unknown. Each is named once.
  std::vector<uint64_t> take_unread_xattrs(uint64_t inode);
  void add_xattrs(const XattrsOfFile& file);

  // For each accepted file of a reply, in any order. True: it had other attributes for the file.
  bool update(const LeasedFile& file, bool has_read_lease, const Request& request, const Reply& reply);
  void invalidate(uint64_t inode);
  void clear();
  // Forgets the least recently used file, if the cache is too large or the file is idle. An open one counts as used.
  std::optional<uint64_t> evict(const std::function<bool(uint64_t)>& is_open);

 private:
  struct Listing {
    uint64_t after_cookie = 0;
    std::vector<DirectoryEntry> entries;
    bool more = true;
    size_t bytes = 0;
  };
  struct Content {
    std::unordered_map<std::string, uint64_t> names;  // 0: there is no such entry
    bool has_all_names = false;
    Listing listing;
    std::map<std::string, std::optional<std::string>> xattrs;
    std::optional<std::string> xattr_names;
    std::optional<std::string> link_target;
    size_t bytes = 0;
  };
  struct Entry {
    LeasedFile file;
    bool is_leased = false;
    Time used;
    std::unique_ptr<Content> content;
  };

  Entry* use(uint64_t inode);
  Content& content_of(Entry& entry);
  void charge(Content& content, size_t bytes);
  void drop_content(Entry& entry);
  void drop_listing(Content& content);
  void set_name(Content& content, const std::string& name, uint64_t inode);
  void apply_change(Entry& entry, const Request& request, const Reply& reply);
  void add_result(Entry& entry, const Operation& operation, const Reply& reply);
  void add_listing(Content& content, uint64_t cookie, const Reply& reply);
  bool look_up(const Entry& directory, const std::string& name, Reply& reply);
  bool list(const Listing& listing, const op::ReadDirectory& wanted, Reply& reply) const;

  const Clock& clock_;
  std::list<Entry> entries_;  // the most recently used first
  std::unordered_map<uint64_t, std::list<Entry>::iterator> index_;
  std::set<uint64_t> unread_xattrs_;
  size_t content_bytes_ = 0;
};

}  // namespace cairn::file
