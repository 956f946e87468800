#include "access/policy_users.h"

#include <functional>
#include <nlohmann/json.hpp>

#include "access/arn.h"
#include "access/pattern.h"

namespace cairn::access {
namespace {

// `end`: where the name ends in the text of `value`.
using UserVisitor = std::function<void(nlohmann::json& value, size_t end, const NamedUser& user)>;

// The language lets a single value stand for a list of one.
std::vector<nlohmann::json*> items_in(nlohmann::json& list) {
  if (!list.is_array()) return {&list};
  std::vector<nlohmann::json*> items;
  items.reserve(list.size());
  for (nlohmann::json& item : list) items.push_back(&item);
  return items;
}

std::string value_as_text(const nlohmann::json& value) {
  return value.is_string() ? value.get<std::string>() : value.dump();
}

void visit_statement(nlohmann::json& statement, size_t number, const UserVisitor& visit) {
  const bool allows = statement["Effect"] == "Allow";
  const auto visit_list = [&](nlohmann::json& list, bool negated, std::string_view (*user_in)(std::string_view)) {
    for (nlohmann::json* const value : items_in(list)) {
      const std::string text = value_as_text(*value);
      const std::string_view name = user_in(text);
      if (name.empty() || name.find_first_of("*?$") != std::string_view::npos) continue;
      visit(*value, name.data() + name.size() - text.data(), {std::string(name), number, allows != negated});
    }
  };
  for (const auto& [member, value] : statement.items()) {
    const bool negated = member.starts_with("Not");
    if (member.ends_with("Resource")) visit_list(value, negated, &user_in_role);
    if (member.ends_with("Principal") && value.is_object()) {
      for (nlohmann::json& list : value) visit_list(list, negated, &user_in_principal);
    }
  }
  if (!statement.contains("Condition")) return;
  for (const auto& [test, keys] : statement["Condition"].items()) {
    if (!test.contains("String") && !test.contains("Arn")) continue;
    for (const auto& [spelling, list] : keys.items()) {
      const std::string key = ascii_lower(spelling);
      if (key == "aws:username" || key == "aws:userid" || key == "aws:principalarn")
        visit_list(list, test.contains("Not"), &user_in_principal);
    }
  }
}

void visit_users(nlohmann::json& document, const UserVisitor& visit) {
  if (!document.contains("Statement")) return;
  size_t number = 0;
  for (nlohmann::json* const statement : items_in(document["Statement"])) visit_statement(*statement, ++number, visit);
}

}  // namespace

std::vector<NamedUser> users_named_in(std::string_view policy) {
  nlohmann::json document = nlohmann::json::parse(policy, nullptr, false);
  std::vector<NamedUser> users;
  visit_users(document, [&](nlohmann::json&, size_t, const NamedUser& user) { users.push_back(user); });
  return users;
}

std::optional<std::string> retire_user_in(std::string_view policy, std::string_view user) {
  nlohmann::json document = nlohmann::json::parse(policy, nullptr, false);
  bool changed = false;
  visit_users(document, [&](nlohmann::json& value, size_t end, const NamedUser& named) {
    if (named.name != user || !named.grants) return;
    value = value_as_text(value).insert(end, "~removed");
    changed = true;
  });
  return changed ? std::optional(document.dump()) : std::nullopt;
}

}  // namespace cairn::access
