// P03: it does not matter whether TCP or RDMA opens first.
#include <gtest/gtest.h>

#include <cstdint>
#include <vector>

#include "srpc/rdma/testing/upgrade_pair.h"

namespace cairn::srpc::rdma {
namespace {

using namespace testing;
using namespace srpc::testing;

TEST_F(UpgradeTest, RdmaMayOpenLaterThanTcp) {
  for (const bool server_late : {true, false}) {
    SCOPED_TRACE(server_late);
    start();
    Process& late = server_late ? *there : *client;
    RdmaPollGroup* group = late.host->call([&] {
      RdmaPollGroup* opened = late.host->upgrades->group();
      late.host->upgrades->close("not open yet");
      return opened;
    });
    std::vector<Channel*> early;
    for (int i = 0; i < 8; ++i) early.push_back(&connect());
    for (Channel* channel : early) EXPECT_EQ(echo(*channel, 20, 1 << 20), 0);
    wait_until([&] { return client->fallbacks(server_late ? "peer" : "unavailable") >= 8; });
    for (Channel* channel : early) EXPECT_EQ(transport(*channel), "tcp");
    late.host->call([&] {
      late.host->upgrades->open(*group);
      return 0;
    });
    for (Channel* channel : early) {
      wait_for(*channel, "rdma");
      EXPECT_EQ(echo(*channel, 20, 1 << 20), 0);
    }
    EXPECT_EQ(client->host->metrics.connects.value(), 8U);
    if (server_late) TearDown();
  }
}

// What 20 calls of each size and direction cost once RDMA carries them, at both ends together.
struct Cost {
  uint64_t copied = 0;  // bytes of payload
  uint64_t read = 0;    // bytes by READ: a payload whose memory isn't registered goes another way
  uint64_t written = 0;
  bool operator==(const Cost&) const = default;
};

constexpr int kCalls = 20;
constexpr size_t kSizes[] = {4096, size_t{1} << 20};

Task<void> payload_both_ways(Channel* channel, mem::Pool* pool) {
  for (const size_t size : kSizes) {
    for (int i = 0; i < kCalls; ++i) {
      auto payload = co_await make_payload(pool, size);
      auto memory = co_await pool->alloc_chain(size);
      const uint32_t crc = crc_of(*payload);
      CallOptions options;
      options.reply_memory = *std::move(memory);
      auto reply =
          co_await channel->call<Echo>({.meta = {1, 0}, .tail = {}, .data = *std::move(payload)}, std::move(options));
      EXPECT_TRUE(reply) << reply.error().to_string();
      if (reply) EXPECT_EQ(crc_of(reply->data), crc);
    }
  }
}

class UpgradeOrder : public UpgradeTest {
 protected:
  Cost now() {
    Cost sum;
    for (Process* process : {client.get(), there.get()}) {
      sum.copied += process->host->call([&] { return process->host->pool.copied().value(); });
      sum.read += process->metric("srpc_rdma_read_bytes_total");
      sum.written += process->metric("srpc_rdma_write_bytes_total");
    }
    return sum;
  }
  Cost cost_of_calls() {
    const Cost before = now();
    for (const auto& channel : channels) {
      client->host->run(&payload_both_ways, channel.get(), &client->host->pool);
    }
    const Cost after = now();
    return {after.copied - before.copied, after.read - before.read, after.written - before.written};
  }
  // The clients connect and call before RDMA is open at the server, or after.
  Cost cost_when(bool rdma_first) {
    start();
    RdmaPollGroup* group = there->host->call([&] {
      RdmaPollGroup* opened = there->host->upgrades->group();
      if (!rdma_first) there->host->upgrades->close("not open yet");
      return opened;
    });
    for (int i = 0; i < 8; ++i) {
      Channel& channel = connect();
      EXPECT_EQ(echo(channel, 5, 1 << 20), 0);
    }
    if (!rdma_first) {
      wait_until([&] { return client->fallbacks("peer") >= 8; });
      for (const auto& channel : channels) EXPECT_EQ(transport(*channel), "tcp");
      // Memory that TCP alone has used is the same as RDMA uses later.
      const Cost over_tcp = cost_of_calls();
      EXPECT_EQ(over_tcp, Cost{});
      there->host->call([&] {
        there->host->upgrades->open(*group);
        return 0;
      });
    }
    for (const auto& channel : channels) wait_for(*channel, "rdma");
    const Cost cost = cost_of_calls();
    EXPECT_EQ(client->host->metrics.connects.value(), 8U);
    return cost;
  }
};

TEST_F(UpgradeOrder, CostsTheSameEitherWay) {
  const Cost rdma_first = cost_when(true);
  TearDown();
  const Cost tcp_first = cost_when(false);
  EXPECT_EQ(rdma_first.copied, 0U);
  EXPECT_EQ(tcp_first.copied, 0U);
  const uint64_t payload = 8 * kCalls * (kSizes[0] + kSizes[1]);
  EXPECT_EQ(rdma_first.read, 8 * kCalls * kSizes[1]) << "a page travels with its request";
  EXPECT_EQ(rdma_first.written, payload);
  EXPECT_EQ(tcp_first, rdma_first);
}

}  // namespace
}  // namespace cairn::srpc::rdma
