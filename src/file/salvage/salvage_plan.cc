#include "file/salvage/salvage_plan.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "engine/geometry.h"
#include "file/chunk_grants.h"
#include "file/chunk_versions.h"
#include "file/leader/keys.h"
#include "file/leader/records.h"
#include "file/salvage/stored_file.h"

namespace cairn::file {
namespace {

// By the chunk's id without its version.
using VersionsOfChunks = std::map<Id128, ChunkVersions>;

Task<Result<void>> find_gaps(FileClient& files, Id128 source, DamagedFile& file, CancelToken cancel) {
  CO_TRY(const StoredFile stored, co_await StoredFile::load(files, source, file.node, cancel));
  file.attributes = stored.attributes;
  uint64_t mapped_bytes = 0;
  for (const auto& [offset, extent] : stored.extents) {
    mapped_bytes += extent.allocated;
    if (extent.chunk.is_zero()) continue;
    co_await files.loop().yield();
    const auto read = co_await files.client().chunk_read(extent.chunk, 0, 0, {.cancel = cancel});
    if (read) continue;
    if (!means_missing_chunk(read.code())) co_return read.error();
    file.gaps[offset] = {.chunk = extent.chunk, .length = extent.length};
  }
  // A lost mapping looks like a hole.
  file.lost_bytes = file.attributes.allocated - std::min(file.attributes.allocated, mapped_bytes);
  co_return Result<void>{};
}

// Ids sort by version before number, so the whole family has to be listed.
Task<Result<void>> list_stored_versions(FileClient& files, VersionsOfChunks& wanted, CancelToken cancel) {
  constexpr size_t kIdsOfPage = 4096;
  client::Client& client = files.client();
  std::set<std::pair<engine::GroupId, Id128>> families;
  for (const auto& [chunk, versions] : wanted) families.emplace(client.group_of_chunk(chunk), family_of_chunk(chunk));
  for (const auto& [group, start] : families) {
    for (Id128 after = start; family_of_chunk(after) == start;) {
      co_await files.loop().yield();
      CO_TRY(const auto page, co_await client.chunk_list(group, after, kIdsOfPage, {.cancel = cancel}));
      if (page.empty()) break;
      for (const Id128 chunk : page) {
        const auto found = wanted.find(without_version(chunk));
        if (found != wanted.end()) found->second.stored.insert(chunk);
      }
      after = page.back();
    }
  }
  co_return Result<void>{};
}

Task<Result<void>> find_versions(FileClient& files, Id128 source, VersionsOfChunks& wanted, CancelToken cancel) {
  client::Client& client = files.client();
  // A split can hide chunks from a listing.
  for (uint32_t groups = 0; std::exchange(groups, client.group_count()) != client.group_count();) {
    CO_TRY(co_await list_stored_versions(files, wanted, cancel));
  }
  const auto see = [&wanted](std::string_view key, const kv::KeyValue& record) -> Result<void> {
    TRY(const Mapping mapping, unseal_record<Mapping>(record.value));
    if (const auto found = wanted.find(without_version(mapping.chunk)); found != wanted.end()) {
      found->second.uses.push_back(
          {mapping.chunk, keys::number_at<8>(key, 1), keys::number_at<8>(key, 9) * engine::kChunkBytes});
    }
    return {};
  };
  co_return co_await visit_records(files, source, std::string(1, keys::kMapping), see, cancel);
}

}  // namespace

bool DamagedFile::has_survivors() const {
  return std::ranges::any_of(gaps, [](const auto& gap) { return !gap.second.survivors.versions.empty(); });
}

bool DamagedFile::is_doubtful() const {
  return std::ranges::any_of(gaps, [](const auto& gap) { return gap.second.survivors.doubtful; });
}

std::string DamagedFile::copy_path() const {
  return fmt::format("/{}{}{}", is_doubtful() ? kDoubtfulDirectory : kLikelyDirectory, path.starts_with('/') ? "" : "/",
                     path);
}

Task<Result<SalvagePlan>> SalvagePlan::make(FileClient& files, FileSystem source, LostFiles::Window window,
                                            CancelToken cancel) {
  LostFiles finder(files, {}, {});
  CO_TRY(const LostFileReport report, co_await finder.find_in(source, window, cancel));
  SalvagePlan plan{.source = source.id,
                   .remaining = report.lost - std::min(report.lost, window.skip) - report.names.size()};
  VersionsOfChunks wanted;
  for (const LostFileReport::Name& name : report.names) {
    DamagedFile file{.node = name.node, .path = name.path};
    CO_TRY(co_await find_gaps(files, source.id, file, cancel));
    for (const auto& [offset, gap] : file.gaps) wanted.try_emplace(without_version(gap.chunk));
    plan.files.push_back(std::move(file));
  }
  if (!wanted.empty()) CO_TRY(co_await find_versions(files, source.id, wanted, cancel));
  for (DamagedFile& file : plan.files) {
    for (auto& [offset, gap] : file.gaps) {
      gap.survivors = choose_survivors({gap.chunk, file.node.inode, offset}, wanted.at(without_version(gap.chunk)));
      if (gap.survivors.versions.empty()) file.lost_bytes += gap.length;
      co_await files.loop().yield();
    }
  }
  co_return plan;
}

uint64_t SalvagePlan::bytes() const {
  uint64_t sum = 0;
  std::set<Id128> counted;
  for (const DamagedFile& file : files) {
    if (file.has_survivors()) sum += file.attributes.allocated;
    for (const auto& [offset, gap] : file.gaps) {
      for (const Id128 version : gap.survivors.versions) {
        if (counted.insert(version).second) sum += engine::round_up(gap.length, engine::kUnitBytes);
      }
    }
  }
  return sum;
}

}  // namespace cairn::file
