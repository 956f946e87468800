#include "cli/volumes/image_checks.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <fstream>
#include <string_view>

#include "base/typed_text.h"
#include "cli/commands.h"

namespace cairn::cli {
namespace {

using namespace std::string_view_literals;

struct Packing {
  std::string_view extension;
  size_t offset;  // of the magic
  std::string_view magic;
  std::string_view unpack;
};

constexpr std::array<Packing, 10> kPackings = {{
    {.extension = ".gz", .offset = 0, .magic = "\x1f\x8b\x08"sv, .unpack = "gunzip -k"},
    {.extension = ".tgz", .offset = 0, .magic = "\x1f\x8b\x08"sv, .unpack = "tar -xf"},
    {.extension = ".xz", .offset = 0, .magic = "\xfd\x37zXZ"sv, .unpack = "unxz -k"},
    {.extension = ".zst", .offset = 0, .magic = "\x28\xb5\x2f\xfd"sv, .unpack = "unzstd"},
    {.extension = ".bz2", .offset = 4, .magic = "1AY&SY"sv, .unpack = "bunzip2 -k"},
    {.extension = ".lz4", .offset = 0, .magic = "\x04\x22\x4d\x18"sv, .unpack = "unlz4"},
    {.extension = ".zip", .offset = 0, .magic = "PK\x03\x04"sv, .unpack = "unzip"},
    {.extension = ".7z", .offset = 0, .magic = "7z\xbc\xaf"sv, .unpack = "7z x"},
    {.extension = ".tar", .offset = 257, .magic = "ustar"sv, .unpack = "tar -xf"},
    {.extension = ".ova", .offset = 257, .magic = "ustar"sv, .unpack = "tar -xf"},
}};

// Padded with zeroes. qemu-img says why a file can't be read.
std::string first_sector(const std::string& path) {
  std::string bytes(512, '\0');
  std::error_code ignored;
  if (std::filesystem::is_regular_file(path, ignored) || std::filesystem::is_block_file(path, ignored)) {
    std::ifstream(path, std::ios::binary).read(bytes.data(), static_cast<std::streamsize>(bytes.size()));
  }
  return bytes;
}

}  // namespace

bool has_packed_name(const std::string& path) {
  const std::string name = lower_case(path);
  return std::ranges::any_of(kPackings, [&](const Packing& one) { return name.ends_with(one.extension); });
}

bool is_raw_by_name(const std::string& path) {
  const std::string name = lower_case(path);
  std::error_code ignored;
  return name.ends_with(".raw") || name.ends_with(".iso") || std::filesystem::is_block_file(path, ignored);
}

std::expected<std::string, Failure> choose_import_format(const std::string& path, const std::string& named) {
  const std::string name = lower_case(path);
  std::string format = named.empty() && is_raw_by_name(path) ? "raw" : lower_case(named);
  // With "--format raw disk.img.gz", people mean what is inside.
  if (!format.empty() && !has_packed_name(path)) return format;
  const std::string head = first_sector(path);
  const auto fits = [&](const Packing& one) {
    return std::string_view(head).substr(one.offset).starts_with(one.magic);
  };
  const auto* packing =
      std::ranges::find_if(kPackings, [&](const Packing& one) { return fits(one) && name.ends_with(one.extension); });
  if (packing == kPackings.end()) packing = std::ranges::find_if(kPackings, fits);
  if (packing == kPackings.end()) return format;
  return Failure{
      .exit = Exit::error,
      .code = "invalid_argument",
      .message = fmt::format("{} is compressed or an archive ({}), not a disk image: unpack it first with {}", path,
                             packing->extension.substr(1), packing->unpack)};
}

bool has_external_data_file(const std::string& path) {
  constexpr size_t kVersion = 7;  // the low byte of each
  constexpr size_t kIncompatibleFeatures = 79;
  const std::string head = first_sector(path);
  return head.starts_with("QFI\xfb") && head[kVersion] >= 3 && (head[kIncompatibleFeatures] & 4) != 0;
}

bool is_differencing_vhd(const std::string& path) {
  constexpr size_t kDiskType = 63;  // the low byte
  const std::string head = first_sector(path);
  return head.starts_with("conectix") && head[kDiskType] == 4;
}

std::string find_other_file(const nlohmann::json& info) {
  if (std::string backing = text_of(info, "backing-filename"); !backing.empty()) return backing;
  const nlohmann::json& data = part_of(part_of(info, "format-specific"), "data");
  for (const auto& extent : list_of(data, "extents")) {
    if (text_of(extent, "filename") != text_of(info, "filename")) return text_of(extent, "filename");
  }
  return text_of(data, "data-file");
}

}  // namespace cairn::cli
