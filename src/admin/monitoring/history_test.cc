#include "admin/monitoring/history.h"

#include <gtest/gtest.h>

#include <array>

#include "admin/monitoring/history_series.h"
#include "admin/monitoring/redaction.h"
#include "base/rng.h"

namespace cairn::admin {
namespace {

constexpr int64_t kMidnight = int64_t{20'000} * 86'400;

Load writes_of(uint64_t operations, uint64_t latency_us, uint64_t used_bytes = 0) {
  return {.volumes = {.write = {operations, operations * 4096, operations * latency_us}}, .used_bytes = used_bytes};
}

TEST(History, EveryRangeHasTheSameSumsAndTheLatestSpace) {
  History history;
  SeededRng rng(1);
  uint64_t operations = 0;
  for (int64_t second = 1; second < 300; second += 2) {
    const uint64_t more = rng.below(1000);
    operations += more;
    history.add(kMidnight + second, seconds(2), writes_of(more, 10, static_cast<uint64_t>(second)));
  }
  const Result<History> restored = History::unseal(history.seal());
  ASSERT_TRUE(restored);
  for (size_t range = 0; range < kHistoryRanges.size(); ++range) {
    const std::vector<HistorySlot> slots = restored->slots(range, kMidnight / kHistoryRanges.at(range).step_seconds);
    Traffic sum;
    for (const HistorySlot& slot : slots) sum += slot.load.volumes.write;
    EXPECT_EQ(sum, writes_of(operations, 10).volumes.write);
    EXPECT_EQ(slots.back().load.used_bytes, 299U);
  }
}

TEST(History, ForgetsWhatTheRingHasPassedAndStaysBounded) {
  History history;
  for (int64_t hour = 0; hour < 24L * 800; ++hour) history.add(kMidnight + hour * 3600, seconds(2), writes_of(1, 1));
  const size_t year = kHistoryRanges.size() - 1;
  EXPECT_TRUE(history.slots(year, kMidnight / 86'400).empty());
  EXPECT_EQ(history.slots(year, kMidnight / 86'400 + 800 - 366).size(), 366U);
  for (int64_t second = 0; second < 86'400; second += 2) history.add(kMidnight + second, seconds(2), writes_of(1, 1));
  EXPECT_LT(history.seal().size(), 512U * 1024);
  EXPECT_EQ(History::unseal(history.seal().substr(1)).code(), Errc::corrupt);
}

TEST(History, ACounterThatRestartsAddsNothing) {
  EXPECT_EQ(writes_of(3, 1).since(writes_of(9, 1)).volumes.write, Traffic());
}

TEST(HistorySeries, AddsRatesWeighsLatenciesAndKeepsTheSpaceOfANodeThatIsDown) {
  const std::array<std::vector<HistorySlot>, 2> nodes = {
      std::vector<HistorySlot>{{10, 2000, writes_of(200, 100, 7)}, {11, 2000, writes_of(0, 0, 8)}},
      std::vector<HistorySlot>{{10, 1000, writes_of(300, 500, 20)}}};
  const std::array flows = {&Load::volumes};
  const nlohmann::json series = history_series(nodes, 9, 4, flows);
  EXPECT_EQ(series["write"]["operations_per_second"].dump(), "[null,400.0,0.0,null]");
  EXPECT_EQ(series["write"]["latency_us"].dump(), "[null,400,null,null]");
  EXPECT_EQ(series["used_bytes"].dump(), "[null,27,28,null]");
}

TEST(HistorySeries, HasTheSpaceOfANodeThatWasDownWhenTheRangeBegan) {
  History restarted;
  restarted.add(kMidnight, seconds(2), writes_of(5, 1, 20));
  restarted.add(kMidnight + 1002, seconds(2), writes_of(0, 0, 21));
  const int64_t first = (kMidnight + 1000) / 2;
  const std::array nodes = {restarted.slots(0, first), std::vector<HistorySlot>{{first, 2000, writes_of(0, 0, 7)}}};
  const std::array flows = {&Load::volumes};
  EXPECT_EQ(history_series(nodes, first, 2, flows)["used_bytes"].dump(), "[27,28]");
}

TEST(Redaction, KeepsOnlySchemeAndHost) {
  EXPECT_EQ(redact_urls("at https://h:5000/v3?key=x, and http://h failed"),
            "at https://h:5000/(hidden) and http://h failed");
  EXPECT_EQ(redact_urls(R"({"url":"http://user:pa/ss@h/"})"), R"x({"url":"http://(hidden)"})x");
  EXPECT_EQ(redact_urls("://"), "://");
}

}  // namespace
}  // namespace cairn::admin
