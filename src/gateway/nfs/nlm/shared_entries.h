// SharedEntries: a map whose entries exist for as long as somebody holds them. It outlives all of them.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <utility>

#include "base/assert.h"

namespace cairn::nfs::nlm {

template <typename Entry>
class SharedEntries {
 public:
  SharedEntries() = default;
  SharedEntries(const SharedEntries&) = delete;
  SharedEntries& operator=(const SharedEntries&) = delete;
  ~SharedEntries() { ASSERT(entries_.empty()); }

  // Null: there is none.
  std::shared_ptr<Entry> find(const std::string& key) const {
    const auto found = entries_.find(key);
    return found == entries_.end() ? nullptr : found->second.lock();
  }

  template <typename... Arguments>
  std::shared_ptr<Entry> find_or_add(const std::string& key, Arguments&&... arguments) {
    const auto [at, is_new] = entries_.try_emplace(key);
    if (!is_new) return at->second.lock();
    std::shared_ptr<Entry> entry(new Entry(std::forward<Arguments>(arguments)...), [this, at](Entry* unused) {
      delete unused;
      entries_.erase(at);
    });
    at->second = entry;
    return entry;
  }

 private:
  std::map<std::string, std::weak_ptr<Entry>> entries_;
};

}  // namespace cairn::nfs::nlm
