#include "tools/inspect/show.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <nlohmann/json.hpp>

#include "base/units.h"

namespace cairn::inspect {
namespace {

using Json = nlohmann::ordered_json;

std::string_view name_of(engine::EntryKind kind) {
  switch (kind) {
    case engine::EntryKind::noop:
      return "noop";
    case engine::EntryKind::chunk_write:
      return "write";
    case engine::EntryKind::chunk_delete:
      return "delete";
    case engine::EntryKind::chunk_discard:
      return "discard";
    case engine::EntryKind::chunk_zero:
      return "zero";
    case engine::EntryKind::chunk_clone:
      return "clone";
    case engine::EntryKind::chunk_scatter:
      return "scatter";
    case engine::EntryKind::kv_batch:
      return "keys";
    case engine::EntryKind::group_state:
      return "state";
  }
  return "?";
}

std::string flags_of(const engine::Superblock& block) {
  return fmt::format("{}{}{}", block.clean ? "clean" : "", block.clean && block.fenced ? ", " : "",
                     block.fenced ? "fenced" : "");
}

// "0-3,7".
std::string runs_of(const std::vector<uint32_t>& numbers) {
  std::string text;
  for (size_t i = 0; i < numbers.size();) {
    size_t n = 1;
    while (i + n < numbers.size() && numbers[i + n] == numbers[i] + n) ++n;
    text += text.empty() ? "" : ",";
    text += n == 1 ? fmt::format("{}", numbers[i]) : fmt::format("{}-{}", numbers[i], numbers[i + n - 1]);
    i += n;
  }
  return text;
}

std::vector<uint32_t> units_of(const engine::Record& record) {
  std::vector<uint32_t> units;
  for (const engine::Unit unit : record.units) units.push_back(unit.value);
  return units;
}

// The bits that are set.
std::string pages_of(uint16_t bits) {
  std::vector<uint32_t> pages;
  for (uint32_t page = 0; page < engine::kPagesPerUnit; ++page) {
    if ((bits >> page & 1) != 0) pages.push_back(page);
  }
  return runs_of(pages);
}

}  // namespace

std::string text_of(const Overview& overview) {
  const DeviceView& view = *overview.device;
  std::string out = fmt::format("device {}  cluster {}  format {}\n", view.header.device.to_string(),
                                view.header.cluster.to_string(), view.header.version.get());
  out += fmt::format("{}  {} shards of {}, each with a journal of {}  {}\n", format_size(view.header.device_bytes),
                     view.geometry.shard_count, format_size(view.geometry.shard_bytes),
                     format_size(view.geometry.journal_bytes),
                     view.header.state == engine::DeviceHeader::ready ? "ready" : "formatting was interrupted");
  for (const HeaderCopy& copy : view.copies) {
    out += fmt::format("header at {:>7}: {}\n", copy.offset, name_of(copy.kind));
  }
  out += fmt::format("\n{:>5} {:>5} {:>10} {:>6} {:>14} {:>14} {:>10}  {}\n", "shard", "slot", "generation", "epoch",
                     "tail", "durable", "checkpoint", "");
  for (const ShownShard& shard : overview.shards) {
    for (uint32_t slot = 0; slot < shard.superblocks.slots.size(); ++slot) {
      const auto& block = shard.superblocks.slots[slot];
      const bool counts = shard.superblocks.current == slot;
      if (!block) {
        out += fmt::format("{:>5} {:>5} {}\n", shard.shard, slot, block.error().to_string());
        continue;
      }
      out += fmt::format("{:>5} {:>5} {:>10} {:>6} {:>14} {:>14} {:>10}  {}\n", shard.shard, slot, block->generation,
                         block->epoch, block->tail.value, block->durable.value, block->checkpoint,
                         fmt::format("{}{}{}", counts ? "<- current" : "",
                                     counts && !flags_of(*block).empty() ? ", " : "", flags_of(*block)));
    }
  }
  return out;
}

Json json_of(const Overview& overview) {
  const DeviceView& view = *overview.device;
  Json copies = Json::array();
  for (const HeaderCopy& copy : view.copies) copies.push_back({{"offset", copy.offset}, {"state", name_of(copy.kind)}});
  Json shards = Json::array();
  for (const ShownShard& shard : overview.shards) {
    Json slots = Json::array();
    for (const auto& block : shard.superblocks.slots) {
      if (!block) {
        slots.push_back({{"error", block.error().to_string()}});
        continue;
      }
      slots.push_back({{"generation", block->generation},
                       {"epoch", block->epoch},
                       {"tail", block->tail.value},
                       {"life_begin", block->life_begin.value},
                       {"durable", block->durable.value},
                       {"checkpoint", block->checkpoint},
                       {"clean", block->clean},
                       {"fenced", block->fenced}});
    }
    Json one = {{"shard", shard.shard}, {"superblocks", slots}};
    one["current"] = shard.superblocks.current ? Json(*shard.superblocks.current) : Json(nullptr);
    shards.push_back(one);
  }
  return {{"device", view.header.device.to_string()},
          {"cluster", view.header.cluster.to_string()},
          {"format", view.header.version.get()},
          {"device_bytes", view.header.device_bytes.get()},
          {"shard_bytes", view.geometry.shard_bytes},
          {"journal_bytes", view.geometry.journal_bytes},
          {"ready", view.header.state == engine::DeviceHeader::ready},
          {"headers", copies},
          {"shards", shards}};
}

std::string text_of(uint32_t shard, const JournalView& journal) {
  std::string out = fmt::format("shard {}: from {} to {}, {} entries\n", shard, journal.superblock.tail.value,
                                journal.replay.end.value, journal.replay.entries.size());
  if (journal.replay.damage) out += fmt::format("{}\n", *journal.replay.damage);
  if (!journal.replay.entries.empty()) {
    out += fmt::format("\n{:>14} {:>6} {:>8} {:8} {:32} {:>8} {:>8}  {}\n", "batch", "group", "index", "kind", "chunk",
                       "offset", "length", "units, inline pages");
  }
  for (const engine::ReplayedEntry& entry : journal.replay.entries) {
    const engine::Record& record = entry.record;
    const bool of_chunk = !record.chunk.is_zero();
    std::string where = runs_of(units_of(record));
    if (!record.source.is_zero()) where = fmt::format("of {} at {}", record.source.to_string(), record.source_offset);
    if (record.plan.inline_pages() > 0) {
      where += fmt::format("{}{} inline{}", where.empty() ? "" : ", ", record.plan.inline_pages(),
                           entry.rotten_pages != 0 ? " (corrupt)" : "");
    }
    out += fmt::format("{:>14} {:>6} {:>8} {:8} {:32} {:>8} {:>8}  {}\n", entry.batch.value, record.group.value,
                       record.index.value, name_of(record.kind), of_chunk ? record.chunk.to_string() : "",
                       of_chunk ? fmt::format("{}", record.offset) : "",
                       of_chunk ? record.length : static_cast<uint32_t>(record.body.size()), where);
  }
  return out;
}

Json json_of(uint32_t shard, const JournalView& journal) {
  Json entries = Json::array();
  for (const engine::ReplayedEntry& entry : journal.replay.entries) {
    const engine::Record& record = entry.record;
    entries.push_back({{"batch", entry.batch.value},
                       {"group", record.group.value},
                       {"term", record.term.value},
                       {"index", record.index.value},
                       {"kind", name_of(record.kind)},
                       {"chunk", record.chunk.to_string()},
                       {"source", record.source.is_zero() ? "" : record.source.to_string()},
                       {"offset", record.offset},
                       {"length", record.length},
                       {"body_bytes", record.body.size()},
                       {"units", units_of(record)},
                       {"inline_pages", record.plan.inline_pages()},
                       {"rotten_inline_pages", std::popcount(entry.rotten_pages)}});
  }
  Json out = {{"shard", shard},
              {"tail", journal.superblock.tail.value},
              {"end", journal.replay.end.value},
              {"entries", entries}};
  out["damage"] = journal.replay.damage ? Json(*journal.replay.damage) : Json(nullptr);
  return out;
}

std::string text_of(engine::ChunkId id, const ChunkView& view) {
  std::string out = fmt::format("chunk {}  shard {}  group {}  {} bytes  last changed by entry {}\n", id.to_string(),
                                view.shard, view.chunk.group.value, view.chunk.size, view.chunk.last_change.value);
  out += fmt::format("\n{:>9} {:>9} {:>16}  {:16} {:12} {}\n", "at", "unit", "device offset", "pages present", "lost",
                     "bad checksum");
  for (size_t i = 0; i < view.chunk.slots.size(); ++i) {
    const engine::UnitSlot& slot = view.chunk.slots[i];
    if (!slot.mapped()) continue;
    out += fmt::format("{:>9} {:>9} {:>16}  {:16} {:12} {}\n", i * engine::kUnitBytes, slot.unit.value,
                       view.layout.unit_offset(slot.unit), pages_of(slot.present), pages_of(slot.lost),
                       pages_of(view.bad[i]));
    for (const engine::Inherited& one : view.chunk.slots.inherited()) {
      if (one.slot != i) continue;
      out += fmt::format("{:>9} {:>9} {:>16}  {:16} (inherited from the clone's source)\n", "", one.unit.value,
                         view.layout.unit_offset(one.unit), pages_of(one.pages));
    }
  }
  return out;
}

Json json_of(engine::ChunkId id, const ChunkView& view) {
  Json units = Json::array();
  for (size_t i = 0; i < view.chunk.slots.size(); ++i) {
    const engine::UnitSlot& slot = view.chunk.slots[i];
    if (!slot.mapped()) continue;
    Json pages = Json::array();
    for (uint32_t page = 0; page < engine::kPagesPerUnit; ++page) {
      if (slot.is_lost(page)) pages.push_back({{"page", page}, {"state", "lost"}});
      if (!slot.is_present(page)) continue;
      const bool bad = (view.bad[i] >> page & 1) != 0;
      const engine::HomePage home = view.chunk.home(static_cast<uint32_t>(i) * engine::kPagesPerUnit + page);
      pages.push_back({{"page", page},
                       {"state", bad ? "bad" : "good"},
                       {"crc32c", fmt::format("{:08x}", slot.crc[page])},
                       {"device_offset", view.layout.page_offset(home)}});
    }
    units.push_back({{"at", i * engine::kUnitBytes},
                     {"unit", slot.unit.value},
                     {"device_offset", view.layout.unit_offset(slot.unit)},
                     {"pages", pages}});
  }
  return {{"chunk", id.to_string()},
          {"shard", view.shard},
          {"group", view.chunk.group.value},
          {"bytes", view.chunk.size},
          {"last_change", view.chunk.last_change.value},
          {"units", units}};
}

std::string text_of(uint32_t shard, const ChunkList& list) {
  std::string out = fmt::format("{:32} {:>8} {:>6} {:>12} {:>6}\n", "chunk", "bytes", "group", "last change", "units");
  for (const ChunkList::Item& item : list.items) {
    if (!item.chunk) {
      out += fmt::format("{:32} {}\n", item.id.to_string(), item.chunk.error().to_string());
      continue;
    }
    out += fmt::format("{:32} {:>8} {:>6} {:>12} {:>6}\n", item.id.to_string(), item.chunk->size,
                       item.chunk->group.value, item.chunk->last_change.value, units_of(*item.chunk).size());
  }
  if (list.more) {
    out += fmt::format("there are more: chunks {} --after {}\n", shard, list.items.back().id.to_string());
  }
  return out;
}

Json json_of(uint32_t shard, const ChunkList& list) {
  Json chunks = Json::array();
  for (const ChunkList::Item& item : list.items) {
    if (!item.chunk) {
      chunks.push_back({{"chunk", item.id.to_string()}, {"error", item.chunk.error().to_string()}});
      continue;
    }
    chunks.push_back({{"chunk", item.id.to_string()},
                      {"bytes", item.chunk->size},
                      {"group", item.chunk->group.value},
                      {"last_change", item.chunk->last_change.value},
                      {"units", units_of(*item.chunk)}});
  }
  return {{"shard", shard}, {"chunks", chunks}, {"more", list.more}};
}

std::string text_of(const ShardReport& report) {
  std::string out = fmt::format(
      "shard {}: {}  {} of {} superblocks, {} entries in the journal, {} chunks, {} units ({} shared), {} "
      "pages read\n",
      report.shard, report.good() ? "good" : "BAD", report.superblocks_whole, engine::kSuperblockSlots,
      report.journal_entries, report.chunks, report.units, report.shared_units, report.pages);
  if (report.lost_pages > 0)
    out += fmt::format("  {} pages were lost earlier; reads of them fail\n", report.lost_pages);
  for (const std::string& problem : report.problems) out += fmt::format("  {}\n", problem);
  for (const BadPage& bad : report.first_bad) {
    out += fmt::format("  chunk {}, page {}, at offset {}: {}\n", bad.chunk.to_string(), bad.page, bad.offset,
                       bad.unreadable ? "can't be read" : "does not match its checksum");
  }
  if (report.bad_pages > report.first_bad.size()) {
    out += fmt::format("  and {} more pages\n", report.bad_pages - report.first_bad.size());
  }
  return out;
}

Json json_of(const ShardReport& report) {
  Json bad = Json::array();
  for (const BadPage& page : report.first_bad) {
    bad.push_back({{"chunk", page.chunk.to_string()},
                   {"page", page.page},
                   {"device_offset", page.offset},
                   {"why", page.unreadable ? "unreadable" : "checksum"}});
  }
  return {{"shard", report.shard},
          {"good", report.good()},
          {"superblocks_whole", report.superblocks_whole},
          {"journal_entries", report.journal_entries},
          {"chunks", report.chunks},
          {"units", report.units},
          {"shared_units", report.shared_units},
          {"pages", report.pages},
          {"lost_pages", report.lost_pages},
          {"bad_pages", report.bad_pages},
          {"first_bad_pages", bad},
          {"problems", report.problems}};
}

}  // namespace cairn::inspect
