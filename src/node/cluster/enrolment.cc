#include "node/cluster/enrolment.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>

#include "base/blocking_backoff.h"
#include "base/log.h"
#include "cluster/etcd/program.h"
#include "cluster/join/joiner.h"
#include "cluster/map_changes.h"
#include "node/directory/data_directory.h"
#include "node/directory/files.h"
#include "node/network/listen_error.h"
#include "node/rotation/rotation_file.h"
#include "reactor/held_port.h"
#include "reactor/host_name.h"
#include "srpc/key_file.h"

namespace cairn::node {
namespace {

constexpr Duration kRegisterTime = seconds(30);
constexpr Duration kAskOthersTime = seconds(1);
constexpr Duration kAskOriginalTime = seconds(3);
constexpr std::string_view kClusterOrigin = "the cluster";

std::string host_of(const std::string& address) {
  std::string host = address.substr(0, address.rfind(':'));
  std::erase_if(host, [](char c) { return c == '[' || c == ']'; });
  return host;
}

bool is_default(const Settings& settings, std::string_view name) {
  return std::ranges::any_of(settings.rows(),
                             [name](auto& row) { return row.setting->name == name && row.origin == "default"; });
}

Result<cluster::JoinToken> token_of(const std::string& argument) {
  if (!argument.starts_with('@')) return cluster::JoinToken::parse(argument);
  TRY(const std::string text, read_small_file(argument.substr(1)));
  return cluster::JoinToken::parse(text);
}

// A port that is in use is not given out either, and its service reports it.
void hold(const std::string& address, std::vector<HeldPort>& ports) {
  const auto at = Address::parse(address);
  if (!at) return;
  if (auto held = HeldPort::take(*at)) ports.push_back(*std::move(held));
}

}  // namespace

Result<void> Enrolment::load() {
  TRY(file_, ClusterFile::load(line_.data_directory));
  if (file_) marks_ = read_small_file(marks_path()).value_or("");
  if (line_.join) TRY(read_token());
  return derive_settings();
}

Result<void> Enrolment::read_token() {
  auto token = token_of(*line_.join);
  const std::string& directory = line_.data_directory;
  if (file_ && file_->stage != ClusterFile::Stage::founding) {
    if (token && token->cluster == file_->cluster && token->key_generation > file_->key_generation) {
      renewal_token_ = *std::move(token);
      renewal_token_->renews = true;
      return {};
    }
    // A member has no use for the token, whose file may be long gone.
    if (!token || token->cluster == file_->cluster) return {};
    return Error(Errc::condition_failed,
                 fmt::format("the join token is for cluster {}, and {} belongs to cluster {}; start without --join, or "
                             "use an empty --data directory",
                             token->cluster.to_string(), directory, file_->cluster.to_string()));
  }
  if (!token) return std::move(token).error();
  if (DataDirectory::is_used(directory)) {
    return Error(Errc::condition_failed,
                 fmt::format("{} holds a node's data, and only an empty data directory can join a cluster; use another "
                             "--data, or keep the data and start a cluster from it: cairn cluster init",
                             directory));
  }
  token_ = *std::move(token);
  return {};
}

Result<void> Enrolment::derive_settings() {
  Settings& settings = line_.settings;
  const NodeSettings& values = settings.values();
  if (file_ && values.cluster_address.empty()) {
    TRY(settings.set("cluster.address", file_->host.empty() ? host_of(file_->address) : file_->host, kClusterOrigin));
  }
  if (is_host_name(values.cluster_address)) {
    own_.host = values.cluster_address;
    auto address = resolve_host(own_.host, 0);
    // The name server may depend on this cluster's storage.
    if (!address && file_ && file_->host == own_.host) {
      LOG(warn, "cluster.address: {}; using its last address", address.error().message());
      address = Address::parse(file_->address);
    }
    if (!address) return Error(Errc::invalid_argument, "cluster.address: " + address.error().message());
    if (address->is_loopback() && own_.host != "localhost") {
      LOG(warn, "cluster.address: {} resolves to a loopback address, which other machines can't reach; see /etc/hosts",
          own_.host);
    }
    TRY(settings.set("cluster.address", host_of(address->to_string()), "the name " + own_.host));
  }
  if (!values.cluster_address.empty()) {
    TRY(check_cluster_address(values));
    const auto address = Address::parse(values.cluster_address, 0);
    if (const auto held = HeldPort::take(*address); !held) {
      return Error(Errc::invalid_argument, fmt::format("cluster.address: {} is not an address of this machine ({})",
                                                       values.cluster_address, held.error().message()));
    }
    if (is_default(settings, "listen.srpc")) TRY(settings.set("listen.srpc", values.cluster_address, kClusterOrigin));
  }
  if (file_ || token_ || !values.cluster_address.empty()) TRY(settings.set("srpc.keys", "required", kClusterOrigin));
  // "Any free port" means the one that the other nodes know.
  if (const auto srpc = listen_at(values, Service::srpc); file_ && srpc && srpc->port() == 0) {
    TRY(settings.set("ports.srpc", std::to_string(Address::parse(file_->address)->port()), kClusterOrigin));
  }
  return {};
}

std::vector<HeldPort> Enrolment::hold_known_ports() const {
  std::vector<HeldPort> ports;
  if (!file_) return ports;
  for (const std::string& known : {file_->address, file_->etcd_client, file_->etcd_peer}) hold(known, ports);
  return ports;
}

std::string Enrolment::advertised(const Address& srpc) const {
  const std::string& host = line_.settings.values().cluster_address;
  return host.empty() ? srpc.to_string() : Address::parse(host, srpc.port())->to_string();
}

Result<std::string> Enrolment::etcd_address(Service service, const Address& host, const std::string& known,
                                            bool probe) const {
  TRY(const Address wanted, listen_at(line_.settings.values(), service));
  Address at = host;
  at.set_port(wanted.port() != 0 || known.empty() ? wanted.port() : Address::parse(known)->port());
  if (!probe) return at.to_string();
  const auto held = HeldPort::take(at);
  if (!held) return listen_error(held.error(), service, at);
  return held->address().to_string();
}

Result<void> Enrolment::choose_addresses(control::NodeEntry& self, bool probe) const {
  TRY(Address own, Address::parse(self.address));
  if (stands_for_all(own)) own = Address::loopback(own.port());
  self.address = own.to_string();
  TRY(self.etcd_client, etcd_address(Service::etcd, own, file_ ? file_->etcd_client : "", probe));
  std::vector<HeldPort> chosen;
  if (probe) hold(self.etcd_client, chosen);
  TRY(self.etcd_peer, etcd_address(Service::etcd_peer, own, file_ ? file_->etcd_peer : "", probe));
  return {};
}

void Enrolment::remember(const control::NodeEntry& self) {
  own_.node = self;
  file_->host = own_.host;
  file_->address = self.address;
  file_->etcd_client = self.etcd_client;
  file_->etcd_peer = self.etcd_peer;
}

Result<void> Enrolment::redeem(const Address& srpc) {
  const NodeSettings& settings = line_.settings.values();
  TRY(cluster::find_etcd(settings.cluster_etcd));
  control::NodeEntry self{.id = {}, .name = {}, .address = advertised(srpc)};
  TRY(choose_addresses(self, true));
  TRY(const auto invitation, cluster::fetch_invitation(*token_, settings.srpc_tls == "required"));
  TRY(cluster::check_address(invitation.map, self));
  const cluster::Secrets& secrets = invitation.secrets;
  TRY(DataDirectory::provide(line_.data_directory, secrets.cluster_keys, secrets.admin_token,
                             {secrets.access_key, secrets.secret_key}));
  file_ = ClusterFile{.cluster = invitation.map.cluster,
                      .stage = ClusterFile::Stage::joining,
                      .seeds = cluster::etcd_endpoints(invitation.map, {}),
                      .authority = secrets.authority,
                      .key_generation = secrets.key_generation};
  remember(self);
  LOG(info, "joining cluster {}", file_->cluster.to_string());
  return file_->save(line_.data_directory);
}

Result<void> Enrolment::renew_secrets(DataDirectory& directory) {
  if (!renewal_token_) return {};
  TRY(const auto invitation,
      cluster::fetch_invitation(*renewal_token_, line_.settings.values().srpc_tls == "required"));
  if (file_->stage == ClusterFile::Stage::member && invitation.map.find_node(directory.identity().node_id) == nullptr) {
    return Error(Errc::condition_failed,
                 "this node was removed from its cluster; join with an empty data directory and blank devices");
  }
  const cluster::Secrets& secrets = invitation.secrets;
  TRY(auto keys, srpc::parse_keys(secrets.cluster_keys, "the cluster's reply"));
  TRY(reset_rotation_file(directory.path()));
  TRY(directory.replace_secrets(std::move(keys), secrets.admin_token));
  // Last, so that the start after a crash repeats this.
  file_->authority = secrets.authority;
  file_->key_generation = secrets.key_generation;
  LOG(info, "this node had missed a rotation of the keys, and has fetched the current ones");
  return file_->save(line_.data_directory);
}

Result<bool> Enrolment::rotate_authority(const cluster::Rotation& step) {
  if (!file_ || plane_ == nullptr) return false;
  file_->authority = step.authority_after(file_->authority);
  if (step.phase >= cluster::RotationPhase::retired) file_->key_generation = step.generation;
  TRY(file_->save(line_.data_directory));
  return plane_->set_authority(file_->authority);
}

void Enrolment::abandon() {
  std::error_code ignored;
  // In this order, what a crash leaves can't start as a single node.
  for (const char* name :
       {"store", "device0", "node.json", "cluster_key", "admin_token", "credentials.json", "cluster.json", "lock"}) {
    std::filesystem::remove_all(std::filesystem::path(line_.data_directory) / name, ignored);
  }
}

Result<bool> Enrolment::is_clustered(const std::optional<control::ClusterMap>& stored) {
  const bool has_map = stored && stored->is_cluster();
  if (!has_map && file_ && file_->stage == ClusterFile::Stage::founding) forget_founding();
  if (file_ ? has_map || !stored : !has_map) return file_.has_value();
  return Error(Errc::corrupt, fmt::format("{} and the metadata store disagree on whether this node is part of a "
                                          "cluster; restore the whole data directory from one backup",
                                          ClusterFile::path_in(line_.data_directory)));
}

Result<void> Enrolment::check_migration(const upgrade::RaisedMap& stored, const DataDirectory& directory) const {
  const srpc::KeyRing keys(directory.cluster_keys());
  const bool tls = line_.settings.values().srpc_tls == "required";
  TRY(const upgrade::RespondingNodes others,
      cluster::probe_formats(stored.map, directory.identity().node_id, keys, tls, kAskOriginalTime));
  return upgrade::check_migration(stored.stored_format, others, line_.migrate);
}

Result<void> Enrolment::make_plane(const control::NodeEntry& self) {
  TRY(plane_, cluster::ControlPlane::create({.cluster = file_->cluster,
                                             .node = self.id,
                                             .host = host_of(self.address),
                                             .directory = line_.data_directory + "/etcd",
                                             .program = line_.settings.values().cluster_etcd,
                                             .authority = file_->authority}));
  return {};
}

Result<control::ClusterMap> Enrolment::ask_other_nodes(const control::ClusterMap& stored, const srpc::KeyRing& keys) {
  const control::NodeEntry& self = own_.node;
  const bool tls = line_.settings.values().srpc_tls == "required";
  std::set<std::string> others;
  for (const control::NodeEntry& node : stored.nodes) {
    if (node.id != self.id) others.insert(node.address);
  }
  TRY(cluster::ProbeFindings findings,
      cluster::probe_before_start(std::move(others), stored, keys, tls, kAskOthersTime));
  if (findings.refusals > 0) {
    LOG(error,
        "{} nodes refuse this node's connections. If it has missed a rotation of the keys, restart it with --join and "
        "a new token from: cairn cluster token",
        findings.refusals);
  }
  control::ClusterMap newest = std::move(findings.newer_map).value_or(stored);
  const control::NodeEntry* mapped = newest.find_node(self.id);
  if (mapped == nullptr || mapped->address == self.address) return newest;
  own_.moved_from = mapped->address;
  own_.was_replaced = mapped->address != stored.find_node(self.id)->address;
  TRY(findings, cluster::probe_before_start({mapped->address}, newest, keys, tls, kAskOriginalTime));
  if (!findings.has_twin_of(self)) return newest;
  return Error(Errc::condition_failed,
               fmt::format("node {} is already running at {}, and two copies of a node must not run; stop that one "
                           "first, or join with an empty data directory and empty devices",
                           mapped->name, mapped->address));
}

Result<control::ClusterMap> Enrolment::enter(std::optional<control::ClusterMap> stored, control::NodeEntry self,
                                             const std::vector<control::DeviceEntry>& devices,
                                             const srpc::KeyRing& keys) {
  TRY(choose_addresses(self, false));
  TRY(make_plane(self));
  remember(self);
  if (!stored) return register_with_etcd(stored, self, devices);
  TRY(control::ClusterMap newest, ask_other_nodes(*stored, keys));
  if (newest.find_node(self.id) == nullptr) return newest;
  const auto is_current = [&self](const control::ClusterMap& map) {
    const control::NodeEntry& known = *map.find_node(self.id);
    return cluster::has_same_addresses(known, self) && known.poll_groups == self.poll_groups;
  };
  if (is_current(*stored) && is_current(newest)) {
    // Now, so that etcd has its quorum by the time the devices have recovered.
    if (stored->etcd_generation == newest.etcd_generation) plane_->start_member(*stored);
    return *std::move(stored);
  }
  if (newest.nodes.size() > 1) return register_with_etcd(newest, self, devices);
  control::ClusterMap map = cluster::with_new_etcd(std::move(newest), self);
  TRY(plane_->found(map));
  return map;
}

Result<control::ClusterMap> Enrolment::register_with_etcd(const std::optional<control::ClusterMap>& stored,
                                                          const control::NodeEntry& self,
                                                          const std::vector<control::DeviceEntry>& devices) {
  plane_->use_endpoints(stored ? cluster::etcd_endpoints(*stored, self.id) : file_->seeds);
  const control::NodeEntry* known = stored ? stored->find_node(self.id) : nullptr;
  if (known != nullptr) {
    LOG(info, "this node's address or number of reactors has changed; updating the cluster map");
    if (known->etcd_peer == self.etcd_peer && known->etcd_client == self.etcd_client) plane_->start_member(*stored);
  }
  const auto enter_self = [&](control::ClusterMap& next) -> Result<void> {
    if (stored || !plane_->holds_old_map()) return cluster::register_node(next, self, devices);
    return Error(Errc::condition_failed,
                 "the cluster uses a format that is too old for this release; upgrade its nodes first");
  };
  for (BlockingBackoff backoff({milliseconds(250)}, kRegisterTime);;) {
    auto map = plane_->change(enter_self);
    if (map.code() != Errc::unavailable && map.code() != Errc::timed_out) return map;
    // The running node goes on trying, and can be told where the others are (cluster::AddressManager).
    if (known != nullptr && known->poll_groups == self.poll_groups) return *stored;
    if (!backoff.wait()) {
      return Error(
          Errc::unavailable,
          fmt::format("can't reach the cluster's etcd ({}); {}", map.error().message(),
                      known != nullptr
                          ? fmt::format("start the other nodes, or this one with reactors={}", known->poll_groups)
                          : "restart this node when etcd is reachable, and the join will continue"));
    }
  }
}

Result<void> Enrolment::confirm() {
  file_->stage = ClusterFile::Stage::member;
  file_->seeds.clear();
  if (ClusterFile::load(line_.data_directory).value_or(std::nullopt) == file_) return {};
  return file_->save(line_.data_directory);
}

Result<control::NodeEntry> Enrolment::prepare_founding(Id128 cluster, control::NodeEntry self) {
  TRY(cluster::find_etcd(line_.settings.values().cluster_etcd));
  TRY(choose_addresses(self, true));
  TRY(cluster::Certificate authority, cluster::make_authority());
  file_ = ClusterFile{.cluster = cluster, .authority = std::move(authority)};
  remember(self);
  TRY(make_plane(self));
  TRY(file_->save(line_.data_directory));
  return self;
}

void Enrolment::forget_founding() {
  plane_.reset();
  file_.reset();
  remove_file(ClusterFile::path_in(line_.data_directory));
}

}  // namespace cairn::node
