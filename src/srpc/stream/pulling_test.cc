// A connection with more to pull than it may have under way: it is left unread, and read again. The stream is a fake
// whose transfers end when the test says so, and which like a queue pair tells nothing to who doesn't want to hear.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstring>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/metrics.h"
#include "mem/arena.h"
#include "mem/pool.h"
#include "reactor/scope.h"
#include "reactor/testing/test_loop.h"
#include "srpc/stream/stream_endpoint.h"
#include "srpc/testing/direct_request.h"

namespace cairn::srpc::stream {
namespace {

using namespace srpc::testing;

struct LateStream final : ByteStream, OneSided {
  // Outlives the stream.
  struct Wire {
    StreamEvents* events = nullptr;
    Bytes unread;
    bool receiving = true;
    bool failed = false;
    std::deque<std::unique_ptr<Transfer>> under_way;

    // What there is to learn, if somebody wants to hear it.
    void tell() {
      if (receiving && (!unread.empty() || failed)) events->on_receivable();
    }
    void arrive(const Bytes& bytes) {
      unread.insert(unread.end(), bytes.begin(), bytes.end());
      tell();
    }
    void end_oldest(bool ok) {
      const auto transfer = std::move(under_way.front());
      under_way.pop_front();
      transfer->done(ok);
    }
  };

  explicit LateStream(Wire& w) : wire(w) {}
  void start(StreamEvents& events) override { wire.events = &events; }
  Moved receive(std::span<iovec> vectors) override {
    if (wire.failed) return {Moved::How::failed, 0, "the link is lost"};
    if (wire.unread.empty()) return {Moved::How::would_block};
    const size_t n = std::min(wire.unread.size(), vectors[0].iov_len);
    std::memcpy(vectors[0].iov_base, wire.unread.data(), n);
    wire.unread.erase(wire.unread.begin(), wire.unread.begin() + static_cast<ptrdiff_t>(n));
    return {Moved::How::some, n, {}, true};
  }
  Moved send(std::span<iovec>) override { return {Moved::How::would_block}; }
  void set_receiving(bool wanted) override { wire.receiving = wanted; }
  void want_flush() override {}
  void shutdown_send() override {}
  const std::string& peer() const override { return name_; }
  OneSided* one_sided() override { return this; }

  Role role() const override { return Role::server; }
  bool name(const mem::BufChain&, size_t, std::vector<RemotePiece>&) override { return false; }
  void keep(std::vector<mem::BufChain>&&) override {}
  void begin(std::unique_ptr<Transfer> transfer) override { wire.under_way.push_back(std::move(transfer)); }
  bool checked() const override { return false; }

  Wire& wire;
  std::string name_ = "late";
};

class PullingTest : public ::testing::Test, private EndpointEvents {
 protected:
  PullingTest() : arena(*mem::Arena::create(size_t{2} << 20)), pool(loop, registry, arena.memory(), 0), scope(loop) {
    const auto block = pool.try_alloc(mem::kMaxBlock);
    for (size_t at = 0; at < kMaxData; at += mem::kMaxBlock) room.append(*block);
    endpoint.emplace(StreamEndpoint::Context{.loop = loop, .pool = pool, .scope = scope},
                     std::make_unique<LateStream>(wire));
    endpoint->start(*this);
    endpoint->limit_data(kMaxData);
  }
  // All land in the same memory: what is in it doesn't matter here.
  mem::BufChain memory_for(const Header& header) override { return room.slice(0, header.data_bytes); }
  void on_message(Incoming& message) override {
    ++messages;
    EXPECT_TRUE(message.header.kind == Kind::ping || message.data.size() == message.header.data_bytes);
    sizes.push_back(message.data.size());
  }
  void on_closed(const Close& why) override { closed = why; }

  static Bytes largest_request() {
    const RemotePiece piece{.address = 0, .bytes = static_cast<uint32_t>(kMaxData), .key = 0};
    return direct_request(memory_block({piece}, {}), static_cast<uint32_t>(kMaxData));
  }
  void fill() {
    for (size_t bytes = 0; bytes < MovedPayload::kMaxPulling; bytes += kMaxData) wire.arrive(largest_request());
    ASSERT_EQ(wire.under_way.size(), kMost);
    ASSERT_FALSE(wire.receiving);
  }
  static constexpr size_t kMost = MovedPayload::kMaxPulling / kMaxData;

  TestLoop loop;
  Registry registry;
  mem::Arena arena;
  mem::Pool pool;
  Scope scope;
  mem::BufChain room;
  LateStream::Wire wire;
  size_t messages = 0;
  std::vector<size_t> sizes;
  std::optional<Close> closed;
  std::optional<StreamEndpoint> endpoint;
};

TEST_F(PullingTest, PayloadInTheStreamDoesNotOvertakeAPull) {
  const Header header{.data_bytes = 4096, .request_id = 2};
  Bytes small(header.message_bytes());
  encode_header(header, small);
  const Le32 crc = crc32c(std::span(small).last(4096));
  std::memcpy(small.data() + kHeaderBytes, &crc, sizeof crc);
  for (const Bytes& request : {largest_request(), small, largest_request()}) wire.arrive(request);
  EXPECT_EQ(messages, 0U);
  wire.end_oldest(true);
  EXPECT_EQ(sizes, (std::vector<size_t>{kMaxData, 4096}));
  wire.end_oldest(true);
  wire.arrive(small);
  EXPECT_EQ(messages, 4U);
}

TEST_F(PullingTest, IsReadAgainWhenThereIsRoom) {
  ASSERT_NO_FATAL_FAILURE(fill());
  wire.arrive(largest_request());
  EXPECT_EQ(wire.under_way.size(), kMost);
  // Each that ends makes room for one more, whether that waits already or comes later.
  wire.end_oldest(true);
  wire.tell();
  EXPECT_EQ(messages, 1U);
  EXPECT_EQ(wire.under_way.size(), kMost);
  EXPECT_FALSE(wire.receiving);
  wire.end_oldest(true);
  EXPECT_EQ(messages, 2U);
  EXPECT_TRUE(wire.receiving);
  wire.arrive(largest_request());
  EXPECT_EQ(wire.under_way.size(), kMost);
  EXPECT_FALSE(wire.receiving);
  while (!wire.under_way.empty()) wire.end_oldest(true);
  wire.arrive(encode_message({.kind = Kind::ping}));
  EXPECT_EQ(messages, kMost + 3);
  EXPECT_TRUE(endpoint->is_open());
}

// Several may end in one round of the device, before the first message is looked at.
TEST_F(PullingTest, IsReadAgainAfterAPause) {
  ASSERT_NO_FATAL_FAILURE(fill());
  endpoint->pause();
  while (!wire.under_way.empty()) wire.end_oldest(true);
  EXPECT_FALSE(wire.receiving);
  EXPECT_EQ(messages, 0U);
  endpoint->resume();
  EXPECT_TRUE(wire.receiving);
  loop.run_ready_only();
  EXPECT_EQ(messages, kMost);
}

// Else the connection would stand there until somebody missed it.
TEST_F(PullingTest, HearsThatTheStreamHasFailed) {
  ASSERT_NO_FATAL_FAILURE(fill());
  wire.failed = true;
  wire.tell();
  EXPECT_TRUE(endpoint->is_open());
  while (!wire.under_way.empty()) wire.end_oldest(false);
  wire.tell();
  loop.run_ready_only();
  ASSERT_TRUE(closed);
  EXPECT_EQ(closed->reason, CloseReason::connection_lost);
  EXPECT_EQ(messages, 0U);
}

}  // namespace
}  // namespace cairn::srpc::stream
