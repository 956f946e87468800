#include "gateway/swift/objects/manifests.h"

#include <fmt/format.h>

#include <set>
#include <utility>

#include "access/strict_json.h"
#include "base/base64.h"
#include "base/bounded_clock.h"
#include "base/decimal.h"
#include "gateway/objects/entity.h"
#include "gateway/swift/bulk/report.h"
#include "gateway/swift/limits.h"
#include "gateway/swift/objects/archive.h"
#include "gateway/swift/objects/ranges.h"
#include "gateway/swift/objects/writes.h"

namespace cairn::swift {
namespace {

using nlohmann::json;
using objects::Segment;

constexpr uint64_t kMaxLargeObjectBytes = uint64_t{1} << 60;

// Errors: the reason alone.
Outcome<AskedSegment> read_asked_segment(const json& item) {
  if (!item.is_object()) return Failure{400, "not a JSON object"};
  const auto text = [&](const char* name) {
    return item.value(name, json()).is_string() ? item[name].get<std::string>() : std::string();
  };
  AskedSegment asked;
  if (item.contains("data")) {
    asked.segment.data = from_base64(text("data")).value_or("");
    asked.segment.size = asked.segment.data.size();
    if (asked.segment.data.empty() || item.size() > 1)
      return Failure{400, "data must be at least one byte in base64, and stand alone"};
    return asked;
  }
  for (const auto& [name, value] : item.items()) {
    if (name != "path" && name != "etag" && name != "size_bytes" && name != "range")
      return Failure{400, fmt::format("extraneous keys \"{}\"", name)};
    if (!value.is_string() && !value.is_null() && name != "size_bytes")
      return Failure{400, fmt::format("\"{}\" must be a string", name)};
  }
  auto path = objects::split_object_path(text("path"));
  if (!path) return Failure{400, "path does not refer to an object. Path must be of the form /container/object."};
  std::tie(asked.segment.container, asked.segment.key) = *std::move(path);
  asked.segment.etag = std::string(http::unquote(text("etag")));
  asked.range = text("range");
  if (const json size = item.value("size_bytes", json()); !size.is_null()) {
    asked.size = parse_decimal(size.is_string() ? text("size_bytes") : size.dump());
    if (!asked.size) return Failure{400, "invalid size_bytes"};
  }
  return asked;
}

// Errors: the reason alone, as it stands in the list of errors. Adds the object behind any symlinks to `stored`.
Task<Outcome<Segment>> verify_segment(Call& call, std::string account, AskedSegment asked, bool is_last,
                                      object::ObjectStore::Paths* stored) {
  Segment& segment = asked.segment;
  if (segment.container.empty()) co_return std::move(segment);
  const auto bucket = co_await find_container(call, std::move(account), segment.container, access::Action::get_object);
  if (!bucket) co_return Failure{bucket.error().status, bucket.error().status_line()};
  objects::Entity found;
  const auto headed =
      co_await objects::head_entity(call.requester, *bucket, segment.key, {.dynamic_segments = false}, found);
  if (!headed) co_return Failure{call.failure(headed.error()).status, call.failure(headed.error()).status_line()};
  const object::ObjectInfo& info = found.info;
  if (info.size == 0 && !is_last) co_return Failure{400, "Too small; each segment must be at least 1 byte."};
  if (asked.size && *asked.size != info.size) co_return Failure{400, "Size Mismatch"};
  if (!segment.etag.empty() && segment.etag != info.etag) co_return Failure{400, "Etag Mismatch"};
  stored->emplace_back(found.bucket->info.name, found.key);
  segment.etag = info.etag;
  segment.size = info.size;
  segment.is_manifest = !found.manifest_etag.empty();
  segment.content_type = info.attributes.content_type;
  segment.last_modified = format_listing_time(seconds(last_modified_s(info.modified_unix_ns)).ns);
  if (asked.range.empty()) co_return std::move(segment);
  const auto ranges = parse_ranges("bytes=" + asked.range, info.size);
  if (!ranges || ranges->size() != 1 || asked.range.contains(',')) co_return Failure{400, "Unsatisfiable Range"};
  if (ranges->front().length != info.size) segment.range = ranges->front();
  co_return std::move(segment);
}

// Whatever will refuse the removal of the manifest must do so before its segments are gone.
Outcome<void> check_manifest_removal(const Call& call, const object::ObjectInfo& manifest, bool names_version) {
  if (const auto at = call.headers().get("x-if-delete-at");
      at && parse_decimal<int64_t>(*at) != manifest.attributes.delete_at_unix_s)
    return Failure{412};
  if (!names_version || call.bucket->config.versioning == object::Versioning::off) return {};
  if (!call.requester.may(access::Action::delete_object_version, *call.bucket, manifest.key)) return call.denied();
  if (manifest.attributes.legal_hold == true ||
      manifest.attributes.retention.in_force(earliest_unix_ns(call.environment.wall_clock)))
    return Failure{403, "The version is protected by object lock."};
  return {};
}

// Such an object is no part of the large object, and may belong to a newer upload.
bool has_replaced(const object::ObjectInfo& found, const Segment& segment) {
  const object::Link& link = found.attributes.link;
  if (link.kind == object::Link::Kind::symlink) return false;  // The manifest has only its target's ETag.
  return segment.etag != (link.kind == object::Link::Kind::static_segments ? link.etag : found.etag);
}

// Deletes a manifest with its segments. It checks all of them first, and removes each only as it was checked.
class LargeObjectRemoval {
 public:
  LargeObjectRemoval(Call& call, BulkReport& report) : call_(call), report_(report) {}

