// PDUs that no honest initiator sends: wrong lengths, order, tags and states. Each gets what the specification says, a
// reject or the end of its own connection; others are served on, and no memory or command is left behind.
#include <gtest/gtest.h>
#include <malloc.h>

#include <cstdlib>
#include <functional>
#include <string>
#include <vector>

#include "gateway/iscsi/testing/initiator.h"

namespace cairn::iscsi {
namespace {

using testing::Initiator;
using testing::Rig;

enum class Fate : uint8_t { closed, rejected, ignored };

struct Attack {
  const char* name;
  std::function<void(Initiator&)> act;
  Fate fate;
};

constexpr uint8_t kWrites = ScsiCommandPdu::kWrite;
const std::vector<uint8_t> kWrite8 = {0x2a, 0, 0, 0, 0, 0, 0, 0, 8};

// A write that has been asked for its data.
DataOutPdu asked_write(Initiator& who) {
  const ScsiCommandPdu command = who.command(kWrite8, kWrites, 4096);
  who.send(command);
  const auto r2t = who.next();
  EXPECT_TRUE(r2t && r2t->kind() == Opcode::ready_to_transfer);
  return {.opcode = 5, .flags = kFinal, .task_tag = command.task_tag, .target_tag = r2t->pdu.target_tag};
}

RequestPdu request(Initiator& who, uint8_t opcode) {
  return {.opcode = opcode, .flags = kFinal, .task_tag = 77, .target_tag = kNoTag, .cmd_sn = who.cmd_sn};
}

const std::vector<Attack>& attacks() {
  static const std::vector<Attack> all = {
      {"no iSCSI at all",
       [](Initiator& who) { who.send_bytes("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n" + std::string(99, 'x')); },
       Fate::closed},
      {"a data segment over the limit",
       [](Initiator& who) {
         auto pdu = request(who, 0x40);
         pdu.data_bytes = 0xffffff;
         who.send_as_is(pdu);
       },
       Fate::closed},
      {"a number behind the window",
       [](Initiator& who) {
         auto pdu = who.command({0x00});
         pdu.cmd_sn = pdu.cmd_sn + 1000;
         --who.cmd_sn;
         who.send(pdu);
       },
       Fate::ignored},
      {"a number that was used",
       [](Initiator& who) {
         auto pdu = who.command({0x00});
         pdu.cmd_sn = pdu.cmd_sn - 1;
         --who.cmd_sn;
         who.send(pdu, "");
       },
       Fate::ignored},
      {"a gap in the numbers",
       [](Initiator& who) {
         auto pdu = who.command({0x00});
         pdu.cmd_sn = pdu.cmd_sn + 1;
         who.send(pdu);
       },
       Fate::closed},
      {"a tag that is in use",
       [](Initiator& who) {
         const auto data = asked_write(who);
         auto pdu = who.command({0x00});
         pdu.task_tag = data.task_tag;
         who.send(pdu);
       },
       Fate::closed},
      {"more data with the command than it announced",
       [](Initiator& who) { who.send(who.command(kWrite8, kWrites, 512), std::string(4096, 'x')); }, Fate::closed},
      {"data with a command that reads",
       [](Initiator& who) { who.send(who.command({0x28, 0, 0, 0, 0, 0, 0, 0, 1}, 0x40, 512), std::string(512, 'x')); },
       Fate::closed},
      {"unsolicited data that was not agreed",
       [](Initiator& who) {
         auto pdu = who.command(kWrite8, kWrites, 4096);
         pdu.flags = kWrites;
         who.send(pdu);
       },
       Fate::closed},
      {"data of no task",
       [](Initiator& who) {
         who.send(DataOutPdu{.opcode = 5, .flags = kFinal, .task_tag = 4711, .target_tag = 1}, "data");
       },
       Fate::ignored},
      {"data for another request's tag",
       [](Initiator& who) {
         auto data = asked_write(who);
         data.target_tag = data.target_tag + 1;
         who.send(data, std::string(4096, 'x'));
       },
       Fate::closed},
      {"data with a wrong number",
       [](Initiator& who) {
         auto data = asked_write(who);
         data.data_sn = 27;
         who.send(data, std::string(4096, 'x'));
         const auto reply = who.next();
         EXPECT_TRUE(reply && reply->pdu.specific[1] == 2);  // CHECK CONDITION
       },
       Fate::ignored},
      {"data at another offset",
       [](Initiator& who) {
         auto data = asked_write(who);
         data.offset = 512;
         who.send(data, std::string(512, 'x'));
       },
       Fate::closed},
      {"more data than was asked for", [](Initiator& who) { who.send(asked_write(who), std::string(8192, 'x')); },
       Fate::closed},
      {"less data than was asked for", [](Initiator& who) { who.send(asked_write(who), std::string(512, 'x')); },
       Fate::closed},
      {"a login in a session", [](Initiator& who) { who.send(who.login_pdu(), "a=b"); }, Fate::closed},
      {"text that is none", [](Initiator& who) { who.send(request(who, 0x44), "no equals sign"); }, Fate::closed},
      {"endless text",
       [](Initiator& who) {
         auto pdu = request(who, 0x44);
         pdu.flags = 0x40;
         for (int i = 0; i < 40; ++i) who.send(pdu, std::string(8000, 'a'));
       },
       Fate::closed},
      {"a SNACK at recovery level 0", [](Initiator& who) { who.send(request(who, 0x50)); }, Fate::rejected},
      {"an opcode that is none", [](Initiator& who) { who.send(request(who, 0x5c)); }, Fate::rejected},
      {"an opcode of targets", [](Initiator& who) { who.send(request(who, 0x65)); }, Fate::rejected},
      {"additional headers and nothing else",
       [](Initiator& who) {
         auto pdu = request(who, 0x5c);
         pdu.ahs_words = 255;
         who.send_as_is(pdu, std::string(1020, '\xff'));
       },
       Fate::rejected},
      {"half a header, then silence", [](Initiator& who) { who.send_bytes(std::string(20, '\x01')); }, Fate::ignored},
  };
  return all;
}

TEST(HostileInitiator, GetsWhatTheSpecificationSays) {
  Rig rig;
  Initiator honest(rig);
  honest.isid = 1;
  ASSERT_TRUE(honest.login());
  honest.settle();
  const size_t free_before = rig.pool->free_bytes();
  for (int round = 0; round < 20; ++round) {
    for (const Attack& attack : attacks()) {
      SCOPED_TRACE(attack.name);
      {
        Initiator hostile(rig);
        ASSERT_TRUE(hostile.login());
        hostile.settle();
        attack.act(hostile);
        if (attack.fate == Fate::rejected) {
          const auto reply = hostile.next();
          ASSERT_TRUE(reply);
          EXPECT_EQ(reply->kind(), Opcode::reject);
          EXPECT_EQ(reply->data.size(), kHeaderBytes);
        }
        EXPECT_EQ(hostile.is_closed(), attack.fate == Fate::closed);
      }
      honest.send(honest.command({0x00}));
      const auto reply = honest.next();
      ASSERT_TRUE(reply);
      EXPECT_EQ(reply->pdu.specific[1], 0);
    }
  }
  for (int i = 0; i < 100; ++i) rig.pump();
  EXPECT_EQ(rig.server->connections(), 1U);
  EXPECT_EQ(rig.server->metrics().in_flight.value(), 0);
  EXPECT_EQ(rig.pool->free_bytes(), free_before);
}

TEST(HostileInitiator, LeavesNothingBehindHoweverOftenItComes) {
  const auto rounds = static_cast<int>(100'000 / attacks().size()) + 1;
  Rig rig;
  const size_t free_before = rig.pool->free_bytes();
  size_t before = 0;
  for (int round = -20; round < rounds; ++round) {
    if (round == 0) before = ::mallinfo2().uordblks;  // by now all that is kept for reuse is there
    for (const Attack& attack : attacks()) {
      Initiator hostile(rig);
      ASSERT_TRUE(hostile.login());
      hostile.settle();
      attack.act(hostile);
    }
    for (int i = 0; i < 500; ++i) rig.pump();
    ASSERT_EQ(rig.server->connections(), 0U);
  }
  EXPECT_EQ(rig.pool->free_bytes(), free_before);
  EXPECT_LT(::mallinfo2().uordblks, before + 65536);
}

// Whatever comes where a login is due.
TEST(HostileInitiator, DoesNotGetPastTheLogin) {
  Rig rig;
  struct Row {
    const char* name;
    LoginPdu pdu;
    std::string text;
  };
  const std::string names =
      Initiator::text({{"InitiatorName", "iqn.a"}, {"TargetName", std::string(testing::kTarget)}});
  const Row rows[] = {
      {"a command", {.opcode = 0x01, .flags = 0x80}, ""},
      {"a transition backwards", {.opcode = 0x43, .flags = 0x84}, names},
      {"a transition to a stage that isn't", {.opcode = 0x43, .flags = 0x86}, names},
      {"a stage that isn't", {.opcode = 0x43, .flags = 0x8b}, names},
      {"the last stage", {.opcode = 0x43, .flags = 0x8f}, names},
      {"a version that isn't", {.opcode = 0x43, .flags = 0x87, .version_max = 9, .version_min = 9}, names},
      {"text without sense", {.opcode = 0x43, .flags = 0x87}, std::string("====\0==\0\0\xff", 10)},
      {"a transition in the midst of text", {.opcode = 0x43, .flags = 0xc7}, names},
  };
  for (const Row& row : rows) {
    SCOPED_TRACE(row.name);
    Initiator hostile(rig);
    hostile.send(row.pdu, row.text);
    const auto reply = hostile.next();
    if (reply) EXPECT_NE(as<LoginResponsePdu>(reply->pdu).status_class, 0);
    EXPECT_TRUE(hostile.is_closed());
  }
  // Who says nothing is asked to go.
  Initiator silent(rig);
  for (int i = 0; i < 10; ++i) rig.loop.advance(seconds(5));
  EXPECT_TRUE(silent.is_closed());
  EXPECT_EQ(rig.server->metrics().closed_count(CloseReason::login_timeout), 1U);
}

// One that owes us data, or takes none, has its share of memory and no more: what brings its own data is refused then,
// and others don't notice.
TEST(HostileInitiator, CannotTakeAllMemory) {
  Rig rig({.data_time = seconds(20)}, size_t{4} << 20);
  Initiator greedy(rig);
  ASSERT_TRUE(greedy.login());
  greedy.settle();
  const std::vector<uint8_t> megabyte = {0x2a, 0, 0, 0, 0, 0, 0, 0x08, 0x00};
  for (int i = 0; i < 4; ++i) greedy.send(greedy.command(megabyte, kWrites, 1 << 20));
  ASSERT_EQ(greedy.next()->kind(), Opcode::ready_to_transfer);
  greedy.send(greedy.command(kWrite8, kWrites, 4096), std::string(4096, 'x'));
  EXPECT_EQ(greedy.next()->pdu.specific[1], 0x28);  // TASK SET FULL
  Initiator other(rig);
  other.isid = 9;
  ASSERT_TRUE(other.login());
  other.settle();
  other.send(other.command(kWrite8, kWrites, 4096), std::string(4096, 'y'));
  const auto written = other.next();
  ASSERT_TRUE(written);
  EXPECT_EQ(written->pdu.specific[1], 0);
  for (int i = 0; i < 10; ++i) rig.loop.advance(seconds(3));
  EXPECT_TRUE(greedy.is_closed());
  EXPECT_EQ(rig.server->metrics().closed_count(CloseReason::stalled), 1U);
}

}  // namespace
}  // namespace cairn::iscsi
