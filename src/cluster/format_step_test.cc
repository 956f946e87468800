#include "cluster/format_step.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace cairn::cluster {
namespace {

using ::testing::HasSubstr;

class FormatStep : public ::testing::Test {
 protected:
  FormatStep() {
    for (uint8_t number = 1; number <= 3; ++number) {
      survey_.map.nodes.push_back({.id = id_of(number), .name = "n" + std::to_string(number), .address = ""});
      survey_.nodes[id_of(number)] = {.state = NodeState::up, .report = NodeReport{.format = upgrade::kLatestFormat}};
    }
  }

  static Id128 id_of(uint8_t number) {
    Id128 id;
    id.bytes[0] = static_cast<decltype(id.bytes)::value_type>(number);
    return id;
  }
  std::optional<NodeReport>& report(uint8_t number) { return survey_.nodes[id_of(number)].report; }
  std::string refusal(bool force = false) const {
    const Result<void> checked = check_format_step(formats_of(survey_), force);
    return checked ? "" : checked.error().message();
  }

  Survey survey_;
};

TEST_F(FormatStep, NamesOldAndSilentNodesAlsoWhenForced) {
  report(2) = NodeReport{.format = upgrade::kPreviousFormat};
  report(3).reset();
  EXPECT_THAT(refusal(true), HasSubstr("older release: n2 "));
  EXPECT_THAT(refusal(true), HasSubstr("do not respond: n3 "));
}

TEST_F(FormatStep, NamesEachHostOfOldClientsOnceUnlessForced) {
  report(1)->old_clients = {"192.0.2.7:4001", "192.0.2.7:4002"};
  report(2)->old_clients = {"192.0.2.7:4003", "127.0.0.1:5000"};
  EXPECT_THAT(refusal(), HasSubstr("from 192.0.2.7, the machine of node n2 ("));
  EXPECT_EQ(refusal(true), "");
}

TEST_F(FormatStep, RefusesANodeThatJoinedAfterTheCheck) {
  const Formats checked = formats_of(survey_);
  control::ClusterMap grown = survey_.map;
  grown.nodes.push_back({.id = id_of(4), .name = "n4", .address = ""});
  EXPECT_EQ(take_format_step(grown, checked).code(), Errc::busy);
  EXPECT_EQ(grown.format, upgrade::kPreviousFormat);
  EXPECT_TRUE(take_format_step(survey_.map, checked));
  EXPECT_EQ(survey_.map.format, upgrade::kLatestFormat);
}

}  // namespace
}  // namespace cairn::cluster
