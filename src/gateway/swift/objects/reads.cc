#include "gateway/swift/objects/reads.h"

#include <fmt/format.h>

#include "base/log.h"
#include "gateway/http/date.h"
#include "gateway/objects/download.h"
#include "gateway/s3/conditions.h"
#include "gateway/swift/auth/signed_links.h"
#include "gateway/swift/containers.h"
#include "gateway/swift/metadata.h"
#include "gateway/swift/objects/manifests.h"
#include "gateway/swift/objects/ranges.h"

namespace cairn::swift {
namespace {

using Kind = object::Link::Kind;

// Judges conditions and ranges when the object is opened, so that the bytes match what was judged.
class ReadPlan final : public object::RangeChooser {
 public:
  explicit ReadPlan(const http::Headers& headers) : headers_(headers) {}

  Result<object::ByteRange> choose(const object::ObjectInfo& found) override {
    const int64_t modified_ns = seconds(last_modified_s(found.modified_unix_ns)).ns;
    const s3::ReadConditions conditions = s3::ReadConditions::of_request(headers_);
    // Unlike RFC 9110 and S3, Swift applies If-Unmodified-Since also when If-Match holds.
    s3::ReadConditions by_date;
    by_date.if_unmodified_since = conditions.if_unmodified_since;
    s3::Verdict verdict = by_date.judge(found.etag, modified_ns);
    if (verdict == s3::Verdict::proceed) verdict = conditions.judge(found.etag, modified_ns);
    status = verdict == s3::Verdict::proceed ? 200 : verdict == s3::Verdict::not_modified ? 304 : 412;
    const auto header = headers_.get("range");
    if (status == 200 && header && s3::range_applies(headers_, found.etag, modified_ns)) {
      if (auto asked = parse_ranges(*header, found.size)) {
        ranges = *std::move(asked);
        status = ranges.empty() ? 416 : 206;
      }
    }
    // Swift sends a dynamic large object whole when it is asked for several ranges.
    if (ranges.size() > 1 && found.attributes.link.kind == Kind::dynamic_segments) status = 200;
    if (status == 200) return object::ByteRange{0, found.size};
    return status == 206 ? ranges.front() : object::ByteRange{};
  }

  int status = 200;
  std::vector<object::ByteRange> ranges;

 private:
  const http::Headers& headers_;
};

// A later range of the same bytes.
class SameObject final : public object::RangeChooser {
 public:
  SameObject(const object::ObjectInfo& first, object::ByteRange range) : first_(first), range_(range) {}
  Result<object::ByteRange> choose(const object::ObjectInfo& found) override {
    if (found.etag != first_.etag || found.size != first_.size)
      return Error(Errc::condition_failed, "the object was replaced");
    return range_;
  }

