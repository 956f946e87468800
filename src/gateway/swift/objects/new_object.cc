#include "gateway/swift/objects/new_object.h"

#include <fmt/format.h>

#include <utility>

#include "base/digest.h"
#include "base/utf8.h"
#include "gateway/http/date.h"
#include "gateway/s3/payload.h"
#include "gateway/s3/writer_pump.h"
#include "gateway/swift/limits.h"
#include "gateway/swift/objects/archive.h"
#include "gateway/swift/objects/attributes.h"
#include "object/small_data.h"

namespace cairn::swift {
namespace {

using WriterPtr = std::unique_ptr<object::Writer>;

Task<Outcome<WriterPtr>> begin_write(Call& call, const NewObject& object, std::optional<uint64_t> known_size) {
  const uint64_t size = known_size.value_or(0);
  const objects::Requester& requester = object.requester != nullptr ? *object.requester : call.requester;
  const object::Bucket& bucket = *object.bucket;
  if (!requester.may(access::Action::put_object, bucket, object.key)) co_return call.denied();
  // An object that expires is one that its writer deletes.
  if (object.commit.attributes.delete_at_unix_s != 0 &&
      !requester.may(access::Action::delete_object, bucket, object.key))
    co_return call.denied();
  if (object.requester == nullptr) CO_TRY(co_await authorize_link(call, bucket, object.commit.attributes.link));
  if (object.key.size() > kMaxObjectName && object.requester == nullptr) {
    co_return Failure{400, fmt::format("Object name length of {} longer than {}", object.key.size(), kMaxObjectName)};
  }
  if (object.key.empty() || !is_utf8(object.key) || object.key.contains('\0'))
    co_return Failure{412, "Invalid UTF8 or contains NULL"};
  if (size > kMaxFileBytes) co_return Failure{413, "Your request is too large: upload it in segments."};
  if (size > object::kSmallObjectBytes) {
    CO_TRY(co_await call.store().check_quota(bucket.info.name, object.key, size, requester.context(&bucket)));
  }
  CO_TRY(auto writer, co_await call.store().put(bucket.info.name, object.key, requester.context(&bucket)));
  if (object.encryption.mode != object::EncryptionMode::none) {
    CO_TRY(co_await writer->encrypt(object.encryption));
  }
  CO_TRY(co_await writer->expect({known_size, object.commit.attributes.storage_class}));
  co_return writer;
}

Task<Outcome<object::ObjectInfo>> finish_write(Call& call, NewObject object, object::Writer& writer, std::string etag) {
  object::Writer::Commit& commit = object.commit;
  if (!commit.etag.empty() && !http::equals_ignoring_case(commit.etag, etag))
    co_return Failure{422, "The ETag is not the MD5 of the content."};
  commit.etag = std::move(etag);
  if (commit.attributes.content_type.empty()) commit.attributes.content_type = guess_content_type(object.key);
  if (object.requester == nullptr && !commit.conditions.if_none_match_any && has_archive(*object.bucket)) {
    // The copy needs the same memory budget, so concurrent requests would wait for each other for ever.
    if (const Result<void> paused = co_await writer.pause(); !paused) co_return call.failure(paused.error());
    CO_TRY(co_await archive_current(call, object.bucket, object.key, commit.conditions));
  }
  commit.conditions.keeps_noncurrent = true;
  CO_TRY(auto info, co_await writer.commit(std::move(commit)));
  co_return info;
}

}  // namespace

Answer authorize_link(Call& call, const object::Bucket& bucket, const object::Link& link) {
  const access::Principal& principal = call.requester.principal();
  const bool is_guest =
      principal.user != bucket.info.user || principal.restricted || principal.limited || principal.key_policy;
  const bool names_target =
      link.kind == object::Link::Kind::symlink || link.kind == object::Link::Kind::dynamic_segments;
  if (!is_guest || !names_target) co_return Outcome<void>();
  const std::string account = link.account.empty() ? bucket.info.user : link.account;
  const size_t slash = link.target.find('/');
  const std::string container = link.target.substr(0, slash);
  const std::string key = link.target.substr(slash + 1);
  const auto target = co_await call.requester.find_container(account, container);
  if (!target && target.code() != Errc::not_found) co_return call.failure(target.error());
  // A policy may deny single keys under the prefix, also ones that don't exist yet.
  const bool has_policy = principal.has_user_policy() || principal.session_policy || principal.key_policy ||
                          (target && (*target)->rules.policy);
  if (link.kind == object::Link::Kind::dynamic_segments && has_policy)
    co_return Failure{
        403, "Where a policy applies, only the container's owner can write a dynamic large object. Use a static one."};
  const bool may = target ? call.requester.may(access::Action::get_object, **target, key)
                          : call.requester.may_in_account(access::Action::get_object, account, container, key);
  co_return may ? Outcome<void>() : call.denied();
}

Task<Outcome<object::ObjectInfo>> write_stream(Call& call, NewObject object, http::ByteSource& source,
                                               std::optional<uint64_t> size, uint64_t max_bytes) {
  CO_TRY(const WriterPtr writer, co_await begin_write(call, object, size));
  const auto payload = s3::Payload::of_source(call.request, call.environment.md5_batch, source, size, max_bytes);
  if (const auto pumped = co_await s3::pump_payload(*payload, *writer); !pumped) co_return failure_of(pumped.error());
  co_return co_await finish_write(call, std::move(object), *writer, hex_of(payload->md5()));
}

Task<Outcome<object::ObjectInfo>> write_copy(Call& call, NewObject object, object::Reader& source, uint64_t size,
                                             object::BucketPtr stored_in) {
  CO_TRY(const WriterPtr writer, co_await begin_write(call, object, size));
  // Swift's clients expect the ETag of a copy to be its MD5, which that of a multipart object is not.
  const object::ObjectInfo& info = source.info();
  if (stored_in && size == info.size && info.parts.empty() && co_await writer->share({stored_in, info}))
    co_return co_await finish_write(call, std::move(object), *writer, info.etag);
  auto copied = co_await s3::pump_object(call.request, source, *writer, std::nullopt);
  if (!copied)
    co_return copied.error().code() == s3::Code::PreconditionFailed
        ? Failure{409, "A segment of the source is missing or has changed."}
        : failure_of(copied.error());
  co_return co_await finish_write(call, std::move(object), *writer, std::move(copied->etag));
}

Task<Outcome<object::ObjectInfo>> write_text(Call& call, NewObject object, std::string text) {
  const uint64_t size = text.size();
  object::SmallReader reader(call.request.pool(), {}, std::move(text), {0, size}, call.request.cancel());
  co_return co_await write_copy(call, std::move(object), reader, size);
}

Outcome<object::WriteConditions> conditions_of_write(const http::Headers& headers) {
  const auto none_match = headers.get("if-none-match");
  if (none_match && *none_match != "*") return Failure{400, "If-None-Match only supports *"};
  if (headers.has("if-match") || headers.has("content-range"))
    return Failure{400, "A write can't have If-Match or Content-Range."};
  return object::WriteConditions{.if_none_match_any = none_match.has_value()};
}

Answer send_created(Call& call, const object::ObjectInfo& info) {
  const object::Link& link = info.attributes.link;
  call.response.set_header("Etag",
                           link.kind == object::Link::Kind::static_segments ? "\"" + link.etag + "\"" : info.etag);
  call.response.set_header("Last-Modified", http::format_http_date(last_modified_s(info.modified_unix_ns)));
  if (info.version != object::kNullVersion)
    call.response.set_header("X-Object-Version-Id", object::format_version(info.version));
  return send(call, 201);
}

}  // namespace cairn::swift
