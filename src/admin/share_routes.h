// The handlers for SMB shares and passwords, and what other routes need of them. Internal to admin/.
#pragma once

#include <string>

#include "admin/object_routes.h"

namespace cairn::admin {

JsonTask list_shares(const ObjectCall& call);
JsonTask create_share(const ObjectCall& call);
JsonTask show_share(const ObjectCall& call);
JsonTask delete_share(const ObjectCall& call);
JsonTask allow_share_user(const ObjectCall& call);
JsonTask revoke_share_user(const ObjectCall& call);
JsonTask set_user_password(const ObjectCall& call);
JsonTask delete_user_password(const ObjectCall& call);

// These are about the user or the file system that the call names.
// After the user has been disabled or enabled, or before it is removed.
Task<Result<void>> update_smb_account(const ObjectCall& call, bool removes);
// Null if the user has no account.
JsonTask smb_account_json(const ObjectCall& call);
// Errors: condition_failed.
Task<Result<void>> check_has_no_shares(const ObjectCall& call);

// This node's "state", "address" and "problem".
nlohmann::json smb_status_json(NodeView& node);

}  // namespace cairn::admin
