#include "gateway/nvmf/host_keys.h"

#include "base/sha256.h"
#include "gateway/nvmf/command.h"
#include "gateway/nvmf/tls_key.h"

namespace cairn::nvmf {

std::optional<srpc::tls::PreSharedKey> HostKeys::find(std::string_view identity) const {
  const auto wanted = TlsIdentity::parse(identity);
  if (!wanted) return std::nullopt;
  for (const auto& [name, target] : exports_.targets()) {
    if (!target->needs_tls(wanted->host)) continue;
    if (wanted->subsystem != kDiscoveryNqn && !target->has_nqn(wanted->subsystem)) continue;
    const auto key = TlsKey::parse(target->find_host(wanted->host)->tls_key);
    if (!key) continue;
    for (const auto rule : {TlsKey::Rule::standard, TlsKey::Rule::without_lengths}) {
      auto made = key->pre_shared(*wanted, rule);
      if (made.identity == identity) return made;
      wipe(made.secret);
    }
  }
  return std::nullopt;
}

}  // namespace cairn::nvmf
