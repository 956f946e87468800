// Buckets.
#include <fmt/format.h>

#include <vector>
#include "admin/message.h"
#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/requests/page.h"
#include "admin/routes/bucket_settings/bucket_setting_routes.h"
#include "admin/routes/conversions/conversion_routes.h"
#include "admin/routes/groups.h"
#include "admin/routes/object_members.h"
#include "admin/routes/users/user_routes.h"
#include "client/outages.h"
#include "gateway/s3/names.h"
#include "object/object_store.h"
#include "reactor/task.h"

namespace cairn::admin {
namespace {

constexpr Duration kFirstCountTimeout = seconds(3600);

json bucket_json(const object::BucketInfo& bucket) {
  return {{"name", bucket.name}, {"owner", bucket.owner},           {"user", bucket.user},
          {"pool", bucket.pool}, {"index_pool", bucket.index_pool}, {"created_unix_ns", bucket.created_unix_ns}};
}

JsonTask list_buckets(const Call& call) {
  CO_TRY(auto page, Page::parse(call.request, {"user", "pool"}));
  CO_TRY(auto buckets, co_await call.api.objects.list_buckets(call.within()));
  page.order(buckets, &object::BucketInfo::name);
  for (const auto& bucket : buckets) {
    if (page.passes("user", bucket.user) && page.passes("pool", bucket.pool) && page.take(bucket.name))
      page.add(bucket_json(bucket));
  }
  co_return page.answer("buckets");
}

JsonTask create_bucket(const Call& call) {
  CO_TRY(const auto body, parse_body(call.request, {"name", "user", "pool", "idempotent"}));
  CO_TRY(const auto idempotent, flag_member(body, "idempotent"));
  CO_TRY(const auto name, text_member(body, "name", 255));
  if (const auto valid = s3::check_bucket_name(name); !valid) {
    co_return Error(Errc::invalid_argument, std::string(valid.error().message()));
  }
  CO_TRY(const auto pool, text_member(body, "pool", 255));
  CO_TRY(const auto user, co_await user_member(call, body));
  object::BucketInfo info{.name = name, .user = user->name, .pool = pool};
  const auto created = co_await call.api.objects.add_bucket(std::move(info), {}, call.within());
  if (created.code() == Errc::already_exists && idempotent) {
    CO_TRY(const auto found, naming("bucket", name, co_await call.api.objects.head_bucket(name, call.within())));
    if (found.user != user->name) co_return exists_with("bucket", name, "another owner");
    if (!pool.empty() && found.pool != pool) co_return exists_with("bucket", name, "another pool");
    call.found_existing = true;
    co_return bucket_json(found);
  }
  if (created.code() == Errc::already_exists)
    co_return Error(Errc::already_exists, fmt::format("bucket '{}' already exists", name));
  if (!created && object::is_unknown_pool(created.error())) {
    co_return Error(Errc::not_found, std::string(created.error().message()));
  }
  if (!created) co_return created.error();
  co_return bucket_json(*created);
}

JsonTask show_bucket(const Call& call) {
  CO_TRY(const auto count, flag_parameter(call.request, "count"));
  const std::string& name = call.name;
  CO_TRY(const auto bucket, naming("bucket", name, co_await call.api.objects.find_bucket(name, call.within())));
  json answer = bucket_json(bucket->info);
  answer.update(settings_json(bucket->config));
  const object::CallContext counting = call.within(count ? kFirstCountTimeout : kUsageTimeout);
  const auto usage = co_await call.api.objects.usage(name, counting);
  answer["usage"] = usage ? usage_json(*usage) : json();
  answer["incomplete_uploads"] = usage ? uploads_json(*usage) : json();
  const auto ranges = co_await call.api.objects.index_ranges(name, call.within(kUsageTimeout));
  answer["index_ranges"] = ranges ? json(*ranges) : json();
  answer["conversion"] = (co_await conversion_json(call)).value_or(json());
  if (count) {
    if (!usage) co_return naming("bucket", name, usage.error());
    answer["objects"] = usage->objects;
    answer["bytes"] = usage->bytes;
  }
  co_return answer;
}

JsonTask delete_bucket(const Call& call) {
  const std::string& name = call.name;
  CO_TRY(const auto lost, flag_parameter(call.request, "lost"));
  const auto removed = co_await (lost ? call.api.objects.remove_lost_bucket(name, call.within())
                                      : call.api.objects.remove_bucket(name, call.within()));
  if (client::is_unreachable(removed.code()) && !lost) {
    co_return Error(removed.code(), fmt::format("{}; if the bucket's pool is lost: cairn bucket remove {} --lost",
                                                removed.error().message(), name));
  }
  if (removed.code() == Errc::condition_failed) {
    co_return Error(Errc::condition_failed,
                    fmt::format("bucket '{}' is not empty; delete its objects, with all their versions, first", name));
  }
  if (!removed) co_return naming("bucket", name, removed.error());
  co_return json{{"deleted", name}};
}

}  // namespace

std::vector<Route> bucket_routes() {
  return {
      {"GET", "/v1/buckets", kViewers, &list_buckets, Input::page},
      {"POST", "/v1/buckets", kAdministrators, {&create_bucket, 201}, Input::body},
      {"GET", "/v1/buckets/{}", kViewers, &show_bucket},
      {"DELETE", "/v1/buckets/{}", kAdministrators, &delete_bucket, Input::query},
  };
}

}  // namespace cairn::admin
