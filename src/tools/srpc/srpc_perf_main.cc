// srpc-perf: how fast is SRPC here, and what does it cost.
#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <functional>
#include <string>
#include <vector>

#include "base/log.h"
#include "base/units.h"
#include "base/usage_error.h"
#include "base/version.h"
#include "tools/srpc/command_support.h"
#include "tools/srpc/options.h"
#include "tools/srpc/perf_commands.h"
#include "tools/srpc/target.h"

namespace cairn::srpc::tools {
namespace {

constexpr const char* kFooter = R"text(
Examples:
  srpc-perf server                                  serve on 127.0.0.1:7410 until Ctrl-C
  srpc-perf server --listen 10.0.0.7 --poll-groups 4
  srpc-perf client                                  4 KiB writes, one at a time, to 127.0.0.1:7410
  srpc-perf client 10.0.0.7 --size 4KiB,64KiB --depth 1,8,32
  srpc-perf client --op read --size 1MiB --depth 8 --threads 2 --json
  srpc-perf client --transport tcp --mode performance --size 64 --op echo
  srpc-perf sweep --out plots                       run server and client locally; write JSON and plots
  srpc-perf load --transport tcp --out plots        plot latency and CPU time by offered load, for each mode
  srpc-perf server --listen 10.0.0.7 --replicas 10.0.0.8,10.0.0.9
  srpc-perf sweep --connect 10.0.0.7 --transport tcp,rdma --out plots

'srpc-perf COMMAND --help' explains each option. Latency is measured from a call to its response. CPU time per call
covers the whole process at each end, so it includes the load from a server's other clients. In performance mode a
reactor uses a whole core at any load.

Exit codes: 0 ok, 1 a call failed, 2 wrong usage, 3 no server reachable, 4 the peer is not an srpc-perf server.)text";

// What the options of client and sweep come to; texts are parsed after CLI11 is done, so that errors read alike.
struct Words {
  std::string server = "";
  std::vector<std::string> ways;
  std::vector<std::string> sizes;
  std::vector<uint32_t> depths;
  std::string operation = "write";
  std::string mode = "automatic";
  std::string seconds;
  std::string key_file = "";
  uint32_t threads = 1;
  bool tls = false;
  bool json = false;
};

void add_load_options(CLI::App& command, Words& words) {
  add_list_option(
      command, "--transport", words.ways, "NAME,...",
      "near or auto (shared memory on one machine, else RDMA if it works, else TCP), tcp, shm, rdma; may be a list");
  add_list_option(command, "--size", words.sizes, "SIZE,...", "payload of a call, at most 16MiB; may be a list");
  add_list_option(command, "--depth", words.depths, "N,...", "calls in flight per thread; may be a list")
      ->check(CLI::Range(1, 65536));
  command
      .add_option("--op", words.operation,
                  "write: send payload to the server; read: receive it; echo: both; replicated: a write that completes "
                  "when a quorum of the server and its --replicas has it (write)")
      ->type_name("NAME");
  add_number_option(command, "--threads", words.threads, 1, 256, "threads, each with its own reactor and channel (1)");
  command
      .add_option("--seconds", words.seconds,
                  fmt::format("how long to measure each combination, after 0.2 s of warm-up ({})", words.seconds))
      ->type_name("N");
  command.add_option("--key-file", words.key_file, "file with the cluster keys: lines of 64 hexadecimal digits")
      ->type_name("FILE");
  command.add_flag("--tls", words.tls, "encrypt TCP; needs --key-file");
  command.add_flag("--json", words.json, "print JSON instead of a table");
}

// How the client waits; `load` has both sides wait in several ways instead.
void add_mode_option(CLI::App& command, Words& words) {
  command
      .add_option("--mode", words.mode,
                  "how the client waits: performance polls, economy sleeps, automatic switches by load (automatic)")
      ->type_name("NAME");
}

Result<Duration> parse_seconds(const std::string& text) {
  // A bare number means seconds here, as the option's name says.
  const bool bare = !text.empty() && text.find_first_not_of("0123456789.") == std::string::npos;
  TRY(const Duration time, parse_duration(bare ? text + "s" : text));
  if (time < milliseconds(10) || time > seconds(3600)) {
    return Error(Errc::invalid_argument, fmt::format("--seconds {}: must be between 0.01 and 3600", text));
  }
  return time;
}

Result<Operation> parse_operation(const std::string& text) {
  for (const Operation operation : {Operation::write, Operation::read, Operation::echo, Operation::replicated}) {
    if (text == operation_name(operation)) return operation;
  }
  return Error(Errc::invalid_argument,
               fmt::format("'{}' is not an operation: use write, read, echo or replicated", text));
}

Result<size_t> parse_payload(const std::string& text) {
  TRY(const uint64_t size, parse_size(text));
  if (size > kMaxData) {
    return Error(Errc::invalid_argument,
                 fmt::format("{} of payload: one call carries at most {}", text, format_size(kMaxData)));
  }
  return size;
}

Result<ClientPlan> plan_of(const Words& words) {
  ClientPlan plan;
  plan.server = words.server;
  for (const auto& way : words.ways) {
    TRY(const Way parsed, parse_way(way));
    plan.ways.push_back(parsed);
  }
  for (const auto& size : words.sizes) {
    TRY(const size_t parsed, parse_payload(size));
    plan.sizes.push_back(parsed);
  }
  plan.depths = words.depths;
  TRY(plan.workload.operation, parse_operation(words.operation));
  TRY(plan.workload.mode, parse_mode(words.mode));
  TRY(plan.workload.time, parse_seconds(words.seconds));
  plan.workload.threads = words.threads;
  plan.json = words.json;
  plan.key_file = words.key_file;
  TRY(plan.keys, read_key_ring(words.key_file));
  TRY(tls_keys_of(words.tls, plan.keys));
  plan.workload.tls = words.tls;
  return plan;
}

struct ServerWords {
  ServerPlan plan{.listen = "127.0.0.1"};  // has the options that need no parsing
  std::string mode = "automatic";
  std::string memory = "128MiB";
  std::string key_file;
  bool tcp_only = false;
  std::string rdma = "auto";
};

CLI::App* add_server(CLI::App& app, ServerWords& words) {
  auto* command = app.add_subcommand("server", "run a benchmark server until Ctrl-C");
  command
      ->add_option("--listen", words.plan.listen,
                   "listen address (127.0.0.1:7410); port 0: any free port. Without --key-file, anyone who reaches it "
                   "can use it")
      ->type_name("HOST[:PORT]");
  add_number_option(*command, "--poll-groups", words.plan.poll_groups, 1, 256,
                    "number of reactors, one thread each (1)");
  command
      ->add_option("--mode", words.mode,
                   "how the reactors wait: performance polls, economy sleeps, automatic switches by load (automatic)")
      ->type_name("NAME");
  command->add_option("--memory", words.memory, "payload memory per poll group (128MiB)")->type_name("SIZE");
  command
      ->add_option("--key-file", words.key_file,
                   "require clients to authenticate with a key from this file (openssl rand -hex 32)")
      ->type_name("FILE");
  command->add_flag("--tcp-only", words.tcp_only, "disable shared memory and RDMA");
  command->add_option("--rdma", words.rdma, "auto: use RDMA if it works; on: also log why it doesn't; off (auto)")
      ->type_name("WHEN");
  command->add_flag("--tls", words.plan.tls, "require TLS on TCP connections; needs --key-file");
  add_list_option(*command, "--replicas", words.plan.replicas, "HOST[:PORT],...",
                  "other srpc-perf servers to forward replicated writes to, over the client's transport");
  add_number_option(*command, "--rdma-shared-slots", words.plan.rdma_shared_slots, 0, 32768,
                    "receive buffers shared by all RDMA clients of a poll group (0: each has 32 of its own)");
  command->add_flag("--rdma-cm", words.plan.rdma_managed, "connect through librdmacm on RoCE too, as on iWARP");
  command->add_flag("--print-address", words.plan.print_address, "print only the listen address, for scripts");
  return command;
}

Result<ServerPlan> plan_of(const ServerWords& words) {
  ServerPlan plan = words.plan;
  TRY(plan.mode, parse_mode(words.mode));
  TRY(const uint64_t memory, parse_size(words.memory));
  constexpr uint64_t kStep = uint64_t{2} << 20;
  if (memory < 4 * kStep) return Error(Errc::invalid_argument, "--memory: must be at least 8MiB");
  plan.memory = memory / kStep * kStep;
  TRY(plan.keys, read_key_ring(words.key_file));
  TRY(tls_keys_of(words.plan.tls, plan.keys));
  plan.shared_memory = !words.tcp_only;
  if (words.rdma != "auto" && words.rdma != "on" && words.rdma != "off") {
    return Error(Errc::invalid_argument, "--rdma: must be auto, on or off");
  }
  plan.rdma = words.rdma != "off" && !words.tcp_only;
  plan.rdma_expected = words.rdma == "on";
  return plan;
}

int load_at_rates(LoadPlan plan, const ClientPlan& client, const std::vector<std::string>& modes) {
  plan.client = client;
  if (client.ways.size() != 1 || client.sizes.size() != 1 || client.depths.size() != 1) {
    return wrong_usage(kPerfProgram,
                       Error(Errc::invalid_argument, "load takes one --transport, one --size and one --depth"));
  }
  for (const std::string& mode : modes) {
    const auto parsed = parse_mode(mode);
    if (!parsed) return wrong_usage(kPerfProgram, parsed.error());
    plan.modes.push_back(*parsed);
  }
  std::ranges::sort(plan.rates);
  return run_load(plan);
}

int run(int argc, char** argv) {
  CLI::App app("srpc-perf: measure the latency, rate, bandwidth and CPU time of SRPC", "srpc-perf");
  app.footer(kFooter);
  app.failure_message(kUsageError);
  app.set_version_flag("--version", fmt::format("srpc-perf {}", kVersion));
  app.require_subcommand(1);

  ServerWords server_words;
  const auto* server = add_server(app, server_words);

  Words client_words{.server = "127.0.0.1", .ways = {"near"}, .sizes = {"4KiB"}, .depths = {1}, .seconds = "3"};
  auto* client = app.add_subcommand("client", "measure a server: one row for each transport, size and depth");
  client->add_option("server", client_words.server, "the server's address (127.0.0.1:7410)")->type_name("HOST[:PORT]");
  add_load_options(*client, client_words);
  add_mode_option(*client, client_words);

  Words sweep_words{.ways = {"shm", "tcp"}, .sizes = {"4KiB"}, .depths = {1, 2, 4, 8, 16, 32, 64}, .seconds = "1"};
  SweepPlan sweep_plan{.folder = "srpc-sweep"};
  std::string bulk_size = "1MiB";
  auto* sweep = app.add_subcommand("sweep", "measure over queue depths, sizes and transports, and plot the results");
  sweep->add_option("--connect", sweep_words.server, "address of a running server; default: start one on this machine")
      ->type_name("HOST[:PORT]");
  sweep
      ->add_option("--out", sweep_plan.folder,
                   "output directory for sweep.json and the plots of latency, rate and throughput (srpc-sweep)")
      ->type_name("DIR");
  sweep->add_option("--bulk-size", bulk_size, "payload size for the throughput plot (1MiB)")->type_name("SIZE");
  add_number_option(*sweep, "--poll-groups", sweep_plan.poll_groups, 1, 256,
                    "poll groups of the locally started server (1)");
  add_load_options(*sweep, sweep_words);
  add_mode_option(*sweep, sweep_words);
  sweep->footer("The defaults are --transport shm,tcp --size 4KiB --depth 1,2,4,8,16,32,64.");

  Words load_words{.ways = {"near"}, .sizes = {"64"}, .depths = {256}, .operation = "echo", .seconds = "2"};
  LoadPlan load_plan{.folder = "srpc-load"};
  std::vector<std::string> modes = {"performance", "economy", "automatic"};
  auto* load = app.add_subcommand("load", "measure at fixed rates in each mode, and plot latency and CPU time");
  add_list_option(*load, "--rates", load_plan.rates, "N,...",
                  "offered calls per second, open loop (10, 30, 100, ... up to near the maximum)")
      ->check(CLI::Range(1.0, 1e9));
  add_list_option(*load, "--modes", modes, "NAME,...",
                  "reactor modes to measure, set on both sides (performance,economy,automatic)");
  load->add_option("--out", load_plan.folder,
                   "output directory for load.json, load-latency.svg and load-cpu.svg (srpc-load)")
      ->type_name("DIR");
  add_number_option(*load, "--poll-groups", load_plan.poll_groups, 1, 256,
                    "poll groups of the locally started server (1)");
  add_load_options(*load, load_words);
  load->footer("The defaults are --size 64 --op echo --depth 256. Each of these options takes only one value.");

  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : static_cast<int>(Exit::usage);
  }
  log::setup(log::Level::warn, log::Format::text);
  if (*server) {
    const auto plan = plan_of(server_words);
    return plan ? run_server(*plan) : wrong_usage(kPerfProgram, plan.error());
  }
  const auto plan = plan_of(*client ? client_words : *load ? load_words : sweep_words);
  if (!plan) return wrong_usage(kPerfProgram, plan.error());
  if (*client) return run_client(*plan);
  if (*load) return load_at_rates(load_plan, *plan, modes);
  sweep_plan.client = *plan;
  const auto bulk = parse_payload(bulk_size);
  if (!bulk) return wrong_usage(kPerfProgram, bulk.error());
  sweep_plan.bulk_size = *bulk;
  return run_sweep(sweep_plan);
}

}  // namespace
}  // namespace cairn::srpc::tools

int main(int argc, char** argv) { return cairn::srpc::tools::run(argc, argv); }
