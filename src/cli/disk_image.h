// Disk images in files, raw or of other formats. QEMU's qemu-img reads and writes them, and the volume at the other end
// by iSCSI.
#pragma once

#include <cstdint>
#include <expected>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cli/outcome.h"

namespace cairn::cli {

struct DiskImage {
  std::string path;
  std::string format;  // as qemu-img calls it
  uint64_t bytes = 0;  // of the disk, not of the file
};

// Backing files, external data files and extents that an image names.
enum class OtherFiles : uint8_t { refused, allowed };

// An empty format: see choose_import_format(). Failures name the packages when something isn't installed.
std::expected<DiskImage, Failure> inspect_image(const std::string& path, const std::string& format,
                                                OtherFiles other_files);
// Fails if the image's own tables show damage. A copy wouldn't: what is missing of a file that was cut reads as zeroes.
// Formats that can't be checked pass.
std::expected<void, Failure> check_image(const DiskImage& image);
// By the name's ending; what isn't known is raw.
std::string format_of(std::string_view path);

// LUN 0 of a target, and how to log in there.
struct IscsiDisk {
  std::string portal;
  std::string target;
  std::string initiator;
  std::string secret;
};

// What qemu-img is called with. `blank`: the volume reads as zeroes, so the image's holes need not be written.
std::vector<std::string> import_arguments(const DiskImage& image, const IscsiDisk& volume, bool blank);
std::vector<std::string> export_arguments(const IscsiDisk& volume, const std::string& path, const std::string& format);

// The latest share in a piece of qemu-img's output, 0 to 100.
std::optional<double> find_percent(std::string_view output);
// `secret` is that of the volume. `progress` gets percents as they come.
std::expected<void, Failure> copy_image(const std::vector<std::string>& arguments, std::string_view secret,
                                        const std::function<void(double)>& progress);

}  // namespace cairn::cli
