#include "cluster/etcd/supervisor.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <fstream>

#include "base/log.h"
#include "cluster/etcd/program.h"

namespace cairn::cluster {
namespace {

namespace fs = std::filesystem;

constexpr Duration kEtcdRestartPause = seconds(2);
constexpr Duration kEtcdJoinPause = seconds(60);  // the planner leaves the node alone for so long
constexpr Duration kEtcdProbeInterval = seconds(10);
constexpr uint32_t kFailedEtcdProbes = 3;
constexpr uintmax_t kMaxEtcdLogBytes = uintmax_t{8} << 20;
constexpr std::string_view kGenerationPrefix = "generation-";
constexpr const char* kDistrustedMark = "/distrusted";

// Written anew at each start, so they need not be durable.
Result<void> write_private(const std::string& path, const std::string& text) {
  std::ofstream file(path, std::ios::trunc);
  std::error_code failed;
  fs::permissions(path, fs::perms::owner_read | fs::perms::owner_write, failed);
  file << text << std::flush;
  if (!file || failed) return Error(Errc::io_error, fmt::format("can't write {}", path));
  return {};
}

const EtcdMember* member_at(const std::vector<EtcdMember>& members, const std::string& peer) {
  const auto found = std::ranges::find(members, peer, &EtcdMember::peer);
  return found == members.end() ? nullptr : &*found;
}

}  // namespace

std::string EtcdSupervisor::data_path() const {
  return fmt::format("{}/{}{}", options_.directory, kGenerationPrefix, generation_);
}

// etcd itself tells a restart from a first start by its write-ahead log.
bool EtcdSupervisor::has_data() const {
  std::error_code ignored;
  return fs::exists(data_path() + "/member/wal", ignored);
}

void EtcdSupervisor::discard_data() {
  process_.stop();
  std::error_code ignored;
  fs::remove_all(data_path(), ignored);
}

void EtcdSupervisor::distrust_data() const { (void)write_private(data_path() + kDistrustedMark, ""); }

bool EtcdSupervisor::is_distrusted(const control::ClusterMap& map) const {
  std::error_code ignored;
  return fs::exists(
      fmt::format("{}/{}{}{}", options_.directory, kGenerationPrefix, map.etcd_generation, kDistrustedMark), ignored);
}

bool EtcdSupervisor::set_credentials(std::string authority_certificate, Certificate own) {
  options_.authority_certificate = std::move(authority_certificate);
  options_.own = std::move(own);
  if (!process_.running()) return false;
  process_.stop();
  next_start_ = {};  // not a failure
  return true;
}

void EtcdSupervisor::switch_generation(uint32_t generation) {
  if (generation_ == generation) return;
  process_.stop();
  generation_ = generation;
  next_start_ = {};
  std::error_code ignored;
  for (uint32_t old = 1; old < generation; ++old) {
    fs::remove_all(fmt::format("{}/{}{}", options_.directory, kGenerationPrefix, old), ignored);
  }
}

Result<void> EtcdSupervisor::found(const control::ClusterMap& map) {
  // The earlier generation's data stays until the map has moved on: this attempt may fail.
  process_.stop();
  generation_ = map.etcd_generation;
  discard_data();
  return start(map, {}, true);
}

Result<void> EtcdSupervisor::restart(const control::ClusterMap& map) {
  switch_generation(map.etcd_generation);
  if (process_.running() || !has_data() || clock_.now() < next_start_) return {};
  if (next_start_ != Time{} && map.find_node(options_.node)->runs_etcd) {
    if (!failing()) LOG(warn, "etcd exited and is being restarted; see {}", log_path());
    failing_until_ = clock_.now() + kEtcdRestartPause * 5;
  }
  return start(map, {}, false);
}

Result<void> EtcdSupervisor::step(const control::ClusterMap& map) {
  const control::NodeEntry* self = map.find_node(options_.node);
  if (self == nullptr) return {};
  // Before anything is asked: the quorum may depend on it.
  TRY(restart(map));
  const bool runs = process_.running();
  std::error_code failed;
  if (runs && fs::file_size(log_path(), failed) > kMaxEtcdLogBytes && !failed) fs::resize_file(log_path(), 0, failed);
  if (runs && votes_ && self->runs_etcd) return probe(self->etcd_client);
  if (!runs && !has_data()) return self->runs_etcd ? join(map) : Result<void>();
  // A member without a quorum answers from what it last knew; a linearizable read first rules that out.
  TRY(client_.get("/", false));
  TRY(const std::vector<EtcdMember> members, client_.members());
  const EtcdMember* own = member_at(members, self->etcd_peer);
  if (own == nullptr) {
    LOG(info, "this node is no longer a member of etcd");
    discard_data();
    return {};
  }
  votes_ = !own->learner;
  // Refused until it has caught up.
  if (own->learner && self->runs_etcd) (void)client_.promote(own->id);
  return {};
}

// A member can hang instead of exiting, and calls then go to the others without an error.
Result<void> EtcdSupervisor::probe(const std::string& endpoint) {
  if (clock_.now() < next_probe_) return {};
  const bool serves = client_.is_serving(endpoint);
  next_probe_ = clock_.now() + kEtcdProbeInterval;
  // Without a quorum no member serves.
  failed_probes_ = serves || !client_.get("/", false) ? 0 : failed_probes_ + 1;
  if (failed_probes_ < kFailedEtcdProbes) return {};
  if (!failing()) LOG(warn, "etcd runs, but serves no requests; see {}", log_path());
  failing_until_ = clock_.now() + kEtcdProbeInterval * 2;
  return {};
}

Result<void> EtcdSupervisor::join(const control::ClusterMap& map) {
  if (clock_.now() < next_start_) return {};
  const std::string& peer = map.find_node(options_.node)->etcd_peer;
  TRY(std::vector<EtcdMember> members, client_.members());
  const EtcdMember* own = member_at(members, peer);
  if (own != nullptr && (!own->learner || !own->name.empty())) {
    LOG(warn, "this node's etcd member has lost its data and is rejoining");
    TRY(client_.remove(own->id));
    own = nullptr;
  }
  if (own == nullptr) {
    TRY(members, client_.add_learner(peer));
  } else if (next_start_ != Time{}) {
    // It ends before it has any data if it can't reach the others.
    if (!failing()) LOG(warn, "etcd can't join the other members; see {}", log_path());
    failing_until_ = clock_.now() + kEtcdJoinPause;
  }
  std::erase_if(members, [&](const EtcdMember& member) { return member.peer == peer; });
  discard_data();
  return start(map, members, false);
}

Result<void> EtcdSupervisor::start(const control::ClusterMap& map, const std::vector<EtcdMember>& others, bool founds) {
  next_start_ = clock_.now() + kEtcdRestartPause;
  next_probe_ = clock_.now() + kEtcdProbeInterval;
  failed_probes_ = 0;
  votes_ = founds;
  TRY(const EtcdProgram program, find_etcd(options_.program));
  const std::string& folder = options_.directory;
  std::error_code failed;
  fs::create_directories(folder, failed);
  if (failed) return Error(Errc::io_error, fmt::format("can't create {}: {}", folder, failed.message()));
  TRY(write_private(folder + "/authority.crt", options_.authority_certificate));
  TRY(write_private(folder + "/node.crt", options_.own.certificate));
  TRY(write_private(folder + "/node.key", options_.own.key));

  const control::NodeEntry& self = *map.find_node(options_.node);
  std::string members = fmt::format("{}=https://{}", self.id.to_string(), self.etcd_peer);
  for (const EtcdMember& other : others) members += fmt::format(",{:x}=https://{}", other.id, other.peer);
  std::vector<std::string> command = {
      program.path,
      "--name=" + self.id.to_string(),
      "--data-dir=" + data_path(),
      "--listen-client-urls=https://" + self.etcd_client,
      "--advertise-client-urls=https://" + self.etcd_client,
      "--listen-peer-urls=https://" + self.etcd_peer,
      "--initial-advertise-peer-urls=https://" + self.etcd_peer,
      "--initial-cluster=" + members,
      founds ? "--initial-cluster-state=new" : "--initial-cluster-state=existing",
      fmt::format("--initial-cluster-token={}-{}", map.cluster.to_string(), generation_),
      // That check wants five quiet seconds between changes. Members join as learners, and the planner checks removals.
      "--strict-reconfig-check=false",
      "--pre-vote",
      "--auto-compaction-mode=revision",
      "--auto-compaction-retention=100",
      "--logger=zap",
      "--log-level=warn",
  };
  for (std::string& flag : etcd_flags_for(program.version)) command.push_back(std::move(flag));
  for (const char* side : {"", "peer-"}) {
    command.push_back(fmt::format("--{}client-cert-auth", side));
    command.push_back(fmt::format("--{}trusted-ca-file={}/authority.crt", side, folder));
    command.push_back(fmt::format("--{}cert-file={}/node.crt", side, folder));
    command.push_back(fmt::format("--{}key-file={}/node.key", side, folder));
  }
  return process_.start(std::move(command), log_path());
}

}  // namespace cairn::cluster
