#include "gateway/s3/selection.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "gateway/http/date.h"
#include "gateway/s3/attributes.h"
#include "gateway/s3/checksum.h"
#include "gateway/s3/conditions.h"
#include "gateway/s3/list_parameters.h"
#include "gateway/s3/range.h"

namespace cairn::s3 {
namespace {

// response-content-type=... of the query replaces the stored header.
struct Override {
  std::string_view parameter;
  std::string_view header;
};
constexpr std::array<Override, 6> kOverrides = {
    Override{"response-cache-control", "cache-control"},
    Override{"response-content-disposition", "content-disposition"},
    Override{"response-content-encoding", "content-encoding"},
    Override{"response-content-language", "content-language"},
    Override{"response-content-type", "content-type"},
    Override{"response-expires", "expires"},
};

void set_attributes(http::ResponseWriter& response, const object::Attributes& attributes,
                    const QueryParameters& query) {
  const auto overriding = [&](std::string_view header) -> std::string_view {
    for (const Override& entry : kOverrides) {
      if (http::equals_ignoring_case(entry.header, header)) return parameter(query, entry.parameter);
    }
    return {};
  };
  for (const auto& [name, value] : attribute_headers(attributes)) {
    if (overriding(name).empty()) response.set_header(name, value);
  }
  for (const Override& entry : kOverrides) {
    const std::string_view value = parameter(query, entry.parameter);
    if (!value.empty()) response.set_header(entry.header, value);
  }
}

}  // namespace

std::string etag_of(const object::ObjectInfo& info) {
  const object::Link& link = info.attributes.link;
  if (link.kind == object::Link::Kind::static_segments) return link.etag + "-1";
  return link.kind == object::Link::Kind::dynamic_segments ? info.etag + "-1" : info.etag;
}

uint64_t listed_size(const object::ObjectInfo& info) {
  const object::Link& link = info.attributes.link;
  return link.kind == object::Link::Kind::static_segments ? link.size : info.size;
}

Result<object::ByteRange> Selection::choose(const object::ObjectInfo& info) {
  object_size_ = info.size;
  etag_ = etag_of(info);
  modified_unix_ns_ = info.modified_unix_ns;
  const Verdict verdict = ReadConditions::of_request(headers_).judge(etag_, info.modified_unix_ns);
  if (verdict == Verdict::not_modified) {
    not_modified_ = true;
    version_ = info.version;
    stored_headers_ = info.attributes.headers;
  } else if (verdict == Verdict::precondition_failed) {
    refusal_.emplace(Code::PreconditionFailed);
  } else if (auto selected = select(info); !selected) {
    refusal_ = selected.error();
  } else {
    return range_;
  }
  return Error(Errc::condition_failed, "refused by the gateway");
}

S3Result<void> Selection::select(const object::ObjectInfo& info) {
  range_ = {0, info.size};
  const auto header = headers_.get("range");
  if (part_) {
    if (header) return S3Error(Code::InvalidRequest, "Cannot specify both Range header and partNumber query parameter");
    return select_part(info);
  }
  if (!header || !range_applies(headers_, etag_, info.modified_unix_ns)) return {};
  TRY(const auto range, parse_range(*header, info.size));
  if (!range) return {};
  range_ = *range;
  partial_ = true;
  return {};
}

S3Result<void> Selection::select_part(const object::ObjectInfo& info) {
  partial_ = true;
  // An object that came in one piece is its own first part.
  if (info.parts.empty() && *part_ == 1) {
    partial_ = info.size > 0;
    return {};
  }
  uint64_t offset = 0;
  for (const object::PartInfo& part : info.parts) {
    if (part.number == *part_) {
      range_ = {offset, part.size};
      partial_ = part.size > 0;
      return {};
    }
    offset += part.size;
  }
  return S3Error(Code::InvalidRange, "The requested partnumber is not satisfiable");
}

void Selection::identify(http::ResponseWriter& response) const {
  response.set_header("ETag", "\"" + etag_ + "\"");
  response.set_header("Last-Modified", http::format_http_date(modified_unix_ns_ / 1'000'000'000));
}

void Selection::describe_not_modified(http::ResponseWriter& response, const QueryParameters& query) const {
  response.set_status(304);
  identify(response);
  // A cache renews its copy with these, so they are those of the 200 (RFC 9110 section 15.4.5).
  for (const Override& entry : kOverrides) {
    if (entry.header != "cache-control" && entry.header != "expires") continue;
    std::string_view value = parameter(query, entry.parameter);
    const auto stored = stored_headers_.find(std::string(entry.header));
    if (value.empty() && stored != stored_headers_.end()) value = stored->second;
    if (!value.empty()) response.set_header(entry.header, value);
  }
}

// Clients hold it against the bytes that they get, so it is that of exactly those, or none.
void Selection::describe_checksum(http::ResponseWriter& response, const object::ObjectInfo& info) const {
  std::optional<object::Checksum> checksum;
  if (part_ && !info.parts.empty()) {
    checksum = std::ranges::find(info.parts, *part_, &object::PartInfo::number)->checksum;
  } else if (range_.length == info.size) {
    checksum = info.checksum;
  }
  const auto kind = checksum ? checksum_by_name(checksum->algorithm) : std::nullopt;
  if (!kind) return;
  response.set_header(checksum_info(*kind).header, checksum->value);
  if (info.checksum)
    response.set_header("x-amz-checksum-type", info.checksum->full_object ? "FULL_OBJECT" : "COMPOSITE");
}

void Selection::describe(http::ResponseWriter& response, const object::ObjectInfo& info,
                         const QueryParameters& query) const {
  response.set_status(partial_ ? 206 : 200);
  identify(response);
  response.set_header("Accept-Ranges", "bytes");
  set_attributes(response, info.attributes, query);
  if (partial_) {
    response.set_header("Content-Range",
                        fmt::format("bytes {}-{}/{}", range_.offset, range_.offset + range_.length - 1, info.size));
  }
  if (part_ && !info.parts.empty()) response.set_header("x-amz-mp-parts-count", std::to_string(info.parts.size()));
  if (http::equals_ignoring_case(headers_.value("x-amz-checksum-mode"), "ENABLED")) describe_checksum(response, info);
}

}  // namespace cairn::s3
