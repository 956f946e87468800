#include "node/file/smb_lock_command.h"

#include <fmt/format.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <csignal>
#include <future>

#include "gateway/smb/cluster_lock.h"
#include "node/config/command_line.h"
#include "node/file/remote_files.h"
#include "node/machine/resources.h"
#include "reactor/stop_signals.h"
#include "reactor/worker.h"
#include "srpc/key_file.h"

namespace cairn::node {
namespace {

constexpr size_t kLockMemoryBytes = size_t{32} << 20;
constexpr Duration kLockTakeTime = seconds(30);

// The one character that CTDB waits for. It takes the end of the output for the loss of the lock.
enum class LockAnswer : char { taken = '0', contended = '1', timed_out = '2', failed = '3' };

void tell_ctdb(LockAnswer answer) { (void)!::write(STDOUT_FILENO, &answer, 1); }

class LockProcess {
 public:
  LockProcess(std::unique_ptr<Reactor> reactor, Registry& registry, const mem::Arena& arena,
              const RemoteFiles::Options& remote)
      : worker_(std::move(reactor)),
        pool_(worker_.reactor(), registry, arena.memory(), reserve_of(kLockMemoryBytes)),
        remote_({worker_.reactor(), registry, pool_, arena}, remote) {}

  Result<void> run(StopSignals& signals, const std::string& key_file) {
    worker_.start("cairn-smb-lock");
    auto held = worker_.call(&LockProcess::hold, this, &key_file);
    while (held.wait_for(std::chrono::seconds(0)) != std::future_status::ready) {
      if (signals.wait(milliseconds(100))) worker_.reactor().post_from_any_thread([this] { stop_.cancel(); });
    }
    worker_.stop();
    return held.get();
  }

 private:
  Task<Result<void>> hold(const std::string* key_file) {
    pool_.bind_to_this_thread();
    Result<void> connected = co_await remote_.connect();
    if (connected) {
      remote_.follow_key_file(*key_file);
      smb::ClusterLock lock(remote_.files(), remote_.cluster());
      const file::Status status =
          co_await lock.take({.deadline = worker_.reactor().now() + kLockTakeTime, .cancel = stop_});
      if (status == file::Status::ok) {
        tell_ctdb(LockAnswer::taken);
        co_await lock.hold(stop_);
        ::close(STDOUT_FILENO);
      }
      co_await lock.release();
      if (status != file::Status::ok)
        tell_ctdb(status == file::Status::locked ? LockAnswer::contended : LockAnswer::timed_out);
    }
    co_await remote_.close();
    co_return connected;
  }

  Worker worker_;
  mem::Pool pool_;
  RemoteFiles remote_;
  CancelSource stop_;
};

Result<void> hold_smb_lock(const std::string& node, const std::string& key_file) {
  StopSignals signals;
  const pid_t parent = ::getppid();
  ::prctl(PR_SET_PDEATHSIG, SIGTERM);
  if (parent == 1 || ::getppid() != parent) return Error(Errc::cancelled, "CTDB has ended");
  RemoteFiles::Options remote;
  TRY(remote.node, Address::parse(node));
  TRY(remote.keys, srpc::read_key_file(key_file));
  SystemRng rng;
  Registry registry;
  TRY(const mem::Arena arena, mem::Arena::create(kLockMemoryBytes));
  TRY(auto reactor, Reactor::create({.index = 0, .mode = Mode::economy, .rng = rng, .registry = registry}));
  return LockProcess(std::move(reactor), registry, arena, remote).run(signals, key_file);
}

}  // namespace

int run_smb_lock_command(const std::string& node, const std::string& key_file) {
  const Result<void> held = hold_smb_lock(node, key_file);
  if (held) return 0;
  fmt::print(stderr, "cairnd smb-lock: {}\n", held.error().message());
  tell_ctdb(LockAnswer::failed);
  return kExitError;
}

}  // namespace cairn::node
