#include "gateway/smb/plan.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <fstream>
#include <iterator>

#include "base/fd.h"
#include "base/hex.h"
#include "base/sha256.h"
#include "file/floating/address_store.h"
#include "reactor/address.h"

namespace cairn::smb {

// CTDB tells nodes apart by their addresses alone, so each node of a cluster on loopback gets one of its own.
void Site::set_ctdb_nodes(const control::ClusterMap& map, Id128 own_node, uint16_t port) {
  if (!map.is_cluster()) return;
  ctdb_port = port;
  ctdb_nodes.clear();
  for (const control::NodeEntry& node : map.nodes) {
    const Address at = Address::parse(node.address).value_or(Address::loopback(0));
    const size_t number = ctdb_nodes.size() + 1;
    ctdb_nodes.push_back(at.is_loopback() ? fmt::format("127.43.{}.{}", number / 256, number % 256)
                                          : file::host_text(at));
    if (node.id == own_node) ctdb_address = ctdb_nodes.back();
  }
}

std::string digest_of(std::string_view encoded_plan) { return to_hex(sha256(encoded_plan)); }

Result<void> replace_file(const std::string& path, std::string_view content, mode_t mode) {
  const std::string next = path + ".new";
  const Fd file(::open(next.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600));
  if (!file || ::fchmod(file.get(), mode) != 0) return error_from_errno(errno, "writing " + path);
  while (!content.empty()) {
    const ssize_t written = ::write(file.get(), content.data(), content.size());
    if (written < 0) return error_from_errno(errno, "writing " + path);
    content.remove_prefix(static_cast<size_t>(written));
  }
  if (std::rename(next.c_str(), path.c_str()) != 0) return error_from_errno(errno, "replacing " + path);
  return {};
}

std::string read_file(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  return {std::istreambuf_iterator<char>(file), {}};
}

}  // namespace cairn::smb
