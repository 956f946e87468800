// Hosts over RDMA that break the rules, die, or ask for too much; and devices that fail.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cerrno>
#include <string>

#include "gateway/nvmf/rdma/testing/rdma_rig.h"
#include "gateway/nvmf/wire_bytes.h"

namespace cairn::nvmf {
namespace {

using srpc::rdma::Verb;

class HostileRdmaHost : public RdmaRig {
 protected:
  using RdmaRig::RdmaRig;
  // Whoever else is there is served.
  void expect_service() {
    const Queues queues = connect();
    EXPECT_EQ(ask(*queues.io, nvm_command(Nvm::read, 1, 0, 1), {.wanted = 512}).status, 0);
    hosts.clear();
    EXPECT_TRUE(until([&] { return connections() == 0; }));
  }
};

TEST_F(HostileRdmaHost, IsToldWhatIsWrongWithItsPrivateData) {
  RdmaHost& one = host();
  const auto refusal = [&](void (*change)(RdmaRequest&)) {
    RdmaRequest request = one.request(1);
    change(request);
    RdmaHost& asking = host();
    EXPECT_FALSE(run(&RdmaHost::open, &asking, portal(), request));
    return static_cast<Refusal>(asking.refusal());
  };
  EXPECT_EQ(refusal([](RdmaRequest& request) { request.format = 3; }), Refusal::format);
  EXPECT_EQ(refusal([](RdmaRequest& request) { request.queue_id = 1000; }), Refusal::queue_id);
  EXPECT_EQ(refusal([](RdmaRequest& request) { request.send_queue_size = 4096; }), Refusal::send_queue_size);
  EXPECT_EQ(refusal([](RdmaRequest& request) { request.receive_queue_size = 0; }), Refusal::receive_queue_size);
  EXPECT_EQ(connections(), 0U);
  expect_service();
}

TEST_F(HostileRdmaHost, MustConnectTheQueueThatItHasAnnounced) {
  RdmaHost& one = open(3);
  const auto reply = run(&RdmaHost::connect, &one, std::string(kNqn), uint16_t{0}, uint16_t{0xffff});
  EXPECT_EQ(reply.status, status::connect_invalid.code());
  EXPECT_EQ(reply.result, 42U);
}

TEST_F(HostileRdmaHost, GetsAnErrorForDescriptorsThatDontFit) {
  const Queues queues = connect();
  RdmaHost& io = *queues.io;
  uint16_t id = 0;
  const auto answer = [&](uint8_t opcode, auto change) {
    Command command = nvm_command(opcode, 2, 0, 1);
    command.cid = ++id;
    command.data = io.describe(id, 4096);
    change(command.data);
    call([&] { io.send(command); });
    const auto completion = run(&RdmaHost::next, &io);
    return completion ? completion->status >> 1 & 0x7ff : 0xffff;
  };
  for (const uint8_t opcode : {Nvm::read, Nvm::write}) {
    const auto typed = [&](uint8_t type) {
      return answer(opcode, [type](SglDescriptor& data) { data = {.length = 4096, .type = type}; });
    };
    EXPECT_EQ(typed(SglDescriptor::in_capsule), status::invalid_sgl_type.code());  // nothing is in it
    EXPECT_EQ(typed(SglDescriptor::transport), status::invalid_sgl_type.code());
    EXPECT_EQ(typed(0xff), status::invalid_sgl_type.code());
    EXPECT_EQ(answer(opcode, [&](SglDescriptor& data) { data = io.describe(1, 512); }),
              status::invalid_sgl_length.code());
    EXPECT_EQ(answer(opcode, [](SglDescriptor&) {}), 0);
  }
}

TEST_F(HostileRdmaHost, LosesTheConnectionForBrokenCapsules) {
  const struct {
    size_t bytes;   // of the command
    size_t behind;  // it
  } cases[] = {{1, 0}, {63, 0}, {64, 4097}, {64, 8192}};
  for (const auto& one : cases) {
    const Queues queues = connect();
    const std::vector<std::byte> behind(one.behind);
    call([&] { queues.io->send(nvm_command(Nvm::write, 2, 0, 1), behind, one.bytes); });
    EXPECT_TRUE(run(&RdmaHost::ended, queues.io));
    EXPECT_EQ(ask(*queues.admin, property_get(0x1c)).status, 0);
  }
  // An admin queue has no room for data at all.
  RdmaHost& admin = open(0);
  call([&] { admin.send(property_get(0), std::vector<std::byte>(1)); });
  EXPECT_TRUE(run(&RdmaHost::ended, &admin));
  hosts.clear();
  EXPECT_TRUE(until([&] { return connections() == 0; }));
}

TEST_F(HostileRdmaHost, LosesTheConnectionForMemoryThatIsntOpen) {
  for (const uint8_t opcode : {Nvm::read, Nvm::write}) {
    for (const bool wrong_key : {true, false}) {
      const Queues queues = connect();
      Command command = nvm_command(opcode, 2, 0, 1);
      command.data = queues.io->describe(1, 4096);
      if (wrong_key) command.data.more[0] ^= 1;
      if (!wrong_key) command.data.address = 4096;
      call([&] { queues.io->send(command); });
      EXPECT_TRUE(run(&RdmaHost::ended, queues.io));
      EXPECT_EQ(ask(*queues.admin, property_get(0x1c)).status, 0);
    }
  }
}

TEST_F(HostileRdmaHost, MustNotSendMoreThanTheQueueHolds) {
  const Queues queues = connect({.entries = 4});
  volume(2).limit();  // nothing ends
  call([&] {
    for (int i = 0; i < 5; ++i) (void)queues.io->post(nvm_command(Nvm::read, 2, 0, 1), {.wanted = 4096});
  });
  EXPECT_TRUE(run(&RdmaHost::ended, queues.io));
}

TEST_F(HostileRdmaHost, MustTakeAnswersBeforeItSendsMore) {
  const Queues queues = connect({.entries = 32});
  call([&] { queues.io->stop_receiving(); });
  EXPECT_TRUE(until([&] {
    (void)queues.io->post(nvm_command(Nvm::flush, 2, 0, 1));
    queues.io->look();
    return connections() == 1;
  }));
  expect_service();
}

// With the address of one that is trusted.
TEST_F(HostileRdmaHost, IsntBelievedWhereItIs) {
  host_machine.claim_address(*Address::parse("10.0.0.77:50000"));
  RdmaHost& one = open(0);
  EXPECT_NE(run(&RdmaHost::connect, &one, std::string(kNqn), uint16_t{0}, uint16_t{0xffff}).status, 0);
}

TEST_F(HostileRdmaHost, CannotMakeUsKeepMemoryWithoutBound) {
  const size_t all = reactor_host.pool.total_bytes();
  size_t open_queues = 0;
  for (int i = 0; i < 100; ++i) {
    RdmaHost& one = host({.entries = 128});
    RdmaRequest request = one.request(1);
    request.receive_queue_size = 128;
    if (!run(&RdmaHost::open, &one, portal(), request)) {
      EXPECT_EQ(static_cast<Refusal>(one.refusal()), Refusal::no_resources);
      break;
    }
    ++open_queues;
  }
  EXPECT_GT(open_queues, 4U);
  EXPECT_LT(open_queues, 100U);
  EXPECT_GT(reactor_host.pool.free_bytes(), all / 2);
  hosts.clear();
  EXPECT_TRUE(until([&] { return connections() == 0; }));
  expect_service();
}

TEST_F(HostileRdmaHost, IsForgottenWhenItDies) {
  expect_service();
  const int idle = target_machine.objects().total();
  const Queues queues = connect();
  call([&] {
    for (uint32_t i = 0; i < 16; ++i) {
      (void)queues.io->post(nvm_command(i % 2 == 0 ? Nvm::read : Nvm::write, 2, i, 32), {.wanted = 32 * 4096});
    }
  });
  host_machine.kill();
  call([&] { target_machine.give_up(*target_device); });
  // Whatever was sent to it ends the queue; who has nothing to send hears of it by missing keep-alives.
  EXPECT_TRUE(until([&] {
    target_machine.give_up(*target_device);
    return connections() <= 1;
  }));
  for (auto& server : servers) run(&Server::stop, server.get(), Duration{});
  EXPECT_TRUE(until([&] { return target_machine.objects().total() == idle; }));
}

TEST_F(HostileRdmaHost, LeavesNothingBehindHoweverOftenItComes) {
  expect_service();
  const int idle = target_machine.objects().total();
  const size_t free = reactor_host.pool.free_bytes();
  RdmaHost& one = host({.entries = 4});
  for (int i = 0; i < 100'000; ++i) {
    ASSERT_TRUE(run(&RdmaHost::open, &one, portal(), one.request(static_cast<uint16_t>(i % 3)))) << i;
    if (i % 2 == 0) call([&] { one.send(nvm_command(Nvm::write, 2, 0, 1), {}, static_cast<size_t>(i % 64) + 1); });
    one.leave();
  }
  EXPECT_TRUE(until([&] { return connections() == 0; }));
  EXPECT_EQ(target_machine.objects().total(), idle);
  EXPECT_EQ(reactor_host.pool.free_bytes(), free);
}

class ImpatientRdmaTarget : public HostileRdmaHost {
 protected:
  ImpatientRdmaTarget()
      : HostileRdmaHost({.host_time = milliseconds(50),
                         .discovery_time = milliseconds(50),
                         .open_networks = with_open_network().open_networks}) {}
};

TEST_F(ImpatientRdmaTarget, ForgetsWhoAskedForDiscoveryAndIsGone) {
  RdmaHost& one = open(0);
  EXPECT_EQ(run(&RdmaHost::connect, &one, std::string(kDiscoveryNqn), uint16_t{0}, uint16_t{0xffff}).status, 0);
  EXPECT_TRUE(run(&RdmaHost::ended, &one));
}

TEST_F(ImpatientRdmaTarget, EndsQueuesWhoseHostTakesNoAnswers) {
  const Queues queues = connect();
  call([&] {
    queues.io->stop_receiving();
    for (int i = 0; i < 32; ++i) (void)queues.io->post(nvm_command(Nvm::flush, 2, 0, 1));
  });
  for (int i = 0; i < 32; ++i) ASSERT_TRUE(run(&RdmaHost::next, queues.io));
  call([&] { (void)queues.io->post(nvm_command(Nvm::flush, 2, 0, 1)); });
  EXPECT_TRUE(run(&RdmaHost::ended, queues.io));
}

TEST_F(HostileRdmaHost, WhatADeviceDoesntLetGoOfIsKept) {
  const size_t free = reactor_host.pool.free_bytes();
  const Queues queues = connect();
  target_machine.fail_calls(Verb::modify_qp_err, EIO);
  target_machine.fail_calls(Verb::destroy_qp, EBUSY);
  call([&] {
    (void)queues.io->post(nvm_command(Nvm::read, 2, 0, 1), {.wanted = 4096});
    queues.io->disconnect();
    queues.admin->disconnect();
  });
  EXPECT_TRUE(until([&] { return connections() == 0; }));
  // The receives of the I/O queue.
  EXPECT_LE(reactor_host.pool.free_bytes() + 32 * 4096, free);
  target_machine.fail_calls(Verb::modify_qp_err, 0);
  target_machine.fail_calls(Verb::destroy_qp, 0);
}

TEST_F(HostileRdmaHost, ADeviceThatFailsAnywhereCostsNoMoreThanTheConnection) {
  reactor_host.reactor->set_mode(Mode::economy);
  const Counter& sleeps = reactor_host.registry.counter("reactor_sleeps_total", "");
  expect_service();
  const int idle = target_machine.objects().total();
  bool failed = true;
  uint64_t tried = 0;
  for (uint64_t nth = 1; failed; ++nth) {
    ASSERT_LT(nth, 1000U);
    target_machine.fail_call(nth, ENOMEM);
    RdmaHost& one = host();
    if (run(&RdmaHost::open, &one, portal(), one.request(0))) {
      (void)run(&RdmaHost::connect, &one, std::string(kNqn), uint16_t{0}, uint16_t{0xffff});
    }
    // Going to sleep takes calls, too.
    const uint64_t before = sleeps.value();
    const auto rest = +[](Reactor* reactor) -> Task<void> { (void)co_await reactor->sleep(milliseconds(1)); };
    while (sleeps.value() < before + 2) run(rest, reactor_host.reactor);
    failed = target_machine.failed_call();
    tried = nth;
    target_machine.fail_call(0, 0);
    hosts.clear();
    ASSERT_TRUE(until([&] { return connections() == 0; })) << nth;
    ASSERT_EQ(target_machine.objects().total(), idle) << nth;
  }
  EXPECT_GT(tried, 40U);
  expect_service();
}

}  // namespace
}  // namespace cairn::nvmf
