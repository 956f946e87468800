#include "tools/bench/nfs_command.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cmath>
#include <csignal>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "base/rng.h"
#include "base/units.h"
#include "tools/bench/command_support.h"
#include "tools/bench/nfs_workspace.h"
#include "version/build_version.h"

namespace cairn::bench {
namespace {

constexpr uint64_t kMaxNfsBlockBytes = 16 * kMiB;
constexpr uint64_t kMaxNfsFiles = 1'000'000'000;
static_assert(kMaxNfsBlockBytes < OncConnection::kMaxReplyBytes);

// Holds SIGINT, SIGTERM and SIGPIPE back while it lives, so that the files can be removed first. A signal that is still
// pending then ends the process. After arrived() has seen one, the next ends the process at once.
class DeferredSignals {
 public:
  DeferredSignals() {
    ::sigemptyset(&signals_);
    for (const int signal : {SIGINT, SIGTERM, SIGPIPE}) ::sigaddset(&signals_, signal);
    ::sigprocmask(SIG_BLOCK, &signals_, nullptr);
  }
  DeferredSignals(const DeferredSignals&) = delete;
  DeferredSignals& operator=(const DeferredSignals&) = delete;
  ~DeferredSignals() {
    ::sigprocmask(SIG_UNBLOCK, &signals_, nullptr);
    if (taken_ > 0) std::raise(taken_);
  }

  bool arrived() {
    const timespec at_once{};
    if (taken_ > 0) return true;
    taken_ = ::sigtimedwait(&signals_, nullptr, &at_once);
    if (taken_ <= 0) return false;
    sigset_t deliberate = signals_;
    ::sigdelset(&deliberate, SIGPIPE);
    ::sigprocmask(SIG_UNBLOCK, &deliberate, nullptr);
    return true;
  }

