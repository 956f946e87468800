// What the log says of connections that stay with TCP: one line, with the device, the port, the call and the cure, and
// another one when it is something else.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cerrno>
#include <functional>
#include <sstream>
#include <string>
#include <vector>

#include "srpc/rdma/testing/upgrade_pair.h"
#include "srpc/rdma/upgrade_history.h"

namespace cairn::srpc::rdma {
namespace {

using namespace testing;
using namespace srpc::testing;
using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::UnorderedElementsAre;

// The lines about upgrades that are written while it runs. (Below a warning nothing is written in tests.)
std::vector<std::string> logged(const std::function<void()>& run) {
  ::testing::internal::CaptureStderr();
  run();
  std::istringstream all(::testing::internal::GetCapturedStderr());
  std::vector<std::string> lines;
  for (std::string line; std::getline(all, line);) {
    if (line.find("upgrade_history.cc") != std::string::npos) lines.push_back(line);
  }
  return lines;
}

constexpr RetryOptions kRetry = {.first = seconds(1), .most = seconds(8)};

TEST(UpgradeHistory, SaysAProblemOnce) {
  UpgradeHistory history("10.0.0.7:7400", kRetry, true);
  EXPECT_THAT(
      logged([&] {
        for (int i = 0; i < 5; ++i) history.failed({}, "fake0 port 1: no memory");
      }),
      ElementsAre(AllOf(HasSubstr(" warn"), HasSubstr("10.0.0.7:7400: TCP instead of RDMA: fake0 port 1: no"))));
  // Another one, and back to the first.
  EXPECT_THAT(logged([&] { history.failed({}, "the port is down"); }), ElementsAre(HasSubstr("the port is down")));
  EXPECT_THAT(logged([&] { history.failed({}, "the port is down"); }), IsEmpty());
  EXPECT_THAT(logged([&] { history.failed({}, "fake0 port 1: no memory"); }), ElementsAre(HasSubstr("no memory")));
  // What has worked in between is news.
  EXPECT_THAT(logged([&] {
                history.succeeded("fake0 port 1");
                history.failed({}, "fake0 port 1: no memory");
                history.failed({}, "fake0 port 1: no memory");
              }),
              ElementsAre(HasSubstr("no memory")));
}

TEST(UpgradeHistory, DoesNotRepeatWhatWasSaidElsewhere) {
  UpgradeHistory history("clients", kRetry, true);
  history.said("closed");
  EXPECT_THAT(logged([&] { history.failed({}, "closed"); }), IsEmpty());
  EXPECT_THAT(logged([&] { history.failed({}, "no way"); }), ElementsAre(HasSubstr("no way")));
}

TEST(UpgradeHistory, WarnsWhereRdmaIsExpectedOnly) {
  UpgradeHistory history("clients", kRetry, false);
  EXPECT_THAT(logged([&] {
                history.failed({}, "fake0 port 1: no memory");
                history.impossible("the server offers no RDMA");
              }),
              IsEmpty());
}

TEST(UpgradeHistory, WaitsTwiceAsLongEachTime) {
  UpgradeHistory history("clients", kRetry, false);
  const Time now = Time() + seconds(100);
  for (const int wait : {1, 2, 4, 8, 8}) {
    history.failed(now, "no");
    EXPECT_EQ(history.next_attempt(), now + seconds(wait));
  }
  history.succeeded("fake0 port 1");
  history.failed(now, "no");
  EXPECT_EQ(history.next_attempt(), now + seconds(1));
}

class UpgradeLog : public UpgradeTest {};

TEST_F(UpgradeLog, NamesDevicePortCallAndCureOnce) {
  start();
  client->verbs.fail_calls(Verb::create_qp, ENOMEM);
  const std::string server_name = address.to_string();
  const auto first = logged([&] {
    connect();
    wait_until([&] { return client->fallbacks(verb_name(Verb::create_qp)) >= 3; });
  });
  EXPECT_THAT(first, ElementsAre(AllOf(HasSubstr(" warn"), HasSubstr(server_name), HasSubstr("fake0 port 1: "),
                                       HasSubstr("ibv_create_qp: Cannot allocate memory"),
                                       HasSubstr("'rdma resource show'"), HasSubstr("retried later"))));
  // Something else stands in the way.
  const auto second = logged([&] {
    client->verbs.set_port(*client->rails[0], PortState::down);
    client->verbs.fail_calls(Verb::create_qp, 0);
    const uint64_t before = client->fallbacks("unavailable");
    wait_until([&] { return client->fallbacks("unavailable") >= before + 3; });
  });
  EXPECT_THAT(second, ElementsAre(AllOf(HasSubstr(server_name), HasSubstr("fake0 port 1 (down"),
                                        HasSubstr("the port is down"), HasSubstr("ip link set"))));
  EXPECT_THAT(logged([&] {
                client->verbs.set_port(*client->rails[0], PortState::active);
                wait_for(*channels.back(), "rdma");
              }),
              IsEmpty());
}

// Each of the two says it, for each may be somebody else's.
TEST_F(UpgradeLog, TheOtherSidesProblemIsNamed) {
  // At once, so that no offer comes too soon, which would be another problem to tell of.
  start({.retry = {.first = {}, .most = {}}});
  there->verbs.fail_calls(Verb::create_qp, EINVAL);
  const auto lines = logged([&] {
    connect();
    wait_until([&] { return client->fallbacks("peer") >= 3; });
  });
  EXPECT_THAT(lines, UnorderedElementsAre(AllOf(HasSubstr("clients of "), HasSubstr("fake0 port 1: ibv_create_qp")),
                                          AllOf(HasSubstr(address.to_string() + ": TCP instead of RDMA: the server: "),
                                                HasSubstr("fake0 port 1: ibv_create_qp: Invalid argument"))));
  there->verbs.fail_calls(Verb::create_qp, 0);
  wait_for(*channels.back(), "rdma");
}

}  // namespace
}  // namespace cairn::srpc::rdma
