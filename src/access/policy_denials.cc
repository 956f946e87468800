#include "access/policy_denials.h"

#include <nlohmann/json.hpp>
#include <string>

namespace cairn::access {

Result<Policy> only_denials_of(std::string_view policy) {
  nlohmann::json document = nlohmann::json::parse(policy, nullptr, false);
  if (!document.contains("Statement")) return Error(Errc::invalid_argument, "the policy has no Statement");
  nlohmann::json& statements = document["Statement"];
  if (!statements.is_array()) statements = nlohmann::json::array({statements});
  std::string text = R"({"Statement":[{"Effect":"Allow","Action":"*","Resource":"*"})";
  for (nlohmann::json& statement : statements) {
    if (statement["Effect"] != "Allow") text += "," + statement.dump();
  }
  return Policy::parse(text + "]}", Policy::Kind::identity);
}

}  // namespace cairn::access
