#include <fmt/format.h>

#include <set>

#include "base/decimal.h"
#include "base/iso8601.h"
#include "gateway/http/date.h"
#include "gateway/s3/config/documents.h"
#include "gateway/s3/names.h"
#include "gateway/s3/xml_request.h"
#include "gateway/s3/xml_writer.h"

namespace cairn::s3 {
namespace {

using object::LifecycleRule;

template <typename Int>
S3Result<std::optional<Int>> count_of(const XmlElement& element, std::string_view child, Int least = 1) {
  const auto text = element.word(child);
  if (!text) return std::optional<Int>();
  const auto value = parse_decimal<Int>(*text);
  if (!value || *value < least)
    return S3Error(Code::InvalidArgument, fmt::format("<{}> must be a whole number of at least {}.", child, least));
  return value;
}

S3Result<void> read_lifecycle_filter(const XmlElement& filter, LifecycleRule& rule) {
  if (const XmlElement* const all = filter.find("And"); all != nullptr && filter.name == "Filter") {
    TRY(filter.allow({"And"}));
    return read_lifecycle_filter(*all, rule);
  }
  TRY(filter.allow({"Prefix", "ObjectSizeGreaterThan", "ObjectSizeLessThan"}, {"Tag"}));
  for (const XmlElement& child : filter.children) {
    if (child.name == "Prefix") rule.prefix = child.text;
    if (child.name == "Prefix" && !child.children.empty()) return malformed_xml("an element in <Prefix>");
    if (child.name == "Tag") TRY(add_tag(rule.tags, child));
  }
  TRY(rule.larger_than, count_of<uint64_t>(filter, "ObjectSizeGreaterThan", 0));
  TRY(rule.smaller_than, count_of<uint64_t>(filter, "ObjectSizeLessThan"));
  return {};
}

S3Result<std::optional<int64_t>> midnight_of(const XmlElement& element) {
  const auto date = element.word("Date");
  if (!date) return std::optional<int64_t>();
  const auto unix_ns = parse_iso8601(*date);
  if (!unix_ns || *unix_ns % seconds(86'400).ns != 0)
    return S3Error(Code::InvalidArgument, "<Date> must be at midnight UTC, such as 2030-01-01T00:00:00Z.");
  return std::optional(*unix_ns / 1'000'000'000);
}

S3Result<object::Transition> read_transition(const XmlElement& element) {
  object::Transition transition{.storage_class = element.word("StorageClass").value_or(""),
                                .noncurrent = element.name != "Transition"};
  std::optional<uint32_t> days;
  if (transition.noncurrent) {
    TRY(element.allow({"NoncurrentDays", "NewerNoncurrentVersions", "StorageClass"}));
    TRY(days, count_of<uint32_t>(element, "NoncurrentDays", 0));
    TRY(transition.noncurrent_kept, count_of<uint32_t>(element, "NewerNoncurrentVersions"));
    if (!days) return malformed_xml("no <NoncurrentDays>");
  } else {
    TRY(element.allow({"Days", "Date", "StorageClass"}));
    TRY(days, count_of<uint32_t>(element, "Days", 0));
    TRY(transition.unix_s, midnight_of(element));
    if (days.has_value() == transition.unix_s.has_value())
      return malformed_xml("<Transition> needs one of <Days> and <Date>");
  }
  transition.days = days.value_or(0);
  if (transition.storage_class.empty())
    return S3Error(Code::InvalidStorageClass, "A transition needs a <StorageClass>.");
  if (transition.storage_class == "STANDARD" || transition.storage_class == "REDUCED_REDUNDANCY")
    return S3Error(Code::InvalidStorageClass, "A transition can't lead to STANDARD or REDUCED_REDUNDANCY.");
  return transition;
}

S3Result<void> read_transitions(const XmlElement& element, LifecycleRule& rule) {
  for (const XmlElement& child : element.children) {
    if (child.name != "Transition" && child.name != "NoncurrentVersionTransition") continue;
    TRY(object::Transition next, read_transition(child));
    for (const object::Transition& other : rule.transitions) {
      if (other.noncurrent == next.noncurrent &&
          (other.storage_class == next.storage_class || (other.days == next.days && other.unix_s == next.unix_s)))
        return S3Error(Code::InvalidRequest,
                       "The transitions of a rule must differ in their storage class and in their time.");
    }
    const std::optional<uint32_t> expire_days = next.noncurrent ? rule.noncurrent_days : rule.expire_days;
    const bool expires_first = next.unix_s ? rule.expire_unix_s && *rule.expire_unix_s <= *next.unix_s
                                           : expire_days > 0 && *expire_days <= next.days;
    if (expires_first)
      return S3Error(Code::InvalidArgument, "A rule's expiration must come later than its transitions.");
    rule.transitions.push_back(std::move(next));
  }
  return {};
}

S3Result<void> read_expiration(const XmlElement& expiration, LifecycleRule& rule) {
  TRY(expiration.allow({"Days", "Date", "ExpiredObjectDeleteMarker"}));
  TRY(rule.expire_days, count_of<uint32_t>(expiration, "Days"));
  TRY(rule.remove_sole_markers, flag_of(expiration, "ExpiredObjectDeleteMarker"));
  TRY(rule.expire_unix_s, midnight_of(expiration));
  if (expiration.children.empty() || (rule.expire_days && rule.expire_unix_s))
    return malformed_xml("<Expiration> needs one of <Days>, <Date> and <ExpiredObjectDeleteMarker>");
  return {};
}

S3Result<void> read_lifecycle_actions(const XmlElement& element, LifecycleRule& rule) {
  if (const XmlElement* const expiration = element.find("Expiration")) TRY(read_expiration(*expiration, rule));
  if (const XmlElement* const noncurrent = element.find("NoncurrentVersionExpiration")) {
    TRY(noncurrent->allow({"NoncurrentDays", "NewerNoncurrentVersions"}));
    TRY(rule.noncurrent_days, count_of<uint32_t>(*noncurrent, "NoncurrentDays"));
    TRY(rule.noncurrent_kept, count_of<uint32_t>(*noncurrent, "NewerNoncurrentVersions"));
    if (noncurrent->children.empty()) return malformed_xml("<NoncurrentVersionExpiration> is empty");
    // MinIO's users keep a number of versions, whatever their age.
    if (!rule.noncurrent_days) rule.noncurrent_days = 0;
  }
  if (const XmlElement* const abort = element.find("AbortIncompleteMultipartUpload")) {
    TRY(abort->allow({"DaysAfterInitiation"}));
    TRY(rule.abort_upload_days, count_of<uint32_t>(*abort, "DaysAfterInitiation"));
    if (!rule.abort_upload_days) return malformed_xml("no <DaysAfterInitiation>");
  }
  TRY(read_transitions(element, rule));
  if (!rule.expire_days && !rule.expire_unix_s && !rule.remove_sole_markers && !rule.noncurrent_days &&
      !rule.abort_upload_days && rule.transitions.empty()) {
    return S3Error(Code::InvalidRequest, "A lifecycle rule needs at least one action.");
  }
  if ((rule.abort_upload_days || rule.remove_sole_markers == true) &&
      (!rule.tags.empty() || rule.larger_than || rule.smaller_than)) {
    return S3Error(Code::InvalidRequest, "Uploads and delete markers can be filtered only by prefix.");
  }
  return {};
}

S3Result<LifecycleRule> read_lifecycle_rule(const XmlElement& element) {
  TRY(element.allow({"ID", "Status", "Prefix", "Filter", "Expiration", "NoncurrentVersionExpiration",
                     "AbortIncompleteMultipartUpload"},
                    {"Transition", "NoncurrentVersionTransition"}));
  const auto status = element.word("Status");
  if (status != "Enabled" && status != "Disabled") return malformed_xml("<Status> must be Enabled or Disabled");
  LifecycleRule rule{.id = element.word("ID").value_or(""),
                     .enabled = status == "Enabled",
                     .has_filter = element.find("Filter") != nullptr};
  if (const XmlElement* const prefix = element.find("Prefix")) {
    if (rule.has_filter || !prefix->children.empty()) return malformed_xml("a rule has <Prefix> or <Filter>");
    rule.prefix = prefix->text;
  }
  if (rule.has_filter) TRY(read_lifecycle_filter(*element.find("Filter"), rule));
  if (rule.id.size() > 255 || rule.prefix.value_or("").size() > kMaxKeyBytes) {
    return S3Error(Code::InvalidArgument, "A rule's ID has at most 255 bytes, and its prefix at most 1,024.");
  }
  TRY(read_lifecycle_actions(element, rule));
  return rule;
}

void write_lifecycle_filter(XmlWriter& xml, const LifecycleRule& rule) {
  const bool several =
      rule.tags.size() + (rule.prefix ? 1 : 0) + (rule.larger_than ? 1 : 0) + (rule.smaller_than ? 1 : 0) > 1;
  if (rule.has_filter) xml.open("Filter");
  if (several) xml.open("And");
  if (rule.prefix) xml.element("Prefix", *rule.prefix);
  write_tags(xml, rule.tags);
  if (rule.larger_than) xml.element("ObjectSizeGreaterThan", *rule.larger_than);
  if (rule.smaller_than) xml.element("ObjectSizeLessThan", *rule.smaller_than);
  if (several) xml.close();
  if (rule.has_filter) xml.close();
}

void write_transition(XmlWriter& xml, const object::Transition& transition) {
  xml.open(transition.noncurrent ? "NoncurrentVersionTransition" : "Transition");
  if (transition.unix_s) {
    xml.element("Date", http::format_iso8601_ms(*transition.unix_s * 1'000'000'000));
  } else {
    xml.element(transition.noncurrent ? "NoncurrentDays" : "Days", uint64_t{transition.days});
  }
  if (transition.noncurrent_kept) xml.element("NewerNoncurrentVersions", uint64_t{*transition.noncurrent_kept});
  xml.element("StorageClass", transition.storage_class);
  xml.close();
}

}  // namespace

S3Result<std::vector<LifecycleRule>> parse_lifecycle(std::string_view body) {
  TRY(const XmlElement root, parse_xml(body, "LifecycleConfiguration"));
  TRY(root.allow({}, {"Rule"}));
  if (root.children.empty() || root.children.size() > kMaxLifecycleRules)
    return malformed_xml("there must be 1 to 1,000 rules");
  std::vector<LifecycleRule> rules;
  std::set<std::string> ids;
  for (const XmlElement& element : root.children) {
    TRY(rules.emplace_back(), read_lifecycle_rule(element));
    const std::string& id = rules.back().id;
    if (!id.empty() && !ids.insert(id).second)
      return S3Error(Code::InvalidArgument, "Two rules have the ID '" + id + "'.");
  }
  size_t number = 0;
  for (LifecycleRule& rule : rules) {
    while (rule.id.empty()) {
      if (std::string id = fmt::format("rule-{}", ++number); !ids.contains(id)) rule.id = std::move(id);
    }
  }
  return rules;
}

std::string render_lifecycle(const std::vector<LifecycleRule>& rules) {
  XmlWriter xml("LifecycleConfiguration");
  for (const LifecycleRule& rule : rules) {
    xml.open("Rule");
    xml.element("ID", rule.id);
    write_lifecycle_filter(xml, rule);
    xml.element("Status", rule.enabled ? "Enabled" : "Disabled");
    for (const object::Transition& transition : rule.transitions) write_transition(xml, transition);
    if (rule.expire_days || rule.expire_unix_s || rule.remove_sole_markers) {
      xml.open("Expiration");
      if (rule.expire_days) xml.element("Days", uint64_t{*rule.expire_days});
      if (rule.expire_unix_s) xml.element("Date", http::format_iso8601_ms(*rule.expire_unix_s * 1'000'000'000));
      if (rule.remove_sole_markers) xml.element("ExpiredObjectDeleteMarker", *rule.remove_sole_markers);
      xml.close();
    }
    if (rule.noncurrent_days) {
      xml.open("NoncurrentVersionExpiration");
      if (*rule.noncurrent_days > 0) xml.element("NoncurrentDays", uint64_t{*rule.noncurrent_days});
      if (rule.noncurrent_kept) xml.element("NewerNoncurrentVersions", uint64_t{*rule.noncurrent_kept});
      xml.close();
    }
    if (rule.abort_upload_days) {
      xml.open("AbortIncompleteMultipartUpload");
      xml.element("DaysAfterInitiation", uint64_t{*rule.abort_upload_days});
      xml.close();
    }
    xml.close();
  }
  return std::move(xml).finish();
}

}  // namespace cairn::s3
