#include "gateway/fuse/fstab.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <ranges>
#include <string_view>

#include "reactor/host_name.h"

namespace cairn::fuse {
namespace {

// In these tables, a name that ends with '=' or '-' is a prefix.
//
// Each is the flag of `cairnd mount` with the same name.
constexpr auto kOwnOptions = std::to_array<std::string_view>({"key-file=", "tls", "wait", "write-back"});
// libfuse turns them into flags of mount(2). The last of two opposites counts.
constexpr auto kKernelOptions = std::to_array<std::string_view>(
    {"ro", "rw", "suid", "nosuid", "dev", "nodev", "exec", "noexec", "sync", "async", "dirsync"});
// They are for mount(8) and systemd, or ask for fewer updates of the access time, or for what a mount does anyway.
constexpr auto kIgnoredOptions = std::to_array<std::string_view>(
    {"defaults", "_netdev", "auto", "noauto", "nofail", "user", "user=", "users", "nouser", "comment=", "x-", "X-",
     "noatime", "nodiratime", "relatime", "lazytime", "acl", "user_xattr"});

bool has_option(const auto& table, std::string_view option) {
  return std::ranges::any_of(table, [option](std::string_view name) {
    if (!name.ends_with('=') && !name.ends_with('-')) return option == name;
    return option.starts_with(name) && option.size() > name.size();
  });
}

Result<void> add_options(const FstabEntry& entry, std::vector<std::string>& arguments) {
  bool has_key = false;
  for (const auto part : std::views::split(entry.options, ',')) {
    const std::string_view option(part);
    if (has_option(kOwnOptions, option)) {
      has_key |= option.starts_with("key-file=");
      arguments.push_back(fmt::format("--{}", option));
    } else if (has_option(kKernelOptions, option)) {
      arguments.push_back(fmt::format("--kernel-option={}", option));
    } else if (option == "remount") {
      return Error(Errc::invalid_argument, "a mount's options can't be changed; unmount it, and mount it again");
    } else if (!option.empty() && !has_option(kIgnoredOptions, option) && !entry.sloppy) {
      return Error(Errc::invalid_argument,
                   fmt::format("unknown mount option '{}'; 'man cairnd' lists the options", option));
    }
  }
  if (has_key) return {};
  return Error(Errc::invalid_argument, "add the option key-file=FILE, with a key from 'cairn client-key create'");
}

}  // namespace

Result<std::vector<std::string>> mount_arguments(const FstabEntry& entry) {
  const std::string_view source = entry.source;
  const size_t colon = source.find(":/");
  std::string_view name = colon == std::string_view::npos ? "" : source.substr(colon + 2);
  if (name.ends_with('/')) name.remove_suffix(1);
  if (colon == 0 || name.empty() || name.contains('/')) {
    const char* hint = name.contains('/') ? "; for a directory in it, add a bind mount" : "";
    return Error(
        Errc::invalid_argument,
        fmt::format("'{}' is not HOST[:PORT][,HOST[:PORT]...]:/NAME, such as node1:/projects{}", source, hint));
  }
  std::vector<std::string> arguments{"--source=" + entry.source};
  for (const auto part : std::views::split(source.substr(0, colon), ',')) {
    const std::string_view node(part);
    TRY(HostAndPort::parse(node, kDefaultNodePort));
    arguments.push_back(fmt::format("--node={}", node));
  }
  TRY(add_options(entry, arguments));
  arguments.insert(arguments.end(), {"--", std::string(name), entry.directory});
  return arguments;
}

}  // namespace cairn::fuse
