#include "gateway/s3/conditions.h"

#include <string>
#include <utility>

#include "base/decimal.h"
#include "gateway/http/date.h"
#include "gateway/s3/selection.h"

namespace cairn::s3 {
namespace {

// `list`: "*" or ETags. Weak comparison ignores W/, which strong comparison never matches.
bool matches(std::string_view list, std::string_view etag, bool weak) {
  if (http::trim(list) == "*") return true;
  while (!list.empty()) {
    std::string_view item = http::trim(http::take_item(list));
    const bool is_weak = item.starts_with("W/");
    if (is_weak) item.remove_prefix(2);
    if ((weak || !is_weak) && http::unquote(http::trim(item)) == etag) return true;
  }
  return false;
}

std::optional<int64_t> date(const http::Headers& headers, std::string_view name) {
  const auto text = headers.get(name);
  return text ? http::parse_http_date(*text) : std::nullopt;
}

}  // namespace

ReadConditions ReadConditions::of_request(const http::Headers& headers) {
  return {headers.get("if-match"), headers.get("if-none-match"), date(headers, "if-modified-since"),
          date(headers, "if-unmodified-since")};
}

ReadConditions ReadConditions::of_copy_source(const http::Headers& headers) {
  return {headers.get("x-amz-copy-source-if-match"), headers.get("x-amz-copy-source-if-none-match"),
          date(headers, "x-amz-copy-source-if-modified-since"), date(headers, "x-amz-copy-source-if-unmodified-since")};
}

Verdict ReadConditions::judge(std::string_view etag, int64_t modified_unix_ns) const {
  // Dates have whole seconds, so a change within the second of the date counts as not after it.
  const int64_t modified = modified_unix_ns / 1'000'000'000;
  if (if_match) {
    if (!matches(*if_match, etag, false)) return Verdict::precondition_failed;
  } else if (if_unmodified_since && modified > *if_unmodified_since) {
    return Verdict::precondition_failed;
  }
  if (if_none_match) {
    if (matches(*if_none_match, etag, true)) return Verdict::not_modified;
  } else if (if_modified_since && modified <= *if_modified_since) {
    return Verdict::not_modified;
  }
  return Verdict::proceed;
}

S3Result<object::WriteConditions> write_conditions(const http::Headers& headers) {
  object::WriteConditions conditions;
  const auto none = headers.get("if-none-match");
  const auto match = headers.get("if-match");
  if (none && match) return S3Error(Code::InvalidRequest, "If-Match and If-None-Match can't be used together.");
  if (match) conditions.if_match = std::string(http::unquote(http::trim(*match)));
  if (!none) return conditions;
  if (http::trim(*none).empty()) return S3Error(Code::InvalidArgument, "If-None-Match must be * or a list of ETags.");
  conditions.if_none_match_any = http::trim(*none) == "*";
  if (conditions.if_none_match_any) return conditions;
  conditions.check = [list = std::string(*none)](const object::ObjectInfo* now) -> Result<void> {
    if (now != nullptr && matches(list, etag_of(*now), true)) return Errc::condition_failed;
    return {};
  };
  return conditions;
}

S3Result<void> require_size_and_time(object::WriteConditions& conditions, std::optional<std::string_view> size,
                                     std::optional<std::string_view> modified) {
  if (!size && !modified) return {};
  const std::optional<uint64_t> bytes = size ? parse_decimal(http::trim(*size)) : std::nullopt;
  const std::optional<int64_t> unix_s = modified ? http::parse_http_date(http::trim(*modified)) : std::nullopt;
  if (size && !bytes) return S3Error(Code::InvalidArgument, "The size to match must be a whole number of bytes.");
  if (modified && !unix_s)
    return S3Error(Code::InvalidArgument, "The time to match must read like Mon, 01 Jan 2030 12:00:00 GMT.");
  conditions.only_if_known = !conditions.if_match;
  conditions.check = [bytes, unix_s,
                      other = std::move(conditions.check)](const object::ObjectInfo* now) -> Result<void> {
    if (now == nullptr || (bytes && *bytes != listed_size(*now)) ||
        (unix_s && *unix_s != now->modified_unix_ns / 1'000'000'000))
      return Errc::condition_failed;
    return other ? other(now) : Result<void>();
  };
  return {};
}

bool range_applies(const http::Headers& headers, std::string_view etag, int64_t modified_unix_ns) {
  const auto condition = headers.get("if-range");
  if (!condition) return true;
  if (const auto since = http::parse_http_date(*condition)) return modified_unix_ns / 1'000'000'000 == *since;
  return !condition->starts_with("W/") && http::unquote(http::trim(*condition)) == etag;
}

}  // namespace cairn::s3
