#include "scenarios/operator/object_ledger.h"

#include <algorithm>
#include <utility>

#include "object/small_data.h"

namespace cairn::scenarios {
namespace {

constexpr uint32_t kMostLedgerRequests = 2;
constexpr Duration kLedgerTimeout = seconds(8);

std::byte ledger_byte(size_t number, uint64_t offset) {
  return static_cast<std::byte>(number * 31 + offset / mem::kPage * 7 + offset);
}

Task<Result<void>> add_ledger_bucket(object::ObjectStore* store, std::string pool, Time deadline) {
  CO_TRY(
      co_await store->add_bucket({.name = ObjectLedger::kBucket, .pool = std::move(pool)}, {}, {.deadline = deadline}));
  co_return Result<void>();
}

}  // namespace

Result<void> ObjectLedger::make_bucket(ClusterMachine& machine, const std::string& pool) {
  return world_.sim.run(machine.loop(), &add_ledger_bucket, &machine.node().objects(), pool,
                        world_.sim.now() + kLedgerTimeout);
}

void ObjectLedger::start_put(ClusterMachine& machine) {
  if (in_flight_ >= kMostLedgerRequests) return;
  const uint64_t most = world_.rng.chance(1, 6) ? 5 * engine::kUnitBytes : mem::kPage;
  objects_.push_back({.size = object::kSmallObjectBytes + 1 + world_.rng.below(most)});
  machine.users().spawn(&ObjectLedger::perform, this, &machine, objects_.size() - 1, false);
}

void ObjectLedger::start_delete(ClusterMachine& machine, size_t number) {
  objects_[number].may_be_deleted = true;
  machine.users().spawn(&ObjectLedger::perform, this, &machine, number, true);
}

Task<void> ObjectLedger::perform(ClusterMachine* machine, size_t number, bool deletes) {
  ++in_flight_;
  const object::CallContext context{.deadline = world_.sim.now() + kLedgerTimeout, .cancel = machine->users().token()};
  if (deletes) {
    (void)co_await machine->node().objects().remove(kBucket, key_of(number), {}, context);
  } else if (co_await put(machine, number, context)) {
    objects_[number].acknowledged = world_.sim.now();
  }
  --in_flight_;
}

Task<Result<void>> ObjectLedger::put(ClusterMachine* machine, size_t number, object::CallContext context) {
  CO_TRY(const auto writer, co_await machine->node().objects().put(kBucket, key_of(number), context));
  CO_TRY(co_await writer->expect({}));  // without a size, even a small object is coded
  for (uint64_t offset = 0; offset < objects_[number].size;) {
    const size_t size = std::min<uint64_t>(engine::kUnitBytes, objects_[number].size - offset);
    CO_TRY(mem::Buf buf, co_await machine->pool().alloc(size, mem::Purpose::client, context.cancel));
    for (std::byte& byte : buf.writable_bytes().first(size)) byte = ledger_byte(number, offset++);
    CO_TRY(co_await writer->write(mem::BufChain(std::move(buf))));
  }
  CO_TRY(co_await writer->commit({.etag = "etag"}));
  co_return Result<void>();
}

Task<Result<void>> ObjectLedger::read(ClusterMachine* machine, size_t number) {
  CO_TRY(const auto reader, co_await machine->node().objects().open(kBucket, key_of(number), nullptr,
                                                                    {.deadline = world_.sim.now() + kLedgerTimeout}));
  bool same = reader->info().size == objects_[number].size;
  for (uint64_t offset = 0; same && offset < objects_[number].size;) {
    CO_TRY(const mem::BufChain data, co_await reader->next());
    same = !data.empty();
    data.for_each([&](std::span<const std::byte> bytes) {
      for (const std::byte byte : bytes) same &= byte == ledger_byte(number, offset++);
    });
  }
  world_.check.that(same, "object {} has wrong bytes", key_of(number));
  co_return Result<void>();
}

Result<std::vector<size_t>> ObjectLedger::read_all(ClusterMachine& machine, Time until) {
  std::vector<size_t> excused;
  for (size_t number = 0; number < objects_.size(); ++number) {
    const Object before = objects_[number];
    if (before.acknowledged > until) continue;
    Result<void> done = world_.sim.run(machine.loop(), &ObjectLedger::read, this, &machine, number);
    const bool may_be_absent = before.may_be_deleted || before.may_go_back || before.acknowledged == Time::never();
    if (done || (done.code() == Errc::not_found && may_be_absent)) continue;
    if (done.code() == Errc::not_found || !may_be_lost(number))
      return std::move(done).error().with_context("object " + key_of(number));
    excused.push_back(number);
  }
  return excused;
}

bool ObjectLedger::may_be_lost(size_t number) const {
  const Object& object = objects_[number];
  // The entry of a deleted object may return without its data.
  return object.excuse != 0 || (object.may_be_deleted && object.may_go_back);
}

void ObjectLedger::excuse_entries() {
  for (Object& object : objects_) object.may_go_back = true;
}

void ObjectLedger::excuse_fragments() {
  ++excuses_;
  for (Object& object : objects_) object.excuse = object.excuse == 0 ? excuses_ : object.excuse;
}

void ObjectLedger::revoke_last_excuse() {
  for (Object& object : objects_) object.excuse = object.excuse == excuses_ ? 0 : object.excuse;
}

}  // namespace cairn::scenarios
