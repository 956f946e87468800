// cairnd: a node of a Cairn cluster.
#include <fmt/format.h>

#include <cstdio>

#include "base/hidden_arguments.h"
#include "base/log.h"
#include "base/printable.h"
#include "base/recent_log.h"
#include "gateway/smb/supervisor.h"
#include "node/backup/offline_command.h"
#include "node/config/command_line.h"
#include "node/devices/open_probe.h"
#include "node/file/mount_command.h"
#include "node/file/smb_lock_command.h"
#include "node/machine/thread_failure.h"
#include "node/process/gateway_process.h"
#include "node/process/process.h"
#include "node/vhost/serve_command.h"
#include "reactor/stop_signals.h"

// jemalloc looks for this when the process starts; MALLOC_CONF in the environment goes before it. Memory goes back to
// the system on a thread of its own, not while a reactor frees something.
extern "C" [[gnu::visibility("default")]] const char* const malloc_conf;
const char* const malloc_conf = "background_thread:true,max_background_threads:1";

namespace cairn::node {
namespace {

void set_up_log(const NodeSettings& settings) {
  using log::Level;
  const Level level = settings.log_level == "debug"  ? Level::debug
                      : settings.log_level == "info" ? Level::info
                      : settings.log_level == "warn" ? Level::warn
                                                     : Level::error;
  log::setup(level, settings.log_format == "json" ? log::Format::json : log::Format::text);
  log::keep_recent_lines();
}

void report(const Error& error, const NodeSettings& settings) {
  if (settings.log_format == "json") {
    LOG(error, "{}", error.message());
  } else {
    fmt::print(stderr, "cairnd: {}\n", printable(error.message().empty() ? errc_name(error.code()) : error.message()));
  }
}

template <typename Process>
int run(const CommandLine& line) {
  StopSignals signals;
  Process process(line, signals);
  const auto started = process.start();
  if (started) {
    signals.wait();
    LOG(info, "stopping; a second signal exits immediately");
  } else {
    report(started.error(), line.settings.values());
  }
  signals.let_the_next_one_kill();
  process.stop();
  if (!started) return kExitError;
  LOG(info, "stopped");
  return 0;
}

int main(int argc, char** argv) {
  exit_on_thread_failure();
  if (argc > 0 && std::string_view(argv[0]).ends_with("mount.cairn")) return run_mount_helper(argc, argv);
  if (argc > 1 && std::string_view(argv[1]) == "mount") return run_mount_command(argc - 1, argv + 1);
  if (argc > 1 && std::string_view(argv[1]) == "serve") return run_serve_command(argc - 1, argv + 1);
  if (argc > 1 && std::string_view(argv[1]) == "backup") return run_backup_command(argc - 1, argv + 1);
  if (argc == 3 && std::string_view(argv[1]) == kOpenProbeCommand) run_open_probe(argv[2]);
  // A node runs these two for SMB.
  if (argc == 3 && std::string_view(argv[1]) == "smb") return smb::run_supervisor(argv[2]);
  if (argc == 4 && std::string_view(argv[1]) == "smb-lock") return run_smb_lock_command(argv[2], argv[3]);
  const CommandLine line = parse_command_line(argc, HiddenArguments(argc, argv, {"--join"}).argv());
  switch (line.action) {
    case CommandLine::Action::done:
      return line.exit_code;
    case CommandLine::Action::print_config:
      fmt::print("{}", print_config(line.settings));
      return 0;
    case CommandLine::Action::check_config:
      fmt::print("the settings are valid\n");
      return 0;
    case CommandLine::Action::run:
      set_up_log(line.settings.values());
      return line.settings.values().gateway_node.empty() ? run<Process>(line) : run<GatewayProcess>(line);
  }
  return kExitError;
}

}  // namespace
}  // namespace cairn::node

int main(int argc, char** argv) { return cairn::node::main(argc, argv); }
