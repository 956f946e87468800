#include "cli/confirm_plan.h"

#include <fmt/core.h>

#include <cstdio>

#include "cli/input.h"

namespace cairn::cli {

std::optional<std::expected<std::string, Failure>> confirm_plan(Session& session, const nlohmann::json& plan,
                                                                std::string_view description,
                                                                std::string_view question) {
  if (!session.json) {
    fmt::print("{}\n", description);
    (void)std::fflush(stdout);
  }
  if (session.asks) {
    TRY(confirm(question));
  } else if (!session.agreed) {
    session.exit = Exit::error;
    return session.json ? plan.dump(2) + "\n" : "Nothing was changed. Add --yes to confirm.\n";
  }
  return std::nullopt;
}

}  // namespace cairn::cli
