// UnlockMethod: how a LUKS device is opened at boot. None depends on the cluster.
#pragma once

#include <string>
#include <vector>

#include "base/status.h"

namespace cairn::cli {

struct UnlockMethod {
  std::vector<std::string> tang_urls{};  // any one of them unlocks the device
  std::vector<std::string> thumbprints{};
  bool tpm2 = false;
  std::string key_file{};

  // Errors: invalid_argument.
  Result<void> check() const;
  // Encrypts and decrypts a random text with each Tang server or the TPM.
  Result<void> test() const;
  // Adds a key slot, and verifies that it unlocks the device. Creates a key file that is missing.
  Result<void> enroll(const std::string& device, const std::string& recovery_key) const;
};

}  // namespace cairn::cli
