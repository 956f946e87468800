// The offer of a volume to a migrated guest. The scenario "writers" has the sessions around it.
#include <gtest/gtest.h>

#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "block/direct/takeovers.h"
#include "block/guest_order.h"
#include "block/guest_session.h"
#include "block/testing/block_world.h"

namespace cairn::block {
namespace {

class Handover : public ::testing::Test {
 protected:
  static constexpr GuestTicket kCopy = GuestTicket::migrated(1234);

  void SetUp() override {
    ASSERT_TRUE(world_.create("v", 1 << 20));
    volume_ = world_.volume("v")->info().id;
    open_next_daemon();
    source_ = order_->issue();
    ASSERT_EQ(claim(source_), Errc::ok);
    offer(source_);
    ASSERT_EQ(sync(), Errc::ok);
  }

  DirectClient next_daemon() {
    DirectClient daemon{.identity = Id128::random(world_.loop.rng()),
                        .generation = last_ ? last_->generation + 1 : 1,
                        .guests_are_recorded = true};
    daemon.volume = volume_;
    return daemon;
  }
  void open_next_daemon() {
    const std::optional<DirectClient> predecessor = std::exchange(last_, next_daemon());
    order_.emplace(world_.loop, world_.client, *last_);
    ASSERT_TRUE(world_.loop.run(&GuestOrder::open, &*order_, predecessor, CancelToken()));
  }
  Errc claim(GuestTicket ticket) { return world_.loop.run(&GuestOrder::claim, &*order_, ticket, CancelToken()).code(); }
  void offer(GuestTicket from) {
    const auto record =
        world_.loop.run(&load_volume_record, std::ref(world_.client), volume_, std::string("v"), CancelToken());
    order_->offer(from, kCopy, record->layer.number);
  }
  Errc sync() { return world_.loop.run(&GuestOrder::sync_offer, &*order_, CancelToken()).code(); }
  Result<GuestTicket> redeem(GuestTicket ticket) {
    return world_.loop.run(&GuestOrder::redeem, &*order_, ticket, CancelToken());
  }
  LoadedGuestRecord load() {
    return *world_.loop.run(&load_guest_record, std::ref(world_.client), volume_, client::CallContext{});
  }
  Errc store(const LoadedGuestRecord& before, const GuestRecord& after) {
    return world_.loop.run(&store_guest_record, std::ref(world_.client), volume_, before, after, client::CallContext{})
        .code();
  }

