#include "node/monitoring/process_metrics.h"

#include <dirent.h>
#include <unistd.h>

#include <charconv>

#include "node/directory/files.h"

namespace cairn::node {
namespace {

int64_t resident_bytes() {
  const auto statm = read_small_file("/proc/self/statm");
  if (!statm) return 0;
  const size_t space = statm->find(' ');
  if (space == std::string::npos) return 0;
  int64_t pages = 0;
  std::from_chars(statm->data() + space + 1, statm->data() + statm->size(), pages);
  return pages * ::sysconf(_SC_PAGESIZE);
}

int64_t open_files() {
  DIR* directory = ::opendir("/proc/self/fd");
  if (directory == nullptr) return 0;
  int64_t count = -3;  // ".", ".." and the directory itself
  while (::readdir(directory) != nullptr) ++count;
  ::closedir(directory);
  return count;
}

}  // namespace

ProcessMetrics::ProcessMetrics(const std::string& labels) {
  registry_.gauge("node_info", "Always 1; the labels describe this node", labels).set(1);
}

const Registry& ProcessMetrics::update(const Values& values) {
  const auto set = [this](const char* name, const char* help, uint64_t value) {
    registry_.gauge(name, help).set(static_cast<int64_t>(value));
  };
  set("node_uptime_seconds", "Time since the process started", values.uptime_seconds);
  set("node_ready", "1 while the node is ready to serve requests", values.ready ? 1 : 0);
  set("node_resident_memory_bytes", "Resident memory of the process", resident_bytes());
  set("node_open_files", "Open file descriptors of the process", open_files());
  set("node_store_memory_bytes", "Memory used by the metadata store's caches and memtables", values.store_memory_bytes);
  set("node_store_disk_bytes", "Disk space used by the metadata store", values.store_disk_bytes);
  set("node_store_available_bytes", "Free space on the file system of the data directory",
      values.store_available_bytes);
  return registry_;
}

}  // namespace cairn::node
