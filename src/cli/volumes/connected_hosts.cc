#include "cli/volumes/connected_hosts.h"

#include <fmt/format.h>

#include <cstdio>

#include "cli/input.h"

namespace cairn::cli {

std::string render_connected(const nlohmann::json& answer, std::string_view label) {
  std::string out;
  for (const auto& session : list_of(answer, "connected")) {
    if (text_of(session, "protocol") == "vhost-user") {
      out += fmt::format("{}{} by vhost-user at {}{}\n", label, text_of(session, "host"), text_of(session, "address"),
                         is_set(session, "read_only") ? ", read-only" : "");
      continue;
    }
    out += fmt::format("{}{} from {}, target {}, gateway {}{}\n", label, text_of(session, "host"),
                       text_of(session, "address"), text_of(session, "target"), number_of(session, "gateway"),
                       is_set(session, "must_reconnect")
                           ? "; it knew another volume under this number, and sees this one only after reconnecting"
                           : "");
  }
  if (is_set(answer, "connected_incomplete")) {
    out += fmt::format("{}possibly hosts of {} that have not reconnected yet after a restart or failover\n", label,
                       text_of(answer, "name"));
  }
  return out;
}

std::expected<void, Failure> confirm_if_in_use(const Session& session, const std::vector<std::string>& paths,
                                               std::string_view question) {
  if (session.agreed) return {};
  std::string hosts;
  for (const std::string& path : paths) {
    TRY(const auto answer, session.client.get(path));
    hosts += render_connected(answer, "  ");
  }
  if (hosts.empty()) return {};
  if (!session.asks) {
    return Failure{Exit::conflict, "busy",
                   "nothing was changed, because these hosts are connected; add --yes to confirm:\n" +
                       hosts.substr(0, hosts.size() - 1),
                   true};
  }
  fmt::print(stderr, "These hosts are connected:\n{}", hosts);
  return confirm(question);
}

}  // namespace cairn::cli
