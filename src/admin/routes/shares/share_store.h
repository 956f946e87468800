// ShareStore: the SMB shares and accounts, for the routes of shares, users and file systems. Copies are equivalent.
#pragma once

#include <functional>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <vector>

#include "admin/node_view.h"
#include "admin/requests/json_response.h"
#include "admin/routing/route.h"
#include "file/client/file_client.h"
#include "gateway/smb/share_catalog.h"
#include "identity/records.h"
#include "reactor/task.h"

namespace cairn::admin {

class ShareStore {
 public:
  // On a node without an SMB server, catalog() and change() must not be called.
  explicit ShareStore(const Call& call) : node_(call.api.node), files_(call.api.files), clock_(call.api.clock) {}

  // Its timeout starts with this call.
  smb::ShareCatalog catalog() const;
  // Returns when this node's Samba has the change.
  Task<Result<smb::Shares>> change(std::function<Result<void>(smb::Shares&)> edit);

  // Call it after the user has been disabled or enabled, or before it is removed.
  Task<Result<void>> update_account(std::string user, bool removes);
  // Call it after the group's members have changed, or before it is removed.
  Task<Result<void>> update_group(identity::Id group, bool removes);
  Task<Result<std::vector<std::string>>> shares_of_group(identity::Id group);
  Task<Result<std::optional<smb::Domain>>> read_domain();
  // Call it after a change of users who may be the domain's. Otherwise Samba follows within half a minute.
  Task<Result<void>> update_domain_users();
  // Null if the user has no account.
  JsonTask describe_account(std::string user);
  // Errors: condition_failed.
  Task<Result<void>> check_has_no_shares(std::string file_system);

 private:
  Task<Result<smb::Shares>> read_head_if_any();

  NodeView& node_;
  file::FileClient* files_;
  Clock& clock_;
};

nlohmann::json account_json(const smb::Account& account);
// This node's "state", "address" and "problem".
nlohmann::json smb_status_json(NodeView& node);

}  // namespace cairn::admin
