// Hosts that keep to the specification, over RDMA.
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <string>

#include "gateway/nvmf/rdma/testing/rdma_rig.h"
#include "gateway/nvmf/testing/rig.h"
#include "gateway/nvmf/wire_bytes.h"

namespace cairn::nvmf {
namespace {

using Bytes = std::vector<std::byte>;
using ::testing::ElementsAre;

class NvmfRdma : public RdmaRig {};

TEST_F(NvmfRdma, WritesAndReadsBack) {
  const Queues queues = connect();
  uint8_t seed = 1;
  for (const bool in_capsule : {true, false}) {
    for (const uint32_t blocks : {1U, 7U, 8U, 512U}) {
      if (in_capsule && blocks > 8) continue;
      const Bytes data = pattern(blocks * size_t{512}, seed++);
      const auto written =
          ask(*queues.io, nvm_command(Nvm::write, 1, 3, blocks), {.out = data, .in_capsule = in_capsule});
      EXPECT_EQ(written.status, 0);
      const auto read = ask(*queues.io, nvm_command(Nvm::read, 1, 3, blocks), {.wanted = data.size()});
      EXPECT_EQ(read.status, 0);
      EXPECT_EQ(read.data, data);
    }
  }
}

TEST_F(NvmfRdma, AlignedPayloadIsNotCopied) {
  const Queues queues = connect();
  for (const bool in_capsule : {true, false}) {
    const auto before = reactor_host.pool.copied().value();
    const Bytes data = pattern(4096, 1);
    EXPECT_EQ(ask(*queues.io, nvm_command(Nvm::write, 2, 0, 1), {.out = data, .in_capsule = in_capsule}).status, 0);
    EXPECT_EQ(reactor_host.pool.copied().value(), before);
  }
}

TEST_F(NvmfRdma, ManyCommandsAtATime) {
  const Queues queues = connect();
  for (int round = 0; round < 20; ++round) {
    for (uint32_t i = 0; i < 32; ++i) {
      const Bytes data = pattern(4096, static_cast<uint8_t>(i + static_cast<uint32_t>(round)));
      call([&] { (void)queues.io->post(nvm_command(Nvm::write, 2, i, 1), {.out = data, .in_capsule = i % 3 == 0}); });
    }
    for (int i = 0; i < 32; ++i) {
      const auto completion = run(&RdmaHost::next, queues.io);
      ASSERT_TRUE(completion);
      EXPECT_EQ(completion->status, 0);
    }
    for (uint32_t i = 0; i < 32; ++i) {
      EXPECT_EQ(volume(2).bytes()[i * 4096], static_cast<std::byte>(i + static_cast<uint32_t>(round)));
    }
  }
}

TEST_F(NvmfRdma, ComparesWithTheHostsMemory) {
  const Queues queues = connect();
  const Bytes data = pattern(4096, 5);
  EXPECT_EQ(ask(*queues.io, nvm_command(Nvm::write, 2, 0, 1), {.out = data}).status, 0);
  for (const bool in_capsule : {true, false}) {
    const Command compare = nvm_command(Nvm::compare, 2, 0, 1);
    EXPECT_EQ(ask(*queues.io, compare, {.out = data, .in_capsule = in_capsule}).status, 0);
    EXPECT_EQ(ask(*queues.io, compare, {.out = pattern(4096, 6), .in_capsule = in_capsule}).status,
              status::compare_failure.code());
  }
}

TEST_F(NvmfRdma, ControllersTellWhatTheirTransportCan) {
  const Queues queues = connect();
  const auto page = ask(*queues.admin, admin_command(Admin::identify, 1), {.wanted = 4096});
  ASSERT_EQ(page.status, 0);
  EXPECT_EQ(read_at<Le32>(page.data, 536) & 0x100005U, 0x100005U);           // SGLs: keyed, and offsets in the capsule
  EXPECT_EQ(read_at<Le32>(page.data, 1792), (sizeof(Command) + 4096) / 16);  // IOCCSZ
}

TEST_F(NvmfRdma, DiscoveryNamesWhatIsReachedOverRdma) {
  RdmaHost& one = open(0);
  ASSERT_EQ(run(&RdmaHost::connect, &one, std::string(kDiscoveryNqn), uint16_t{0}, uint16_t{0xffff}).status, 0);
  ASSERT_EQ(ask(one, property_set(0x14, 0x460001)).status, 0);
  const auto log = ask(one, admin_command(Admin::get_log_page, 0x70 | (3 * 1024 / 4 - 1) << 16), {.wanted = 3 * 1024});
  ASSERT_EQ(log.status, 0);
  EXPECT_EQ(read_at<Le64>(log.data, 8), 2U);
  const auto entry = std::span(log.data).subspan(2048);
  EXPECT_EQ(entry[0], std::byte{1});  // TRTYPE: RDMA
  const std::string text(reinterpret_cast<const char*>(entry.data()), entry.size());
  EXPECT_EQ(text.substr(32, 5), "4420 ");
  EXPECT_EQ(text.substr(512, 9), "10.0.0.1 ");
  EXPECT_STREQ(text.substr(256, 100).c_str(), kNqn);
}

// "TRTYPE ADRFAM TRADDR" of each entry.
std::vector<std::string> ways_in(const Bytes& log) {
  std::vector<std::string> ways;
  for (size_t i = 1; i <= read_at<Le64>(log, 8); ++i) {
    const std::string entry(reinterpret_cast<const char*>(log.data()) + 1024 * i, 1024);
    ways.push_back(
        fmt::format("{} {} {}", int{entry[0]}, int{entry[1]}, entry.substr(512, entry.find(' ', 512) - 512)));
  }
  return ways;
}

// P15: one entry that a host can't use fails all of `nvme connect-all`.
TEST_F(NvmfRdma, DiscoveryKeepsTransportsAndFamiliesApart) {
  block::Paths paths(block::Gateway{.number = 1});
  paths.add({.number = 2, .nvmf = "10.0.0.9:4420"});
  paths.add({.number = 3, .nvmf = "[fd00::9]:4420"});
  call([&] { exports.set_paths(paths); });
  const Command get_log = admin_command(Admin::get_log_page, 0x70 | (8192 / 4 - 1) << 16);
  const auto over_tcp = [&](const char* reached_at) {
    auto [ours, theirs] = make_pipe(*reactor_host.reactor);
    call([&] { servers[0]->serve(std::move(theirs), block::Origin::trusted, *Address::parse(reached_at)); });
    TestHost asking(std::move(ours), {});
    EXPECT_EQ(run(&TestHost::connect_and_enable, &asking, std::string(kDiscoveryNqn)).status, 0);
    const auto log = run(&TestHost::call, &asking, get_log, TestHost::Data{.wanted = 8192});
    call([&] { asking.close(); });
    return ways_in(log.data);
  };
  RdmaHost& one = open(0);
  ASSERT_EQ(run(&RdmaHost::connect, &one, std::string(kDiscoveryNqn), uint16_t{0}, uint16_t{0xffff}).status, 0);
  ASSERT_EQ(ask(one, property_set(0x14, 0x460001)).status, 0);
  // Discovery and the subsystem, here and at another gateway.
  EXPECT_THAT(over_tcp("10.0.0.1:4420"), ElementsAre("3 1 10.0.0.1", "3 1 10.0.0.1", "3 1 10.0.0.9", "3 1 10.0.0.9"));
  EXPECT_THAT(over_tcp("[::ffff:10.0.0.1]:4420"),
              ElementsAre("3 1 10.0.0.1", "3 1 10.0.0.1", "3 1 10.0.0.9", "3 1 10.0.0.9"));
  EXPECT_THAT(over_tcp("[fd00::1]:4420"), ElementsAre("3 2 fd00::1", "3 2 fd00::1", "3 2 fd00::9", "3 2 fd00::9"));
  EXPECT_THAT(ways_in(ask(one, get_log, {.wanted = 8192}).data), ElementsAre("1 1 10.0.0.1", "1 1 10.0.0.1"));
}

TEST_F(NvmfRdma, DisconnectIsAnsweredLast) {
  const Queues queues = connect();
  const uint16_t last = call([&] {
    for (uint32_t i = 0; i < 8; ++i) {
      (void)queues.io->post(nvm_command(Nvm::write, 2, i, 1), {.out = Bytes(4096), .in_capsule = false});
      (void)queues.io->post(nvm_command(Nvm::near_stripes, 2, 0, 1), {.wanted = Nvm::kNearStripesBytes});
    }
    return queues.io->post(disconnect_command());
  });
  for (int i = 0; i <= 16; ++i) {
    const auto completion = run(&RdmaHost::next, queues.io);
    ASSERT_TRUE(completion);
    EXPECT_EQ(completion->status, 0);
    EXPECT_EQ(completion->cid == last, i == 16);
  }
}

TEST_F(NvmfRdma, QueuesOfAHostAreSpreadOverTheReactors) {
  const Queues queues = connect();
  EXPECT_EQ(servers[0]->connections(), 1U);
  EXPECT_EQ(servers[1]->connections(), 1U);
  // All end with their controller, wherever they are.
  call([&] { queues.admin->disconnect(); });
  EXPECT_TRUE(run(&RdmaHost::ended, queues.io));
  EXPECT_TRUE(until([&] { return connections() == 0; }));
}

TEST_F(NvmfRdma, AKeyIsTakenBackWithTheAnswer) {
  const Queues queues = connect();
  const auto read = [&](uint16_t id) {
    Command command = nvm_command(Nvm::read, 2, 0, 1);
    command.cid = id;
    command.data = queues.io->describe(id, 4096);
    command.data.type = SglDescriptor::keyed_invalidate;
    call([&] { queues.io->send(command); });
    return run(&RdmaHost::next, queues.io);
  };
  EXPECT_TRUE(read(1));
  EXPECT_EQ(read(2), std::nullopt);  // the memory isn't open any more
}

TEST_F(NvmfRdma, AProviderThatRefusesSendWithInvalidateGetsPlainSends) {
  target_device->spec.refuses_invalidation = true;
  const Queues queues = connect();
  for (uint16_t id = 1; id <= 3; ++id) {
    Command command = nvm_command(Nvm::read, 2, 0, 1);
    command.cid = id;
    command.data = queues.io->describe(id, 4096);
    command.data.type = SglDescriptor::keyed_invalidate;
    call([&] { queues.io->send(command); });
    EXPECT_TRUE(run(&RdmaHost::next, queues.io)) << id;
  }
}

TEST_F(NvmfRdma, AServerThatStopsAnswersFirst) {
  const Queues queues = connect();
  call([&] {
    for (uint32_t i = 0; i < 16; ++i) (void)queues.io->post(nvm_command(Nvm::read, 2, i, 32), {.wanted = 32 * 4096});
  });
  ASSERT_TRUE(run(&RdmaHost::next, queues.io));
  for (auto& server : servers) run(&Server::stop, server.get(), seconds(10));
  for (int i = 1; i < 16; ++i) ASSERT_TRUE(run(&RdmaHost::next, queues.io)) << i;
  EXPECT_EQ(run(&RdmaHost::next, queues.io), std::nullopt);
}

}  // namespace
}  // namespace cairn::nvmf
