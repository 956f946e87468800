// P09: hosts that break the protocol: the right error, then the end of that connection and of nothing else.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <malloc.h>

#include <cstdlib>
#include <functional>
#include <string>

#include "gateway/nvmf/testing/rig.h"
#include "gateway/nvmf/wire_bytes.h"

namespace cairn::nvmf {
namespace {

using Bytes = TestHost::Bytes;

// How far the host has come when it sends this.
enum class When : uint8_t { at_first, after_ic_req, on_io_queue, asked_for_data };

struct Wrong {
  const char* what;
  When when;
  PduType type;
  std::function<void(Bytes&)> change;  // of a PDU that would be right
  FatalError error;
  uint32_t information;
};

std::function<void(Bytes&)> set(size_t offset, std::initializer_list<uint8_t> values) {
  return [offset, bytes = std::vector<uint8_t>(values)](Bytes& pdu) {
    for (size_t i = 0; i < bytes.size(); ++i) pdu.at(offset + i) = std::byte{bytes[i]};
  };
}
void nothing(Bytes&) {}

const Wrong kWrong[] = {
    {"a command before the ICReq", When::at_first, PduType::capsule_cmd, nothing, FatalError::sequence, 0},
    {"data before the ICReq", When::at_first, PduType::h2c_data, nothing, FatalError::sequence, 0},
    {"an unknown version", When::at_first, PduType::ic_req, set(8, {1}), FatalError::unsupported_parameter, 8},
    {"a large alignment", When::at_first, PduType::ic_req, set(10, {32}), FatalError::invalid_header, 10},
    {"an ICReq that is too short", When::at_first, PduType::ic_req, set(4, {127}), FatalError::invalid_header, 4},
    {"an ICReq that is too long", When::at_first, PduType::ic_req, set(4, {129}), FatalError::invalid_header, 4},
    {"a second ICReq", When::after_ic_req, PduType::ic_req, nothing, FatalError::sequence, 0},
    {"an unknown type", When::after_ic_req, PduType::capsule_cmd, set(0, {0xff}), FatalError::invalid_header, 0},
    {"a type of ours", When::after_ic_req, PduType::capsule_cmd, set(0, {5}), FatalError::invalid_header, 0},
    {"unknown flags", When::after_ic_req, PduType::capsule_cmd, set(1, {0x80}), FatalError::invalid_header, 1},
    {"a digest that wasn't agreed", When::after_ic_req, PduType::capsule_cmd, set(1, {1}), FatalError::invalid_header,
     1},
    {"a short header", When::after_ic_req, PduType::capsule_cmd, set(2, {71}), FatalError::invalid_header, 2},
    {"no length", When::after_ic_req, PduType::capsule_cmd, set(4, {0, 0, 0, 0}), FatalError::invalid_header, 4},
    {"a huge length", When::after_ic_req, PduType::capsule_cmd, set(4, {0xff, 0xff, 0xff, 0xff}),
     FatalError::invalid_header, 4},
    {"data where none is", When::after_ic_req, PduType::capsule_cmd, set(4, {76}), FatalError::invalid_header, 3},
    {"last words that are too long", When::after_ic_req, PduType::h2c_term_req, set(4, {153}),
     FatalError::invalid_header, 4},
    {"last words that are too short", When::after_ic_req, PduType::h2c_term_req, set(4, {23}),
     FatalError::invalid_header, 4},
    {"data that nobody asked for", When::after_ic_req, PduType::h2c_data, nothing, FatalError::sequence, 10},
    {"the same on an I/O queue", When::on_io_queue, PduType::h2c_data, set(10, {0xfe, 0xff}), FatalError::sequence, 10},
    {"a wrong tag", When::asked_for_data, PduType::h2c_data, set(11, {0x77}), FatalError::sequence, 10},
    {"another command's data", When::asked_for_data, PduType::h2c_data, set(8, {0x77}), FatalError::invalid_header, 8},
    {"data beyond the transfer", When::asked_for_data, PduType::h2c_data, set(12, {0, 0x10}), FatalError::out_of_range,
     12},
    {"a length that isn't the PDU's", When::asked_for_data, PduType::h2c_data, set(16, {0, 1}),
     FatalError::invalid_header, 16},
    {"more data than we take at once", When::asked_for_data, PduType::h2c_data, set(4, {0, 0, 0, 0x10}),
     FatalError::limit_exceeded, 4},
    {"no data at all", When::asked_for_data, PduType::h2c_data, set(4, {24, 0, 0, 0}), FatalError::invalid_header, 4},
    {"no end", When::asked_for_data, PduType::h2c_data, set(1, {0}), FatalError::invalid_header, 1},
};

class HostileHost : public ::testing::Test {
 protected:
  Bytes right_pdu(PduType type, const TestHost& host, const DataHeader& asked) {
    Bytes header;
    if (type == PduType::ic_req) {
      append(header, IcReq{.common = {.type = type, .hlen = 128, .plen = 128}});
      return header;
    }
    if (type == PduType::h2c_term_req) return to_bytes(TermReq{.common = {.type = type, .hlen = 24, .plen = 24}});
    if (type == PduType::capsule_cmd) {
      append(header, CapsuleCmd{.common = {.type = type}, .command = admin_command(Admin::keep_alive)});
      return host.pack(header, {});
    }
    append(header, DataHeader{.common = {.type = type, .flags = PduFlags::last},
                              .cid = asked.cid,
                              .ttag = asked.ttag,
                              .offset = 0,
                              .length = 4096});
    return host.pack(header, Bytes(4096));
  }

