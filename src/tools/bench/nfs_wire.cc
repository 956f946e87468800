#include "tools/bench/nfs_wire.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

namespace cairn::bench::nfs3 {
namespace {

constexpr auto kStatusTexts = std::to_array<std::pair<uint32_t, std::string_view>>({
    {1, "NFS3ERR_PERM: the operation is not permitted"},
    {kNoEntry, "NFS3ERR_NOENT: no such file or directory"},
    {5, "NFS3ERR_IO: the server had an I/O error"},
    {13, "NFS3ERR_ACCES: permission denied; check the export's clients, its root squashing and the directory's mode"},
    {17, "NFS3ERR_EXIST: the name exists"},
    {20, "NFS3ERR_NOTDIR: not a directory"},
    {27, "NFS3ERR_FBIG: the file is too large"},
    {28, "NFS3ERR_NOSPC: the file system is full"},
    {30, "NFS3ERR_ROFS: the export is read-only"},
    {63, "NFS3ERR_NAMETOOLONG: the name is too long"},
    {66, "NFS3ERR_NOTEMPTY: the directory is not empty"},
    {69, "NFS3ERR_DQUOT: the quota is exceeded"},
    {70, "NFS3ERR_STALE: the file has been removed"},
    {kTryLater, "NFS3ERR_JUKEBOX: the server is not ready"},
});

// A sattr3 that sets only the mode.
std::string with_mode(XdrWriter& out, uint32_t mode) {
  return out.flag(true).u32(mode).flag(false).flag(false).flag(false).u32(0).u32(0).take();
}

}  // namespace

Error failure(std::string_view what, uint32_t status) {
  const auto found = std::ranges::find(kStatusTexts, status, [](const auto& row) { return row.first; });
  const std::string text = found == kStatusTexts.end() ? fmt::format("status {}", status) : std::string(found->second);
  return {status == kNoEntry ? Errc::not_found : Errc::io_error, fmt::format("{} failed with {}", what, text)};
}

Error malformed(std::string_view what) {
  return {Errc::protocol_error, fmt::format("the response to {} is malformed", what)};
}

std::string handle_arguments(std::string_view handle) { return XdrWriter().opaque(handle).take(); }

std::string name_arguments(std::string_view directory, std::string_view name) {
  return XdrWriter().opaque(directory).opaque(name).take();
}

std::string create_arguments(std::string_view directory, std::string_view name) {
  constexpr uint32_t kGuarded = 1;
  return with_mode(XdrWriter().opaque(directory).opaque(name).u32(kGuarded), 0644);
}

std::string mkdir_arguments(std::string_view directory, std::string_view name) {
  return with_mode(XdrWriter().opaque(directory).opaque(name), 0755);
}

void skip_attributes(XdrReader& reader) {
  if (reader.flag()) reader.fixed(kAttributesBytes);
}

void skip_transition(XdrReader& reader) {
  constexpr size_t kSizeAndTimesBytes = 24;
  if (reader.flag()) reader.fixed(kSizeAndTimesBytes);
  skip_attributes(reader);
}

}  // namespace cairn::bench::nfs3
