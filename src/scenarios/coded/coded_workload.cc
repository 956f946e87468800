#include "scenarios/coded/coded_workload.h"

#include <algorithm>
#include <utility>

#include "kv/prefix_store.h"
#include "object/keys.h"
#include "object/small_data.h"

namespace cairn::scenarios {
namespace {

constexpr uint32_t kMostCodedRequests = 3;

std::byte coded_byte(uint64_t number, uint64_t offset) {
  return static_cast<std::byte>(((number << 32 | offset) * 0x9e37'79b9'7f4a'7c15) >> 56);
}

class RandomRange final : public object::RangeChooser {
 public:
  RandomRange(Rng& rng, bool whole) : rng_(rng), whole_(whole) {}
  Result<object::ByteRange> choose(const object::ObjectInfo& info) override {
    range.offset = whole_ ? 0 : rng_.below(info.size);
    range.length = whole_ ? info.size : 1 + rng_.below(info.size - range.offset);
    return range;
  }

  object::ByteRange range;

 private:
  Rng& rng_;
  bool whole_;
};

}  // namespace

CodedWorkload::CodedWorkload(ClusterWorld& world, std::vector<std::string> pools, uint64_t largest_bytes)
    : world_(world), pools_(std::move(pools)), largest_bytes_(largest_bytes) {
  for (std::deque<Write>& writes : writes_) writes.push_back({.acknowledged = 0});
}

Result<void> CodedWorkload::run(ClusterMachine& machine, Request request) {
  const Access access{
      .machine = &machine, .context = {.deadline = world_.sim.now() + seconds(60)}, .key = world_.rng.below(kKeys)};
  return world_.sim.run(machine.loop(), request, this, access);
}

void CodedWorkload::make_bucket() {
  const Result<void> made = run(*world_.machines.front(), &CodedWorkload::create);
  if (!made) world_.check.fail("the coded bucket can't be made: {}", made.error().to_string());
}

Task<Result<void>> CodedWorkload::create(Access access) {
  object::BucketConfig config;
  if (world_.rng.chance(1, 3)) config.encryption.mode = object::EncryptionMode::managed;
  CO_TRY(
      co_await access.store().add_bucket({.name = kBucket, .pool = pools_.front()}, std::move(config), access.context));
  co_return Result<void>();
}

void CodedWorkload::fire(uint64_t count) {
  for (; count > 0; --count) {
    const uint64_t dice = world_.rng.below(20);
    const Request request = dice < 7    ? &CodedWorkload::write_any
                            : dice < 9  ? &CodedWorkload::remove
                            : dice < 10 ? &CodedWorkload::change_class
                                        : &CodedWorkload::read_part;
    ClusterMachine* const machine = world_.machines[world_.rng.below(world_.machines.size())].get();
    if (machine->running()) machine->users().spawn(&CodedWorkload::perform, this, machine, request);
  }
}

void CodedWorkload::start_conversion() {
  ClusterMachine* const machine = world_.machines[world_.rng.below(world_.machines.size())].get();
  if (machine->running()) machine->users().spawn(&CodedWorkload::perform, this, machine, &CodedWorkload::convert);
}

Task<void> CodedWorkload::perform(ClusterMachine* machine, Request request) {
  co_await machine->loop().yield();  // A paused process begins nothing.
  if ((in_flight_ >= kMostCodedRequests && request != &CodedWorkload::convert) || machine->users().token().cancelled())
    co_return;
  ++in_flight_;
  const auto timeout_ms = static_cast<int64_t>(1 + world_.rng.below(world_.rng.chance(1, 8) ? 50 : 6000));
  const Access access{
      .machine = machine,
      .context = {.deadline = machine->loop().now() + milliseconds(timeout_ms), .cancel = machine->users().token()},
      .key = world_.rng.below(kKeys)};
  const Result<void> result = co_await (this->*request)(access);
  world_.check.that(result.code() != Errc::corrupt && result.code() != Errc::invalid_argument,
                    "a request for {} ends with {}", access.name(), result ? "" : result.error().to_string());
  world_.sim.trace().event("coded.response", access.key, static_cast<uint64_t>(result.code()));
  --in_flight_;
}

Task<Result<void>> CodedWorkload::write_any(Access access) {
  Rng& rng = world_.rng;
  const uint64_t most = rng.chance(1, 6) ? 2 * object::kSmallObjectBytes : largest_bytes_;
  // Often at the edge of a fragment.
  const uint64_t size = rng.chance(1, 3) && most > engine::kUnitBytes
                            ? (1 + rng.below(most / engine::kUnitBytes)) * engine::kUnitBytes + rng.below(3) - 1
                            : 2 + rng.below(most);
  ++now_;
  Write& write = writes_.at(access.key).emplace_back(Write{.number = now_, .size = size, .began = now_});
  const object::Attributes attributes{.storage_class = rng.chance(1, 6) ? kStorageClass : ""};
  CO_TRY(
      co_await (rng.chance(1, 4) ? put_in_parts(access, &write, attributes) : put_whole(access, &write, attributes)));
  write.acknowledged = ++now_;
  co_return Result<void>();
}

Task<Result<void>> CodedWorkload::write_range(Access access, object::Writer* writer, uint64_t number,
                                              object::ByteRange range) {
  const uint64_t step = mem::kPage * (world_.rng.chance(1, 2) ? 16 : 3);
  for (uint64_t at = range.offset, end = at + range.length; at < end; at += step) {
    const size_t size = std::min(step, end - at);
    CO_TRY(mem::Buf buf, co_await access.machine->pool().alloc(size, mem::Purpose::client, access.context.cancel));
    const std::span<std::byte> bytes = buf.writable_bytes();
    for (size_t i = 0; i < size; ++i) bytes[i] = coded_byte(number, at + i);
    CO_TRY(co_await writer->write(mem::BufChain(std::move(buf))));
    if (!world_.rng.chance(1, 40)) continue;
    CO_TRY(co_await writer->pause());
    world_.check.that(writer->reserved_bytes() == 0, "the paused write {} keeps its reservation", number);
  }
  co_return Result<void>();
}

Task<Result<void>> CodedWorkload::put_whole(Access access, const Write* write, object::Attributes attributes) {
  CO_TRY(const auto writer, co_await access.store().put(kBucket, access.name(), access.context));
  const std::optional<uint64_t> size = world_.rng.chance(3, 4) ? std::optional(write->size) : std::nullopt;
  CO_TRY(co_await writer->expect({size, attributes.storage_class}));
  CO_TRY(co_await write_range(access, writer.get(), write->number, {.length = write->size}));
  CO_TRY(co_await writer->commit({.etag = std::to_string(write->number), .attributes = std::move(attributes)}));
  co_return Result<void>();
}

Task<Result<void>> CodedWorkload::put_in_parts(Access access, const Write* write, object::Attributes attributes) {
  object::ObjectStore& store = access.store();
  CO_TRY(const std::string upload,
         co_await store.create_upload(kBucket, access.name(), {.attributes = std::move(attributes)}, access.context));
  const uint64_t cut = 1 + world_.rng.below(write->size - 1);
  object::ObjectStore::Completion completion{.etag = std::to_string(write->number)};
  for (const object::ByteRange range : {object::ByteRange{0, cut}, object::ByteRange{cut, write->size - cut}}) {
    const auto number = static_cast<uint32_t>(completion.parts.size() + 1);
    CO_TRY(const auto writer, co_await store.put_part(kBucket, access.name(), upload, number, access.context));
    CO_TRY(co_await writer->expect({.size = range.length}));
    CO_TRY(co_await write_range(access, writer.get(), write->number, range));
    CO_TRY(co_await writer->commit({.etag = "part"}));
    completion.parts.push_back({.number = number, .etag = "part"});
  }
  CO_TRY(co_await store.complete_upload(kBucket, access.name(), upload, std::move(completion), access.context));
  co_return Result<void>();
}

Task<Result<void>> CodedWorkload::remove(Access access) {
  Write& write = writes_.at(access.key).emplace_back(Write{.began = ++now_});
  CO_TRY(co_await access.store().remove(kBucket, access.name(), {}, access.context));
  write.acknowledged = ++now_;
  co_return Result<void>();
}

// As a lifecycle rule does.
Task<Result<void>> CodedWorkload::change_class(Access access) {
  const object::ObjectEdit edit{.apply = [](object::ObjectInfo& /*info*/) { return Result<void>(); },
                                .storage_class = kStorageClass};
  CO_TRY(co_await access.store().update_object(kBucket, access.name(), edit, access.context));
  world_.coverage.hit("coded.transition");
  co_return Result<void>();
}

Task<Result<void>> CodedWorkload::convert(Access access) {
  CO_TRY(co_await access.store().convert_bucket(kBucket, pools_[world_.rng.below(pools_.size())], access.context));
  world_.coverage.hit("coded.conversion");
  co_return Result<void>();
}

bool CodedWorkload::may_be_current(size_t key, uint64_t number, uint64_t size, Tick read_began) const {
  const std::deque<Write>& writes = writes_.at(key);
  return std::ranges::any_of(writes, [&](const Write& write) {
    const auto replaces = [&](const Write& later) {
      return later.began > write.acknowledged && later.acknowledged < read_began;
    };
    return write.number == number && write.size == size && std::ranges::none_of(writes, replaces);
  });
}

Task<Result<void>> CodedWorkload::read(Access access, bool whole) {
  const Tick began = ++now_;
  RandomRange chooser(world_.rng, whole || world_.rng.chance(1, 2));
  const auto reader = co_await access.store().open(kBucket, access.name(), &chooser, access.context);
  if (!reader && reader.code() != Errc::not_found) co_return reader.error();
  const uint64_t number = reader ? std::stoull((*reader)->info().etag) : 0;
  world_.check.that(may_be_current(access.key, number, reader ? (*reader)->info().size : 0, began),
                    "a read of {} finds write {}, which has been replaced", access.name(), number);
  if (!reader) co_return Result<void>();
  uint64_t offset = chooser.range.offset;
  for (;;) {
    CO_TRY(const mem::BufChain data, co_await (*reader)->next());
    if (data.empty()) break;
    bool same = true;
    data.for_each([&](std::span<const std::byte> bytes) {
      for (const std::byte byte : bytes) same &= byte == coded_byte(number, offset++);
    });
    world_.check.that(same, "write {} of {} has other bytes before offset {}", number, access.name(), offset);
    if (!world_.rng.chance(1, 10)) continue;
    const size_t unused_bytes = world_.rng.below(data.size());
    (*reader)->pause(unused_bytes);
    offset -= unused_bytes;
  }
  world_.check.that(offset == chooser.range.offset + chooser.range.length, "a read of write {} ends at offset {}",
                    number, offset);
  co_return Result<void>();
}

Task<Result<void>> CodedWorkload::read_keys(Access access) {
  Result<void> first_error;
  for (access.key = 0; access.key < kKeys; ++access.key) {
    Result<void> done = co_await read(access, true);
    if (first_error) first_error = std::move(done);
  }
  co_return first_error;
}

Task<Result<void>> CodedWorkload::remove_keys(Access access) {
  for (access.key = 0; access.key < kKeys; ++access.key) CO_TRY(co_await remove(access));
  CO_TRY(const auto open, co_await access.store().list_uploads(kBucket, {}, access.context));
  for (const object::UploadInfo& upload : open.uploads) {
    CO_TRY(co_await access.store().abort_upload(kBucket, upload.key, upload.upload_id, access.context));
  }
  co_return Result<void>();
}

Task<Result<void>> CodedWorkload::find_conversions(Access access) {
  CO_TRY(const auto progress, co_await access.store().conversion_of(kBucket, access.context));
  if (progress && progress->unreadable > 0) co_return Error(Errc::corrupt, "a conversion has found lost data");
  if (progress && !progress->finished)
    co_return Error(Errc::condition_failed, "the conversion waits: " + progress->obstacle);
  const kv::ScanOptions records{.begin = std::string(object::keys::kVersionConversions),
                                .end = kv::prefix_end(object::keys::kVersionConversions)};
  for (const engine::GroupId group : world_.map.pools.front().groups) {
    CO_TRY(const auto page,
           co_await access.machine->client().kv_scan(group, records, {.deadline = access.context.deadline}));
    if (!page.items.empty()) co_return Error(Errc::condition_failed, "a version is still to be moved");
  }
  co_return Result<void>();
}

}  // namespace cairn::scenarios
