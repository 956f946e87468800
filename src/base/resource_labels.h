// Names and values that programs attach to volumes, snapshots, targets and file systems. Cairn only stores them.
#pragma once

#include <map>
#include <string>

namespace cairn {

using ResourceLabels = std::map<std::string, std::string>;

}  // namespace cairn