 private:
  sigset_t signals_{};
  int taken_ = 0;
};

Result<std::vector<NfsWorkload>> plan_nfs(const NfsOptions& options) {
  const auto refuse = [](std::string why) { return Error(Errc::invalid_argument, std::move(why)); };
  TRY(const uint64_t size, parse_size(options.size));
  TRY(const uint64_t span, parse_size(options.span));
  TRY(const uint64_t files, parse_count(options.files));
  if (size == 0 || size > kMaxNfsBlockBytes)
    return refuse(fmt::format("--size {}: must be between 1 and 16MiB", options.size));
  if (span < size) return refuse(fmt::format("--span {}: must be at least --size", options.span));
  if (files == 0 || files > kMaxNfsFiles)
    return refuse(fmt::format("--files {}: must be between 1 and {}", options.files, kMaxNfsFiles));
  if (options.keep.contains('/') || options.keep == "." || options.keep == "..")
    return refuse(fmt::format("--keep {}: must be a name in the export's top directory", options.keep));
  std::vector<NfsWorkload> plan;
  for (const std::string& name : options.operations) {
    const auto found = std::ranges::find(kNfsOperationNames, name);
    if (found == kNfsOperationNames.end())
      return refuse(fmt::format("--op {}: must be one of {}", name, fmt::join(kNfsOperationNames, ", ")));
    const auto operation = static_cast<NfsOperation>(found - kNfsOperationNames.begin());
    for (const uint32_t depth : options.depths) {
      plan.push_back({.operation = operation,
                      .block_bytes = moves_data(operation) ? static_cast<uint32_t>(size) : 0,
                      .depth = depth,
                      .sequential = options.sequential,
                      .sleeps = options.sleeps,
                      .seconds = options.seconds,
                      .span_bytes = span,
                      .files = files});
    }
  }
  return plan;
}

Result<void> check_transfer_size(const NfsMount& mount, const NfsWorkload& workload) {
  const uint32_t most = workload.operation == NfsOperation::read ? mount.read_bytes_max() : mount.write_bytes_max();
  if (workload.block_bytes <= most) return {};
  return Error(Errc::invalid_argument,
               fmt::format("--size {}: the server accepts at most {} per {}", format_size_exact(workload.block_bytes),
                           format_size_exact(most), nfs_operation_name(workload.operation)));
}

double entries_per_second(const NfsMeasured& measured) {
  return static_cast<double>(measured.entries) / measured.seconds;
}

std::string nfs_table_header() {
  return fmt::format("{:11} {:>6} {:>5} {:>10} {:>8} {:>10} {:>8} {:>8} {:>9} {:>7}", "op", "size", "depth",
                     "per second", "MB/s", "entries/s", "p50 us", "p99 us", "p99.9 us", "cpu us");
}

std::string nfs_table_row(const NfsWorkload& workload, const NfsMeasured& measured) {
  const bool has_data = moves_data(workload.operation);
  return fmt::format("{:11} {:>6} {:>5} {:>10.0f} {:>8} {:>10} {:>8.1f} {:>8.1f} {:>9.1f} {:>7.2f}",
                     nfs_operation_name(workload.operation), has_data ? format_size_exact(workload.block_bytes) : "-",
                     workload.depth, measured.per_second(),
                     has_data ? fmt::format("{:.1f}", measured.per_second() * workload.block_bytes / 1e6) : "-",
                     lists_directory(workload.operation) ? fmt::format("{:.0f}", entries_per_second(measured)) : "-",
                     measured.p_us(0.5), measured.p_us(0.99), measured.p_us(0.999), measured.cpu_us_each());
}

nlohmann::ordered_json nfs_run_json(const NfsWorkload& workload, const NfsMeasured& measured, uint64_t files) {
  const auto round = [](double value) { return std::round(value * 1000) / 1000; };
  nlohmann::ordered_json json = {{"operation", nfs_operation_name(workload.operation)},
                                 {"depth", workload.depth},
                                 {"operations", measured.latency.count()},
                                 {"per_second", round(measured.per_second())},
                                 {"p50_us", round(measured.p_us(0.5))},
                                 {"p99_us", round(measured.p_us(0.99))},
                                 {"p999_us", round(measured.p_us(0.999))},
                                 {"max_us", round(static_cast<double>(measured.latency.max_ns()) / 1e3)},
                                 {"cpu_us", round(measured.cpu_us_each())}};
  if (moves_data(workload.operation)) {
    json["size_bytes"] = workload.block_bytes;
    json["mb_per_second"] = round(measured.per_second() * workload.block_bytes / 1e6);
  } else {
    json["files"] = files;
  }
  if (lists_directory(workload.operation)) {
    json["entries"] = measured.entries;
    json["entries_per_second"] = round(entries_per_second(measured));
  }
  return json;
}

Result<void> measure_nfs(const NfsOptions& options, const std::vector<NfsWorkload>& plan, const NfsMount& mount,
                         NfsWorkspace& workspace) {
  for (const NfsWorkload& workload : plan) TRY(check_transfer_size(mount, workload));
  TRY(workspace.open());
  // Unlike fmt::print, this doesn't throw when the reader of a pipe has gone.
  const auto print_line = [](const std::string& line) {
    std::puts(line.c_str());
    std::fflush(stdout);
  };
  if (!options.json) print_line(nfs_table_header());
  auto runs = nlohmann::ordered_json::array();
  for (const NfsWorkload& workload : plan) {
    TRY(const NfsMeasured measured, workspace.run(workload));
    runs.push_back(nfs_run_json(workload, measured, workspace.file_count()));
    if (!options.json) print_line(nfs_table_row(workload, measured));
  }
  const nlohmann::ordered_json all = {{"program", "cairn-bench"},
                                      {"version", build_version()},
                                      {"target", mount.server().to_string()},
                                      {"export", options.path},
                                      {"runs", runs}};
  if (options.json) print_line(all.dump(2, ' ', false, nlohmann::ordered_json::error_handler_t::replace));
  return {};
}

}  // namespace

int run_nfs(const NfsOptions& options) {
  const auto plan = plan_nfs(options);
  if (!plan) return fail(Exit::usage, plan.error());
  const auto server = find_target(options.server, 0);
  if (!server) return fail(Exit::usage, server.error());
  auto mount = NfsMount::open({*server, options.mount_port, options.path});
  if (!mount) return fail(Exit::unreachable, mount.error());

  DeferredSignals signals;
  const std::string name = options.keep.empty() ? fmt::format("cairn-bench.{:016x}", SystemRng().next()) : options.keep;
  NfsWorkspace workspace(*mount, name, [&signals] { return signals.arrived(); });
  int code = static_cast<int>(Exit::ok);
  if (const auto done = measure_nfs(options, *plan, *mount, workspace); !done) code = fail(Exit::failed, done.error());
  if (auto removed = options.keep.empty() ? workspace.remove() : Result<void>(); !removed) {
    const std::string what = fmt::format("{}/{} is left behind", options.path, name);
    return fail(Exit::failed, std::move(removed).error().with_context(what));
  }
  mount->unmount();
  return code;
}

}  // namespace cairn::bench
