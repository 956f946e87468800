// Channels of several reactors on one connection.
#include "srpc/relay/relay.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <functional>
#include <future>
#include <memory>
#include <vector>

#include "srpc/server_process.h"
#include "srpc/testing/keys.h"
#include "srpc/testing/methods.h"

namespace cairn::srpc::relay {
namespace {

using namespace srpc::testing;

class SpyConnector final : public Connector {
 public:
  SpyConnector(std::unique_ptr<Connector> real, Endpoint*& latest) : real_(std::move(real)), latest_(latest) {}
  Task<Result<std::unique_ptr<Endpoint>>> connect(CancelToken token) override {
    auto endpoint = co_await real_->connect(token);
    if (endpoint) latest_ = endpoint->get();
    co_return endpoint;
  }
  const std::string& address() const override { return real_->address(); }

 private:
  std::unique_ptr<Connector> real_;
  Endpoint*& latest_;
};

class RelayTest : public ::testing::TestWithParam<Way> {
 protected:
  struct Caller {
    std::unique_ptr<ReactorHost> host;
    std::unique_ptr<Channel> channel{};
  };

  void SetUp() override {
    start_server(Address::loopback(0));
    owner_ = make_host();
    relay_ = std::make_unique<Relay>(Relay::Context{owner_->reactor(), owner_->registry(), owner_->pool(), &keys_});
    owner_->start("relay");
    for (int i = 0; i < 3; ++i) add_caller(0);
  }
  void TearDown() override {
    for (Caller& caller : callers_) close(caller);
    owner_->run(&Relay::close, relay_.get());
    // Loans of loans return in two steps.
    for (Caller& caller : callers_) caller.host->call([] {});
    server_.reset();
  }

  std::unique_ptr<ReactorHost> make_host() {
    return *ReactorHost::create({.mode = Mode::economy, .wake_cost = microseconds(50), .memory = size_t{8} << 20});
  }
  void start_server(const Address& at) {
    server_ = *ServerProcess::start(
        {.at = at, .poll_groups = 1, .mode = Mode::economy, .memory = size_t{8} << 20, .server = {.keys = &keys_}},
        [this](Server& server, ReactorHost&) { return methods_ = std::make_shared<Methods>(server); });
  }
  void add_caller(uint8_t lane) {
    Caller& caller = callers_.emplace_back(make_host());
    ReactorHost& host = *caller.host;
    host.start("caller");
    const ChannelOptions options{.poll_group = 0, .backoff_max = milliseconds(20)};
    const Destination destination{
        .address = "server", .lane = lane, .options = options, .make_connector = [this, at = server_->address()] {
          return std::make_unique<SpyConnector>(owner_->connector(at, GetParam()), endpoint_);
        }};
    caller.channel = host.call([&] {
      return std::make_unique<Channel>(host.reactor(), host.metrics(),
                                       relay_->connector(host.reactor(), host.pool(), destination), options);
    });
    EXPECT_TRUE(host.run(&Channel::wait_connected, caller.channel.get(), CancelToken()));
  }
  static void close(Caller& caller) {
    if (caller.channel) caller.host->run(&Channel::close, caller.channel.get());
    caller.channel.reset();
  }

  template <typename M>
  static Task<Result<void>> call(Caller* caller, typename M::Request meta, CancelToken cancel) {
    CO_TRY(co_await caller->channel->call<M>({.meta = meta}, {.cancel = cancel}));
    co_return Result<void>();
  }
  template <typename M>
  std::future<Result<void>> begin(size_t caller, typename M::Request meta = {}, CancelToken cancel = {}) {
    return callers_[caller].host->begin(&call<M>, &callers_[caller], meta, cancel);
  }
  // More calls than a connection has credits.
  static Task<void> echo_many(Caller* caller, uint64_t first) {
    mem::Pool& pool = caller->host->pool();
    for (uint64_t number = first; number < first + 1100; ++number) {
      const size_t size = number % 100 == 0 ? 300'000 : 10;
      mem::BufChain payload = *co_await make_payload(&pool, size);
      mem::BufChain memory = *co_await pool.alloc_chain(size, mem::Purpose::client, {});
      const std::byte* landing = memory.slices().front().data();
      const auto reply = co_await caller->channel->call<Echo>({.meta = {number, 0}, .data = payload},
                                                              {.reply_memory = std::move(memory)});
      EXPECT_TRUE(reply && reply->meta.number == number + 1 && crc_of(reply->data) == crc_of(payload));
      // Unlike the reactors of a node, these hosts have an arena each, and the server can map only the relay's.
      if (reply && size > kBulkBytes && GetParam() == Way::tcp) EXPECT_EQ(reply->data.slices().front().data(), landing);
    }
  }

