#include "node/file/mount_command.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <array>
#include <filesystem>
#include <future>
#include <utility>
#include <vector>

#include "base/fd.h"
#include "base/log.h"
#include "base/printable.h"
#include "base/system_log.h"
#include "gateway/fuse/fstab.h"
#include "gateway/fuse/mount.h"
#include "gateway/fuse/watchdog.h"
#include "node/config/command_line.h"
#include "node/file/remote_files.h"
#include "node/machine/resources.h"
#include "reactor/host_name.h"
#include "reactor/stop_signals.h"
#include "reactor/worker.h"
#include "srpc/key_file.h"

namespace cairn::node {
namespace {

constexpr size_t kMountMemoryBytes = size_t{128} << 20;
constexpr Duration kMountRetryPause = seconds(2);

struct MountOptions {
  std::string file_system;
  fuse::Mount::Options mount;
  std::vector<std::string> nodes;
  std::string key_file;
  bool tls = false;
  bool waits = false;
  bool foreground = false;
};

// Everything on the mount's one reactor.
class MountProcess {
 public:
  MountProcess(std::unique_ptr<Reactor> reactor, Registry& registry, const mem::Arena& arena,
               const RemoteFiles::Options& remote)
      : worker_(std::move(reactor)),
        pool_(worker_.reactor(), registry, arena.memory(), reserve_of(kMountMemoryBytes)),
        remote_({worker_.reactor(), registry, pool_, arena}, remote),
        has_client_key_(remote.client_key != nullptr) {}

  // Calls `mounted` when it is.
  Result<void> run(const MountOptions& options, StopSignals& signals, const std::function<void()>& mounted) {
    worker_.start("cairn-mount");
    Result<void> result = worker_.call(&MountProcess::open, this, &options).get();
    if (result) {
      auto served = worker_.call(&MountProcess::serve, this);
      mounted();
      while (served.wait_for(std::chrono::seconds(0)) != std::future_status::ready) {
        if (!signals.wait(milliseconds(250))) continue;
        signals.let_the_next_one_kill();
        worker_.reactor().post_from_any_thread([this] { stop_.cancel(); });
        break;
      }
      result = served.get();
    }
    worker_.call(&MountProcess::close, this).get();
    worker_.stop();
    return result;
  }
  bool has_connected() const { return has_connected_; }

 private:
  Task<Result<void>> open(const MountOptions* options) {
    pool_.bind_to_this_thread();
    CO_TRY(co_await remote_.connect());
    has_connected_ = true;
    remote_.follow_key_file(options->key_file);
    CO_TRY(file::FileSystem found, co_await file::Catalog(remote_.files()).find(options->file_system, {}));
    mount_.emplace(worker_.reactor(), pool_, remote_.files());
    co_return co_await mount_->open(std::move(found), options->mount);
  }
  Task<Result<void>> serve() {
    Scope watch(worker_.reactor());
    if (has_client_key_) watch.spawn(&MountProcess::exit_on_revocation, this, watch.token());
    Result<void> served = co_await mount_->serve(stop_);
    co_await watch.close();
    co_return served;
  }
  // The kernel then fails all calls. After an unmount, programs would write to the directory below without an error.
  Task<void> exit_on_revocation(CancelToken cancel) {
    const Result<std::string> cause = co_await remote_.await_revocation(cancel);
    if (!cause) co_return;
    LOG(error, "the mount ends: {}; unmount it, and mount it with a new key", printable(*cause));
    ::_exit(kExitError);
  }
  Task<void> close() {
    mount_.reset();
    co_await remote_.close();
  }

