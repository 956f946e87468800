#include "kv/rocks_log.h"

#include <algorithm>
#include <cstdio>
#include <string_view>

#include "base/log.h"

namespace cairn::kv {
namespace {

constexpr size_t kLongestLine = 1024;

}  // namespace

void RocksLog::Logv(const char* format, va_list arguments) {
  Logv(rocksdb::InfoLogLevel::INFO_LEVEL, format, arguments);
}

void RocksLog::Logv(rocksdb::InfoLogLevel level, const char* format, va_list arguments) {
  const bool bad = level == rocksdb::InfoLogLevel::ERROR_LEVEL || level == rocksdb::InfoLogLevel::FATAL_LEVEL;
  if (!log::enabled(bad ? log::Level::warn : log::Level::debug)) return;
  char line[kLongestLine];
  const int length = std::vsnprintf(line, sizeof line, format, arguments);
  if (length < 0) return;
  const std::string_view text(line, std::min(static_cast<size_t>(length), sizeof line - 1));
  if (bad) {
    LOG(warn, "metadata store: {}", text);
  } else {
    LOG(debug, "metadata store: {}", text);
  }
}

}  // namespace cairn::kv
