// A host that aborts its commands, from the same reactor and from another one.
#include <gtest/gtest.h>

#include "gateway/nvmf/testing/rig.h"

namespace cairn::nvmf {
namespace {

using Bytes = TestHost::Bytes;

constexpr uint16_t kIoQueue = 1;

class Abort : public ::testing::TestWithParam<size_t> {
 protected:
  uint16_t post(TestHost& queue, const Command& command, TestHost::Data data = {}) {
    return rig_.run(&TestHost::post, &queue, command, std::move(data));
  }
  static Command abort(uint16_t queue, uint16_t id) { return admin_command(Admin::abort, uint32_t{id} << 16 | queue); }
  // Whether the answer says so.
  bool aborts(uint16_t id, uint16_t queue = kIoQueue) {
    const auto reply = rig_.call(*queues_.admin, abort(queue, id));
    EXPECT_EQ(reply.status, 0);
    return (reply.result & 1) == 0;
  }
  void expect_completion(TestHost& queue, uint16_t id, Status status) {
    const auto pdu = rig_.run(&TestHost::next, &queue);
    ASSERT_TRUE(pdu);
    ASSERT_EQ(pdu->type(), PduType::capsule_resp);
    const CompletionEntry completion = pdu->as<CapsuleResp>().completion;
    EXPECT_EQ(completion.cid, id);
    EXPECT_EQ(completion.status, status.wire());
  }
  void make_slow() {
    const block::VolumeInfo info{.id = Id128::random(rig_.loop.rng()), .bytes = rig_.volume_bytes, .block_bytes = 4096};
    slow_ = std::make_shared<block::MemoryVolume>(rig_.loop, rig_.pool, info,
                                                  block::MemoryVolume::Options{.latency_max = seconds(1)});
    rig_.target.volumes[3] = slow_;
    rig_.exports.set(rig_.target);
  }

