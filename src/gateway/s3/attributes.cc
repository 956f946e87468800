#include "gateway/s3/attributes.h"

#include <algorithm>
#include <array>
#include "gateway/http/headers.h"

namespace cairn::s3 {
namespace {

constexpr std::string_view kUserPrefix = "x-amz-meta-";
constexpr std::string_view kDefaultType = "binary/octet-stream";
constexpr std::array<std::string_view, 6> kKept = {"cache-control",    "content-disposition",
                                                   "content-encoding", "content-language",
                                                   "expires",          "x-amz-website-redirect-location"};

std::string without_aws_chunked(std::string_view list) {
  std::string out;
  while (!list.empty()) {
    const std::string_view written = http::take_item(list);
    const std::string_view item = http::trim(written);
    if (item.empty() || http::equals_ignoring_case(item, "aws-chunked")) continue;
    if (!out.empty()) out += ",";
    out += written;
  }
  return std::string(http::trim(out));
}

}  // namespace

S3Result<object::Attributes> attributes_of(const http::Headers& headers) {
  object::Attributes attributes;
  size_t user_bytes = 0;
  for (const auto& field : headers) {
    std::string name = http::to_lower(field.name);
    if (name == "content-type") {
      attributes.content_type = field.value;
    } else if (name.starts_with(kUserPrefix)) {
      name.erase(0, kUserPrefix.size());
      user_bytes += name.size() + field.value.size();
      // Several fields of one name are one field with a list (RFC 9110 section 5.3).
      std::string& value = attributes.user_metadata[name];
      if (!value.empty()) value += ",";
      value += field.value;
    } else if (std::ranges::find(kKept, name) != kKept.end()) {
      std::string value = name == "content-encoding" ? without_aws_chunked(field.value) : std::string(field.value);
      if (!value.empty()) attributes.headers[std::move(name)] = std::move(value);
    }
  }
  if (user_bytes > kMaxUserMetadataBytes) return Code::MetadataTooLarge;
  if (attributes.content_type.empty()) attributes.content_type = kDefaultType;
  return attributes;
}

std::vector<std::pair<std::string, std::string_view>> attribute_headers(const object::Attributes& attributes) {
  std::vector<std::pair<std::string, std::string_view>> out;
  out.emplace_back("Content-Type", attributes.content_type.empty() ? kDefaultType : attributes.content_type);
  for (const auto& [name, value] : attributes.headers) out.emplace_back(name, value);
  for (const auto& [name, value] : attributes.user_metadata) out.emplace_back(std::string(kUserPrefix) + name, value);
  return out;
}

}  // namespace cairn::s3