  Task<void> run(object::ObjectName name) {
    Step manifest{fmt::format("/{}/{}", call_.container, call_.object), call_.bucket, std::move(name)};
    seen_.insert(manifest.path);
    const Outcome<void> planned = co_await plan_manifest(manifest, 0);
    if (!planned) co_return report_.count(manifest.path, planned);
    // The manifest goes last, so that a delete that fails halfway can be repeated. But with an archive its removal is a
    // write, which may be refused.
    steps_.insert(has_archive(*call_.bucket) ? steps_.begin() : steps_.end(), std::move(manifest));
    for (const Step& step : steps_) {
      if (report_.has_errors()) break;
      const auto removed = co_await remove_object(call_, step.bucket, step.name, step.conditions);
      // The object was there, so a 404 is about a container, such as the archive.
      const bool is_conflict = !removed && removed.error().status == 404;
      report_.count(step.path, removed ? Outcome<void>() : is_conflict ? Failure{409} : removed.error());
    }
  }

 private:
  struct Step {
    std::string path;
    object::BucketPtr bucket;
    object::ObjectName name;
    object::WriteConditions conditions{};
  };

  Answer plan_manifest(Step& step, uint32_t depth) {
    objects::Entity entity;
    const auto reader = co_await objects::open_entity(call_.requester, step.bucket, step.name, objects::kFollowNothing,
                                                      nullptr, entity);
    if (!reader) co_return call_.failure(reader.error());
    const object::ObjectInfo& info = (*reader)->info();
    if (depth == 0) {
      CO_TRY(check_manifest_removal(call_, info, step.name.version.has_value()));
      require_unchanged(&info, step.conditions);
    } else if (const Result<void> same = step.conditions.check(&info); !same) {
      co_return call_.failure(same.error());
    }
    // An object that S3 uploaded in parts is announced as a large object, and has no segments.
    if (!info.parts.empty()) co_return Outcome<void>();
    if (info.attributes.link.kind != object::Link::Kind::static_segments) co_return Failure{400, "Not an SLO manifest"};
    const auto text = co_await objects::read_whole(**reader);
    const auto segments = text ? objects::decode_manifest(*text) : Result<std::vector<Segment>>(text.error());
    if (!segments) co_return call_.failure(segments.error());
    for (const Segment& segment : *segments) {
      // With X-Versions-Location, a second delete of a segment would destroy its previous version.
      if (segment.container.empty() || seen_.contains(segment.path())) continue;
      if (seen_.size() > kMaxBulkDeletes || depth >= objects::kMaxManifestDepth)
        co_return Failure{400, "Too many segments to delete at once"};
      seen_.insert(segment.path());
      const Outcome<void> planned = co_await plan_segment(segment, depth);
      if (!planned) report_.count(segment.path(), planned);
      if (report_.has_errors()) break;
    }
    co_return Outcome<void>();
  }

