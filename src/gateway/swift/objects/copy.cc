#include "gateway/swift/objects/copy.h"

#include <fmt/format.h>

#include <utility>

#include "gateway/http/date.h"
#include "gateway/s3/conditions.h"
#include "gateway/swift/objects/attributes.h"
#include "gateway/swift/objects/manifests.h"
#include "gateway/swift/objects/ranges.h"
#include "gateway/swift/objects/reads.h"
#include "gateway/swift/objects/writes.h"

namespace cairn::swift {
namespace {

struct Place {
  std::string account;
  std::string container;
  std::string key;
};

// `header`: "Destination" or "X-Copy-From".
Outcome<Place> place_of_header(const Call& call, std::string_view header) {
  auto path = objects::split_object_path(decoded_header(call.headers().value(header)));
  if (!path) return Failure{412, fmt::format("{} header must be of the form <container name>/<object name>", header)};
  Place place{call.account, std::move(path->first), std::move(path->second)};
  if (const auto account = call.headers().get(fmt::format("{}-account", header))) {
    if (account->empty() || decoded_header(*account).contains('/'))
      return Failure{412, "Account name cannot be empty or contain slashes"};
    place.account = user_of_account(decoded_header(*account)).value_or("");
  }
  return place;
}

class CopyRange final : public object::RangeChooser {
 public:
  explicit CopyRange(const http::Headers& headers) : headers_(headers) {}
  Result<object::ByteRange> choose(const object::ObjectInfo& info) override {
    // If-None-Match is about the destination.
    s3::ReadConditions conditions = s3::ReadConditions::of_request(headers_);
    conditions.if_none_match.reset();
    const auto asked = parse_ranges(headers_.value("range"), info.size);
    if (conditions.judge(info.etag, seconds(last_modified_s(info.modified_unix_ns)).ns) != s3::Verdict::proceed)
      refusal = 412;
    if (asked && asked->size() != 1) refusal = 416;
    if (refusal != 0) return Errc::cancelled;
    range = asked ? asked->front() : object::ByteRange{0, info.size};
    return range;
  }

  int refusal = 0;
  object::ByteRange range;

 private:
  const http::Headers& headers_;
};

Task<Outcome<object::ObjectInfo>> write_copied(Call& call, NewObject object, object::Reader& reader,
                                               const objects::Entity& source, uint64_t size) {
  const object::Link& link = reader.info().attributes.link;
  const bool followed = !source.manifest_etag.empty();
  if (followed || link.kind == object::Link::Kind::none || link.kind == object::Link::Kind::dynamic_segments) {
    if (!followed && object.commit.attributes.link.kind == object::Link::Kind::none)
      object.commit.attributes.link = link;
    co_return co_await write_copy(call, std::move(object), reader, size, followed ? nullptr : source.bucket);
  }
  if (link.kind == object::Link::Kind::symlink) {
    object::Link copied = link;
    if (const auto account = call.headers().get("x-symlink-target-account")) {
      copied.account = user_of_account(decoded_header(*account)).value_or("");
      if (copied.account.empty() || copied.account.contains('/'))
        co_return Failure{412, "X-Symlink-Target-Account must be of the form AUTH_<name>"};
    }
    co_return co_await write_symlink(call, std::move(object), std::move(copied));
  }
  // The segments are looked for anew, in the destination's account.
  const auto text = co_await objects::read_whole(reader);
  const auto segments = text ? objects::decode_manifest(*text) : Result<std::vector<objects::Segment>>(text.error());
  if (!segments) co_return Failure{400, "A manifest can only be copied whole."};
  co_return co_await write_manifest(call, std::move(object), render_raw_manifest(*segments));
}

}  // namespace

Answer copy_object(Call& call) {
  const bool pulls = call.request.method() == http::Method::put;
  if (!pulls && !call.headers().has("destination")) co_return Failure{412, "Destination header required"};
  if (call.request.content_length().value_or(0) > 0) co_return Failure{400, "Copy requests require a zero byte body"};
  if (call.headers().has("x-symlink-target")) co_return Failure{400, "A copy can't have an X-Symlink-Target."};
  const Place own{call.account, call.container, call.object};
  CO_TRY(const Place other, place_of_header(call, pulls ? "X-Copy-From" : "Destination"));
  const Place& from = pulls ? other : own;
  const Place& to = pulls ? own : other;
  CO_TRY(object::ObjectName name, object_name_of(call, from.key));
  CO_TRY(object::BucketPtr from_bucket,
         co_await find_container(call, from.account, from.container, access::Action::get_object));
  CopyRange chooser(call.headers());
  objects::Entity source{.is_copy_source = true};
  const auto reader = co_await objects::open_entity(call.requester, std::move(from_bucket), std::move(name),
                                                    follow_of(call), &chooser, source);
  if (!reader) co_return chooser.refusal != 0 ? Failure{chooser.refusal} : call.failure(reader.error());
  const object::ObjectInfo& original = (*reader)->info();

  CO_TRY(object::BucketPtr to_bucket,
         co_await find_container(call, to.account, to.container, access::Action::put_object));
  NewObject object{
      std::move(to_bucket),
      to.key,
      {.etag = std::string(http::unquote(call.headers().value("etag"))), .event = object::EventKind::copy}};
  object.commit.conditions.if_none_match_any = call.headers().value("if-none-match") == "*";
  objects::guard_self_copy(source.path, object.bucket->info.name, object.key, object.commit.conditions);
  object::Attributes& attributes = object.commit.attributes;
  attributes.content_type = original.attributes.content_type;
  // Swift's clients change metadata by a copy onto the same name, and can neither see nor send tags or encryption.
  if (source.bucket->id == object.bucket->id && source.key == object.key) {
    attributes.tags = original.attributes.tags;
    if (const object::Encryption& old = original.encryption; old.mode != object::EncryptionMode::customer)
      object.encryption = {old.mode, old.key_name, old.key_arn};
  }
  if (!is_true(call.headers().value("x-fresh-metadata"))) {
    attributes.headers = original.attributes.headers;
    attributes.user_metadata = original.attributes.user_metadata;
    if (original.attributes.delete_at_unix_s > call.now_unix_ns() / 1'000'000'000)
      attributes.delete_at_unix_s = original.attributes.delete_at_unix_s;
  }
  CO_TRY(read_attributes(call, call.headers(), attributes));
  CO_TRY(const object::ObjectInfo info,
         co_await write_copied(call, std::move(object), **reader, source, chooser.range.length));
  call.response.set_header("X-Copied-From", s3::uri_encode(from.container + "/" + from.key, true));
  call.response.set_header("X-Copied-From-Account", s3::uri_encode(std::string(kAccountPrefix) + from.account, true));
  call.response.set_header("X-Copied-From-Last-Modified",
                           http::format_http_date(last_modified_s(original.modified_unix_ns)));
  if (original.version != object::kNullVersion)
    call.response.set_header("X-Copied-From-Version-Id", object::format_version(original.version));
  describe_attributes(
      call, {.user_metadata = info.attributes.user_metadata, .delete_at_unix_s = info.attributes.delete_at_unix_s});
  co_return co_await send_created(call, info);
}

}  // namespace cairn::swift
