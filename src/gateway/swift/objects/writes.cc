#include "gateway/swift/objects/writes.h"

#include <fmt/format.h>

#include <utility>

#include "base/bounded_clock.h"
#include "base/decimal.h"
#include "gateway/objects/entity.h"
#include "gateway/swift/containers.h"
#include "gateway/swift/limits.h"
#include "gateway/swift/objects/archive.h"
#include "gateway/swift/objects/attributes.h"
#include "gateway/swift/objects/manifests.h"

namespace cairn::swift {
namespace {

using access::Action;
using object::Link;

Outcome<Link> symlink_of_headers(const Call& call) {
  const std::string target = decoded_header(call.headers().value("x-symlink-target"));
  const auto path = objects::split_object_path(target);
  if (!path) return Failure{412, "X-Symlink-Target header must be of the form <container name>/<object name>"};
  Link link{.kind = Link::Kind::symlink,
            .target = path->first + "/" + path->second,
            .etag = std::string(http::unquote(call.headers().value("x-symlink-target-etag")))};
  if (const auto account = call.headers().get("x-symlink-target-account")) {
    const auto user = user_of_account(decoded_header(*account));
    if (!user || user->empty() || user->contains('/'))
      return Failure{412, "X-Symlink-Target-Account must be of the form AUTH_<name>"};
    link.account = *user;
  }
  return link;
}

Task<Outcome<object::ObjectInfo>> write_body(Call& call, NewObject object) {
  const bool is_manifest = call.parameter("multipart-manifest") == "put";
  const bool is_symlink = call.headers().has("x-symlink-target");
  if (int{is_manifest} + int{is_symlink} + int{call.headers().has("x-object-manifest")} > 1) {
    co_return Failure{400, "An object can be only one of a symlink, a static and a dynamic large object."};
  }
  if (!is_manifest && call.headers().has("x-static-large-object")) {
    co_return Failure{400,
                      "X-Static-Large-Object is a reserved header. To create a static large object add query param "
                      "multipart-manifest=put."};
  }
  if (!is_manifest && !is_symlink) {
    co_return co_await write_stream(call, std::move(object), call.request.body(), call.request.content_length(),
                                    kMaxFileBytes);
  }
  auto body = co_await call.request.read_all(is_manifest ? objects::kMaxManifestBytes : 0);
  if (!body && is_symlink) co_return Failure{400, "Symlink requests require a zero byte body"};
  if (!body)
    co_return body.code() == Errc::too_large ? Failure{413, body.error().message()}
                                             : Failure{400, body.error().message()};
  if (is_manifest) co_return co_await write_manifest(call, std::move(object), *std::move(body));
  CO_TRY(Link link, symlink_of_headers(call));
  co_return co_await write_symlink(call, std::move(object), std::move(link));
}

object::WriteConditions conditions_of_delete(const Call& call) {
  object::WriteConditions conditions;
  if (const auto at = call.headers().get("x-if-delete-at")) {
    conditions.check = [expected = parse_decimal<int64_t>(*at)](const object::ObjectInfo* info) {
      return info == nullptr || info->attributes.delete_at_unix_s == expected ? Result<void>() : Errc::already_exists;
    };
  }
  return conditions;
}

}  // namespace

Task<Outcome<object::ObjectInfo>> write_symlink(Call& call, NewObject object, Link link) {
  const std::string account = link.account.empty() ? object.bucket->info.user : link.account;
  const auto [container, key] = *objects::split_object_path(link.target);
  if (account == object.bucket->info.user && container == object::container_name(object.bucket->info.name) &&
      key == object.key) {
    co_return Failure{400, "Symlink cannot target itself"};
  }
  std::string type = "application/symlink";
  if (!link.etag.empty()) {
    const auto bucket = co_await find_container(call, account, container, Action::get_object);
    if (!bucket && bucket.error().status != 404) co_return bucket.error();
    objects::Entity target;
    const auto found =
        bucket ? co_await objects::head_entity(call.requester, *bucket, key, objects::kFollowNothing, target)
               : Result<void>(Errc::not_found);
    if (!found && found.code() != Errc::not_found) co_return call.failure(found.error());
    const Link& behind = target.info.attributes.link;
    const bool through = behind.kind == Link::Kind::symlink && !behind.etag.empty();
    const std::string& etag = through ? behind.etag : target.info.etag;
    if (!found || etag != link.etag) {
      call.response.set_header("Content-Location", object_url_path(account, container, key));
      if (!found) co_return Failure{409, "X-Symlink-Target does not exist"};
      co_return Failure{
          409, fmt::format("Object Etag '{}' does not match X-Symlink-Target-Etag header '{}'", etag, link.etag)};
    }
    link.size = through || behind.kind == Link::Kind::static_segments ? behind.size : target.info.size;
    link.segments_etag = behind.kind == Link::Kind::static_segments ? behind.etag : behind.segments_etag;
    type = target.info.attributes.content_type;
  }
  if (object.commit.attributes.content_type.empty()) object.commit.attributes.content_type = std::move(type);
  object.commit.attributes.link = std::move(link);
  co_return co_await write_text(call, std::move(object), "");
}

Answer put_object(Call& call) {
  CO_TRY(authorize(call, Action::put_object));
  if (call.has_parameter("version-id"))
    co_return Failure{400, "To make an older version current, COPY it onto its own name."};
  if (call.request.head().framing == http::RequestHead::Framing::none && !call.headers().has("content-length")) {
    co_return Failure{411, "Missing Content-Length header."};
  }
  NewObject object{call.bucket, call.object, {.etag = std::string(http::unquote(call.headers().value("etag")))}};
  CO_TRY(object.commit.conditions, conditions_of_write(call.headers()));
  CO_TRY(read_attributes(call, call.headers(), object.commit.attributes));
  CO_TRY(const object::ObjectInfo info, co_await write_body(call, std::move(object)));
  co_return co_await send_created(call, info);
}

Answer post_object(Call& call) {
  CO_TRY(authorize(call, Action::put_object));
  if (call.has_parameter("version-id")) co_return Failure{400, "POST to a specific version is not allowed"};
  if (call.headers().has("x-symlink-target"))
    co_return Failure{400, "A PUT request is required to set a symlink target"};
  object::Attributes asked;
  CO_TRY(read_attributes(call, call.headers(), asked));
  CO_TRY(co_await authorize_link(call, *call.bucket, asked.link));
  Outcome<void> read;
  const auto edit = [&](object::ObjectInfo& info) {
    object::Attributes& attributes = info.attributes;
    attributes.user_metadata.clear();
    attributes.headers.clear();
    attributes.delete_at_unix_s = 0;
    if (attributes.link.kind == Link::Kind::dynamic_segments) attributes.link = {};
    info.modified_unix_ns = latest_unix_ns(call.environment.wall_clock);
    read = read_attributes(call, call.headers(), attributes);
    if (read && attributes.delete_at_unix_s != 0) read = authorize(call, Action::delete_object);
    // Metadata may be needed to read the data, such as the wrapped key of a client that encrypts.
    const bool locked =
        attributes.legal_hold == true || attributes.retention.in_force(earliest_unix_ns(call.environment.wall_clock));
    if (read && locked) read = Failure{403, "The version is protected by object lock."};
    return read ? Result<void>() : Errc::cancelled;
  };
  const auto info = co_await call.store().update_object(call.bucket->info.name, call.object, {edit},
                                                        call.requester.context(call.bucket.get()));
  CO_TRY(read);
  if (!info) co_return call.failure(info.error());
  const Link& link = info->attributes.link;
  if (link.kind != Link::Kind::symlink) co_return co_await send(call, 202);
  const auto [container, key] = *objects::split_object_path(link.target);
  call.response.set_header("Location",
                           object_url_path(link.account.empty() ? call.account : link.account, container, key));
  if (!link.etag.empty()) call.response.set_header("X-Symlink-Target-Etag", link.etag);
  co_return co_await send(call, 307, "The POST was applied to a symlink. To change its target, POST to that.",
                          "text/plain; charset=utf-8");
}

Task<Outcome<object::Removed>> remove_object(Call& call, object::BucketPtr bucket, object::ObjectName name,
                                             object::WriteConditions conditions) {
  // Without versioning the null version is the object.
  const bool by_version = name.version && bucket->config.versioning != object::Versioning::off;
  if (!call.requester.may(by_version ? Action::delete_object_version : Action::delete_object, *bucket, name.key))
    co_return call.denied();
  if (!name.version || (!by_version && name.version == object::kNullVersion)) {
    CO_TRY(const bool restored, co_await archive_delete(call, bucket, name.key, conditions));
    if (restored) co_return object::Removed{.existed = true};
  }
  conditions.keeps_noncurrent = true;
  CO_TRY(const auto removed, co_await call.store().remove(bucket->info.name, std::move(name), std::move(conditions),
                                                          call.requester.context(bucket.get())));
  // Not for each object of a request that deletes many.
  if (removed.version && !call.has_parameter("bulk-delete") && !call.has_parameter("multipart-manifest")) {
    call.response.set_header("X-Object-Version-Id", object::format_version(*removed.version));
  }
  if (!removed.existed) co_return Failure{404};
  co_return removed;
}

Answer remove_by_path(Call& call, std::string container, std::string key) {
  CO_TRY(object::BucketPtr bucket,
         co_await find_container(call, call.account, std::move(container), Action::delete_object));
  if (key.empty()) co_return co_await remove_container(call, std::move(bucket));
  CO_TRY(co_await remove_object(call, std::move(bucket), std::move(key), conditions_of_delete(call)));
  co_return Outcome<void>();
}

Answer delete_object(Call& call) {
  if (!call.bucket) co_return authorize(call, Action::delete_object);
  if (call.headers().has("if-match") || call.headers().has("if-unmodified-since"))
    co_return Failure{400, "A DELETE can have no condition but X-If-Delete-At."};
  if (const auto at = call.headers().get("x-if-delete-at"); at && !parse_decimal<int64_t>(*at))
    co_return Failure{400, "X-If-Delete-At must be a whole number of seconds."};
  if (call.parameter("multipart-manifest") == "delete") co_return co_await delete_with_segments(call);
  CO_TRY(object::ObjectName name, object_name_of(call, call.object));
  CO_TRY(co_await remove_object(call, call.bucket, std::move(name), conditions_of_delete(call)));
  co_return co_await send(call, 204);
}

}  // namespace cairn::swift