  int64_t connections() const { return server_->host(0).registry().gauge("srpc_server_connections", "").value(); }
  void wait_on_server(const std::function<bool()>& done) {
    for (int i = 0; i < 20'000 && !server_->host(0).call(done); ++i) ::usleep(1000);
    EXPECT_TRUE(server_->host(0).call(done));
  }

  const KeyRing keys_{keys_of({1})};
  std::shared_ptr<Methods> methods_;
  std::unique_ptr<ServerProcess> server_;
  std::vector<Caller> callers_;
  std::unique_ptr<ReactorHost> owner_;
  std::unique_ptr<Relay> relay_;
  Endpoint* endpoint_ = nullptr;  // of the latest connection
};
INSTANTIATE_TEST_SUITE_P(Transports, RelayTest, ::testing::Values(Way::tcp, Way::shm));

TEST_P(RelayTest, EachCallerGetsItsRepliesInItsOwnMemory) {
  std::vector<std::future<void>> running;
  running.reserve(callers_.size());
  for (Caller& caller : callers_) running.push_back(caller.host->begin(&echo_many, &caller, 10'000 * running.size()));
  for (auto& one : running) one.get();
  EXPECT_EQ(connections(), 1);
  EXPECT_EQ(begin<Fail>(0, {static_cast<uint16_t>(Errc::no_space)}).get().code(), Errc::no_space);
}

TEST_P(RelayTest, EachLaneHasAConnectionWhileItIsUsed) {
  add_caller(1);
  EXPECT_EQ(connections(), 2);
  for (size_t i = 1; i < callers_.size(); ++i) close(callers_[i]);
  wait_on_server([this] { return connections() == 1; });
  EXPECT_TRUE(begin<Echo>(0).get());
}

TEST_P(RelayTest, ACallerCancelsOnlyItsOwnCalls) {
  CancelSource source;
  auto cancelled = begin<Hang>(0, {}, source);
  auto closed = begin<Hang>(1);
  wait_on_server([this] { return methods_->hanging == 2; });
  callers_[0].host->call([&] { source.cancel(); });
  EXPECT_EQ(cancelled.get().code(), Errc::cancelled);
  wait_on_server([this] { return methods_->hung == 1; });
  close(callers_[1]);
  EXPECT_EQ(closed.get().code(), Errc::closed);
  wait_on_server([this] { return methods_->hung == 2; });
  EXPECT_TRUE(begin<Echo>(2).get());
}

TEST_P(RelayTest, OnlyIdempotentCallsAreSentAgainAfterALostConnection) {
  methods_->holds_calls = true;
  auto once = begin<Echo>(0);
  auto idempotent = begin<Again>(1);
  wait_on_server([this] { return methods_->echoes == 2; });
  owner_->call([this] { endpoint_->close({CloseReason::connection_lost, "the network has failed"}); });
  EXPECT_EQ(once.get().code(), Errc::closed);
  methods_->holds_calls = false;
  EXPECT_TRUE(idempotent.get());
  wait_on_server([this] { return methods_->echoes == 3; });
}

TEST_P(RelayTest, CallsWaitForAServerThatRestarts) {
  const Address at = server_->address();
  server_.reset();
  auto waiting = begin<Again>(0);
  start_server(at);
  EXPECT_TRUE(waiting.get());
}

}  // namespace
}  // namespace cairn::srpc::relay
