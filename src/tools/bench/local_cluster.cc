#include "tools/bench/local_cluster.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sched.h>

#include <algorithm>
#include <chrono>
#include <fstream>
#include <ranges>
#include <thread>
#include <utility>

#include "base/time.h"
#include "base/units.h"
#include "system/http_client.h"
#include "tools/bench/scratch_devices.h"

namespace cairn::bench {
namespace {

using nlohmann::json;

constexpr Duration kStartTimeout = seconds(300);
constexpr Duration kSpreadTimeout = seconds(20);
constexpr Duration kUpgradeTimeout = seconds(10);
constexpr Duration kMetricsTimeout = seconds(60);
constexpr const char* kTokenFile = "join_token";

void pause_briefly() {
  // cairn-allow(blocking): this program has no reactor
  std::this_thread::sleep_for(std::chrono::milliseconds(100));
}

// The nodes share the cores, and leave one to this program, which polls.
size_t reactors_per_node() {
  constexpr size_t kMost = 4;
  cpu_set_t allowed;
  if (::sched_getaffinity(0, sizeof allowed, &allowed) != 0) return 1;
  return std::clamp<size_t>(static_cast<size_t>(CPU_COUNT(&allowed) - 1) / LocalCluster::kNodes, 1, kMost);
}

std::string text_at(const json& document, const char* pointer) {
  const json::json_pointer at(pointer);
  return document.contains(at) && document[at].is_string() ? document[at].get<std::string>() : "";
}

std::vector<std::string> lines_of(const std::string& text) {
  std::vector<std::string> lines;
  for (const auto line : std::views::split(text, '\n')) {
    if (!line.empty()) lines.emplace_back(line.begin(), line.end());
  }
  return lines;
}

bool leaders_are_spread(const json& nodes) {
  std::vector<uint64_t> leaders;
  for (const json& node : nodes) leaders.push_back(node.value("leaders", uint64_t{0}));
  return std::ranges::max(leaders) - std::ranges::min(leaders) <= 1;
}

Result<std::string> fetch_metrics(const std::string& admin) {
  const std::string url = fmt::format("http://{}/metrics", admin);
  auto response = system::HttpClient().send({.url = url, .response_bytes_max = kGiB, .timeout = kMetricsTimeout});
  if (!response) return Error(Errc::unavailable, fmt::format("{}: {}", url, response.error().summary));
  if (response->status >= 400) return Error(Errc::unavailable, fmt::format("{}: status {}", url, response->status));
  return std::move(response->body);
}

}  // namespace

Result<std::unique_ptr<LocalCluster>> LocalCluster::start(const Options& options, Kind kind,
                                                          std::filesystem::path folder) {
  std::error_code failed;
  if (!std::filesystem::create_directory(folder, failed)) {
    return Error(Errc::io_error, fmt::format("can't create {}: {}", folder.string(), failed.message()));
  }
  std::unique_ptr<LocalCluster> cluster(new LocalCluster(options, kind, std::move(folder)));
  TRY(blank_devices(options.devices));
  TRY(cluster->form());
  TRY(cluster->wait_balanced());
  TRY(cluster->ask({"volume", "create", "bench", std::to_string(options.volume_bytes)}));
  return cluster;
}

LocalCluster::LocalCluster(Options options, Kind kind, std::filesystem::path folder)
    : options_(std::move(options)), kind_(kind), folder_(std::move(folder)) {}

LocalCluster::~LocalCluster() {
  nodes_.clear();
  // A dying etcd may still add a file. What is left goes with the scratch folder.
  std::error_code ignored;
  std::filesystem::remove_all(folder_, ignored);
}

std::vector<std::string> LocalCluster::node_command(size_t index) const {
  // Room for the journals, and for groups that get more than their share.
  const uint64_t file_bytes = (2 * options_.volume_bytes / kGiB + 1) * kGiB;
  // The user's settings come last and win.
  std::vector<std::string> settings = {
      "ports.base=0",
      "srpc.shared_memory=off",
      "nvmf.rdma=off",
      kind_.rdma ? "srpc.rdma=auto" : "srpc.rdma=off",
      "cluster.address=" + options_.address,
      fmt::format("reactors={}", reactors_per_node()),
      options_.devices.empty() ? fmt::format("device.size={}", file_bytes) : "device.path=" + options_.devices[index]};
  settings.insert(settings.end(), options_.settings.begin(), options_.settings.end());
  std::vector<std::string> command = {options_.cairnd, "--data", folder_ / fmt::format("node{}", index + 1),
                                      "--ready-file", folder_ / fmt::format("ready{}.json", index + 1)};
  for (const std::string& setting : settings) command.insert(command.end(), {"--set", setting});
  // By a file, since any user may read a command line.
  if (index > 0) command.insert(command.end(), {"--join", "@" + (folder_ / kTokenFile).string()});
  return command;
}

Result<void> LocalCluster::add_node() {
  TRY(Subprocess process, Subprocess::start(node_command(nodes_.size())));
  nodes_.push_back({.process = std::move(process)});
  const SystemClock clock;
  for (const Time until = clock.now() + kStartTimeout; clock.now() < until; pause_briefly()) {
    TRY(check_running());
    std::ifstream file(folder_ / fmt::format("ready{}.json", nodes_.size()));
    if (!file) continue;
    const json ready = json::parse(file, nullptr, false);
    nodes_.back().admin = text_at(ready, "/endpoints/admin");
    if (nodes_.size() == 1) {
      TRY(nvme_address_, Address::parse(text_at(ready, "/endpoints/nvmf")));
    }
    return {};
  }
  return Error(Errc::timed_out,
               fmt::format("node {} is not ready after {}", nodes_.size(), format_duration(kStartTimeout)));
}

Result<void> LocalCluster::form() {
  TRY(add_node());
  TRY(const json formed, ask({"cluster", "init", "--replicas", std::to_string(kind_.replicas)}));
  if (!(std::ofstream(folder_ / kTokenFile) << text_at(formed, "/join_token") << std::flush)) {
    return Error(Errc::io_error, fmt::format("can't write to {}", folder_.string()));
  }
  while (nodes_.size() < kNodes) TRY(add_node());
  return {};
}

Result<void> LocalCluster::wait_balanced() {
  const SystemClock clock;
  std::string problem;
  Time settled_at = Time::never();
  for (const Time until = clock.now() + kStartTimeout; clock.now() < until; pause_briefly()) {
    TRY(check_running());
    TRY(const json health, ask({"health", "--wait", "5s"}));
    const json nodes = health.value("nodes", json::array());
    if (health.value("settled", false) && nodes.size() == kNodes) {
      // Leaders move a moment after the replicas. With unequal devices they may never be spread evenly.
      settled_at = std::min(settled_at, clock.now());
      if (leaders_are_spread(nodes) || clock.now() - settled_at > kSpreadTimeout) return {};
    }
    problem = text_at(health, "/problems/0/what");
  }
  return Error(Errc::timed_out, fmt::format("the cluster has not settled after {}: {}", format_duration(kStartTimeout),
                                            problem.empty() ? "replicas or leaders are still moving" : problem));
}

Result<json> LocalCluster::ask(const std::vector<std::string>& arguments) const {
  std::vector<std::string> command = {options_.cairn, "--data", folder_ / "node1", "--json"};
  command.insert(command.end(), arguments.begin(), arguments.end());
  TRY(Subprocess process, Subprocess::start(std::move(command)));
  process.wait();
  // Not by the exit code: `health` fails, with an answer, while the cluster is forming.
  if (json answer = json::parse(process.output(), nullptr, false); answer.is_object()) return answer;
  const std::string message = text_at(json::parse(process.errors(), nullptr, false), "/error/message");
  return Error(Errc::unavailable,
               fmt::format("cairn {}: {}", fmt::join(arguments, " "), message.empty() ? process.errors() : message));
}

Result<RdmaUse> LocalCluster::rdma_use() const {
  const SystemClock clock;
  for (const Time until = clock.now() + kUpgradeTimeout;; pause_briefly()) {
    RdmaUse use;
    for (const Node& node : nodes_) {
      TRY(const std::string metrics, fetch_metrics(node.admin));
      use.add(metrics);
    }
    if (!kind_.rdma || use.all_on_rdma() || clock.now() >= until) return use;
  }
}

std::string LocalCluster::rdma_warning() const {
  std::string last;
  for (const Node& node : nodes_) {
    for (const std::string& line : lines_of(node.process.errors())) {
      for (const char* start : {"TCP instead of RDMA", "the RDMA link is lost"}) {
        if (const size_t at = line.find(start); at != std::string::npos) last = line.substr(at);
      }
    }
  }
  return last;
}

Result<void> LocalCluster::check_running() {
  constexpr size_t kLogLines = 5;
  for (size_t i = 0; i < nodes_.size(); ++i) {
    if (nodes_[i].process.running()) continue;
    const std::vector<std::string> log = lines_of(nodes_[i].process.errors());
    return Error(Errc::closed, fmt::format("node {} has exited. The end of its log:\n{}", i + 1,
                                           fmt::join(std::span(log).last(std::min(log.size(), kLogLines)), "\n")));
  }
  return {};
}

}  // namespace cairn::bench
