#include "csi/common/handles.h"

#include <fmt/core.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "csi/common/addresses.h"

namespace cairn::csi {
namespace {

bool take_prefix(std::string_view& text, std::string_view prefix) {
  if (!text.starts_with(prefix)) return false;
  text.remove_prefix(prefix.size());
  return true;
}

std::pair<std::string_view, std::string_view> split_at(std::string_view text, char separator) {
  const size_t at = text.find(separator);
  if (at == std::string_view::npos) return {text, {}};
  return {text.substr(0, at), text.substr(at + 1)};
}

bool is_handle_name(std::string_view name, size_t max_bytes, std::string_view punctuation = "-._") {
  const auto fits = [punctuation](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || punctuation.contains(c);
  };
  return !name.empty() && name.size() <= max_bytes && name[0] != '.' && name[0] != '-' &&
         std::ranges::all_of(name, fits);
}

std::optional<VolumeHandle> parse_volume_handle(std::string_view text) {
  if (take_prefix(text, "nfs/")) {
    if (!is_handle_name(text, 63)) return std::nullopt;
    return VolumeHandle{.protocol = Protocol::nfs, .name = std::string(text)};
  }
  if (!take_prefix(text, "nvme/")) return std::nullopt;
  const auto [name, digits] = split_at(text, '/');
  const std::optional<Id128> id = Id128::parse(digits);
  if (!id || !is_handle_name(name, 64)) return std::nullopt;
  return VolumeHandle{.name = std::string(name), .id = *id};
}

}  // namespace

Result<VolumeHandle> VolumeHandle::parse(std::string_view text) {
  if (auto handle = parse_volume_handle(text)) return *std::move(handle);
  return Error(Errc::not_found,
               fmt::format("'{}' is not a volume of this driver, whose handles are nvme/NAME/ID and nfs/NAME", text));
}

std::string VolumeHandle::to_string() const {
  return protocol == Protocol::nfs ? "nfs/" + name : fmt::format("nvme/{}/{}", name, id.to_string());
}

Result<SnapshotHandle> SnapshotHandle::parse(std::string_view text) {
  if (std::string_view rest = text; take_prefix(rest, "snapshot/")) {
    const auto [volume, name] = split_at(rest, '@');
    const std::optional<VolumeHandle> holder = parse_volume_handle(volume);
    if (holder && (holder->protocol == Protocol::nfs ? is_handle_name(name, 63, "-._:") : volume == rest))
      return SnapshotHandle{*holder, std::string(name)};
  }
  return Error(Errc::not_found, fmt::format("'{}' is not a snapshot of this driver", text));
}

std::string SnapshotHandle::to_string() const {
  return "snapshot/" + holder.to_string() + (name.empty() ? "" : "@" + name);
}

Result<NodeHandle> NodeHandle::parse(std::string_view text) {
  const auto [name, host] = split_at(text, '@');
  const Result<Address> address = Address::parse(host, 0);
  if (address && is_handle_name(name, 253)) return NodeHandle{std::string(name), host_of(*address)};
  return Error(Errc::not_found, fmt::format("'{}' is not a node of this driver, whose IDs are NAME@ADDRESS", text));
}

std::string NodeHandle::to_string() const { return name + "@" + address; }

}  // namespace cairn::csi
