// PasswordHasher: salted scrypt hashes of the passwords of logins. They are computed one at a time, on a thread that
// starts with the first.
#pragma once

#include <cstddef>
#include <optional>
#include <string>

#include "base/rng.h"
#include "base/status.h"
#include "reactor/offload.h"
#include "reactor/task.h"

namespace cairn::admin {

class PasswordHasher {
 public:
  PasswordHasher(Reactor& reactor, Rng& rng) : reactor_(reactor), rng_(rng) {}

  // Errors of both: busy.
  Task<Result<std::string>> hash(std::string password);
  // Takes as long if `stored` is empty, so that the time does not tell who has a login.
  Task<Result<bool>> matches(std::string password, std::string stored);

 private:
  Task<Result<std::string>> derive(std::string password, std::string salt);

  Reactor& reactor_;
  Rng& rng_;
  size_t waiting_ = 0;
  std::optional<OffloadPool> thread_;
};

}  // namespace cairn::admin
