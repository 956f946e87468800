// Two reactors on threads of their own: what is for both of them.
#include "gateway/iscsi/peers.h"

#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <memory>
#include <string>
#include <string_view>

#include "base/fd.h"
#include "base/metrics.h"
#include "base/rng.h"
#include "block/testing/memory_volume.h"
#include "gateway/iscsi/pdu.h"
#include "gateway/iscsi/text.h"
#include "mem/arena.h"
#include "mem/pool.h"
#include "reactor/listener.h"

namespace cairn::iscsi {
namespace {

constexpr std::string_view kTarget = "iqn.2026-12.io.cairn:disks";

// One reactor with all that a server needs.
class Part {
 public:
  explicit Part(uint32_t index) : arena_(*mem::Arena::create(size_t{8} << 20)) {
    worker = std::make_unique<Worker>(*Reactor::create(
        {.index = index, .mode = Mode::economy, .wake_cost = microseconds(30), .rng = rng_, .registry = registry_}));
    Reactor& reactor = worker->reactor();
    pool_ = std::make_unique<mem::Pool>(reactor, registry_, arena_.memory(), 0);
    block::VolumeInfo info{.id = {}, .name = "v", .bytes = 1 << 20};
    info.id.bytes.fill(7);
    block::Target target{.name = "disks"};
    target.volumes[1] = std::make_shared<block::MemoryVolume>(reactor, *pool_, info);
    exports_.set(std::move(target));
    server = std::make_unique<Server>(
        Server::Context{
            .loop = reactor, .pool = *pool_, .registry = registry_, .exports = exports_, .secrets = secrets_},
        Options{});
    peers = std::make_unique<ReactorPeers>(reactor);
    server->set_peers(peers.get());
    scope_ = std::make_unique<Scope>(reactor);
  }

  // On the worker's thread.
  static Task<uint16_t> open(Part* part) {
    part->pool_->bind_to_this_thread();
    part->listener_ = *Listener::open(part->worker->reactor(), *Address::parse("127.0.0.1:0"), {});
    part->scope_->spawn(&Server::accept_from, part->server.get(), &part->listener_);
    co_return part->listener_.local().port();
  }
  static Task<bool> close(Part* part) {
    part->listener_.close();
    co_await part->server->stop({});
    co_await part->scope_->join();
    co_return true;
  }

 private:
  SeededRng rng_{1};
  SystemRng secrets_;
  Registry registry_;
  mem::Arena arena_;

 public:
  std::unique_ptr<Worker> worker;

 private:
  std::unique_ptr<mem::Pool> pool_;
  block::MemoryExports exports_;
  std::unique_ptr<Scope> scope_;
  Listener listener_;

 public:
  std::unique_ptr<ReactorPeers> peers;
  std::unique_ptr<Server> server;
};

// A client on the test's own thread, which it blocks.
class Client {
 public:
  Client(uint16_t port, uint64_t isid) : fd_(socket(AF_INET, SOCK_STREAM, 0)) {
    const sockaddr_in to{
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}, .sin_zero = {}};
    EXPECT_EQ(connect(fd_.get(), reinterpret_cast<const sockaddr*>(&to), sizeof to), 0);
    std::string text;
    append_text(text, "InitiatorName", "iqn.1993-08.org.debian:01:test");
    append_text(text, "TargetName", kTarget);
    send(LoginPdu{.opcode = 0x43, .flags = 0x87, .isid = isid, .cmd_sn = 1}, text);
    EXPECT_EQ(next().flags, 0x87);
  }

  template <typename Pdu>
  void send(Pdu pdu, std::string_view data = {}) {
    pdu.data_bytes = static_cast<uint32_t>(data.size());
    std::string bytes(reinterpret_cast<const char*>(&pdu), sizeof pdu);
    bytes.append(data).append(padding_of(data.size()), '\0');
    EXPECT_EQ(::send(fd_.get(), bytes.data(), bytes.size(), 0), static_cast<ssize_t>(bytes.size()));
  }
  // All zeroes: the connection has ended.
  AnswerPdu next() {
    AnswerPdu pdu;
    if (recv(fd_.get(), &pdu, sizeof pdu, MSG_WAITALL) != sizeof pdu) return {};
    data_.resize(pdu.data_bytes + padding_of(pdu.data_bytes));
    // Asked for nothing, it would wait for something.
    if (data_.empty()) return pdu;
    EXPECT_EQ(recv(fd_.get(), data_.data(), data_.size(), MSG_WAITALL), static_cast<ssize_t>(data_.size()));
    return pdu;
  }
  // TEST UNIT READY: the additional sense code, 0 if it is.
  unsigned is_ready() {
    send(ScsiCommandPdu{.opcode = 1, .flags = kFinal, .task_tag = 5, .cmd_sn = ++cmd_sn_});
    if (next().specific[1] == 0) return 0;
    return static_cast<uint8_t>(data_[14]) * 256U + static_cast<uint8_t>(data_[15]);
  }

 private:
  Fd fd_;
  std::string data_;
  uint32_t cmd_sn_ = 0;
};

TEST(IscsiPeers, SessionsAreOfTheWholeNode) {
  Part first(0);
  Part second(1);
  first.peers->add(*second.worker, *second.server);
  second.peers->add(*first.worker, *first.server);
  first.worker->start("first");
  second.worker->start("second");
  const uint16_t first_port = first.worker->call(&Part::open, &first).get();
  const uint16_t second_port = second.worker->call(&Part::open, &second).get();
  {
    Client old(first_port, 1);
    Client other(first_port, 2);
    EXPECT_EQ(other.is_ready(), 0x2900U);
    EXPECT_EQ(other.is_ready(), 0U);
    // The same initiator port, at the other reactor.
    Client again(second_port, 1);
    EXPECT_EQ(old.next().opcode, 0);
    EXPECT_EQ(other.is_ready(), 0U);
  }
  EXPECT_TRUE(first.worker->call(&Part::close, &first).get());
  EXPECT_TRUE(second.worker->call(&Part::close, &second).get());
  first.worker->stop();
  second.worker->stop();
}

}  // namespace
}  // namespace cairn::iscsi