  Worker worker_;
  mem::Pool pool_;
  RemoteFiles remote_;
  const bool has_client_key_;
  std::optional<fuse::Mount> mount_;
  CancelSource stop_;
  bool has_connected_ = false;
};

// Such an error ends when the nodes have started, and have a quorum.
bool is_outage(Errc code) {
  return code == Errc::unavailable || code == Errc::timed_out || code == Errc::closed || code == Errc::busy;
}

// `met_outage`: one of the nodes may serve a later try.
Result<void> serve_from_any_node(const MountOptions& options, RemoteFiles::Options remote, StopSignals& signals,
                                 const std::function<void()>& mounted, bool& met_outage) {
  SystemRng rng;
  Result<void> served;
  for (const std::string& name : options.nodes) {
    if (!served) fmt::print(stderr, "cairn: {}; trying {}\n", printable(served.error().message()), printable(name));
    const Result<Address> node = resolve_endpoint(name, fuse::kDefaultNodePort);
    if (!node) {
      served = Error(Errc::invalid_argument, "--node: " + node.error().message());
      met_outage |= is_outage(node.code());
      continue;
    }
    remote.node = *node;
    Registry registry;
    TRY(const mem::Arena arena, mem::Arena::create(kMountMemoryBytes));
    TRY(auto reactor, Reactor::create({.index = 0, .mode = Mode::automatic, .rng = rng, .registry = registry}));
    MountProcess process(std::move(reactor), registry, arena, remote);
    served = process.run(options, signals, mounted);
    met_outage = is_outage(served.code()) || (met_outage && !process.has_connected());
    if (process.has_connected()) break;
  }
  return served;
}

Result<void> serve_mount(MountOptions options, const std::function<void()>& mounted) {
  StopSignals signals;
  TRY(const srpc::Credentials held, srpc::read_credentials(options.key_file));
  const RemoteFiles::Options remote{.node = {}, .keys = held.keys, .tls = options.tls, .client_key = held.client};
  if (held.client && held.client->read_only) options.mount.read_only = true;
  // It is unmounted by this name, after the working directory has been left.
  std::error_code ignored;
  options.mount.directory = std::filesystem::absolute(options.mount.directory, ignored);
  const fuse::Watchdog watchdog(options.mount.directory);
  const auto on_mounted = [&] {
    watchdog.arm();
    mounted();
  };
  for (std::string reported;;) {
    bool met_outage = false;
    Result<void> served = serve_from_any_node(options, remote, signals, on_mounted, met_outage);
    if (served || !options.waits || !met_outage) return served;
    if (std::exchange(reported, served.error().message()) != served.error().message())
      fmt::print(stderr, "cairn: {}; waiting\n", printable(reported));
    if (signals.wait(kMountRetryPause)) return served;
  }
}

int serve_and_report(const MountOptions& options, const std::function<void()>& mounted) {
  const Result<void> served = serve_mount(options, mounted);
  if (served) return 0;
  fmt::print(stderr, "cairn: {}\n", printable(served.error().message()));
  return kExitError;
}

// Whoever reads the command's output must see its end.
void leave_terminal() {
  const Fd null(::open("/dev/null", O_RDWR | O_CLOEXEC));
  for (const int stream : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) ::dup2(null.get(), stream);
  ::setsid();
  (void)!::chdir("/");
}

int serve_in_background(const MountOptions& options) {
  std::array<int, 2> ends{};
  const pid_t child = ::pipe2(ends.data(), O_CLOEXEC) == 0 ? ::fork() : -1;
  if (child < 0) {
    fmt::print(stderr, "cairn: {}\n", error_from_errno(errno, "starting the mount's process").message());
    return kExitError;
  }
  const Fd own_end(ends[child == 0 ? 1 : 0]);
  ::close(ends[child == 0 ? 0 : 1]);
  if (child == 0) {
    log::add_system_log("cairn-mount");
    // A command that is killed while it waits must not mount later.
    ::prctl(PR_SET_PDEATHSIG, SIGTERM);
    return serve_and_report(options, [&own_end] {
      ::prctl(PR_SET_PDEATHSIG, 0);
      leave_terminal();
      (void)!::write(own_end.get(), "m", 1);
    });
  }
  char mounted = 0;
  if (::read(own_end.get(), &mounted, 1) == 1) return 0;
  ::waitpid(child, nullptr, 0);
  return kExitError;
}

}  // namespace

int run_mount_command(int argc, const char* const* argv) {
  MountOptions options;
  CLI::App app("Serves a FUSE mount. 'cairn fs mount' finds the node and the key, and runs this.", "cairnd mount");
  app.add_option("name", options.file_system, "the file system")->required();
  app.add_option("directory", options.mount.directory, "where to mount it")->required();
  app.add_option("--node", options.nodes, "the SRPC address of any node; of several, the first that responds")
      ->required()
      ->allow_extra_args(false)
      ->type_name("HOST[:PORT]");
  app.add_option("--key-file", options.key_file, "holds a client key, or the cluster key")
      ->required()
      ->take_last()
      ->type_name("FILE");
  app.add_option("--source", options.mount.source, "the first field of the fstab entry")->group("");
  app.add_option("--kernel-option", options.mount.kernel_options, "such as noexec")->allow_extra_args(false)->group("");
  app.add_flag("--tls", options.tls, "encrypt the connections, also if the nodes don't insist");
  app.add_flag("--wait", options.waits, "keep trying until the file system responds");
  app.add_flag("--read-only", options.mount.read_only, "refuse all changes");
  app.add_flag("--write-back", options.mount.write_back, "buffer writes until fsync or close");
  app.add_flag("--smb", options.mount.smb, "the mount is that of a node's Samba")->group("");
  app.add_flag("--foreground", options.foreground, "stay, and log to standard error");
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : kExitUsage;
  }
  return options.foreground ? serve_and_report(options, [] {}) : serve_in_background(options);
}

int run_mount_helper(int argc, const char* const* argv) {
  constexpr int kWrongInvocation = 1;
  constexpr int kMountFailure = 32;
  fuse::FstabEntry entry;
  bool fake = false;
  CLI::App app("Mounts a Cairn file system with FUSE. 'mount -t cairn' runs this.", "mount.cairn");
  app.add_option("source", entry.source, "HOST[:PORT][,HOST[:PORT]...]:/NAME")->required();
  app.add_option("directory", entry.directory, "where to mount it")->required();
  app.add_option("-o", entry.options, "key-file=FILE and others; see 'man cairnd'")->join(',');
  app.add_flag("-s", entry.sloppy, "ignore unknown options");
  app.add_flag("-f", fake, "only check the arguments");
  app.add_flag("-n,-v")->description("ignored");
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : kWrongInvocation;
  }
  const Result<std::vector<std::string>> arguments = fuse::mount_arguments(entry);
  if (!arguments) {
    fmt::print(stderr, "cairn: {}\n", printable(arguments.error().message()));
    return kWrongInvocation;
  }
  std::vector<const char*> words{"mount"};
  for (const std::string& argument : *arguments) words.push_back(argument.c_str());
  return fake || run_mount_command(static_cast<int>(words.size()), words.data()) == 0 ? 0 : kMountFailure;
}

}  // namespace cairn::node