  Rig rig_;
  Rig::Queues queues_ = rig_.connect({}, GetParam());
  std::shared_ptr<block::MemoryVolume> slow_;
};

TEST_P(Abort, EndsWhatWaitsForAVolumesLimits) {
  rig_.volume(2).limit();
  for (const uint8_t opcode : {Nvm::read, Nvm::write, Nvm::write_zeroes, Nvm::compare}) {
    const uint16_t id = post(*queues_.io, nvm_command(opcode, 2, 0, 1), {.wanted = 4096});
    EXPECT_TRUE(aborts(id));
    expect_completion(*queues_.io, id, status::aborted);
    EXPECT_FALSE(aborts(id)) << "it has ended";
  }
}

TEST_P(Abort, IsNotNeededForAWaitingWriteOfAnExpelledHost) {
  rig_.volume(2).limit();
  post(*queues_.io, nvm_command(Nvm::write, 2, 0, 1), {.out = Bytes(4096, std::byte{7})});
  rig_.loop.advance(milliseconds(1));
  rig_.volume(2).allow();
  rig_.target.hosts.push_back({.name = "nqn.2026-12.example:other"});
  rig_.exports.set(rig_.target);
  for (int i = 0; i < 10; ++i) rig_.loop.advance(milliseconds(1));
  EXPECT_EQ(rig_.volume(2).bytes()[0], std::byte{});
}

TEST_P(Abort, IsNotNeededForAWaitingWriteOfADisconnectedHost) {
  rig_.volume(2).limit();
  post(*queues_.io, nvm_command(Nvm::write, 2, 0, 1), {.out = Bytes(4096, std::byte{7})});
  rig_.loop.advance(milliseconds(1));
  queues_.io->close();
  for (int i = 0; i < 10; ++i) rig_.loop.advance(milliseconds(1));
  rig_.volume(2).allow();
  for (int i = 0; i < 10; ++i) rig_.loop.advance(milliseconds(1));
  EXPECT_EQ(rig_.volume(2).bytes()[0], std::byte{});
}

TEST_P(Abort, IsNotNeededForAWaitingWriteOfASilentHost) {
  auto host = rig_.connect({.keep_alive_ms = 5'000}, GetParam());
  rig_.volume(2).limit();
  post(*host.io, nvm_command(Nvm::write, 2, 0, 1), {.out = Bytes(4096, std::byte{7})});
  for (int i = 0; i < 48; ++i) rig_.loop.advance(milliseconds(100));
  rig_.volume(2).allow();
  for (int i = 0; i < 20; ++i) rig_.loop.advance(milliseconds(100));
  EXPECT_EQ(rig_.volume(2).bytes()[0], std::byte{});
}

TEST_P(Abort, IsNotCausedByALateKeepAlive) {
  auto host = rig_.connect({.keep_alive_ms = 5'000}, GetParam());
  rig_.volume(2).limit();
  const uint16_t id = post(*host.io, nvm_command(Nvm::write, 2, 0, 1), {.out = Bytes(4096, std::byte{7})});
  for (int i = 0; i < 48; ++i) rig_.loop.advance(milliseconds(100));
  rig_.volume(2).allow();
  for (int i = 0; i < 8; ++i) rig_.loop.advance(milliseconds(100));
  EXPECT_EQ(rig_.volume(2).bytes()[0], std::byte{});
  EXPECT_EQ(rig_.call(*host.admin, admin_command(Admin::keep_alive)).status, 0);
  expect_completion(*host.io, id, status::success);
  EXPECT_EQ(rig_.volume(2).bytes()[0], std::byte{7});
}

TEST_P(Abort, EndsAReadThatTakesLong) {
  make_slow();
  const uint16_t id = post(*queues_.io, nvm_command(Nvm::read, 3, 0, 1), {.wanted = 4096});
  EXPECT_TRUE(aborts(id));
  expect_completion(*queues_.io, id, status::aborted);
}

// See docs/design/volumes.md.
TEST_P(Abort, LeavesAWriteThatTheVolumeHas) {
  make_slow();
  const uint16_t id = post(*queues_.io, nvm_command(Nvm::write, 3, 0, 1), {.out = Bytes(4096, std::byte{7})});
  rig_.loop.advance(microseconds(20));
  EXPECT_FALSE(aborts(id));
  expect_completion(*queues_.io, id, status::success);
  EXPECT_EQ(slow_->bytes()[0], std::byte{7});
}

// Whoever preempts the host's reservation then waits for it; given up, it might take effect at any time.
TEST_P(Abort, AWriteThatTheVolumeHasGoesOnWithoutItsHost) {
  make_slow();
  (void)post(*queues_.io, nvm_command(Nvm::write, 3, 0, 1), {.out = Bytes(4096, std::byte{7})});
  rig_.loop.advance(microseconds(20));
  queues_.io->close();
  queues_.admin->close();
  rig_.loop.advance(seconds(3));
  EXPECT_EQ(slow_->bytes()[0], std::byte{7});
}

// A host that was asked for data is sending it, and the memory that it goes to can't be had back before.
TEST_P(Abort, OfAWriteWhoseDataIsOnItsWayIsAnsweredWhenItIsThere) {
  const uint16_t id = post(*queues_.io, nvm_command(Nvm::write, 2, 0, 1), {.out = Bytes(4096), .in_capsule = false});
  const auto asked = rig_.run(&TestHost::next, queues_.io.get());
  ASSERT_EQ(asked->type(), PduType::r2t);
  const uint16_t abort_id = post(*queues_.admin, abort(kIoQueue, id));
  rig_.loop.advance(seconds(1));
  rig_.run(&TestHost::answer, queues_.io.get(), *asked, Bytes(4096, std::byte{7}));
  expect_completion(*queues_.io, id, status::aborted);
  expect_completion(*queues_.admin, abort_id, status::success);
  EXPECT_EQ(rig_.volume(2).bytes()[0], std::byte{});
}

// It waits for a command that waits for the host.
TEST_P(Abort, DoesNotKeepAHostsQueuesWhenTheHostHasGone) {
  const uint16_t id = post(*queues_.io, nvm_command(Nvm::write, 2, 0, 1), {.out = Bytes(4096), .in_capsule = false});
  ASSERT_EQ(rig_.run(&TestHost::next, queues_.io.get())->type(), PduType::r2t);
  (void)post(*queues_.admin, abort(kIoQueue, id));
  rig_.loop.advance(milliseconds(1));
  queues_.admin->close();
  const Time gone = rig_.loop.now();
  while (rig_.run(&TestHost::next, queues_.io.get())) continue;
  EXPECT_LT(rig_.loop.now() - gone, seconds(1));
}

TEST_P(Abort, EndsARequestForEvents) {
  const uint16_t id = post(*queues_.admin, admin_command(Admin::async_event));
  const uint16_t abort_id = post(*queues_.admin, abort(0, id));
  expect_completion(*queues_.admin, id, status::aborted);
  expect_completion(*queues_.admin, abort_id, status::success);
}

TEST_P(Abort, OfWhatIsNotThereSaysSo) {
  EXPECT_FALSE(aborts(4711));
  EXPECT_FALSE(aborts(1, 9));
}

TEST_P(Abort, ThereMayBeSoManyAtATime) {
  std::vector<uint16_t> ids;
  for (int i = 0; i <= kAborts; ++i) {
    ids.push_back(post(*queues_.io, nvm_command(Nvm::write, 2, 0, 1), {.out = Bytes(4096), .in_capsule = false}));
    (void)post(*queues_.admin, abort(kIoQueue, ids.back()));
  }
  EXPECT_EQ(rig_.call(*queues_.admin, abort(kIoQueue, ids.front())).status, status::too_many_aborts.code());
}

INSTANTIATE_TEST_SUITE_P(OnServer, Abort, ::testing::Values(0, 1));

}  // namespace
}  // namespace cairn::nvmf
