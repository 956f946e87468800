// AddressStore: the cluster's floating addresses. The system group maps "A/" address to an AddressRecord.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "client/client.h"
#include "reactor/address.h"

namespace cairn::file {

inline constexpr size_t kMaxFloatingAddresses = 64;
inline constexpr size_t kMaxNotedConnections = 512;

// A client's TCP connection to a floating address.
struct NotedConnection {
  std::string peer{};  // "192.0.2.7:871"
  uint16_t port = 0;

  auto fields(this auto& self) { return std::tie(self.peer, self.port); }
};

struct AddressRecord {
  Id128 holder{};  // a node; zero: it is free
  std::string holder_name{};
  uint64_t renewals = 0;        // Invariant: grows with every change by a holder
  int64_t renewed_unix_ns = 0;  // for people; no decision depends on it
  Id128 wanted_by{};            // a node that has fewer addresses
  std::vector<NotedConnection> connections{};

  auto fields(this auto& self) {
    return std::tie(self.holder, self.holder_name, self.renewals, self.renewed_unix_ns, self.wanted_by,
                    self.connections);
  }
};

struct FloatingAddress {
  std::string name;  // "192.0.2.100"
  Address address;   // with port 0
  AddressRecord record;
  std::string stored;  // the record's bytes
};

// Without a port, a prefix length or brackets.
std::string host_text(const Address& address);
// Errors: invalid_argument.
Result<Address> parse_floating_address(std::string_view text);

class AddressStore {
 public:
  using CallContext = client::CallContext;

  explicit AddressStore(client::Client& client) : client_(client) {}

  Task<Result<std::vector<FloatingAddress>>> list(CallContext context);
  // Errors: already_exists, too_large.
  Task<Result<void>> add(Address address, CallContext context);
  // Errors: not_found.
  Task<Result<void>> remove(Address address, CallContext context);
  // Errors: condition_failed, if it has changed since it was listed.
  Task<Result<void>> replace(const FloatingAddress& listed, const AddressRecord& record, CallContext context);

 private:
  Task<Result<void>> write(kv::Condition condition, std::optional<std::string> value, CallContext context);

  client::Client& client_;
};

}  // namespace cairn::file
