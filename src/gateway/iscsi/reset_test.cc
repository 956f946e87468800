// Resets of a logical unit: what they end, what they wait for, and what happens meanwhile.
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "gateway/iscsi/testing/initiator.h"
#include "gateway/iscsi/testing/steps.h"

namespace cairn::iscsi {
namespace {

using testing::Initiator;
using testing::let_slow_calls_end;
using testing::make_slow;
using testing::Rig;
using testing::Sense;
using testing::sense_of;
using testing::status_of;
using testing::write_10;

TEST(IscsiServer, AResetEndsCommandsAndIsTold) {
  Rig rig;
  Initiator initiator(rig);
  ASSERT_TRUE(initiator.login());
  initiator.settle();
  initiator.send(initiator.command({0x16}));
  ASSERT_EQ(status_of(initiator.next()), 0U);
  EXPECT_TRUE(rig.volumes[0]->reservations().is_spc2());
  // It waits for data that never comes.
  const auto write = initiator.command(write_10(0, 8), ScsiCommandPdu::kWrite, 4096);
  initiator.send(write);
  ASSERT_EQ(initiator.next()->kind(), Opcode::ready_to_transfer);
  initiator.send(TaskManagementPdu{.opcode = 0x42, .flags = 0x85, .task_tag = 99, .cmd_sn = initiator.cmd_sn});
  const auto done = initiator.next();
  ASSERT_TRUE(done);
  EXPECT_EQ(done->kind(), Opcode::task_management_response);
  EXPECT_EQ(done->pdu.specific[0], 0);
  EXPECT_FALSE(rig.volumes[0]->reservations().is_spc2());
  initiator.send(initiator.command({0x00}));
  EXPECT_EQ(sense_of(initiator.next()), (Sense{6, 0x2903}));
}

// The one who asks for it has nothing under way itself.
TEST(IscsiServer, AResetWaitsForWhatOthersWrite) {
  Rig rig;
  make_slow(rig);
  Initiator idle(rig);
  Initiator writer(rig);
  writer.isid = 2;
  ASSERT_TRUE(idle.login() && writer.login());
  idle.settle();
  writer.settle();
  writer.send(writer.command(write_10(0, 1), ScsiCommandPdu::kWrite, 512), std::string(512, 'x'));
  EXPECT_EQ(writer.next(), std::nullopt);
  idle.send(TaskManagementPdu{.opcode = 0x42, .flags = 0x85, .task_tag = 99, .cmd_sn = idle.cmd_sn});
  EXPECT_EQ(idle.next(), std::nullopt);
  let_slow_calls_end(rig);
  const auto done = idle.next();
  ASSERT_TRUE(done);
  EXPECT_EQ(done->kind(), Opcode::task_management_response);
  EXPECT_EQ(rig.volumes[0]->bytes()[0], std::byte{'x'});
}

class SlowReset : public ::testing::Test, private block::Exports::Listener {
 protected:
  void SetUp() override {
    other_.isid = 2;
    ASSERT_TRUE(resetter_->login() && other_.login());
    resetter_->settle();
    other_.settle();
    rig_.exports.add(*this);
    rig_.volumes[0]->hang();
    send_reset();
  }
  void TearDown() override { rig_.exports.remove(*this); }
  void send_reset() {
    resetter_->send(TaskManagementPdu{.opcode = 0x42, .flags = 0x85, .task_tag = ++tag_, .cmd_sn = resetter_->cmd_sn});
    EXPECT_EQ(resetter_->next(), std::nullopt);
  }
  void go_on() {
    for (int i = 0; i < 100; ++i) rig_.pump();
    rig_.volumes[0]->go_on();
    for (int i = 0; i < 100; ++i) rig_.pump();
  }

  testing::Rig rig_;
  std::unique_ptr<testing::Initiator> resetter_ = std::make_unique<testing::Initiator>(rig_);
  testing::Initiator other_{rig_};
  size_t notices_ = 0;

 private:
  void targets_changed() override {}
  void paths_changed() override {}
  void reservation_changed(Id128, const std::vector<block::ReservationNotice>& told) override {
    notices_ += told.size();
  }

  uint32_t tag_ = 900;
};

TEST_F(SlowReset, LeavesAloneWhatItsSessionSendsBehindIt) {
  resetter_->send(resetter_->command({0x2a, 0, 0, 0, 0, 0, 0, 0, 1}, ScsiCommandPdu::kWrite, 512),
                  std::string(512, 'x'));
  go_on();
  EXPECT_TRUE(resetter_->next() && resetter_->next());
  EXPECT_EQ(rig_.volumes[0]->bytes()[0], std::byte{'x'});
}

TEST_F(SlowReset, AReserveThatWaitsBehindItIsAnswered) {
  other_.send(other_.command({0x16}));
  go_on();
  EXPECT_TRUE(rig_.volumes[0]->reservations().is_spc2());
  EXPECT_TRUE(other_.next());
}

TEST_F(SlowReset, IsTheLastOfASessionThatHasEnded) {
  send_reset();
  resetter_.reset();
  go_on();
  EXPECT_EQ(notices_, 1U);
}

}  // namespace
}  // namespace cairn::iscsi
