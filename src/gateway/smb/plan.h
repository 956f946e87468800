// What a node and its SMB supervisor tell each other, in two files of the directory that they share.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "control/cluster_map.h"
#include "file/types.h"
#include "gateway/smb/records.h"

namespace cairn::smb {

// In the data directory.
inline constexpr const char* kOwnDirectory = "/smb";
inline constexpr const char* kPlanFile = "/plan";
inline constexpr const char* kReportFile = "/report";

// What can change only with a restart of Samba, and the domain's passwords.
struct Site {
  Id128 cluster{};        // determines the machine SID
  std::string address{};  // with the port
  std::string srpc_address{};
  bool requires_signing = false;
  std::vector<std::string> ctdb_nodes{};  // IP addresses, in the same order on all nodes; empty: no CTDB
  std::string ctdb_address{};
  uint16_t ctdb_port = 0;
  std::optional<Domain> domain{};

  auto fields(this auto& self) {
    return std::tie(self.cluster, self.address, self.srpc_address, self.requires_signing, self.ctdb_nodes,
                    self.ctdb_address, self.ctdb_port, self.domain);
  }
  bool operator==(const Site&) const = default;
  bool runs_ctdb() const { return !ctdb_nodes.empty(); }
  // Does nothing on a single node.
  void set_ctdb_nodes(const control::ClusterMap& map, Id128 own_node, uint16_t port);
};

struct SharedFileSystem {
  Id128 id{};
  std::string name{};

  auto fields(this auto& self) { return std::tie(self.id, self.name); }
};

struct Plan {
  Site site{};
  Shares shares{};  // without the users who may not log in
  std::vector<SharedFileSystem> file_systems{};
  std::vector<UnixGroup> groups{};  // by gid

  auto fields(this auto& self) { return std::tie(self.site, self.shares, self.file_systems, self.groups); }
};

struct Report {
  std::string plan_digest{};  // of the plan that is in effect in full; empty: there is none
  std::string problem{};
  ControllerState controller = ControllerState::unknown;

  auto fields(this auto& self) { return std::tie(self.plan_digest, self.problem, self.controller); }
};

std::string digest_of(std::string_view encoded_plan);

// These files are written anew at each start, so they need not be durable. A reader sees the old one or the new one.
Result<void> replace_file(const std::string& path, std::string_view content, mode_t mode);
// Empty if it can't be read.
std::string read_file(const std::string& path);

}  // namespace cairn::smb
