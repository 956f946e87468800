#include "tools/srpc/perf_commands.h"

#include <fmt/format.h>

#include <cstdio>
#include <memory>
#include <optional>
#include <utility>

#include "base/reason.h"
#include "base/units.h"
#include "reactor/stop_signals.h"
#include "srpc/server_process.h"
#include "tools/srpc/command_support.h"
#include "tools/srpc/perf_service.h"
#include "tools/srpc/reach.h"
#include "tools/srpc/replica_set.h"
#include "tools/srpc/report.h"
#include "tools/srpc/target.h"

namespace cairn::srpc::tools {
namespace {

constexpr Duration kGrace = seconds(2);

// With what to do about it.
Failure cannot_serve(const Error& error) {
  Failure failure = failure_of(error);
  const bool busy = error.code() == Errc::busy;
  if (error.reason() == Reason::listen_failed) {
    failure.message += busy ? ": stop that process, or choose another port with --listen HOST:PORT"
                            : ": choose an address of this machine with --listen HOST:PORT";
  } else if (busy) {
    failure.message += ": reduce --memory or --poll-groups";
  }
  return failure;
}

void announce(const ServerPlan& plan, const std::string& address) {
  if (plan.print_address) {
    fmt::print("{}\n", address);
  } else {
    fmt::print("srpc-perf: serving at {}, {} poll group{}, {} mode; Ctrl-C stops it\n", address, plan.poll_groups,
               plan.poll_groups == 1 ? "" : "s", mode_name(plan.mode));
    fmt::print("srpc-perf: measure with: srpc-perf client {}\n", address);
  }
  std::fflush(stdout);
}

}  // namespace

int run_server(const ServerPlan& plan) {
  StopSignals signals;
  const auto at = resolve_address(plan.listen);
  if (!at) return report(kPerfProgram, failure_of(at.error(), Exit::usage), false);
  std::vector<Address> others;
  for (const std::string& replica : plan.replicas) {
    const auto address = resolve_address(replica);
    if (!address) return report(kPerfProgram, failure_of(address.error(), exit_for_address(address.error())), false);
    others.push_back(*address);
  }
  std::optional<rdma::RdmaOptions> rdma;
  if (plan.rdma) {
    rdma = {.verbs = &this_machine(),
            .manager = &connection_manager(),
            .roles = {.client = !others.empty(), .server = true},
            .queues = {.shared_slots = plan.rdma_shared_slots, .managed = plan.rdma_managed},
            .upgrades = {.expected = plan.rdma_expected}};
  }
  const auto hops = std::make_shared<PerfService::Hops>();
  std::vector<std::unique_ptr<ReplicaSet>> replicas;
  auto process = ServerProcess::start(
      {.at = *at,
       .poll_groups = static_cast<uint16_t>(plan.poll_groups),
       .mode = plan.mode,
       .memory = plan.memory,
       .shared_memory = plan.shared_memory,
       .tls = plan.tls ? Tls::required : Tls::off,
       .rdma = std::move(rdma),
       .server = {.keys = keys_of(plan.keys)}},
      [&](Server& server, ReactorHost& host) {
        hops->push_back(&hops_of(host));
        replicas.push_back(std::make_unique<ReplicaSet>(host, others, keys_of(plan.keys), plan.tls));
        return std::make_shared<PerfService>(server, hops, *replicas.back());
      });
  if (!process) {
    return report(kPerfProgram, cannot_serve(process.error()), false);
  }
  announce(plan, (*process)->address().to_string());
  signals.wait();
  signals.let_the_next_one_kill();
  // Replicated writes under way fail then: those who wait for the others can't be waited for first.
  for (size_t i = 0; i < replicas.size(); ++i) (*process)->host(i).run(&ReplicaSet::close, replicas[i].get());
  (*process)->stop(kGrace);
  replicas.clear();
  if (!plan.print_address) fmt::print("srpc-perf: stopped\n");
  return static_cast<int>(Exit::ok);
}

int run_client(const ClientPlan& plan) {
  const auto server = resolve_address(plan.server);
  if (!server) return report(kPerfProgram, failure_of(server.error(), exit_for_address(server.error())), plan.json);
  if (!plan.json) print_line(table_header());
  const auto all = measure_all(plan, *server, [&plan](const Measured& measured) {
    if (!plan.json) print_line(table_row(measured));
  });
  if (!all) return report(kPerfProgram, all.error(), plan.json);
  if (plan.json) fmt::print("{}\n", to_json(server->to_string(), *all).dump(2));
  return static_cast<int>(Exit::ok);
}

}  // namespace cairn::srpc::tools
