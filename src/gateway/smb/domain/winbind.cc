#include "gateway/smb/domain/winbind.h"

#include <fmt/format.h>
#include <unistd.h>

#include <utility>
#include <vector>

#include "gateway/smb/plan.h"
#include "gateway/smb/samba_config.h"
#include "gateway/smb/sandbox.h"

namespace cairn::smb {
namespace {

constexpr const char* kWinbindd = "/usr/sbin/winbindd";
constexpr const char* kWbinfo = "/usr/bin/wbinfo";
constexpr const char* kTdbtool = "/usr/bin/tdbtool";
constexpr const char* kTdbdump = "/usr/bin/tdbdump";
constexpr const char* kWinbindLog = "/etc/samba/winbindd.log";
constexpr const char* kSecretsDatabase = "/run/samba/private/secrets.tdb";
constexpr const char* kSecretsScratch = "/run/samba/private/secrets.txt";
constexpr const char* kProbeOutput = "/run/cairn/controller";
constexpr Duration kProbeInterval = seconds(20);
constexpr Duration kWinbindToolTime = seconds(60);

bool run_winbind_tool(std::vector<std::string> command, const char* output = kWinbindLog) {
  cluster::ChildProcess tool;
  return tool.start(std::move(command), output) && tool.succeeds_within(kWinbindToolTime);
}

}  // namespace

Result<void> Winbind::check_installed() {
  if (::access(kWinbindd, X_OK) == 0 && ::access(kWbinfo, X_OK) == 0 && ::access(kTdbtool, X_OK) == 0) return {};
  return Error(Errc::unsupported,
               "in a domain, each node that serves SMB needs winbind (apt-get install --no-install-recommends winbind "
               "tdb-tools)");
}

Winbind::Winbind() : resolv_conf_(read_file("/etc/resolv.conf")), hosts_(read_file("/etc/hosts")) {}

Result<void> Winbind::prepare(const Domain& domain, Id128 sid_cluster) const {
  TRY(domain.check());
  TRY(check_installed());
  TRY(replace_file("/etc/resolv.conf", resolv_conf_, 0644));
  TRY(replace_file("/etc/hosts", hosts_ + "\n" + read_file("/etc/hosts"), 0644));
  TRY(replace_file("/etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files dns\nservices: files\n", 0644));
  TRY(replace_file("/etc/krb5.conf", krb5_conf(domain), 0644));
  // winbindd reads both SIDs once.
  if (run_winbind_tool({kNet, "setdomainsid", domain.sid}) &&
      run_winbind_tool({kNet, "setlocalsid", machine_sid(sid_cluster)}))
    return {};
  return Error(Errc::io_error, "Samba did not take the computer account; see winbindd.log");
}

Result<void> Winbind::store_passwords(const Domain& domain) {
  std::string script = secrets_script(domain);
  if (script == stored_script_) return {};
  // Through a file, since all users of the machine can see a command's arguments.
  TRY(replace_file(kSecretsScratch, script, 0600));
  // tdbtool prints what it stores, and reports no failure in its exit code.
  const std::string command = fmt::format("{0} {1} <{2} >/dev/null && {3} -k {4} {1} >{2}", kTdbtool, kSecretsDatabase,
                                          kSecretsScratch, kTdbdump, secrets_key(domain, "MACHINE_PASSWORD"));
  const bool stored =
      run_winbind_tool({"/bin/sh", "-c", command}) && read_file(kSecretsScratch).contains(domain.password);
  ::unlink(kSecretsScratch);
  if (!stored) return Error(Errc::io_error, "Samba did not take the computer's password; see winbindd.log");
  stored_script_ = std::move(script);
  return {};
}

Result<void> Winbind::update(const Domain& domain) { return started_ ? store_passwords(domain) : Result<void>(); }

Result<bool> Winbind::start(const Domain& domain, Id128 sid_cluster) {
  if (!started_) {
    TRY(prepare(domain, sid_cluster));
    TRY(store_passwords(domain));
    TRY(daemon_.start({kWinbindd, "--foreground", "--no-process-group", "--debug-stdout"}, kWinbindLog));
    started_ = true;
  }
  ready_ = ready_ || run_winbind_tool({kWbinfo, "--ping"}, "/dev/null");
  return ready_;
}

Result<ControllerState> Winbind::watch(Time now) {
  if (started_ && !daemon_.running()) return Error(Errc::io_error, "winbindd has exited; see winbindd.log");
  if (probing_ && (!probe_.running() || now >= probed_ + kWinbindToolTime)) {
    probe_.stop();
    // The supervisor reaps all processes, so the exit code is lost.
    controller_ = read_file(kProbeOutput).contains("\" succeeded") ? ControllerState::reached : ControllerState::failed;
    probing_ = false;
    probed_ = now;
  }
  if (ready_ && !probing_ && now >= probed_ + kProbeInterval) {
    ::unlink(kProbeOutput);
    probing_ = probe_.start({kWbinfo, "--ping-dc"}, kProbeOutput).has_value();
    probed_ = now;
  }
  return controller_;
}

}  // namespace cairn::smb
