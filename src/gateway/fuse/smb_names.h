// The names that Samba sees. It ends a listing at the first name that is not UTF-8, and reports no error.
//
// So each byte that is not part of a character appears as the private character U+EF00 plus its value. The bytes of a
// real character from that range are escaped too, which keeps all names distinct.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "file/protocol.h"

namespace cairn::fuse {

std::string escape_name(std::string_view stored);
void unescape_names(file::Operation& operation);

// Samba offers a snapshot as a previous version only if its name is its time, so each has that as a second name. Of
// the snapshots of one second, the last gets it.
inline constexpr std::string_view kVersionPrefix = "@GMT-";
std::map<std::string, file::Snapshot> name_versions(const std::vector<file::Snapshot>& snapshots);

}  // namespace cairn::fuse
