// The first step of a join, before the node has any state: it trades its token for the cluster's secrets.
#pragma once

#include "base/status.h"
#include "cluster/join/token.h"

namespace cairn::cluster {

// Blocks, on a reactor of its own. Asks the token's nodes in turn. Errors: permission_denied (the token is wrong,
// expired, or of another cluster), unavailable.
Result<Invitation> fetch_invitation(const JoinToken& token, bool tls);

}  // namespace cairn::cluster
