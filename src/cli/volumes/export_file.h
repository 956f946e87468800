// ExportFile: where an export writes. Half an image looks like a whole one, so only a complete and durable image gets
// the file's name.
#pragma once

#include <expected>
#include <filesystem>
#include <string>

#include "base/fd.h"
#include "cli/outcome.h"

namespace cairn::cli {

// Fails if a node, a virtual machine or a mount is using the file or block device.
std::expected<void, Failure> check_not_in_use(const std::string& path);

class ExportFile {
 public:
  ExportFile() = default;
  ExportFile(const ExportFile&) = delete;
  ExportFile& operator=(const ExportFile&) = delete;
  // Deletes what was not committed.
  ~ExportFile();

  // Returns the path to write to. That is `destination` itself if it exists and is not a regular file.
  // Deletes what killed exports to the same file have left.
  std::expected<std::string, Failure> begin(const std::string& destination, bool exists);
  std::expected<void, Failure> commit();

 private:
  std::filesystem::path destination_;
  bool replaces_ = false;
  // A folder, because some formats store the name of their file. Empty: the destination is written in place.
  std::filesystem::path staging_;
  Fd staging_lock_;
};

}  // namespace cairn::cli
