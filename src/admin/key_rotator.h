// KeyRotator: replaces the secrets that all nodes share. The module `node` implements it.
#pragma once

#include <string>
#include <vector>

#include "base/status.h"
#include "cluster/rotation/rotation.h"
#include "reactor/task.h"

namespace cairn::admin {

class KeyRotator {
 public:
  struct Options {
    std::vector<std::string> without{};  // nodes that are down, by name, id or address
    bool force = false;                  // also if that locks clients out
    // At most one of these is set. With neither, the secrets of S3 clients are revoked, unless `s3_risk` is set.
    bool revoke_s3 = false;
    bool keep_s3 = false;
    std::string s3_risk{};  // why revoking them may break S3 clients
  };
  struct Progress {
    cluster::RotationPhase phase = cluster::RotationPhase::prepared;  // which all nodes have completed
    std::vector<std::string> secrets{};                               // that the rotation replaces, for people
    std::string admin_token{};                                        // the new one
    std::vector<std::string> left_out{};                              // the names of the nodes in `without`
    bool revoke_s3 = false;  // this call has asked for it, or an earlier one whose work is not concluded
  };

  virtual std::string first_access_key() const = 0;
  // Takes all nodes through the next phase, and begins a rotation if there is none. It can be repeated after any error.
  virtual Task<Result<Progress>> advance(Options options) = 0;
  // After the phase `finished`, once the caller has replaced the secrets in the system group. Ends the health warning.
  virtual Task<Result<void>> conclude(Options options) = 0;

 protected:
  ~KeyRotator() = default;
};

}  // namespace cairn::admin
