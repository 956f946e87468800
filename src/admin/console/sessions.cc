#include "admin/console/sessions.h"

#include <algorithm>
#include <map>

#include "admin/secrets.h"
#include "base/sha256.h"

namespace cairn::admin {

std::string Login::describe() const {
  if (is_user()) return "user " + name;
  return name.empty() ? "the admin token" : Principal{.name = name}.describe();
}

std::shared_ptr<ConsoleSession> Sessions::add(List& list, Login login, Duration time) {
  const Time now = clock_.now();
  list.remove_if([now](const auto& session) { return session->ends <= now; });
  if (list.size() >= kMaxSessions) {
    // Whoever has the most loses the oldest, so that nobody can log the others out.
    std::map<std::string, size_t> counts;
    for (const auto& session : list) ++counts[session->login.describe()];
    list.erase(std::ranges::max_element(list, {}, [&](const auto& one) { return counts[one->login.describe()]; }));
  }
  return list.emplace_back(
      std::make_shared<ConsoleSession>(random_secret_key(rng_), random_secret_key(rng_), std::move(login), now + time));
}

std::shared_ptr<ConsoleSession> Sessions::find_in(const List& list, std::string_view id) const {
  const auto found = std::ranges::find_if(list, [id](const auto& one) { return equal_secret(one->id, id); });
  return found == list.end() || (*found)->ends <= clock_.now() ? nullptr : *found;
}

std::shared_ptr<ConsoleSession> Sessions::find(std::string_view id, std::string_view csrf_token) const {
  auto session = find_in(sessions_, id);
  return session != nullptr && equal_secret(session->csrf_token, csrf_token) ? session : nullptr;
}

std::optional<Login> Sessions::redeem(std::string_view code) {
  const auto link = find_in(links_, code);
  if (link == nullptr) return std::nullopt;
  links_.remove(link);
  return link->login;
}

}  // namespace cairn::admin
