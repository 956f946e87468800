#include "remote/http/minio_listing.h"

#include <string_view>
#include <utility>

#include "base/base64.h"

namespace cairn::remote {
namespace {

constexpr std::string_view kMinioTag = "[minio_cache:v2";

// The tag names no cache. Without one, MinIO could take the end of the key for it.
std::string uncached_cursor(std::string_view version, const std::string& marker) {
  return std::string(version) + '\0' + marker + std::string(kMinioTag) + ']';
}

}  // namespace

bool is_minio_cursor(const std::string& cursor) {
  // On a server whose version ids are no UUIDs, the tag is part of a key.
  const std::string version = cursor.substr(0, cursor.find('\0'));
  return cursor.contains(kMinioTag) && (version.empty() || version == "null" || version.size() == 36);
}

bool is_minio_token(const std::string& token) { return from_base64(token).value_or("").contains(kMinioTag); }

Task<Result<ListPage>> continue_minio_listing(VersionPageReader read, std::string root, ListOptions options) {
  const size_t separator = options.cursor.find('\0');
  std::string version = options.cursor.substr(0, separator);
  std::string marker = options.cursor.substr(separator + 1, options.cursor.rfind(kMinioTag) - separator - 1);
  if (!marker.starts_with(root + options.prefix)) co_return co_await read(std::move(options));
  marker.erase(0, root.size());
  for (;;) {
    const std::string folder = marker.substr(0, marker.rfind('/') + 1);
    const bool is_top = folder.size() <= options.prefix.size();
    CO_TRY(ListPage page, co_await read({.prefix = is_top ? options.prefix : folder,
                                         .cursor = uncached_cursor(version, root + marker),
                                         .max_keys = options.max_keys}));
    if (is_top || !page.cursor.empty()) co_return page;
    if (page.entries.empty()) {
      // The first name after the folder's keys. A marker would exclude a key of that name.
      marker = folder.substr(0, folder.size() - 1) + static_cast<char>('/' + 1);
      version.clear();
      CO_TRY(page, co_await read({.prefix = marker, .max_keys = options.max_keys}));
    }
    if (!page.cursor.empty()) co_return page;
    if (page.entries.empty()) continue;
    page.cursor = uncached_cursor("", root + page.entries.back().key);
    co_return page;
  }
}

}  // namespace cairn::remote
