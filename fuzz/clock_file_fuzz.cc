// The clock file of a data directory. What is accepted must be written back the same.
#include <cstddef>
#include <cstdint>
#include <string>

#include "base/assert.h"
#include "control/sealed.h"
#include "file/codec.h"
#include "node/clock/clock_file.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using cairn::node::ClockFile;
  const std::string bytes(reinterpret_cast<const char*>(data), size);
  (void)ClockFile::decode(bytes);
  // Mutations don't get past the checksum.
  const std::string sealed = cairn::control::seal(ClockFile::kType, ClockFile::kVersion, bytes);
  if (const auto file = ClockFile::decode(sealed)) ASSERT(file->encode() == sealed);
  return 0;
}
