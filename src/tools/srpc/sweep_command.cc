// srpc-perf sweep: latency, rate and throughput over the number of calls under way.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <filesystem>
#include <memory>
#include <optional>
#include <system_error>
#include <utility>

#include "base/units.h"
#include "tools/srpc/child_server.h"
#include "tools/srpc/command_support.h"
#include "tools/srpc/perf_commands.h"
#include "tools/srpc/report.h"
#include "tools/srpc/svg_plot.h"
#include "tools/srpc/target.h"

namespace cairn::srpc::tools {
namespace {

// Of a server that is started here, as of most systems.
constexpr int kReplicas = 2;

// A line for each way and size, `value` over the depth.
Plot plot_of(const std::vector<Measured>& all, std::string title, std::string y_label,
             double (*value)(const Measured&)) {
  Plot plot{.title = std::move(title), .x_label = "calls in flight", .y_label = std::move(y_label), .series = {}};
  for (const Measured& measured : all) {
    const std::string name = fmt::format("{}, {}", measured.transport, format_size_exact(measured.workload.size));
    auto series = std::ranges::find(plot.series, name, &Series::name);
    if (series == plot.series.end()) series = plot.series.insert(series, {name, {}});
    series->points.emplace_back(measured.workload.depth, value(measured));
  }
  return plot;
}

double median_us(const Measured& m) { return static_cast<double>(m.latency.percentile_ns(0.5)) / 1e3; }
double rate(const Measured& m) { return m.calls_per_second(); }
double mib_per_second(const Measured& m) { return m.bytes_per_second() / (1 << 20); }

class SweepCommand {
 public:
  explicit SweepCommand(const SweepPlan& plan) : plan_(plan), folder_(plan.folder) {}

  std::optional<Failure> run() {
    const bool elsewhere = !plan_.client.server.empty();
    auto server = resolve_address(elsewhere ? plan_.client.server : "127.0.0.1");
    if (!server) return failure_of(server.error(), exit_for_address(server.error()));
    std::error_code failed;
    std::filesystem::create_directories(folder_, failed);
    // First of all: a sweep takes minutes.
    if (failed || !write_file(folder_ / "sweep.json", "")) return cannot_write("to " + plan_.folder);
    if (!elsewhere) {
      if (auto failure = start_servers()) return failure;
      server = Address::parse(servers_.back()->address());
    }
    if (!plan_.client.json) print_line(table_header());
    if (auto failure = measure_and_plot(*server)) return failure;
    document_ = to_json(server->to_string(), all_).dump(2) + "\n";
    return write("sweep.json", document_);
  }

  const std::string& document() const { return document_; }
  const std::vector<std::string>& files() const { return files_; }

 private:
  std::optional<Failure> write(const std::string& name, const std::string& content) {
    files_.push_back(name);
    if (!write_file(folder_ / name, content)) return cannot_write((folder_ / name).string());
    return std::nullopt;
  }

  // The last one is measured, the others are its replicas.
  std::optional<Failure> start_servers() {
    ChildOptions options{.mode = plan_.client.workload.mode,
                         .poll_groups = plan_.poll_groups,
                         .key_file = plan_.client.key_file,
                         .tls = plan_.client.workload.tls};
    for (int i = 0; i <= kReplicas; ++i) {
      if (i == kReplicas) {
        for (const auto& replica : servers_)
          options.replicas += (options.replicas.empty() ? "" : ",") + replica->address();
      }
      auto started = ChildServer::start(options);
      if (!started) return failure_of(started.error());
      servers_.push_back(*std::move(started));
    }
    return std::nullopt;
  }

  Results measure_with(const Address& server, std::vector<size_t> sizes, Operation operation) {
    ClientPlan plan = plan_.client;
    plan.sizes = std::move(sizes);
    plan.workload.operation = operation;
    return measure_all(plan, server, [&](const Measured& measured) {
      if (!plan.json) print_line(table_row(measured));
      all_.push_back(measured);
    });
  }

  std::optional<Failure> plot_latency_and_rate(const std::vector<Measured>& runs, const std::string& prefix,
                                               const std::string& title) {
    const Plot latency = plot_of(runs, title + ": median latency", "us", &median_us);
    if (auto failed = write(prefix + "latency.svg", draw_svg(latency))) return failed;
    return write(prefix + "rate.svg", draw_svg(plot_of(runs, title + ": rate", "calls per second", &rate)));
  }

  std::optional<Failure> measure_and_plot(const Address& server) {
    const Operation operation = plan_.client.workload.operation;
    const std::string what = fmt::format("SRPC {}", operation_name(operation));
    const Results small = measure_with(server, plan_.client.sizes, operation);
    if (!small) return small.error();
    if (auto failed = plot_latency_and_rate(*small, "", what)) return failed;

    if (const uint32_t replicas = all_.front().replicas; replicas > 0 && operation != Operation::replicated) {
      const Results replicated = measure_with(server, plan_.client.sizes, Operation::replicated);
      if (!replicated) return replicated.error();
      const std::string title = fmt::format("SRPC write to {} replicas", replicas + 1);
      if (auto failed = plot_latency_and_rate(*replicated, "replicated-", title)) return failed;
    }

    const Results bulk = measure_with(server, {plan_.bulk_size}, operation);
    if (!bulk) return bulk.error();
    return write("throughput.svg", draw_svg(plot_of(*bulk, what + ": throughput", "MiB/s", &mib_per_second)));
  }

  const SweepPlan& plan_;
  const std::filesystem::path folder_;
  std::vector<std::unique_ptr<ChildServer>> servers_;
  std::vector<Measured> all_;
  std::vector<std::string> files_;
  std::string document_;
};

}  // namespace

int run_sweep(const SweepPlan& plan) {
  SweepCommand command(plan);
  if (const auto failure = command.run()) return report(kPerfProgram, *failure, plan.client.json);
  if (plan.client.json) {
    fmt::print("{}", command.document());
  } else {
    fmt::print("\nwritten to {}: {}\n", plan.folder, fmt::join(command.files(), ", "));
  }
  return static_cast<int>(Exit::ok);
}

}  // namespace cairn::srpc::tools
