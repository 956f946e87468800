// Responses with a JSON body.
#pragma once

#include <nlohmann/json.hpp>

#include <cstdint>
#include <functional>
#include <string>
#include "admin/message.h"
#include "reactor/task.h"

namespace cairn::admin {

using JsonTask = Task<Result<nlohmann::json>>;

// Null for "" and 0.
inline nlohmann::json nullable_text(const std::string& text) {
  return text.empty() ? nlohmann::json() : nlohmann::json(text);
}
inline nlohmann::json nullable_time(int64_t unix_ns) {
  return unix_ns == 0 ? nlohmann::json() : nlohmann::json(unix_ns);
}

// A list with `describe(item)` for each item.
template <typename Items, typename Describe>
nlohmann::json json_list(const Items& items, Describe describe) {
  nlohmann::json list = nlohmann::json::array();
  for (const auto& item : items) list.push_back(std::invoke(describe, item));
  return list;
}

inline Response json_response(const nlohmann::json& body, int status = 200) {
  // Bytes that aren't UTF-8 (a key's note from an older release, say) must not end the process.
  return {.status = status, .body = body.dump(2, ' ', false, nlohmann::json::error_handler_t::replace) + "\n"};
}

inline Response json_or_error(const Result<nlohmann::json>& body, int success_status) {
  return body ? json_response(*body, success_status) : error_response(body.error());
}

}  // namespace cairn::admin
