#include "cluster/etcd/program.h"

#include <fmt/format.h>

#include <optional>
#include <sstream>
#include <string_view>

#include "base/time.h"
#include "cluster/etcd/child_process.h"
#include "system/spawn.h"

namespace cairn::cluster {
namespace {

constexpr Duration kEtcdVersionTimeout = seconds(20);
constexpr EtcdVersion kOldestEtcd{3, 4, 0};  // the first with learners
constexpr std::string_view kEtcdCure = "apt-get install etcd-server, or set cluster.etcd to its path";

// The output has a line such as "etcd Version: 3.6.0-rc.1".
std::optional<EtcdVersion> etcd_version_in(const std::string& output) {
  constexpr std::string_view kLabel = "etcd Version: ";
  const size_t label = output.find(kLabel);
  if (label == std::string::npos) return std::nullopt;
  std::istringstream text(output.substr(label + kLabel.size()));
  EtcdVersion version;
  if (text >> version.major && text.get() == '.' && text >> version.minor && text.get() == '.' &&
      text >> version.patch) {
    return version;
  }
  return std::nullopt;
}

}  // namespace

Result<EtcdProgram> find_etcd(const std::string& program) {
  const std::optional<std::string> path = system::find_program(program);
  if (!path) {
    return Error(Errc::not_found,
                 fmt::format("a cluster needs etcd, and '{}' is not installed: {}", program, kEtcdCure));
  }
  TRY(const std::optional<std::string> output, output_of({*path, "--version"}, kEtcdVersionTimeout));
  const std::optional<EtcdVersion> version = output.and_then(etcd_version_in);
  if (!version) {
    return Error(Errc::unsupported,
                 fmt::format("etcd did not start: '{} --version' reports no version of etcd; {}", *path, kEtcdCure));
  }
  if (*version < kOldestEtcd) {
    return Error(Errc::unsupported,
                 fmt::format("a cluster needs etcd {}.{} or later, and {} is {}.{}.{}: {}", kOldestEtcd.major,
                             kOldestEtcd.minor, *path, version->major, version->minor, version->patch, kEtcdCure));
  }
  return EtcdProgram{.path = *path, .version = *version};
}

std::vector<std::string> etcd_flags_for(EtcdVersion version) {
  // These record a learner's promotion in their snapshots, but not in their database (etcd issue 19557). etcd 3.6
  // repairs the database from the last snapshot, and then refuses to start if more than one learner is left. A snapshot
  // after every second entry leaves at most one. Raising --max-learners instead is unsafe: each member checks it when
  // it applies a change, so members of different versions would disagree about the membership.
  const bool loses_promotions = version >= EtcdVersion{3, 5, 1} && version < EtcdVersion{3, 5, 20};
  return {
      loses_promotions ? "--snapshot-count=1" : "--snapshot-count=1000",
      // A machine with several addresses may call from another than the one in its certificate.
      version < EtcdVersion{3, 6, 0} ? "--experimental-peer-skip-client-san-verification"
                                     : "--peer-skip-client-san-verification",
  };
}

}  // namespace cairn::cluster
