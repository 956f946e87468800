// The calls that each of the two services serves, with those of the identity service.
#pragma once

#include "csi/controller/controller_options.h"
#include "csi/node/node_options.h"
#include "csi/rpc/method.h"

namespace cairn::csi {

// The methods own their service.
Methods controller_methods(const ControllerOptions& options);
Methods node_methods(const NodeOptions& options);

}  // namespace cairn::csi
