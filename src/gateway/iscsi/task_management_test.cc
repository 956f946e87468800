// Each task management function (RFC 7143 sections 11.5 and 11.6): its response, and whose commands it ends.
#include <gtest/gtest.h>

#include <array>
#include <string>

#include "gateway/iscsi/testing/initiator.h"
#include "gateway/iscsi/testing/steps.h"

namespace cairn::iscsi {
namespace {

using testing::Initiator;
using testing::Rig;
using testing::Sense;
using testing::sense_of;
using testing::status_of;
using testing::write_10;

constexpr uint8_t kAbortTask = 1;
constexpr uint8_t kComplete = 0;
constexpr uint8_t kNoTask = 1;
constexpr uint8_t kNoUnit = 2;
constexpr uint8_t kNoReassignment = 4;
constexpr uint8_t kNotSupported = 5;
constexpr uint8_t kRejected = 255;

// A write of one block that has been asked for its data.
class WaitingWrite {
 public:
  WaitingWrite(Initiator& who, uint8_t lun, uint8_t lba)
      : who_(who), lun_(lun), lba_(lba), command_(who.command(write_10(lba, 1), ScsiCommandPdu::kWrite, 512, lun)) {
    who.send(command_);
    target_tag_ = who.next().value().pdu.target_tag;
  }
  const ScsiCommandPdu& command() const { return command_; }

  // Sends the data. A write that was ended is neither answered nor made.
  bool goes_on(Rig& rig) {
    who_.send(DataOutPdu{.opcode = 5, .flags = kFinal, .task_tag = command_.task_tag, .target_tag = target_tag_},
              std::string(512, 'x'));
    const auto reply = who_.next();
    const bool made = rig.volumes[lun_]->bytes()[size_t{lba_} * 512] == std::byte{'x'};
    EXPECT_EQ(reply.has_value(), made);
    return made;
  }

