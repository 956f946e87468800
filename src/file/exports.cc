#include "file/exports.h"

#include <arpa/inet.h>
#include <fmt/format.h>

#include <array>

#include "base/decimal.h"
#include "base/typed_text.h"
#include "reactor/network.h"

namespace cairn::file {
namespace {

unsigned host_bits_of(std::string_view canonical) {
  const unsigned all = canonical.contains(':') ? 128 : 32;
  return all - parse_decimal<unsigned>(canonical.substr(canonical.find('/') + 1)).value_or(all);
}

Address first_address_of(std::string_view canonical) {
  return Address::parse(canonical.substr(0, canonical.find('/')), 0).value_or(Address());
}

}  // namespace

Result<std::string> canonical_network(std::string_view text) {
  text = trim_blanks(text);
  TRY(Network::parse(text));
  const size_t slash = text.find('/');
  TRY(const Address address, Address::parse(text.substr(0, slash), 0));
  const bool is_v4 = address.family() == AF_INET;
  in6_addr bytes{};
  if (is_v4) {
    bytes.s6_addr32[0] = reinterpret_cast<const sockaddr_in*>(address.raw())->sin_addr.s_addr;
  } else {
    bytes = reinterpret_cast<const sockaddr_in6*>(address.raw())->sin6_addr;
  }
  const unsigned all = is_v4 ? 32 : 128;
  const unsigned bits =
      slash == std::string_view::npos ? all : parse_decimal<unsigned>(text.substr(slash + 1)).value_or(all);
  const in6_addr typed = bytes;
  for (unsigned bit = bits; bit < all; ++bit) bytes.s6_addr[bit / 8] &= static_cast<uint8_t>(~(0x80U >> bit % 8));
  std::array<char, INET6_ADDRSTRLEN> first{};
  ::inet_ntop(address.family(), &bytes, first.data(), first.size());
  // An address pasted with its netmask would let the whole network in.
  if (!IN6_ARE_ADDR_EQUAL(&typed, &bytes)) {
    return Error(Errc::invalid_argument,
                 fmt::format("'{}' is ambiguous: write {} for that machine, or {}/{} for its network", text,
                             text.substr(0, slash), first.data(), bits));
  }
  if (bits == all && IN6_IS_ADDR_UNSPECIFIED(&bytes))
    return Error(Errc::invalid_argument,
                 fmt::format("no client has the address {0}; all addresses are {0}/0", first.data()));
  return fmt::format("{}/{}", first.data(), bits);
}

const Export* find_export(const std::vector<Export>& exports, const Address& client) {
  const Export* best = nullptr;
  for (const Export& candidate : exports) {
    const Result<Network> network = Network::parse(candidate.network);
    if (!network || !network->contains(client)) continue;
    if (best == nullptr || host_bits_of(candidate.network) < host_bits_of(best->network)) best = &candidate;
  }
  return best;
}

const Export* find_enclosing_export(const std::vector<Export>& exports, std::string_view network) {
  const Address first = first_address_of(network);
  const Export* best = nullptr;
  for (const Export& candidate : exports) {
    const unsigned bits = host_bits_of(candidate.network);
    const Result<Network> wider = Network::parse(candidate.network);
    if (bits <= host_bits_of(network) || !wider || !wider->contains(first)) continue;
    if (best == nullptr || bits < host_bits_of(best->network)) best = &candidate;
  }
  return best;
}

bool is_loopback_network(std::string_view network) { return first_address_of(network).is_loopback(); }

bool allows_more(const Export& rule, const Export& other) {
  return (other.read_only && !rule.read_only) || (other.root_squash && !rule.root_squash) ||
         (other.privileged_ports && !rule.privileged_ports) || (other.server_groups && !rule.server_groups);
}

}  // namespace cairn::file
