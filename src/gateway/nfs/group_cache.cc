#include "gateway/nfs/group_cache.h"

#include <fmt/format.h>
#include <grp.h>
#include <pwd.h>

#include <algorithm>
#include <cerrno>

#include "base/assert.h"
#include "base/log.h"
#include "reactor/backoff.h"
#include "reactor/offload_start.h"

namespace cairn::nfs {
namespace {

constexpr Duration kGroupsLifetime = seconds(60);
constexpr Duration kFailedLookupLifetime = seconds(1);
constexpr size_t kLookupThreads = 4;

Result<GroupCache::Groups> ask_name_service(uint32_t uid) {
  std::vector<char> strings(size_t{64} << 10);
  passwd user{};
  passwd* found = nullptr;
  const int error = ::getpwuid_r(uid, &user, strings.data(), strings.size(), &found);
  if (error != 0 && error != ENOENT && error != ESRCH)
    return Error(Errc::unavailable, error_from_errno(error, "the name service").message());
  if (found == nullptr) return GroupCache::Groups();
  int count = GroupCache::kMaxGroups;
  GroupCache::Groups groups(GroupCache::kMaxGroups);
  // A part of the list could grant what one of the other groups is denied.
  if (::getgrouplist(user.pw_name, user.pw_gid, groups.data(), &count) < 0)
    return Error(Errc::too_large, fmt::format("the user is in more than {} groups", GroupCache::kMaxGroups));
  return GroupCache::Groups(groups.begin(), groups.begin() + count);
}

}  // namespace

void GroupCache::Entry::look_up(Job& job) {
  auto& entry = static_cast<Entry&>(job);
  ASSERT(!entry.done);
  if (!entry.cache.stopping_) entry.groups = ask_name_service(entry.uid);
  entry.done = true;
}

const GroupCache::Groups* GroupCache::find(uint32_t uid) const {
  const auto found = entries_.find(uid);
  if (found == entries_.end()) return nullptr;
  const Entry& entry = found->second;
  return entry.complete && loop_.now() < entry.expires ? &*entry.groups : nullptr;
}

void GroupCache::expire() {
  for (auto& [uid, entry] : entries_) entry.expires = {};
}

GroupCache::Entry* GroupCache::refresh(uint32_t uid) {
  if (entries_.size() == kMaxUsers && !entries_.contains(uid)) {
    std::erase_if(entries_, [](const auto& item) { return item.second.done.load(); });
    if (entries_.size() == kMaxUsers) return nullptr;
  }
  Entry& entry = entries_.try_emplace(uid, *this, uid).first->second;
  ASSERT(entries_.size() <= kMaxUsers);
  if (entry.done && entry.expires <= loop_.now()) {
    entry.expires = loop_.now() + kGroupsLifetime;
    entry.complete = false;
    entry.done = false;
    threads_->submit(entry);
  }
  return &entry;
}

Task<file::FsResult<GroupCache::Groups>> GroupCache::load(uint32_t uid, client::CallContext context) {
  if (const auto started = start_offload_pool(threads_, "cairn-groups", kLookupThreads); !started)
    co_return refuse(uid, started.error());
  for (Backoff backoff(loop_, {microseconds(250), milliseconds(50)}, context.deadline, context.cancel);;) {
    Entry* entry = refresh(uid);
    if (entry != nullptr && entry->done) {
      if (entry->complete) co_return *entry->groups;
      if (entry->groups) co_return co_await add_cluster_groups(uid, *entry->groups, entry->expires, context);
      entry->expires = std::min(entry->expires, loop_.now() + kFailedLookupLifetime);
      co_return refuse(uid, entry->groups.error());
    }
    if (entry == nullptr || loop_.now() >= context.deadline)
      co_return refuse(uid, Error(Errc::timed_out, "the name service does not respond"));
    if (!co_await backoff.wait()) co_return file::Status::unavailable;
  }
}

Task<file::FsResult<GroupCache::Groups>> GroupCache::add_cluster_groups(uint32_t uid, Groups groups, Time expires,
                                                                        client::CallContext context) {
  const Result<Groups> more = co_await of_cluster_(uid, context);
  if (!more) co_return refuse(uid, more.error());
  groups.insert(groups.end(), more->begin(), more->end());
  // The entry may have expired or gone meanwhile.
  const auto found = entries_.find(uid);
  if (found != entries_.end() && found->second.done && found->second.expires == expires) {
    found->second.groups = groups;
    found->second.complete = true;
  }
  co_return groups;
}

file::Status GroupCache::refuse(uint32_t uid, const Error& why) {
  if (const auto left_out = failures_.open(loop_.now())) {
    LOG(warn, "nfs: can't look up the groups of user {0}: {1}; check 'id {0}' on this node{2}", uid, why.message(),
        *left_out);
  }
  return why.code() == Errc::too_large ? file::Status::access_denied : file::Status::unavailable;
}

}  // namespace cairn::nfs
