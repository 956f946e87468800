#include "tools/bench/replication_report.h"

#include <fmt/format.h>

#include "base/units.h"
#include "tools/srpc/svg_plot.h"
#include "version/build_version.h"

namespace cairn::bench {
namespace {

using srpc::tools::Plot;

// Rate, median and 99th percentile of one operation. Empty if it wasn't measured.
std::vector<Plot> plots_of(const std::vector<Curve>& curves, bool writes) {
  const std::string what =
      fmt::format("{} random {}", format_size_exact(curves[0].points[0].run.workload.size), writes ? "write" : "read");
  std::vector<Plot> plots = {
      {what + ": operations per second", "queue depth", "operations per second", {}, false},
      {what + ": p50 latency", "queue depth", "microseconds", {}, true},
      {what + ": p99 latency", "queue depth", "microseconds", {}, true},
  };
  for (const Curve& curve : curves) {
    for (Plot& plot : plots) plot.series.push_back({curve.label, {}});
    for (const auto& [run, rdma_bytes] : curve.points) {
      if (run.workload.writes != writes) continue;
      plots[0].series.back().points.emplace_back(run.workload.depth, run.target.per_second());
      plots[1].series.back().points.emplace_back(run.workload.depth, run.target.p_us(0.5));
      plots[2].series.back().points.emplace_back(run.workload.depth, run.target.p_us(0.99));
    }
  }
  if (plots[0].series[0].points.empty()) plots.clear();
  return plots;
}

}  // namespace

std::string ReplicationReport::table() const {
  std::string out = fmt::format("{:20} {}\n", "cluster", table_header(false));
  for (const Curve& curve : curves) {
    for (const Curve::Point& point : curve.points) out += fmt::format("{:20} {}\n", curve.label, table_row(point.run));
  }
  out += fmt::format("\n{}\n", setup);
  for (const std::string& note : notes) out += note + "\n";
  return out;
}

std::string ReplicationReport::json() const {
  using Json = nlohmann::ordered_json;
  Json listed = Json::array();
  for (const Curve& curve : curves) {
    Json& entry = listed.emplace_back(Json{{"label", curve.label}});
    if (curve.kind) {
      entry["transport"] = curve.kind->rdma ? "rdma" : "tcp";
      entry["replicas"] = curve.kind->replicas;
    }
    for (const Curve::Point& point : curve.points) {
      Json& run = entry["runs"].emplace_back(to_json(point.run));
      if (curve.kind) run["rdma_bytes"] = point.rdma_bytes;
    }
  }
  const Workload& workload = curves[0].points[0].run.workload;
  const Json all = {
      {"program", "cairn-bench"},    {"version", build_version()}, {"setup", setup}, {"seed", workload.seed},
      {"span_bytes", workload.span}, {"curves", listed},           {"notes", notes}};
  return all.dump(2, ' ', false, Json::error_handler_t::replace) + "\n";
}

std::string ReplicationReport::svg() const {
  std::vector<std::vector<Plot>> columns = {plots_of(curves, true), plots_of(curves, false)};
  std::erase_if(columns, [](const std::vector<Plot>& column) { return column.empty(); });
  std::vector<std::string> caption = {setup};
  caption.insert(caption.end(), notes.begin(), notes.end());
  return srpc::tools::draw_svg(columns, caption);
}

}  // namespace cairn::bench
