#include "tools/bench/vhost/vhost_command.h"

#include <fmt/format.h>

#include <cstdio>

#include "tools/bench/command_support.h"
#include "tools/bench/nvme_report.h"
#include "tools/bench/vhost/vhost_load.h"
#include "version/build_version.h"

namespace cairn::bench {
namespace {

Result<VhostFrontEnd::DiskInfo> probe_vhost_disk(const std::string& socket) {
  TRY(const VhostFrontEnd front, VhostFrontEnd::connect(socket));
  return front.disk();
}

}  // namespace

int run_vhost(const std::string& socket, const std::vector<Workload>& plan, bool json) {
  const auto disk = probe_vhost_disk(socket);
  if (!disk) return fail(Exit::unreachable, disk.error());
  for (const Workload& workload : plan) {
    if (const auto fits = check_vhost_load(*disk, workload); !fits) return fail(Exit::failed, fits.error());
  }
  auto runs = nlohmann::ordered_json::array();
  if (!json) fmt::print("{}\n", table_header(false));
  for (const Workload& workload : plan) {
    const auto measured = run_vhost_load(socket, workload);
    if (!measured) return fail(Exit::failed, measured.error());
    const Run run{.workload = workload, .target = *measured};
    runs.push_back(to_json(run));
    if (!json) fmt::print("{}\n", table_row(run));
    std::fflush(stdout);
  }
  const nlohmann::ordered_json all = {
      {"program", "cairn-bench"},    {"version", build_version()},       {"socket", socket},
      {"volume_bytes", disk->bytes}, {"block_bytes", disk->block_bytes}, {"runs", runs}};
  if (json) fmt::print("{}\n", all.dump(2, ' ', false, nlohmann::json::error_handler_t::replace));
  return static_cast<int>(Exit::ok);
}

}  // namespace cairn::bench
