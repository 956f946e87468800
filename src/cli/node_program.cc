#include "cli/node_program.h"

#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

namespace cairn::cli {

std::expected<void, Failure> ask_own_node(const Session& session, const Locate& locate, std::string& node,
                                          std::string& key_file) {
  TRY(const auto status, session.client.get("/v1/status"));
  for (const nlohmann::json& gateway : list_of(status, "gateways")) {
    if (text_of(gateway, "service") == "srpc") node = text_of(gateway, "address");
  }
  const std::string directory = locate().value_or(Target()).data_directory;
  if (key_file.empty() && !directory.empty()) key_file = directory + "/cluster_key";
  if (!key_file.empty()) return {};
  return wrong_usage("give --key-file with a key from 'cairn client-key create'");
}

Failure become(std::vector<std::string> words) {
  ::execv(words.front().c_str(), system::c_strings(words).data());
  return {Exit::error, "io_error", fmt::format("{} can't be started: {}", words.front(), std::strerror(errno))};
}

}  // namespace cairn::cli
