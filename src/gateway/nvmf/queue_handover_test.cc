#include <gtest/gtest.h>

#include <set>

#include "block/queue_affinity.h"
#include "gateway/nvmf/testing/rig.h"
#include "gateway/nvmf/wire_bytes.h"

namespace cairn::nvmf {
namespace {

// The queue starts on server 0, and server 1 leads volume 2. The parameter turns TLS and digests on.
class QueueMove : public ::testing::TestWithParam<bool> {
 protected:
  using Affinity = block::QueueAffinity;

  QueueMove() {
    TestHost::Options options{.digests = {GetParam(), GetParam()}};
    if (GetParam()) {
      options.tls_key = "NVMeTLSkey-1:01:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh+KfiaR:";
      rig_.target.hosts = {{.name = options.nqn, .tls_key = options.tls_key}};
      rig_.exports.set(rig_.target);
    }
    queues_ = rig_.connect(options);
    rig_.volume(2).make_narrow(1, {1});
    for (uint32_t i = 1; i < Affinity::kSamples; ++i) {
      EXPECT_EQ(read(0).size(), 4096U);
      rig_.loop.advance(Affinity::kSampleInterval);
    }
  }

  TestHost::Bytes read(uint8_t block) {
    return rig_.call(*queues_.io, nvm_command(Nvm::read, 2, block, 1), {.wanted = 4096}).data;
  }
  uint16_t post_write(uint8_t block, bool in_capsule) {
    return rig_.run(&TestHost::post, queues_.io.get(), nvm_command(Nvm::write, 2, block, 1),
                    TestHost::Data{.out = pattern(4096, block), .in_capsule = in_capsule});
  }
  std::optional<TestHost::Pdu> next() { return rig_.run(&TestHost::next, queues_.io.get()); }
  void pass(int ms) {
    for (int i = 0; i < ms; ++i) rig_.loop.advance(milliseconds(1));
  }
  // The write of block 1 waits for its data, which comes behind the held writes of blocks 2 and 3.
  void begin_move() {
    open_ = {post_write(1, false), post_write(2, true), post_write(3, true)};
    r2t_ = next().value();
    pass(5);
    EXPECT_FALSE(is_written(2));
  }
  void send_data() { rig_.run(&TestHost::answer, queues_.io.get(), r2t_, pattern(4096, 1)); }
  void expect_completions() {
    for (size_t left = open_.size(); left > 0; --left) {
      const CompletionEntry completion = next().value().as<CapsuleResp>().completion;
      EXPECT_EQ(completion.status, 0);
      EXPECT_EQ(open_.erase(completion.cid), 1U);
    }
    for (uint8_t block = 1; block <= 3; ++block) EXPECT_EQ(read(block), pattern(4096, block));
  }
  // Runs `action` after the queue has left server 0, and before it reaches server 1.
  void in_transit(auto action) {
    begin_move();
    send_data();
    Scope scope(rig_.loop);
    for (int i = 0; i < 100 && rig_.servers[0]->connections() == 2; ++i) {
      scope.spawn(&QueueMove::watch_departure<decltype(action)>, this, action);
      pass(1);
    }
  }
  template <typename Action>
  Task<void> watch_departure(Action action) {
    (void)co_await rig_.loop.sleep(milliseconds(1));
    for (int round = 0; round < 100 && rig_.servers[0]->connections() == 2; ++round) (void)co_await rig_.loop.yield();
    if (rig_.servers[0]->connections() == 2) co_return;
    EXPECT_EQ(rig_.servers[1]->connections(), 0U);
    action();
  }
  bool is_written(size_t block) { return rig_.volume(2).bytes()[block * 4096] != std::byte{}; }
  uint64_t moves() { return rig_.registry.counter("nvmf_queue_moves_total", "").value(); }
  void expect_dropped() {
    while (next()) {
    }
    pass(5);
    EXPECT_FALSE(is_written(2));
    EXPECT_EQ(moves(), 0U);
  }
  void register_host() {
    TestHost::Bytes keys(8);
    append(keys, Le64(1));
    EXPECT_EQ(rig_.call(*queues_.io, admin_command(Nvm::reservation_register, 0, 2), {.out = keys}).status, 0);
  }
  // It leaves no reservation, so only the abort stops the host's writes.
  Task<void> preempt_host() {
    rig_.volume(2).set_latency_max({});
    using Action = block::ReservationCommand::Action;
    block::ReservationCommand command{.action = Action::register_key, .host = "other", .new_key = 2};
    const auto registered = co_await rig_.volume(2).reserve(command, {});
    command = {.action = Action::preempt_and_abort, .host = "other", .key = 2, .victim = 1};
    const auto preempted = co_await rig_.volume(2).reserve(command, {});
    EXPECT_TRUE(registered && preempted);
  }
  void expect_held_writes_preempted() {
    EXPECT_TRUE(next());
    for (int i = 0; i < 2; ++i) EXPECT_EQ(next().value().as<CapsuleResp>().completion.status, status::preempted.wire());
    EXPECT_FALSE(is_written(2));
    EXPECT_EQ(read(3), TestHost::Bytes(4096));
    EXPECT_EQ(moves(), 1U);
  }
  void begin_preemption(Scope& scope) { scope.spawn(&QueueMove::preempt_host, this); }

