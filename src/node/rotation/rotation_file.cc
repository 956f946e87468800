#include "node/rotation/rotation_file.h"

#include <fmt/format.h>

#include <string_view>
#include <utility>

#include "base/log.h"
#include "cluster/rotation/rotation.h"
#include "node/directory/files.h"

namespace cairn::node {
namespace {

std::string read_rotation_file(const std::string& directory) {
  return read_small_file(directory + "/" + kRotationFileName).value_or("");
}

uint64_t rotation_sequence_in(std::string_view bytes) {
  const auto message = cluster::RotationMessage::decode(bytes);
  return message ? message->sequence : 0;
}

}  // namespace

uint64_t rotation_sequence(const NodeRecord& record) {
  const auto copy = record.files.find(kRotationFileName);
  return copy == record.files.end() ? 0 : rotation_sequence_in(copy->second);
}

void copy_rotation_file(const std::string& directory, NodeRecord& record) {
  std::string bytes = read_rotation_file(directory);
  if (rotation_sequence_in(bytes) > rotation_sequence(record)) record.files[kRotationFileName] = std::move(bytes);
}

Result<void> reset_rotation_file(const std::string& directory) {
  const cluster::RotationMessage record{.sequence = rotation_sequence_in(read_rotation_file(directory)) + 1};
  return write_file_durably(directory + "/" + kRotationFileName, record.encode(), 0600);
}

Result<void> restore_rotated_secrets(const std::string& directory, const NodeRecord& record) {
  if (rotation_sequence(record) <= rotation_sequence_in(read_rotation_file(directory))) return {};
  LOG(warn, "the data directory is older than the last rotation of the keys; taking the secrets from the devices");
  // The rotation file is the last, so that the start after a crash repeats this.
  for (const char* name : {"cluster_key", "admin_token", "cluster.json", kRotationFileName}) {
    const auto copy = record.files.find(name);
    if (copy == record.files.end()) continue;
    TRY(write_file_durably(fmt::format("{}/{}", directory, name), copy->second, 0600));
  }
  return {};
}

}  // namespace cairn::node
