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

}  // namespace
}  // namespace cairn::iscsi
