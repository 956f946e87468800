// Hosts that keep to the specification, over connections in memory.
#include "gateway/nvmf/server.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <string>

#include "gateway/nvmf/identify_pages.h"
#include "gateway/nvmf/testing/rig.h"
#include "gateway/nvmf/wire_bytes.h"

namespace cairn::nvmf {
namespace {

using Bytes = TestHost::Bytes;

TEST(NvmfServer, WritesAndReadsBack) {
  Rig rig;
  auto queues = rig.connect();
  for (const bool in_capsule : {true, false}) {
    const Bytes data = pattern(8192, in_capsule ? 1 : 2);
    EXPECT_EQ(rig.call(*queues.io, nvm_command(Nvm::write, 1, 16, 16), {.out = data, .in_capsule = in_capsule}).status,
              0);
    const auto read = rig.call(*queues.io, nvm_command(Nvm::read, 1, 16, 16), {.wanted = 8192});
    EXPECT_EQ(read.status, 0);
    EXPECT_EQ(read.data, data);
  }
}

TEST(NvmfServer, EachSubsystemHasAllControllerIdsOfTheGateway) {
  Rig rig({.gateway = 200});
  rig.exports.set_paths(block::Paths(block::Gateway{.number = 200}));
  const ControllerIds ids = ControllerIds::of_gateway(200);
  std::vector<std::unique_ptr<TestHost>> hosts;
  const auto discover = [&] {
    return rig.run(&TestHost::connect, hosts.emplace_back(rig.host()).get(), std::string(kDiscoveryNqn), uint16_t{0},
                   uint16_t{0xffff});
  };
  // The rig has two reactors.
  for (uint32_t i = 0; i < ids.count / 2; ++i) ASSERT_TRUE(ids.contains(static_cast<uint16_t>(discover().result)));
  EXPECT_NE(discover().status, 0);
  auto queues = rig.connect({}, 1);
  EXPECT_TRUE(ids.contains(queues.controller_id));
  hosts.clear();
  EXPECT_EQ(rig.call(*queues.io, nvm_command(Nvm::read, 1, 0, 8), {.wanted = 4096}).status, 0);
}

TEST(NvmfServer, DigestsAndAlignmentAsTheHostWants) {
  Rig rig;
  for (const Digests digests : {Digests{true, false}, Digests{false, true}, Digests{true, true}}) {
    auto queues = rig.connect({.digests = digests, .alignment = 15, .flow_control = false});
    const Bytes data = pattern(1 << 20, 3);
    EXPECT_EQ(rig.call(*queues.io, nvm_command(Nvm::write, 2, 0, 256), {.out = data, .in_capsule = false}).status, 0);
    const auto read = rig.call(*queues.io, nvm_command(Nvm::read, 2, 0, 256), {.wanted = 1 << 20});
    EXPECT_EQ(read.data, data);
  }
}

// P11: headers, padding, data and digests are cut at every place, or at odd ones.
TEST(NvmfServer, SegmentsOfAnySizeChangeNothing) {
  Rig rig;
  uint8_t seed = 0;
  for (const size_t segment : {size_t{1}, size_t{1447}}) {
    for (const Digests digests : {Digests{}, Digests{true, true}}) {
      auto queues = rig.connect({.digests = digests, .alignment = 15, .segment_bytes = segment});
      // The same size again is received where it is expected.
      for (const uint32_t blocks : {1U, 8U, 8U, 8U, 31U, 257U, segment == 1 ? 3U : 2048U}) {
        SCOPED_TRACE(::testing::Message() << segment << " bytes, digests " << digests.data << ", blocks " << blocks);
        for (const bool in_capsule : {true, false}) {
          if (in_capsule && blocks * 512 > Limits{}.capsule_data) continue;
          const Bytes data = pattern(blocks * size_t{512}, ++seed);
          const auto written =
              rig.call(*queues.io, nvm_command(Nvm::write, 1, 5, blocks), {.out = data, .in_capsule = in_capsule});
          ASSERT_FALSE(written.lost);
          EXPECT_EQ(written.status, 0);
          EXPECT_EQ(rig.call(*queues.io, nvm_command(Nvm::read, 1, 5, blocks), {.wanted = data.size()}).data, data);
        }
      }
    }
  }
}

// There is no cache to pass by: with FUA or without, the answer is the volume's, whose writes are durable.
TEST(NvmfServer, AWriteWithFuaIsAnsweredWhenTheVolumeHasIt) {
  Rig rig;
  auto queues = rig.connect();
  const auto controller = rig.call(*queues.admin, admin_command(Admin::identify, 1), {.wanted = 4096}).data;
  EXPECT_EQ(read_at<IdentifyController>(controller, 0).volatile_cache & 1, 0);
  const auto with_fua = [](uint8_t opcode) {
    Command command = nvm_command(opcode, 2, 0, 2);
    command.cdw12 = command.cdw12 | 1U << 30;
    return command;
  };
  for (const bool in_capsule : {true, false}) {
    const Bytes data = pattern(8192, in_capsule ? 1 : 2);
    EXPECT_EQ(rig.call(*queues.io, with_fua(Nvm::write), {.out = data, .in_capsule = in_capsule}).status, 0);
    EXPECT_TRUE(std::ranges::equal(std::span(rig.volume(2).bytes()).first(8192), data));
    EXPECT_EQ(rig.call(*queues.io, with_fua(Nvm::read), {.wanted = 8192}).data, data);
  }
  rig.volume(2).fail_next(Error(Errc::no_space));
  EXPECT_EQ(rig.call(*queues.io, with_fua(Nvm::write), {.out = Bytes(8192)}).status, status::no_space.code());
}

TEST(NvmfServer, AlignedPayloadIsNotCopied) {
  Rig rig;
  auto queues = rig.connect();
  const auto write = [&](bool in_capsule) {
    const auto before = rig.pool.copied().value();
    const Bytes data = pattern(4096, 1);
    EXPECT_EQ(rig.call(*queues.io, nvm_command(Nvm::write, 2, 0, 1), {.out = data, .in_capsule = in_capsule}).status,
              0);
    return rig.pool.copied().value() - before;
  };
  (void)write(true);
  EXPECT_EQ(write(true), 0);
  (void)write(false);
  EXPECT_EQ(write(false), 0);
}

TEST(NvmfServer, IoQueuesFindTheirControllerOnAnotherReactor) {
  Rig rig;
  auto queues = rig.connect({}, 1);
  EXPECT_EQ(rig.servers[0]->controllers(), 1U);
  EXPECT_EQ(rig.servers[1]->controllers(), 0U);
  EXPECT_EQ(rig.call(*queues.io, nvm_command(Nvm::read, 1, 0, 1), {.wanted = 512}).status, 0);
  // It ends with its controller, wherever it is.
  queues.admin->close();
  EXPECT_EQ(rig.run(&TestHost::next, queues.io.get()), std::nullopt);
}

TEST(NvmfServer, AQueueNumberIsFreeAgainWhenItsConnectionHasEnded) {
  Rig rig;
  auto queues = rig.connect();
  const auto join = [&] {
    queues.io = rig.host({}, 1);
    return rig.run(&TestHost::connect, queues.io.get(), std::string(Rig::kNqn), uint16_t{1},
                   uint16_t{queues.controller_id});
  };
  auto first = std::move(queues.io);
  EXPECT_EQ(join().status, status::sequence_error.code());
  first->close();
  rig.loop.advance(seconds(1));
  EXPECT_EQ(join().status, 0);
}

struct RefusalCase {
  const char* what;
  std::string subsystem;
  uint16_t queue_id;
  uint16_t controller_id;
  TestHost::Options options;
  Status status;
  uint32_t parameter;
};

// A name is easily said, and an open target is open to this machine only.
TEST(NvmfServer, ForeignHostsNeedASecret) {
  Rig rig;
  const auto connect = [&rig](block::Origin from, uint16_t queue_id = 0, uint16_t controller_id = 0xffff) {
    auto host = rig.host({}, 0, from);
    return rig.run(&TestHost::connect, host.get(), std::string(Rig::kNqn), queue_id, controller_id);
  };
  const std::string name = TestHost::Options{}.nqn;
  const std::string secret = "DHHC-1:00:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh+KfiaR:";
  constexpr uint64_t kAuthenticationWanted = 1U << 17;
  const auto local = rig.connect();
  EXPECT_EQ(connect(block::Origin::foreign).status, status::connect_invalid_host.code());
  EXPECT_EQ(connect(block::Origin::foreign, 2, local.controller_id).status, status::connect_invalid_host.code());

  rig.target.hosts = {{.name = name}};
  rig.exports.set(rig.target);
  EXPECT_EQ(connect(block::Origin::foreign).status, status::connect_invalid_host.code());
  EXPECT_EQ(connect(block::Origin::trusted).status, 0);

  rig.target.hosts = {{.name = name, .secret = secret}};
  rig.exports.set(rig.target);
  const auto reply = connect(block::Origin::foreign);
  EXPECT_EQ(reply.status, 0);
  EXPECT_NE(reply.result & kAuthenticationWanted, 0U);
}

TEST(NvmfServer, RefusesWhoMayNotConnect) {
  Rig rig;
  rig.target.hosts = {{.name = "nqn.2014-08.org.nvmexpress:uuid:host"}};
  rig.exports.set(rig.target);
  const auto admitted = rig.connect();
  constexpr uint32_t in_data = 1U << 16;
  const RefusalCase refusals[] = {
      {"no such subsystem", "nqn.2026-12.io.cairn:other", 0, 0xffff, {}, status::connect_invalid, in_data | 256},
      {"not a name", "test", 0, 0xffff, {}, status::connect_invalid, in_data | 256},
      {"a chosen controller", Rig::kNqn, 0, 7, {}, status::connect_invalid, in_data | 16},
      {"another host", Rig::kNqn, 0, 0xffff, {.nqn = "nqn.2014-08.org:b"}, status::connect_invalid_host, 0},
      {"a host without a name", Rig::kNqn, 0, 0xffff, {.nqn = ""}, status::connect_invalid, in_data | 512},
      {"a queue of no entries", Rig::kNqn, 0, 0xffff, {.entries = 1}, status::connect_invalid, 44},
      {"a queue too large", Rig::kNqn, 0, 0xffff, {.entries = 4096}, status::connect_invalid, 44},
      {"an I/O queue of nobody", Rig::kNqn, 1, 77, {}, status::connect_invalid, in_data | 16},
      {"an I/O queue of another host",
       Rig::kNqn,
       2,
       admitted.controller_id,
       {.id = 9},
       status::connect_invalid,
       in_data | 512},
      {"an I/O queue of another subsystem",
       "nqn.2026-12.io.cairn:other",
       2,
       admitted.controller_id,
       {},
       status::connect_invalid,
       in_data | 256},
      {"an I/O queue beyond the limit", Rig::kNqn, 500, admitted.controller_id, {}, status::connect_invalid, 42},
  };
  for (const RefusalCase& refusal : refusals) {
    SCOPED_TRACE(refusal.what);
    auto host = rig.host(refusal.options);
    const auto reply = rig.run(&TestHost::connect, host.get(), std::string(refusal.subsystem),
                               uint16_t{refusal.queue_id}, uint16_t{refusal.controller_id});
    EXPECT_FALSE(reply.lost);
    EXPECT_EQ(reply.status, refusal.status.code());
    EXPECT_EQ(reply.result, refusal.parameter);
  }
}

TEST(NvmfServer, RefusesAConnectOfAnotherFormat) {
  Rig rig;
  auto host = rig.host();
  ASSERT_TRUE(rig.run(&TestHost::start, host.get()));
  ConnectData data{.controller_id = kAnyController};
  set_text(data.subsystem_nqn, Rig::kNqn, '\0');
  set_text(data.host_nqn, TestHost::Options{}.nqn, '\0');
  const auto connect = [&](uint16_t format) {
    return rig.call(*host, admin_command(Admin::fabrics, format, Fabrics::connect, 31), {.out = to_bytes(data)}).status;
  };
  EXPECT_EQ(connect(1), status::connect_incompatible.code());
  EXPECT_EQ(connect(0x100), status::connect_incompatible.code());
  EXPECT_EQ(rig.servers[0]->controllers(), 0U);
  // The host may try an older one.
  EXPECT_EQ(connect(0), 0);
  EXPECT_EQ(rig.servers[0]->controllers(), 1U);
}

TEST(NvmfServer, ACommandThatHasStalledIsSentToAnotherPath) {
  Rig rig;
  auto queues = rig.connect();
  rig.volume(1).limit();
  const auto stalled_read = [&] {
    (void)rig.run(&TestHost::post, queues.io.get(), nvm_command(Nvm::read, 1, 0, 1), TestHost::Data{.wanted = 512});
    for (int i = 0; i < 6; ++i) rig.loop.advance(seconds(1));
    rig.volume(1).fail_next(Error(Errc::timed_out));
    rig.volume(1).allow();
    const auto response = rig.run(&TestHost::next, queues.io.get());
    return response ? response->as<CapsuleResp>().completion.status.get() : uint16_t{0};
  };
  EXPECT_EQ(stalled_read(), status::not_ready.wire()) << "there is no other path";
  std::array<uint16_t, block::Paths::kGroups> best{};
  best.fill(1);
  rig.exports.set_paths(block::Paths({{1, {.number = 1}}, {2, {.number = 2}}}, best));
  EXPECT_EQ(stalled_read(), status::path_in_transition.wire());
}

TEST(NvmfServer, OnlyAHostThatEnabledRetryDelaysGetsCommandInterrupted) {
  Rig rig;
  auto queues = rig.connect();
  Bytes behavior(512);
  behavior[0] = std::byte{1};
  ASSERT_EQ(rig.call(*queues.admin, admin_command(Admin::set_features, 0x16), {.out = behavior}).status, 0);
  const auto io = rig.host();
  ASSERT_EQ(rig.run(&TestHost::connect, io.get(), std::string(Rig::kNqn), uint16_t{2}, queues.controller_id).status, 0);
  for (TestHost* queue : {queues.io.get(), io.get()}) {
    rig.volume(1).fail_next(Error(Errc::busy));
    EXPECT_EQ(rig.call(*queue, nvm_command(Nvm::read, 1, 0, 1), {.wanted = 512}).status, status::interrupted.code());
  }
}

TEST(NvmfServer, AControllerNeverReachesAnotherVolumeUnderAnIdThatItKnew) {
  Rig rig;
  auto queues = rig.connect();
  rig.add_volume(1, 512);
  rig.exports.set(rig.target);
  const auto late = rig.host();
  ASSERT_EQ(rig.run(&TestHost::connect, late.get(), std::string(Rig::kNqn), uint16_t{2}, queues.controller_id).status,
            0);
  const auto write = [&](TestHost& io) {
    return rig.call(io, nvm_command(Nvm::write, 1, 0, 1), {.out = Bytes(512)}).status;
  };
  EXPECT_EQ(write(*queues.io), status::invalid_namespace.code());
  EXPECT_EQ(write(*late), status::invalid_namespace.code());
  EXPECT_EQ(write(*rig.connect().io), 0);
}

TEST(NvmfServer, ErrorsOfVolumesReachTheHost) {
  Rig rig;
  auto queues = rig.connect();
  const auto read_with = [&](Errc code) {
    rig.volume(1).fail_next(Error(code));
    return rig.call(*queues.io, nvm_command(Nvm::read, 1, 0, 1), {.wanted = 512}).status;
  };
  EXPECT_EQ(read_with(Errc::corrupt), status::unrecovered_read.code());
  EXPECT_EQ(read_with(Errc::busy), status::not_ready.code());
  EXPECT_EQ(read_with(Errc::io_error), status::internal_error.code());
  rig.volume(1).fail_next(Error(Errc::no_space));
  EXPECT_EQ(rig.call(*queues.io, nvm_command(Nvm::write, 1, 0, 1), {.out = Bytes(512)}).status,
            status::no_space.code());
}

struct BadCommand {
  const char* what;
  Command command;
  TestHost::Data data;
  Status status;
};

TEST(NvmfServer, RefusesWrongIoCommands) {
  Rig rig;
  auto queues = rig.connect();
  auto snapshot = std::make_shared<block::MemoryVolume>(
      rig.loop, rig.pool,
      block::VolumeInfo{.id = Id128::random(rig.loop.rng()), .bytes = 1 << 20, .block_bytes = 512, .read_only = true});
  rig.target.volumes[3] = snapshot;
  rig.exports.set(rig.target);
  const BadCommand commands[] = {
      {"no such namespace", nvm_command(Nvm::read, 9, 0, 1), {.wanted = 512}, status::invalid_namespace},
      {"beyond the end", nvm_command(Nvm::read, 1, 16383, 2), {.wanted = 1024}, status::beyond_end},
      {"far beyond the end", nvm_command(Nvm::read, 1, UINT64_MAX, 2), {.wanted = 1024}, status::beyond_end},
      {"less room than data", nvm_command(Nvm::read, 1, 0, 2), {.wanted = 512}, status::invalid_sgl_length},
      {"more data than blocks", nvm_command(Nvm::write, 1, 0, 1), {.out = Bytes(1024)}, status::invalid_sgl_length},
      {"a read with data", nvm_command(Nvm::read, 1, 0, 1), {.out = Bytes(512)}, status::invalid_sgl_type},
      {"too much at once", nvm_command(Nvm::read, 2, 0, 1025), {.wanted = 1025 * 4096}, status::invalid_field},
      {"a write to a snapshot", nvm_command(Nvm::write, 3, 0, 1), {.out = Bytes(512)}, status::write_protected},
      {"unknown", nvm_command(0x77, 1, 0, 1), {}, status::invalid_opcode},
      {"a second Connect", {.opcode = Admin::fabrics, .nsid = Fabrics::connect}, {}, status::sequence_error},
      {"too few ranges", nvm_command(Nvm::dataset_management, 1, 3, 1), {.out = Bytes(32)}, status::invalid_sgl_length},
  };
  for (const BadCommand& bad : commands) {
    SCOPED_TRACE(bad.what);
    const auto reply = rig.call(*queues.io, bad.command, bad.data);
    EXPECT_FALSE(reply.lost);
    EXPECT_EQ(reply.status, bad.status.code());
  }
}

TEST(NvmfServer, ZeroesDiscardsComparesAndVerifies) {
  Rig rig;
  auto queues = rig.connect();
  std::ranges::fill(rig.volume(1).bytes(), std::byte{7});
  EXPECT_EQ(rig.call(*queues.io, nvm_command(Nvm::write_zeroes, 1, 8, 8)).status, 0);
  Bytes range(16);
  range[4] = std::byte{8};  // blocks
  range[8] = std::byte{32};
  Command trim = nvm_command(Nvm::dataset_management, 1, 0, 1);
  trim.cdw11 = 4;
  EXPECT_EQ(rig.call(*queues.io, trim, {.out = range}).status, 0);
  const auto is_zero = [&](size_t block) { return rig.volume(1).bytes()[block * 512] == std::byte{}; };
  EXPECT_TRUE(is_zero(8) && is_zero(15) && is_zero(32) && is_zero(39));
  EXPECT_FALSE(is_zero(7) || is_zero(16) || is_zero(31) || is_zero(40));

  const Command compare = nvm_command(Nvm::compare, 1, 0, 2);
  for (const bool in_capsule : {true, false}) {
    EXPECT_EQ(rig.call(*queues.io, compare, {.out = Bytes(1024, std::byte{7}), .in_capsule = in_capsule}).status, 0);
    EXPECT_EQ(rig.call(*queues.io, compare, {.out = Bytes(1024), .in_capsule = in_capsule}).status,
              status::compare_failure.code());
  }
  EXPECT_EQ(rig.call(*queues.io, nvm_command(Nvm::verify, 1, 0, 4096)).status, 0);
  EXPECT_EQ(rig.call(*queues.io, nvm_command(Nvm::flush, kAllNamespaces, 0, 1)).status, 0);
}

TEST(NvmfServer, AWriteForAVolumeThatWasReplacedDoesntReachTheNewOne) {
  Rig rig;
  auto queues = rig.connect();
  (void)rig.run(&TestHost::post, queues.io.get(), nvm_command(Nvm::write, 1, 0, 8),
                TestHost::Data{.out = Bytes(4096), .in_capsule = false});
  const auto r2t = rig.run(&TestHost::next, queues.io.get());
  const auto next = rig.add_volume(1, 512);
  rig.exports.set(rig.target);
  rig.run(&TestHost::answer, queues.io.get(), *r2t, Bytes(4096, std::byte{1}));
  EXPECT_EQ(rig.run(&TestHost::next, queues.io.get())->as<CapsuleResp>().completion.status,
            status::invalid_namespace.wire());
  EXPECT_EQ(next->bytes()[0], std::byte{});
}

// A controller's life: it may be enabled, asked, reset.
TEST(NvmfServer, ResetEndsIoQueuesAndKeepsTheAdminQueue) {
  Rig rig;
  auto queues = rig.connect({}, 1);
  EXPECT_EQ(rig.call(*queues.admin, property_get(0x1c)).result, 1U);
  EXPECT_EQ(rig.call(*queues.admin, property_set(0x14, 0x460000)).status, 0);
  EXPECT_EQ(rig.call(*queues.admin, property_get(0x1c)).result, 0U);
  EXPECT_EQ(rig.run(&TestHost::next, queues.io.get()), std::nullopt);
  EXPECT_EQ(rig.call(*queues.admin, admin_command(Admin::identify, 1), {.wanted = 4096}).status,
            status::sequence_error.code());
  EXPECT_EQ(rig.call(*queues.admin, property_set(0x14, 0x464001)).status, 0);
  EXPECT_EQ(rig.call(*queues.admin, property_get(0x1c)).result, 1U | 2U << 2);  // ready, and shut down
}

// P10
TEST(NvmfServer, EndsControllersOnlyWhoseHostPromisedToSpeak) {
  Rig rig;
  auto silent = rig.connect();
  auto speaking = rig.connect({.keep_alive_ms = 15'000});
  for (int i = 0; i < 30; ++i) {
    rig.loop.advance(seconds(10));
    EXPECT_EQ(rig.call(*speaking.admin, admin_command(Admin::keep_alive)).status, 0);
  }
  EXPECT_EQ(rig.call(*silent.io, nvm_command(Nvm::read, 1, 0, 1), {.wanted = 512}).status, 0);
  EXPECT_EQ(rig.call(*speaking.io, nvm_command(Nvm::read, 1, 0, 1), {.wanted = 512}).status, 0);
  rig.loop.advance(seconds(14));
  EXPECT_EQ(rig.servers[0]->controllers(), 2U);
  rig.loop.advance(seconds(3));
  EXPECT_EQ(rig.servers[0]->controllers(), 1U);
  EXPECT_EQ(rig.run(&TestHost::next, speaking.io.get()), std::nullopt);
}

TEST(NvmfServer, AHostThatTakesNothingIsCutOffAndHoldsLittle) {
  Rig rig;
  auto queues = rig.connect({.entries = 64});
  for (int i = 0; i < 40; ++i) {
    (void)rig.run(&TestHost::post, queues.io.get(), nvm_command(Nvm::read, 2, 0, 256),
                  TestHost::Data{.wanted = 1 << 20});
  }
  rig.loop.advance(seconds(1));
  EXPECT_GT(rig.pool.free_bytes(), rig.pool.total_bytes() / 2);
  auto other = rig.connect();
  EXPECT_EQ(rig.call(*other.io, nvm_command(Nvm::read, 1, 0, 1), {.wanted = 512}).status, 0);
  const auto before = rig.servers[0]->connections();
  rig.loop.advance(seconds(61));
  for (int i = 0; i < 100; ++i) rig.loop.advance(milliseconds(1));
  EXPECT_EQ(rig.servers[0]->connections(), before - 1);
}

TEST(NvmfServer, WhoWaitsForAVolumesLimitsHoldsNoMemory) {
  Rig rig;
  auto queues = rig.connect();
  rig.volume(2).limit();
  const size_t free = rig.pool.free_bytes();
  for (int i = 0; i < 4; ++i) {
    (void)rig.run(&TestHost::post, queues.io.get(), nvm_command(Nvm::write, 2, 0, 256),
                  TestHost::Data{.wanted = 1 << 20});
  }
  rig.loop.advance(seconds(5));
  EXPECT_EQ(rig.pool.free_bytes(), free);
  EXPECT_EQ(rig.call(*rig.connect().io, nvm_command(Nvm::read, 1, 0, 1), {.wanted = 512}).status, 0);
  rig.volume(2).allow();
  const auto asked = rig.run(&TestHost::next, queues.io.get());
  ASSERT_TRUE(asked);
  EXPECT_EQ(asked->type(), PduType::r2t);
}

// Every kind of command at once, with less memory than they want: all end.
Task<void> press(TestHost* io, uint32_t seed, int* left) {
  for (int round = 0; round < 12; ++round) {
    const uint32_t blocks = (seed + static_cast<uint32_t>(round)) % 3 == 0 ? 256 : 4;
    const bool in_capsule = blocks == 4;
    const Bytes data = pattern(blocks * 4096, static_cast<uint8_t>(seed));
    EXPECT_EQ(
        (co_await io->call(nvm_command(Nvm::write, 2, 0, blocks), {.out = data, .in_capsule = in_capsule})).status, 0);
    EXPECT_EQ((co_await io->call(nvm_command(Nvm::compare, 2, 2040, 4), {.out = Bytes(16384)})).status, 0);
    EXPECT_EQ((co_await io->call(nvm_command(Nvm::read, 2, 0, blocks), {.wanted = blocks * 4096})).status, 0);
  }
  --*left;
}

Task<void> press_all(std::vector<Rig::Queues>* hosts, Loop* loop, int* left) {
  Scope scope(*loop);
  for (size_t i = 0; i < hosts->size(); ++i) {
    scope.spawn(&press, (*hosts)[i].io.get(), static_cast<uint32_t>(i), left);
  }
  co_await scope.join();
}

TEST(NvmfServer, LittleMemoryMakesHostsWaitAndNothingElse) {
  Rig rig({}, 4 << 20);
  std::vector<Rig::Queues> hosts;
  for (size_t i = 0; i < 24; ++i) hosts.push_back(rig.connect({}, i % 2));
  int left = 24;
  rig.run(&press_all, &hosts, static_cast<Loop*>(&rig.loop), &left);
  EXPECT_EQ(left, 0);
  EXPECT_GT(rig.registry.counter("mem_pool_waits_total", "").value(), 0U);  // or this showed nothing
}

}  // namespace
}  // namespace cairn::nvmf
