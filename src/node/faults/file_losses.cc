#include "node/faults/file_losses.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "base/crc32c.h"
#include "base/health_codes.h"
#include "base/printable.h"
#include "control/placement.h"
#include "file/lost_files.h"

namespace cairn::node {
namespace {

constexpr size_t kFilesInHealth = 10;

std::string describe_lost(const char* noun, uint64_t count, std::vector<std::string> names) {
  names.resize(std::min(names.size(), kFilesInHealth));
  return fmt::format("{} {}{} lost data: {}{}", count, noun, count == 1 ? " has" : "s have", fmt::join(names, ", "),
                     count > names.size() ? fmt::format(" and {} more", count - names.size()) : "");
}

std::vector<Alarm> alarms_of_files(const file::LostFileReport& report) {
  std::vector<Alarm> alarms;
  if (!report.names.empty()) {
    std::vector<std::string> paths;
    paths.reserve(report.names.size());
    for (const auto& name : report.names) paths.push_back(name.file_system + ":" + printable(name.path));
    alarms.push_back(
        {.code = health_code::kFilesLost,
         .what = describe_lost("file", report.lost, paths),
         .danger = "reads and writes of the lost ranges fail",
         .cure = fmt::format("look for surviving data: cairn fs salvage {}; then replace or delete the files, and "
                             "remove the snapshots, that this lists: cairn check lost",
                             report.names.front().file_system)});
  }
  if (!report.unchecked.empty()) {
    alarms.push_back({.code = health_code::kFileSystemsLost,
                      .what = describe_lost("file system", report.unchecked.size(), report.unchecked),
                      .danger = "all their files and snapshots are gone",
                      .cure = "remove each one (see cairn check lost), and restore its backup: cairn fs remove NAME"});
  }
  if (!report.unreadable.empty()) {
    std::vector<std::string> names = report.unreadable;
    names.resize(std::min(names.size(), kFilesInHealth));
    alarms.push_back(
        {.code = health_code::kFileSystemsUnreadable,
         .what = fmt::format("some metadata of these file systems can't be read: {}{}", fmt::join(names, ", "),
                             report.unreadable.size() > names.size() ? " and more" : ""),
         .danger = "some of their files may be lost, and can't be named",
         .cure = "repair the nodes and devices listed here; if this remains, copy the readable files "
                 "or restore a backup"});
  }
  return alarms;
}

}  // namespace

Task<Result<object::LossWatch::Findings>> search_lost_files(file::FileClient* files, erasure::Stripes* stripes,
                                                            CancelToken cancel) {
  std::set<engine::ChunkId> suspects = co_await stripes->fragments().all_corrupt_chunks(cancel);
  std::erase_if(suspects, [](const engine::ChunkId& chunk) { return !control::VersionedChunk::is(chunk); });
  file::LostFiles finder(*files, {}, suspects);
  CO_TRY(const file::LostFileReport report, co_await finder.find_permanent(kFilesInHealth, cancel));
  object::LossWatch::Findings findings{.alarms = alarms_of_files(report), .has_unavailable = report.has_unavailable};
  for (const auto& [group, key, value] : report.records)
    findings.records.push_back({.group = group, .key = key, .crc = crc32c(value.data(), value.size())});
  co_return findings;
}

}  // namespace cairn::node
