// The source and the options of an fstab entry, separated by a space. Neither can add a positional argument.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>

#include "base/assert.h"
#include "gateway/fuse/fstab.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string text(reinterpret_cast<const char*>(data), size);
  const size_t space = text.find(' ');
  const auto arguments = cairn::fuse::mount_arguments({text.substr(0, space), "/mnt", text.substr(space + 1)});
  if (!arguments) return 0;
  const auto end = std::ranges::find(*arguments, "--");
  ASSERT(arguments->end() - end == 3);
  ASSERT(std::all_of(arguments->begin(), end, [](const std::string& one) { return one.starts_with("--"); }));
  return 0;
}
