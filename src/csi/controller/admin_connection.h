// Requests to the admin API of whichever node responds. Thread-safe.
#pragma once

#include <atomic>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <utility>

#include "base/status.h"
#include "csi/controller/controller_options.h"

namespace cairn::csi {

class AdminConnection {
 public:
  explicit AdminConnection(AdminOptions options) : options_(std::move(options)) {}

  // A request whose outcome is unknown is sent to the next endpoint, so it must be idempotent.
  // Errors: the API's, and unavailable if no endpoint gave a definite response.
  Result<nlohmann::json> get(const std::string& path);
  Result<nlohmann::json> post(const std::string& path, const nlohmann::json& body);
  Result<nlohmann::json> remove(const std::string& path);

 private:
  Result<nlohmann::json> call(const char* method, const std::string& path, const std::string& body);

  const AdminOptions options_;
  std::atomic<size_t> preferred_ = 0;
};

}  // namespace cairn::csi
