// The access log: one line of JSON for each S3 and Swift request.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/time.h"
#include "gateway/http/request.h"
#include "gateway/http/response.h"

namespace cairn::objects {

class AccessLog {
 public:
  virtual ~AccessLog() = default;
  // Never waits.
  virtual void append(std::string_view line) = 0;
};

struct AccessEntry {
  int64_t unix_ns = 0;
  Duration duration{};
  std::string_view protocol{};
  std::string_view request_id{};
  std::string_view user{};
  std::string_view access_key{};
  std::string_view operation{};
  std::string_view bucket{};
  std::string_view key{};
  std::string_view error{};
};
// With its newline. It has no query and no header but User-Agent, because those carry signatures and tokens.
std::string format_access(const AccessEntry& entry, const http::Request& request, const http::ResponseWriter& response);

}  // namespace cairn::objects
