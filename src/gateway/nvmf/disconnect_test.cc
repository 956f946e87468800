// Fabrics Disconnect (NVMe Base 2.0 section 6.4): a host deletes one I/O queue and keeps the rest.
#include <gtest/gtest.h>

#include <string>

#include "gateway/nvmf/identify_pages.h"
#include "gateway/nvmf/testing/rig.h"
#include "gateway/nvmf/wire_bytes.h"

namespace cairn::nvmf {
namespace {

using Bytes = TestHost::Bytes;

class Disconnect : public ::testing::Test {
 protected:
  uint16_t post(const Command& command, TestHost::Data data = {}) {
    return rig.run(&TestHost::post, queues.io.get(), command, std::move(data));
  }
  void expect_answer(uint16_t id, Status status) {
    const auto pdu = rig.run(&TestHost::next, queues.io.get());
    ASSERT_TRUE(pdu && pdu->type() == PduType::capsule_resp);
    EXPECT_EQ(pdu->as<CapsuleResp>().completion.cid, id);
    EXPECT_EQ(pdu->as<CapsuleResp>().completion.status, status.wire());
  }
  Bytes read(TestHost& io) { return rig.call(io, nvm_command(Nvm::read, 1, 0, 1), {.wanted = 512}).data; }
  void wait(Duration time) {
    rig.loop.advance(time);
    for (int i = 0; i < 10; ++i) rig.loop.advance(milliseconds(1));
  }

  Rig rig;
  Rig::Queues queues = rig.connect({}, 1);
  const Bytes ones = Bytes(512, std::byte{1});
};

TEST_F(Disconnect, FreesTheQueuesNumberAndKeepsTheController) {
  const auto page = rig.call(*queues.admin, admin_command(Admin::identify, 1), {.wanted = 4096}).data;
  EXPECT_EQ(read_at<IdentifyController>(page, 0).optional_fabrics_commands, 1U);
  expect_answer(post(disconnect_command()), status::success);
  auto next = rig.host();
  ASSERT_EQ(rig.run(&TestHost::connect, next.get(), std::string(Rig::kNqn), uint16_t{1}, queues.controller_id).status,
            0);
  // The end of the old connection doesn't take the number from the new one, which still ends with its controller.
  queues.io->close();
  wait(seconds(20));
  EXPECT_EQ(read(*next), Bytes(512));
  queues.admin->close();
  wait({});
  EXPECT_EQ(rig.servers[0]->connections() + rig.servers[1]->connections(), 0U);
}

TEST_F(Disconnect, IsAnsweredAfterAllThatCameBefore) {
  const uint16_t write = post(nvm_command(Nvm::write, 1, 0, 1), {.out = ones, .in_capsule = false});
  const auto r2t = rig.run(&TestHost::next, queues.io.get());
  Command compare = nvm_command(Nvm::compare, 1, 0, 1);
  compare.flags = static_cast<uint8_t>(Fuse::first);
  const uint16_t orphan = post(compare, {.out = ones});
  const uint16_t last = post(disconnect_command());
  wait(seconds(20));
  rig.run(&TestHost::answer, queues.io.get(), *r2t, ones);
  expect_answer(orphan, status::missing_fused);
  expect_answer(write, status::success);
  expect_answer(last, status::success);
  EXPECT_EQ(rig.volume(1).bytes()[0], std::byte{1});
}

TEST_F(Disconnect, NothingIsDoneAfterItAndTheConnectionDoesntStay) {
  expect_answer(post(disconnect_command()), status::success);
  (void)post(nvm_command(Nvm::write, 1, 0, 1), {.out = ones});
  wait(seconds(1));
  EXPECT_EQ(rig.volume(1).bytes()[0], std::byte{});
  EXPECT_EQ(rig.servers[1]->connections(), 1U);
  wait(seconds(15));
  ASSERT_EQ(rig.servers[1]->connections(), 0U);
  EXPECT_EQ(rig.run(&TestHost::next, queues.io.get()), std::nullopt);
}

TEST_F(Disconnect, TheHostMayGoWhileItWaits) {
  (void)post(nvm_command(Nvm::write, 1, 0, 1), {.out = ones, .in_capsule = false});
  (void)post(disconnect_command());
  wait({});
  queues.io->close();
  wait({});
  EXPECT_EQ(rig.servers[1]->connections(), 0U);
}

TEST_F(Disconnect, WhatIsRefusedDeletesNothing) {
  EXPECT_EQ(rig.call(*queues.admin, disconnect_command()).status, status::invalid_queue_type.code());
  EXPECT_EQ(rig.call(*queues.io, disconnect_command(1)).status, status::connect_incompatible.code());
  wait(seconds(20));
  EXPECT_EQ(read(*queues.io), Bytes(512));
}

}  // namespace
}  // namespace cairn::nvmf
