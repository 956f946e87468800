#include "object/cleanup/references.h"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>

#include "client/pagers.h"
#include "object/index/ranges.h"
#include "object/keys.h"
#include "object/placement/groups.h"
#include "object/records.h"

namespace cairn::object {
namespace {

Result<void> see_part(References& out, std::string_view value) {
  TRY(const auto record, PartRecord::decode(value));
  out.see_chunks(record.data);
  return {};
}

Result<void> see_table(References& out, std::string_view value) {
  TRY(const auto table, PartTable::decode(value));
  for (const TablePart& part : table.parts) out.see_chunks(part.data);
  return {};
}

Result<void> see_object(References& out, std::string_view value) {
  TRY(const auto record, ObjectRecord::decode(value));
  if (record.hold) out.see(record.hold->id, References::State::referenced);
  if (record.beside_crc || record.part_count > 0) {
    out.see(record.data.id, References::State::referenced);
  } else {
    out.see_chunks(record.data);
  }
  return {};
}

// It only keeps the data. The records of the copies make it referenced.
Result<void> see_shared_data(References& out, std::string_view value) {
  TRY(const auto record, SharedDataRecord::decode(value));
  for (const DataRef& run : record.runs) out.see(run.id, References::State::queued);
  return {};
}

Result<void> see_garbage(References& out, std::string_view value) {
  TRY(const auto garbage, GarbageRecord::decode(value));
  if (garbage.hold) out.see(garbage.hold->id, References::State::queued);
  for (const DataRef& data : garbage.data) out.see(data.id, References::State::queued);
  return {};
}

struct ReferringSpace {
  std::string_view prefix;
  Result<void> (*see)(References& out, std::string_view value);
};
// In this order; see the header.
constexpr ReferringSpace kSpaces[] = {
    {keys::kParts, &see_part},      {keys::kTables, &see_table},           {keys::kObjects, &see_object},
    {keys::kVersions, &see_object}, {keys::kSharedData, &see_shared_data}, {keys::kGarbage, &see_garbage}};

// A prime, so that the pages of the two passes begin at different keys.
constexpr size_t kConfirmingPageItems = 617;

}  // namespace

References::References(std::vector<DataId> ids) {
  std::ranges::sort(ids);
  for (const DataId& id : ids) add(id);
}

void References::add(const DataId& id) {
  if (!ids_.empty() && ids_.back() == id.chunk(0)) return;
  ids_.push_back(id.chunk(0));
  seen_.push_back(false);
  referenced_.push_back(false);
}

Task<Result<void>> References::add_data_of(const Base& base, const PackedIds& chunks, CancelToken cancel) {
  for (size_t block = 0; block < chunks.block_count(); ++block) {
    for (const engine::ChunkId& chunk : chunks.block(block)) add(DataId::of_chunk(chunk));
    CO_TRY(co_await base.yield(cancel));
  }
  co_return Result<void>{};
}

References::State References::state(const DataId& id) const {
  const auto index = ids_.index_of(id.chunk(0));
  if (!index || !seen_[*index]) return State::none;
  return referenced_[*index] ? State::referenced : State::queued;
}

void References::see(const DataId& id, State state) {
  ASSERT(state != State::none);
  const auto index = ids_.index_of(id.chunk(0));
  if (!index) return;
  if (!seen_[*index]) ++seen_count_;
  seen_[*index] = true;
  if (state == State::referenced) referenced_[*index] = true;
}

void References::see_chunks(const DataRef& data) {
  see(data.id, State::referenced);
  if (data.size > 0) used_pools_.set(data.pool().value);
}

Task<Result<void>> References::mark(const Base& base, client::CallContext context) {
  CO_TRY(co_await require_index_groups(base, context));
  for (uint32_t group = 0; group < base.client.group_count(); ++group) {
    CO_TRY(co_await mark_group(base, engine::GroupId(group), Pass::first, context));
  }
  co_return Result<void>{};
}

Task<Result<void>> References::confirm_unreferenced(const Base& base, client::CallContext context) {
  const size_t seen_before = seen_count_;
  if (seen_before == size()) co_return Result<void>{};
  for (uint32_t group = 0; group < base.client.group_count(); ++group) {
    CO_TRY(co_await mark_group(base, engine::GroupId(group), Pass::confirming, context));
    if (seen_count_ == seen_before) continue;
    co_return Error(Errc::corrupt, fmt::format("two scans of group {} disagree about which data is in use, so nothing "
                                               "is deleted. Check the disk of its metadata store",
                                               group));
  }
  co_return Result<void>{};
}

Task<Result<void>> References::mark_group(const Base& base, engine::GroupId group, Pass pass,
                                          client::CallContext context) {
  if (base.skips_keys(group)) co_return Result<void>{};
  CO_TRY(co_await mark_records(base, group, {}, pass, context));
  CO_TRY(const auto split, co_await split_ranges_in(base, group, context));
  for (const BucketRecord& first : split) {
    if (!first.range.bucket.is_zero()) continue;
    for (Id128 id = first.range.next; !id.is_zero();) {
      CO_TRY(co_await mark_records(base, base.client.group_of_key(id), id, pass, context));
      CO_TRY(const auto range, co_await read_range(base, id, context));
      id = range ? range->record.range.next : Id128();
    }
  }
  co_return Result<void>{};
}

Task<Result<void>> References::mark_records(const Base& base, engine::GroupId group, Id128 range, Pass pass,
                                            client::CallContext context) {
  for (const ReferringSpace& space : kSpaces) {
    const bool whole = range.is_zero() || space.prefix == keys::kGarbage;
    kv::ScanOptions options =
        keys::starting_with(whole ? std::string(space.prefix) : keys::space_prefix(space.prefix, range));
    if (pass == Pass::confirming) options.max_items = kConfirmingPageItems;
    const auto end = pass == Pass::confirming ? client::KeyPager::End::empty_page : client::KeyPager::End::last_page;
    for (client::KeyPager pages(base.client, group, std::move(options), end); pages.more();) {
      CO_TRY(const auto items, co_await pages.next(context));
      for (const kv::KeyValue& item : items) {
        if (Result<void> seen = space.see(*this, item.value); !seen) co_return std::move(seen).error();
      }
      CO_TRY(co_await base.yield(context.cancel));
    }
  }
  co_return Result<void>{};
}

}  // namespace cairn::object
