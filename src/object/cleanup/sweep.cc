#include "object/sweep.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "client/outages.h"
#include "client/pagers.h"
#include "control/pool_names.h"
#include "control/pools.h"
#include "erasure/stripes.h"
#include "object/chunk_range.h"
#include "object/commits/session.h"
#include "object/copies/holds.h"
#include "object/keys.h"
#include "object/records.h"

namespace cairn::object {
namespace {

// What isn't seen would be taken for unused.
constexpr auto kAll = ChunkRange::Missing::is_an_error;

bool is_of_earlier_life(const SessionRecord& record, Identity identity) {
  return record.owner == identity.owner && record.life != identity.life;
}

bool is_of_any(const SessionRecord& record, const std::vector<Id128>& nodes) {
  return std::ranges::find(nodes, record.owner) != nodes.end();
}

}  // namespace

Task<Result<Sweep::Sessions>> Sweep::list_sessions(client::CallContext context) {
  Sessions out;
  const kv::ScanOptions range = keys::starting_with(keys::kSessions);
  for (client::KeyPager pages(base_.client, base_.client.system_group(), range); pages.more();) {
    CO_TRY(const auto items, co_await pages.next(context));
    for (const kv::KeyValue& item : items) {
      const auto number = keys::session_of(item.key);
      if (!number) co_return Error(Errc::corrupt, "a session record with a malformed key");
      CO_TRY(out[*number], SessionRecord::decode(item.value));
    }
  }
  co_return out;
}

Task<Result<void>> Sweep::run(Identity identity, client::CallContext context) {
  CO_TRY(Sessions sessions, co_await list_sessions(context));
  std::erase_if(sessions, [&](const auto& session) { return !is_of_earlier_life(session.second, identity); });
  co_return co_await sweep_sessions(std::move(sessions), context);
}

Task<Result<void>> Sweep::run_for_removed(std::vector<Id128> nodes, client::CallContext context) {
  CO_TRY(Sessions sessions, co_await list_sessions(context));
  std::erase_if(sessions, [&](const auto& session) { return !is_of_any(session.second, nodes); });
  co_return co_await sweep_sessions(std::move(sessions), context);
}

Task<Result<void>> Sweep::delete_orphans(OrphanReport report, client::CallContext context) {
  if (report.sessions.empty()) co_return Result<void>{};
  CO_TRY(Sessions known, co_await list_sessions(context));
  CO_TRY(co_await find_gaps(context));
  Sessions sessions;
  for (const uint32_t number : report.sessions) sessions[number] = known[number];
  co_return co_await sweep_together(std::move(sessions), Extent::all_data, context);
}

Task<Result<void>> Sweep::find_gaps(client::CallContext context) {
  client::Outages outages(base_.loop, base_.client);
  co_await outages.probe(base_.client.all_groups(), context.cancel);
  CO_TRY(gaps_, co_await SweepGaps::around(base_, outages.groups(), context));
  // Nothing would be left to do, and the group's own error says more.
  if (!gaps_.pools.empty() && base_.client.map().pools.size() <= 1) gaps_ = {};
  base_.skipped = [&client = base_.client, gaps = gaps_](engine::GroupId group) {
    return gaps.has(client.map(), group);
  };
  co_return Result<void>{};
}

Task<Result<void>> Sweep::sweep_sessions(Sessions sessions, client::CallContext context) {
  if (sessions.empty()) co_return Result<void>{};
  CO_TRY(co_await find_gaps(context));
  std::erase_if(partly_swept_, [this](const auto& swept) { return swept.second != gaps_; });
  std::erase_if(sessions, [this](const auto& session) { return partly_swept_.contains(session.first); });
  CO_TRY(co_await sweep_together(std::move(sessions), Extent::unsettled_data, context));
  if (gaps_.groups.empty()) co_return Result<void>{};
  co_return Error(Errc::unavailable, fmt::format("group {} is unavailable", gaps_.groups.begin()->value));
}

Task<Result<uint64_t>> Sweep::delete_unreferenced(const PackedIds& chunks, const References& references,
                                                  client::CallContext context) {
  uint64_t deleted = 0;
  std::set<engine::ChunkId> stripes;  // of one data id
  for (size_t block = 0; block < chunks.block_count(); ++block) {
    CO_TRY(co_await base_.yield(context.cancel));
    for (const engine::ChunkId& chunk : chunks.block(block)) {
      if (references.state(DataId::of_chunk(chunk)) != References::State::none) continue;
      if (base_.client.map().code_of(control::pool_of(chunk))) {
        // All of it, or a rebuild could bring the fragment back.
        if (!stripes.empty() && DataId::of_chunk(*stripes.begin()) != DataId::of_chunk(chunk)) stripes.clear();
        if (const engine::ChunkId stripe = control::fragment_of(chunk, 0); stripes.insert(stripe).second) {
          const Result<void> removed = co_await base_.stripes->remove(stripe, context.cancel);
          const auto is_gap = [this](engine::GroupId group) { return gaps_.groups.contains(group); };
          if (!removed && std::ranges::none_of(control::set_of_stripe(base_.client.map(), stripe), is_gap))
            co_return removed.error();
        }
      } else {
        CO_TRY(co_await base_.client.chunk_delete(chunk, context));
      }
      ++deleted;
      metrics_.swept_chunks.add();
    }
  }
  co_return deleted;
}

Task<Result<SerialRanges>> Sweep::ranges_of(uint32_t session, Extent extent, client::CallContext context) {
  const SerialRanges all(1);
  if (extent == Extent::all_data) co_return all;
  CO_TRY(const auto record, co_await base_.client.kv_get(base_.client.system_group(), keys::settled(session), context));
  co_return record ? decode_unsettled(*record).value_or(all) : all;
}

Task<Result<void>> Sweep::sweep_together(Sessions sessions, Extent extent, client::CallContext context) {
  std::map<uint32_t, SerialRanges> unsettled;
  for (const auto& [session, record] : sessions) {
    CO_TRY(co_await fence_session(base_, session, record.owner, context));
    CO_TRY(unsettled[session], co_await ranges_of(session, extent, context));
  }
  CO_TRY(co_await sweep_holds(unsettled, context));
  ChunkRange batch;
  std::vector<uint32_t> listed;  // the sessions that have nothing left to sweep outside `batch`
  for (const auto& [session, ranges] : unsettled) {
    for (const SerialRange& serials : ranges) {
      // Counters start at 1, so the first id names no chunk.
      engine::ChunkId after = DataId::make(session, std::max<uint64_t>(serials.first, 1) - 1).chunk(UINT32_MAX);
      const engine::ChunkId end = DataId::make(session, serials.last).chunk(UINT32_MAX);
      for (bool more = true; more;) {
        if (batch.chunks.bytes() >= range_bytes_) {
          CO_TRY(co_await sweep_chunks(batch.chunks, context));
          batch.chunks = {};
          CO_TRY(co_await finish_sessions(std::exchange(listed, {}), context));
        }
        CO_TRY(co_await batch.extend(base_, after, end, range_bytes_, kAll, context));
        after = batch.last;
        more = !batch.end;
      }
    }
    listed.push_back(session);
  }
  CO_TRY(co_await sweep_chunks(batch.chunks, context));
  co_return co_await finish_sessions(std::move(listed), context);
}

Task<Result<void>> Sweep::check_records_are_complete() {
  if (gate_) CO_TRY(co_await gate_());
  const auto has_diverged = [](const control::GroupEntry& group) { return !group.diverged.empty(); };
  if (std::ranges::none_of(base_.client.map().groups, has_diverged)) co_return Result<void>{};
  co_return Error(Errc::condition_failed, "replicas have diverged; first choose a history as cairn health advises");
}

Task<Result<void>> Sweep::find_references(References& references, client::CallContext context) {
  // Also before the scan, which must not read a history that is given up before it ends.
  CO_TRY(co_await check_records_are_complete());
  CO_TRY(co_await references.mark(base_, context));
  CO_TRY(co_await references.confirm_unreferenced(base_, context));
  // Other nodes may reach those groups, and the sessions aren't fenced there.
  CO_TRY(const SweepGaps now, co_await SweepGaps::around(base_, gaps_.groups, context));
  if (now != gaps_) co_return Error(Errc::unavailable, "the buckets in unavailable groups have changed");
  co_return co_await check_records_are_complete();
}

Task<Result<void>> Sweep::sweep_holds(const std::map<uint32_t, SerialRanges>& unsettled, client::CallContext context) {
  if (unsettled.empty()) co_return Result<void>{};
  std::vector<DataId> holds;
  std::vector<engine::GroupId> homes;
  for (engine::GroupId group; group.value < base_.client.group_count(); ++group) {
    if (base_.skips_keys(group)) continue;
    const kv::ScanOptions range{.begin = keys::hold(DataId::make(unsettled.begin()->first, 0)),
                                .end = keys::hold(DataId::make(unsettled.rbegin()->first, UINT64_MAX)),
                                .keys_only = true};
    for (client::KeyPager pages(base_.client, group, range); pages.more();) {
      CO_TRY(const auto items, co_await pages.next(context));
      for (const kv::KeyValue& item : items) {
        const std::optional<DataId> hold = keys::hold_of(item.key);
        const auto session = hold ? unsettled.find(hold->session()) : unsettled.end();
        const auto has_it = [&](SerialRange part) {
          return part.first <= hold->serial() && hold->serial() <= part.last;
        };
        if (session == unsettled.end() || std::ranges::none_of(session->second, has_it)) continue;
        holds.push_back(*hold);
        homes.push_back(group);
      }
    }
  }
  if (holds.empty()) co_return Result<void>{};
  References references(holds);
  CO_TRY(co_await find_references(references, context));
  for (size_t i = 0; i < holds.size(); ++i) {
    if (references.state(holds[i]) == References::State::none)
      CO_TRY(co_await release_hold(base_, homes[i], holds[i], context));
  }
  co_return Result<void>{};
}

Task<Result<void>> Sweep::sweep_chunks(const PackedIds& chunks, client::CallContext context) {
  if (chunks.empty()) co_return Result<void>{};
  References references({});
  CO_TRY(co_await references.add_data_of(base_, chunks, context.cancel));
  CO_TRY(co_await find_references(references, context));
  CO_TRY(const uint64_t deleted, co_await delete_unreferenced(chunks, references, context));
  LOG(info, "cleaned up dead write sessions: scanned {} chunks, deleted {} unreferenced ones", chunks.size(), deleted);
  co_return Result<void>{};
}

Task<Result<void>> Sweep::finish_sessions(std::vector<uint32_t> sessions, client::CallContext context) {
  for (const uint32_t session : sessions) {
    if (gaps_.groups.empty()) {
      CO_TRY(co_await forget_session(base_, session, context));
      metrics_.sweeps.add();
    } else {
      partly_swept_[session] = gaps_;
    }
  }
  co_return Result<void>{};
}

Task<void> Sweep::count_orphan(engine::ChunkId chunk, OrphanReport& report, client::CallContext context) {
  // A reaper may have deleted the chunk and its queue entry since the chunks were listed.
  if ((co_await base_.client.chunk_read(chunk, 0, 1, context)).code() == Errc::not_found) {
    ++report.queued;
    co_return;
  }
  ++report.orphans;
  report.sessions.insert(DataId::of_chunk(chunk).session());
  if (report.examples.size() < OrphanReport::kMaxExamples) report.examples.push_back(chunk.to_string());
}

Task<Result<OrphanReport>> Sweep::check(Identity identity, std::vector<Id128> removed, client::CallContext context) {
  OrphanReport report;
  CO_TRY(co_await find_gaps(context));
  report.unavailable_groups = gaps_.groups;
  for (const control::PoolId pool : gaps_.pools)
    report.skipped_pools.emplace_back(control::name_of(base_.client.map(), pool));
  for (engine::ChunkId after;;) {
    CO_TRY(const auto range, co_await ChunkRange::list(base_, after, last_chunk(), range_bytes_, kAll, context));
    // Who lived at any time during the walk may have had data that was not committed yet when it was looked for.
    CO_TRY(Sessions sessions, co_await list_sessions(context));
    report.chunks += range.chunks.size();
    if (!range.chunks.empty()) {
      References references({});
      CO_TRY(co_await references.add_data_of(base_, range.chunks, context.cancel));
      CO_TRY(co_await references.mark(base_, context));
      CO_TRY(Sessions later, co_await list_sessions(context));
      sessions.merge(later);
      std::erase_if(sessions, [&](const auto& session) {
        const SessionRecord& record = session.second;
        return record.life.is_zero() || is_of_earlier_life(record, identity) || is_of_any(record, removed);
      });
      for (size_t block = 0; block < range.chunks.block_count(); ++block) {
        for (const engine::ChunkId& chunk : range.chunks.block(block)) {
          const DataId data = DataId::of_chunk(chunk);
          const References::State state = references.state(data);
          if (state == References::State::referenced) {
            ++report.referenced;
          } else if (state == References::State::queued) {
            ++report.queued;
          } else if (sessions.contains(data.session())) {
            ++report.in_flight;
          } else {
            co_await count_orphan(chunk, report, context);
          }
        }
        CO_TRY(co_await base_.yield(context.cancel));
      }
    }
    if (range.end) co_return report;
    after = range.last;
  }
}

}  // namespace cairn::object
