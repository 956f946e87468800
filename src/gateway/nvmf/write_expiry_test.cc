// Writes that wait in the gateway while their path is silent.
#include <gtest/gtest.h>

#include <algorithm>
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

TEST_F(NvmfWriteExpiry, ALateKeepAliveDoesNotLengthenTheNextInterval) {
  host_ = rig_.connect({.keep_alive_ms = 5'000});
  wait_ms(4'800);
  keep_alive();
  wait_ms(500);
  EXPECT_TRUE(survives_ms(0));
  EXPECT_FALSE(survives_ms(4'200));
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

TEST_F(NvmfWriteExpiry, ALongerTimeoutCountsOnceTheHostHasTheResponse) {
  host_ = rig_.connect({.keep_alive_ms = 5'000, .segment_bytes = 16});
  post(*host_.admin, admin_command(Admin::set_features, 0x0f, 0, 60'000));
  EXPECT_FALSE(survives_ms(4'800));
  expect_completion(status::not_ready);
  ASSERT_TRUE(rig_.run(&TestHost::next, host_.admin.get()));
  EXPECT_TRUE(survives_ms(500));
}

// Linux's keep-alive timers, and the deadline of its controller.
struct LinuxTimers {
  enum class Kind : uint8_t { adds_grace, halves_interval, subtracts_round_trip };

  LinuxTimers(Kind its_kind, Duration its_timeout) : kind(its_kind), timeout(its_timeout), sent(Time{} + period()) {
    deadline.restart({}, kind == Kind::adds_grace ? timeout + seconds(10) : timeout);
  }
  Duration period() const { return kind == Kind::adds_grace ? timeout : timeout / 2; }
  void complete(Time now) {
    sent = kind == Kind::subtracts_round_trip ? std::max(now, sent + period()) : now + period();
  }
  bool is_safe() const { return deadline.at() < sent + timeout; }

  // Tries delays in both directions. The path may fall silent after any step.
  bool is_safe_for(int keep_alives) const {
    if (!is_safe() || keep_alives == 0) return is_safe();
    for (const int arrival_percent : {0, 46, 99, 150}) {
      LinuxTimers arrived = *this;
      const Time now = sent + timeout * arrival_percent / 100;
      arrived.deadline.note_keep_alive(now);
      if (!arrived.is_safe()) return false;
      if (arrival_percent >= 100) continue;
      for (const int response_percent : {arrival_percent, 99}) {
        LinuxTimers next = arrived;
        next.complete(sent + timeout * response_percent / 100);
        next.deadline.note_acknowledgement();
        if (!next.is_safe_for(keep_alives - 1)) return false;
      }
    }
    return true;
  }

  Kind kind;
  Duration timeout;
  Time sent;  // of the Keep Alive that times out next
  FailoverDeadline deadline;
};

std::vector<LinuxTimers> all_linux_timers() {
  using enum LinuxTimers::Kind;
  std::vector<LinuxTimers> all;
  for (int64_t timeout_s = 1; timeout_s <= 120; ++timeout_s) {
    for (const auto kind : {adds_grace, halves_interval, subtracts_round_trip})
      all.emplace_back(kind, seconds(timeout_s));
  }
  return all;
}

TEST(FailoverDeadline, PrecedesTheFailoverWhateverTheDelays) {
  for (const LinuxTimers& host : all_linux_timers())
    EXPECT_TRUE(host.is_safe_for(host.timeout <= seconds(15) ? 4 : 2))
        << host.timeout.ms() << " ms, kind " << static_cast<int>(host.kind);
}

TEST(FailoverDeadline, IgnoresADelayedCommandBeforeTheFirstKeepAlive) {
  for (LinuxTimers& host : all_linux_timers()) {
    host.deadline.note_other_command(host.sent + host.timeout / 2);
    EXPECT_TRUE(host.is_safe()) << host.timeout.ms();
  }
}

TEST(FailoverDeadline, NoCommandExtendsItWithoutAnAcknowledgement) {
  for (LinuxTimers& host : all_linux_timers()) {
    const Time late = host.sent + host.timeout;
    host.deadline.note_queue(late);
    EXPECT_TRUE(host.is_safe()) << host.timeout.ms();
    host.deadline.note_other_command(late + seconds(300));
    EXPECT_TRUE(host.is_safe()) << host.timeout.ms();
    host.deadline.restart(late + seconds(301), {});
    host.deadline.note_keep_alive(late + seconds(302));
    EXPECT_TRUE(host.is_safe()) << host.timeout.ms();
    host.deadline.note_acknowledgement();
    EXPECT_TRUE(host.deadline.at() == Time::never());
  }
}

TEST(FailoverDeadline, DoesNotPauseLinuxOnAWorkingPath) {
  for (LinuxTimers& host : all_linux_timers()) {
    const bool may_seem_older = host.timeout > seconds(10) && host.timeout < seconds(14);
    for (int i = 0; i < 20; ++i) {
      host.deadline.note_keep_alive(host.sent);
      const bool pauses = host.deadline.at() < host.sent + milliseconds(300);
      EXPECT_TRUE(!pauses || (may_seem_older && i < 6)) << host.timeout.ms() << " ms, interval " << i;
      host.deadline.note_acknowledgement();
      host.complete(host.sent);
      EXPECT_TRUE(host.is_safe());
    }
  }
}

}  // namespace
}  // namespace cairn::nvmf
