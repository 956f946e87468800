#include "node/vhost/serve_command.h"

#include <fmt/format.h>
#include <sys/utsname.h>

#include <CLI/CLI.hpp>
#include <csignal>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "base/log.h"
#include "base/printable.h"
#include "gateway/vhost/server.h"
#include "node/config/command_line.h"
#include "node/machine/host_checks.h"
#include "node/machine/resources.h"
#include "node/vhost/instructions.h"
#include "node/vhost/remote_volume.h"
#include "node/vhost/socket_file.h"
#include "reactor/backoff.h"
#include "reactor/signals.h"
#include "srpc/key_file.h"
#include "srpc/verbs/system_connection_manager.h"
#include "srpc/verbs/system_verbs.h"

namespace cairn::node {
namespace {

constexpr size_t kServeMemoryBytes = 5 * vhost::Disk::kBufferBytes;
// A session without writes in flight can leave, which spares the next daemon the wait for its lease.
constexpr Duration kServeDrainTime = seconds(2);

struct ServeOptions {
  std::string volume;
  std::string socket;
  std::string group;
  std::vector<std::string> nodes;
  std::string key_file;
  std::string qemu_version;
  bool tls = false;
  bool read_only = false;
  bool incoming = false;
  bool migration = false;
  bool no_rdma = false;
  bool json = false;

  // A saved guest that was suspended can't be told from one that boots, and would overwrite newer data.
  bool allows_migration() const { return migration || incoming; }
};

class VolumeDaemon {
 public:
  VolumeDaemon(const ServeOptions& options, const RemoteVolume::Context& context, const srpc::Credentials& keys,
               std::optional<QemuVersion> qemu)
      : options_(options),
        reactor_(context.reactor),
        pool_(context.pool),
        qemu_(qemu),
        remote_(context, keys, options.tls) {}

  Task<Result<void>> run(Signals* signals) {
    until_signal_.spawn(&VolumeDaemon::await_signal, this, signals);
    const CancelToken stop = until_signal_.token();
    Result<void> served = co_await open(stop);
    if (served) served = co_await serve();
    if (stop.cancelled()) served = {};
    co_await until_signal_.close();
    co_await remote_.close();
    co_return served;
  }

 private:
  Task<void> await_signal(Signals* signals) {
    (void)co_await signals->next(reactor_, until_signal_.token());
    until_signal_.cancel();
  }

  Task<Result<void>> open(CancelToken stop) {
    CO_TRY(socket_.claim(options_.socket, options_.group));
    remote_.follow_key_file(options_.key_file);
    CO_TRY(co_await remote_.connect(options_.nodes, stop));
    utsname machine{};
    ::uname(&machine);
    block::DirectClient own{.read_only = options_.read_only, .host = machine.nodename, .socket = socket_.path()};
    const auto in_use =
        vhost::has_owner_exited(socket_.lock_file()) ? std::nullopt : socket_.last_volume(options_.volume);
    CO_TRY(own.volume, co_await remote_.find(options_.volume, in_use, stop));
    CO_TRY(own.identity, socket_.identity(own.volume));
    CO_TRY(co_await remote_.open(std::move(own), options_.incoming, stop));
    if (!options_.allows_migration()) remote_.session().forbid_migration();
    co_return Result<void>{};
  }

  Task<Result<void>> serve() {
    block::GuestSession& session = remote_.session();
    if (const Result<void> stored = socket_.store_volume(options_.volume, session.info().id); !stored) {
      LOG(warn, "a restarted daemon will not follow a rename of the volume: {}", stored.error().message());
    }
    CO_TRY(const int listener, socket_.listen());
    const ServedVolume served{session.info(), socket_.path(), options_.read_only, qemu_};
    std::fputs((options_.json ? instructions_as_json(served) : instructions_as_text(served)).c_str(), stdout);
    std::fflush(stdout);

    const vhost::Device::Context device{.reactor = reactor_,
                                        .pool = pool_,
                                        .volume = options_.read_only ? &session.volume() : nullptr,
                                        .guests = options_.read_only ? nullptr : &session,
                                        .allows_migration = options_.allows_migration()};
    vhost::Server server(device, listener, socket_.lock_file());
    co_await until_signal_.join();
    // QEMU 7.2 gives up for good if it reconnects during the drain, and is then reset.
    socket_.withdraw();
    server.cancel();
    (void)co_await poll_until(reactor_, {milliseconds(5)}, reactor_.now() + kServeDrainTime, {},
                              [&] { return server.is_idle(); });
    co_await session.leave();
    co_await server.close();
    co_return Result<void>{};
  }

