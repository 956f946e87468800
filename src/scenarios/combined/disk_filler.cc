#include "scenarios/combined/disk_filler.h"

#include <string>

#include "base/units.h"
#include "control/placement.h"
#include "replica/small_or_data.h"

namespace cairn::scenarios {
namespace {

engine::ChunkId scratch_chunk(uint32_t number) {
  engine::ChunkId chunk{{1}};
  chunk.bytes[control::kObjectPoolByte] = CombinedWorld::kScratchPoolNumber;
  chunk.bytes[14] = static_cast<uint8_t>(number >> 8);
  chunk.bytes[15] = static_cast<uint8_t>(number);
  return chunk;
}

}  // namespace

void DiskFiller::fill() {
  ClusterMachine& machine = world_.any_machine();
  world_.cluster.may_be_full = true;
  const Result<void> filled = world_.cluster.sim.run(machine.loop(), &DiskFiller::write_chunks, this, &machine);
  if (!filled) world_.cluster.check.fail("the disk can't be filled: {}", filled.error().to_string());
}

void DiskFiller::empty() {
  ClusterMachine& machine = world_.any_machine();
  const Result<void> emptied = world_.cluster.sim.run(machine.loop(), &DiskFiller::delete_chunks, this, &machine);
  if (!emptied) world_.cluster.check.fail("a delete on a full disk fails: {}", emptied.error().to_string());
}

Task<Result<void>> DiskFiller::write_chunks(ClusterMachine* machine) {
  for (const size_t size : {512 * kKiB, 4 * kKiB}) {
    const std::string bytes(size, 'f');
    CO_TRY(const mem::BufChain data,
           co_await replica::metadata_chain(&machine->pool(), bytes, mem::Purpose::client, {}));
    Result<void> written;
    while (written) written = co_await machine->client().chunk_write(scratch_chunk(chunks_++), 0, data, {});
    if (written.code() != Errc::no_space) co_return written;
  }
  co_return Result<void>();
}

Task<Result<void>> DiskFiller::delete_chunks(ClusterMachine* machine) const {
  for (uint32_t number = 0; number < chunks_; ++number) {
    Result<void> deleted = co_await machine->client().chunk_delete(scratch_chunk(number), {});
    // The pool's only replica may just have restarted, and the connection is from before that.
    if (deleted.code() == Errc::closed) deleted = co_await machine->client().chunk_delete(scratch_chunk(number), {});
    CO_TRY(std::move(deleted));
  }
  co_return Result<void>();
}

}  // namespace cairn::scenarios
