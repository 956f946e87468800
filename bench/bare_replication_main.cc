// The least that a replicated write costs here: a client sends 4 KiB to a leader, which sends them on to two followers.
// All three write them durably, and the leader answers when it and one follower have. Four threads with blocking calls
// over loopback TCP, and no protocol.
//
//   bare_replication SECONDS DEVICE DEVICE DEVICE      overwrites the first MiB of each, and prints JSON
#include <fcntl.h>
#include <fmt/format.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <thread>
#include <vector>

#include "base/assert.h"
#include "base/fd.h"
#include "base/time.h"

namespace cairn {
namespace {

constexpr ssize_t kBlockBytes = 4096;
constexpr ssize_t kAckBytes = 16;
constexpr uint64_t kBlocks = 256;

struct alignas(kBlockBytes) Block {
  std::array<char, kBlockBytes> bytes{};
};

struct Link {
  Link() {
    const Fd listener(::socket(AF_INET, SOCK_STREAM, 0));
    sockaddr_in at{.sin_family = AF_INET, .sin_port = 0, .sin_addr = {htonl(INADDR_LOOPBACK)}, .sin_zero = {}};
    auto* address = reinterpret_cast<sockaddr*>(&at);
    socklen_t size = sizeof at;
    ASSERT(::bind(listener.get(), address, size) == 0 && ::listen(listener.get(), 1) == 0);
    ASSERT(::getsockname(listener.get(), address, &size) == 0);
    caller = Fd(::socket(AF_INET, SOCK_STREAM, 0));
    ASSERT(::connect(caller.get(), address, size) == 0);
    callee = Fd(::accept(listener.get(), nullptr, nullptr));
    const int on = 1;
    for (const Fd* end : {&caller, &callee}) ::setsockopt(end->get(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  }
  Fd caller;
  Fd callee;
};

bool receive(const Fd& from, Block& block, ssize_t size) {
  return ::recv(from.get(), block.bytes.data(), size, MSG_WAITALL) == size;
}

void send(const Fd& to, const Block& block, ssize_t size) {
  ASSERT(::send(to.get(), block.bytes.data(), size, MSG_NOSIGNAL) == size);
}

void store(const Fd& device, const Block& block, uint64_t number) {
  const auto offset = static_cast<off_t>(number % kBlocks * kBlockBytes);
  ASSERT(::pwrite(device.get(), block.bytes.data(), kBlockBytes, offset) == kBlockBytes);
}

void follow(const Link* leader, const Fd* device) {
  Block block;
  for (uint64_t number = 0; receive(leader->callee, block, kBlockBytes); ++number) {
    store(*device, block, number);
    send(leader->callee, block, kAckBytes);
  }
}

void lead(const Link* client, const std::array<Link, 2>* followers, const Fd* device) {
  Block block;
  std::array<uint64_t, 2> stored{};
  for (uint64_t number = 0; receive(client->callee, block, kBlockBytes); ++number) {
    for (const Link& follower : *followers) send(follower.caller, block, kBlockBytes);
    store(*device, block, number);
    while (std::ranges::max(stored) <= number) {
      std::array<pollfd, 2> ready{
          {{(*followers)[0].caller.get(), POLLIN, 0}, {(*followers)[1].caller.get(), POLLIN, 0}}};
      ASSERT(::poll(ready.data(), ready.size(), -1) > 0);
      for (size_t i = 0; i < ready.size(); ++i) {
        if (ready[i].revents != 0 && receive((*followers)[i].caller, block, kAckBytes)) ++stored[i];
      }
    }
    send(client->callee, block, kAckBytes);
  }
  for (const Link& follower : *followers) ::shutdown(follower.caller.get(), SHUT_WR);
}

int run(double duration_s, char** paths) {
  std::array<Fd, 3> devices;
  for (size_t i = 0; i < devices.size(); ++i) {
    devices[i] = Fd(::open(paths[i], O_WRONLY | O_DIRECT | O_DSYNC));
    if (devices[i]) continue;
    fmt::print(stderr, "bare_replication: can't open {}\n", paths[i]);
    return 1;
  }
  const Link client;
  const std::array<Link, 2> followers;
  const std::jthread leader(&lead, &client, &followers, &devices[0]);
  const std::jthread first(&follow, &followers[0], &devices[1]);
  const std::jthread second(&follow, &followers[1], &devices[2]);
  const SystemClock clock;
  std::vector<Duration> times;
  Block block;
  const Time began = clock.now();
  do {
    const Time sent = clock.now();
    send(client.caller, block, kBlockBytes);
    ASSERT(receive(client.caller, block, kAckBytes));
    times.push_back(clock.now() - sent);
  } while ((clock.now() - began).seconds() < duration_s);
  ::shutdown(client.caller.get(), SHUT_WR);
  std::ranges::sort(times);
  fmt::print("{{\"p50_us\": {}}}\n", times[times.size() / 2].seconds() * 1e6);
  return 0;
}

}  // namespace
}  // namespace cairn

int main(int argc, char** argv) {
  if (argc == 5) return cairn::run(std::atof(argv[1]), argv + 2);
  fmt::print(stderr, "usage: bare_replication SECONDS DEVICE DEVICE DEVICE\n");
  return 2;
}
