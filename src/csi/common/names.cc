#include "csi/common/names.h"

#include <fmt/core.h>

#include <algorithm>
#include <cstring>
#include <span>

#include "base/assert.h"
#include "base/hex.h"
#include "base/sha256.h"

namespace cairn::csi {
namespace {

constexpr size_t kMaxPrefixBytes = 32;
constexpr size_t kMaxResourceNameBytes = 63;
// With the name of its file system, the handle must fit CSI's 128 bytes.
constexpr size_t kMaxFileSnapshotBytes = 50;
constexpr size_t kNameHashBytes = 12;

bool is_lower_or_digit(char c) { return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9'); }

std::string derive_name(std::string name, std::string_view wanted, size_t max_bytes) {
  const auto is_kept = [](char c) { return is_lower_or_digit(c) || c == '-'; };
  if (name.size() + wanted.size() <= max_bytes && std::ranges::all_of(wanted, is_kept)) return name.append(wanted);
  const Sha256 hash = sha256(wanted);
  const std::string suffix = "." + to_hex(std::span(hash).first(kNameHashBytes));
  ASSERT(name.size() + suffix.size() <= max_bytes);
  for (const char c : wanted.substr(0, max_bytes - name.size() - suffix.size())) name += is_kept(c) ? c : '-';
  return name + suffix;
}

}  // namespace

Result<void> check_prefix(std::string_view prefix) {
  const auto fits = [](char c) { return is_lower_or_digit(c) || c == '-' || c == '.'; };
  if (!prefix.empty() && prefix.size() <= kMaxPrefixBytes && is_lower_or_digit(prefix[0]) &&
      std::ranges::all_of(prefix, fits)) {
    return {};
  }
  return Error(Errc::invalid_argument,
               fmt::format("'{}' is not a prefix: use 1 to {} of a-z, 0-9, '-' and '.', with a letter or a digit first",
                           prefix, kMaxPrefixBytes));
}

std::string name_of_volume(std::string_view prefix, std::string_view csi_name) {
  return derive_name(std::string(prefix), csi_name, kMaxResourceNameBytes);
}

// No volume's name gets a '_'.
std::string name_of_snapshot_clone(std::string_view prefix, std::string_view csi_name) {
  return derive_name(fmt::format("{}snap_", prefix), csi_name, kMaxResourceNameBytes);
}

std::string name_of_file_snapshot(std::string_view csi_name) {
  return derive_name("csi-", csi_name, kMaxFileSnapshotBytes);
}

std::string name_of_copy_snapshot(std::string_view destination) {
  return derive_name("for-", destination, kMaxFileSnapshotBytes);
}

std::string name_of_target(std::string_view prefix, std::string_view node_name) {
  return derive_name(prefix_of_targets(prefix), node_name, kMaxResourceNameBytes);
}

std::string prefix_of_targets(std::string_view prefix) { return fmt::format("{}node-", prefix); }

NvmeIdentity NvmeIdentity::of(std::string_view driver_name, std::string_view node_name) {
  const Sha256 hash = sha256(fmt::format("{}/{}", driver_name, node_name));
  Id128 id;
  std::memcpy(id.bytes.data(), hash.data(), id.bytes.size());
  // Version 8 and the variant of RFC 9562.
  id.bytes[6] = (id.bytes[6] & 0x0f) | 0x80;
  id.bytes[8] = (id.bytes[8] & 0x3f) | 0x80;
  return {.host_id = uuid_text(id), .nqn = "nqn.2014-08.org.nvmexpress:uuid:" + uuid_text(id)};
}

NvmeIdentity NvmeIdentity::scoped(std::string_view driver_name, std::string_view node_name,
                                  std::string_view subsystem) {
  return of(driver_name, fmt::format("{}/{}", node_name, subsystem));
}

std::string id_of_secret(std::string_view secret) {
  const Sha256 hash = sha256(fmt::format("NVMe secret/{}", secret));
  return to_hex(std::span(hash).first(kNameHashBytes));
}

std::string uuid_text(const Id128& id) {
  std::string text = id.to_string();
  for (const size_t at : {8, 13, 18, 23}) text.insert(at, "-");
  return text;
}

}  // namespace cairn::csi
