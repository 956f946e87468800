#include <gtest/gtest.h>

#include "block/queue_affinity.h"
#include "gateway/iscsi/peers.h"
#include "gateway/iscsi/testing/steps.h"

namespace cairn::iscsi {
namespace {

// The other server, on the same loop. Offers wait for `deliver`.
struct LoopPeers final : Peers {
  LoopPeers(Loop& loop, uint32_t index, Server& server) : own(index), other(server), deliver(loop) { deliver.set(); }
  Task<uint64_t> end_session(Server::SessionName name, CancelToken) override {
    return other.end_session(std::move(name));
  }
  uint32_t own_reactor() const override { return own; }
  Task<bool> offer(uint32_t, SessionHandover* handover) override {
    ++offers;
    (void)co_await deliver.wait();
    co_return other.adopt(*handover);
  }

  uint32_t own;
  Server& other;
  Event deliver;
  int offers = 0;
};

// The second server leads LUN 0, and the session's next read begins the move.
class SessionMove : public ::testing::Test {
 protected:
  using Affinity = block::QueueAffinity;

  SessionMove() {
    rig_.server->set_peers(&first_peers_);
    second_->set_peers(&second_peers_);
    rig_.volumes[0]->make_narrow(1, {1});
    EXPECT_TRUE(host_.login({{"HeaderDigest", "CRC32C"}, {"DataDigest", "CRC32C"}}));
    host_.digests = true;
    (void)test_unit(0);  // LUN 1 keeps its unit attention.
    for (uint32_t i = 1; i < Affinity::kSamples; ++i) {
      expect_read();
      rig_.loop.advance(Affinity::kSampleInterval);
    }
  }
  ~SessionMove() override { stop_second(); }

  void stop_second() {
    Scope scope(rig_.loop);
    scope.spawn(&Server::stop, second_.get(), Duration{});
    while (scope.running() > 0) rig_.pump();
  }
  void expect_read() {
    const uint32_t stat_sn = host_.exp_stat_sn;
    const auto reply = host_.read(testing::read_10(0, 1), 512);
    ASSERT_TRUE(reply);
    EXPECT_EQ(reply->data.size(), 512U);
    EXPECT_EQ(reply->pdu.stat_sn, stat_sn);
  }
  unsigned test_unit(uint64_t lun) {
    host_.send(host_.command({0x00}, 0, 0, lun));
    return testing::sense_of(host_.next()).code;
  }
  void fill_window() {
    rig_.volumes[0]->limit();
    for (int i = 0; i < 4; ++i) host_.send(host_.command(testing::read_10(0, 1), ScsiCommandPdu::kRead, 512));
    EXPECT_FALSE(host_.next());
  }
  void complete_in_closed_window(int commands) {
    for (int i = 0; i < commands; ++i) {
      rig_.volumes[0]->allow();
      EXPECT_EQ(host_.next().value().pdu.max_cmd_sn, host_.cmd_sn - 1);
    }
  }
  void expect_window(uint32_t commands) {
    const auto ping = host_.next();
    ASSERT_TRUE(ping);
    EXPECT_EQ(ping->kind(), Opcode::nop_in);
    EXPECT_EQ(ping->pdu.max_cmd_sn, host_.cmd_sn + commands - 1);
  }
  void delay_offer() {
    first_peers_.deliver.reset();
    expect_read();
    EXPECT_FALSE(host_.next());
    EXPECT_EQ(first_peers_.offers, 1);
  }

  testing::Rig rig_{{.queue_depth = 4}};
  SeededRng secrets_{1};
  std::unique_ptr<Server> second_ = std::make_unique<Server>(
      Server::Context{rig_.loop, *rig_.pool, rig_.registry, rig_.exports, secrets_}, Options{.queue_depth = 4});
  LoopPeers first_peers_{rig_.loop, 0, *second_};
  LoopPeers second_peers_{rig_.loop, 1, *rig_.server};
  testing::Initiator host_{rig_};
};

TEST_F(SessionMove, KeepsNumbersAttentionsAndReservations) {
  host_.send(host_.command({0x16}));  // RESERVE (6)
  EXPECT_EQ(testing::status_of(host_.next()), 0U);
  for (int i = 0; i < 10; ++i) expect_read();
  EXPECT_EQ(rig_.server->connections(), 0U);
  EXPECT_EQ(second_->metrics().moves.value(), 1U);
  EXPECT_TRUE(rig_.volumes[0]->reservations().is_spc2());
  EXPECT_EQ(test_unit(1), 0x2900U);
}

TEST_F(SessionMove, ClosesTheWindowOfABusySession) {
  fill_window();
  complete_in_closed_window(4);
  expect_window(4);
  EXPECT_EQ(second_->connections(), 1U);
}

TEST_F(SessionMove, IsAbandonedBehindASlowCommand) {
  fill_window();
  complete_in_closed_window(3);
  rig_.loop.advance(Affinity::kMaxDrainTime);
  expect_window(3);
  EXPECT_EQ(first_peers_.offers, 0);
}

TEST_F(SessionMove, IsRefusedAfterAChangeThatItWouldMiss) {
  delay_offer();
  rig_.volumes[0]->resize(testing::kVolumeBytes / 2);
  rig_.export_volumes({});
  first_peers_.deliver.set();
  EXPECT_EQ(test_unit(0), 0x2a09U);
  EXPECT_EQ(second_->connections(), 0U);
}

TEST_F(SessionMove, IsRefusedByAStoppedServer) {
  delay_offer();
  stop_second();
  first_peers_.deliver.set();
  expect_read();
  EXPECT_EQ(second_->connections(), 0U);
}

TEST_F(SessionMove, DoesNotEscapeANewLogin) {
  delay_offer();
  std::swap(rig_.server, second_);
  testing::Initiator again(rig_);
  std::swap(rig_.server, second_);
  EXPECT_FALSE(again.login()) << "it waits for the old session";
  first_peers_.deliver.set();
  EXPECT_TRUE(again.next());
  EXPECT_TRUE(host_.is_closed());
  EXPECT_EQ(second_->connections(), 1U);
}

}  // namespace
}  // namespace cairn::iscsi
