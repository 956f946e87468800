#include "block/exports.h"

#include <fmt/core.h>

#include <algorithm>

#include "block/targets/target_names.h"

namespace cairn::block {

const HostEntry* Target::find_host(std::string_view host) const {
  // A list from an earlier release may have one name in two spellings.
  auto at = std::ranges::find(hosts, host, &HostEntry::name);
  if (at == hosts.end())
    at = std::ranges::find_if(hosts, [host](const auto& one) { return is_same_name(one.name, host); });
  return at == hosts.end() ? nullptr : &*at;
}

std::string Target::nqn() const { return qualified_name("nqn", name_tag, name); }
std::string Target::iqn() const { return qualified_name("iqn", name_tag, name); }

bool Target::has_nqn(std::string_view nqn) const {
  return nqn == this->nqn() || nqn == qualified_name("nqn", "", name);
}

bool Target::has_iqn(std::string_view iqn) const {
  return is_same_name(this->iqn(), iqn) || is_same_name(qualified_name("iqn", "", name), iqn);
}

bool Target::needs_tls(std::string_view host) const {
  const HostEntry* entry = find_host(host);
  return entry != nullptr && !entry->tls_key.empty();
}

bool Target::admits(std::string_view host, Origin from) const {
  // Who has come with a key that has been taken away meanwhile comes anew, if at all.
  if (needs_tls(host) || from == Origin::keyed) return needs_tls(host) && from == Origin::keyed;
  const HostEntry* entry = find_host(host);
  if (from == Origin::foreign) return entry != nullptr && !entry->secret.empty();
  return (hosts.empty() && !closed) || entry != nullptr;
}

bool Target::keeps(std::string_view host, Origin from, const Target& before) const {
  const auto has_secret = [host](const Target& target) {
    const HostEntry* entry = target.find_host(host);
    return entry != nullptr && !entry->secret.empty();
  };
  return id == before.id && admits(host, from) && (!has_secret(*this) || has_secret(before));
}

std::string Target::refusal(std::string_view host, Origin from) const {
  if (needs_tls(host))
    return fmt::format("target {} requires TLS for this host, but the host connected without TLS", name);
  if (from != Origin::foreign)
    return fmt::format("the host is not on the access list of target {0}; allow it with: cairn target admit {0} HOST",
                       name);
  return fmt::format(
      "remote hosts need a secret to use target {0}, as do local users other than root and the node's own: run cairn "
      "target admit {0} HOST --new-secret, or add the host's network to volumes.open_networks",
      name);
}

bool may_shut_out_hosts(const std::vector<HostEntry>& before, const std::vector<HostEntry>& after) {
  if (before.empty()) return !after.empty();
  return std::ranges::any_of(before, [&](const HostEntry& old) {
    const auto now = std::ranges::find(after, old.name, &HostEntry::name);
    return now == after.end() || now->secret.empty() != old.secret.empty() ||
           now->tls_key.empty() != old.tls_key.empty();
  });
}

}  // namespace cairn::block
