// What ACCESS says, in versions 3 and 4.
#pragma once

#include <cstdint>

#include "gateway/nfs/export_table.h"

namespace cairn::nfs {

enum Right : uint32_t { kReadData = 1, kSearch = 2, kModify = 4, kExtend = 8, kDelete = 16, kExecute = 32 };

inline uint32_t rights_to(const Grant& grant, file::Node node, const file::Attributes& file) {
  const file::Caller& caller = grant.caller;
  const bool writable = !grant.read_only && node.snapshot == 0 && node.inode != file::kSnapshotsInode;
  uint32_t rights = 0;
  if (caller.may(file::kMayRead, file)) rights |= kReadData;
  if (caller.may(file::kMayExecute, file)) rights |= file.is_directory() ? kSearch : kExecute;
  if (file.is_directory()) {
    if (writable && caller.may(file::kMayWrite | file::kMayExecute, file)) rights |= kModify | kExtend | kDelete;
  } else if ((writable || file.type != file::FileType::regular) && caller.may(file::kMayWrite, file)) {
    rights |= kModify | kExtend;  // Writing to a device or a pipe doesn't change the file system.
  }
  return rights;
}

}  // namespace cairn::nfs
