#include "tools/bench/replication_command.h"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <filesystem>

#include "base/units.h"
#include "srpc/verbs/system_verbs.h"
#include "tools/bench/local_cluster.h"
#include "tools/bench/replication_report.h"
#include "tools/bench/scratch_devices.h"
#include "tools/bench/subprocess.h"
#include "tools/srpc/command_support.h"

namespace cairn::bench {
namespace {

bool has_rdma_device() {
  const auto found = srpc::rdma::system_verbs()->devices();
  return found && !found->empty();
}

std::string label_of(LocalCluster::Kind kind) {
  return fmt::format("{}, {} replica{}", kind.rdma ? "RDMA" : "TCP", kind.replicas, kind.replicas == 1 ? "" : "s");
}

// A volume of a few stripes may lie wholly on the node that the client talks to.
bool stayed_on_first_node(const Curve& curve) {
  return std::ranges::any_of(curve.points, [](const Curve::Point& point) {
    return point.rdma_bytes < point.run.target.latency.count() * point.run.workload.size / 10;
  });
}

class ReplicationRun {
 public:
  ReplicationRun(const ReplicationOptions& options, ReplicationPlan plan) : options_(options), plan_(std::move(plan)) {}

  int on_targets() {
    uint64_t span = plan_.workloads.front().span;
    for (const auto& [label, name] : plan_.targets) {
      auto target = NvmeTarget::open(name);
      if (!target) return fail(Exit::unreachable, std::move(target).error().with_context(label));
      if (auto fits = check(*target); !fits) return fail(Exit::failed, std::move(fits).error().with_context(label));
      span = std::min(span, target->bytes());
    }
    // The same span gives the same offsets.
    for (Workload& workload : plan_.workloads) workload.span = span;
    report_.setup =
        fmt::format("Each target over NVMe/TCP, on {} of its volume. The labels are the user's.", format_size(span));
    if (!options_.overwrite) report_.notes.emplace_back("The volumes were not filled: unwritten blocks read fast.");
    steps_ = plan_.targets.size() * plan_.workloads.size();
    for (const auto& [label, name] : plan_.targets) {
      if (auto done = measure_target(label, name); !done) {
        return fail(Exit::failed, std::move(done).error().with_context(label));
      }
    }
    return finish();
  }

  int on_own_nodes(const LocalCluster::Options& nodes, const std::filesystem::path& scratch) {
    report_.setup = fmt::format(
        "Three nodes on one machine, on {}, with a volume of {}. The label names the transport between the nodes; the "
        "client reaches the first over NVMe/TCP.",
        nodes.devices.empty() ? "files" : "a device each", format_size(nodes.volume_bytes));
    std::vector<LocalCluster::Kind> kinds = {{.replicas = 1}, {.replicas = 3}};
    if (has_rdma_device()) {
      kinds.insert(kinds.end(), {{.replicas = 1, .rdma = true}, {.replicas = 3, .rdma = true}});
    } else {
      note("RDMA is not measured: this machine has no RDMA device (see srpc-doctor).");
    }
    steps_ = kinds.size() * plan_.workloads.size();
    for (size_t i = 0; i < kinds.size(); ++i) {
      step_ = i * plan_.workloads.size();
      progress(label_of(kinds[i]), "starting three nodes");
      auto cluster = LocalCluster::start(nodes, kinds[i], scratch / std::to_string(i));
      Result<void> done = cluster ? measure_cluster(**cluster, kinds[i]) : cluster.error();
      if (done) continue;
      // The end of a node explains more than the lost connection does.
      if (auto running = cluster ? (*cluster)->check_running() : Result<void>(); !running) done = std::move(running);
      return fail(Exit::failed, std::move(done).error().with_context(label_of(kinds[i])));
    }
    return finish();
  }

 private:
  void progress(const std::string& label, const std::string& text) const {
    fmt::print(stderr, "[{}/{}] {}: {}\n", step_, steps_, label, text);
  }

  void note(std::string text) {
    fmt::print(stderr, "{}\n", text);
    report_.notes.push_back(std::move(text));
  }

  Result<void> check(const NvmeTarget& target) const {
    for (const Workload& workload : plan_.workloads) TRY(target.check(workload));
    return {};
  }

  // So that reads find data, and no depth pays for allocation. It also opens the connections between the nodes.
  Result<void> fill(const std::string& label, const NvmeTarget::Name& name) const {
    constexpr uint64_t kFillBytes = 128 * kKiB;
    const Workload& first = plan_.workloads.front();
    progress(label, fmt::format("filling {}", format_size(first.span)));
    TRY(NvmeTarget target, NvmeTarget::open(name));
    TRY(check(target));
    TRY(target.run({.writes = true,
                    .size = static_cast<uint32_t>(std::min(kFillBytes, first.span)),
                    .depth = 8,
                    .queues = first.queues,
                    .span = first.span,
                    .one_pass = true}));
    return {};
  }

  Result<void> add_point(Curve& curve, const NvmeTarget::Name& name, const Workload& workload) {
    TRY(NvmeTarget target, NvmeTarget::open(name));
    TRY(const Measured measured, target.run(workload));
    curve.points.push_back({.run = {.workload = workload, .target = measured}});
    ++step_;
    return {};
  }

