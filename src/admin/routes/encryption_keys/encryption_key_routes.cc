// The named keys of SSE-KMS. No response contains a key's bytes.
#include <fmt/format.h>

#include <utility>
#include <vector>

#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/requests/page.h"
#include "admin/routes/groups.h"
#include "admin/routes/identity_members.h"
#include "admin/routes/object_members.h"
#include "base/assert.h"
#include "object/directory.h"
#include "object/object_store.h"

namespace cairn::admin {
namespace {

JsonTask list_encryption_keys(const Call& call) {
  CO_TRY(Page page, Page::parse(call.request));
  CO_TRY(const auto keys, co_await call.directory().master_keys().list(call.within()));
  CO_TRY(const auto catalog, co_await call.directory().catalog().read(call.client_context()));
  for (const object::MasterKey& key : keys) {
    // The key of SSE-S3 has no name, so that nobody can remove it.
    if (key.name.empty() || !page.take(key.name)) continue;
    json& item =
        page.add({{"name", key.name}, {"created_unix_ns", key.created_unix_ns}, {"versions", key.versions.size()}});
    if (!key.groups.empty()) item["groups"] = catalog->group_names(key.groups);
  }
  co_return page.answer("keys");
}

JsonTask create_encryption_key(const Call& call) {
  CO_TRY(const nlohmann::json body, parse_body(call.request, {"name"}));
  CO_TRY(const std::string name, text_member(body, "name", kMaxNameBytes));
  CO_TRY(object::check_directory_name("an encryption key", name));
  CO_TRY(naming("encryption key", name, co_await call.directory().master_keys().create(name, call.within())));
  co_return nlohmann::json{{"name", name}};
}

JsonTask rotate_encryption_key(const Call& call) {
  CO_TRY(const nlohmann::json body, parse_body(call.request, {"name", "sse_s3"}));
  CO_TRY(const std::string name, text_member(body, "name", kMaxNameBytes));
  CO_TRY(const bool sse_s3, flag_member(body, "sse_s3"));
  if (sse_s3 != name.empty()) co_return Error(Errc::invalid_argument, "give either a key's name or --sse-s3 (sse_s3)");
  const Result<size_t> versions = co_await call.directory().master_keys().rotate(name, call.within());
  if (sse_s3 && versions.code() == Errc::not_found)
    co_return Error(Errc::not_found, "SSE-S3 has no key until its first use");
  if (!versions) co_return naming("encryption key", name, versions.error());
  co_return nlohmann::json{{"name", name}, {"versions", *versions}};
}

JsonTask restrict_encryption_key(const Call& call) {
  CO_TRY(const nlohmann::json body, parse_body(call.request, {"name", "groups", "everyone"}));
  CO_TRY(const std::string name, text_member(body, "name", kMaxNameBytes));
  CO_TRY(object::check_directory_name("an encryption key", name));
  CO_TRY(const bool everyone, flag_member(body, "everyone"));
  CO_TRY(const auto catalog, co_await call.directory().catalog().read(call.client_context()));
  CO_TRY(const auto group_names, name_list_member(body, "groups"));
  identity::Ids groups;
  for (const std::string& group_name : group_names) {
    CO_TRY(const identity::Group* const group, catalog->find_group(group_name));
    identity::set_member(groups, group->id, true);
  }
  if (everyone != groups.empty())
    co_return Error(Errc::invalid_argument, "give either --group (groups) or --everyone (everyone)");
  CO_TRY(
      naming("encryption key", name, co_await call.directory().master_keys().set_groups(name, groups, call.within())));
  nlohmann::json answer = {{"name", name}};
  if (!everyone) answer["groups"] = catalog->group_names(groups);
  co_return answer;
}

JsonTask delete_encryption_key(const Call& call) {
  ASSERT(!call.name.empty());
  CO_TRY(const auto buckets, co_await call.api.objects.list_buckets(call.within()));
  for (const object::BucketInfo& info : buckets) {
    const auto bucket = co_await call.api.objects.find_bucket(info.name, call.within());
    if (bucket.code() == Errc::not_found) continue;
    if (!bucket) co_return Error(bucket.error()).with_context(fmt::format("bucket '{}' may need the key", info.name));
    const auto& encryption = (*bucket)->config.encryption;
    if (encryption.mode != object::EncryptionMode::named_key || encryption.key != call.name) continue;
    co_return Error(Errc::condition_failed,
                    fmt::format("bucket '{}' encrypts with this key by default, so its uploads would fail; change that "
                                "first with S3's PutBucketEncryption",
                                info.name));
  }
  CO_TRY(naming("encryption key", call.name, co_await call.directory().master_keys().remove(call.name, call.within())));
  co_return nlohmann::json{{"deleted", call.name}};
}

}  // namespace

std::vector<Route> encryption_key_routes() {
  return {
      {"GET", "/v1/kms/keys", kViewers, &list_encryption_keys, Input::page},
      {"POST", "/v1/kms/keys", kAdministrators, {&create_encryption_key, 201}, Input::body},
      {"POST", "/v1/kms/rotate", kAdministrators, &rotate_encryption_key, Input::body},
      {"POST", "/v1/kms/restrict", kAdministrators, &restrict_encryption_key, Input::body},
      {"DELETE", "/v1/kms/keys/{}", kAdministrators, &delete_encryption_key},
  };
}

}  // namespace cairn::admin
