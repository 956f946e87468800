// The version of QEMU for which the daemon prints its options.
#pragma once

#include <compare>
#include <optional>
#include <string_view>

namespace cairn::node {

struct QemuVersion {
  unsigned major = 0;
  unsigned minor = 0;

  auto operator<=>(const QemuVersion&) const = default;
  // "10.2" or "10.2.1".
  static std::optional<QemuVersion> parse(std::string_view text);
  // Runs this machine's QEMU, and blocks meanwhile.
  static std::optional<QemuVersion> installed();
};

}  // namespace cairn::node