  void show_point(const Curve& curve) const {
    const Run& run = curve.points.back().run;
    progress(curve.label,
             fmt::format("{} at depth {}: {:.0f} per second, p50 {:.0f} us", run.workload.writes ? "write" : "read",
                         run.workload.depth, run.target.per_second(), run.target.p_us(0.5)));
  }

  Result<void> measure_target(const std::string& label, const NvmeTarget::Name& name) {
    if (options_.overwrite) TRY(fill(label, name));
    Curve& curve = report_.curves.emplace_back(Curve{.label = label});
    for (const Workload& workload : plan_.workloads) {
      TRY(add_point(curve, name, workload));
      show_point(curve);
    }
    return {};
  }

  Result<void> measure_cluster(const LocalCluster& cluster, LocalCluster::Kind kind) {
    const NvmeTarget::Name name{cluster.nvme_address(), kDefaultSubsystem, kDefaultHost};
    Curve curve{.label = label_of(kind), .kind = kind};
    TRY(fill(curve.label, name));
    TRY(RdmaUse before, cluster.rdma_use());
    for (const Workload& workload : plan_.workloads) {
      TRY(add_point(curve, name, workload));
      TRY(const RdmaUse after, cluster.rdma_use());
      Curve::Point& point = curve.points.back();
      point.rdma_bytes = after.bytes - before.bytes;
      // An acknowledged write has reached a quorum. A read or a single replica may be on the first node itself.
      const uint64_t least =
          workload.writes ? point.run.target.latency.count() * workload.size * (kind.replicas / 2) : 0;
      if (const auto carried = kind.rdma ? check_carried_by_rdma(before, after, least) : Result<void>(); !carried) {
        const std::string warning = cluster.rdma_warning();
        note(fmt::format("\"{}\" is not drawn: {}. {}", curve.label, carried.error().message(),
                         warning.empty() ? "Give an RDMA device's IP address with --address, and see srpc-doctor."
                                         : "A node's log says: " + warning));
        return {};
      }
      show_point(curve);
      before = after;
    }
    if (kind.rdma && stayed_on_first_node(curve)) {
      note(fmt::format("\"{}\" says little about RDMA: the data is on the first node. Give a larger --span.",
                       curve.label));
    }
    report_.curves.push_back(std::move(curve));
    return {};
  }

  int finish() const {
    // The figures first: they are not lost if the plot can't be written.
    fmt::print("{}", options_.json ? report_.json() : report_.table());
    std::fflush(stdout);
    if (!srpc::tools::write_file(options_.svg, report_.svg())) {
      return fail(Exit::failed, error_from_errno(errno, "write " + options_.svg));
    }
    fmt::print(stderr, "wrote the plot to {}\n", options_.svg);
    return static_cast<int>(Exit::ok);
  }

  const ReplicationOptions& options_;
  ReplicationPlan plan_;
  ReplicationReport report_;
  size_t step_ = 0;  // points measured
  size_t steps_ = 0;
};

// Not /tmp by default, which is often in memory.
Result<std::filesystem::path> make_scratch(const std::string& given) {
  const char* temporary = std::getenv("TMPDIR");
  const std::string parent = !given.empty() ? given : temporary != nullptr && *temporary != 0 ? temporary : "/var/tmp";
  std::error_code ignored;
  std::string path = std::filesystem::absolute(parent, ignored) / "cairn-bench.XXXXXX";
  if (::mkdtemp(path.data()) != nullptr) return std::filesystem::path(path);
  const Error error = error_from_errno(errno, "create a directory in " + parent);
  return Error(error.code(), error.message() + "; specify another with --scratch");
}

Result<LocalCluster::Options> node_options(const ReplicationOptions& options, uint64_t volume_bytes) {
  TRY(std::string cairnd, find_program("cairnd"));
  TRY(std::string cairn, find_program("cairn"));
  return LocalCluster::Options{.cairnd = std::move(cairnd),
                               .cairn = std::move(cairn),
                               .address = options.address,
                               .devices = options.devices,
                               .settings = options.settings,
                               .volume_bytes = volume_bytes};
}

}  // namespace

int run_replication(const ReplicationOptions& options) {
  const auto plan = plan_replication(options);
  if (!plan) return fail(Exit::usage, plan.error());
  ReplicationRun run(options, *plan);
  if (!plan->targets.empty()) return run.on_targets();

  const auto nodes = node_options(options, plan->workloads.front().span);
  if (!nodes) return fail(Exit::failed, nodes.error());
  const auto scratch = make_scratch(options.scratch);
  if (!scratch) return fail(Exit::usage, scratch.error());
  const auto clean_up = [&] {
    std::error_code failed;
    std::filesystem::remove_all(*scratch, failed);
    if (failed) fail(Exit::failed, error_from_errno(failed.value(), "remove " + scratch->string()));
    // Else the next node would refuse them, as another cluster's.
    if (const auto blank = blank_devices(options.devices); !blank) fail(Exit::failed, blank.error());
  };
  return run_supervised([&] { return run.on_own_nodes(*nodes, *scratch); }, clean_up);
}

}  // namespace cairn::bench
