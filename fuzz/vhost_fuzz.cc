// vhost-user messages and virtqueues. The input is the first KiB of the guest's memory, in which queue 0 already runs,
// and then messages: a type, a byte that chooses descriptors and flags, a length, and the payload.
#include <sys/eventfd.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>

#include "base/log.h"
#include "block/testing/memory_volume.h"
#include "gateway/vhost/control.h"
#include "mem/arena.h"
#include "mem/memfd.h"

namespace {

using namespace cairn;

constexpr size_t kGuestBytes = 16 * 1024;
constexpr size_t kGivenBytes = 1024;

struct World {
  World() { log::setup(log::Level::off, log::Format::text); }
  SeededRng rng{1};
  Registry registry;
  std::unique_ptr<Reactor> reactor = *Reactor::create({.rng = rng, .registry = registry});
  mem::Arena arena = *mem::Arena::create(size_t{16} << 20);
  mem::Pool pool{*reactor, registry, arena.memory(), 0};
};

std::string_view take(std::string_view& input, size_t bytes) {
  const std::string_view front = input.substr(0, bytes);
  input.remove_prefix(front.size());
  return front;
}

vhost::Message next_message(std::string_view& input, const Fd& guest) {
  const std::string_view head = take(input, 3);
  const auto choice = static_cast<uint8_t>(head[1]);
  vhost::Message message{.header = {.request = static_cast<uint8_t>(head[0]), .flags = choice},
                         .payload = std::string(take(input, static_cast<uint8_t>(head[2])))};
  for (int i = 0; i < (choice & 3); ++i) {
    message.fds.emplace_back((choice & 4) != 0 ? ::eventfd(0, 0) : ::dup(guest.get()));
  }
  return message;
}

Task<Result<void>> no_fence(Errc /*code*/, CancelToken /*cancel*/) { co_return Result<void>{}; }

Task<void> run(World* world, std::string_view input) {
  Reactor& reactor = *world->reactor;
  const auto stored = std::make_shared<block::MemoryVolume>(reactor, world->pool, block::VolumeInfo{.bytes = 64 * 1024},
                                                            block::MemoryVolume::Options{.latency_max = Duration{}});
  block::HeldVolume volume(reactor, stored, false, &no_fence);
  vhost::Device device({reactor, world->pool, &volume});

  const Fd guest = mem::make_memfd("guest");
  const std::string_view content = take(input, kGivenBytes);
  ASSERT(::ftruncate(guest.get(), kGuestBytes) == 0 && ::write(guest.get(), content.data(), content.size()) >= 0);
  const auto memory = std::make_shared<vhost::GuestMemory>();
  ASSERT(memory->add({.bytes = kGuestBytes}, guest.get(), device.fault()).has_value());
  device.set_memory(memory);
  device.layout(0) = {.size = 16, .addresses = {.descriptors = 64, .used = kGivenBytes, .available = 0}};
  device.start(0, Fd(::eventfd(0, EFD_NONBLOCK)));

  vhost::Control control(device);
  do {
    for (int round = 0; round < 8; ++round) co_await reactor.yield();
    control.announce_size();
    // No ring, whatever its content, yields a ticket that gives access or passes for a new guest's.
    ASSERT(device.migration_ticket().is_migrated());
    // Only a stopped ring counts as restored, and only a running one is stamped.
    const bool is_restored = device.is_restored(0);
    if (device.stamp_if_unused(0)) ASSERT(!is_restored);
  } while (input.size() >= 3 && co_await control.handle(next_message(input, guest)));
  co_await device.close();
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  static World world;
  world.reactor->run_task(&run, &world, std::string_view(reinterpret_cast<const char*>(data), size));
  ASSERT(world.pool.free_bytes() == world.pool.total_bytes());
  return 0;
}
