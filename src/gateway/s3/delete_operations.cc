#include "gateway/s3/delete_operations.h"

#include "gateway/s3/conditions.h"
#include "gateway/s3/names.h"
#include "gateway/s3/new_object.h"
#include "gateway/s3/payload.h"
#include "gateway/s3/put_operations.h"
#include "gateway/s3/replication.h"
#include "gateway/s3/xml_request.h"
#include "gateway/s3/xml_response.h"
#include "reactor/scope.h"

namespace cairn::s3 {
namespace {

// How many deletes of one request run at once: enough to share journal writes, few enough to leave room for others.
constexpr size_t kParallelDeletes = 32;

// State of one DeleteObjects, shared by its workers.
struct Batch {
  Call& call;
  std::vector<DeleteBody::Item> items;
  std::vector<DeleteOutcome> outcomes;
  size_t next = 0;
};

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

Task<void> delete_next(Batch* batch) {
  while (batch->next < batch->items.size()) {
    const DeleteBody::Item& item = batch->items[batch->next];
    DeleteOutcome& outcome = batch->outcomes[batch->next++];
    outcome.key = item.key;
    outcome.version_id = item.version_id.value_or("");
    const auto removed = co_await remove_item(batch->call, item);
    if (!removed) outcome.error = removed.error();
    if (removed && removed->delete_marker) outcome.marker = removed->version;
  }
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

  Batch batch{call, std::move(request.items), {}};
  batch.outcomes.resize(batch.items.size());
  Scope scope(call.environment.loop);
  for (size_t i = 0; i < std::min(kParallelDeletes, batch.items.size()); ++i) scope.spawn(&delete_next, &batch);
  co_await scope.join();
  co_return co_await send_xml(call, render_delete(batch.outcomes, request.quiet));
}

}  // namespace cairn::s3
