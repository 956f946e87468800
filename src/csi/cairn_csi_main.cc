// cairn-csi: the driver for Kubernetes, as its controller service or as the service of one node.
#include <curl/curl.h>
#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <csignal>
#include <cstdio>
#include <functional>
#include <string>
#include <thread>
#include <vector>

#include "base/log.h"
#include "base/printable.h"
#include "base/units.h"
#include "base/usage_error.h"
#include "csi/common/names.h"
#include "csi/common/text.h"
#include "csi/node/xfs.h"
#include "csi/rpc/grpc_server.h"
#include "csi/rpc/methods.h"
#include "csi/settings.h"
#include "version/build_version.h"

namespace cairn::csi {
namespace {

struct Arguments {
  std::string socket;
  std::string driver_name = "csi.cairn.io";
  std::string nvme_secret_file;

  std::vector<std::string> endpoints;
  std::string token_file;
  std::string ca_file;
  std::string prefix = "k8s-";
  std::string nfs_server;

  std::string node_name;
  std::string node_address;
  std::string discovery_interval = "2m";
};

CLI::App* add_service(CLI::App& app, const char* name, const char* description, Arguments& arguments) {
  CLI::App* service = app.add_subcommand(name, description);
  service->add_option("--socket", arguments.socket, "path of the Unix socket to serve on")->required();
  service->add_option("--driver-name", arguments.driver_name, "name in Kubernetes")->capture_default_str();
  service->add_option("--nvme-secret-file", arguments.nvme_secret_file, "file with the nodes' DH-HMAC-CHAP secret");
  return service;
}

// `periodic` runs on this thread every 2 s, until a signal asks to stop.
Result<void> serve(const Arguments& arguments, const Methods& methods, const std::function<void()>& periodic) {
  TRY(check_driver_name(arguments.driver_name));
  TRY(read_optional_secret(arguments.nvme_secret_file));
  // Before gRPC starts threads. Tools inherit the mask, so stopping the pod does not interrupt an mkfs.
  sigset_t signals;
  ::sigemptyset(&signals);
  ::sigaddset(&signals, SIGTERM);
  ::sigaddset(&signals, SIGINT);
  ::pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  std::signal(SIGPIPE, SIG_IGN);
  return serve_grpc(arguments.socket, methods, [&] {
    LOG(info, "{} {} serves on {}", arguments.driver_name, build_version(), arguments.socket);
    const timespec timeout{.tv_sec = 2, .tv_nsec = 0};
    while (::sigtimedwait(&signals, nullptr, &timeout) < 0) periodic();
    LOG(info, "stopping when the calls in flight have ended");
  });
}

Result<void> serve_controller(const Arguments& arguments) {
  ControllerOptions options{.driver_name = arguments.driver_name,
                            .admin = {.token_file = arguments.token_file, .ca_file = arguments.ca_file},
                            .prefix = arguments.prefix,
                            .nvme_secret_file = arguments.nvme_secret_file};
  for (const std::string& endpoint : arguments.endpoints) {
    TRY(options.admin.endpoints.emplace_back(), parse_admin_endpoint(endpoint, !arguments.ca_file.empty()));
  }
  if (!arguments.nfs_server.empty()) {
    TRY(options.nfs_server, parse_nfs_server(arguments.nfs_server));
  }
  TRY(check_prefix(arguments.prefix));
  TRY(read_secret(arguments.token_file));
  if (::curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) return Error(Errc::unknown, "can't initialize libcurl");
  return serve(arguments, controller_methods(options), [] {});
}

Result<void> serve_node(const Arguments& arguments) {
  TRY(const NodeHandle node, make_node_handle(arguments.node_name, arguments.node_address));
  TRY(const Duration interval, parse_duration(arguments.discovery_interval));
  if (interval < seconds(1)) return Error(Errc::invalid_argument, "--discovery-interval must be at least 1s");
  const SystemClock clock;
  NvmeHost nvme(clock, {arguments.driver_name, node.name, arguments.nvme_secret_file, interval});
  NetworkMounts network_mounts(nvme, arguments.driver_name + "/" + node.name);
  std::jthread thawing;
  return serve(arguments,
               node_methods({arguments.driver_name, node, nvme, network_mounts, clock, arguments.socket + ".state"}),
               [&] {
                 // Here, so that the thread inherits the signal mask.
                 if (!thawing.joinable()) thawing = std::jthread(thaw_interrupted_xfs_expansions);
                 network_mounts.update();
                 nvme.maintain_paths();
               });
}

int run(int argc, char** argv) {
  CLI::App app("cairn-csi: give Kubernetes volumes of a Cairn cluster", "cairn-csi");
  app.failure_message(kUsageError);
  app.set_version_flag("--version", fmt::format("cairn-csi {}", build_version()));
  app.require_subcommand(1);
  Arguments arguments;

  CLI::App* controller = add_service(app, "controller", "create, publish, snapshot and expand volumes", arguments);
  controller->add_option("--endpoint", arguments.endpoints, "admin endpoint of a node of Cairn; name several")
      ->required()
      ->delimiter(',');
  controller->add_option("--token-file", arguments.token_file, "file with a provisioner's token")->required();
  controller->add_option("--ca-file", arguments.ca_file, "trust these PEM certificates instead of the system's");
  controller->add_option("--prefix", arguments.prefix, "beginning of all names in Cairn")->capture_default_str();
  controller->add_option("--nfs-server", arguments.nfs_server, "IP[:PORT] to mount; default: a floating address");

  CLI::App* node = add_service(app, "node", "connect, format and mount volumes on this machine", arguments);
  node->add_option("--node-name", arguments.node_name, "name of this node in Kubernetes")->required();
  node->add_option("--node-address", arguments.node_address, "IP address from which it mounts NFS, or its network")
      ->required();
  node->add_option("--discovery-interval", arguments.discovery_interval, "how often to look for further gateways")
      ->capture_default_str();
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : 2;
  }

  log::setup(log::Level::info, log::Format::text);
  const Result<void> served = controller->parsed() ? serve_controller(arguments) : serve_node(arguments);
  if (served) return 0;
  fmt::print(stderr, "cairn-csi: {}\n", printable(served.error().message()));
  return served.code() == Errc::invalid_argument ? 2 : 1;
}

}  // namespace
}  // namespace cairn::csi

int main(int argc, char** argv) { return cairn::csi::run(argc, argv); }
