// Health, metrics, status, configuration, maintenance.
#pragma once

#include "admin/node_view.h"
#include "admin/requests/json_response.h"

namespace cairn::admin {

// The responses of /v1/status and /v1/check/scrub, which a support bundle also contains.
JsonTask status_json(NodeView& node);
JsonTask scrub_json(NodeView& node, bool start);

}  // namespace cairn::admin