  // Brings a host to that point; the I/O queue is given an R2T if one is wanted.
  std::unique_ptr<TestHost> come_to(When when, DataHeader& asked) {
    if (when == When::at_first) return rig.host();
    if (when == When::after_ic_req) {
      auto host = rig.host();
      EXPECT_TRUE(rig.run(&TestHost::start, host.get()));
      return host;
    }
    queues = rig.connect();
    if (when == When::asked_for_data) {
      (void)rig.run(&TestHost::post, queues.io.get(), nvm_command(Nvm::write, 2, 0, 1),
                    TestHost::Data{.out = Bytes(4096), .in_capsule = false});
      asked = rig.run(&TestHost::next, queues.io.get())->as<DataHeader>();
      EXPECT_EQ(asked.common.type, PduType::r2t);
    }
    return std::move(queues.io);
  }

  Rig rig;
  Rig::Queues queues;
};

TEST_F(HostileHost, GetsTheRightErrorAndIsCutOff) {
  auto innocent = rig.connect();
  for (const Wrong& wrong : kWrong) {
    SCOPED_TRACE(wrong.what);
    DataHeader asked;
    auto host = come_to(wrong.when, asked);
    Bytes pdu = right_pdu(wrong.type, *host, asked);
    wrong.change(pdu);
    (void)rig.run(&TestHost::send, host.get(), pdu);
    const auto answer = rig.run(&TestHost::next, host.get());
    ASSERT_TRUE(answer.has_value());
    ASSERT_EQ(answer->type(), PduType::c2h_term_req);
    const auto request = answer->as<TermReq>();
    EXPECT_EQ(request.error, static_cast<uint16_t>(wrong.error));
    EXPECT_EQ(request.information, wrong.information);
    // What we say was wrong follows.
    EXPECT_TRUE(std::ranges::equal(std::span(answer->bytes).subspan(sizeof request, 8), std::span(pdu).first(8)));
    EXPECT_EQ(rig.run(&TestHost::next, host.get()), std::nullopt);
    host.reset();
    queues = {};
    EXPECT_EQ(rig.call(*innocent.io, nvm_command(Nvm::read, 1, 0, 1), {.wanted = 512}).status, 0);
  }
  rig.loop.advance(seconds(2));
  for (int i = 0; i < 10; ++i) rig.loop.advance(milliseconds(1));
  EXPECT_EQ(rig.servers[0]->connections(), 2U);
  EXPECT_EQ(rig.pool.free_bytes(), rig.pool.total_bytes());
}

TEST_F(HostileHost, LeavesNothingBehindHoweverOftenItComes) {
  const auto rounds = static_cast<int>(100'000 / std::size(kWrong)) + 1;
  size_t before = 0;
  for (int round = -20; round < rounds; ++round) {
    if (round == 0) before = ::mallinfo2().uordblks;  // by now all that is kept for reuse is there
    for (const Wrong& wrong : kWrong) {
      DataHeader asked;
      auto host = come_to(wrong.when, asked);
      Bytes pdu = right_pdu(wrong.type, *host, asked);
      wrong.change(pdu);
      (void)rig.run(&TestHost::send, host.get(), pdu);
      host->close();
      queues = {};
    }
    for (int i = 0; i < 5; ++i) rig.loop.advance(milliseconds(1));
    ASSERT_EQ(rig.servers[0]->connections(), 0U);
  }
  EXPECT_LT(::mallinfo2().uordblks, before + 65536);
}

TEST_F(HostileHost, LateDataOfAFinishedCommandIsntTakenForAnothers) {
  DataHeader asked;
  auto host = come_to(When::asked_for_data, asked);
  const Bytes data = right_pdu(PduType::h2c_data, *host, asked);
  (void)rig.run(&TestHost::send, host.get(), data);
  EXPECT_EQ(rig.run(&TestHost::next, host.get())->type(), PduType::capsule_resp);
  (void)rig.run(&TestHost::post, host.get(), nvm_command(Nvm::write, 2, 0, 1),
                TestHost::Data{.out = Bytes(4096), .in_capsule = false});
  EXPECT_EQ(rig.run(&TestHost::next, host.get())->type(), PduType::r2t);
  (void)rig.run(&TestHost::send, host.get(), data);
  EXPECT_EQ(rig.run(&TestHost::next, host.get())->type(), PduType::c2h_term_req);
}

TEST_F(HostileHost, WrongDigests) {
  queues = rig.connect({.digests = {true, true}});
  const auto flip = [](Bytes pdu, size_t at) {
    pdu.at(at) ^= std::byte{1};
    return pdu;
  };
  Bytes header;
  Command command = nvm_command(Nvm::write, 2, 0, 1);
  command.data = {.address = 0, .length = 4096, .type = SglDescriptor::in_capsule};
  append(header, CapsuleCmd{.common = {.type = PduType::capsule_cmd}, .command = command});
  const Bytes pdu = queues.io->pack(header, Bytes(4096));
  // Data: the command fails, and may be repeated.
  (void)rig.run(&TestHost::send, queues.io.get(), flip(pdu, 100));
  const auto failed = rig.run(&TestHost::next, queues.io.get())->as<CapsuleResp>().completion;
  EXPECT_EQ(failed.status, status::transport_error.wire());
  (void)rig.run(&TestHost::send, queues.io.get(), pdu);
  EXPECT_EQ(rig.run(&TestHost::next, queues.io.get())->as<CapsuleResp>().completion.status, 0);
  // A header: nobody knows where the next one begins.
  (void)rig.run(&TestHost::send, queues.io.get(), flip(pdu, 20));
  EXPECT_EQ(rig.run(&TestHost::next, queues.io.get())->as<TermReq>().error,
            static_cast<uint16_t>(FatalError::header_digest));
}

// P11: whichever PDU of a transfer is damaged, nothing of it is written, and the command may be repeated.
TEST_F(HostileHost, AWrongDigestOfDataThatWasAskedFor) {
  queues = rig.connect({.digests = {true, true}});
  const Bytes data = pattern(3 * 4096, 1);
  const auto write = [&](uint32_t damaged, size_t from_end) {
    (void)rig.run(&TestHost::post, queues.io.get(), nvm_command(Nvm::write, 2, 0, 3),
                  TestHost::Data{.out = data, .in_capsule = false});
    DataHeader header = rig.run(&TestHost::next, queues.io.get())->as<DataHeader>();
    for (uint32_t part = 0; part < 3; ++part) {
      header.common = {.type = PduType::h2c_data, .flags = part == 2 ? PduFlags::last : uint8_t{0}};
      header.offset = part * 4096;
      header.length = 4096;
      Bytes pdu = queues.io->pack(to_bytes(header), std::span(data).subspan(header.offset, 4096));
      if (part == damaged) pdu.at(pdu.size() - from_end) ^= std::byte{1};
      (void)rig.run(&TestHost::send, queues.io.get(), pdu);
    }
    return rig.run(&TestHost::next, queues.io.get())->as<CapsuleResp>().completion.status.get();
  };
  const auto stored = std::span(rig.volume(2).bytes()).first(data.size());
  for (const uint32_t damaged : {0U, 1U, 2U}) {
    EXPECT_EQ(write(damaged, 1), status::transport_error.wire());    // the digest
    EXPECT_EQ(write(damaged, 100), status::transport_error.wire());  // the data
  }
  EXPECT_TRUE(std::ranges::equal(stored, Bytes(data.size())));
  EXPECT_EQ(write(3, 0), 0);
  EXPECT_TRUE(std::ranges::equal(stored, data));
}

// An H2CTermReq has no digests whatever was agreed, may bring a header of ours along, and isn't answered.
TEST_F(HostileHost, EndsTheConnectionWithAnErrorOfItsOwn) {
  const Counter& ended = rig.registry.counter("nvmf_connections_closed_total", "", "reason=\"host_error\"");
  for (const bool digests : {false, true}) {
    for (const uint32_t bytes : {24U, 48U, kMaxTermReq}) {
      const uint64_t before = ended.value();
      queues = rig.connect({.digests = {digests, digests}});
      (void)rig.run(&TestHost::post, queues.io.get(), nvm_command(Nvm::write, 2, 0, 1),
                    TestHost::Data{.out = Bytes(4096), .in_capsule = false});
      EXPECT_EQ(rig.run(&TestHost::next, queues.io.get())->type(), PduType::r2t);
      Bytes pdu = to_bytes(TermReq{.common = {.type = PduType::h2c_term_req, .hlen = 24, .plen = bytes},
                                   .error = static_cast<uint16_t>(FatalError::invalid_header)});
      pdu.resize(bytes);
      (void)rig.run(&TestHost::send, queues.io.get(), pdu);
      EXPECT_EQ(rig.run(&TestHost::next, queues.io.get()), std::nullopt);
      EXPECT_EQ(rig.call(*queues.admin, admin_command(Admin::keep_alive)).status, 0);
      EXPECT_EQ(ended.value(), before + 1);
      EXPECT_EQ(rig.pool.free_bytes(), rig.pool.total_bytes());
    }
  }
}

TEST_F(HostileHost, MoreCommandsThanItsQueueHasRoomFor) {
  queues = rig.connect({.entries = 4});
  for (int i = 0; i < 5; ++i) {
    (void)rig.run(&TestHost::post, queues.io.get(), nvm_command(Nvm::write, 2, 0, 1),
                  TestHost::Data{.out = Bytes(4096), .in_capsule = false});
  }
  for (int i = 0; i < 4; ++i) EXPECT_EQ(rig.run(&TestHost::next, queues.io.get())->type(), PduType::r2t);
  EXPECT_EQ(rig.run(&TestHost::next, queues.io.get())->type(), PduType::c2h_term_req);
}

Task<void> send_all(TestHost* host, Bytes bytes, bool* sent) {
  if (co_await host->send(std::move(bytes))) *sent = true;
}

// Answers that it doesn't take would fill the memory: 72 bytes ask for 4 KiB, and anybody may ask for discovery.
TEST_F(HostileHost, AsksAndTakesNoAnswers) {
  auto host = rig.host();
  EXPECT_EQ(rig.run(&TestHost::connect_and_enable, host.get(), std::string(kDiscoveryNqn)).status, 0);
  Command command = admin_command(Admin::identify, 1);
  command.data = {.address = 0, .length = 4096, .type = SglDescriptor::transport};
  const Bytes one = host->pack(to_bytes(CapsuleCmd{.common = {.type = PduType::capsule_cmd}, .command = command}), {});
  Bytes many;  // more than is on its way at once
  for (int i = 0; i < 20'000; ++i) many.insert(many.end(), one.begin(), one.end());
  bool sent = false;
  Scope scope(rig.loop);
  scope.spawn(&send_all, host.get(), std::move(many), &sent);
  for (int i = 0; i < 100; ++i) rig.loop.advance(milliseconds(10));
  EXPECT_FALSE(sent);
  EXPECT_EQ(rig.servers[0]->connections(), 1U);
  rig.loop.advance(seconds(60));
  for (int i = 0; i < 10; ++i) rig.loop.advance(milliseconds(1));
  EXPECT_EQ(rig.servers[0]->connections(), 0U);
  host->close();
  rig.run(&Scope::join, &scope);
}

TEST_F(HostileHost, SaysNothing) {
  auto mute = rig.host();
  auto half = rig.host();
  EXPECT_TRUE(rig.run(&TestHost::start, half.get()));
  rig.loop.advance(seconds(16));
  rig.loop.advance(milliseconds(1));
  EXPECT_EQ(rig.servers[0]->connections(), 0U);
}

TEST_F(HostileHost, StopsInTheMidstOfItsData) {
  DataHeader asked;
  auto host = come_to(When::asked_for_data, asked);
  const Bytes data = right_pdu(PduType::h2c_data, *host, asked);
  const auto half = data.begin() + 2000;
  (void)rig.run(&TestHost::send, host.get(), Bytes(data.begin(), half));
  rig.loop.advance(seconds(59));
  EXPECT_EQ(rig.servers[0]->connections(), 2U);
  // The rest comes when time is up.
  (void)rig.run(&TestHost::send, host.get(), Bytes(half, data.end() - 1));
  rig.loop.advance(seconds(2));
  for (int i = 0; i < 10; ++i) rig.loop.advance(milliseconds(1));
  EXPECT_EQ(rig.servers[0]->connections(), 1U);
  EXPECT_EQ(rig.pool.free_bytes(), rig.pool.total_bytes());
}

// At every point of a write, for each of its bytes.
TEST_F(HostileHost, IsGoneAtAnyPoint) {
  auto innocent = rig.connect();
  Bytes header;
  Command command = nvm_command(Nvm::write, 1, 0, 1);
  command.data = {.address = 0, .length = 512, .type = SglDescriptor::in_capsule};
  append(header, CapsuleCmd{.common = {.type = PduType::capsule_cmd}, .command = command});
  for (size_t size = 0; size <= 72 + 512; size += 7) {
    auto short_lived = rig.connect();
    Bytes pdu = short_lived.io->pack(header, Bytes(512));
    pdu.resize(size);
    if (size > 0) (void)rig.run(&TestHost::send, short_lived.io.get(), pdu);
    if (size % 2 == 0) rig.loop.run_ready_only();
    short_lived.io->close();
  }
  for (int i = 0; i < 10; ++i) rig.loop.advance(milliseconds(1));
  EXPECT_EQ(rig.servers[0]->connections(), 2U);
  EXPECT_EQ(rig.pool.free_bytes(), rig.pool.total_bytes());
}

}  // namespace
}  // namespace cairn::nvmf
