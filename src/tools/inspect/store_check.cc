#include "tools/inspect/store_check.h"

#include <fmt/format.h>

#include "engine/device.h"

namespace cairn::inspect {
namespace {

void check_device_files(kv::DeviceFiles& files, std::vector<std::string>& problems) {
  files.scrub_table();
  for (const std::string& name : files.list()) {
    const auto reader = files.open(name).value();
    for (uint64_t segment = 0; segment < reader->segments(); ++segment) reader->scrub(segment);
  }
  for (const auto& [name, damage] : files.damage()) {
    problems.push_back(fmt::format("{}: {} corrupt pages, of which a node can repair {}", name, damage.pages(),
                                   damage.unrepaired_pages));
  }
  // For a file without page checksums.
  const std::string record = files.read_file(engine::kNodeRecordFile).value_or("");
  if (record.substr(0, record.size() / 2) != record.substr(record.size() / 2)) {
    problems.push_back(fmt::format("{}: the two copies of the node record differ", engine::kNodeRecordFile));
  }
}

}  // namespace

std::vector<std::string> check_store(kv::DeviceFiles* files, const kv::RocksStore* store) {
  std::vector<std::string> problems;
  if (files != nullptr) check_device_files(*files, problems);
  if (store == nullptr) return problems;
  for (const std::string& table : store->tables_with("")) {
    if (const Result<void> verified = store->verify_table(table); !verified) {
      problems.push_back(fmt::format("{}: {}", table, verified.error().message()));
    }
  }
  return problems;
}

}  // namespace cairn::inspect
