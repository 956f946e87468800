#include "node/monitoring/metrics_page.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace cairn::node {
namespace {

TEST(MetricsPage, SumsOverReactorsAndShardsButKeepsStatesAndEachReactorsLoad) {
  Registry registry;
  for (const int shard : {0, 1}) {
    const std::string labels = R"(device="d",shard=")" + std::to_string(shard) + "\"";
    registry.gauge("engine_space_bytes", "", labels + R"(,state="free")").set(10);
    registry.gauge("engine_space_alarm_percent", "", labels).set(80 + 10 * shard);
    registry.gauge("engine_scrub_overdue_seconds", "", labels).set(30 + shard);
    registry.histogram("engine_checkpoint_seconds", "", labels).record_us(1);
  }
  registry.gauge("object_replication_lag_seconds", "").set(5);
  registry.gauge("cluster_map_epoch", "").set(9);
  registry.counter("srpc_client_calls_total", "").add(3);
  registry.counter("reactor_rounds_total", "").add(7);
  const std::vector<Registry::Source> sources{{&registry, R"(reactor="0")"}, {&registry, R"(reactor="1")"}};

  const std::string page = metrics_page(sources, "auto");
  for (const char* line :
       {R"(engine_space_bytes{device="d",state="free"} 40)", R"(engine_space_alarm_percent{device="d"} 90)",
        R"(engine_checkpoint_seconds_count{device="d"} 4)", "srpc_client_calls_total 6",
        R"(engine_scrub_overdue_seconds{device="d"} 31)", "object_replication_lag_seconds 5", "cluster_map_epoch 9",
        R"(reactor_rounds_total{reactor="1"} 7)"}) {
    EXPECT_THAT(page, ::testing::HasSubstr(line + std::string("\n")));
  }
  EXPECT_EQ(metrics_page(sources, "summed"), page);
  EXPECT_EQ(metrics_page(sources, "detailed"), Registry::expose(sources));
}

}  // namespace
}  // namespace cairn::node
