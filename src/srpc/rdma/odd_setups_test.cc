// P05: ports, addresses and limits that keep RDMA from working. The process starts, calls go over TCP or the other
// rail, and one line in the log says what is the matter and what to do.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cerrno>
#include <functional>
#include <sstream>
#include <string>
#include <vector>

#include "srpc/rdma/testing/upgrade_pair.h"

namespace cairn::srpc::rdma {
namespace {

using namespace testing;
using namespace srpc::testing;
using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

std::vector<std::string> warnings(const std::function<void()>& run) {
  ::testing::internal::CaptureStderr();
  run();
  std::istringstream all(::testing::internal::GetCapturedStderr());
  std::vector<std::string> lines;
  for (std::string line; std::getline(all, line);) {
    if (line.find(" warn") != std::string::npos) lines.push_back(line);
  }
  return lines;
}

PortFacts& port_of(FakeDevice& device) { return device.ports.front().facts; }

struct OddSetup {
  std::string name;
  void (*make)(FakeDevice& device);
  std::string reason;  // of the metric
  std::vector<std::string> says;
};

const OddSetup kOddSetups[] = {
    {.name = "port_down",
     .make = [](FakeDevice& device) { port_of(device).state = PortState::down; },
     .reason = "port_down",
     .says = {"fake0 port 1 (down", "GID 0 RoCEv2 10.0.0.1", "ip link set eth0 up"}},
    {.name = "only_roce_v1",
     .make = [](FakeDevice& device) { port_of(device).gids[0].type = GidType::roce_v1; },
     .reason = "only_roce_v1",
     .says = {"fake0 port 1 (active", "GID 0 RoCEv1 10.0.0.1", "cma_roce_mode -d fake0 -p 1 -m 2"}},
    {.name = "interface_in_another_namespace",
     .make =
         [](FakeDevice& device) {
           port_of(device).netdev.clear();
           port_of(device).gids[0].netdev.clear();
         },
     .reason = "no_netdev",
     .says = {"fake0 port 1 (active", "network namespace", "rdma dev set fake0 netns"}},
    {.name = "no_address",
     .make = [](FakeDevice& device) { port_of(device).gids.clear(); },
     .reason = "no_gid",
     .says = {"fake0 port 1 (active", "it has no GID", "ip address add ADDRESS/PREFIX dev eth0"}},
};

class OddSetups : public UpgradeTest, public ::testing::WithParamInterface<OddSetup> {};
INSTANTIATE_TEST_SUITE_P(P05, OddSetups, ::testing::ValuesIn(kOddSetups),
                         [](const auto& info) { return info.param.name; });

TEST_P(OddSetups, AreSaidOnceAndCallsGoOverTcp) {
  start();
  GetParam().make(*client->rails[0]);
  std::vector<::testing::Matcher<std::string>> parts;
  for (const std::string& part : GetParam().says) parts.push_back(HasSubstr(part));
  EXPECT_THAT(warnings([&] {
                Channel& channel = connect();
                EXPECT_EQ(echo(channel, 100, 10'000), 0);
                // Tried again and again, and said once.
                wait_until([&] { return client->fallbacks("unavailable") >= 4; });
                EXPECT_EQ(transport(channel), "tcp");
              }),
              ElementsAre(::testing::AllOfArray(parts)));
  EXPECT_GE(client->metric("srpc_rdma_setup_failures_total", "reason=\"" + GetParam().reason + "\""), 4U);
}

// With another rail nobody needs to know: it is used.
TEST_P(OddSetups, LeaveTheOtherRail) {
  start(kSoon, 2);
  GetParam().make(*client->rails[0]);
  EXPECT_THAT(warnings([&] {
                Channel& channel = connect();
                wait_for(channel, "rdma");
                EXPECT_EQ(echo(channel, 100, 10'000), 0);
              }),
              IsEmpty());
}

class Limits : public UpgradeTest {};

// A bond names its GIDs' interface and not the port's; a link-local address is better than none.
TEST_F(Limits, WhatLooksOddAndWorks) {
  start();
  for (Process* process : {client.get(), there.get()}) {
    port_of(*process->rails[0]).netdev.clear();
    port_of(*process->rails[0]).gids[0].netdev = "bond0";
    Gid& gid = port_of(*process->rails[0]).gids[0];
    gid.bytes = {0xfe, 0x80};
    gid.bytes[15] = process == client.get() ? 1 : 2;
  }
  EXPECT_THAT(warnings([&] {
                Channel& channel = connect();
                wait_for(channel, "rdma");
                EXPECT_EQ(echo(channel, 100, 10'000), 0);
              }),
              IsEmpty());
}

// The device has no more keys after some connections. Those have theirs; the others go over TCP, and it is said once.
// How many regions there are doesn't grow with the connections.
TEST_F(Limits, OfMemoryRegions) {
  start();
  std::vector<Channel*> all;
  for (int i = 0; i < 20; ++i) {
    all.push_back(&connect());
    wait_for(*all.back(), "rdma");
  }
  EXPECT_LE(there->verbs.objects().regions, 5);
  there->verbs.fail_calls(Verb::reg_mr, ENOMEM);
  const auto lines = warnings([&] {
    for (int i = 0; i < 20; ++i) {
      all.push_back(&connect());
      EXPECT_EQ(echo(*all.back(), 20, 10'000), 0);
    }
    wait_until([&] { return there->fallbacks(verb_name(Verb::reg_mr)) >= 10; });
  });
  const auto of_server = [](const std::string& line) { return line.find("clients of ") != std::string::npos; };
  EXPECT_EQ(std::ranges::count_if(lines, of_server), 1);
  EXPECT_THAT(*std::ranges::find_if(lines, of_server),
              AllOf(HasSubstr("fake0 port 1: ibv_reg_mr: Cannot allocate memory"), HasSubstr("locked memory limit is"),
                    HasSubstr("ulimit -l unlimited")));
  for (Channel* channel : all) EXPECT_EQ(echo(*channel, 5, 10'000), 0);
  EXPECT_EQ(client->host->metrics.errors.value(), 0U);
  there->verbs.fail_calls(Verb::reg_mr, 0);
  for (Channel* channel : all) wait_for(*channel, "rdma");
}

// So few keys that not even the arena gets one: the process starts on TCP.
TEST_F(Limits, OfTheFirstRegion) {
  start(kSoon, 1, false);
  client->verbs.fail_calls(Verb::reg_mr, ENOMEM);
  EXPECT_THAT(warnings([&] {
                client->host.reset();
                client->open(0, kSoon, true);
                client->host->start_thread();
                Channel& channel = connect();
                EXPECT_EQ(echo(channel, 100, 10'000), 0);
                wait_until([&] { return client->fallbacks(verb_name(Verb::reg_mr)) >= 3; });
                EXPECT_EQ(transport(channel), "tcp");
              }),
              ElementsAre(AllOf(HasSubstr("TCP instead of RDMA: "),
                                HasSubstr("fake0 port 1: ibv_reg_mr: Cannot allocate memory"),
                                HasSubstr("registering 16.0 MiB"), HasSubstr("LimitMEMLOCK=infinity"))));
}

}  // namespace
}  // namespace cairn::srpc::rdma