 private:
  const object::ObjectInfo& first_;
  object::ByteRange range_;
};

std::string content_range(object::ByteRange range, uint64_t size) {
  return fmt::format("bytes {}-{}/{}", range.offset, range.offset + range.length - 1, size);
}

void describe_link(Call& call, const objects::Entity& entity, const object::ObjectInfo& info) {
  const object::Link& link = info.attributes.link;
  // Clients hold any other object's ETag against the MD5 of what they download.
  if (link.kind == Kind::static_segments || !info.parts.empty())
    call.response.set_header("X-Static-Large-Object", "True");
  if (link.kind == Kind::static_segments && !entity.manifest_etag.empty())
    call.response.set_header("X-Manifest-Etag", entity.manifest_etag);
  if (link.kind == Kind::dynamic_segments)
    call.response.set_header("X-Object-Manifest", s3::uri_encode(link.target, true));
  if (link.kind != Kind::symlink) return;
  call.response.set_header("X-Symlink-Target", s3::uri_encode(link.target, true));
  if (!link.account.empty())
    call.response.set_header("X-Symlink-Target-Account",
                             s3::uri_encode(std::string(kAccountPrefix) + link.account, true));
  if (link.etag.empty()) return;
  call.response.set_header("X-Symlink-Target-Etag", link.etag);
  call.response.set_header("X-Symlink-Target-Bytes", std::to_string(link.size));
}

void describe_location(Call& call, const objects::Entity& entity) {
  if (!entity.account.empty())
    call.response.set_header("Content-Location", object_url_path(entity.account, entity.container, entity.key));
}

// All but Content-Type and what belongs to a range.
void describe_object(Call& call, const objects::Entity& entity, const object::ObjectInfo& info) {
  call.response.set_header("Etag", entity.manifest_etag.empty() ? info.etag : "\"" + info.etag + "\"");
  call.response.set_header("Last-Modified", http::format_http_date(last_modified_s(info.modified_unix_ns)));
  call.response.set_header("X-Timestamp", format_timestamp(info.modified_unix_ns));
  call.response.set_header("Accept-Ranges", "bytes");
  describe_location(call, entity);
  if (entity.bucket->config.versioning != object::Versioning::off) {
    const std::string version = object::format_version(info.version);
    call.response.set_header("X-Object-Version-Id", version);
    if (entity.account.empty() && info.version != object::kNullVersion) {
      call.response.set_header("Content-Location",
                               object_url_path(call.account, call.container, entity.key) + "?version-id=" + version);
    }
  }
  describe_link(call, entity, info);
  if (call.link_expires_s) return describe_attributes(call, attributes_for_link(call, info.attributes));
  describe_attributes(call, info.attributes);
}

Failure read_failure(Call& call, const objects::Entity& entity, const Error& error) {
  Failure failure = call.failure(error);
  // Only a symlink that the requester could read has given a location.
  if (failure.status < 500) describe_location(call, entity);
  if (const auto marker = object::delete_marker_of(error); marker && call.has_parameter("version-id")) {
    call.response.set_header("X-Object-Version-Id", object::format_version(*marker));
    failure.type = kDeleteMarkerType;
  }
  // No representation matches (RFC 9110 section 13.1.1).
  if (failure.status == 404 && call.headers().has("if-match") && call.headers().value("if-match") == "*")
    failure.status = 412;
  return failure;
}

// False: the client is gone, or the response was cut short.
Task<bool> stream_body(Call& call, object::Reader& reader, mem::BufChain piece, std::string prefix = {}) {
  const Result<bool> sent =
      co_await objects::send_body(call.request, call.response, reader, std::move(piece), std::move(prefix));
  if (!sent) {
    LOG(warn, "swift: {} GET {}: the response was truncated: {}", call.request_id, call.path, sent.error().to_string());
  }
  co_return sent.value_or(false);
}

Answer send_byteranges(Call& call, object::ObjectName name, const std::vector<object::ByteRange>& ranges,
                       object::Reader& first, mem::BufChain piece) {
  const object::ObjectInfo& info = first.info();
  const std::string boundary = Id128::random(call.environment.loop.rng()).to_string();
  std::vector<std::string> heads;
  const std::string end = fmt::format("\r\n--{}--", boundary);
  uint64_t length = end.size();
  for (const object::ByteRange range : ranges) {
    heads.push_back(fmt::format("{}--{}\r\nContent-Type: {}\r\nContent-Range: {}\r\n\r\n", heads.empty() ? "" : "\r\n",
                                boundary, info.attributes.content_type, content_range(range, info.size)));
    length += heads.back().size() + range.length;
  }
  call.response.set_header("Content-Type", "multipart/byteranges; boundary=" + boundary);
  (void)co_await call.response.begin(length);
  bool going = co_await stream_body(call, first, std::move(piece), heads.front());
  for (size_t i = 1; going && i < ranges.size(); ++i) {
    SameObject same(info, ranges[i]);
    objects::Entity entity;
    const auto reader =
        co_await objects::open_entity(call.requester, call.bucket, name, follow_of(call), &same, entity);
    Result<mem::BufChain> bytes = reader ? co_await (*reader)->next() : Result<mem::BufChain>(reader.error());
    if (!bytes) co_return call.failure(bytes.error());
    going = co_await stream_body(call, **reader, *std::move(bytes), heads[i]);
  }
  if (going && co_await call.response.write(end)) (void)co_await call.response.finish();
  co_return Outcome<void>();
}

// ?multipart-manifest=get of a static large object. An object that S3 uploaded in parts has no segments to show.
Answer send_manifest(Call& call, object::ObjectName name) {
  objects::Entity entity;
  const auto reader =
      co_await objects::open_entity(call.requester, call.bucket, std::move(name), follow_of(call), nullptr, entity);
  if (!reader) co_return read_failure(call, entity, reader.error());
  object::ObjectInfo info = (*reader)->info();
  Result<std::string> text = info.attributes.link.kind == Kind::static_segments ? co_await objects::read_whole(**reader)
                                                                                : Result<std::string>("[]");
  const bool raw = call.parameter("format") == "raw";
  if (text && raw) {
    const auto segments = objects::decode_manifest(*text);
    text = segments ? render_raw_manifest(*segments) : "[]";
  }
  if (!text) co_return call.failure(text.error());
  info.etag = objects::md5_hex(*text);
  describe_object(call, entity, info);
  co_return co_await send(call, 200, *std::move(text),
                          raw ? std::string_view(info.attributes.content_type) : "application/json; charset=utf-8");
}

}  // namespace

objects::Follow follow_of(const Call& call) {
  const bool segments = call.parameter("multipart-manifest") != "get";
  return {.symlinks = call.parameter("symlink") != "get", .static_segments = segments, .dynamic_segments = segments};
}

void describe_attributes(Call& call, const object::Attributes& attributes) {
  for (const auto& [name, value] : attributes.headers) {
    if (!name.starts_with("x-amz-")) call.response.set_header(title_case(name), value);
  }
  for (const auto& [name, value] : attributes.user_metadata)
    call.response.set_header(title_case("x-object-meta-" + name), value);
  if (attributes.delete_at_unix_s != 0)
    call.response.set_header("X-Delete-At", std::to_string(attributes.delete_at_unix_s));
}

Answer get_object(Call& call, std::string key, int status) {
  if (!call.bucket) co_return authorize(call, access::Action::get_object);
  CO_TRY(const object::ObjectName name, object_name_of(call, std::move(key)));
  const bool head = call.request.method() == http::Method::head;
  const objects::Follow follow = follow_of(call);
  const http::Headers no_conditions;
  ReadPlan plan(status == 200 ? call.headers() : no_conditions);
  objects::Entity entity;
  std::unique_ptr<object::Reader> reader;
  if (head) {
    const auto found = co_await objects::head_entity(call.requester, call.bucket, name, follow, entity);
    if (!found) co_return read_failure(call, entity, found.error());
    (void)plan.choose(entity.info);
    if (plan.status == 206 || plan.status == 416) plan.status = 200;
  } else {
    auto opened = co_await objects::open_entity(call.requester, call.bucket, name, follow, &plan, entity);
    if (!opened) co_return read_failure(call, entity, opened.error());
    reader = *std::move(opened);
  }
  const object::ObjectInfo& info = head ? entity.info : reader->info();
  if (info.encryption.mode == object::EncryptionMode::customer)
    co_return Failure{400, "The object is encrypted with a customer's key: read it with S3."};
  const bool has_segments = info.attributes.link.kind == Kind::static_segments || !info.parts.empty();
  if (!follow.static_segments && has_segments && plan.status / 100 == 2) co_return co_await send_manifest(call, name);
  // The first piece is there before anything is promised: what can't be read is told by a status.
  Result<mem::BufChain> piece = head ? Result<mem::BufChain>(mem::BufChain()) : co_await reader->next();
  if (!piece) co_return call.failure(piece.error());
  describe_object(call, entity, info);
  if (plan.status == 416) call.response.set_header("Content-Range", fmt::format("bytes */{}", info.size));
  if (plan.status / 100 == 4) co_return co_await send(call, plan.status);
  call.response.set_status(status == 200 ? plan.status : status);
  if (plan.status == 206 && plan.ranges.size() > 1)
    co_return co_await send_byteranges(call, name, plan.ranges, *reader, *std::move(piece));
  call.response.set_header("Content-Type", info.attributes.content_type);
  if (plan.status == 206) call.response.set_header("Content-Range", content_range(plan.ranges.front(), info.size));
  const uint64_t length = plan.status == 206 ? plan.ranges.front().length : info.size;
  if (plan.status == 304) {
    (void)co_await call.response.send_no_body();
  } else if (head) {
    (void)co_await call.response.send_head_only(length);
  } else if (co_await call.response.begin(length) && co_await stream_body(call, *reader, *std::move(piece))) {
    (void)co_await call.response.finish();
  }
  co_return Outcome<void>();
}

}  // namespace cairn::swift
