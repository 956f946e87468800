// Checks of what is typed on the command line. Errors: invalid_argument.
#pragma once

#include <string>
#include <string_view>

#include "base/status.h"
#include "csi/common/handles.h"
#include "reactor/address.h"

namespace cairn::csi {

Result<void> check_driver_name(std::string_view name);
// Returns a URL without a path. Without a scheme, it uses TLS if `has_ca_file`.
Result<std::string> parse_admin_endpoint(std::string_view text, bool has_ca_file);
Result<Address> parse_nfs_server(std::string_view text);
// `address` may be a network.
Result<NodeHandle> make_node_handle(std::string_view name, std::string_view address);

}  // namespace cairn::csi
