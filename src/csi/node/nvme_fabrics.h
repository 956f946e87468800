// Connecting and discovering through /dev/nvme-fabrics. nvme-cli would show the secret in its arguments, and would
// bring the image a host identity of its own.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "csi/common/names.h"
#include "reactor/address.h"

namespace cairn::csi {

inline constexpr const char* kNvmeDiscoverySubsystem = "nqn.2014-08.org.nvmexpress.discovery";

struct NvmeLogin {
  NvmeIdentity identity{};
  std::string secret{};  // empty: none
};

// Loads the kernel's module if that is needed. Errors: condition_failed.
Result<void> check_nvme_kernel();

// The path reconnects for ever, and I/O waits meanwhile.
Result<void> connect_nvme_path(const NvmeLogin& login, const Address& gateway, const std::string& subsystem);
// The gateways that serve the subsystem to this host, according to one of them.
Result<std::vector<Address>> discover_nvme_gateways(const NvmeLogin& login, const Address& gateway,
                                                    const std::string& subsystem);
// What the gateway says now, whatever the kernel has scanned.
Result<std::vector<uint32_t>> active_nvme_namespaces(const std::string& controller_name);
// `entries`: of the discovery log, without its header.
std::vector<Address> gateways_in_log(std::string_view entries, std::string_view subsystem);

}  // namespace cairn::csi
