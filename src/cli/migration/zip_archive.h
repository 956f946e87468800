// Reads a whole zip archive into memory, with libzip. Nothing is written to disk, so the names of files are only text.
#pragma once

#include <cstddef>
#include <map>
#include <string>

#include "base/status.h"

namespace cairn::cli {

struct ZipLimits {
  size_t files = 0;
  // Unpacked. They hold whatever sizes the archive states.
  size_t file_bytes = 0;
  size_t total_bytes = 0;
};

// The contents by name, in UTF-8; without folders.
using ZipFiles = std::map<std::string, std::string>;

// Errors: io_error; invalid_argument, also for a wrong checksum and a name that occurs twice; too_large.
Result<ZipFiles> read_zip(const std::string& path, const ZipLimits& limits);

}  // namespace cairn::cli
