#include "node/cluster/enrolment.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <thread>

#include "base/log.h"
#include "cluster/join/joiner.h"
#include "cluster/map_changes.h"
#include "node/data_directory.h"
#include "node/files.h"
#include "node/listen_error.h"
#include "reactor/held_port.h"

namespace cairn::node {
namespace {

constexpr Duration kRegisterTime = seconds(30);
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

}  // namespace

Result<void> Enrolment::load() {
  TRY(file_, ClusterFile::load(line_.data_directory));
  if (line_.join) TRY(read_token());
  return derive_settings();
}

Result<void> Enrolment::read_token() {
  auto token = token_of(*line_.join);
  const std::string& directory = line_.data_directory;
  if (file_ && file_->stage != ClusterFile::Stage::founding) {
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
    TRY(settings.set("cluster.address", host_of(file_->address), kClusterOrigin));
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
  TRY(self.etcd_peer, etcd_address(Service::etcd_peer, own, file_ ? file_->etcd_peer : "", probe));
  return {};
}

void Enrolment::remember(const control::NodeEntry& self) {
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
                      .authority = secrets.authority};
  remember(self);
  LOG(info, "joining cluster {}", file_->cluster.to_string());
  return file_->save(line_.data_directory);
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

Result<void> Enrolment::make_plane(const control::NodeEntry& self) {
  TRY(plane_, cluster::ControlPlane::create({.cluster = file_->cluster,
                                             .node = self.id,
                                             .host = host_of(self.address),
                                             .directory = line_.data_directory + "/etcd",
                                             .program = line_.settings.values().cluster_etcd,
                                             .authority = file_->authority}));
  return {};
}

Result<control::ClusterMap> Enrolment::enter(std::optional<control::ClusterMap> stored, control::NodeEntry self,
                                             const std::vector<control::DeviceEntry>& devices) {
  TRY(choose_addresses(self, false));
  TRY(make_plane(self));
  remember(self);
  if (stored) {
    const control::NodeEntry& known = *stored->find_node(self.id);
    if (known.address == self.address && known.poll_groups == self.poll_groups &&
        known.etcd_client == self.etcd_client && known.etcd_peer == self.etcd_peer) {
      // Now, so that etcd has its quorum by the time the devices have recovered.
      plane_->start_member(*stored);
      return *std::move(stored);
    }
    if (stored->nodes.size() == 1) {
      control::ClusterMap map = cluster::with_new_etcd(*std::move(stored), self);
      TRY(plane_->found(map));
      return map;
    }
  }
  return register_with_etcd(stored, self, devices);
}

Result<control::ClusterMap> Enrolment::register_with_etcd(const std::optional<control::ClusterMap>& stored,
                                                          const control::NodeEntry& self,
                                                          const std::vector<control::DeviceEntry>& devices) {
  plane_->use_endpoints(stored ? cluster::etcd_endpoints(*stored, self.id) : file_->seeds);
  if (stored) {
    LOG(info, "this node's address or number of reactors has changed; updating the cluster map");
    const control::NodeEntry& known = *stored->find_node(self.id);
    const bool same_member = known.etcd_peer == self.etcd_peer && known.etcd_client == self.etcd_client;
    if (!same_member && known.runs_etcd && cluster::etcd_endpoints(*stored, self.id).size() == 1) {
      return Error(Errc::condition_failed,
                   fmt::format("this node runs the only member of etcd, at {}; start it with that address and port, "
                               "and change them when the cluster has three nodes",
                               known.etcd_peer));
    }
    if (same_member) plane_->start_member(*stored);
  }
  const SystemClock clock;
  for (const Time until = clock.now() + kRegisterTime;;) {
    auto map = plane_->change([&](control::ClusterMap& next) { return cluster::register_node(next, self, devices); });
    if (map.code() != Errc::unavailable && map.code() != Errc::timed_out) return map;
    if (clock.now() >= until) {
      return Error(
          Errc::unavailable,
          fmt::format("can't reach the cluster's etcd ({}); {}", map.error().message(),
                      stored ? "start the other nodes, or this one with its earlier address, ports and reactors"
                             : "restart this node when etcd is reachable, and the join will continue"));
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(250));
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
