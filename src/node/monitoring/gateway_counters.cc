#include "node/monitoring/gateway_counters.h"

#include <array>
#include <string_view>

namespace cairn::node {
namespace {

using admin::Flow;
using admin::Load;

struct CountedMetrics {
  Flow Load::* flow;
  admin::Traffic Flow::* direction;
  std::string_view time;
  std::string_view time_labels;
  std::string_view bytes{};
  std::string_view bytes_labels{};
};

constexpr std::string_view kHttpTime = "http_request_duration_seconds";
constexpr std::string_view kS3Listener = R"(listener="s3")";
constexpr std::array<CountedMetrics, 9> kCountedMetrics = {{
    {&Load::volumes, &Flow::read, "nvmf_command_duration_seconds", R"(command="read")", "nvmf_bytes_read_total"},
    {&Load::volumes, &Flow::write, "nvmf_command_duration_seconds", R"(command="write")", "nvmf_bytes_written_total"},
    {&Load::volumes, &Flow::read, "iscsi_command_duration_seconds", R"(kind="read")", "iscsi_bytes_sent_total"},
    {&Load::volumes, &Flow::write, "iscsi_command_duration_seconds", R"(kind="write")", "iscsi_bytes_received_total"},
    {&Load::objects, &Flow::read, kHttpTime, R"(listener="s3",method="read")", "http_bytes_sent_total", kS3Listener},
    {&Load::objects, &Flow::write, kHttpTime, R"(listener="s3",method="write")", "http_bytes_received_total",
     kS3Listener},
    {&Load::objects, &Flow::write, kHttpTime, R"(listener="s3",method="delete")"},
    {&Load::files, &Flow::read, "nfs_io_seconds", R"(operation="read")", "nfs_io_bytes_total", R"(operation="read")"},
    {&Load::files, &Flow::write, "nfs_io_seconds", R"(operation="write")", "nfs_io_bytes_total",
     R"(operation="write")"},
}};

}  // namespace

admin::Traffic traffic_of(const Histogram& time, const Counter* bytes) {
  admin::Traffic traffic{.bytes = bytes == nullptr ? 0 : bytes->value(), .total_us = time.sum_us()};
  for (int bucket = 0; bucket < Histogram::kBuckets; ++bucket) traffic.operations += time.count(bucket);
  return traffic;
}

GatewayCounters::GatewayCounters(Registry& registry) {
  // Registering a metric again gives the same one.
  for (const CountedMetrics& metrics : kCountedMetrics) {
    sources_.push_back({metrics.flow, metrics.direction, &registry.histogram(metrics.time, "", metrics.time_labels),
                        metrics.bytes.empty() ? nullptr : &registry.counter(metrics.bytes, "", metrics.bytes_labels)});
  }
}

Load GatewayCounters::read() const {
  Load load;
  for (const Source& source : sources_) (load.*source.flow).*source.direction += traffic_of(*source.time, source.bytes);
  return load;
}

}  // namespace cairn::node
