#include "cli/volumes/corrupt_ranges.h"

#include <fmt/format.h>

#include "cli/commands.h"

namespace cairn::cli {

std::string render_corrupt_ranges(const nlohmann::json& answer) {
  std::string out;
  for (const auto& range : list_of(answer, "corrupt_ranges")) {
    const std::string volume = text_of(range, "volume");
    const std::string snapshot = text_of(range, "snapshot");
    out += fmt::format("{}: {} bytes at offset {} are corrupt\n",
                       snapshot.empty() ? "volume " + volume : fmt::format("snapshot {}@{}", volume, snapshot),
                       number_of(range, "bytes"), number_of(range, "offset"));
  }
  if (out.empty()) return out;
  return out +
         "Reads of these ranges fail. First bring back any node or device that cairn health lists, since it may\n"
         "have an intact copy, as may a disk that was removed: cairn device salvage PATH.\n"
         "Otherwise remove any snapshot that is listed. Restore a volume from a backup, or\n"
         "overwrite each range from a host and then check the file system:\n"
         "  dd if=/dev/zero of=DISK bs=BYTES seek=OFFSET count=1 oflag=direct,seek_bytes\n";
}

}  // namespace cairn::cli
