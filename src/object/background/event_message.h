// What a webhook receives for a stored event: AWS's message, or MinIO's if the event's rule has MinIO's ARN.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"

namespace cairn::object {

struct StoredEvent {
  int64_t unix_ns = 0;
  // MinIO's message has a single record. Any number of AWS's records can share one.
  bool is_whole_message = false;
  std::string json{};  // the message, or one element of its "Records"
};
Result<StoredEvent> decode_event(std::string_view bytes, std::string_view region);

}  // namespace cairn::object
