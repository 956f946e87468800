// LuksDevice: turns a blank block device of this machine into an open LUKS2 mapping that is unlocked at each boot.
#pragma once

#include <string>
#include <vector>

#include "base/status.h"
#include "cli/encryption/unlock_method.h"

namespace cairn::cli {

class LuksDevice {
 public:
  struct Options {
    std::string device{};
    std::string name{};   // of the mapping; empty: derived from the UUID
    std::string owner{};  // empty: cairn if that user exists, or else root
    UnlockMethod unlock{};
  };

  explicit LuksDevice(Options options);

  // Changes nothing.
  Result<void> check();
  // After check(). A failure leaves the device blank, or says that it could not.
  Result<void> create();
  // What this machine lacks to unlock the device at boot.
  std::vector<std::string> boot_warnings() const;

  std::string path() const { return "/dev/mapper/" + options_.name; }
  const std::string& uuid() const { return uuid_; }
  const std::string& recovery_key() const { return recovery_key_; }

 private:
  Result<void> check_name() const;
  Result<void> check_blank();
  Result<void> bind_and_open();
  Result<void> register_for_boot() const;
  std::string rule_path() const { return "/etc/udev/rules.d/90-cairn-" + uuid_ + ".rules"; }

  Options options_;
  std::string uuid_;
  std::string recovery_key_;
  bool rotational_ = true;
  bool is_open_ = false;
};

}  // namespace cairn::cli
