#include "gateway/s3/get_operations.h"

#include <fmt/format.h>

#include "base/log.h"
#include "gateway/objects/download.h"
#include "gateway/s3/config/documents.h"
#include "gateway/s3/encryption.h"
#include "gateway/s3/list_parameters.h"
#include "gateway/s3/new_object.h"
#include "gateway/s3/replication.h"
#include "gateway/s3/selection.h"

namespace cairn::s3 {
namespace {

// 304, 412 or 416, with what RFC 9110 wants beside them.
Answer answer_refusal(Call& call, const objects::Entity& entity, const Selection& selection) {
  if (selection.not_modified()) {
    selection.describe_not_modified(call.response, call.query);
    if (entity.account.empty()) set_version_header(call, selection.version());
    (void)co_await call.response.send_no_body();
    co_return S3Result<void>();
  }
  if (selection.refusal()->code() == Code::InvalidRange) {
    call.response.set_header("Content-Range", fmt::format("bytes */{}", selection.object_size()));
  }
  co_return *selection.refusal();
}

// A public object must not be served with a type or a file name of a stranger's choosing.
S3Result<void> check_overrides(const Call& call) {
  const auto overrides = [](const auto& parameter) { return parameter.first.starts_with("response-"); };
  if (!call.user().empty() || std::ranges::none_of(call.query, overrides)) return {};
  return S3Error(Code::InvalidRequest, "An anonymous request can't have response-* parameters: sign it.");
}

// What is set on the version. Each part only for those who may ask for it.
void describe_version(Call& call, const objects::Entity& entity, const object::ObjectInfo& info) {
  const object::Attributes& attributes = info.attributes;
  const auto may = [&](access::Action action) { return call.requester.may(action, *entity.bucket, info.key, &info); };
  describe_encryption(call, info.encryption);
  describe_replication(call, info);
  if (!attributes.storage_class.empty()) call.response.set_header("x-amz-storage-class", attributes.storage_class);
  if (entity.account.empty()) {
    set_version_header(call, info.version);
    if (info.latest) describe_expiration(call, info);
  }
  if (!attributes.tags.empty() && may(access::Action::get_object_tagging)) {
    call.response.set_header("x-amz-tagging-count", std::to_string(attributes.tags.size()));
  }
  if (attributes.retention.mode != object::LockMode::none && may(access::Action::get_object_retention)) {
    call.response.set_header("x-amz-object-lock-mode", lock_mode_name(attributes.retention.mode));
    call.response.set_header("x-amz-object-lock-retain-until-date", format_retain_until(attributes.retention));
  }
  if (attributes.legal_hold && may(access::Action::get_object_legal_hold)) {
    call.response.set_header("x-amz-object-lock-legal-hold", *attributes.legal_hold ? "ON" : "OFF");
  }
}

}  // namespace

Answer get_object(Call& call) {
  CO_TRY(auto name, object_name_of(call));
  CO_TRY(check_overrides(call));
  CO_TRY(const auto key, key_for_reading(call.headers()));
  CO_TRY(const auto part, part_number_of(call.query));
  Selection selection(call.headers(), part);
  objects::Entity entity;
  auto opened = co_await objects::open_entity(call.requester, call.bucket_state, std::move(name), kFollowAsS3,
                                              &selection, entity);
  if (!opened) {
    if (selection.refused()) co_return co_await answer_refusal(call, entity, selection);
    co_return lookup_error(call, opened.error());
  }
  object::Reader& reader = **opened;
  CO_TRY(unlock(reader.info().encryption, key, &reader));
  // The first piece is there before anything is promised: what can't be read is told by a status.
  mem::BufChain piece;
  if (selection.length() > 0) {
    auto first = co_await reader.next();
    if (!first) co_return lookup_error(call, first.error());
    piece = *std::move(first);
  }
  selection.describe(call.response, reader.info(), call.query);
  describe_version(call, entity, reader.info());
  (void)co_await call.response.begin(selection.length());
  const Result<bool> sent = co_await objects::send_body(call.request, call.response, reader, std::move(piece));
  if (!sent) {
    LOG(error, "s3: {} GET {}: the response was truncated: {}", call.request_id, call.resource(),
        sent.error().to_string());
  } else if (*sent) {
    (void)co_await call.response.finish();
  }
  co_return S3Result<void>();
}

Answer head_for_reading(Call& call, objects::Entity& entity) {
  CO_TRY(auto name, object_name_of(call));
  CO_TRY(const auto key, key_for_reading(call.headers()));
  const auto found =
      co_await objects::head_entity(call.requester, call.bucket_state, std::move(name), kFollowAsS3, entity);
  if (!found) co_return lookup_error(call, found.error());
  co_return unlock(entity.info.encryption, key, nullptr);
}

Answer head_object(Call& call) {
  CO_TRY(check_overrides(call));
  CO_TRY(const auto part, part_number_of(call.query));
  objects::Entity entity;
  CO_TRY(co_await head_for_reading(call, entity));
  Selection selection(call.headers(), part);
  if (!selection.judge(entity.info)) co_return co_await answer_refusal(call, entity, selection);
  selection.describe(call.response, entity.info, call.query);
  describe_version(call, entity, entity.info);
  (void)co_await call.response.send_head_only(selection.length());
  co_return S3Result<void>();
}

}  // namespace cairn::s3
