#include "gateway/swift/containers.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <map>
#include <utility>

#include "base/audit_log.h"
#include "gateway/http/date.h"
#include "gateway/objects/manifest.h"
#include "gateway/swift/auth/setters.h"
#include "gateway/swift/limits.h"
#include "gateway/swift/metadata.h"

namespace cairn::swift {
namespace {

using access::Action;
using object::Versioning;
using LinkKind = object::Link::Kind;

constexpr const char* kStackLocation = "x-versions-location";
constexpr const char* kHistoryLocation = "x-history-location";
constexpr const char* kLastModified = "last-modified";

struct ContainerChange {
  HeaderMap headers{};
  std::optional<bool> versioning{};
  std::string pool{};  // empty: none is named
  object::HeaderSetters setters{};
};

// A storage policy is a pool. Swift ignores the case of its name.
Outcome<std::string> read_pool(const Call& call) {
  const std::string_view policy = call.headers().value("x-storage-policy");
  if (policy.empty()) return std::string();
  const std::vector<std::string> pools = call.environment.store.pools();
  for (const std::string& pool : pools) {
    if (http::equals_ignoring_case(policy, pool)) return pool;
  }
  return Failure{400, fmt::format("Invalid X-Storage-Policy: choose one of {}.", fmt::join(pools, ", "))};
}

Outcome<void> read_locations(const http::Headers& headers, HeaderMap& changes) {
  add_change(changes, headers, kStackLocation);
  add_change(changes, headers, kHistoryLocation);
  if (!changes.contains(kStackLocation) && !changes.contains(kHistoryLocation)) return {};
  // Setting or removing either ends the other.
  const std::string& stack = changes[kStackLocation];
  const std::string& history = changes[kHistoryLocation];
  if (!stack.empty() && !history.empty())
    return Failure{400, "Only one of x-versions-location or x-history-location may be specified"};
  const std::string location = s3::uri_decode(stack + history, false).value_or(stack + history);
  if (location.contains('/') || location.contains('\0')) return Failure{412, "Container name cannot contain slashes"};
  return {};
}

Outcome<ContainerChange> read_container_change(const Call& call) {
  const http::Headers& headers = call.headers();
  if (!headers.value("x-container-sync-to").empty())
    return Failure{501, "Container synchronization is not implemented by this server."};
  ContainerChange change;
  TRY(change.pool, read_pool(call));
  TRY(change.headers, metadata_changes(headers, "container"));
  for (const char* const name : {"x-container-read", "x-container-write", "x-container-sync-key"})
    add_change(change.headers, headers, name);
  for (auto& [name, value] : change.headers) {
    if (name != "x-container-read" && name != "x-container-write") continue;
    const auto acl = access::ContainerAcl::parse(value, name == "x-container-write");
    if (!acl) return Failure{400, acl.error().message()};
    if (acl->is_public() && call.bucket && call.bucket->rules.block.block_public_acls) {
      return Failure{403, "The bucket's public access block forbids public ACLs."};
    }
    value = acl->text();
  }
  TRY(read_locations(headers, change.headers));
  if (const auto enabled = headers.get("x-versions-enabled")) change.versioning = is_true(*enabled);
  return change;
}

Outcome<void> authorize_change(const Call& call, const ContainerChange& change) {
  const auto may = [&](Action action) {
    return call.bucket ? call.requester.may(action, *call.bucket)
                       : call.requester.may_in_account(action, call.account, call.container);
  };
  // A location receives the objects of all writers.
  for (const auto& [name, value] : change.headers) {
    const bool needs_owner = is_privileged(name) || name == kStackLocation || name == kHistoryLocation;
    if (!may(needs_owner ? Action::administer : Action::put_bucket_tagging)) return call.denied();
  }
  if (change.versioning && !may(Action::put_bucket_versioning)) return call.denied();
  return {};
}

Outcome<void> apply_container_change(const ContainerChange& change, object::BucketConfig& config) {
  TRY(apply_changes(config.container_headers, change.headers));
  apply_setters(config.header_setters, change.headers, change.setters);
  if (change.versioning == true) config.versioning = Versioning::enabled;
  if (change.versioning == false && config.versioning != Versioning::off) config.versioning = Versioning::suspended;
  const bool archives =
      config.container_headers.contains(kStackLocation) || config.container_headers.contains(kHistoryLocation);
  if (archives && config.versioning != Versioning::off) {
    return Failure{400, "A container can't have both X-Versions-Enabled and a location for its versions."};
  }
  return {};
}

std::string last_modified_of(const object::Bucket& bucket) {
  const std::string_view stored = value_of(bucket.config.container_headers, kLastModified);
  return stored.empty() ? http::format_http_date(last_modified_s(bucket.info.created_unix_ns)) : std::string(stored);
}

Answer change_container(Call& call, ContainerChange change) {
  CO_TRY(authorize_change(call, change));
  CO_TRY(change.setters, co_await setters_of_changes(call, change.headers));
  // Any PUT or POST advances Last-Modified. Clients PUT a container before each upload, so that alone is written at
  // most once a second.
  const std::string now = http::format_http_date(last_modified_s(call.now_unix_ns()));
  const bool only_time = change.headers.empty() && !change.versioning;
  if (only_time &&
      (now == last_modified_of(*call.bucket) || !call.requester.may(Action::put_bucket_tagging, *call.bucket)))
    co_return Outcome<void>();
  change.headers[kLastModified] = now;
  Outcome<void> applied;
  const auto edit = [&](object::BucketInfo& /*info*/, object::BucketConfig& config) {
    if (only_time && value_of(config.container_headers, kLastModified) == now) return Result<void>(Errc::cancelled);
    applied = apply_container_change(change, config);
    return applied ? Result<void>() : Errc::cancelled;
  };
  const auto updated =
      co_await call.store().update_bucket(call.bucket->info.name, edit, call.requester.context(call.bucket.get()));
  if (only_time) co_return Outcome<void>();  // The time alone is no reason to fail an upload.
  CO_TRY(applied);
  if (!updated) co_return call.failure(updated.error());
  log::audit(fmt::format("swift: user {} at {} changed the metadata of bucket {}", call.requester.principal().user,
                         call.request.peer(), call.bucket->info.name));
  co_return Outcome<void>();
}

ListingEntry entry_of(const Call& call, object::ObjectInfo info, bool as_version) {
  const object::Link& link = info.attributes.link;
  ListingEntry entry{
      std::move(info.key),
      {{"hash", info.delete_marker ? objects::md5_hex("") : info.etag},
       {"bytes", std::to_string(link.kind == LinkKind::static_segments ? link.size : info.size), false},
       {"content_type", info.delete_marker ? std::string(kDeleteMarkerType) : info.attributes.content_type},
       {"last_modified", format_listing_time(info.modified_unix_ns)}}};
  const auto add = [&](std::string_view name, std::string value, bool is_text = true) {
    entry.fields.push_back({name, std::move(value), is_text, false});
  };
  if (as_version) {
    add("version_id", object::format_version(info.version));
    add("is_latest", info.latest ? "true" : "false", false);
  }
  const std::string& segments_etag = link.kind == LinkKind::static_segments ? link.etag : link.segments_etag;
  if (!segments_etag.empty()) add("slo_etag", "\"" + segments_etag + "\"");
  if (link.kind != LinkKind::symlink) return entry;
  add("symlink_path", s3::uri_encode(fmt::format("/v1/{}{}/{}", kAccountPrefix,
                                                 link.account.empty() ? call.account : link.account, link.target),
                                     true));
  if (link.etag.empty()) return entry;
  add("symlink_etag", link.etag);
  add("symlink_bytes", std::to_string(link.size), false);
  return entry;
}

// The objects of one level, among them those named like a common prefix. That is how "path" shows folders.
Task<Outcome<std::vector<ListingEntry>>> list_path(Call& call, object::ListQuery query) {
  std::vector<ListingEntry> entries;
  const object::CallContext context = call.requester.context(call.bucket.get());
  for (bool more = true; more && entries.size() < query.max_keys;) {
    CO_TRY(auto page, co_await call.store().list(call.bucket->info.name, query, context));
    for (std::string& prefix : page.common_prefixes) {
      auto folder = co_await call.store().head(call.bucket->info.name, std::move(prefix), context);
      if (!folder && folder.code() != Errc::not_found) co_return call.failure(folder.error());
      if (folder) page.objects.push_back(*std::move(folder));
    }
    for (object::ObjectInfo& info : page.objects) {
      if (info.key != query.prefix) entries.push_back(entry_of(call, std::move(info), false));
    }
    more = page.truncated;
    (query.reverse ? query.end_before : query.start_after) = page.next;
    query.start_after_is_prefix = !query.reverse && page.next_is_prefix;
  }
  co_return entries;
}

}  // namespace

Task<Outcome<std::vector<ListingEntry>>> list_container(Call& call, ListingRequest request, bool versions) {
  const object::ListQuery& query = request.query;
  std::vector<ListingEntry> entries;
  if (request.by_path && !versions) {
    CO_TRY(entries, co_await list_path(call, query));
  } else {
    const object::CallContext context = call.requester.context(call.bucket.get());
    CO_TRY(auto page, co_await (versions ? call.store().list_versions(call.bucket->info.name, query, context)
                                         : call.store().list(call.bucket->info.name, query, context)));
    for (object::ObjectInfo& info : page.objects) entries.push_back(entry_of(call, std::move(info), versions));
    for (std::string& prefix : page.common_prefixes) entries.push_back({std::move(prefix)});
  }
  // A multimap keeps the versions of one name in their order.
  const auto comes_first = [&](const std::string& a, const std::string& b) { return query.reverse ? a > b : a < b; };
  std::multimap<std::string, ListingEntry, decltype(comes_first)> by_name(comes_first);
  for (ListingEntry& entry : std::exchange(entries, {})) {
    std::string name = entry.name;
    by_name.emplace(std::move(name), std::move(entry));
  }
  for (auto& [name, entry] : by_name) entries.push_back(std::move(entry));
  if (entries.size() > query.max_keys)
    entries.erase(entries.begin() + static_cast<ptrdiff_t>(query.max_keys), entries.end());
  co_return entries;
}

Answer get_container(Call& call) {
  const bool versions = call.has_parameter("versions");
  CO_TRY(authorize(call, versions ? Action::list_bucket_versions : Action::list_bucket));
  CO_TRY(ListingRequest request, parse_listing(call, versions));
  if (const std::string_view marker = call.parameter("version_marker"); versions && !marker.empty()) {
    request.query.after_version = object::parse_version(marker);
    if (!request.query.after_version || call.parameter("marker").empty())
      co_return Failure{400, "version_marker needs a version id, and a marker"};
  }
  std::vector<ListingEntry> entries;
  if (call.request.method() == http::Method::get) {
    CO_TRY(entries, co_await list_container(call, request, versions));
  }
  const object::Bucket& bucket = *call.bucket;
  CO_TRY(const auto usage, co_await call.store().usage(bucket.info.name, call.requester.context(&bucket)));
  call.response.set_header("X-Container-Object-Count", std::to_string(usage.objects));
  call.response.set_header("X-Container-Bytes-Used", std::to_string(usage.version_bytes));
  call.response.set_header("X-Timestamp", format_timestamp(bucket.info.created_unix_ns));
  if (!bucket.config.container_headers.contains(kLastModified))
    call.response.set_header("Last-Modified", last_modified_of(bucket));
  call.response.set_header("X-Storage-Policy", bucket.info.pool);
  if (bucket.config.versioning != Versioning::off) {
    call.response.set_header("X-Versions-Enabled", bucket.config.versioning == Versioning::enabled ? "True" : "False");
  }
  CO_TRY(const HeaderMap shown,
         co_await without_keys_of_others(call, bucket.config.container_headers, bucket.config.header_setters));
  set_stored_headers(call, shown, call.requester.may(Action::administer, bucket));
  co_return co_await send_listing(call, request, "container", call.container, entries);
}

Task<Outcome<bool>> create_container(Call& call, std::string name, object::BucketConfig config, std::string pool) {
  if (!call.requester.may_in_account(Action::create_bucket, call.account, name)) co_return call.denied();
  if (!call.owner) co_return Failure{404};
  if (name.size() > kMaxContainerName) {
    co_return Failure{400, fmt::format("Container name length of {} longer than {}", name.size(), kMaxContainerName)};
  }
  object::BucketInfo info{.name = name, .owner = call.access_key, .user = call.account, .pool = std::move(pool)};
  Result<object::BucketInfo> created = Errc::already_exists;
  if (!name.contains(':')) created = co_await call.store().add_bucket(info, config, call.requester.context());
  if (created.code() == Errc::already_exists) {
    // Refused in turn, if the bucket with the plain name is this account's own.
    info.name = object::qualified_name(call.account, name);
    created = co_await call.store().add_bucket(info, std::move(config), call.requester.context());
  }
  if (created.code() == Errc::already_exists) co_return false;
  if (!created) co_return call.failure(created.error());
  log::audit(fmt::format("swift: user {} at {} created bucket {}", call.requester.principal().user, call.request.peer(),
                         info.name));
  co_return true;
}

Answer put_container(Call& call) {
  if (!call.requester.may_in_account(Action::create_bucket, call.account, call.container)) co_return call.denied();
  CO_TRY(ContainerChange change, read_container_change(call));
  if (!call.bucket) {
    CO_TRY(authorize_change(call, change));
    CO_TRY(change.setters, co_await setters_of_changes(call, change.headers));
    object::BucketConfig config;
    CO_TRY(apply_container_change(change, config));
    CO_TRY(const bool created, co_await create_container(call, call.container, std::move(config), change.pool));
    if (created) co_return co_await send(call, 201);
    CO_TRY(call.bucket, co_await find_container(call, call.account, call.container, Action::create_bucket));
  }
  if (!change.pool.empty() && change.pool != call.bucket->info.pool)
    co_return Failure{409, "The container exists with another storage policy, which can't be changed."};
  CO_TRY(co_await change_container(call, change));
  co_return co_await send(call, 202);
}

Answer post_container(Call& call) {
  CO_TRY(authorize(call, Action::put_bucket_tagging));
  CO_TRY(const ContainerChange change, read_container_change(call));
  CO_TRY(co_await change_container(call, change));
  co_return co_await send(call, 204);
}

Answer remove_container(Call& call, object::BucketPtr bucket) {
  if (!call.requester.may(Action::delete_bucket, *bucket)) co_return call.denied();
  const auto removed = co_await call.store().remove_bucket(bucket->info.name, call.requester.context(bucket.get()));
  if (removed.code() == Errc::condition_failed)
    co_return Failure{409, "The container is not empty: delete all objects and versions first."};
  if (!removed) co_return call.failure(removed.error());
  log::audit(fmt::format("swift: user {} at {} deleted bucket {}", call.requester.principal().user, call.request.peer(),
                         bucket->info.name));
  co_return Outcome<void>();
}

Answer delete_container(Call& call) {
  CO_TRY(authorize(call, Action::delete_bucket));
  CO_TRY(co_await remove_container(call, call.bucket));
  co_return co_await send(call, 204);
}

}  // namespace cairn::swift
