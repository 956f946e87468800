#include "backup/files/tar_header.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <bit>
#include <string_view>
#include <utility>

#include "file/acl.h"

namespace cairn::backup::files {
namespace {

struct UstarField {
  size_t offset = 0;
  size_t size = 0;
};
constexpr UstarField kTarName{0, 100};
constexpr UstarField kTarMode{100, 8};
constexpr UstarField kTarUid{108, 8};
constexpr UstarField kTarGid{116, 8};
constexpr UstarField kTarSize{124, 12};
constexpr UstarField kTarMtime{136, 12};
constexpr UstarField kTarChecksum{148, 8};
constexpr UstarField kTarType{156, 1};
constexpr UstarField kTarLink{157, 100};
constexpr UstarField kTarMagic{257, 6};
constexpr UstarField kTarVersion{263, 2};
constexpr UstarField kTarMajor{329, 8};
constexpr UstarField kTarMinor{337, 8};

constexpr std::string_view kTarTypes = "?05432?6";  // by FileType
constexpr uint64_t kNsPerSecond = 1'000'000'000;

// A ustar block, and the pax records for what does not fit into it.
class TarMember {
 public:
  explicit TarMember(char type) {
    set_text(kTarType, {&type, 1});
    set_text(kTarMagic, "ustar");
    set_text(kTarVersion, "00");
    for (const UstarField field : {kTarMode, kTarUid, kTarGid, kTarSize, kTarMtime}) set_number(field, 0);
  }

  void set_text(UstarField field, std::string_view text, std::string_view keyword = {}) {
    text.copy(&block_[field.offset], field.size);
    if (text.size() > field.size && !keyword.empty()) add_record(keyword, text);
  }
  void set_number(UstarField field, uint64_t number, std::string_view keyword = {}) {
    const std::string octal = fmt::format("{:0{}o}", number, field.size - 1);
    if (octal.size() < field.size) {
      set_text(field, octal);
    } else if (!keyword.empty()) {
      add_record(keyword, std::to_string(number));
    }
  }
  // A record's length includes the digits of that length.
  void add_record(std::string_view keyword, std::string_view value) {
    const size_t rest = keyword.size() + value.size() + 3;
    const size_t length = rest + std::to_string(rest + std::to_string(rest).size()).size();
    records_.append(std::to_string(length)).append(" ").append(keyword).append("=").append(value).append("\n");
  }
  std::string finish() {
    TarMember extended('x');
    extended.set_text(kTarName, "PaxHeader");
    extended.set_number(kTarSize, records_.size());
    return extended.sealed_block().append(records_).append(tar_padding(records_.size()), '\0').append(sealed_block());
  }

 private:
  std::string sealed_block() {
    set_text(kTarChecksum, std::string(kTarChecksum.size, ' '));
    uint32_t sum = 0;
    for (const char byte : block_) sum += static_cast<uint8_t>(byte);
    set_text(kTarChecksum, fmt::format("{:06o}", sum) + '\0');
    return block_;
  }

  std::string block_ = std::string(kTarBlockBytes, '\0');
  std::string records_;
};

std::string pax_time(int64_t unix_ns) {
  const uint64_t magnitude = unix_ns < 0 ? -static_cast<uint64_t>(unix_ns) : static_cast<uint64_t>(unix_ns);
  return fmt::format("{}{}.{:09}", unix_ns < 0 ? "-" : "", magnitude / kNsPerSecond, magnitude % kNsPerSecond);
}

// Of a valid ACL.
std::string acl_text(std::string_view bytes) {
  // By the bit of the tag: the entry's kind, and whether it has an id.
  constexpr std::array<std::pair<const char*, bool>, 6> kTags{
      {{"user", false}, {"user", true}, {"group", false}, {"group", true}, {"mask", false}, {"other", false}}};
  std::string text;
  for (file::Decoder entries(bytes.substr(sizeof(uint32_t))); !entries.complete();) {
    const auto [kind, has_id] = kTags.at(std::countr_zero(entries.read<uint16_t>()));
    const auto rights = entries.read<uint16_t>();
    const auto id = entries.read<uint32_t>();
    const auto letter = [rights](uint32_t right, char set) { return (rights & right) != 0 ? set : '-'; };
    text += fmt::format("{}{}:{}:{}{}{}", text.empty() ? "" : ",", kind, has_id ? std::to_string(id) : "",
                        letter(file::kMayRead, 'r'), letter(file::kMayWrite, 'w'), letter(file::kMayExecute, 'x'));
  }
  return text;
}

void add_xattr(TarMember& member, const std::string& name, const std::string& value) {
  if (file::is_acl_name(name))
    member.add_record(name == file::kAccessAcl ? "SCHILY.acl.access" : "SCHILY.acl.default", acl_text(value));
  std::string keyword = "SCHILY.xattr.";
  for (const char c : name) keyword += c == '=' ? "%3D" : c == '%' ? "%25" : std::string(1, c);
  member.add_record(keyword, value);
}

// GNU's sparse format 1.0. An empty extent marks the end of a final hole.
std::string sparse_map(const std::vector<TarExtent>& extents, uint64_t size) {
  const bool ends_in_hole = extents.empty() || extents.back().offset + extents.back().length < size;
  std::string map = fmt::format("{}\n", extents.size() + (ends_in_hole ? 1 : 0));
  for (const TarExtent& extent : extents) map += fmt::format("{}\n{}\n", extent.offset, extent.length);
  if (ends_in_hole) map += fmt::format("{}\n0\n", size);
  map.append(tar_padding(map.size()), '\0');
  return map;
}

}  // namespace

std::string tar_header(const WalkStep& step, const std::vector<TarExtent>& extents, const std::string& linked_path) {
  const SavedInode& inode = step.inode;
  const bool is_link = !linked_path.empty();
  TarMember member(is_link ? '1' : kTarTypes[std::to_underlying(inode.type)]);
  uint64_t data_bytes = 0;
  for (const TarExtent& extent : extents) data_bytes += extent.length;
  std::string map;
  if (!is_link && inode.is_regular() && data_bytes < inode.size) {
    map = sparse_map(extents, inode.size);
    // A reader that does not know the format must not store the map under the file's name.
    member.set_text(kTarName, fmt::format("GNUSparseFile.0/{}", step.number));
    member.add_record("GNU.sparse.major", "1");
    member.add_record("GNU.sparse.minor", "0");
    member.add_record("GNU.sparse.name", step.path);
    member.add_record("GNU.sparse.realsize", std::to_string(inode.size));
  } else {
    member.set_text(kTarName, (step.path.empty() ? "." : step.path) + (inode.is_directory() ? "/" : ""), "path");
  }
  member.set_text(kTarLink, is_link ? linked_path : inode.target, "linkpath");
  member.set_number(kTarSize, map.size() + data_bytes, "size");
  member.set_number(kTarMode, inode.mode);
  member.set_number(kTarUid, inode.uid, "uid");
  member.set_number(kTarGid, inode.gid, "gid");
  member.set_number(kTarMajor, inode.device_major, "SCHILY.devmajor");
  member.set_number(kTarMinor, inode.device_minor, "SCHILY.devminor");
  member.set_number(kTarMtime, std::max<int64_t>(inode.mtime, 0) / kNsPerSecond);
  member.add_record("mtime", pax_time(inode.mtime));
  member.add_record("atime", pax_time(inode.atime));
  for (const auto& [name, value] : step.xattrs) add_xattr(member, name, value);
  return member.finish() + map;
}

}  // namespace cairn::backup::files
