// What TLS sessions leave behind: nothing, neither of ours nor of OpenSSL's, however their handshake ended.
#include <gtest/gtest.h>
#include <malloc.h>

#include <cstddef>
#include <memory>
#include <utility>

#include "base/metrics.h"
#include "srpc/testing/byte_pipe.h"
#include "srpc/testing/keys.h"
#include "srpc/testing/manual_loop.h"
#include "srpc/tls/tls_context.h"
#include "srpc/tls/tls_stream.h"

namespace cairn::srpc::tls {
namespace {

using namespace srpc::testing;

struct Silent final : stream::StreamEvents {
  explicit Silent(TlsStream& s) : stream(s) {}
  void on_receivable() override {
    std::byte bytes[100];
    iovec vector{bytes, sizeof bytes};
    if (stream.receive({&vector, 1}).how == stream::Moved::How::failed) stream.set_receiving(false);
  }
  void on_sendable() override {}
  void on_flush() override {}
  TlsStream& stream;
};

// Of the heap, in bytes. Under a sanitizer, whose heap isn't glibc's, always the same: there leaks are its own to find.
size_t in_use() {
  // glibc counts the free blocks in a thread's cache as used. A full cache always has the same size.
  for (size_t size = 24; size <= 1032; size += 16) {
    void* volatile blocks[64];
    for (auto& block : blocks) block = ::malloc(size);
    for (auto& block : blocks) ::free(block);
  }
  return ::mallinfo2().uordblks;
}

TEST(TlsMemory, AThousandHandshakesLeaveNothing) {
  const KeyRing right{keys_of({1})};
  const KeyRing wrong{keys_of({2})};
  Registry registry;
  TlsContext context(registry);
  const auto connect = [&](const KeyRing& client_keys, size_t rounds) {
    ManualLoop loop;
    BytePipe pipe;
    TlsStream client(loop, pipe.end(0), context.client(client_keys));
    TlsStream server(loop, pipe.end(1), context.server(right, Tls::required));
    Silent client_events(client);
    Silent server_events(server);
    server.start(server_events);
    client.start(client_events);
    for (size_t i = 0; i < rounds; ++i) {
      (void)pipe.step();
      (void)loop.step();
    }
  };
  const auto many = [&](int times) {
    for (int i = 0; i < times; ++i) {
      connect(right, 10);
      connect(wrong, 10);
      connect(right, 1);  // ends in the middle
    }
  };
  // What is made once: OpenSSL's settings, its algorithms, the room of its pools.
  many(20);
  const uint64_t before = context.metrics().handshakes.value();
  const size_t bytes = in_use();
  many(1000);
  EXPECT_EQ(context.metrics().handshakes.value(), before + 2000);
  // One byte kept by each would be more than a thousand; what the test itself has made is less.
  EXPECT_LE(in_use(), bytes + 1000);
}

}  // namespace
}  // namespace cairn::srpc::tls
