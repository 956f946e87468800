#include "tools/bench/rdma_use.h"

#include <gtest/gtest.h>

namespace cairn::bench {
namespace {

TEST(RdmaUse, SumsReactorsAndNodes) {
  RdmaUse use;
  use.add(
      "# HELP srpc_rdma_read_bytes_total Bytes, 7\n"
      "srpc_rdma_read_bytes_total{reactor=\"0\"} 4096\n"
      "srpc_rdma_read_bytes_total{reactor=\"1\"} 8192\n"
      "srpc_rdma_receive_bytes_total 99\n"
      "srpc_upgradable_connections{reactor=\"0\",transport=\"rdma\"} 4\n"
      "srpc_upgradable_connections{reactor=\"0\",transport=\"tcp\"} 1\n\n");
  use.add("srpc_rdma_send_bytes_total 100\nsrpc_rdma_write_bytes_total 1\nsrpc_rdma_links_lost_total 2");
  EXPECT_EQ(use.bytes, 12389);
  EXPECT_EQ(use.rdma_connections, 4);
  EXPECT_EQ(use.tcp_connections, 1);
  EXPECT_EQ(use.links_lost, 2);
}

TEST(RdmaUse, AMeasurementCountsOnlyIfRdmaCarriedAllOfIt) {
  const RdmaUse before{.bytes = 1000, .rdma_connections = 6};
  const RdmaUse after{.bytes = 9000, .rdma_connections = 6};
  EXPECT_TRUE(check_carried_by_rdma(before, after, 8000));
  EXPECT_FALSE(check_carried_by_rdma(before, after, 8001));
  EXPECT_FALSE(check_carried_by_rdma({}, {}, 0));
  EXPECT_FALSE(check_carried_by_rdma({.bytes = 1000, .rdma_connections = 5, .tcp_connections = 1}, after, 0));
  EXPECT_FALSE(check_carried_by_rdma(before, {.bytes = 9000, .rdma_connections = 5, .tcp_connections = 1}, 0));
  EXPECT_FALSE(check_carried_by_rdma(before, {.bytes = 9000, .rdma_connections = 6, .links_lost = 1}, 0));
}

}  // namespace
}  // namespace cairn::bench
