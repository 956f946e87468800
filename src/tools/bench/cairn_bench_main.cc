// cairn-bench: how fast is a target.
#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "base/log.h"
#include "base/units.h"
#include "base/usage_error.h"
#include "tools/bench/command_support.h"
#include "tools/bench/local_load.h"
#include "tools/bench/nfs_command.h"
#include "tools/bench/nfs_load.h"
#include "tools/bench/nvme_load.h"
#include "tools/bench/nvme_report.h"
#include "tools/bench/replication_command.h"
#include "tools/bench/vhost/vhost_command.h"
#include "tools/srpc/options.h"
#include "version/build_version.h"

namespace cairn::bench {
namespace {

using srpc::tools::add_list_option;
using srpc::tools::add_number_option;

constexpr const char* kFooter = R"text(
Examples:
  cairn-bench nvme                                       4 KiB reads from a local node at depths 1 and 32
  cairn-bench nvme 10.0.0.7 --nqn nqn.2026-12.io.cairn:db --depth 1,8,32
  cairn-bench nvme --op read,write --overwrite --size 128KiB --depth 8 --json
  cairn-bench nvme --queues 8 --near                     one queue per reactor, with no cross-thread hops
  cairn-bench nvme 10.0.0.7 --against-local /dev/nvme0n1   the latency that the target adds to a local disk
  cairn-bench vhost /run/vm1.sock --queues 4             the socket of 'cairn volume serve', in place of a guest
  cairn-bench replication                                one replica against three, on locally started nodes
  cairn-bench replication --address 10.0.0.7             the same over TCP and this address's RDMA device
  cairn-bench replication --overwrite --target tcp=10.0.0.7 --target rdma=10.0.1.7   existing clusters
  cairn-bench nfs --export /projects --op write,read     4 KiB writes and reads on a local node's file system
  cairn-bench nfs 10.0.0.7 --export /srv --op create,stat,readdir,unlink --files 100k --depth 32

cairn-bench is a single-threaded user-space initiator. It polls for completions; with nvme --sleep it sleeps instead.
It works with any NVMe/TCP target that requires neither authentication nor TLS. Writes are durable (FUA on the target,
O_DSYNC locally). They destroy the data on the volume and on the --against-local device, so they need --overwrite.

Reads of unwritten blocks don't reach a device: fill the volume first, or measure writes before reads.

replication runs one seeded workload at each queue depth on each cluster, and plots IOPS and latency as an SVG. A curve
is labelled RDMA only if the nodes' metrics show that RDMA carried it.

nfs works with any NFSv3 server over TCP. It uses a new directory in the export, and removes it at the end. Its writes
are durable (FILE_SYNC).

Exit codes: 0 ok, 1 something failed, 2 wrong usage, 3 no target reachable.)text";

constexpr int kTurns = 3;  // target and device alternate, because a minute later is another machine

struct Words {
  std::string target = "127.0.0.1";
  std::string nqn = kDefaultSubsystem;
  std::string host_nqn = kDefaultHost;
  uint32_t namespace_id = 1;
  std::vector<std::string> operations = {"read"};
  std::string size = "4KiB";
  std::vector<uint32_t> depths = {1, 32};
  Workload base;  // what all workloads have in common, as far as it needs no parsing
  std::string span;
  std::string stride;
  std::string local;
  bool overwrite = false;
  bool json = false;
};

Result<std::vector<Workload>> plan_of(const Words& words) {
  Workload base = words.base;
  TRY(const uint64_t size, parse_size(words.size));
  if (size < 512 || size > (uint64_t{16} << 20)) {
    return Error(Errc::invalid_argument, fmt::format("--size {}: must be between 512 and 16MiB", words.size));
  }
  base.size = static_cast<uint32_t>(size);
  if (!words.span.empty()) {
    TRY(base.span, parse_size(words.span));
  }
  if (!words.stride.empty()) {
    TRY(base.stride, parse_size(words.stride));
    if (base.stride == 0 || base.stride % size != 0) {
      return Error(Errc::invalid_argument,
                   fmt::format("--stride {}: must be a multiple of --size ({})", words.stride, words.size));
    }
  }
  std::vector<Workload> plan;
  for (const std::string& operation : words.operations) {
    base.writes = operation == "write";
    if (base.writes && !words.overwrite) {
      return Error(Errc::invalid_argument, "writes destroy the volume's data: pass --overwrite to allow this");
    }
    for (const uint32_t depth : words.depths) {
      base.depth = depth;
      plan.push_back(base);
    }
  }
  return plan;
}

Result<Run> measure(const NvmeTarget::Name& name, const Words& words, Workload workload) {
  Run run{.workload = workload, .target = {}};
  const int turns = words.local.empty() ? 1 : kTurns;
  workload.seconds /= turns;
  for (int turn = 0; turn < turns; ++turn, ++workload.seed) {
    TRY(NvmeTarget target, NvmeTarget::open(name));
    TRY(const Measured measured, target.run(workload));
    run.target.add(measured);
    if (words.local.empty()) continue;
    TRY(const Measured local, run_local(words.local, workload));
    if (!run.local) run.local.emplace();
    run.local->add(local);
  }
  return run;
}

int run_nvme(const Words& words) {
  const auto plan = plan_of(words);
  if (!plan) return fail(Exit::usage, plan.error());
  const auto address = find_target(words.target);
  if (!address) return fail(Exit::usage, address.error());
  const NvmeTarget::Name name{*address, words.nqn, words.host_nqn, words.namespace_id};
  const auto target = NvmeTarget::open(name);
  if (!target) return fail(Exit::unreachable, target.error());
  // Now, not after the loads before it have taken their time.
  for (const Workload& workload : *plan) {
    if (const auto fits = target->check(workload); !fits) return fail(Exit::failed, fits.error());
  }

  auto runs = nlohmann::ordered_json::array();
  if (!words.json) fmt::print("{}\n", table_header(!words.local.empty()));
  std::string added;
  for (const Workload& workload : *plan) {
    const auto run = measure(name, words, workload);
    if (!run) return fail(Exit::failed, run.error());
    runs.push_back(to_json(*run));
    if (!words.json) fmt::print("{}\n", table_row(*run));
    std::fflush(stdout);
    if (run->local && workload.depth == 1) {
      added += fmt::format("the target adds {:.1f} us to {} of {} over {}\n", run->added_us(),
                           workload.writes ? "writes" : "reads", format_size_exact(workload.size), words.local);
    }
  }
  if (words.json) {
    const nlohmann::ordered_json all = {{"program", "cairn-bench"},
                                        {"version", build_version()},
                                        {"target", address->to_string()},
                                        {"nqn", words.nqn},
                                        {"volume_bytes", target->bytes()},
                                        {"block_bytes", target->block_bytes()},
                                        {"runs", runs}};
    fmt::print("{}\n", all.dump(2));
  } else if (!added.empty()) {
    fmt::print("\n{}", added);
  }
  return static_cast<int>(Exit::ok);
}

void add_load_options(CLI::App& command, Words& words) {
  add_list_option(command, "--op", words.operations, "NAME,...", "read, write, or both (read)")
      ->check(CLI::IsMember({"read", "write"}));
  command.add_option("--size", words.size, "size of each command (4KiB)")->type_name("SIZE");
  add_list_option(command, "--depth", words.depths, "N,...", "commands in flight; may be a list (1,32)")
      ->check(CLI::Range(1, 1024));
  add_number_option(command, "--queues", words.base.queues, 1, 64,
                    "number of I/O queues to spread the commands over (1)");
  command.add_flag("--sequential", words.base.sequential, "use sequential instead of random offsets");
  command.add_flag(
      "--sleep", words.base.sleeps,
      "sleep instead of polling while waiting for completions, for a target that shares this machine's cores");
  add_number_option(command, "--seconds", words.base.seconds, 0.05, 3600.0, "how long to measure each combination (3)");
  command.add_option("--span", words.span, "use only this many bytes at the start of the volume (all of it)")
      ->type_name("SIZE");
  command
      .add_option("--seed", words.base.seed, "seed of the offsets; a run that repeats another may hit the cache (1)")
      ->type_name("N");
  command.add_flag("--overwrite", words.overwrite, "allow writes, which destroy existing data");
  command.add_flag("--json", words.json, "print JSON instead of a table");
}

const CLI::App* add_vhost(CLI::App& app, Words& words) {
  auto* command = app.add_subcommand("vhost", "measure a vhost-user-blk socket, without a guest");
  command->add_option("socket", words.target, "where 'cairn volume serve' listens")->required()->type_name("PATH");
  add_load_options(*command, words);
  return command;
}

void add_nvme(CLI::App& app, Words& words) {
  auto* nvme = app.add_subcommand("nvme", "measure an NVMe/TCP target");
  nvme->add_option("target", words.target, "the target's address (127.0.0.1:4420)")->type_name("HOST[:PORT]");
  nvme->add_option("--nqn", words.nqn, "the subsystem NQN (nqn.2026-12.io.cairn:default)")->type_name("NQN");
  nvme->add_option("--namespace", words.namespace_id, "the namespace ID (1)")->type_name("N");
  nvme->add_option("--host-nqn", words.host_nqn, "this host's NQN, for targets with a host access list")
      ->type_name("NQN");
  add_load_options(*nvme, words);
  nvme->add_flag("--near", words.base.near, "send each command on the queue whose reactor owns its data (Cairn only)");
  nvme->add_option(
          "--against-local", words.local,
          "run the same workload on this local device or file, alternating with the target, and report the difference")
      ->type_name("DEVICE");
  nvme->add_option("--stride", words.stride,
                   "use only offsets that are multiples of this, to spread little data over a large volume (--size)")
      ->type_name("SIZE");
  nvme->add_flag("--one-pass", words.base.one_pass, "use each offset once, in order, instead of running for --seconds")
      ->excludes("--against-local");
}

const CLI::App* add_replication(CLI::App& app, ReplicationOptions& options) {
  auto* command =
      app.add_subcommand("replication", "plot one replica against three, over TCP and RDMA, by queue depth");
  const auto repeatable = [&](const char* name, std::vector<std::string>& into, const char* type, const char* help) {
    return command->add_option(name, into, help)->type_name(type)->expected(1)->take_all();
  };
  add_list_option(*command, "--op", options.operations, "NAME,...", "write, read, or both (write)")
      ->check(CLI::IsMember({"read", "write"}));
  command->add_option("--size", options.size, "size of each command (4KiB)")->type_name("SIZE");
  add_list_option(*command, "--depth", options.depths, "N,...", "commands in flight (1,2,4,8,16,32,64)")
      ->check(CLI::Range(1, 1024));
  add_number_option(*command, "--queues", options.queues, 1, 64,
                    "number of I/O queues to spread the commands over (1)");
  add_number_option(*command, "--seconds", options.seconds, 0.05, 3600.0, "how long to measure each point (2)");
  command->add_option("--span", options.span, "how much of the volume is used (512MiB)")->type_name("SIZE");
  command->add_option("--svg", options.svg, "output file for the plot (replication.svg)")->type_name("FILE");
  command->add_flag("--json", options.json, "print JSON instead of a table");
  command->add_flag("--overwrite", options.overwrite, "allow writes to devices and targets, which destroy their data");

  auto* target = repeatable("--target", options.targets, "LABEL=HOST[:PORT]",
                            "measure this cluster instead of starting nodes; may be repeated");
  command->add_option("--nqn", options.nqn, "the targets' subsystem (nqn.2026-12.io.cairn:default)")
      ->type_name("NQN")
      ->needs(target);
  command->add_option("--namespace", options.namespace_id, "the namespace ID (1)")->type_name("N")->needs(target);
  command->add_option("--host-nqn", options.host_nqn, "this host's NQN, for targets with a host access list")
      ->type_name("NQN")
      ->needs(target);

  command->add_option("--address", options.address, "IP address at which the nodes reach each other (127.0.0.1)")
      ->type_name("IP")
      ->excludes(target);
  repeatable("--device", options.devices, "PATH",
             "a node's device; give it three times (files in the scratch directory)")
      ->excludes(target);
  command->add_option("--scratch", options.scratch, "parent of the nodes' data directories ($TMPDIR, else /var/tmp)")
      ->type_name("DIR")
      ->excludes(target);
  repeatable("--set", options.settings, "KEY=VALUE", "a setting for every node; may be repeated")->excludes(target);
  return command;
}

const CLI::App* add_nfs(CLI::App& app, NfsOptions& options) {
  auto* command = app.add_subcommand("nfs", "measure an NFSv3 server");
  command->add_option("server", options.server, "the server's address (127.0.0.1; the port from rpcbind, else 2049)")
      ->type_name("HOST[:PORT]");
  command->add_option("--export", options.path, "the exported directory, such as /projects")
      ->type_name("PATH")
      ->required();
  command->add_option("--mount-port", options.mount_port, "the port of MOUNT (found with the NFS port, else the same)")
      ->type_name("PORT")
      ->check(CLI::Range(1, 65535));
  add_list_option(*command, "--op", options.operations, "NAME,...",
                  "any of read, write, create, lookup, stat, readdir, readdirplus, unlink (read)");
  command->add_option("--size", options.size, "size of each read or write (4KiB)")->type_name("SIZE");
  add_list_option(*command, "--depth", options.depths, "N,...", "operations in flight; may be a list (1,32)")
      ->check(CLI::Range(uint32_t{1}, kMaxNfsDepth));
  command->add_flag("--sequential", options.sequential, "take offsets and files in order instead of at random");
  command->add_flag("--sleep", options.sleeps, "sleep instead of polling while waiting for responses");
  add_number_option(*command, "--seconds", options.seconds, 0.05, 3600.0,
                    "how long to measure each combination but create and unlink (3)");
  command->add_option("--span", options.span, "size of the file that is read and written (256MiB)")->type_name("SIZE");
  command->add_option("--files", options.files, "how many files to create, unlink, look up or list (10000)")
      ->type_name("N");
  command->add_option("--keep", options.keep, "work in this directory of the export, and keep it for further runs")
      ->type_name("NAME");
  command->add_flag("--json", options.json, "print JSON instead of a table");
  return command;
}

int run(int argc, char** argv) {
  log::setup(log::Level::warn, log::Format::text);
  CLI::App app("cairn-bench: measure the performance of NVMe/TCP targets and NFS servers", "cairn-bench");
  app.footer(kFooter);
  app.failure_message(kUsageError);
  app.set_version_flag("--version", fmt::format("cairn-bench {}", build_version()));
  app.require_subcommand(1);
  Words words;
  add_nvme(app, words);
  const CLI::App* vhost = add_vhost(app, words);
  ReplicationOptions options;
  const CLI::App* replication = add_replication(app, options);
  NfsOptions nfs_options;
  const CLI::App* nfs = add_nfs(app, nfs_options);
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : static_cast<int>(Exit::usage);
  }
  if (vhost->parsed()) {
    const auto plan = plan_of(words);
    return plan ? run_vhost(words.target, *plan, words.json) : fail(Exit::usage, plan.error());
  }
  if (nfs->parsed()) return run_nfs(nfs_options);
  return replication->parsed() ? run_replication(options) : run_nvme(words);
}

}  // namespace
}  // namespace cairn::bench

int main(int argc, char** argv) { return cairn::bench::run(argc, argv); }
