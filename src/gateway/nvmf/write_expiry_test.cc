// Writes that wait in the gateway while their path is silent.
#include <gtest/gtest.h>

#include <vector>

#include "gateway/nvmf/failover_deadline.h"
#include "gateway/nvmf/testing/rig.h"

namespace cairn::nvmf {
namespace {

class NvmfWriteExpiry : public ::testing::Test {
 protected:
  void post(TestHost& queue, const Command& command, TestHost::Data data = {}) {
    (void)rig_.run(&TestHost::post, &queue, command, std::move(data));
  }
  void post_write() { post(*host_.io, nvm_command(Nvm::write, 2, 0, 1), {.out = TestHost::Bytes(4096, std::byte{7})}); }
  void keep_alive() { EXPECT_EQ(rig_.call(*host_.admin, admin_command(Admin::keep_alive)).status, 0); }
  void wait_ms(int time) {
    for (; time > 0; time -= 20) rig_.loop.advance(milliseconds(20));
  }
  bool is_written() { return rig_.volume(2).bytes()[0] == std::byte{7}; }
  void expect_completion(Status status) {
    const auto pdu = rig_.run(&TestHost::next, host_.io.get());
    ASSERT_TRUE(pdu);
    EXPECT_EQ(pdu->as<CapsuleResp>().completion.status, status.wire());
  }
  // Whether a write takes effect that waits in its volume for so long.
  bool survives_ms(int time) {
    rig_.volume(2).bytes()[0] = {};
    rig_.volume(2).pause();
    post_write();
    wait_ms(time);
    rig_.volume(2).resume();
    wait_ms(100);
    return is_written();
  }

  Rig rig_{{}, 32 << 20, 1 << 20};
  Rig::Queues host_;
};

TEST_F(NvmfWriteExpiry, AWriteExpiresInItsVolumeAndCanBeRetried) {
  host_ = rig_.connect({.keep_alive_ms = 5'000}, 1);
  EXPECT_FALSE(survives_ms(4'800));
  expect_completion(status::not_ready);
  post_write();
  wait_ms(200);
  EXPECT_FALSE(is_written());
  keep_alive();
  expect_completion(status::success);
  EXPECT_TRUE(is_written());
}

TEST_F(NvmfWriteExpiry, AWriteThatGetsMemoryTooLateDoesNotStart) {
  host_ = rig_.connect({.keep_alive_ms = 5'000});
  std::vector<mem::Buf> hoard;
  while (auto block = rig_.pool.try_alloc(4096, mem::Purpose::client)) hoard.push_back(*std::move(block));
  post_write();
  wait_ms(4'800);
  EXPECT_TRUE(rig_.pool.has_waiters());
  hoard.clear();
  wait_ms(2'000);
  EXPECT_FALSE(is_written());
}

TEST_F(NvmfWriteExpiry, OtherAdminCommandsDoNotPostponeIt) {
  host_ = rig_.connect({.keep_alive_ms = 5'000});
  keep_alive();
  wait_ms(3'000);
  EXPECT_EQ(rig_.call(*host_.admin, property_get(0x08)).status, 0);
  EXPECT_FALSE(survives_ms(1'800));
}

TEST_F(NvmfWriteExpiry, AHostThatSendsOtherCommandsInsteadOfKeepAlivesCanWrite) {
  host_ = rig_.connect({.keep_alive_ms = 5'000});
  for (const bool has_sent_one : {false, true}) {
    if (has_sent_one) keep_alive();
    for (int i = 0; i < 4; ++i) {
      wait_ms(3'000);
      EXPECT_EQ(rig_.call(*host_.admin, property_get(0x08)).status, 0);
    }
    EXPECT_TRUE(survives_ms(500));
  }
}

TEST_F(NvmfWriteExpiry, AHostThatUsesUpItsTimeoutIsNotPausedInEachInterval) {
  host_ = rig_.connect({.keep_alive_ms = 15'000});
  wait_ms(15'000);
  keep_alive();
  wait_ms(500);
  EXPECT_TRUE(survives_ms(14'400));
  keep_alive();
  EXPECT_TRUE(survives_ms(0));
}

TEST_F(NvmfWriteExpiry, OlderLinuxKeepsItsWritesUntilAKeepAliveIsMissing) {
  host_ = rig_.connect({.keep_alive_ms = 15'000});
  for (int i = 0; i < 3; ++i) {
    EXPECT_TRUE(survives_ms(5'200));
    keep_alive();
  }
  EXPECT_FALSE(survives_ms(9'800));
}

TEST_F(NvmfWriteExpiry, OlderLinuxFailsOverSoonerIfAResponseIsLost) {
  // The pipe is smaller than a response, so one that the host does not read stays unacknowledged.
  host_ = rig_.connect({.keep_alive_ms = 15'000, .segment_bytes = 16});
  post(*host_.admin, admin_command(Admin::keep_alive));
  EXPECT_FALSE(survives_ms(4'800));
}

TEST_F(NvmfWriteExpiry, AKeepAliveThatArrivesAfterTheFailoverReleasesNoWrite) {
  host_ = rig_.connect({.keep_alive_ms = 15'000, .segment_bytes = 16});
  wait_ms(12'000);
  post(*host_.admin, admin_command(Admin::keep_alive));
  EXPECT_FALSE(survives_ms(500));
}

TEST(FailoverDeadline, LiesBetweenTheNextKeepAliveAndTheFailover) {
  for (int64_t timeout_s = 1; timeout_s <= 120; ++timeout_s) {
    for (const bool is_older : {false, true}) {
      const Duration timeout = seconds(timeout_s);
      const Duration interval = is_older ? timeout : timeout / 2;
      const Time now = Time{} + interval;
      FailoverDeadline deadline;
      deadline.restart({}, is_older ? timeout + seconds(10) : timeout);
      deadline.note_keep_alive(now);
      EXPECT_LT(deadline.at(), now + timeout) << timeout_s;
      deadline.note_acknowledgement();
      EXPECT_GT(deadline.at(), now + interval) << timeout_s;
      EXPECT_LT(deadline.at(), now + interval + timeout) << timeout_s;
    }
  }
}

}  // namespace
}  // namespace cairn::nvmf
