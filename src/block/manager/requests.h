// The arguments of changes to volumes, snapshots and targets.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "base/status.h"
#include "block/catalog/records.h"

namespace cairn::block {

// Makes the new value of the one that the catalog has when it is this change's turn, so that no other change is lost.
template <typename T>
using Revise = std::function<Result<T>(T)>;

// The width of a volume that is spread over all groups of its pool.
inline constexpr uint32_t kWidthAll = UINT32_MAX;

struct NewVolume {
  std::string name{};
  uint64_t bytes = 0;  // 0: as the source
  uint32_t block_bytes = 512;
  std::string source_volume{};                    // the volume begins as a clone of it
  std::string source_snapshot{};                  // empty: as that volume is now
  std::optional<std::string> target = "default";  // made if it doesn't exist; none: served by nobody yet
  std::string pool{};                             // empty: the default pool, or the source's
  ResourceLabels labels{};
  std::optional<uint32_t> width{};  // none: by its size, or the source's
};

struct NewSnapshot {
  // NOLINTNEXTLINE(google-explicit-constructor): most snapshots have only a name
  NewSnapshot(std::string text) : name(std::move(text)) {}
  // NOLINTNEXTLINE(google-explicit-constructor)
  NewSnapshot(const char* text) : name(text) {}
  std::string name;
  ResourceLabels labels;
};

struct TargetSettings {
  bool closed = false;
  ResourceLabels labels{};
};

struct Attachment {
  uint32_t number = 0;  // 0: the lowest free one
  // The volume must be on no other target, and stays so. All earlier writes end before it is attached.
  bool exclusive = false;
};

}  // namespace cairn::block
