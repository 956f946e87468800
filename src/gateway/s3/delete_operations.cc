#include "gateway/s3/delete_operations.h"

#include "gateway/s3/conditions.h"
#include "gateway/s3/names.h"
#include "gateway/s3/new_object.h"
#include "gateway/s3/payload.h"
#include "gateway/s3/put_operations.h"
#include "gateway/s3/replication.h"
#include "gateway/s3/xml_request.h"
#include "gateway/s3/xml_response.h"
#include "reactor/parallel.h"

namespace cairn::s3 {
namespace {

// How many deletes of one request run at once: enough to share journal writes, few enough to leave room for others.
constexpr size_t kParallelDeletes = 32;

Task<S3Result<object::Removed>> remove_as_requester(Call& call, object::ObjectName name,
                                                    object::WriteConditions conditions) {
  const object::Bucket& bucket = *call.bucket_state;
  // Without versioning the null version is the object, and tools that empty a bucket name it.
  const bool by_version = name.version && bucket.config.versioning != object::Versioning::off;
  call.other_version = name.version;
  if (!call.requester.may(by_version ? access::Action::delete_object_version : access::Action::delete_object, bucket,
                          name.key)) {
    co_return Code::AccessDenied;
  }
  conditions.bypass_governance = bypasses_governance(call, name.key);
  if (name.version && !by_version) {
    if (*name.version != object::kNullVersion) co_return object::Removed{.version = name.version};
    name.version.reset();
  }
  CO_TRY(auto removed,
         co_await call.store().remove(call.bucket, std::move(name), std::move(conditions), call.context()));
  co_return removed;
}

Task<S3Result<object::Removed>> remove_item(Call& call, const DeleteBody::Item& item) {
  CO_TRY(check_key(item.key));
  CO_TRY(const auto version, parse_version_id(item.version_id.value_or("")));
  object::WriteConditions conditions{.if_match = item.etag};
  CO_TRY(require_size_and_time(conditions, item.size, item.modified));
  co_return co_await remove_as_requester(call, {item.key, version}, std::move(conditions));
}

// A failure is the item's outcome, and does not stop the others.
Task<Result<void>> delete_item(Call& call, const DeleteBody::Item& item, DeleteOutcome& outcome) {
  outcome.key = item.key;
  outcome.version_id = item.version_id.value_or("");
  const auto removed = co_await remove_item(call, item);
  if (!removed) outcome.error = removed.error();
  if (removed && removed->delete_marker) outcome.marker = removed->version;
  co_return Result<void>();
}

}  // namespace

Answer delete_object(Call& call) {
  CO_TRY(auto name, object_name_of(call));
  CO_TRY(check_unsupported_headers(call.headers(), {.size_and_time = true}));
  CO_TRY(auto conditions, write_conditions(call.headers()));
  CO_TRY(read_replica_header(call, access::Action::replicate_delete, conditions));
  CO_TRY(require_size_and_time(conditions, call.headers().get("x-amz-if-match-size"),
                               call.headers().get("x-amz-if-match-last-modified-time")));
  CO_TRY(const auto removed, co_await remove_as_requester(call, std::move(name), std::move(conditions)));
  if (removed.version) set_version_header(call, *removed.version);
  if (removed.delete_marker) call.response.set_header("x-amz-delete-marker", "true");
  co_return co_await send_nothing(call);
}

Answer delete_objects(Call& call) {
  CO_TRY(check_unsupported_headers(call.headers()));
  CO_TRY(auto body, co_await read_document(call, kMaxXmlBody, {.etag = false, .needs_integrity = true}));
  CO_TRY(auto request, parse_delete(body));

  std::vector<DeleteOutcome> outcomes(request.items.size());
  const auto one = [&](size_t i) { return delete_item(call, request.items[i], outcomes[i]); };
  (void)co_await in_parallel(call.environment.loop, outcomes.size(), one, kParallelDeletes);
  co_return co_await send_xml(call, render_delete(outcomes, request.quiet));
}

}  // namespace cairn::s3
