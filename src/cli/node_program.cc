#include "cli/node_program.h"

#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>

namespace cairn::cli {

std::string node_program() {
  std::error_code error;
  const std::filesystem::path beside = std::filesystem::read_symlink("/proc/self/exe", error).parent_path() / "cairnd";
  return !error && ::access(beside.c_str(), X_OK) == 0 ? beside.string() : "cairnd";
}

std::expected<void, Failure> ask_own_node(const Session& session, const Locate& locate, std::string& node,
                                          std::string& key_file) {
  const auto status = session.client.get("/v1/status");
  if (!status) return std::unexpected(status.error());
  for (const nlohmann::json& gateway : list_of(*status, "gateways")) {
    if (text_of(gateway, "service") == "srpc") node = text_of(gateway, "address");
  }
  const std::string directory = locate().value_or(Target()).data_directory;
  if (key_file.empty() && !directory.empty()) key_file = directory + "/cluster_key";
  if (!key_file.empty()) return {};
  return std::unexpected(
      Failure{Exit::usage, "invalid_argument", "give --key-file with a key from 'cairn client-key create'"});
}

Failure become(const std::vector<std::string>& words) {
  std::vector<char*> arguments;
  arguments.reserve(words.size() + 1);
  for (const std::string& word : words) arguments.push_back(const_cast<char*>(word.c_str()));
  arguments.push_back(nullptr);
  ::execvp(arguments.front(), arguments.data());
  return {Exit::error, "io_error", fmt::format("{} can't be started: {}", words.front(), std::strerror(errno))};
}

}  // namespace cairn::cli
