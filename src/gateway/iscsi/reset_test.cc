// A reset that takes its time, since somebody's write does: what happens meanwhile.
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "gateway/iscsi/testing/initiator.h"

namespace cairn::iscsi {
namespace {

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
