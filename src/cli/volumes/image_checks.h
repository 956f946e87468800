// What must be known about an image file before qemu-img reads it: a wrong guess stores garbage, and an image from
// elsewhere may name any file of this machine as a part of its disk.
#pragma once

#include <expected>
#include <nlohmann/json.hpp>
#include <string>

#include "cli/outcome.h"

namespace cairn::cli {

// The format to read the file in: `named` if given, raw for *.raw, *.iso and block devices, whose first bytes a guest
// may have written, else "" (as the contents say). Failure: it is compressed or an archive.
std::expected<std::string, Failure> choose_import_format(const std::string& path, const std::string& named);

// Whether the name promises compression or an archive.
bool has_packed_name(const std::string& path);

// By the header of a qcow2 file. `qemu-img info` already opens such a file.
bool has_external_data_file(const std::string& path);

// A VHD that holds only the changes to a parent. QEMU reads the rest as zeroes, and names no backing file.
bool is_differencing_vhd(const std::string& path);

// Whether an import without --format reads the file as raw.
bool is_raw_by_name(const std::string& path);

// The first file beside the image itself that `qemu-img info` says belongs to the disk, or "".
std::string find_other_file(const nlohmann::json& info);

}  // namespace cairn::cli
