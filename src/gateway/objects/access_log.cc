#include "gateway/objects/access_log.h"

#include <fmt/format.h>

#include "base/json_text.h"
#include "gateway/http/date.h"
#include "gateway/objects/request_facts.h"

namespace cairn::objects {

std::string format_access(const AccessEntry& entry, const http::Request& request,
                          const http::ResponseWriter& response) {
  return fmt::format(R"({{"time":"{}","protocol":"{}","request_id":"{}","address":"{}","tls":{},"user":"{}",)"
                     R"("access_key":"{}","method":"{}","operation":"{}","bucket":"{}","key":"{}","status":{},)"
                     R"("error":"{}","request_bytes":{},"response_bytes":{},"duration_us":{},"user_agent":"{}"}})"
                     "\n",
                     http::format_iso8601_ms(entry.unix_ns), entry.protocol, entry.request_id,
                     address_of_peer(request.peer()), request.is_tls(), json_escape(entry.user),
                     json_escape(entry.access_key), json_escape(request.head().method_text), entry.operation,
                     json_escape(entry.bucket), json_escape(entry.key), response.status(), entry.error,
                     request.content_length().value_or(0), response.body_bytes(), entry.duration.us(),
                     json_escape(request.headers().value("user-agent")));
}

}  // namespace cairn::objects
