#include "gateway/s3/config/replication_rules.h"

#include <gtest/gtest.h>

#include <utility>
#include <vector>

namespace cairn::s3 {
namespace {

std::string replication_rule(const std::string& scope, const std::string& destination = "") {
  return "<Rule>" + scope + "<Status>Enabled</Status><Destination><Bucket>arn:aws:s3:::far</Bucket>" + destination +
         "</Destination></Rule>";
}

S3Result<object::Replication::Rules> parse_replication_of(const std::string& rules) {
  return parse_replication("<ReplicationConfiguration><Role>r</Role>" + rules + "</ReplicationConfiguration>");
}

TEST(ReplicationRules, ReadBackAsTheyWereWritten) {
  const std::string rule =
      "<Rule><ID>a</ID><Priority>2</Priority><Filter><And><Prefix>p/</Prefix><Tag><Key>k</Key><Value>v</Value></Tag>"
      "</And></Filter><Status>Enabled</Status><SourceSelectionCriteria><SseKmsEncryptedObjects><Status>Enabled</Status>"
      "</SseKmsEncryptedObjects><ReplicaModifications><Status>Disabled</Status></ReplicaModifications>"
      "</SourceSelectionCriteria><ExistingObjectReplication><Status>Enabled</Status></ExistingObjectReplication>"
      "<Destination><Bucket>arn:aws:s3:::far</Bucket><StorageClass>STANDARD_IA</StorageClass><EncryptionConfiguration>"
      "<ReplicaKmsKeyID>key</ReplicaKmsKeyID></EncryptionConfiguration></Destination><DeleteMarkerReplication>"
      "<Status>Disabled</Status></DeleteMarkerReplication></Rule>";
  for (const std::string& text : {rule, replication_rule("<ID>old</ID><Prefix>p</Prefix>")}) {
    const auto parsed = parse_replication_of(text);
    ASSERT_TRUE(parsed) << parsed.error().message();
    EXPECT_EQ(parsed->destination, "far");
    EXPECT_EQ(parsed->rules.at(0).delete_markers, text != rule);
    EXPECT_TRUE(render_replication({.rules = parsed->rules}).contains(text));
  }
}

// Terraform sorts the elements by name, always sends a priority, and plans a change if a filter reads back differently.
TEST(ReplicationRules, TerraformsFiltersKeepTheirForm) {
  const std::string tag = "<Tag><Key>k</Key><Value>v</Value></Tag>";
  const std::vector<std::string> filters = {"",
                                            "<Prefix></Prefix>",
                                            tag,
                                            "<And><Prefix>p</Prefix></And>",
                                            "<And>" + tag + "</And>",
                                            "<And><Prefix></Prefix>" + tag + "</And>"};
  for (const std::string& conditions : filters) {
    const std::string filter = "<Filter>" + conditions + "</Filter>";
    const auto parsed = parse_replication_of(
        "<Rule><DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication><Destination>"
        "<Bucket>arn:aws:s3:::far</Bucket></Destination>" +
        filter + "<Priority>0</Priority><Status>Enabled</Status></Rule>");
    ASSERT_TRUE(parsed) << filter;
    EXPECT_TRUE(render_replication({.rules = parsed->rules}).contains("<Priority>0</Priority>" + filter)) << filter;
  }
}

TEST(ReplicationRules, WhatIsNotHonouredIsRefused) {
  const std::string markers = "<DeleteMarkerReplication><Status>Enabled</Status></DeleteMarkerReplication>";
  const std::string first = replication_rule("<Priority>1</Priority><Filter/>" + markers);
  const std::vector<std::pair<std::string, Code>> cases = {
      {"", Code::MalformedXML},
      {replication_rule("<DeleteReplication/>"), Code::MalformedXML},
      {replication_rule("<Filter/>"), Code::InvalidRequest},
      {replication_rule(markers), Code::InvalidRequest},
      {replication_rule("<Filter><Tag><Key>k</Key><Value>v</Value></Tag></Filter>" + markers), Code::InvalidRequest},
      {first + first, Code::InvalidRequest},
      {replication_rule("<Prefix>a</Prefix>") + replication_rule("<Prefix>ab</Prefix>"), Code::InvalidRequest},
      {replication_rule("", "<Metrics><Status>Enabled</Status></Metrics>"), Code::NotImplemented},
      {replication_rule("", "<Account>1</Account>"), Code::NotImplemented},
      {replication_rule("", "<StorageClass>GLACIER</StorageClass>"), Code::InvalidStorageClass},
      {first + std::string(first).replace(first.find("far"), 3, "other"), Code::NotImplemented},
  };
  for (const auto& [rules, code] : cases) {
    const auto parsed = parse_replication_of(rules);
    ASSERT_FALSE(parsed) << rules;
    EXPECT_EQ(parsed.error().code(), code) << rules;
  }
}

}  // namespace

}  // namespace cairn::s3
