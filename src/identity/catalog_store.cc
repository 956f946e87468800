#include "identity/catalog_store.h"

#include <fmt/format.h>

#include <utility>

#include "base/assert.h"
#include "base/id.h"
#include "client/pagers.h"
#include "kv/prefix_store.h"
#include "reactor/deadline.h"

namespace cairn::identity {
namespace {

constexpr int kMaxSwaps = 200;
constexpr size_t kRecordsPerTurn = 64;

Error over_limit(std::string_view owner, size_t limit, std::string_view what) {
  return {Errc::condition_failed, fmt::format("{} has at most {} {}", owner, limit, what)};
}

Result<kv::Batch> batch_of(const Catalog& catalog, const Changes& changes) {
  kv::Batch batch;
  size_t groups = catalog.groups().size();
  for (const Group& group : changes.groups) {
    if (!catalog.groups().contains(group.name) && ++groups > kMaxGroups)
      return over_limit("a cluster", kMaxGroups, "groups of users");
    if (group.policies.size() > kMaxAttachedPolicies) return over_limit("a group", kMaxAttachedPolicies, "policies");
    TRY(catalog.check_gid(group));
    batch.mutations.push_back({std::string(kGroupPrefix) + group.name, group.encode()});
  }
  size_t policies = catalog.policies().size();
  for (const NamedPolicy& policy : changes.policies) {
    if (!catalog.policies().contains(policy.name) && ++policies > kMaxPolicies)
      return over_limit("a cluster", kMaxPolicies, "named policies");
    // One invalid policy would make the whole catalog unreadable.
    TRY(access::Policy::parse(policy.text, access::Policy::Kind::identity));
    batch.mutations.push_back({std::string(kPolicyPrefix) + policy.name, policy.encode()});
  }
  size_t providers = catalog.providers().size();
  for (const Provider& provider : changes.providers) {
    ASSERT(!provider.signing_key.empty());
    if (!catalog.providers().contains(provider.name) && ++providers > kMaxProviders)
      return over_limit("a cluster", kMaxProviders, "identity providers");
    if (provider.name.size() > kMaxProviderName || provider.name.contains('@'))
      return Error(Errc::invalid_argument,
                   fmt::format("the name of a provider has at most {} characters, and no @", kMaxProviderName));
    batch.mutations.push_back({std::string(kProviderPrefix) + provider.name, provider.encode()});
  }
  if (!changes.removed_provider.empty())
    batch.mutations.push_back({std::string(kProviderPrefix) + changes.removed_provider, std::nullopt});
  if (!changes.removed_group.empty())
    batch.mutations.push_back({std::string(kGroupPrefix) + changes.removed_group, std::nullopt});
  if (!changes.removed_policy.empty())
    batch.mutations.push_back({std::string(kPolicyPrefix) + changes.removed_policy, std::nullopt});
  return batch;
}

}  // namespace

std::string new_revision(Rng& rng) { return Id128::random(rng).to_string(); }

Task<Result<std::vector<kv::KeyValue>>> scan_records(client::Client& client, std::string_view prefix,
                                                     client::CallContext context) {
  const kv::ScanOptions range{.begin = std::string(prefix), .end = kv::prefix_end(prefix)};
  CO_TRY(auto all, co_await client::scan_all(client, client.system_group(), range, context));
  for (kv::KeyValue& item : all) item.key.erase(0, prefix.size());
  co_return all;
}

Task<Result<CatalogPtr>> CatalogStore::read(client::CallContext context) {
  const Time asked = loop_.now();
  if (until_ > asked) co_return catalog_;
  if (!reader_.try_take()) {
    Deadline limit(loop_, context.deadline, context.cancel);
    CO_TRY(co_await reader_.take(1, limit.token()));
  }
  Result<void> refreshed;
  if (until_ <= asked) refreshed = co_await refresh(context);
  reader_.give();
  if (!refreshed) co_return refreshed.error();
  co_return catalog_;
}

// The records are read after their revision, so a change in between only causes another load.
Task<Result<void>> CatalogStore::refresh(client::CallContext context) {
  const Time until = loop_.now() + lease_;
  CO_TRY(auto members, co_await client_.kv_get(client_.system_group(), kMembersRevisionKey, context));
  CO_TRY(auto revision, co_await client_.kv_get(client_.system_group(), kCatalogRevisionKey, context));
  const bool is_outdated = generation_ == 0 || revision != catalog_revision_;
  if (is_outdated) {
    CO_TRY(catalog_, co_await load(context));
  }
  if (is_outdated || members != members_revision_) ++generation_;
  catalog_revision_ = std::move(revision);
  members_revision_ = std::move(members);
  until_ = until;
  co_return Result<void>();
}

// Groups are read first, so that the policies which they name exist by the second scan.
Task<Result<CatalogPtr>> CatalogStore::load(client::CallContext context) {
  CO_TRY(const auto groups, co_await scan_records(client_, kGroupPrefix, context));
  CO_TRY(const auto policies, co_await scan_records(client_, kPolicyPrefix, context));
  CO_TRY(const auto providers, co_await scan_records(client_, kProviderPrefix, context));
  const auto catalog = std::make_shared<Catalog>();
  for (const kv::KeyValue& item : providers) {
    CO_TRY(const Provider provider, Provider::decode(item.value));
    catalog->add(provider);
  }
  size_t count = 0;
  for (const kv::KeyValue& item : groups) {
    CO_TRY(const Group group, Group::decode(item.value));
    catalog->add(group);
    if (++count % kRecordsPerTurn == 0) co_await loop_.yield();
  }
  for (const kv::KeyValue& item : policies) {
    CO_TRY(NamedPolicy policy, NamedPolicy::decode(item.value));
    CO_TRY(catalog->add(std::move(policy), *catalog_));
    if (++count % kRecordsPerTurn == 0) co_await loop_.yield();
  }
  co_return CatalogPtr(catalog);
}

Task<Result<void>> CatalogStore::change(Edit edit, client::CallContext context) {
  using Kind = kv::Condition::Kind;
  Result<void> stored = Errc::condition_failed;
  for (int swaps = 0; stored.code() == Errc::condition_failed; ++swaps) {
    if (swaps == kMaxSwaps)
      co_return Error(Errc::busy, "too many concurrent changes to groups and policies; try again later");
    until_ = {};
    CO_TRY(co_await read(context));
    CO_TRY(const Changes changes, edit(*catalog_));
    CO_TRY(kv::Batch batch, batch_of(*catalog_, changes));
    if (batch.mutations.empty()) co_return Result<void>();
    batch.conditions.push_back(
        {kCatalogRevisionKey, catalog_revision_ ? Kind::equals : Kind::absent, catalog_revision_.value_or("")});
    batch.mutations.push_back({kCatalogRevisionKey, new_revision(loop_.rng())});
    // As internal, so that access can be taken away in a full pool.
    stored = co_await client_.kv_batch(client_.system_group(), std::move(batch), mem::Purpose::internal, context);
  }
  CO_TRY(stored);
  co_await client_.await_copies(client_.system_group(), loop_.now(), context.cancel);
  co_return co_await loop_.sleep(settle_);
}

}  // namespace cairn::identity
