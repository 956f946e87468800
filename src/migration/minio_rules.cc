#include "migration/minio_rules.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "gateway/s3/config/documents.h"
#include "gateway/s3/xml_request.h"
#include "gateway/s3/xml_writer.h"
#include "object/events.h"

namespace cairn::migration {
namespace {

using s3::XmlElement;

void write_element(s3::XmlWriter& xml, const XmlElement& element) {
  if (element.children.empty()) return xml.element(element.name, element.text);
  xml.open(element.name);
  for (const XmlElement& child : element.children) write_element(xml, child);
  xml.close();
}

std::string document_of(std::string_view root, const std::vector<XmlElement>& rules) {
  s3::XmlWriter xml(root);
  for (const XmlElement& rule : rules) write_element(xml, rule);
  return std::move(xml).finish();
}

bool erase_children(XmlElement& element, std::string_view name) {
  return std::erase_if(element.children, [&](const XmlElement& child) { return child.name == name; }) > 0;
}

// Leaving any of these out only keeps data for longer. False: no action is left.
bool keep_supported_actions(XmlElement& rule, std::string_view title, Findings& findings) {
  for (const char* const action : {"Transition", "NoncurrentVersionTransition", "DelMarkerExpiration"}) {
    if (erase_children(rule, action)) findings.omit(fmt::format("{}: {} is not supported", title, action));
  }
  for (XmlElement& action : rule.children) {
    if (action.word("ExpiredObjectAllVersions") == "true")
      findings.omit(
          fmt::format("{}: ExpiredObjectAllVersions is not supported; only the current version expires", title));
    erase_children(action, "ExpiredObjectAllVersions");
  }
  const auto is_action = [](const XmlElement& child) {
    return child.name.ends_with("Expiration") || child.name == "AbortIncompleteMultipartUpload";
  };
  std::erase_if(rule.children, [&](const XmlElement& child) { return is_action(child) && child.children.empty(); });
  return std::ranges::any_of(rule.children, is_action);
}

// MinIO exports a tag with an empty value without <Value>.
void add_empty_tag_values(XmlElement& element) {
  if (element.name == "Tag" && element.find("Value") == nullptr) element.children.push_back({.name = "Value"});
  for (XmlElement& child : element.children) add_empty_tag_values(child);
}

// MinIO allows a <Filter> beside a rule's own <Prefix>, and applies both. Of two prefixes it takes the rule's, unless
// that is empty.
void merge_prefix_and_filter(XmlElement& rule) {
  const XmlElement* const prefix = rule.find("Prefix");
  const auto filter = std::ranges::find(rule.children, "Filter", &XmlElement::name);
  if (prefix == nullptr || !prefix->children.empty() || filter == rule.children.end()) return;
  if (filter->children.empty()) {
    rule.children.erase(filter);
    return;
  }
  if (!prefix->text.empty()) {
    XmlElement& conditions = filter->children.front().name == "And" ? filter->children.front() : *filter;
    erase_children(conditions, "Prefix");
    conditions.children.push_back(*prefix);
  }
  erase_children(rule, "Prefix");
}

bool has_size_filter(const object::LifecycleRule& rule) { return rule.larger_than || rule.smaller_than; }

// A rule that goes by age alone removes the oldest versions first, so it does not change which are the newest.
bool affects_version_count(const object::LifecycleRule& other, const object::LifecycleRule& rule) {
  if (&other == &rule || !other.enabled || !other.noncurrent_days) return false;
  if (!other.noncurrent_kept && other.tags.empty() && !has_size_filter(other)) return false;
  const std::string prefix = rule.prefix.value_or("");
  const std::string other_prefix = other.prefix.value_or("");
  return prefix.starts_with(other_prefix) || other_prefix.starts_with(prefix);
}

// Why the rule may delete data that MinIO keeps, and the cure. Empty for the two shapes that docs/design/identity.md
// shows to be safe. `is_complete`: `rules` lacks none that expires noncurrent versions in MinIO.
std::string risk_of_rule(const object::LifecycleRule& rule, const std::vector<object::LifecycleRule>& rules,
                         bool is_complete) {
  if (has_size_filter(rule)) {
    return "MinIO compares sizes after compression and encryption, or not at all when it counts versions; check the "
           "bounds against the objects' own sizes";
  }
  if (rule.prefix.value_or("").starts_with('/')) return "no key starts with a slash in MinIO; check the prefix";
  if (!rule.noncurrent_kept) return {};
  if (!rule.tags.empty()) return "MinIO may ignore NewerNoncurrentVersions in a rule with tags; check that you want it";
  if (!is_complete) return "a rule that is left out may decide which versions MinIO keeps; check the number to keep";
  const auto other = std::ranges::find_if(rules, [&](const auto& each) { return affects_version_count(each, rule); });
  if (other == rules.end()) return {};
  return fmt::format(
      "it counts versions that rule '{}' also covers, and Cairn applies both where MinIO may apply only the first; "
      "give them separate prefixes",
      other->id);
}

// False: no event is left.
bool keep_supported_events(XmlElement& rule, std::string_view title, Findings& findings) {
  for (XmlElement& event : rule.children) {
    if (event.name != "Event" || object::is_event_pattern(event.text, /*for_minio=*/true)) continue;
    findings.omit(fmt::format("{}: the event {} is not supported", title, event.text));
    event.name.clear();
  }
  erase_children(rule, "");
  return rule.find("Event") != nullptr;
}

// False: the destination is not there.
bool keep_destination(XmlElement& rule, std::string_view title, const std::set<std::string>& webhooks,
                      Findings& findings) {
  constexpr std::string_view kType = ":webhook";
  const auto queue = std::ranges::find(rule.children, "Queue", &XmlElement::name);
  if (queue == rule.children.end() || !queue->text.ends_with(kType)) {
    findings.omit(fmt::format("{}: events can go only to webhooks", title));
    return false;
  }
  std::string stem = queue->text.substr(0, queue->text.size() - kType.size());
  // MinIO calls the target without a name "_", which no webhook can be called.
  if (stem.ends_with(":_")) stem.replace(stem.size() - 1, 1, "default");
  const std::string name = stem.substr(stem.rfind(':') + 1);
  queue->text = stem.append(kType);
  if (webhooks.contains(name)) return true;
  findings.omit(
      fmt::format("{}: the export lacks the webhook's URL; after copying the objects, run 'cairn webhook "
                  "create {} URL' and migrate again",
                  title, name));
  return false;
}

}  // namespace

void disable_lifecycle_rule(object::LifecycleRule& rule, std::string_view risk, Findings& findings) {
  if (!std::exchange(rule.enabled, false)) return;
  findings.omit(
      fmt::format("lifecycle rule '{}' is disabled, because it could delete what MinIO keeps: {}, then "
                  "enable it with 'aws s3api put-bucket-lifecycle-configuration'",
                  rule.id, risk));
}

s3::S3Result<std::vector<object::LifecycleRule>> lifecycle_of_minio(std::string_view document, Findings& findings) {
  TRY(XmlElement root, s3::parse_xml(document, "LifecycleConfiguration"));
  erase_children(root, "ExpiryUpdatedAt");
  TRY(root.allow({}, {"Rule"}));
  bool is_complete = true;
  std::vector<XmlElement> kept;
  for (XmlElement& rule : root.children) {
    const std::string title = fmt::format("lifecycle rule '{}'", rule.word("ID").value_or(""));
    if (!keep_supported_actions(rule, title, findings)) continue;
    add_empty_tag_values(rule);
    merge_prefix_and_filter(rule);
    if (const auto parsed = s3::parse_lifecycle(document_of(root.name, {rule})); !parsed) {
      findings.omit(fmt::format("{}: {}", title, parsed.error().message()));
      if (rule.word("Status") != "Disabled" && rule.find("NoncurrentVersionExpiration") != nullptr) is_complete = false;
    } else {
      kept.push_back(std::move(rule));
    }
  }
  if (kept.empty()) return std::vector<object::LifecycleRule>();
  TRY(const auto original, s3::parse_lifecycle(document_of(root.name, kept)));
  std::vector<object::LifecycleRule> rules = original;
  for (size_t i = 0; i < rules.size(); ++i) {
    const std::string risk = risk_of_rule(original[i], original, is_complete);
    if (!risk.empty()) disable_lifecycle_rule(rules[i], risk, findings);
  }
  return rules;
}

s3::S3Result<std::vector<object::NotificationRule>> notifications_of_minio(std::string_view document,
                                                                           const std::set<std::string>& webhooks,
                                                                           Findings& findings) {
  TRY(XmlElement root, s3::parse_xml(document, "NotificationConfiguration"));
  std::vector<XmlElement> kept;
  for (XmlElement& rule : root.children) {
    const std::string title = fmt::format("notifications to {}", rule.word("Queue").value_or(rule.name));
    if (!keep_supported_events(rule, title, findings) || !keep_destination(rule, title, webhooks, findings)) continue;
    if (const auto parsed = s3::parse_notifications(document_of(root.name, {rule})); !parsed) {
      findings.omit(fmt::format("{}: {}", title, parsed.error().message()));
    } else if (kept.size() == s3::kMaxNotificationRules) {
      findings.omit(fmt::format("{}: a bucket has at most {} rules", title, s3::kMaxNotificationRules));
    } else {
      kept.push_back(std::move(rule));
    }
  }
  return s3::parse_notifications(document_of(root.name, kept));
}

}  // namespace cairn::migration
