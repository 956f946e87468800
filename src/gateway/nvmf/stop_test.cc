// A graceful stop: a host fails over when its first queue closes, so no write may be in flight by then.
#include <gtest/gtest.h>

#include <memory>
#include <optional>

#include "gateway/nvmf/testing/rig.h"

namespace cairn::nvmf {
namespace {

class NvmfStop : public ::testing::Test {
 protected:
  // The admin queue is on server 0. The write is on server 1, and takes long.
  NvmfStop() {
    rig.target.volumes[1] = std::make_shared<block::MemoryVolume>(
        rig.loop, rig.pool, rig.volume(1).info(), block::MemoryVolume::Options{.latency_max = seconds(2)});
    rig.exports.set(rig.target);
    queues = rig.connect({}, 1);
    write = rig.run(&TestHost::post, queues.io.get(), nvm_command(Nvm::write, 1, 0, 1),
                    TestHost::Data{.out = TestHost::Bytes(512, std::byte{1})});
    while (rig.volume(1).bytes()[0] == std::byte{}) rig.loop.advance(microseconds(20));
  }

  size_t connections() const { return rig.servers[0]->connections() + rig.servers[1]->connections(); }
  void let_messages_pass() {
    for (int i = 0; i < 10; ++i) rig.loop.advance(microseconds(20));
  }

  Rig rig;
  Rig::Queues queues;
  uint16_t write = 0;
};

TEST_F(NvmfStop, NoQueueClosesWhileAnotherHasAWriteInFlight) {
  Scope scope(rig.loop);
  scope.spawn(&Server::stop, rig.servers[0].get(), seconds(10));
  let_messages_pass();
  EXPECT_EQ(connections(), 2U);

  const auto answer = rig.run(&TestHost::next, queues.io.get());
  EXPECT_TRUE(answer && answer->as<CapsuleResp>().completion.cid == write);
  // Without a stop() of the second server.
  let_messages_pass();
  EXPECT_EQ(connections(), 0U);
  rig.loop.advance(seconds(10));
}

TEST_F(NvmfStop, TheGracePeriodBoundsTheWait) {
  rig.run(&Server::stop, rig.servers[0].get(), microseconds(100));
  EXPECT_EQ(rig.run(&TestHost::next, queues.admin.get()), std::nullopt);
  EXPECT_EQ(rig.servers[1]->connections(), 1U);
}

}  // namespace
}  // namespace cairn::nvmf
