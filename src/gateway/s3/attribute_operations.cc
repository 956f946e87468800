#include <fmt/format.h>

#include <algorithm>
#include <span>

#include "base/decimal.h"
#include "gateway/http/date.h"
#include "gateway/s3/get_operations.h"
#include "gateway/s3/list_parameters.h"
#include "gateway/s3/selection.h"
#include "gateway/s3/xml_response.h"
#include "gateway/s3/xml_writer.h"

namespace cairn::s3 {
namespace {

constexpr std::string_view kKnown[] = {"ETag", "Checksum", "ObjectParts", "StorageClass", "ObjectSize"};

// x-amz-object-attributes: a list of what is wanted, perhaps in several fields.
S3Result<std::vector<std::string_view>> wanted_attributes(const http::Headers& headers) {
  std::vector<std::string_view> wanted;
  for (const auto& field : headers) {
    if (field.name != "x-amz-object-attributes") continue;
    std::string_view list = field.value;
    while (!list.empty()) {
      const std::string_view name = http::trim(http::take_item(list));
      if (std::ranges::find(kKnown, name) == std::end(kKnown)) {
        return S3Error(Code::InvalidArgument, "Invalid attribute name specified.");
      }
      wanted.push_back(name);
    }
  }
  if (wanted.empty()) {
    return S3Error(Code::InvalidArgument,
                   "The x-amz-object-attributes header specifying the attributes to be "
                   "retrieved is either missing or empty.");
  }
  return wanted;
}

struct PartsPage {
  uint32_t after = 0;
  uint32_t limit = kMaxListKeys;
};
S3Result<PartsPage> page_of(const http::Headers& headers) {
  const auto number = [&](std::string_view name, uint32_t absent) -> S3Result<uint32_t> {
    const auto text = headers.get(name);
    if (!text) return absent;
    const auto value = parse_decimal<uint32_t>(*text);
    if (!value) return S3Error(Code::InvalidArgument, fmt::format("The header {} must be a number.", name));
    return *value;
  };
  PartsPage page;
  TRY(page.after, number("x-amz-part-number-marker", 0));
  TRY(page.limit, number("x-amz-max-parts", kMaxListKeys));
  page.limit = std::min<uint32_t>(page.limit, kMaxListKeys);
  return page;
}

void write_parts(XmlWriter& xml, const object::ObjectInfo& info, const PartsPage& page) {
  xml.open("ObjectParts");
  xml.element("PartsCount", static_cast<uint64_t>(info.parts.size()));
  // S3 lists the parts themselves only when they have checksums of their own.
  if (!info.parts.front().checksum) return xml.close();
  const std::span rest(std::ranges::upper_bound(info.parts, page.after, {}, &object::PartInfo::number),
                       info.parts.end());
  const std::span shown = rest.first(std::min<size_t>(rest.size(), page.limit));
  const bool truncated = shown.size() < rest.size();
  xml.element("PartNumberMarker", uint64_t{page.after});
  if (truncated && !shown.empty()) xml.element("NextPartNumberMarker", uint64_t{shown.back().number});
  xml.element("MaxParts", uint64_t{page.limit});
  xml.element("IsTruncated", truncated);
  for (const object::PartInfo& part : shown) {
    xml.open("Part");
    xml.element("PartNumber", uint64_t{part.number});
    xml.element("Size", part.size);
    if (part.checksum) xml.element("Checksum" + part.checksum->algorithm, part.checksum->value);
    xml.close();
  }
  xml.close();
}

}  // namespace

Answer get_attributes(Call& call) {
  CO_TRY(const auto wanted, wanted_attributes(call.headers()));
  CO_TRY(const auto page, page_of(call.headers()));
  objects::Entity entity;
  CO_TRY(co_await head_for_reading(call, entity));
  const object::ObjectInfo* const info = &entity.info;
  const auto action = has_parameter(call.query, "versionId") ? access::Action::get_object_version_attributes
                                                             : access::Action::get_object_attributes;
  if (call.requester.decide(action, *entity.bucket, entity.key, info) == access::Decision::denied_by_policy)
    co_return Code::AccessDenied;
  set_version_header(call, info->version);
  const auto wants = [&](std::string_view name) { return std::ranges::find(wanted, name) != wanted.end(); };
  XmlWriter xml("GetObjectAttributesResponse");
  if (wants("ETag")) xml.element("ETag", etag_of(*info));  // without quotes, unlike everywhere else
  if (wants("Checksum") && info->checksum) {
    xml.open("Checksum");
    write_checksum(xml, info->checksum);
    xml.close();
  }
  if (wants("ObjectParts") && !info->parts.empty()) write_parts(xml, *info, page);
  if (wants("StorageClass")) xml.element("StorageClass", storage_class_name(info->attributes.storage_class));
  if (wants("ObjectSize")) xml.element("ObjectSize", info->size);
  call.response.set_header("Last-Modified", http::format_http_date(info->modified_unix_ns / 1'000'000'000));
  co_return co_await send_xml(call, std::move(xml).finish());
}

}  // namespace cairn::s3
