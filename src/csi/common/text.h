// Small text files, such as mounted secrets and the attributes of sysfs, and lists in text.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace cairn::csi {

// Without the white space at its end.
Result<std::string> read_text(const std::string& path);
// In one write, to a file that exists.
Result<void> write_text(const std::string& path, std::string_view text);
// A token or a key, which must be one word. Read it for each use, because Kubernetes replaces the file when its Secret
// changes. Errors: condition_failed, without the content.
Result<std::string> read_secret(const std::string& path);
// An empty path stands for no secret.
inline Result<std::string> read_optional_secret(const std::string& path) {
  return path.empty() ? std::string() : read_secret(path);
}

// Empty pieces are left out.
std::vector<std::string_view> split_text(std::string_view text, char separator);

}  // namespace cairn::csi
