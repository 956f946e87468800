#include "node/vhost/qemu_version.h"

#include <sys/utsname.h>

#include <string>

#include "base/decimal.h"
#include "cluster/etcd/child_process.h"
#include "system/spawn.h"

namespace cairn::node {

std::optional<QemuVersion> QemuVersion::parse(std::string_view text) {
  const size_t dot = text.find('.');
  if (dot == std::string_view::npos) return std::nullopt;
  const std::string_view rest = text.substr(dot + 1);
  const auto first = parse_decimal<unsigned>(text.substr(0, dot));
  const auto second = parse_decimal<unsigned>(rest.substr(0, rest.find('.')));
  if (!first || !second) return std::nullopt;
  return QemuVersion{*first, *second};
}

std::optional<QemuVersion> QemuVersion::installed() {
  // Less than the time in which a restarted daemon must be back.
  constexpr Duration kTimeout = seconds(3);
  constexpr std::string_view kLabel = "QEMU emulator version ";
  utsname system{};
  ::uname(&system);
  auto path = system::find_program(std::string("qemu-system-") + system.machine);
  if (!path) path = system::find_program("/usr/libexec/qemu-kvm");
  if (!path) return std::nullopt;
  const std::string output = cluster::output_of({*path, "--version"}, kTimeout).value_or(std::nullopt).value_or("");
  const size_t label = output.find(kLabel);
  return label == std::string::npos ? std::nullopt : parse(output.substr(label + kLabel.size()));
}

}  // namespace cairn::node
