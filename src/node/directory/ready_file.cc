#include "node/directory/ready_file.h"

#include <unistd.h>

#include <filesystem>
#include <nlohmann/json.hpp>

#include "node/directory/files.h"

namespace cairn::node {
namespace {

void announce_tls(nlohmann::json& document, const std::string& certificate) {
  if (certificate.empty()) return;
  std::error_code ignored;
  document["tls"] = true;
  document["tls_certificate"] = std::filesystem::absolute(certificate, ignored).string();
}

}  // namespace

Result<void> write_ready_file(const std::string& path, const Endpoints& endpoints, const DataDirectory& directory,
                              bool access_key_valid, const std::string& tls_certificate) {
  nlohmann::json document = {{"endpoints", endpoints},
                             {"admin_token", directory.admin_token()},
                             {"cluster_id", directory.identity().cluster_id.to_string()},
                             {"pid", ::getpid()}};
  if (access_key_valid) {
    document["access_key"] = directory.credentials().access_key;
    document["secret_key"] = directory.credentials().secret_key;
  }
  announce_tls(document, tls_certificate);
  return write_file_durably(path, document.dump(2) + "\n", 0600);
}

Result<void> update_ready_file(const std::string& path, const std::string& admin_token) {
  auto document = nlohmann::json::parse(read_small_file(path).value_or(""), nullptr, false);
  if (!document.contains("admin_token")) return {};
  document["admin_token"] = admin_token;
  return write_file_durably(path, document.dump(2) + "\n", 0600);
}

std::string endpoints_path(const std::string& data_directory) { return data_directory + "/endpoints.json"; }

Result<void> write_endpoints(const Endpoints& endpoints, const DataDirectory& directory,
                             const std::string& tls_certificate) {
  nlohmann::json document = {
      {"endpoints", endpoints}, {"cluster_id", directory.identity().cluster_id.to_string()}, {"pid", ::getpid()}};
  announce_tls(document, tls_certificate);
  return write_file_durably(endpoints_path(directory.path()), document.dump(2) + "\n", 0600);
}

}  // namespace cairn::node
