#include "gateway/fuse/smb_names.h"

#include <fmt/chrono.h>

#include <algorithm>
#include <variant>

#include "base/utf8.h"

namespace cairn::fuse {
namespace {

constexpr size_t kEscapeBytes = 3;

// U+EF80 to U+EFFF.
bool begins_with_escape(std::string_view text) {
  return (text.starts_with("\xee\xbe") || text.starts_with("\xee\xbf")) && utf8_front(text).size == kEscapeBytes;
}

void unescape(std::string& name) {
  for (size_t at = 0; at < name.size(); ++at) {
    if (!begins_with_escape(std::string_view(name).substr(at))) continue;
    name.replace(at, kEscapeBytes, 1, static_cast<char>((name[at + 1] & 3) << 6 | (name[at + 2] & 0x3f)));
  }
}

template <typename Operation>
void unescape_in(Operation& operation) {
  namespace op = file::op;
  if constexpr (std::is_same_v<Operation, op::Rename> || std::is_same_v<Operation, op::Exchange>) {
    unescape(operation.name);
    unescape(operation.to_name);
  } else if constexpr (std::is_same_v<Operation, op::Lookup> || std::is_same_v<Operation, op::Create> ||
                       std::is_same_v<Operation, op::Link> || std::is_same_v<Operation, op::Remove>) {
    unescape(operation.name);
  }
}

}  // namespace

std::string escape_name(std::string_view stored) {
  std::string name;
  while (!stored.empty()) {
    const size_t length = begins_with_escape(stored) ? 0 : utf8_front(stored).size;
    const auto byte = static_cast<unsigned char>(stored.front());
    name += stored.substr(0, length);
    if (length == 0) name += {'\xee', static_cast<char>(0xbc | byte >> 6), static_cast<char>(0x80 | (byte & 0x3f))};
    stored.remove_prefix(std::max<size_t>(length, 1));
  }
  return name;
}

void unescape_names(file::Operation& operation) {
  std::visit([](auto& one) { unescape_in(one); }, operation);
}

std::map<std::string, file::Snapshot> name_versions(const std::vector<file::Snapshot>& snapshots) {
  std::map<std::string, file::Snapshot> versions;
  for (const file::Snapshot& snapshot : snapshots) {
    const std::tm created = fmt::gmtime(static_cast<std::time_t>(snapshot.created_unix_ns / 1'000'000'000));
    versions[fmt::format("{}{:%Y.%m.%d-%H.%M.%S}", kVersionPrefix, created)] = snapshot;
  }
  return versions;
}

}  // namespace cairn::fuse
