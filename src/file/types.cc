#include "file/types.h"

#include <algorithm>

namespace cairn::file {

bool Caller::is_in(uint32_t group) const { return gid == group || std::ranges::find(groups, group) != groups.end(); }

bool Caller::may(uint32_t wanted, const Attributes& file) const {
  if (trusted) return true;
  if (uid == 0) return (wanted & kMayExecute) == 0 || file.is_directory() || (file.mode & 0111) != 0;
  if (file.acl_rights != 0) return (file.acl_rights >> wanted & 1) != 0;
  const uint32_t granted = file.mode >> (uid == file.uid ? 6 : is_in(file.gid) ? 3 : 0);
  return (granted & wanted) == wanted;
}

}  // namespace cairn::file