  Answer plan_segment(const Segment& segment, uint32_t depth) {
    CO_TRY(const object::BucketPtr bucket,
           co_await find_container(call_, call_.account, segment.container, access::Action::delete_object));
    if (!call_.requester.may(access::Action::delete_object, *bucket, segment.key)) co_return call_.denied();
    CO_TRY(const auto found,
           co_await call_.store().head(bucket->info.name, segment.key, call_.requester.context(bucket.get())));
    if (has_replaced(found, segment)) co_return Failure{404};
    CO_TRY(co_await check_history_location(call_, bucket));
    Step step{segment.path(), bucket, segment.key};
    require_unchanged(&found, step.conditions);
    if (segment.is_manifest && found.attributes.link.kind == object::Link::Kind::static_segments)
      CO_TRY(co_await plan_manifest(step, depth + 1));
    steps_.push_back(std::move(step));
    co_return Outcome<void>();
  }

  Call& call_;
  BulkReport& report_;
  std::set<std::string> seen_;  // paths
  std::vector<Step> steps_;
};

}  // namespace

Outcome<std::vector<AskedSegment>> parse_manifest(std::string_view text) {
  const Result<json> list = access::parse_strict_json(text, 2);
  if (!list) return Failure{400, "Manifest must be valid JSON: " + list.error().message()};
  if (!list->is_array()) return Failure{400, "Manifest must be a list."};
  std::vector<AskedSegment> asked;
  size_t objects_named = 0;
  for (const json& item : *list) {
    auto segment = read_asked_segment(item);
    if (!segment) return Failure{400, fmt::format("Index {}: {}", asked.size(), segment.error().message)};
    if (!segment->segment.container.empty()) ++objects_named;
    asked.push_back(*std::move(segment));
  }
  if (objects_named == 0) return Failure{400, "A manifest needs at least one segment that is an object."};
  if (objects_named > objects::kMaxManifestSegments) {
    return Failure{413, fmt::format("Number of object-backed segments must be <= {}", objects::kMaxManifestSegments)};
  }
  return asked;
}

std::string render_raw_manifest(const std::vector<Segment>& segments) {
  json list = json::array();
  for (const Segment& segment : segments) {
    if (segment.container.empty()) {
      list.push_back({{"data", to_base64(segment.data)}});
      continue;
    }
    list.push_back({{"path", segment.path()}, {"etag", segment.etag}, {"size_bytes", segment.size}});
    if (segment.range) list.back()["range"] = segment.range_text();
  }
  return list.dump(-1, ' ', false, json::error_handler_t::replace);
}

Task<Outcome<object::ObjectInfo>> write_manifest(Call& call, NewObject object, std::string text) {
  if (!call.requester.may(access::Action::put_object, *object.bucket, object.key)) co_return call.denied();
  CO_TRY(std::vector<AskedSegment> asked, parse_manifest(text));
  std::vector<Segment> segments;
  object::ObjectStore::Paths stored;
  std::string errors;
  uint64_t size = 0;
  for (AskedSegment& each : asked) {
    const std::string path = each.segment.path();
    if (each.segment.container == object::container_name(object.bucket->info.name) && each.segment.key == object.key) {
      co_return Failure{400, "A manifest must not include itself as a segment."};
    }
    const bool is_last = &each == &asked.back();
    auto segment = co_await verify_segment(call, object.bucket->info.user, std::move(each), is_last, &stored);
    if (!segment && segment.error().status >= 500) co_return segment.error();
    if (!segment) {
      errors += fmt::format("{}, {}\n", s3::uri_encode(path, true), segment.error().message);
      continue;
    }
    size += segment->bytes().length;
    if (size > kMaxLargeObjectBytes) co_return Failure{413, "The segments together are too large."};
    segments.push_back(*std::move(segment));
  }
  if (!errors.empty()) co_return Failure{400, "Errors:\n" + errors};
  const std::string etag = objects::etag_of_segments(segments);
  if (const std::string expected = std::exchange(object.commit.etag, {}); !expected.empty() && expected != etag) {
    co_return Failure{422, "The ETag is not the MD5 of the segments' ETags."};
  }
  CO_TRY(co_await call.store().check_segments(std::move(stored), call.requester.context()));
  object.commit.attributes.link = {.kind = object::Link::Kind::static_segments, .etag = etag, .size = size};
  co_return co_await write_text(call, std::move(object), objects::encode_manifest(segments));
}

Answer delete_with_segments(Call& call) {
  CO_TRY(authorize(call, access::Action::delete_object));
  CO_TRY(object::ObjectName name, object_name_of(call, call.object));
  CO_TRY(BulkReport report, BulkReport::of_deletes(call));
  LargeObjectRemoval removal(call, report);
  co_await removal.run(std::move(name));
  co_return co_await report.send(call);
}

}  // namespace cairn::swift