  BlockWorld world_;
  Id128 volume_{};
  std::optional<DirectClient> last_;
  std::optional<GuestOrder> order_;
  GuestTicket source_;
};

TEST_F(Handover, OnlyOneMatchingCopyGetsTheVolume) {
  open_next_daemon();
  EXPECT_FALSE(redeem(GuestTicket::migrated(4321)));
  EXPECT_EQ(claim(*redeem(kCopy)), Errc::ok);
  EXPECT_FALSE(redeem(kCopy));
  EXPECT_FALSE(redeem(source_));
  EXPECT_EQ(claim(source_), Errc::permission_denied);
}

TEST_F(Handover, AResumedSourceWithdrawsTheOffer) {
  EXPECT_FALSE(order_->is_current(source_));
  EXPECT_EQ(claim(source_), Errc::ok);
  open_next_daemon();
  EXPECT_FALSE(redeem(kCopy));
}

TEST_F(Handover, ARollbackVoidsTheOfferButASnapshotDoesNot) {
  ASSERT_TRUE(world_.run(&VolumeManager::snapshot, std::vector<std::string>{"v"}, std::string("s")));
  for (const bool daemon_restarts : {false, true}) {
    EXPECT_TRUE(load().record.is_offered_to(kCopy));
    ASSERT_TRUE(world_.run(&VolumeManager::roll_back, std::string("v"), std::string("s")));
    if (daemon_restarts) open_next_daemon();
    EXPECT_EQ(sync(), Errc::ok);
    EXPECT_FALSE(redeem(kCopy));
    const GuestTicket next = order_->issue();
    ASSERT_EQ(claim(next), Errc::ok);
    offer(next);
    ASSERT_EQ(sync(), Errc::ok);
  }
}

TEST_F(Handover, ARollbackVoidsAnUnstoredOfferButNotALaterOne) {
  ASSERT_TRUE(world_.run(&VolumeManager::snapshot, std::vector<std::string>{"v"}, std::string("s")));
  for (const bool stops_first : {true, false}) {
    ASSERT_EQ(claim(source_), Errc::ok);
    if (stops_first) offer(source_);
    ASSERT_TRUE(world_.run(&VolumeManager::roll_back, std::string("v"), std::string("s")));
    if (!stops_first) offer(source_);
    ASSERT_EQ(sync(), Errc::ok);
    EXPECT_EQ(load().record.is_offered_to(kCopy), !stops_first);
  }
}

TEST_F(Handover, AnAttachmentVoidsTheOfferButTheSourceCanResume) {
  ASSERT_TRUE(world_.run(&VolumeManager::create_target, std::string("t"), TargetSettings{}));
  ASSERT_TRUE(world_.run(&VolumeManager::attach, std::string("t"), std::string("v"), Attachment{}));
  ASSERT_TRUE(world_.run(&VolumeManager::detach, std::string("t"), std::string("v")));
  EXPECT_FALSE(redeem(kCopy));
  EXPECT_EQ(claim(source_), Errc::ok);
  offer(source_);
  ASSERT_EQ(sync(), Errc::ok);
  EXPECT_TRUE(redeem(kCopy));
}

TEST_F(Handover, ShrinkingVoidsTheOffer) {
  ASSERT_TRUE(world_.run(&VolumeManager::resize, std::string("v"), uint64_t{2} << 20, false));
  EXPECT_TRUE(load().record.offer.has_value());
  ASSERT_TRUE(world_.run(&VolumeManager::resize, std::string("v"), uint64_t{1} << 20, true));
  EXPECT_FALSE(redeem(kCopy));
}

TEST_F(Handover, TheSourceReturnsUntilTheCopyHasClaimed) {
  open_next_daemon();
  const GuestTicket unclaimed = *redeem(kCopy);
  last_ = next_daemon();  // It dies before it has stored anything.
  open_next_daemon();
  EXPECT_EQ(claim(*redeem(source_)), Errc::ok);
  EXPECT_EQ(claim(unclaimed), Errc::permission_denied);
}

TEST_F(Handover, ADelayedOfferFailsOnceTheSourceHasResumed) {
  const GuestRecord offered = load().record;
  ASSERT_EQ(claim(source_), Errc::ok);
  offer(source_);
  const LoadedGuestRecord before = load();
  ASSERT_EQ(claim(source_), Errc::ok);
  EXPECT_EQ(store(before, offered), Errc::condition_failed);
}

TEST_F(Handover, ADaemonThatKnowsNoOffersVoidsThem) {
  const LoadedGuestRecord before = load();
  last_ = DirectClient{.generation = 2};
  ASSERT_EQ(store(before, {.writer_generation = 2, .last = source_}), Errc::ok);
  open_next_daemon();
  EXPECT_FALSE(redeem(kCopy));
  EXPECT_TRUE(order_->is_current(source_));
}

TEST_F(Handover, ADaemonWithoutTicketsVoidsIt) {
  last_ = DirectClient{.generation = 2, .host = "other"};
  open_next_daemon();
  EXPECT_FALSE(redeem(kCopy));
  EXPECT_FALSE(redeem(source_));
}

TEST_F(Handover, OnlyTheSuccessorIsSparedTheWait) {
  const DirectClient successor = next_daemon();
  const auto admit = [&](const DirectClient& daemon) {
    const bool is_handover =
        *world_.loop.run(&is_successor, std::ref(world_.client), daemon, last_, client::CallContext{});
    return Takeovers().admit(daemon, last_, is_handover, world_.loop.now()).code();
  };
  EXPECT_EQ(admit(successor), Errc::busy);
  GuestRecord asked = load().record;
  asked.offer->successor = successor.identity;
  ASSERT_EQ(store(load(), asked), Errc::ok);
  EXPECT_EQ(admit(successor), Errc::ok);
  EXPECT_EQ(admit(next_daemon()), Errc::busy);
  EXPECT_EQ(claim(source_), Errc::permission_denied);
  EXPECT_TRUE(order_->is_superseded());
}

class HandoverWithHosts : public Handover {
 protected:
  using Call = client::MemoryClient::Operation;
  using Fault = client::MemoryClient::Fault;

  HandoverWithHosts() {
    world_.stop();
    world_.voider = &voider_;
    world_.start();
  }
  void TearDown() override { close(); }

