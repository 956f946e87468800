#include "tools/bench/replication_plan.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <set>

#include "base/units.h"
#include "base/utf8.h"
#include "tools/bench/local_cluster.h"
#include "tools/bench/scratch_devices.h"

namespace cairn::bench {
namespace {

// The plot has so many colours, and its legend is so wide.
constexpr size_t kMostTargets = 7;
constexpr ptrdiff_t kMostLabelCharacters = 20;

// They would make a curve's label wrong, or overwrite a device without --overwrite.
constexpr std::array<std::string_view, 5> kReservedSettings = {"srpc.rdma", "srpc.shared_memory", "cluster.address",
                                                               "device.path", "gateway.node"};

Error misuse(std::string message) { return {Errc::invalid_argument, std::move(message)}; }

Result<uint64_t> size_option(std::string_view option, const std::string& text, uint64_t least, uint64_t most) {
  auto size = parse_size(text);
  if (!size) return std::move(size).error().with_context(option);
  if (*size < least || *size > most || *size % least != 0) {
    return misuse(fmt::format("{} {}: give a multiple of {}, at most {}", option, text, format_size_exact(least),
                              format_size_exact(most)));
  }
  return size;
}

Result<std::vector<Workload>> plan_workloads(const ReplicationOptions& options) {
  TRY(const uint64_t size, size_option("--size", options.size, 512, 16 * kMiB));
  TRY(const uint64_t span, size_option("--span", options.span, kMiB, 64 * kTiB));
  if (size > span) return misuse(fmt::format("--size {} is more than --span {}", options.size, options.span));
  const std::set<uint32_t> depths(options.depths.begin(), options.depths.end());
  std::vector<Workload> workloads;
  for (const bool writes : {true, false}) {
    if (std::ranges::count(options.operations, writes ? "write" : "read") == 0) continue;
    for (const uint32_t depth : depths) {
      workloads.push_back({.writes = writes,
                           .size = static_cast<uint32_t>(size),
                           .depth = depth,
                           .queues = options.queues,
                           .seconds = options.seconds,
                           .span = span});
    }
  }
  return workloads;
}

// JSON and XML need valid UTF-8, and XML has no control characters.
bool is_label(const std::string& text) {
  const auto characters = std::ranges::count_if(text, [](unsigned char c) { return (c & 0xc0) != 0x80; });
  return characters > 0 && characters <= kMostLabelCharacters &&
         std::ranges::none_of(text, [](unsigned char c) { return c < ' '; }) && is_utf8(text);
}

Result<std::vector<ReplicationPlan::Target>> plan_targets(const ReplicationOptions& options) {
  if (options.targets.size() > kMostTargets) return misuse(fmt::format("--target: give at most {}", kMostTargets));
  std::vector<ReplicationPlan::Target> targets;
  for (const std::string& text : options.targets) {
    const size_t equals = text.rfind('=');
    const std::string label = text.substr(0, equals);
    if (equals == std::string::npos || equals + 1 == text.size() || !is_label(label)) {
      return misuse(fmt::format("--target {}: give LABEL=HOST[:PORT], with a label of 1 to {} printable characters",
                                text, kMostLabelCharacters));
    }
    if (std::ranges::count(targets, label, &ReplicationPlan::Target::label) > 0) {
      return misuse(fmt::format("--target {}: another target has this label", text));
    }
    auto address = find_target(text.substr(equals + 1));
    if (!address) return std::move(address).error().with_context("--target " + text);
    targets.push_back({label, {*address, options.nqn, options.host_nqn, options.namespace_id}});
  }
  return targets;
}

Result<void> check_node_options(const ReplicationOptions& options) {
  if (!Address::parse(options.address, 0)) {
    return misuse(fmt::format("--address {}: give an IP address of this machine, without a port", options.address));
  }
  for (const std::string& setting : options.settings) {
    if (std::ranges::count(kReservedSettings, setting.substr(0, setting.find('='))) > 0) {
      return misuse(fmt::format("--set {}: the benchmark sets this itself; see --address and --device", setting));
    }
  }
  if (options.devices.empty()) return {};
  if (options.devices.size() != LocalCluster::kNodes) return misuse("--device: give three, one for each node");
  if (!options.overwrite) return misuse("--device destroys the data on the devices: pass --overwrite to allow this");
  return check_devices(options.devices);
}

// Now, not after minutes of measuring.
Result<void> check_writable(const std::filesystem::path& svg) {
  std::error_code ignored;
  const std::filesystem::path folder = std::filesystem::absolute(svg, ignored).parent_path() / "";
  const std::filesystem::path& needed = std::filesystem::exists(svg, ignored) ? svg : folder;
  if (svg.has_filename() && !std::filesystem::is_directory(svg, ignored) && ::access(needed.c_str(), W_OK) == 0) {
    return {};
  }
  return misuse(fmt::format("--svg {}: give a writable file in an existing directory", svg.string()));
}

}  // namespace

Result<ReplicationPlan> plan_replication(const ReplicationOptions& options) {
  ReplicationPlan plan;
  TRY(plan.workloads, plan_workloads(options));
  TRY(plan.targets, plan_targets(options));
  TRY(check_writable(options.svg));
  if (plan.targets.empty()) {
    TRY(check_node_options(options));
  } else if (!options.overwrite && std::ranges::any_of(plan.workloads, &Workload::writes)) {
    return misuse("writes destroy the data on the targets' volumes: pass --overwrite to allow this, or use --op read");
  }
  return plan;
}

}  // namespace cairn::bench
