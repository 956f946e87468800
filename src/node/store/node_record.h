// NodeRecord: what each self-contained device knows of its node, which is enough to make the data directory again.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "base/id.h"
#include "base/status.h"

namespace cairn::node {

struct NodeRecord {
  // Of the data directory. node.json is the last, because a directory that has it counts as complete.
  static constexpr std::array<std::string_view, 5> kFileNames = {"cluster_key", "admin_token", "credentials.json",
                                                                 "cluster.json", "node.json"};

  Id128 node{};
  uint64_t incarnation = 0;  // the number of the node's start that wrote it
  uint64_t map_epoch = 0;
  std::string map{};  // encoded
  std::map<std::string, std::string, std::less<>> files{};

  std::pair<uint64_t, uint64_t> age_rank() const { return {map_epoch, incarnation}; }

  // Fills `files` with those that exist. What it has already stays in place of a corrupt file. Blocks.
  Result<void> read_files(const std::string& directory);

  std::string encode() const;
  // Errors: corrupt, unsupported.
  static Result<NodeRecord> decode(std::string_view bytes);
};

}  // namespace cairn::node
