// What the previous release says only in words, in its admin API and its node reports. A header alone, so that the CLI
// does not link the storage modules.
#pragma once

#include <string_view>

#include "base/reason.h"

namespace cairn::upgrade {

inline Reason reason_of_admin_text(std::string_view text) {
  if (text.contains("is the former device")) return Reason::former_device;
  if (text.contains("still belongs to the cluster") || text.contains("this node is using"))
    return Reason::device_in_cluster;
  if (text.contains("it was truncated")) return Reason::device_truncated;
  return text.contains("unreadable metadata was skipped") ? Reason::metadata_skipped : Reason::none;
}

inline bool is_text_of_corrupt_shard(std::string_view text) {
  return text.contains("corrupt") || text.contains("superblocks");
}

}  // namespace cairn::upgrade
