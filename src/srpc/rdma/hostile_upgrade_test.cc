// Peers that break the rules of an upgrade.
#include <gtest/gtest.h>

#include <cerrno>
#include <cstring>
#include <span>
#include <string_view>
#include <vector>

#include "srpc/rdma/testing/connection_end.h"
#include "srpc/rdma/testing/upgrade_pair.h"
#include "srpc/testing/raw_peer.h"

namespace cairn::srpc::rdma {
namespace {

using namespace testing;
using namespace srpc::testing;

QpAddress honest_address() {
  QpAddress address;
  address.link_layer = 2;
  address.qpn = 0x1234;
  address.psn = 7;
  address.slot_bytes = 4096;
  address.gid[10] = address.gid[11] = 0xff;
  address.gid[12] = 10;
  address.gid[15] = 77;
  address.slots = 32;
  address.mtu = 1024;
  address.reads = 16;
  return address;
}

class HostileUpgrade : public UpgradeTest {
 protected:
  Bytes offer(const QpAddress& from = honest_address()) {
    return encode_message({.kind = Kind::upgrade_offer}, as_bytes(from));
  }
  Bytes switch_message(uint16_t status = 0, std::string_view text = "") {
    return encode_message({.kind = Kind::upgrade_switch, .status = status}, std::as_bytes(std::span(text)));
  }
  // A client that has said hello and names RDMA.
  RawPeer greeted(uint64_t features = kFeatureRdma) {
    RawPeer peer = RawPeer::connect(address.port());
    EXPECT_TRUE(peer.send(hello_message(kAnyPollGroup, features)));
    EXPECT_TRUE(peer.receive());
    return peer;
  }
};

TEST_F(HostileUpgrade, ClientsAreClosedAndNobodyElseNotices) {
  start();
  Channel& channel = connect();
  wait_for(channel, "rdma");
  QpAddress no_qp = honest_address();
  no_qp.qpn = 0;
  QpAddress huge_slots = honest_address();
  huge_slots.slots = 0xffff;
  QpAddress odd_mtu = honest_address();
  odd_mtu.mtu = 1000;
  const Bytes short_offer = encode_message({.kind = Kind::upgrade_offer}, Bytes(sizeof(QpAddress) - 1));
  const Bytes answer = encode_message({.kind = Kind::upgrade_answer}, as_bytes(honest_address()));
  const Bytes ping = encode_message({.kind = Kind::ping});
  const struct {
    const char* what;
    Bytes said;
    uint64_t features = kFeatureRdma;
  } cases[] = {
      {"too short", short_offer},
      {"no queue pair", offer(no_qp)},
      {"more slots than there may be", offer(huge_slots)},
      {"an MTU that is none", offer(odd_mtu)},
      {"not agreed", offer(), 0},
      {"twice", offer() + offer()},
      {"an answer from a client", answer},
      {"a switch without an offer", switch_message()},
      {"given up without an offer", switch_message(13, "no")},
      {"a switch before the proof", offer() + switch_message()},
      {"a switch that isn't the last", offer() + switch_message() + ping},
      {"a switch with something in it", offer() + switch_message(0, "x")},
      {"given up twice", offer() + switch_message(13, "no") + switch_message(13, "no")},
  };
  for (const auto& c : cases) {
    SCOPED_TRACE(c.what);
    RawPeer peer = greeted(c.features);
    ASSERT_TRUE(peer.send(c.said));
    EXPECT_EQ(peer.goodbye(), CloseReason::bad_sequence);
    EXPECT_TRUE(peer.ends());
    EXPECT_EQ(echo(channel, 5, 10'000), 0);
  }
  EXPECT_EQ(transport(channel), "rdma");
  wait_until([&] { return there->verbs.objects().queue_pairs == 1; });
}

TEST_F(HostileUpgrade, OffersOfAnotherKindAreRefusedAndTheConnectionGoesOn) {
  start({.retry = {.first = {}, .most = {}}});  // as often as it likes
  QpAddress newer = honest_address();
  newer.version = 200;
  QpAddress infiniband = honest_address();
  infiniband.link_layer = 1;
  for (const QpAddress& from : {newer, infiniband}) {
    RawPeer peer = greeted();
    for (int i = 0; i < 3; ++i) {
      ASSERT_TRUE(peer.send(offer(from)));
      auto answer = peer.receive();
      ASSERT_TRUE(answer);
      EXPECT_EQ(answer->header.kind, Kind::upgrade_answer);
      EXPECT_EQ(errc_from_wire(answer->header.status), Errc::unsupported) << answer->text();
    }
    ASSERT_TRUE(peer.send(encode_message({.kind = Kind::ping, .request_id = 9})));
    auto pong = peer.receive();
    ASSERT_TRUE(pong);
    EXPECT_EQ(pong->header.kind, Kind::pong);
  }
}

// Each offer costs a queue pair, so there are not as many as a client likes.
TEST_F(HostileUpgrade, WhoOffersAgainAndAgainIsMadeToWait) {
  start({.retry = {.first = seconds(1000), .most = seconds(1000)}});
  QpAddress infiniband = honest_address();
  infiniband.link_layer = 1;
  const struct {
    const char* what;
    Bytes first;
    uint16_t status;
    Bytes then;
  } cases[] = {
      {"given up by the client", offer(), 0, switch_message(13, "no")},
      {"refused", offer(infiniband), static_cast<uint16_t>(Errc::unsupported), {}},
  };
  for (const auto& c : cases) {
    SCOPED_TRACE(c.what);
    RawPeer peer = greeted();
    ASSERT_TRUE(peer.send(c.first));
    auto answer = peer.receive();
    ASSERT_TRUE(answer);
    EXPECT_EQ(answer->header.status, c.status);
    ASSERT_TRUE(peer.send(c.then));
    wait_until([&] { return there->verbs.objects().queue_pairs == 0; });

    there->verbs.fail_call(1, ENOMEM, Verb::create_qp);
    const uint64_t before = there->fallbacks("peer");
    for (int i = 0; i < 100; ++i) {
      ASSERT_TRUE(peer.send(offer()));
      answer = peer.receive();
      ASSERT_TRUE(answer);
      EXPECT_EQ(answer->header.kind, Kind::upgrade_answer);
      EXPECT_EQ(errc_from_wire(answer->header.status), Errc::busy) << answer->text();
    }
    EXPECT_FALSE(there->verbs.failed_call()) << "another queue pair was made";
    there->verbs.fail_call(0, 0);  // never
    EXPECT_GE(there->fallbacks("peer"), before + 100);
    ASSERT_TRUE(peer.send(encode_message({.kind = Kind::ping, .request_id = 9})));
    auto pong = peer.receive();
    ASSERT_TRUE(pong);
    EXPECT_EQ(pong->header.kind, Kind::pong);
  }
}

// Its queue pair exists only on paper.
TEST_F(HostileUpgrade, AClientThatVanishesMidway) {
  start();
  for (int i = 0; i < 20; ++i) {
    RawPeer peer = greeted();
    ASSERT_TRUE(peer.send(offer()));
    auto answer = peer.receive();
    ASSERT_TRUE(answer);
    EXPECT_EQ(answer->header.status, 0U);
    if (i % 3 == 0) ASSERT_TRUE(peer.send(switch_message(13, "no")));
    if (i % 2 == 0) peer.reset();
  }
  wait_until([&] { return there->verbs.objects().queue_pairs == 0; });
  Channel& channel = connect();
  wait_for(channel, "rdma");
  EXPECT_EQ(echo(channel, 10, 10'000), 0);
}

// Only who knows the token that the client was told gets through to the queue pair, and once.
TEST_F(HostileUpgrade, StrangersAtTheConnectionManager) {
  start();
  QpAddress wish = honest_address();
  wish.flags = QpAddress::kManageable | QpAddress::kManaged;
  RawPeer peer = greeted();
  ASSERT_TRUE(peer.send(offer(wish)));
  auto answer = peer.receive();
  ASSERT_TRUE(answer && answer->metadata.size() == sizeof(QpAddress));
  QpAddress told;
  std::memcpy(&told, answer->metadata.data(), sizeof told);
  ASSERT_TRUE(told.has(QpAddress::kManaged));

  FakeHost& verbs = fabric.add_host();
  verbs.add_device({.name = "fake9", .address = "10.0.9.9"});
  FakeConnectionManager manager(verbs);
  const auto ask = [&](std::span<const std::byte> said) -> VerbResult<void> {
    ConnectionEnd end(verbs, manager);
    EXPECT_TRUE(end.open());
    EXPECT_TRUE(end.make_id());
    EXPECT_TRUE(end.id->resolve_address({}, address_of(told.gid, told.port), seconds(1)));
    EXPECT_TRUE(end.expect(CmEvent::Kind::address_resolved));
    EXPECT_TRUE(end.id->resolve_route(seconds(1)));
    EXPECT_TRUE(end.expect(CmEvent::Kind::route_resolved));
    end.make_queue_pair();
    EXPECT_TRUE(end.id->ready(*end.qp, {}));
    EXPECT_TRUE(end.id->connect(*end.qp, {.private_data = said}));
    auto answered = end.expect(CmEvent::Kind::connect_response);
    end.close();
    return answered;
  };
  const auto token = std::as_bytes(std::span(told.token.bytes));
  const Id128 guessed{{1, 2, 3}};
  EXPECT_EQ(ask({}).error().error, ECONNREFUSED);
  EXPECT_EQ(ask(token.first(15)).error().error, ECONNREFUSED);
  EXPECT_EQ(ask(std::as_bytes(std::span(guessed.bytes))).error().error, ECONNREFUSED);
  EXPECT_TRUE(ask(token));
  EXPECT_EQ(ask(token).error().error, ECONNREFUSED);
  EXPECT_EQ(verbs.objects().total(), 0);
}

// A server of which only the socket is real.
class HostileUpgradeServer : public HostileUpgrade {
 protected:
  void SetUp() override {
    start();
    address = raw.address();
  }
  // What the client does after the server's hello and `said` as the answer to its offer: the reason of its goodbye.
  CloseReason against(const std::vector<Bytes>& said) {
    Channel& channel = connect();
    RawPeer peer = raw.accept();
    EXPECT_TRUE(peer.receive());
    HelloReplyBody body;
    body.version = kVersionMax;
    body.poll_groups = 1;
    body.credits = 16;
    body.features = kFeatureRdma;
    body.byte_credits = 1 << 20;
    body.max_calls = 16;
    body.max_data = 1 << 20;
    EXPECT_TRUE(peer.send(encode_message({.kind = Kind::hello_reply}, as_bytes(body))));
    auto offered = peer.receive();
    EXPECT_TRUE(offered && offered->header.kind == Kind::upgrade_offer);
    for (const Bytes& message : said) EXPECT_TRUE(peer.send(message));
    const CloseReason reason = peer.goodbye();
    close(channel);
    return reason;
  }
  RawListener raw;
};

TEST_F(HostileUpgradeServer, IsLeft) {
  const auto answer = [](const QpAddress& from) {
    return encode_message({.kind = Kind::upgrade_answer}, as_bytes(from));
  };
  QpAddress nonsense = honest_address();
  nonsense.slot_bytes = 1;
  const Bytes refused = encode_message({.kind = Kind::upgrade_answer, .status = 13});
  EXPECT_EQ(against({answer(nonsense)}), CloseReason::bad_sequence);
  EXPECT_EQ(against({encode_message({.kind = Kind::upgrade_answer}, Bytes(5))}), CloseReason::bad_sequence);
  EXPECT_EQ(against({offer()}), CloseReason::bad_sequence);
  EXPECT_EQ(against({switch_message()}), CloseReason::bad_sequence);
  EXPECT_EQ(against({switch_message(13, "no")}), CloseReason::bad_sequence);
  EXPECT_EQ(against({refused, refused}), CloseReason::bad_sequence);
  EXPECT_EQ(against({answer(honest_address()), switch_message()}), CloseReason::bad_sequence);
  EXPECT_EQ(against({answer(honest_address()), answer(honest_address())}), CloseReason::bad_sequence);
}

}  // namespace
}  // namespace cairn::srpc::rdma
