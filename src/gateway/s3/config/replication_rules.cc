#include "gateway/s3/config/replication_rules.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/decimal.h"
#include "gateway/s3/config/documents.h"
#include "gateway/s3/xml_request.h"
#include "gateway/s3/xml_writer.h"

namespace cairn::s3 {
namespace {

using object::ReplicationRule;

constexpr size_t kMaxReplicationRules = 1000;
constexpr size_t kMaxReplicationRuleId = 255;

S3Result<bool> replication_status_of(const XmlElement& element) {
  const auto status = element.word("Status");
  if (status != "Enabled" && status != "Disabled")
    return malformed_xml(fmt::format("<{}> needs a <Status> of Enabled or Disabled", element.name));
  return status == "Enabled";
}

S3Result<std::optional<bool>> replication_switch(const XmlElement& parent, std::string_view name) {
  const XmlElement* const element = parent.find(name);
  if (element == nullptr) return std::optional<bool>();
  TRY(element->allow({"Status"}));
  TRY(const bool enabled, replication_status_of(*element));
  return std::optional(enabled);
}

S3Result<void> require_disabled(const XmlElement& parent, std::string_view name, std::string_view instead,
                                ReplicationRule& rule) {
  const XmlElement* const element = parent.find(name);
  if (element == nullptr) return {};
  TRY(const bool enabled, replication_status_of(*element));
  if (enabled) return S3Error(Code::NotImplemented, fmt::format("<{}> is not implemented: {}.", name, instead));
  rule.disabled_features.emplace_back(name);
  return {};
}

S3Result<void> read_replication_prefix(const XmlElement& prefix, ReplicationRule& rule) {
  if (!prefix.children.empty()) return malformed_xml("unexpected element in <Prefix>");
  rule.prefix = prefix.text;
  return {};
}

S3Result<void> read_replication_filter(const XmlElement& filter, ReplicationRule& rule) {
  if (filter.name == "Filter") {
    if (filter.children.size() > 1) return malformed_xml("several conditions in <Filter> need <And>");
    if (const XmlElement* const all = filter.find("And")) return read_replication_filter(*all, rule);
  }
  rule.has_and = filter.name == "And";
  TRY(filter.allow({"Prefix"}, {"Tag"}));
  for (const XmlElement& child : filter.children) {
    TRY(child.name == "Tag" ? add_tag(rule.tags, child) : read_replication_prefix(child, rule));
  }
  return {};
}

S3Result<void> read_replication_destination(const XmlElement& element, ReplicationRule& rule) {
  if (element.find("Account") != nullptr || element.find("AccessControlTranslation") != nullptr)
    return S3Error(Code::NotImplemented,
                   "<Account> and <AccessControlTranslation> are not implemented: replicas are written with the "
                   "remote's own credentials.");
  TRY(element.allow({"Bucket", "StorageClass", "EncryptionConfiguration", "ReplicationTime", "Metrics"}));
  TRY(require_disabled(element, "ReplicationTime", "no time is guaranteed", rule));
  TRY(require_disabled(element, "Metrics", "see 'cairn replication status' and the nodes' metrics", rule));
  rule.destination_arn = element.word("Bucket").value_or("");
  if (!rule.destination_arn.starts_with("arn:") || std::ranges::count(rule.destination_arn, ':') != 5 ||
      rule.destination_arn.ends_with(':'))
    return S3Error(Code::InvalidArgument,
                   "The destination's <Bucket> must be arn:aws:s3:::NAME, with the name of a remote.");
  rule.storage_class = element.word("StorageClass").value_or("");
  if (rule.storage_class == "GLACIER" || rule.storage_class == "DEEP_ARCHIVE")
    return S3Error(Code::InvalidStorageClass, "Replicas in an archive class could not be pulled back. Use GLACIER_IR.");
  if (const XmlElement* const encryption = element.find("EncryptionConfiguration")) {
    TRY(encryption->allow({"ReplicaKmsKeyID"}));
    rule.replica_key = encryption->word("ReplicaKmsKeyID").value_or("");
    if (rule.named_key_objects != true)
      return S3Error(Code::InvalidRequest, "<EncryptionConfiguration> needs <SseKmsEncryptedObjects> to be enabled.");
  }
  // Both become headers.
  if (std::ranges::any_of(rule.storage_class + rule.replica_key, [](char c) { return c <= ' ' || c > '~'; }))
    return S3Error(Code::InvalidArgument, "<StorageClass> and <ReplicaKmsKeyID> must be ASCII without blanks.");
  return {};
}

// The two schemas: <Filter> with <Priority> and <DeleteMarkerReplication>, or only <Prefix>.
S3Result<void> read_replication_scope(const XmlElement& element, ReplicationRule& rule) {
  const XmlElement* const filter = element.find("Filter");
  const XmlElement* const prefix = element.find("Prefix");
  const auto priority = element.word("Priority");
  TRY(const std::optional<bool> markers, replication_switch(element, "DeleteMarkerReplication"));
  rule.has_filter = filter != nullptr;
  rule.delete_markers = markers.value_or(true);
  if (filter == nullptr) {
    if (markers || priority)
      return S3Error(Code::InvalidRequest,
                     "<Priority> and <DeleteMarkerReplication> need a <Filter>, which may be empty.");
    if (prefix == nullptr) return {};
    return read_replication_prefix(*prefix, rule);
  }
  if (prefix != nullptr) return malformed_xml("a rule has <Filter> or <Prefix>, not both");
  TRY(read_replication_filter(*filter, rule));
  if (!markers) return S3Error(Code::InvalidRequest, "A rule with <Filter> needs <DeleteMarkerReplication>.");
  if (*markers && !rule.tags.empty())
    return S3Error(Code::InvalidRequest,
                   "A rule that filters by tags can't replicate delete markers, which have none.");
  if (priority) rule.priority = parse_decimal<uint32_t>(*priority);
  if (priority && !rule.priority) return S3Error(Code::InvalidArgument, "<Priority> must be a whole number from 0.");
  return {};
}

S3Result<ReplicationRule> read_replication_rule(const XmlElement& element) {
  TRY(element.allow({"ID", "Priority", "Prefix", "Filter", "Status", "SourceSelectionCriteria",
                     "ExistingObjectReplication", "Destination", "DeleteMarkerReplication"}));
  ReplicationRule rule{.id = element.word("ID").value_or("")};
  if (rule.id.size() > kMaxReplicationRuleId)
    return S3Error(Code::InvalidArgument, "A rule's <ID> has at most 255 bytes.");
  TRY(rule.enabled, replication_status_of(element));
  TRY(read_replication_scope(element, rule));
  TRY(rule.existing_objects, replication_switch(element, "ExistingObjectReplication"));
  if (const XmlElement* const criteria = element.find("SourceSelectionCriteria")) {
    TRY(criteria->allow({"SseKmsEncryptedObjects", "ReplicaModifications"}));
    TRY(rule.named_key_objects, replication_switch(*criteria, "SseKmsEncryptedObjects"));
    TRY(require_disabled(*criteria, "ReplicaModifications", "replicas are never sent on", rule));
  }
  const XmlElement* const destination = element.find("Destination");
  if (destination == nullptr) return malformed_xml("a rule without <Destination>");
  TRY(read_replication_destination(*destination, rule));
  return rule;
}

S3Result<void> check_replication_pair(const ReplicationRule& a, const ReplicationRule& b) {
  if (a.id == b.id) return S3Error(Code::InvalidArgument, fmt::format("Two rules have the <ID> '{}'.", a.id));
  if (a.destination_arn != b.destination_arn)
    return S3Error(Code::NotImplemented, "All rules of a bucket must have the same destination.");
  if (a.has_filter != b.has_filter) return S3Error(Code::InvalidRequest, "Either all rules have a <Filter>, or none.");
  if (a.has_filter && a.priority == b.priority)
    return S3Error(Code::InvalidRequest, "Each rule needs its own <Priority>.");
  if (!a.has_filter && (!a.prefix || !b.prefix || a.prefix->starts_with(*b.prefix) || b.prefix->starts_with(*a.prefix)))
    return S3Error(Code::InvalidRequest, "Rules whose prefixes overlap need <Filter> and <Priority>.");
  return {};
}

void write_replication_switch(XmlWriter& xml, std::string_view name, std::optional<bool> enabled) {
  if (!enabled) return;
  xml.open(name);
  xml.element("Status", *enabled ? "Enabled" : "Disabled");
  xml.close();
}

void write_replication_rule(XmlWriter& xml, const ReplicationRule& rule) {
  const auto disabled = [&](std::string_view name) {
    return std::ranges::count(rule.disabled_features, name) > 0 ? std::optional(false) : std::nullopt;
  };
  xml.element("ID", rule.id);
  if (rule.priority) xml.element("Priority", uint64_t{*rule.priority});
  const bool needs_and = rule.has_and || rule.tags.size() + (rule.prefix ? 1 : 0) > 1;
  if (rule.has_filter) xml.open("Filter");
  if (needs_and) xml.open("And");
  if (rule.prefix) xml.element("Prefix", *rule.prefix);
  write_tags(xml, rule.tags);
  if (needs_and) xml.close();
  if (rule.has_filter) xml.close();
  xml.element("Status", rule.enabled ? "Enabled" : "Disabled");
  if (rule.named_key_objects || disabled("ReplicaModifications")) {
    xml.open("SourceSelectionCriteria");
    write_replication_switch(xml, "SseKmsEncryptedObjects", rule.named_key_objects);
    write_replication_switch(xml, "ReplicaModifications", disabled("ReplicaModifications"));
    xml.close();
  }
  write_replication_switch(xml, "ExistingObjectReplication", rule.existing_objects);
  xml.open("Destination");
  xml.element("Bucket", rule.destination_arn);
  if (!rule.storage_class.empty()) xml.element("StorageClass", rule.storage_class);
  if (!rule.replica_key.empty()) {
    xml.open("EncryptionConfiguration");
    xml.element("ReplicaKmsKeyID", rule.replica_key);
    xml.close();
  }
  // The schema requires the time, and S3 knows only this one.
  if (disabled("ReplicationTime"))
    xml.raw("<ReplicationTime><Status>Disabled</Status><Time><Minutes>15</Minutes></Time></ReplicationTime>");
  write_replication_switch(xml, "Metrics", disabled("Metrics"));
  xml.close();
  if (rule.has_filter) write_replication_switch(xml, "DeleteMarkerReplication", rule.delete_markers);
}

}  // namespace

S3Result<object::Replication::Rules> parse_replication(std::string_view body) {
  TRY(const XmlElement root, parse_xml(body, "ReplicationConfiguration"));
  TRY(root.allow({"Role"}, {"Rule"}));
  object::Replication::Rules out{.role = root.word("Role").value_or("")};
  for (const XmlElement& child : root.children) {
    if (child.name != "Rule") continue;
    if (out.rules.size() == kMaxReplicationRules) return malformed_xml("more than 1000 rules");
    TRY(ReplicationRule rule, read_replication_rule(child));
    if (rule.id.empty()) rule.id = fmt::format("unnamed-rule-{}", out.rules.size() + 1);
    for (const ReplicationRule& other : out.rules) TRY(check_replication_pair(rule, other));
    out.destination = rule.destination_arn.substr(rule.destination_arn.rfind(':') + 1);
    out.rules.push_back(std::move(rule));
  }
  if (out.rules.empty()) return malformed_xml("no <Rule>");
  return out;
}

std::string render_replication(const object::ReplicationConfig& config) {
  XmlWriter xml("ReplicationConfiguration");
  xml.element("Role", config.role);
  for (const ReplicationRule& rule : config.rules) {
    xml.open("Rule");
    write_replication_rule(xml, rule);
    xml.close();
  }
  return std::move(xml).finish();
}

}  // namespace cairn::s3