 private:
  Initiator& who_;
  uint8_t lun_;
  uint8_t lba_;
  ScsiCommandPdu command_;
  uint32_t target_tag_ = 0;
};

unsigned response_to(Initiator& who, uint8_t function, TaskManagementPdu pdu) {
  pdu.opcode = 0x42;
  pdu.flags = kFinal | function;
  pdu.task_tag = 999;
  pdu.cmd_sn = who.cmd_sn;
  who.send(pdu);
  const Initiator::Reply reply = who.next().value();
  EXPECT_EQ(reply.kind(), Opcode::task_management_response);
  EXPECT_EQ(reply.pdu.task_tag, pdu.task_tag);
  return reply.pdu.specific[0];
}

TEST(TaskManagement, EachFunctionEndsWhatItShouldAndNoMore) {
  struct Row {
    const char* name;
    uint8_t function;
    uint64_t lun;
    uint8_t response;
    // Of four writes. a: the one that the request names, b: another to LUN 0, c: one to LUN 1, d: another host's to LUN
    // 0.
    std::string ended;
    bool is_reset = false;
  };
  const Row rows[] = {
      {"ABORT TASK", kAbortTask, 0, kComplete, "a"},
      {"ABORT TASK SET", 2, 0, kComplete, "ab"},
      {"ABORT TASK SET of no unit", 2, 7, kNoUnit, ""},
      {"CLEAR ACA", 3, 0, kNotSupported, ""},
      {"CLEAR TASK SET", 4, 0, kComplete, "ab"},  // each nexus has its own
      {"CLEAR TASK SET of no unit", 4, 7, kNoUnit, ""},
      {"LOGICAL UNIT RESET", 5, 0, kComplete, "abd", true},
      {"LOGICAL UNIT RESET of no unit", 5, 7, kNoUnit, ""},
      {"TARGET WARM RESET", 6, 0, kComplete, "abcd", true},
      {"TARGET COLD RESET", 7, 0, kNotSupported, ""},
      {"TASK REASSIGN", 8, 0, kNoReassignment, ""},
      {"function 0", 0, 0, kNotSupported, ""},
      {"function 127", 127, 0, kNotSupported, ""},
  };
  for (const Row& row : rows) {
    SCOPED_TRACE(row.name);
    Rig rig;
    Initiator host(rig);
    Initiator other(rig);
    other.isid = 2;
    ASSERT_TRUE(host.login() && other.login());
    host.settle();
    other.settle();
    std::array<WaitingWrite, 4> writes = {{{host, 0, 0}, {host, 0, 1}, {host, 1, 2}, {other, 0, 3}}};
    const ScsiCommandPdu& named = writes[0].command();
    EXPECT_EQ(response_to(host, row.function,
                          {.lun = row.lun << 48, .referenced_tag = named.task_tag, .ref_cmd_sn = named.cmd_sn}),
              row.response);
    std::string ended;
    for (size_t i = 0; i < writes.size(); ++i) {
      if (!writes[i].goes_on(rig)) ended += "abcd"[i];
    }
    EXPECT_EQ(ended, row.ended);
    for (Initiator* who : {&host, &other}) {
      who->send(who->command({0x00}));
      const auto reply = who->next();
      ASSERT_TRUE(reply);
      EXPECT_EQ(sense_of(reply), (row.is_reset ? Sense{6, 0x2903} : Sense{}));
    }
  }
}

TEST(TaskManagement, AnAbortOfNoTaskDependsOnItsNumber) {
  struct Row {
    const char* name;
    uint32_t unsent;  // commands that got a number only
    int32_t number;   // that the abort names, from the next one that the target expects
    uint8_t response;
  };
  const Row rows[] = {
      {"one that has been answered", 0, -1, kNoTask},
      {"an immediate one, which has the abort's own number", 0, 0, kNoTask},
      {"one beyond the window", 0, 100'000, kNoTask},
      {"one that was never sent", 1, 0, kComplete},
  };
  for (const Row& row : rows) {
    SCOPED_TRACE(row.name);
    Rig rig;
    Initiator host(rig);
    ASSERT_TRUE(host.login());
    host.settle();
    const uint32_t number = host.cmd_sn + static_cast<uint32_t>(row.number);
    host.cmd_sn += row.unsent;
    EXPECT_EQ(response_to(host, kAbortTask, {.referenced_tag = host.tag, .ref_cmd_sn = number}), row.response);
    host.send(host.command({0x00}));
    EXPECT_EQ(status_of(host.next()), 0U);
  }
}

TEST(TaskManagement, NumbersThatWereNeverSentAreAbortedInAnyOrder) {
  for (const uint32_t first : {100U, UINT32_MAX - 3}) {
    Rig rig;
    Initiator host(rig);
    host.cmd_sn = first;
    ASSERT_TRUE(host.login());
    host.settle();
    std::array<ScsiCommandPdu, 4> held;
    for (ScsiCommandPdu& one : held) one = host.command({0x00});
    for (const size_t i : {3U, 1U, 3U}) {
      EXPECT_EQ(response_to(host, kAbortTask, {.referenced_tag = held[i].task_tag, .ref_cmd_sn = held[i].cmd_sn}),
                kComplete);
    }
    // One that comes after all is a duplicate, before its turn and after it.
    for (const size_t i : {3U, 0U, 1U}) host.send(held[i]);
    const auto reply = host.next();
    ASSERT_TRUE(reply);
    EXPECT_EQ(reply->pdu.task_tag, held[0].task_tag);
    EXPECT_EQ(reply->pdu.exp_cmd_sn, held[2].cmd_sn);
    EXPECT_EQ(response_to(host, kAbortTask, {.referenced_tag = held[2].task_tag, .ref_cmd_sn = held[2].cmd_sn}),
              kComplete);
    host.send(host.command({0x00}));
    EXPECT_EQ(status_of(host.next()), 0U);
  }
}

TEST(TaskManagement, ATargetResetCoversNumbersThatWereNeverSent) {
  Rig rig;
  Initiator host(rig);
  ASSERT_TRUE(host.login());
  // Not those that can't have been given out.
  host.cmd_sn += 100'000;
  EXPECT_EQ(response_to(host, 6, {}), kComplete);
  host.cmd_sn -= 100'000 - 3;
  EXPECT_EQ(response_to(host, 6, {}), kComplete);
  host.send(host.command({0x12}));
  EXPECT_EQ(status_of(host.next()), 0U);
}

TEST(TaskManagement, AFunctionCannotBeAborted) {
  Rig rig;
  testing::make_slow(rig);
  Initiator host(rig);
  ASSERT_TRUE(host.login());
  host.settle();
  host.send(host.command(write_10(0, 1), ScsiCommandPdu::kWrite, 512), std::string(512, 'x'));
  host.send(TaskManagementPdu{.opcode = 0x42, .flags = kFinal | 2, .task_tag = 500, .cmd_sn = host.cmd_sn});
  ASSERT_EQ(host.next(), std::nullopt);  // it waits for the write
  EXPECT_EQ(response_to(host, kAbortTask, {.referenced_tag = 500, .ref_cmd_sn = host.cmd_sn}), kRejected);
  testing::let_slow_calls_end(rig);
  EXPECT_EQ(host.next().value().pdu.task_tag, 500U);
  EXPECT_EQ(response_to(host, kAbortTask, {.referenced_tag = 500, .ref_cmd_sn = host.cmd_sn}), kNoTask);
}

// As section 11.5.1 recommends to initiators.
TEST(TaskManagement, DataOfAnAbortedWriteMayEndEarly) {
  Rig rig;
  Initiator host(rig);
  ASSERT_TRUE(host.login());
  host.settle();
  // Headers that follow each other are read together, and so before the write has ended.
  for (int i = 0; i < 4; ++i) host.settle();
  const ScsiCommandPdu write = host.command(write_10(0, 8), ScsiCommandPdu::kWrite, 4096);
  host.send(write);
  const uint32_t target_tag = host.next().value().pdu.target_tag;
  const TaskManagementPdu abort{.opcode = 0x42, .flags = kFinal | 2, .task_tag = 500, .cmd_sn = host.cmd_sn};
  const DataOutPdu end{.opcode = 5, .flags = kFinal, .task_tag = write.task_tag, .target_tag = target_tag};
  host.send_bytes(host.encode(abort, {}) + host.encode(end, {}));
  EXPECT_EQ(host.next().value().pdu.task_tag, 500U);
  EXPECT_FALSE(host.is_closed());
}

// RFC 7143 section 7.3. A SNACK has no number at all.
TEST(Reject, TakesNoCommandNumber) {
  Rig rig;
  Initiator host(rig);
  ASSERT_TRUE(host.login());
  const RequestPdu requests[] = {{.opcode = 0x10, .flags = kFinal, .task_tag = kNoTag},
                                 {.opcode = 0x1c, .flags = kFinal, .task_tag = 7, .cmd_sn = host.cmd_sn}};
  for (const RequestPdu& request : requests) {
    host.send(request);
    const auto reply = host.next();
    ASSERT_TRUE(reply);
    EXPECT_EQ(reply->kind(), Opcode::reject);
    EXPECT_EQ(reply->pdu.exp_cmd_sn, host.cmd_sn);
  }
}

TEST(Reject, OfTooManyFunctionsIsForImmediateOnesOnly) {
  Rig rig;
  testing::make_slow(rig);
  Initiator host(rig);
  ASSERT_TRUE(host.login());
  host.settle();
  host.send(host.command(write_10(0, 1), ScsiCommandPdu::kWrite, 512), std::string(512, 'x'));
  TaskManagementPdu abort{.opcode = 0x42, .flags = kFinal | 2, .cmd_sn = host.cmd_sn};
  for (uint32_t i = 0; i < 65; ++i) {
    abort.task_tag = 500 + i;
    host.send(abort);
  }
  EXPECT_EQ(host.next().value().kind(), Opcode::reject);
  abort.opcode = 0x02;
  host.send(abort);
  const Initiator::Reply reply = host.next().value();
  EXPECT_EQ(reply.kind(), Opcode::task_management_response);
  EXPECT_EQ(reply.pdu.specific[0], kRejected);
  testing::let_slow_calls_end(rig);
}

}  // namespace
}  // namespace cairn::iscsi
