#include <fmt/format.h>

#include <algorithm>

#include "base/utf8.h"
#include "gateway/s3/config/documents.h"
#include "gateway/s3/uri.h"
#include "gateway/s3/xml_request.h"
#include "gateway/s3/xml_writer.h"

namespace cairn::s3 {
namespace {

bool is_tag_text(std::string_view text, ptrdiff_t most_characters) {
  return is_utf8(text) && std::ranges::none_of(text, [](unsigned char c) { return c < 0x20; }) &&
         std::ranges::count_if(text, [](unsigned char c) { return (c & 0xc0) != 0x80; }) <= most_characters;
}

S3Result<void> insert_tag(object::Tags& tags, const std::string& name, const std::string& value) {
  if (name.empty() || !is_tag_text(name, 128) || !is_tag_text(value, 256)) {
    return S3Error(Code::InvalidTag,
                   "A tag's key has 1 to 128 characters and its value at most 256, without control characters.");
  }
  if (!tags.emplace(name, value).second) return S3Error(Code::InvalidTag, "The tag '" + name + "' is given twice.");
  return {};
}

S3Result<object::Tags> at_most(object::Tags tags, size_t most) {
  if (tags.size() > most) return S3Error(Code::InvalidTag, fmt::format("There may be at most {} tags.", most));
  return tags;
}

}  // namespace

S3Result<void> add_tag(object::Tags& tags, const XmlElement& tag) {
  TRY(tag.allow({"Key", "Value"}));
  if (tag.find("Key") == nullptr || tag.find("Value") == nullptr)
    return malformed_xml("each <Tag> needs <Key> and <Value>");
  return insert_tag(tags, tag.find("Key")->text, tag.find("Value")->text);
}

S3Result<object::Tags> parse_tagging(std::string_view body, size_t most) {
  TRY(const XmlElement root, parse_xml(body, "Tagging"));
  TRY(root.allow({"TagSet"}));
  const XmlElement* const set = root.find("TagSet");
  if (set == nullptr) return malformed_xml("no <TagSet>");
  return read_tag_set(*set, most);
}

S3Result<object::Tags> read_tag_set(const XmlElement& set, size_t most) {
  TRY(set.allow({}, {"Tag"}));
  object::Tags tags;
  for (const XmlElement& tag : set.children) TRY(add_tag(tags, tag));
  return at_most(std::move(tags), most);
}

S3Result<object::Tags> parse_tagging_header(std::string_view value) {
  const auto pairs = parse_query(value);
  if (!pairs) return S3Error(Code::InvalidArgument, "x-amz-tagging must be encoded like a query: a=1&b=2.");
  object::Tags tags;
  for (const auto& [name, text] : *pairs) TRY(insert_tag(tags, name, text));
  return at_most(std::move(tags), kMaxObjectTags);
}

void write_tags(XmlWriter& xml, const object::Tags& tags) {
  for (const auto& [name, value] : tags) {
    xml.open("Tag");
    xml.element("Key", name);
    xml.element("Value", value);
    xml.close();
  }
}

std::string render_tagging(const object::Tags& tags) {
  XmlWriter xml("Tagging");
  xml.open("TagSet");
  write_tags(xml, tags);
  return std::move(xml).finish();
}

}  // namespace cairn::s3
