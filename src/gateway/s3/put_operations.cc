#include "gateway/s3/put_operations.h"

#include "base/digest.h"
#include "gateway/s3/attributes.h"
#include "gateway/s3/conditions.h"
#include "gateway/s3/encryption.h"
#include "gateway/s3/list_parameters.h"
#include "gateway/s3/names.h"
#include "gateway/s3/new_object.h"
#include "gateway/s3/payload.h"
#include "gateway/s3/replication.h"
#include "gateway/s3/writer_pump.h"

namespace cairn::s3 {
namespace {

void set_result_headers(Call& call, const object::ObjectInfo& info) {
  call.response.set_header("ETag", "\"" + info.etag + "\"");
  if (!info.checksum) return;
  const auto kind = checksum_by_name(info.checksum->algorithm);
  if (!kind) return;
  call.response.set_header(checksum_info(*kind).header, info.checksum->value);
  call.response.set_header("x-amz-checksum-type", info.checksum->full_object ? "FULL_OBJECT" : "COMPOSITE");
}

// A condition that fails already needn't cost the client its upload. The commit checks it again, atomically.
Task<S3Result<void>> check_early(Call& call, const object::WriteConditions& conditions) {
  if (!conditions.if_none_match_any && !conditions.if_match) co_return S3Result<void>();
  const auto info = co_await call.store().head(call.bucket, call.key, call.context());

  if (info.code() == Errc::not_found && !conditions.if_match) co_return S3Result<void>();
  if (!info) co_return to_s3_error(info.error());
  if (conditions.if_none_match_any) co_return Code::PreconditionFailed;
  if (*conditions.if_match != "*" && *conditions.if_match != info->etag) co_return Code::PreconditionFailed;
  co_return S3Result<void>();
}

}  // namespace

Task<S3Result<object::ObjectInfo>> store_payload(Call& call, Payload& payload, object::Writer& writer,
                                                 object::Writer::Commit commit, uint64_t min_bytes) {
  auto pumped = co_await pump_payload(payload, writer);
  if (pumped && payload.size() < min_bytes)
    pumped = S3Error(Code::EntityTooSmall, "The file is smaller than the form's policy allows.");
  if (!pumped) {
    co_await writer.abort();
    co_return std::move(pumped).error();
  }
  commit.etag = hex_of(payload.md5());
  commit.checksum = payload.checksum();
  CO_TRY(auto info, co_await writer.commit(std::move(commit)));
  set_result_headers(call, info);
  describe_encryption(call, info.encryption);
  co_return info;
}

Answer put_object(Call& call) {
  CO_TRY(check_key(call.key));
  CO_TRY(check_unsupported_headers(call.headers(), kNewObjectTakes));
  object::Writer::Commit commit;
  CO_TRY(commit.attributes, attributes_of(call.headers()));
  CO_TRY(commit.conditions, write_conditions(call.headers()));
  CO_TRY(read_replica_header(call, access::Action::replicate_object, commit.conditions));
  CO_TRY(const auto encryption, co_await read_new_object(call, commit.attributes));
  CO_TRY(auto payload, Payload::of_call(call, {.max_bytes = kMaxPutBytes}));
  CO_TRY(check_locked_upload(call, commit.attributes, *payload));
  CO_TRY(co_await check_early(call, commit.conditions));
  CO_TRY(const auto writer, co_await open_writer(call, encryption, {payload->size(), commit.attributes.storage_class}));
  CO_TRY(const auto info, co_await store_payload(call, *payload, *writer, std::move(commit)));
  describe_new_version(call, info);
  co_return co_await send_nothing(call, 200);
}

Answer upload_part(Call& call) {
  CO_TRY(check_unsupported_headers(call.headers(), kNewObjectTakes));
  CO_TRY(const auto number, part_number_of(call.query));
  if (!number) co_return S3Error(Code::InvalidArgument, "UploadPart needs a partNumber.");
  CO_TRY(const auto options, co_await find_upload(call));
  // An upload that asked for a checksum gets it for every part, sent by the client or not: it needs them all.
  CO_TRY(auto payload,
         Payload::of_call(call, {.checksum = checksum_by_name(options.checksum_algorithm), .max_bytes = kMaxPutBytes}));
  CO_TRY(check_locked_upload(call, options.attributes, *payload));
  CO_TRY(const auto writer, co_await open_part_writer(call, options.encryption, *number, payload->size()));
  CO_TRY(co_await store_payload(call, *payload, *writer, {}));
  co_return co_await send_nothing(call, 200);
}

}  // namespace cairn::s3
