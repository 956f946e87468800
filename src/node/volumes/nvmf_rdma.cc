#include "node/volumes/nvmf_rdma.h"

#include <string>
#include <utility>

#include "base/log.h"
#include "srpc/verbs/system_connection_manager.h"

namespace cairn::node {

std::unique_ptr<NvmfRdma> NvmfRdma::open(const NodeSettings& settings, const Address& at, const Platform& platform) {
  if (settings.nvmf_rdma == "off") return nullptr;
  const auto found = platform.verbs->devices();
  // A machine without RDMA has nothing to say.
  if (!found || found->empty()) return nullptr;
  if (at.is_loopback()) {
    LOG(info, "nvmf: RDMA is disabled because no RDMA device has the address {}; set listen.nvmf to the address of one",
        at.to_string());
    return nullptr;
  }
  const std::span<std::byte> memory = platform.arena.memory();
  srpc::rdma::Rails rails =
      srpc::rdma::open_rails(*platform.verbs, {}, {&memory, 1}, {.client = false, .server = true});
  for (const std::string& problem : rails.problems) LOG(warn, "nvmf: skipping an RDMA rail: {}", problem);
  if (rails.devices.empty()) return nullptr;
  std::unique_ptr<NvmfRdma> self(new NvmfRdma);
  self->manager_ = srpc::rdma::system_connection_manager();
  self->devices_ = std::move(rails.devices);
  return self;
}

void NvmfRdmaPart::open() {
  if (auto opened = group_.open(); !opened) {
    LOG(warn, "nvmf: RDMA is unavailable on one of the reactors: {}", opened.error().message());
  }
}

void NvmfRdmaPart::listen(const Address& at) {
  if (auto listening = listener_.open(at); !listening) {
    LOG(warn, "nvmf: can't accept RDMA connections at {}: {}", at.to_string(), listening.error().message());
    return;
  }
  LOG(info, "nvmf over RDMA at {}", at.to_string());
}

}  // namespace cairn::node
