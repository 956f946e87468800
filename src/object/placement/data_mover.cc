#include "object/placement/data_mover.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/reason.h"
#include "control/pools.h"
#include "object/data/stored_reader.h"
#include "object/losses/suspect_chunks.h"
#include "object/placement/source_check.h"
#include "object/placement/target_check.h"

namespace cairn::object {
namespace {

constexpr uint32_t kMoveAttempts = 4;

}  // namespace

struct DataMover::Copies {
  control::PoolId index_pool;
  control::PoolId pool;
  bool is_encrypted = false;
  StoredReader& source;  // of the whole version
  std::vector<std::unique_ptr<DataSink>> sinks{};
  SourceCheck check{};
};

Task<Result<uint64_t>> DataMover::move(std::string bucket, ObjectName name, CallContext context) {
  std::optional<DataId> unreadable;
  for (uint32_t attempt = 0; attempt < kMoveAttempts; ++attempt) {
    Result<Objects::FoundPtr> found = co_await objects_.find(bucket, name, context);
    if (found.code() == Errc::not_found && found.reason() != Reason::no_bucket) co_return 0;
    if (!found) co_return found.error();
    const DataId data = (*found)->record.data.id;
    if (unreadable == data) co_return Error(Errc::corrupt, Reason::object_lost, "lost");
    const auto moved = co_await try_move(bucket, name, *std::move(found), context);
    if (moved.code() == Errc::not_found && moved.reason() != Reason::no_bucket) {
      unreadable = data;  // or it has been deleted
    } else if (!moved) {
      co_return moved.error();
    } else if (const std::optional<uint64_t> bytes = *moved) {
      co_return *bytes;
    }
  }
  co_return Error(Errc::busy, "an object changes too often to be moved");
}

Task<Result<std::optional<uint64_t>>> DataMover::try_move(std::string bucket, ObjectName name, Objects::FoundPtr found,
                                                          CallContext context) {
  const control::ClusterMap& map = core_.client.map();
  const DataRef original = found->record.data;
  Objects::Copy copy{.original = original.id,
                     .destination = Destination::of(map, found->bucket, found->record.attributes.storage_class)};
  std::optional<PartTable> table = found->parts;
  if (copy.destination.holds(map, found->record, table ? &*table : nullptr)) co_return std::optional<uint64_t>(0);
  const control::PoolId pool = table ? copy.destination.pool : copy.destination.pool_for(map, original.size);
  const bool is_encrypted = found->record.encryption.mode != EncryptionMode::none;
  const std::string etag = found->record.etag;
  const uint64_t first_epoch = map.epoch;
  const Time began = core_.loop.now();
  CO_TRY(check_target_devices(map, pool, first_epoch));

  StoredReader source(core_, std::move(*found), {.length = original.size}, context);
  Copies copies{
      .index_pool = copy.destination.index_pool, .pool = pool, .is_encrypted = is_encrypted, .source = source};
  if (table) {
    // Also the parts that are in place: readers' leases and the delete queue know only whole tables.
    for (TablePart& part : table->parts) {
      CO_TRY(part.data, co_await copy_run(&copies, part.data, part.etag, context));
    }
    CO_TRY(copy.data.id, co_await session_.new_data(copies.index_pool, context));
    copy.data.size = original.size;
    CO_TRY(copy.table, table->encode());
  } else {
    CO_TRY(copy.data, co_await copy_run(&copies, original, etag, context));
  }
  CO_TRY(co_await copies.check.finish(&core_, context));
  std::vector<DataRef> runs;
  runs.reserve(copies.sinks.size());
  for (const auto& sink : copies.sinks) runs.push_back(sink->data());
  // The first parts may have been lost while the others were copied, and the swap frees their originals.
  if (core_.loop.now() - began >= kCorruptionCheckAge)
    CO_TRY(co_await check_target_copies(&core_, runs, core_.call(context)));
  // Only a quorum has acknowledged the writes.
  CO_TRY(co_await check_target_replicas(&core_, std::move(runs), context.cancel));
  for (const auto& sink : copies.sinks) CO_TRY(co_await sink->flush(DataSink::Corruption::left_to_caller));
  CO_TRY(check_target_devices(core_.client.map(), pool, first_epoch));
  // The commit is fenced only for the session of this id.
  const auto is_of_session = [&](const auto& sink) { return sink->data().id.session() == copy.data.id.session(); };
  if (!std::ranges::all_of(copies.sinks, is_of_session)) co_return std::optional<uint64_t>();

  const Objects::Outcome outcome =
      co_await objects_.swap_data(std::move(bucket), std::move(name), std::move(copy), context);
  for (const auto& sink : copies.sinks) {
    if (outcome.unknown) sink->abandon();
    if (!outcome.error && !outcome.blocked) sink->keep();
  }
  if (outcome.error) co_return *outcome.error;
  if (outcome.blocked) co_return std::optional<uint64_t>();
  core_.metrics.converted.add();
  core_.metrics.converted_bytes.add(original.size);
  co_return std::optional(original.size);
}

Task<Result<DataRef>> DataMover::copy_run(Copies* copies, DataRef run, std::string etag, CallContext context) {
  if (run.size == 0) co_return run;
  CO_TRY(const DataId id, co_await session_.new_data(copies->index_pool, context));
  DataSink& sink = *copies->sinks.emplace_back(std::make_unique<DataSink>(core_, session_, id, context));
  if (copies->pool != copies->index_pool) {
    CO_TRY(const bool placed, co_await sink.move_to(copies->pool, run.size, erasure::Durability::complete));
    if (!placed) {
      co_return Error(Errc::unavailable,
                      fmt::format("pool '{}' is degraded, and takes moved data only with all its fragments",
                                  control::name_of(core_.client.map(), copies->pool)));
    }
  }
  // Without this, a move that has to wait would copy its data at every attempt.
  const DataRef planned{.id = sink.data().id, .size = run.size};
  CO_TRY(co_await check_target_replicas(&core_, std::vector(1, planned), context.cancel));
  copies->check.begin_run(run, copies->is_encrypted ? std::string() : std::move(etag));
  while (sink.data().size < run.size) {
    CO_TRY(co_await copies->source.begin());  // which, unlike next(), tells what is missing from what is unavailable
    CO_TRY(mem::BufChain piece, co_await copies->source.next());
    copies->check.add(piece);
    CO_TRY(co_await sink.write(std::move(piece)));
  }
  CO_TRY(co_await sink.flush(DataSink::Corruption::left_to_caller));
  CO_TRY(copies->check.end_run());
  DataRef copy = sink.data();
  ASSERT(copy.size == run.size);
  if (copies->is_encrypted) copy.first_id = run.cipher_id();
  co_return copy;
}

}  // namespace cairn::object