  const ServeOptions& options_;
  Reactor& reactor_;
  mem::Pool& pool_;
  std::optional<QemuVersion> qemu_;
  SocketFile socket_;
  RemoteVolume remote_;
  Scope until_signal_{reactor_};
};

Result<void> serve_volume(ServeOptions options) {
  // A lost terminal or log pipe is no reason to take a guest's disk away.
  for (const int number : {SIGHUP, SIGPIPE}) std::signal(number, SIG_IGN);
  TRY(Signals signals, Signals::block({SIGTERM, SIGINT}));
  TRY(const auto keys, srpc::read_credentials(options.key_file));
  if (keys.client && keys.client->read_only) options.read_only = true;
  const auto qemu = options.qemu_version.empty() ? QemuVersion::installed() : QemuVersion::parse(options.qemu_version);
  if (!qemu && !options.qemu_version.empty()) {
    return Error(Errc::invalid_argument,
                 fmt::format("--qemu-version must be a version such as 10.2, and is '{}'", options.qemu_version));
  }
  raise_file_limit();
  SystemRng rng;
  Registry registry;
  TRY(const mem::Arena arena, mem::Arena::create(kServeMemoryBytes));
  // Only the arena is registered. The guest's memory stays unpinned and out of the nodes' reach, and no device
  // writes to it behind the dirty log.
  const auto connection_manager = srpc::rdma::system_connection_manager();
  const auto verbs = srpc::rdma::system_verbs();
  const bool uses_rdma = !options.no_rdma && !options.tls && !keys.client;
  const auto rails = uses_rdma ? open_srpc_rails(Settings().values(), *verbs, arena) : srpc::rdma::Rails();
  if (rails.devices.empty() && !rails.problems.empty()) {
    const auto present = verbs->devices();
    if (present && !present->empty()) LOG(warn, "using TCP: {}", rails.problems.front());
  }
  TRY(const auto reactor, Reactor::create({.rng = rng, .registry = registry}));
  mem::Pool pool(*reactor, registry, arena.memory(), reserve_of(kServeMemoryBytes));
  VolumeDaemon daemon(
      options, {*reactor, registry, pool, arena, uses_rdma ? &rails : nullptr, connection_manager.get()}, keys, qemu);
  return reactor->run_task(&VolumeDaemon::run, &daemon, &signals);
}

// As cairn(1) documents them, since this process has taken its place.
int serve_exit_code(Errc code) {
  switch (code) {
    case Errc::invalid_argument:
      return kExitUsage;
    case Errc::unavailable:
      return 3;
    case Errc::not_found:
      return 4;
    case Errc::already_exists:
      return 5;
    default:
      return kExitError;
  }
}

}  // namespace

int run_serve_command(int argc, const char* const* argv) {
  ServeOptions options;
  CLI::App app("Serves a volume by vhost-user-blk. 'cairn volume serve' finds the nodes and the key, and runs this.",
               "cairnd serve");
  app.add_option("name", options.volume, "the volume")->required();
  app.add_option("--socket", options.socket, "the Unix socket to create")->required()->type_name("PATH");
  app.add_option("--group", options.group, "also let this group use the socket")->type_name("GROUP");
  app.add_option("--node", options.nodes, "the SRPC address of any node; of several, the first that responds")
      ->required()
      ->allow_extra_args(false)
      ->type_name("HOST[:PORT]");
  app.add_option("--key-file", options.key_file, "holds a client key, or the cluster key")
      ->required()
      ->type_name("FILE");
  app.add_option("--qemu-version", options.qemu_version, "print the options for this QEMU; default: the installed one")
      ->type_name("X.Y");
  app.add_flag("--tls", options.tls, "encrypt the connections, also if the nodes don't insist");
  app.add_flag("--read-only", options.read_only, "refuse all changes");
  app.add_flag("--migration", options.migration,
               "let QEMU migrate or save the guest, which then must not suspend; implied by --incoming");
  app.add_flag("--incoming", options.incoming,
               "wait for a guest that migrates here, while another daemon has the volume");
  app.add_flag("--no-rdma", options.no_rdma, "use TCP, also if this machine has an RDMA device");
  app.add_flag("--json", options.json, "print and log JSON");
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : kExitUsage;
  }
  log::setup(log::Level::info, options.json ? log::Format::json : log::Format::text);
  const Result<void> served = serve_volume(options);
  if (served) return 0;
  const std::string& message = served.error().message();
  const nlohmann::json failure = {{"error", {{"code", errc_name(served.code())}, {"message", message}}}};
  fmt::print(stderr, "{}\n",
             options.json ? failure.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace)
                          : "cairn: " + printable(message));
  return serve_exit_code(served.code());
}

}  // namespace cairn::node
