#include "gateway/swift/accounts.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "base/audit_log.h"
#include "base/decimal.h"
#include "client/outages.h"
#include "gateway/swift/auth/setters.h"
#include "gateway/swift/listing.h"
#include "gateway/swift/metadata.h"
#include "reactor/parallel.h"

namespace cairn::swift {
namespace {

using access::Action;

constexpr const char* kAccountQuota = "x-account-meta-quota-bytes";
constexpr const char* kAccountAcl = "x-account-access-control";

Outcome<void> authorize_account(const Call& call, Action action) {
  if (!call.requester.may_in_account(action, call.account)) return call.denied();
  return call.owner ? Outcome<void>() : Failure{404};
}

struct ContainerRow {
  std::string name;
  int64_t created_unix_ns;
  object::Usage usage;
};

// The containers of `unavailable_pools` are listed as empty, so that those of other pools can still be found.
Task<Result<void>> add_container(Call& call, const object::BucketInfo& bucket, std::set<std::string>& unavailable_pools,
                                 std::vector<ContainerRow>& rows) {
  const bool has_pools = call.store().pools().size() > 1;
  object::CallContext context = call.requester.context();
  if (has_pools) context.deadline = call.environment.loop.now() + client::Outages::kProbeTimeout;
  Result<object::Usage> usage = object::Usage();
  if (!unavailable_pools.contains(bucket.pool)) usage = co_await call.store().usage(bucket.name, context);
  if (has_pools && (client::is_unreachable(usage.code()) || client::out_of_service(usage.code()))) {
    unavailable_pools.insert(bucket.pool);
    usage = object::Usage();
  }
  if (!usage) co_return usage.code() == Errc::not_found ? Result<void>() : usage.error();
  rows.push_back({std::string(object::container_name(bucket.name)), bucket.created_unix_ns, *usage});
  co_return Result<void>();
}

Task<Outcome<std::vector<ContainerRow>>> containers_of(Call& call) {
  constexpr size_t kParallelContainers = 32;
  CO_TRY(auto buckets, co_await call.store().list_buckets(call.requester.context()));
  std::erase_if(buckets, [&](const object::BucketInfo& bucket) { return bucket.user != call.account; });
  std::vector<ContainerRow> rows;
  std::set<std::string> unavailable_pools;
  const auto add = [&](size_t i) { return add_container(call, buckets[i], unavailable_pools, rows); };
  const Result<void> added = co_await in_parallel(call.environment.loop, buckets.size(), add, kParallelContainers);
  if (!added) co_return call.failure(added.error());
  std::ranges::sort(rows, {}, &ContainerRow::name);
  co_return rows;
}

std::vector<ListingEntry> select_containers(std::vector<ContainerRow> rows, const object::ListQuery& query) {
  if (query.reverse) std::ranges::reverse(rows);
  std::vector<ListingEntry> entries;
  for (const ContainerRow& row : rows) {
    if (entries.size() == query.max_keys) break;
    if (!row.name.starts_with(query.prefix) || row.name <= query.start_after ||
        (!query.end_before.empty() && row.name >= query.end_before))
      continue;
    const size_t at = query.delimiter.empty() ? std::string::npos : row.name.find(query.delimiter, query.prefix.size());
    if (at == std::string::npos) {
      entries.push_back({row.name,
                         {{"count", std::to_string(row.usage.objects), false},
                          {"bytes", std::to_string(row.usage.version_bytes), false},
                          {"last_modified", format_listing_time(row.created_unix_ns)}}});
      continue;
    }
    std::string common = row.name.substr(0, at + query.delimiter.size());
    if (common != query.start_after && (entries.empty() || entries.back().name != common))
      entries.push_back({std::move(common)});
  }
  return entries;
}

}  // namespace

Answer get_account(Call& call) {
  CO_TRY(authorize_account(call, Action::list_all_my_buckets));
  CO_TRY(const ListingRequest request, parse_listing(call));
  CO_TRY(std::vector<ContainerRow> rows, co_await containers_of(call));
  object::Usage total;
  for (const ContainerRow& row : rows) total += row.usage;
  call.response.set_header("X-Account-Container-Count", std::to_string(rows.size()));
  call.response.set_header("X-Account-Object-Count", std::to_string(total.objects));
  call.response.set_header("X-Account-Bytes-Used", std::to_string(total.version_bytes));
  call.response.set_header("X-Timestamp", format_timestamp(call.owner->created_unix_ns));
  if (const auto quota = call.owner->quota.bytes)
    call.response.set_header(title_case(kAccountQuota), std::to_string(*quota));
  CO_TRY(const HeaderMap shown,
         co_await without_keys_of_others(call, call.owner->account_headers, call.owner->header_setters));
  set_stored_headers(call, shown, call.requester.may_in_account(Action::administer, call.account));
  co_return co_await send_listing(call, request, "account", std::string(kAccountPrefix) + call.account,
                                  select_containers(std::move(rows), request.query));
}

Answer post_account(Call& call) {
  CO_TRY(authorize_account(call, Action::administer));
  CO_TRY(HeaderMap changes, metadata_changes(call.headers(), "account"));
  add_change(changes, call.headers(), kAccountAcl);
  if (const auto acl = changes.find(kAccountAcl); acl != changes.end()) {
    const auto parsed = access::AccountAcl::parse(acl->second);
    if (!parsed) co_return Failure{400, "X-Account-Access-Control invalid: " + parsed.error().message()};
    acl->second = parsed->text();
  }
  const auto quota = changes.extract(kAccountQuota);
  if (quota && call.requester.principal().user != access::kAdministrator)
    co_return Failure{403, "Only the administrator sets an account's quota."};
  if (quota && !quota.mapped().empty() && !parse_decimal(quota.mapped()))
    co_return Failure{400, "The quota must be a whole number of bytes."};
  CO_TRY(const object::HeaderSetters setters, co_await setters_of_changes(call, changes));
  Outcome<void> applied;
  const auto edit = [&](object::User& user) {
    if (quota) user.quota.bytes = parse_decimal(quota.mapped());
    apply_setters(user.header_setters, changes, setters);
    applied = apply_changes(user.account_headers, changes);
    return applied ? Result<void>() : Errc::cancelled;
  };
  const auto updated = co_await call.store().directory().update_user(call.account, edit, call.requester.context());
  CO_TRY(applied);
  if (!updated) co_return call.failure(updated.error());
  log::audit(fmt::format("swift: user {} at {} changed the metadata of account {}", call.requester.principal().user,
                         call.request.peer(), call.account));
  co_return co_await send(call, 204);
}

}  // namespace cairn::swift
