// P08: fused compare and write, whatever comes when.
#include <gtest/gtest.h>

#include "gateway/nvmf/testing/rig.h"
#include "gateway/nvmf/wire_bytes.h"

namespace cairn::nvmf {
namespace {

using Bytes = TestHost::Bytes;

Command fused(uint8_t opcode, uint8_t part, uint64_t block = 0, uint32_t blocks = 1) {
  Command command = nvm_command(opcode, 1, block, blocks);
  command.flags = part;
  return command;
}

class Fused : public ::testing::Test {
 protected:
  uint16_t post(TestHost& end, const Command& command, Bytes data, bool in_capsule = true) {
    return rig.run(&TestHost::post, &end, command, TestHost::Data{.out = std::move(data), .in_capsule = in_capsule});
  }
  uint16_t status_of_next(TestHost& end, uint16_t id) {
    const auto pdu = rig.run(&TestHost::next, &end);
    EXPECT_EQ(pdu->type(), PduType::capsule_resp);
    const auto completion = pdu->as<CapsuleResp>().completion;
    EXPECT_EQ(completion.cid, id);
    return completion.status >> 1 & 0x7ff;
  }

  Rig rig;
  Rig::Queues queues = rig.connect();
};

TEST_F(Fused, TheSecondsDataMayComeBeforeTheFirsts) {
  const Bytes zeroes(512);
  const Bytes ones(512, std::byte{1});
  const uint16_t first = post(*queues.io, fused(Nvm::compare, 1), zeroes, false);
  const uint16_t second = post(*queues.io, fused(Nvm::write, 2), ones);
  const auto r2t = rig.run(&TestHost::next, queues.io.get());
  ASSERT_EQ(r2t->type(), PduType::r2t);
  auto other = rig.connect({.id = 2}, 1);
  for (uint32_t i = 0; i < 1000; ++i) {
    const uint32_t nsid = 1 + i % 2;
    const size_t bytes = rig.volume(nsid).info().block_bytes;
    ASSERT_EQ(rig.call(*other.io, nvm_command(Nvm::read, nsid, 0, 1), {.wanted = bytes}).data, Bytes(bytes));
    rig.loop.advance(microseconds(500));
  }
  rig.run(&TestHost::answer, queues.io.get(), *r2t, zeroes);
  EXPECT_EQ(status_of_next(*queues.io, first), 0);
  EXPECT_EQ(status_of_next(*queues.io, second), 0);
  EXPECT_EQ(rig.call(*other.io, nvm_command(Nvm::read, 1, 0, 1), {.wanted = 512}).data, ones);
}

TEST_F(Fused, AMiscompareFailsBoth) {
  const uint16_t first = post(*queues.io, fused(Nvm::compare, 1), Bytes(512, std::byte{9}));
  const uint16_t second = post(*queues.io, fused(Nvm::write, 2), Bytes(512, std::byte{1}));
  EXPECT_EQ(status_of_next(*queues.io, first), status::compare_failure.code());
  EXPECT_EQ(status_of_next(*queues.io, second), status::failed_fused.code());
  EXPECT_EQ(rig.volume(1).bytes()[0], std::byte{});
}

TEST_F(Fused, OneWithoutTheOther) {
  const uint16_t orphan = post(*queues.io, fused(Nvm::write, 2), Bytes(512));
  EXPECT_EQ(status_of_next(*queues.io, orphan), status::missing_fused.code());
  const uint16_t first = post(*queues.io, fused(Nvm::compare, 1), Bytes(512));
  const uint16_t flush = post(*queues.io, fused(Nvm::flush, 0), {});
  EXPECT_EQ(status_of_next(*queues.io, first), status::missing_fused.code());
  EXPECT_EQ(status_of_next(*queues.io, flush), 0);
}

TEST_F(Fused, EitherPartsDataMayBeDamaged) {
  auto host = rig.connect({.digests = {.header = false, .data = true}, .id = 2});
  for (const uint8_t damaged : {uint8_t{1}, uint8_t{2}}) {
    for (const uint8_t part : {uint8_t{1}, uint8_t{2}}) {
      Command command = fused(part == 1 ? Nvm::compare : Nvm::write, part);
      command.cid = part;
      command.data = {.address = 0, .length = 512, .type = SglDescriptor::in_capsule};
      Bytes pdu =
          host.io->pack(to_bytes(CapsuleCmd{.common = {.type = PduType::capsule_cmd}, .command = command}), Bytes(512));
      if (part == damaged) pdu.at(100) ^= std::byte{1};
      (void)rig.run(&TestHost::send, host.io.get(), pdu);
    }
    EXPECT_EQ(status_of_next(*host.io, 1), status::transport_error.code());
    EXPECT_EQ(status_of_next(*host.io, 2), status::failed_fused.code());
  }
}

TEST_F(Fused, PartsThatDontFit) {
  const auto pair = [&](const Command& a, const Command& b, uint32_t blocks) {
    const uint16_t first = post(*queues.io, a, Bytes(blocks * 512), false);
    const uint16_t second = post(*queues.io, b, Bytes(blocks * 512), false);
    const uint16_t status = status_of_next(*queues.io, first);
    EXPECT_EQ(status_of_next(*queues.io, second), status::failed_fused.code());
    return status;
  };
  EXPECT_EQ(pair(fused(Nvm::compare, 1, 0), fused(Nvm::write, 2, 1), 1), status::invalid_field.code());
  EXPECT_EQ(pair(fused(Nvm::read, 1), fused(Nvm::write, 2), 1), status::invalid_field.code());
  EXPECT_EQ(pair(fused(Nvm::compare, 1, 0, 256), fused(Nvm::write, 2, 0, 256), 256),
            status::atomic_unit_exceeded.code());
  EXPECT_EQ(pair(fused(Nvm::compare, 1, 8191, 2), fused(Nvm::write, 2, 8191, 2), 2),
            status::atomic_unit_exceeded.code());
}

// Each adds one to a number on the disk, `times` times, as hosts that share a file system take its locks.
Task<void> count_up(TestHost* io, int times) {
  for (int done = 0; done < times;) {
    const auto read = co_await io->call(nvm_command(Nvm::read, 1, 0, 1), {.wanted = 512});
    Bytes next = read.data;
    for (size_t i = 0; i < 4; ++i) {
      next[i] = static_cast<std::byte>(std::to_integer<int>(next[i]) + 1);
      if (next[i] != std::byte{}) break;
    }
    const uint16_t first = co_await io->post(fused(Nvm::compare, 1), {.out = read.data});
    (void)co_await io->post(fused(Nvm::write, 2), {.out = next});
    bool ok = true;
    for (int answers = 0; answers < 2; ++answers) {
      const auto completion = (co_await io->next())->as<CapsuleResp>().completion;
      if (completion.cid == first && completion.status != 0) ok = false;
    }
    if (ok) ++done;
  }
}

Task<void> count_side_by_side(std::vector<Rig::Queues>* hosts, Loop* loop, int times) {
  Scope scope(*loop);
  for (auto& host : *hosts) scope.spawn(&count_up, host.io.get(), times);
  co_await scope.join();
}

TEST_F(Fused, SixteenHostsCountToTenThousand) {
  std::vector<Rig::Queues> hosts;
  for (uint8_t i = 0; i < 16; ++i) hosts.push_back(rig.connect({.id = i}, i % 2));
  rig.run(&count_side_by_side, &hosts, static_cast<Loop*>(&rig.loop), 625);
  const auto& bytes = rig.volume(1).bytes();
  EXPECT_EQ(std::to_integer<int>(bytes[0]) + 256 * std::to_integer<int>(bytes[1]), 10'000);
}

}  // namespace
}  // namespace cairn::nvmf
