#include "kv/integrity/manifest_check.h"

#include <fmt/format.h>

#include <bit>
#include <cstring>

#include "base/crc32c.h"
#include "base/endian.h"

namespace cairn::kv {
namespace {

// RocksDB's log format: records don't cross blocks, and a block's last bytes are padding if no header fits.
constexpr size_t kLogBlockBytes = 32768;
struct LogRecordHeader {
  Le32 masked_crc;  // of type and payload
  Le16 length;
  uint8_t type = 0;
};
constexpr size_t kLogHeaderBytes = 7;
static_assert(offsetof(LogRecordHeader, type) == kLogHeaderBytes - 1);

LogRecordHeader log_header_of(std::string_view bytes) {
  LogRecordHeader header;
  std::memcpy(&header, bytes.data(), kLogHeaderBytes);
  return header;
}

bool matches_with_length(std::string_view bytes, size_t length) {
  if (bytes.size() < kLogHeaderBytes + length) return false;
  return std::rotr(crc32c(&bytes[kLogHeaderBytes - 1], 1 + length), 15) + 0xa282ead8U ==
         log_header_of(bytes).masked_crc;
}

bool begins_with_record(std::string_view bytes) {
  return bytes.size() >= kLogHeaderBytes && matches_with_length(bytes, log_header_of(bytes).length);
}

// `room`: what is left of the block in which `rest` begins.
bool is_torn_record(std::string_view rest, size_t room) {
  if (rest.size() < kLogHeaderBytes || rest.find_first_not_of('\0') == std::string_view::npos) return true;
  const size_t claimed = kLogHeaderBytes + log_header_of(rest).length;
  if (claimed <= rest.size() || claimed > room) return false;
  if (matches_with_length(rest, rest.size() - kLogHeaderBytes)) return false;  // only its length is wrong
  for (size_t at = kLogHeaderBytes; at < rest.size(); ++at) {
    if (begins_with_record(rest.substr(at))) return false;
  }
  return true;
}

}  // namespace

Result<void> check_manifest(std::string_view bytes, bool may_be_torn) {
  for (size_t at = 0; at < bytes.size();) {
    const size_t room = kLogBlockBytes - at % kLogBlockBytes;
    if (room < kLogHeaderBytes) {
      at += room;
    } else if (begins_with_record(bytes.substr(at, room))) {
      at += kLogHeaderBytes + log_header_of(bytes.substr(at)).length;
    } else if (may_be_torn && at > 0 && is_torn_record(bytes.substr(at), room)) {
      break;
    } else {
      return Error(Errc::corrupt, fmt::format("the record at offset {} does not match its checksum", at));
    }
  }
  return {};
}

}  // namespace cairn::kv