  void close() { world_.loop.run(&OfferVoider::close, &voider_); }
  void write_for(int duration_s) {
    for (int i = 0; i < duration_s; ++i) {
      ASSERT_TRUE(world_.write("v", 0, std::string(4096, 'h')));
      world_.loop.run_for(seconds(1));
    }
  }
  void fail(Call call, Fault fault) {
    world_.client.set_fault_hook([=](Call made) { return made == call ? fault : Fault::none; });
  }
  void stop_guest() {
    offer(source_);
    ASSERT_EQ(sync(), Errc::ok);
  }

  OfferVoider voider_{world_.loop, world_.client};
};

TEST_F(HandoverWithHosts, AWriteVoidsTheOfferButAPausedGuestGoesOn) {
  for (const bool daemon_notices : {true, false}) {
    write_for(1);
    if (daemon_notices) {
      ASSERT_EQ(sync(), Errc::ok);
    }
    EXPECT_FALSE(load().record.is_offered_to(kCopy));
    ASSERT_EQ(claim(source_), Errc::ok);
    stop_guest();
    ASSERT_TRUE(world_.read("v", 0, 4096));
    world_.loop.run_for(seconds(20));
    EXPECT_TRUE(load().record.is_offered_to(kCopy));
  }
}

TEST_F(HandoverWithHosts, AFirstWriteVoidsTheOfferOfAnAbortedHandover) {
  GuestRecord asked = load().record;
  asked.offer->successor = next_daemon().identity;
  ASSERT_EQ(store(load(), asked), Errc::ok);
  write_for(1);
  EXPECT_FALSE(load().record.is_offered_to(kCopy));
}

TEST_F(HandoverWithHosts, SteadyWritesVoidOnlyAnOfferThatLasts) {
  write_for(3);
  for (int migration = 0; migration < 4; ++migration) {
    ASSERT_EQ(claim(source_), Errc::ok);
    stop_guest();
    write_for(4);
    EXPECT_TRUE(load().record.is_offered_to(kCopy));
  }
  world_.loop.run_for(seconds(10));
  EXPECT_FALSE(load().record.is_offered_to(kCopy));
}

TEST_F(HandoverWithHosts, AVoidedOfferStaysVoidAcrossDaemonsAndTheSourceCanReturn) {
  write_for(1);
  open_next_daemon();
  EXPECT_FALSE(redeem(kCopy));
  ASSERT_TRUE(redeem(voided_ticket(kCopy)));
  open_next_daemon();
  EXPECT_EQ(claim(*redeem(source_)), Errc::ok);
  EXPECT_FALSE(redeem(voided_ticket(kCopy)));
}

TEST_F(HandoverWithHosts, AWriteAfterAnIdleIntervalVoidsAtOnce) {
  write_for(1);
  for (const int writes : {1, 0}) {
    ASSERT_EQ(claim(source_), Errc::ok);
    stop_guest();
    write_for(writes);
    world_.loop.run_for(seconds(5));
  }
  EXPECT_TRUE(load().record.is_offered_to(kCopy));
  write_for(1);
  EXPECT_FALSE(load().record.is_offered_to(kCopy));
}

TEST_F(HandoverWithHosts, VoidingIsRetried) {
  fail(Call::kv_batch, Fault::refuse);
  write_for(1);
  EXPECT_TRUE(load().record.is_offered_to(kCopy));
  fail(Call::kv_batch, Fault::none);
  world_.loop.run_for(seconds(1));
  EXPECT_FALSE(load().record.is_offered_to(kCopy));
}

TEST_F(HandoverWithHosts, AVoidedOfferIsNotStoredAgain) {
  ASSERT_EQ(claim(source_), Errc::ok);
  offer(source_);
  fail(Call::kv_batch, Fault::lose_reply);
  ASSERT_EQ(sync(), Errc::closed);
  fail(Call::kv_batch, Fault::none);
  write_for(1);
  ASSERT_EQ(sync(), Errc::ok);
  EXPECT_FALSE(load().record.is_offered_to(kCopy));
}

TEST_F(HandoverWithHosts, AGatewayThatStopsChecksOnceMore) {
  ASSERT_EQ(claim(source_), Errc::ok);
  write_for(1);
  stop_guest();
  write_for(1);
  close();
  EXPECT_FALSE(load().record.is_offered_to(kCopy));
}

TEST_F(HandoverWithHosts, AGatewayStopsDuringAnOutage) {
  fail(Call::kv_batch, Fault::refuse);
  write_for(1);
  close();
  fail(Call::kv_batch, Fault::none);
  EXPECT_TRUE(load().record.is_offered_to(kCopy));
}

}  // namespace
}  // namespace cairn::block
