#include "admin/auth/token_alarm.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <ranges>
#include <string>

#include "base/health_codes.h"

namespace cairn::admin {

std::optional<Alarm> token_alarm(const std::vector<TokenRecord>& tokens, int64_t unix_ns) {
  constexpr int64_t kNoticeNs = seconds(14L * 24 * 3600).ns;
  std::vector<std::string> names;
  for (const TokenRecord& token : tokens) {
    const int64_t end = token.principal.expires_unix_ns;
    if (end - token.created_unix_ns >= 2 * kNoticeNs && end - unix_ns < kNoticeNs)
      names.push_back(token.principal.name);
  }
  if (names.empty()) return std::nullopt;
  return Alarm{
      .code = health_code::kTokenExpiring,
      .what = fmt::format("{} tokens expire within 14 days or have expired: {}", names.size(),
                          fmt::join(names | std::views::take(10), ", ")),
      .danger = "the admin API refuses the programs that use them",
      .cure = "create their successors with the admin token, switch the programs over, then: cairn token remove NAME"};
}

}  // namespace cairn::admin
