// Registry: the remotes that the administrator has registered, in the system group. It keeps no state, so any reactor
// can make one for a single call.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "base/id.h"
#include "client/client.h"
#include "remote/settings.h"

namespace cairn::remote {

struct Remote {
  // The creator chooses it at random. It tells a remote from an earlier one of the same name.
  Id128 id{};
  Settings settings{};
  std::string sealing_key{};  // of backups, opaque here; empty: none
  int64_t created_unix_s = 0;
  uint64_t revision = 0;  // set by the registry; grows with each update

  bool operator==(const Remote&) const = default;
};

// Each call can also fail with the client's errors.
class Registry {
 public:
  static constexpr size_t kMaxRemotes = 256;

  explicit Registry(client::Client& client) : client_(client) {}

  // Errors: invalid_argument, already_exists, too_large, unsupported (the cluster's format is too old).
  Task<Result<Remote>> create(Remote remote, client::CallContext context);
  // Fails as create() would, but stores nothing.
  Task<Result<void>> check_new(Settings settings, client::CallContext context);
  // Takes a changed result of get(). Errors: invalid_argument, not_found, condition_failed (it has changed since).
  Task<Result<Remote>> update(Remote remote, client::CallContext context);
  // Errors: not_found.
  Task<Result<Remote>> get(std::string name, client::CallContext context);
  // Sorted by name.
  Task<Result<std::vector<Remote>>> list(client::CallContext context);
  // The caller checks that nothing uses the remote. Errors: not_found.
  Task<Result<void>> remove(std::string name, client::CallContext context);

 private:
  client::Client& client_;
};

}  // namespace cairn::remote
