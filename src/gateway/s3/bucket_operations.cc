#include "gateway/s3/bucket_operations.h"

#include "gateway/s3/auth/credentials.h"
#include "gateway/s3/config/acl_request.h"
#include "gateway/s3/config/documents.h"
#include "gateway/s3/list_parameters.h"
#include "gateway/s3/names.h"
#include "gateway/s3/owners.h"
#include "gateway/s3/payload.h"
#include "gateway/s3/put_operations.h"
#include "gateway/s3/xml_request.h"
#include "gateway/s3/xml_response.h"

namespace cairn::s3 {
namespace {

constexpr size_t kMaxConfigurationBody = 64 * 1024;

S3Result<void> authorize_in_account(const Call& call, access::Action action) {
  if (call.requester.may_in_account(action, call.user(), call.bucket)) return {};
  return S3Error(Code::AccessDenied, call.user().empty() ? "Anonymous access is not allowed: sign the request." : "");
}

// Those of the request with which a client opens a bucket: a listing of its top folder.
class TopFolderFacts final : public objects::RequestFacts {
 public:
  using RequestFacts::RequestFacts;

  std::vector<std::string> values(std::string_view key) const override {
    if (key == "s3:prefix") return {""};
    if (key == "s3:delimiter") return {"/"};
    return RequestFacts::values(key);
  }
};

// Own buckets, and those that the user's policy lets it list. The administrator sees all.
bool is_listed(const Call& call, const object::BucketInfo& bucket) {
  if (bucket.user == call.user() ||
      call.requester.may_in_account(access::Action::list_bucket, bucket.user, bucket.name))
    return true;
  const TopFolderFacts facts(call.request, call.environment.wall_clock);
  return access::authorize(call.requester.principal(), access::Action::list_bucket,
                           {.account = bucket.user, .bucket_name = bucket.name}, facts) == access::Decision::allowed;
}

Task<S3Result<object::BucketConfig>> config_of_new_bucket(Call& call) {
  object::BucketConfig config;
  const std::string lock = http::to_lower(call.headers().get("x-amz-bucket-object-lock-enabled").value_or("false"));
  if (lock != "true" && lock != "false")
    co_return S3Error(Code::InvalidArgument, "x-amz-bucket-object-lock-enabled must be true or false.");
  if (lock == "true") {
    CO_TRY(authorize_in_account(call, access::Action::put_bucket_object_lock_configuration));
    config.object_lock = true;
    config.versioning = object::Versioning::enabled;
  }
  if (const auto ownership = call.headers().get("x-amz-object-ownership")) {
    CO_TRY(config.ownership, ownership_by_name(*ownership));
  }
  CO_TRY(config.acl, co_await acl_of_headers(call, call.user(), call.user()));
  if (!config.acl) co_return config;
  CO_TRY(authorize_in_account(call, access::Action::put_bucket_acl));
  if (config.ownership == access::Ownership::bucket_owner_enforced) co_return Code::InvalidBucketAclWithObjectOwnership;
  co_return config;
}

Task<DisplayNames> names_of_owners(Call& call, const object::ListResult& result) {
  std::set<std::string> users{call.bucket_state->info.user};
  for (const object::ObjectInfo& info : result.objects) users.insert(info.attributes.owner);
  return display_names(call, std::move(users));
}

}  // namespace

Answer list_buckets(Call& call) {
  CO_TRY(authorize_in_account(call, access::Action::list_all_my_buckets));
  BucketsView view{.owner = call.user(),
                   .names = co_await display_names(call, {call.user()}),
                   .prefix = std::string(parameter(call.query, "prefix"))};
  const std::string_view after = parameter(call.query, "continuation-token");
  CO_TRY(const size_t limit, parse_count(call.query, "max-buckets", SIZE_MAX));
  CO_TRY(auto all, co_await call.store().list_buckets(call.context()));
  const std::string& region = call.environment.settings.region;
  // As in AWS, only a request with one of the newer parameters is told regions.
  for (const std::string_view name : {"bucket-region", "continuation-token", "max-buckets", "prefix"}) {
    if (has_parameter(call.query, name)) view.region = region;
  }
  if (const std::string_view wanted = parameter(call.query, "bucket-region"); !wanted.empty() && wanted != region)
    all.clear();
  for (object::BucketInfo& bucket : all) {
    if (bucket.name <= after || !bucket.name.starts_with(view.prefix) || !is_listed(call, bucket)) continue;
    if (view.buckets.size() == limit) {
      if (limit > 0) view.next_token = view.buckets.back().name;
      break;
    }
    view.buckets.push_back(std::move(bucket));
  }
  co_return co_await send_xml(call, render_buckets(view));
}

Answer create_bucket(Call& call) {
  CO_TRY(authorize_in_account(call, access::Action::create_bucket));
  CO_TRY(check_bucket_name(call.bucket));
  CO_TRY(check_unsupported_headers(call.headers(), {.acl = true}));
  CO_TRY(auto body, co_await read_document(call, kMaxConfigurationBody, {.etag = false}));
  // Any region's name is taken: there is one place here, and clients insist on sending the one they are configured for.
  CO_TRY(const NewBucketBody asked, parse_create_bucket(body));
  const std::string& location = asked.location;
  // "REGION:POOL" or ":POOL", as a placement target is named in Ceph's gateway.
  const size_t colon = location.find(':');
  const std::string pool = colon == std::string::npos ? "" : location.substr(colon + 1);
  CO_TRY(auto config, co_await config_of_new_bucket(call));
  if (!asked.tags.empty()) CO_TRY(authorize_in_account(call, access::Action::put_bucket_tagging));
  config.tags = asked.tags;
  call.bucket_state.reset();
  auto created = co_await call.store().add_bucket(
      {.name = call.bucket, .owner = call.authorization.access_key, .user = call.user(), .pool = pool},
      std::move(config), call.context());
  if (!created) {
    if (object::is_unknown_pool(created.error()))
      co_return S3Error(Code::InvalidLocationConstraint, "There is " + created.error().message() + ".");
    if (created.code() != Errc::already_exists) co_return to_s3_error(created.error());
    const auto existing = co_await call.store().find_bucket(call.bucket, call.context());
    // MinIO's buckets have no owners, and its users become limited ones. rclone takes only this code for success.
    const bool own = !existing || (*existing)->info.user == call.user() || (*existing)->config.from_minio ||
                     (call.requester.principal().limited && is_listed(call, (*existing)->info));
    co_return own ? Code::BucketAlreadyOwnedByYou : Code::BucketAlreadyExists;
  }
  audit_bucket_change(call, "created");
  call.response.set_header("Location", "/" + call.bucket);
  co_return co_await send_nothing(call, 200);
}

Answer head_bucket(Call& call) {
  CO_TRY(co_await call.store().head_bucket(call.bucket, call.context()));
  call.response.set_header("x-amz-bucket-region", call.environment.settings.region);
  co_return co_await send_nothing(call, 200);
}

Answer delete_bucket(Call& call) {
  CO_TRY(check_unsupported_headers(call.headers()));
  auto removed = co_await call.store().remove_bucket(call.bucket, call.context());

  if (removed.code() == Errc::condition_failed) co_return Code::BucketNotEmpty;
  CO_TRY(std::move(removed));
  audit_bucket_change(call, "deleted");
  co_return co_await send_nothing(call);
}

Answer list_objects(Call& call) {
  CO_TRY(auto view, parse_list(call.query, call.bucket, call.bucket_state->info.user));
  CO_TRY(auto result, co_await call.store().list(call.bucket, view.query, call.context()));
  if (view.fetch_owner) view.names = co_await names_of_owners(call, result);
  if (result.truncated) view.next_token = make_token(result);
  co_return co_await send_xml(call, render_list(view, result));
}

Answer list_versions(Call& call) {
  // key-marker has the meaning of V1's marker.
  QueryParameters query = call.query;
  query.emplace_back("marker", parameter(call.query, "key-marker"));
  CO_TRY(auto view, parse_list(query, call.bucket, call.bucket_state->info.user));
  CO_TRY(view.query.after_version, parse_version_id(parameter(call.query, "version-id-marker")));
  if (view.query.after_version && view.marker.empty())
    co_return S3Error(Code::InvalidArgument, "A version-id-marker needs a key-marker.");
  CO_TRY(auto result, co_await call.store().list_versions(call.bucket, view.query, call.context()));
  view.names = co_await names_of_owners(call, result);
  co_return co_await send_xml(call, render_versions(view, result));
}

Answer list_uploads(Call& call) {
  CO_TRY(auto view, parse_uploads(call.query, call.bucket, call.bucket_state->info.user));
  CO_TRY(const auto uploads, co_await call.store().list_uploads(call.bucket, view.query, call.context()));
  std::set<std::string> users{view.owner};
  for (const object::UploadInfo& upload : uploads.uploads) users.insert(upload.owner);
  view.names = co_await display_names(call, std::move(users));
  co_return co_await send_xml(call, render_uploads(view, uploads));
}

}  // namespace cairn::s3
