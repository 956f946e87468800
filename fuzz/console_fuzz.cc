// What the console's server side parses: a browser's headers, login tokens, the history file, and the text that it
// redacts.
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "admin/auth/user_logins.h"
#include "admin/console/browser_request.h"
#include "admin/monitoring/history.h"
#include "admin/monitoring/redaction.h"
#include "base/assert.h"
#include "control/sealed.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace cairn;
  using namespace cairn::admin;
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  http::Headers headers;
  headers.add("cookie", text);
  headers.add("origin", text);
  for (const std::string_view value : cookie_values(headers, "cairn_session")) ASSERT(!value.contains(';'));
  if (!is_cross_origin(headers, "127.0.0.1:7070")) ASSERT(text.ends_with("://127.0.0.1:7070"));
  ASSERT(session_cookie_name(text).find_first_not_of("cairn_session0123456789") == std::string::npos);
  if (const auto claims = parse_login_token(text)) ASSERT(text.starts_with("cairn_~" + claims->user + "~"));
  const std::string redacted = redact_urls(text);
  ASSERT(redact_urls(redacted) == redacted);
  constexpr uint8_t kHistoryRecord = 99;
  if (const auto history = History::unseal(control::seal(kHistoryRecord, 1, text)))
    ASSERT(History::unseal(history->seal())->seal() == history->seal());
  return 0;
}
