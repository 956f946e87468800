#include "cli/node_location.h"

#include <fmt/format.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <nlohmann/json.hpp>
#include <sstream>

#include "base/typed_text.h"

namespace cairn::cli {
namespace {

constexpr std::string_view kDefaultEndpoint = "127.0.0.1:7070";

std::string read_file(const std::string& path) {
  const std::ifstream file(path);
  std::ostringstream content;
  content << file.rdbuf();
  return content.str();
}

std::string first_line(std::string text) {
  text.resize(std::min(text.size(), text.find_first_of("\r\n")));
  return text;
}

// A text in the node's endpoints.json, or "".
std::string published_text(const std::string& directory, const char* pointer) {
  const auto document = nlohmann::json::parse(read_file(directory + "/endpoints.json"), nullptr, false);
  const nlohmann::json::json_pointer at(pointer);
  return document.contains(at) && document[at].is_string() ? document[at].get<std::string>() : "";
}

std::string endpoint_of_data_directory(const std::string& directory) {
  return published_text(directory, "/endpoints/admin");
}

// Empty: the node doesn't use TLS.
std::string certificate_of_data_directory(const std::string& directory) {
  return published_text(directory, "/tls_certificate");
}

Failure why_no_node(const std::string& directory) {
  const auto failure = [&](std::string_view what) {
    return Failure{.exit = Exit::unreachable,
                   .code = "unavailable",
                   .message = fmt::format("data directory {} {}", directory, what)};
  };
  if (::access(directory.c_str(), F_OK) != 0 && errno != EACCES) return failure("does not exist");
  if (::access((directory + "/admin_token").c_str(), R_OK) == 0) {
    return failure("has no running node: start cairnd there, or select another node with --data or --endpoint");
  }
  if (errno != EACCES) return failure("does not belong to a Cairn node: it has no file admin_token");
  Failure denied = failure("is not readable: run cairn with sudo, or set CAIRN_ENDPOINT and CAIRN_TOKEN");
  denied.exit = Exit::unauthorized;
  denied.code = "unauthenticated";
  return denied;
}

// "": none.
std::string choose_directory(const TargetOptions& options) {
  if (!options.data_directory.empty()) return options.data_directory;
  for (const std::string& directory : options.usual_directories) {
    const std::string endpoint = endpoint_of_data_directory(directory);
    if (!endpoint.empty() && (options.endpoint.empty() || options.endpoint.ends_with(endpoint))) return directory;
  }
  // The token of the machine's own service goes to no other address unasked.
  if (!options.endpoint.empty()) return options.usual_directories.front();
  if (!options.token.empty()) return "";
  for (const std::string& directory : options.usual_directories) {
    if (::access((directory + "/admin_token").c_str(), F_OK) == 0 || errno == EACCES) return directory;
  }
  return "";
}

// A node's user owns its data directory.
std::vector<uid_t> owners_of_data_directories(const TargetOptions& options) {
  std::vector<uid_t> owners;
  for (const std::string& directory :
       options.data_directory.empty() ? options.usual_directories : std::vector{options.data_directory}) {
    // The folder may be root's, as that of a container often is.
    for (const std::string& path : {directory, directory + "/admin_token"}) {
      if (struct stat status{}; ::stat(path.c_str(), &status) == 0) owners.push_back(status.st_uid);
    }
  }
  return owners;
}

}  // namespace

TargetOptions with_environment(TargetOptions options, Environment get) {
  if (options.endpoint.empty()) options.endpoint = get("CAIRN_ENDPOINT");
  if (options.token.empty()) options.token = get("CAIRN_TOKEN");
  if (options.data_directory.empty()) options.data_directory = get("CAIRN_DATA");
  if (options.ca_file.empty()) options.ca_file = get("CAIRN_CA_FILE");
  options.user = get("SUDO_USER");
  if (options.user.empty()) {
    const passwd* entry = ::getpwuid(::getuid());
    options.user = entry != nullptr ? entry->pw_name : fmt::format("uid {}", ::getuid());
  }
  return options;
}

std::expected<Target, Failure> find_target(const TargetOptions& options) {
  Target target{.endpoint = std::string(trim_blanks(options.endpoint)),
                .token = std::string(trim_blanks(options.token)),
                .user = options.user,
                .ca_file = options.ca_file,
                .node_users = owners_of_data_directories(options)};
  while (target.endpoint.ends_with('/')) target.endpoint.pop_back();
  bool tls = !options.ca_file.empty();
  const std::string directory = choose_directory(options);
  target.data_directory = directory;
  if (!directory.empty()) {
    if (target.endpoint.empty()) target.endpoint = endpoint_of_data_directory(directory);
    if (target.token.empty()) target.token = first_line(read_file(directory + "/admin_token"));
    const bool lacks_token = target.token.empty() && !options.data_directory.empty();
    if (target.endpoint.empty() || lacks_token) return why_no_node(directory);
    const std::string own = endpoint_of_data_directory(directory);
    const bool is_own = !own.empty() && (target.endpoint == own || target.endpoint == "https://" + own);
    if (is_own || !options.data_directory.empty()) target.certificate = certificate_of_data_directory(directory);
    target.only_certificate = is_own && !target.certificate.empty();
    // A node knows best whether it speaks TLS, whatever CAIRN_CA_FILE is set to for others.
    tls = !target.certificate.empty() || (tls && !is_own);
  }
  if (target.endpoint.empty()) target.endpoint = kDefaultEndpoint;
  if (!target.endpoint.contains("://")) target.endpoint = (tls ? "https://" : "http://") + target.endpoint;
  return target;
}

}  // namespace cairn::cli