  Rig rig_{{}, 32 << 20, 1 << 20};
  Rig::Queues queues_;
  std::set<uint16_t> open_;
  TestHost::Pdu r2t_;
};

TEST_P(QueueMove, CarriesHeldCommandsAndStaysWithItsController) {
  begin_move();
  send_data();
  expect_completions();
  EXPECT_EQ(moves(), 1U);
  rig_.loop.advance(Options().connect_time * 2);
  EXPECT_EQ(rig_.servers[1]->connections(), 1U);

  rig_.volume(2).limit();
  const uint32_t waiting = post_write(4, true);
  EXPECT_EQ(rig_.call(*queues_.admin, admin_command(Admin::abort, waiting << 16 | 1)).result & 1, 0U);
  EXPECT_EQ(next().value().as<CapsuleResp>().completion.status, status::aborted.wire());
  queues_.admin->close();
  EXPECT_FALSE(next());
}

TEST_P(QueueMove, IsAbandonedBehindASlowCommand) {
  begin_move();
  pass(250);
  EXPECT_TRUE(is_written(2));
  send_data();
  expect_completions();
  EXPECT_EQ(moves(), 0U);
}

TEST_P(QueueMove, ADisconnectDropsHeldWrites) {
  begin_move();
  queues_.io->close();
  pass(250);
  EXPECT_FALSE(is_written(2));
}

TEST_P(QueueMove, AResetDropsHeldWrites) {
  begin_move();
  EXPECT_EQ(rig_.call(*queues_.admin, property_set(0x14, 0)).status, 0);
  expect_dropped();
}

TEST_P(QueueMove, PreemptAndAbortReachesHeldWrites) {
  Scope scope(rig_.loop);
  register_host();
  begin_move();
  begin_preemption(scope);
  pass(5);
  send_data();
  expect_held_writes_preempted();
}

TEST_P(QueueMove, PreemptAndAbortReachesAQueueInTransit) {
  Scope scope(rig_.loop);
  register_host();
  in_transit([&] { begin_preemption(scope); });
  expect_held_writes_preempted();
}

TEST_P(QueueMove, ARevocationReachesAQueueInTransit) {
  in_transit([this] {
    rig_.target.hosts = {{.name = "nqn.other"}};
    rig_.exports.set(rig_.target);
  });
  expect_dropped();
}

TEST_P(QueueMove, AFenceReachesAQueueInTransit) {
  in_transit([this] { rig_.exports.set_paths(block::Paths()); });
  expect_dropped();
}

TEST_P(QueueMove, AStopReachesAQueueInTransit) {
  Scope stopping(rig_.loop);
  in_transit([&] { stopping.spawn(&Server::stop, rig_.servers[1].get(), seconds(1)); });
  expect_dropped();
}

INSTANTIATE_TEST_SUITE_P(PlainAndTls, QueueMove, ::testing::Bool());

}  // namespace
}  // namespace cairn::nvmf
