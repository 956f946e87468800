#include "object/user_mentions.h"

#include <fmt/format.h>

#include <optional>
#include <string_view>
#include <utility>

#include "access/policy_users.h"
#include "base/hex.h"
#include "base/sha256.h"
#include "base/typed_text.h"
#include "object/core.h"

namespace cairn::object {
namespace {

constexpr const char* kMentionsComplete = "complete";
// Of users that every search returns: those with too many mentions, or with an account ACL.
constexpr const char* kMentionsAnything = "D/mention/any/";
constexpr size_t kMaxMentionsOfUser = 32;
// Beyond it, one scan is quicker than a read for each.
constexpr size_t kMaxMentioningUsers = 200;
constexpr size_t kMentionsPerBatch = 1000;
constexpr Duration kMentionBuildTimeout = seconds(20);

std::string mention_prefix(std::string_view text) {
  return fmt::format("D/mention/{}/", to_hex(sha256(lower_case(text))).substr(0, 16));
}

Task<Result<void>> store_mentions(Core& core, const std::vector<User>& users, std::string build,
                                  client::CallContext call) {
  const engine::GroupId group = core.client.system_group();
  kv::Batch batch;
  for (const User& user : users) {
    for (const std::string& key : mention_keys(user)) batch.mutations.push_back({key, user.name});
    if (!user.policy.empty()) co_await core.loop.yield();
    if (batch.mutations.size() < kMentionsPerBatch) continue;
    CO_TRY(co_await core.client.kv_batch(group, std::exchange(batch, kv::Batch()), mem::Purpose::client, call));
  }
  batch.conditions.push_back({kMentionsStateKey, kv::Condition::Kind::equals, std::move(build)});
  batch.mutations.push_back({kMentionsStateKey, std::string(kMentionsComplete)});
  co_return co_await core.client.kv_batch(group, std::move(batch), mem::Purpose::client, call);
}

// Returns all users, also if the index can't be stored. `build`: the state, if a build has begun.
Task<Result<std::vector<User>>> build_mentions(Core& core, Directory& directory, std::optional<std::string> build,
                                               CallContext context) {
  // Within a short deadline of the caller's, a large index would never be completed.
  context.deadline = core.loop.now() + kMentionBuildTimeout;
  if (!build) {
    build = identity::new_revision(core.loop.rng());
    kv::Batch batch;
    batch.conditions.push_back({kMentionsStateKey, kv::Condition::Kind::absent});
    batch.mutations.push_back({kMentionsStateKey, build});
    const Result<void> begun = co_await core.client.kv_batch(core.client.system_group(), std::move(batch),
                                                             mem::Purpose::client, core.call(context));
    if (!begun) build.reset();
  }
  CO_TRY(std::vector<User> users, co_await directory.list_users(context));
  if (build) (void)co_await store_mentions(core, users, *build, core.call(context));
  co_return users;
}

}  // namespace

std::set<std::string> mention_keys(const User& user) {
  std::set<std::string> entries;
  if (!user.email.empty()) entries.insert(mention_prefix(user.email) + user.name);
  if (!user.policy.empty()) {
    for (const access::NamedUser& named : access::users_named_in(user.policy))
      entries.insert(mention_prefix(named.name) + user.name);
  }
  if (entries.size() <= kMaxMentionsOfUser && !user.account_headers.contains("x-account-access-control"))
    return entries;
  return {kMentionsAnything + user.name};
}

Task<Result<std::vector<User>>> search_mentions(Core& core, Directory& directory, std::string text,
                                                CallContext context) {
  const client::CallContext call = core.call(context);
  CO_TRY(auto state, co_await core.client.kv_get(core.client.system_group(), kMentionsStateKey, call));
  if (state != kMentionsComplete) co_return co_await build_mentions(core, directory, std::move(state), context);

  std::set<std::string> names;
  const std::vector<std::string> prefixes = {mention_prefix(text), std::string(kMentionsAnything)};
  for (const std::string& prefix : prefixes) {
    CO_TRY(const auto entries, co_await identity::scan_records(core.client, prefix, call));
    for (const kv::KeyValue& entry : entries) names.insert(entry.value);
  }
  if (names.size() > kMaxMentioningUsers) co_return co_await directory.list_users(context);
  std::vector<User> users;
  for (const std::string& name : names) {
    const Result<UserPtr> user = co_await directory.find_user(name, context);
    if (!user && user.code() != Errc::not_found) co_return user.error();
    if (user) users.push_back(**user);
  }
  co_return users;
}

}  // namespace cairn::object
