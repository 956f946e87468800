#include "gateway/smb/supervisor.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <filesystem>
#include <sstream>
#include <utility>

#include "base/fd.h"
#include "base/log.h"
#include "file/codec.h"
#include "gateway/smb/samba_config.h"
#include "gateway/smb/sandbox.h"
#include "gateway/smb/unix_groups.h"
#include "reactor/stop_signals.h"

namespace cairn::smb {
namespace {

constexpr Duration kRoundPause = milliseconds(100);
constexpr Duration kMountRetryPause = seconds(2);
constexpr Duration kCtdbCheckPause = milliseconds(500);
constexpr Duration kSmbdStopTime = milliseconds(500);
constexpr Duration kCtdbStopTime = seconds(4);
constexpr Duration kToolTime = seconds(60);
// A start that takes longer is reported as a problem.
constexpr Duration kUsualStartTime = seconds(60);
constexpr uintmax_t kMaxLogBytes = uintmax_t{8} << 20;
constexpr std::array kLogNames = {"supervisor.log", "mount.log", "smbd.log", "ctdbd.log", "winbindd.log"};

std::string own_file(std::string_view name) { return fmt::format("{}/{}", kConfigDirectory, name); }

bool run_tool(std::vector<std::string> command, const std::string& log = own_file("supervisor.log")) {
  cluster::ChildProcess tool;
  return tool.start(std::move(command), log) && tool.succeeds_within(kToolTime);
}

bool accepts_connections(const Address& at) {
  const Fd probe(::socket(at.family(), SOCK_STREAM | SOCK_CLOEXEC, 0));
  return probe && ::connect(probe.get(), at.raw(), at.raw_size()) == 0;
}

void limit_logs() {
  for (const char* name : kLogNames) {
    std::error_code failed;
    if (std::filesystem::file_size(own_file(name), failed) > kMaxLogBytes && !failed)
      std::filesystem::resize_file(own_file(name), 0, failed);
  }
}

// Who may use a share, by uid.
std::map<uint32_t, Role> roles_in(const Shares& all, const Share& share) {
  std::map<uint32_t, Role> roles;
  for (const Grant& grant : share.grants) {
    const Account* account = all.find_account(grant.user);
    if (account != nullptr && !account->nt_hash.empty()) roles[account->uid] = grant.role;
  }
  return roles;
}

// The message to smbd that ends the connections which a change has made invalid, or null.
const char* message_for_change(const Shares& before, const Share& old, Shares& now) {
  const Result<Share*> share = now.find_share(old.name);
  if (!share || (*share)->created_unix_ns != old.created_unix_ns) return "close-share";
  const std::map<uint32_t, Role> roles = roles_in(now, **share);
  const char* message = nullptr;
  for (const auto& [uid, role] : roles_in(before, old)) {
    const auto kept = roles.find(uid);
    if (kept != roles.end() && kept->second == role) continue;
    // Samba's check of a connection doesn't notice that its user no longer acts as root.
    if (kept != roles.end() && role == Role::administrator) return "close-share";
    message = "close-denied-share";
  }
  return message;
}

// The uids of the accounts whose logins a change has made invalid. A login keeps the groups that it began with.
std::set<uint32_t> ended_logins(const Shares& before, const Shares& now, const std::set<std::string>& left_a_group) {
  std::set<uint32_t> uids;
  for (const Account& old : before.accounts) {
    const Account* kept = now.find_account(old.user);
    const bool stays =
        kept != nullptr && !kept->nt_hash.empty() && kept->uid == old.uid && kept->user_id == old.user_id;
    if (!old.nt_hash.empty() && (!stays || left_a_group.contains(old.user))) uids.insert(old.uid);
  }
  return uids;
}

// No message ends a session, and one that stayed would get the rights of whoever has its uid next.
bool end_sessions(const Site& site, const std::set<uint32_t>& uids) {
  if (uids.empty()) return true;
  const std::string listing = "/run/cairn/sessions";
  ::unlink(listing.c_str());
  if (!run_tool({kSmbstatus, "--processes", "--numeric"}, listing)) return false;
  // A line begins with the process and the uid. In a cluster, the number of its node comes first.
  const auto own_node = std::ranges::find(site.ctdb_nodes, site.ctdb_address) - site.ctdb_nodes.begin();
  const std::string prefix = site.runs_ctdb() ? fmt::format("{}:", own_node) : "";
  std::istringstream lines(read_file(listing));
  for (std::string line; std::getline(lines, line);) {
    if (!line.starts_with(prefix)) continue;
    std::istringstream words(line.substr(prefix.size()));
    pid_t process = 0;
    uint32_t uid = 0;
    if (words >> process >> uid && process > 1 && uids.contains(uid)) ::kill(process, SIGTERM);
  }
  return true;
}

int fail_with(const std::string& directory, const Error& error) {
  LOG(error, "{}", error.message());
  (void)replace_file(directory + kReportFile, file::encode(Report{.problem = std::string(error.message())}), 0600);
  return 1;
}

int supervise(const std::string& data_directory) {
  StopSignals signals;
  const Fd own(::open((data_directory + kOwnDirectory).c_str(), O_PATH | O_CLOEXEC));
  const std::string directory = fmt::format("/proc/self/fd/{}", own.get());  // valid however far the next step gets
  Supervisor supervisor;                                                     // It reads the machine's DNS settings.
  if (const Result<void> entered = enter_mount_namespace(data_directory); !entered)
    return fail_with(directory, entered.error());
  std::string reported;
  do {
    const Result<Report> report = supervisor.step();
    if (!report) {
      const int code = fail_with(directory, report.error());
      supervisor.stop();
      return code;
    }
    std::string bytes = file::encode(*report);
    if (bytes != reported && replace_file(directory + kReportFile, bytes, 0600)) reported = std::move(bytes);
  } while (!signals.wait(kRoundPause));
  supervisor.stop();
  return 0;
}

}  // namespace

int run_supervisor(const std::string& data_directory) {
  const Result<int> code = run_in_pid_namespace([&] { return supervise(data_directory); });
  return code ? *code : fail_with(data_directory + kOwnDirectory, code.error());
}

Result<Report> Supervisor::step() {
  TRY(check_processes());
  TRY(report_.controller, winbind_.watch(clock_.now()));
  if (std::string bytes = read_file(std::string(kConfigDirectory) + kPlanFile); bytes != plan_bytes_) {
    if (!file::decode(bytes, plan_)) return Error(Errc::corrupt, "the node's plan for Samba can't be parsed");
    plan_bytes_ = std::move(bytes);
    report_.plan_digest.clear();
  }
  if (!report_.plan_digest.empty()) return report_;

  if (plan_.site.domain) TRY(winbind_.update(*plan_.site.domain));
  TRY(report_.problem, start_mounts());
  TRY(configure());
  stop_unused_mounts();
  TRY(const std::string ctdb_problem, start_ctdb());
  TRY(const std::string smbd_problem, start_smbd());
  if (report_.problem.empty()) report_.problem = ctdb_problem + smbd_problem;
  if (smbd_listens_ && configured_.shares.size() == plan_.shares.shares.size())
    report_.plan_digest = digest_of(plan_bytes_);
  return report_;
}

Result<void> Supervisor::check_processes() {
  // The first process of a namespace inherits all orphans.
  while (::waitpid(-1, nullptr, WNOHANG) > 0) {
  }
  if (clock_.now() >= next_log_check_) {
    next_log_check_ = clock_.now() + seconds(5);
    limit_logs();
  }
  if (ctdbd_started_ && !ctdbd_.running()) return Error(Errc::io_error, "ctdbd has exited; see ctdbd.log");
  if (smbd_started_ && !smbd_.running()) return Error(Errc::io_error, "smbd has exited; see smbd.log");
  for (auto& [id, mount] : mounts_) {
    if (mount.mounted && !mount.process.running()) return Error(Errc::io_error, "a mount has ended; see mount.log");
  }
  return {};
}

Result<std::string> Supervisor::start_mounts() {
  std::string problem;
  for (const SharedFileSystem& file_system : plan_.file_systems) {
    const std::string path = mount_point_of(file_system.id);
    // Durable handles exclude write-back: Samba refuses to reconnect one if the file's times have changed since its
    // last stat(), and reopens the file without O_SYNC.
    const bool writes_back = std::ranges::none_of(plan_.shares.shares, [&](const Share& share) {
      return share.file_system_id == file_system.id && share.smb_only;
    });
    if (const auto old = mounts_.find(file_system.id); old != mounts_.end() && old->second.writes_back != writes_back) {
      ::umount2(path.c_str(), MNT_DETACH);
      mounts_.erase(old);
    }
    Mount& mount = mounts_[file_system.id];
    mount.writes_back = writes_back;
    mount.mounted = mount.mounted || is_mount_point(path);
    if (mount.mounted) continue;
    if (!mount.process.running() && clock_.now() >= mount.next_start) {
      mount.has_failed = std::exchange(mount.next_start, clock_.now() + kMountRetryPause) != Time{};
      ::mkdir(path.c_str(), 0);
      const std::string key_file = std::string(kDataDirectory) + "/cluster_key";
      std::vector<std::string> command{kProgramLink, "mount", "--smb", "--foreground", "--key-file", key_file};
      if (writes_back) command.emplace_back("--write-back");
      command.insert(command.end(), {"--node", plan_.site.srpc_address, file_system.name, path});
      TRY(mount.process.start(command, own_file("mount.log")));
    }
    if (mount.has_failed) problem = fmt::format("file system '{}' can't be mounted; see mount.log", file_system.name);
  }
  return problem;
}

Result<void> Supervisor::configure() {
  Shares shares = plan_.shares;
  std::erase_if(shares.shares, [&](const Share& share) { return !mounts_[share.file_system_id].mounted; });
  for (const Share& old : configured_.shares) {
    if (!shares.find_share(old.name)) withdrawn_.insert(old.name);
  }
  if (!config_.empty() && file::encode(shares) == file::encode(configured_) && plan_.groups == configured_groups_)
    return {};
  config_ = smb_conf(plan_.site, shares, withdrawn_);
  TRY(replace_file("/etc/passwd", passwd_file(shares), 0644));
  TRY(replace_file("/etc/group", group_file(plan_.groups), 0644));
  TRY(replace_file(kPasswordFile, smbpasswd_file(shares), 0600));
  TRY(replace_file(own_file("smb.conf"), config_, 0644));
  const Shares before = std::exchange(configured_, std::move(shares));
  const std::vector<UnixGroup> groups_before = std::exchange(configured_groups_, plan_.groups);
  if (!smbd_started_) return {};
  if (smbd_listens_) return reload(before, groups_before);
  // It may have read the old files, and takes no messages yet.
  smbd_.stop();
  smbd_started_ = false;
  return {};
}

// A failure ends the sandbox, so no client keeps access that it has lost.
Result<void> Supervisor::reload(const Shares& before, const std::vector<UnixGroup>& groups_before) {
  bool told = run_tool({kSmbcontrol, "all", "reload-config"});
  for (const Share& old : before.shares) {
    if (const char* message = message_for_change(before, old, configured_))
      told = told && run_tool({kSmbcontrol, "smbd", message, old.name});
  }
  told = told &&
         end_sessions(plan_.site, ended_logins(before, configured_, former_members(groups_before, configured_groups_)));
  // smbd takes its messages in order, so it has acted on the others when it responds to this one.
  if (told && run_tool({kSmbcontrol, "--timeout=30", "smbd", "ping"}, "/dev/null")) return {};
  return Error(Errc::io_error, "smbd did not take its new configuration; see supervisor.log");
}

void Supervisor::stop_unused_mounts() {
  std::erase_if(mounts_, [&](const auto& entry) {
    if (std::ranges::count(plan_.file_systems, entry.first, &SharedFileSystem::id) > 0) return false;
    ::umount2(mount_point_of(entry.first).c_str(), MNT_DETACH);
    return true;
  });
}

Result<std::string> Supervisor::start_ctdb() {
  const Site& site = plan_.site;
  ctdb_ready_ |= !site.runs_ctdb();
  if (ctdb_ready_) return std::string();
  if (!std::exchange(ctdbd_started_, true)) {
    TRY(replace_file("/etc/services", fmt::format("ctdb {}/tcp\n", site.ctdb_port), 0644));  // It has no setting.
    TRY(replace_file("/etc/ctdb/nodes", fmt::format("{}\n", fmt::join(site.ctdb_nodes, "\n")), 0644));
    TRY(replace_file("/etc/ctdb/ctdb.conf", ctdb_conf(site), 0644));
    TRY(replace_file("/etc/ctdb/ctdb.tunables", ctdb_tunables(), 0644));
    TRY(replace_file(kLockScript, lock_script(site), 0755));
    TRY(replace_file("/etc/ctdb/notify.sh", "#!/bin/sh\n", 0755));  // It logs each miss.
    TRY(ctdbd_.start({kCtdbd, "--interactive"}, own_file("ctdbd.log")));
  } else if (clock_.now() >= next_ctdb_check_) {
    ctdb_ready_ = run_tool({kCtdb, "runstate", "running"}, "/dev/null");
    next_ctdb_check_ = clock_.now() + kCtdbCheckPause;
  }
  if (ctdb_ready_ || clock_.now() < started_ + kUsualStartTime) return std::string();
  return fmt::format("CTDB can't join the other nodes on port {}; see ctdbd.log", site.ctdb_port);
}

Result<std::string> Supervisor::start_smbd() {
  if (smbd_listens_ || !ctdb_ready_) return std::string();
  if (plan_.site.domain) {
    TRY(const bool responds, winbind_.start(*plan_.site.domain, plan_.site.cluster));
    if (!responds)
      return std::string(clock_.now() < started_ + kUsualStartTime ? ""
                                                                   : "winbindd does not respond; see winbindd.log");
  }
  // Clients would take a share that is yet to be mounted for one that doesn't exist.
  const bool is_mounting =
      std::ranges::any_of(mounts_, [](const auto& entry) { return !entry.second.mounted && !entry.second.has_failed; });
  if (!smbd_started_ && !is_mounting) {
    if (!run_tool({kNet, "setlocalsid", machine_sid(plan_.site.cluster)}))
      return Error(Errc::io_error, "Samba did not take the machine's SID; see supervisor.log");
    TRY(smbd_.start({kSmbd, "--foreground", "--no-process-group", "--debug-stdout"}, own_file("smbd.log")));
    smbd_started_ = true;
  }
  TRY(const Address at, Address::parse(plan_.site.address));
  smbd_listens_ = smbd_started_ && accepts_connections(reachable(at));
  if (smbd_listens_ || clock_.now() < started_ + kUsualStartTime) return std::string();
  return fmt::format("smbd does not listen on {}; see smbd.log", plan_.site.address);
}

// Mounts that end by themselves release their locks at once, and CTDB hands over the cluster lock.
// A client's process may outlive smbd. It must be unable to write before the other nodes drop its share modes.
void Supervisor::stop() {
  smbd_.stop(kSmbdStopTime);
  mounts_.clear();
  winbind_.stop();
  ctdbd_.stop(kCtdbStopTime);
}

}  // namespace cairn::smb
